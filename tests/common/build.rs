//! Builds databases page by page, so that a test can introduce any kind of corruption.

use boltfs::bolt::Meta;
use boltfs::bolt::page::{BRANCH, BUCKET_FLAG, FREELIST, HEADER, Header, LEAF};

/// One element of a leaf page.
#[derive(Clone)]
pub struct Item {
    pub flags: u32,
    pub key: Vec<u8>,
    pub value: Vec<u8>,
}

/// Returns an element for a key and its value.
pub fn plain(key: &[u8], value: &[u8]) -> Item {
    Item { flags: 0, key: key.to_vec(), value: value.to_vec() }
}

/// Returns an element for a bucket whose root is the page `root`.
pub fn paged(name: &[u8], root: u64) -> Item {
    Item { flags: BUCKET_FLAG, key: name.to_vec(), value: [root.to_le_bytes(), [0; 8]].concat() }
}

/// Returns an element for an inline bucket.
pub fn inline(name: &[u8], items: &[Item]) -> Item {
    Item {
        flags: BUCKET_FLAG,
        key: name.to_vec(),
        value: [vec![0; 16], leaf_image(0, 0, items)].concat(),
    }
}

/// Returns the bytes of a leaf page, without padding.
pub fn leaf_image(id: u64, overflow: u32, items: &[Item]) -> Vec<u8> {
    let header = Header {
        id,
        flags: LEAF,
        count: u16::try_from(items.len()).expect("a page has at most 65535 elements"),
        overflow,
    };
    let mut page_bytes = header.to_bytes().to_vec();
    let mut data = Vec::new();
    for (i, item) in items.iter().enumerate() {
        let pos = HEADER * (items.len() - i) + data.len();
        for n in [item.flags, pos as u32, item.key.len() as u32, item.value.len() as u32] {
            page_bytes.extend_from_slice(&n.to_le_bytes());
        }
        data.extend_from_slice(&item.key);
        data.extend_from_slice(&item.value);
    }
    page_bytes.extend_from_slice(&data);
    page_bytes
}

/// A database file under construction. Pages are numbered from 2; the meta pages are added last.
pub struct Build {
    pub page_size: usize,
    pub root: u64,
    pub freelist: u64,
    /// The high-water mark. The default is the number of pages.
    pub hwm: Option<u64>,
    pages: Vec<u8>,
}

impl Build {
    /// Creates a file without a stored freelist. The caller must set `root`.
    pub fn new(page_size: usize) -> Build {
        Build { page_size, root: 0, freelist: u64::MAX, hwm: None, pages: vec![0; 2 * page_size] }
    }

    /// Returns the ID of the next page.
    pub fn next(&self) -> u64 {
        (self.pages.len() / self.page_size) as u64
    }

    fn append_page(&mut self, mut image: Vec<u8>) -> u64 {
        let pgid = self.next();
        image.resize(image.len().next_multiple_of(self.page_size), 0);
        self.pages.extend_from_slice(&image);
        pgid
    }

    fn overflow_pages(&self, len: usize) -> u32 {
        (len.div_ceil(self.page_size) - 1) as u32
    }

    /// Appends a leaf page, with overflow pages as needed, and returns its ID.
    pub fn leaf(&mut self, items: &[Item]) -> u64 {
        let overflow = self.overflow_pages(leaf_image(0, 0, items).len());
        self.append_page(leaf_image(self.next(), overflow, items))
    }

    /// Appends a branch page, with overflow pages as needed, and returns its ID.
    pub fn branch(&mut self, children: &[(&[u8], u64)]) -> u64 {
        let len = children.iter().map(|(key, _)| HEADER + key.len()).sum::<usize>();
        let header = Header {
            id: self.next(),
            flags: BRANCH,
            count: u16::try_from(children.len()).expect("a page has at most 65535 elements"),
            overflow: self.overflow_pages(HEADER + len),
        };
        let mut page_bytes = header.to_bytes().to_vec();
        let mut data = Vec::new();
        for (i, (key, child)) in children.iter().enumerate() {
            let pos = HEADER * (children.len() - i) + data.len();
            page_bytes.extend_from_slice(&(pos as u32).to_le_bytes());
            page_bytes.extend_from_slice(&(key.len() as u32).to_le_bytes());
            page_bytes.extend_from_slice(&child.to_le_bytes());
            data.extend_from_slice(key);
        }
        page_bytes.extend_from_slice(&data);
        self.append_page(page_bytes)
    }

    /// Appends the freelist, and returns its page ID.
    pub fn list(&mut self, ids: &[u64]) -> u64 {
        let header = Header {
            id: self.next(),
            flags: FREELIST,
            count: ids.len() as u16,
            overflow: self.overflow_pages(HEADER + 8 * ids.len()),
        };
        let mut page = header.to_bytes().to_vec();
        for id in ids {
            page.extend_from_slice(&id.to_le_bytes());
        }
        self.freelist = self.append_page(page);
        self.freelist
    }

    /// Appends a page of zeros, and returns its ID.
    pub fn empty(&mut self) -> u64 {
        self.append_page(vec![0])
    }

    /// Returns the bytes from page `pgid` to the end of the file.
    pub fn at(&mut self, pgid: u64) -> &mut [u8] {
        &mut self.pages[pgid as usize * self.page_size..]
    }

    /// Writes a little-endian number of `bytes` bytes at `offset` of page `pgid`.
    pub fn put(&mut self, pgid: u64, offset: usize, bytes: usize, number: u64) {
        self.at(pgid)[offset..offset + bytes].copy_from_slice(&number.to_le_bytes()[..bytes]);
    }

    /// Returns the meta page for transaction `txid`.
    pub fn meta(&self, txid: u64) -> Meta {
        Meta {
            page_size: self.page_size as u32,
            flags: 0,
            root: self.root,
            sequence: 0,
            freelist: self.freelist,
            hwm: self.hwm.unwrap_or(self.next()),
            txid,
        }
    }

    /// Returns the file, with the same state in both meta pages.
    pub fn file(&self) -> Vec<u8> {
        self.file_with(self.meta(2), self.meta(1))
    }

    /// Returns the file with the given meta pages.
    pub fn file_with(&self, first: Meta, second: Meta) -> Vec<u8> {
        let mut file = self.pages.clone();
        for (slot, meta) in [first, second].iter().enumerate() {
            let page = meta.to_page(slot as u8);
            let start = slot * self.page_size;
            file[start..start + page.len()].copy_from_slice(&page);
        }
        file
    }
}
