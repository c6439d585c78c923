//! One page of each role is zeroed, replaced by another page, or filled with random bytes. Every
//! key on the other pages is salvaged, at its path if that can be known, and nothing is invented.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};

use boltfs::bolt::meta::NO_FREELIST;
use boltfs::bolt::page::Page;
use boltfs::bolt::salvage::{Options as State, Salvage, Start};
use boltfs::bolt::{Map, OpenOptions, Snapshot};

use super::{Content, Salvaged, elements};
use crate::common::disk::MemDisk;
use crate::common::read::read;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::tree::Edit;
use crate::common::{Options, Oracle, Rng, TempDir, Tree};

type Path = Vec<Vec<u8>>;

/// The role of a page in the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    /// The meta page of the current state.
    Meta,
    /// The meta page of the previous state.
    OlderMeta,
    Freelist,
    /// The root page of the root bucket.
    Root,
    /// A branch page that is the root of a bucket.
    BucketRoot,
    Branch,
    Leaf,
}

/// The location of all pages and elements in a sound database.
#[derive(Default)]
struct Layout {
    /// The page runs of each role, as ranges of page IDs.
    pages: BTreeMap<Role, Vec<Range<u64>>>,
    /// The page of each element.
    page_of: BTreeMap<Path, u64>,
}

impl Layout {
    fn of(snapshot: &Snapshot) -> Layout {
        let mut layout = Layout::default();
        let current = u64::from(snapshot.slot());
        layout.add(Role::Meta, current, 1);
        layout.add(Role::OlderMeta, 1 - current, 1);
        let list = snapshot.meta().freelist;
        if list != NO_FREELIST {
            let (header, _) = snapshot.run(list).unwrap();
            layout.add(Role::Freelist, list, u64::from(header.overflow) + 1);
        }
        layout.walk(snapshot, snapshot.meta().root, &[], Role::Root);
        layout
    }

    fn add(&mut self, role: Role, pgid: u64, pages: u64) {
        self.pages.entry(role).or_default().push(pgid..pgid + pages);
    }

    fn walk(&mut self, snapshot: &Snapshot, pgid: u64, path: &[Vec<u8>], role: Role) {
        let page = snapshot.page(pgid).unwrap();
        let is_plain = page.is_leaf() && role != Role::Root;
        let role = if is_plain { Role::Leaf } else { role };
        self.add(role, pgid, u64::from(page.overflow()) + 1);
        if page.is_leaf() {
            return self.walk_leaf(snapshot, &page, path);
        }
        for index in 0..page.count() {
            let child = page.child(index).unwrap().pgid;
            self.walk(snapshot, child, path, Role::Branch);
        }
    }

    fn walk_leaf(&mut self, snapshot: &Snapshot, page: &Page<'_>, path: &[Vec<u8>]) {
        for index in 0..page.count() {
            let element = page.leaf(index).unwrap();
            let path = [path, &[element.key.to_vec()]].concat();
            self.page_of.insert(path.clone(), page.pgid());
            if element.is_bucket() {
                let at = snapshot.bucket_ref(&element).unwrap();
                if at.is_inline() {
                    let inside = snapshot.bucket(at).root_page().unwrap();
                    self.walk_leaf(snapshot, &inside, &path);
                } else {
                    self.walk(snapshot, at.root, &path, Role::BucketRoot);
                }
            }
        }
    }
}

/// Returns a realistic key: numbered, random, or with a prefix that is specific to its bucket.
fn key(style: usize, path: &[Vec<u8>], number: usize) -> Vec<u8> {
    let mixed = Rng::new(number as u64).next();
    match style {
        0 => format!("key-{number:05}").into_bytes(),
        1 => mixed.to_be_bytes().to_vec(),
        2 => format!("{mixed:x}").into_bytes(),
        _ => [&path.concat()[..], format!("-{number:04}").as_bytes()].concat(),
    }
}

/// Returns the transactions that create a random database.
fn random_script(rng: &mut Rng) -> Vec<Vec<Edit>> {
    let style = rng.below(5);
    let mut paths = Vec::new();
    let mut first = Vec::new();
    for number in 0..*rng.pick(&[1, 2, 5]) {
        paths.push((vec![format!("bucket{number}").into_bytes()], *rng.pick(&[3, 40, 400])));
    }
    let mut next_bucket = 0;
    while let Some((path, keys)) = paths.get(next_bucket).cloned() {
        first.push(Edit::CreateBucket { path: path.clone() });
        if rng.one_in(2) {
            let seq = rng.next();
            first.push(Edit::SetSequence { path: path.clone(), seq });
        }
        for number in 0..keys {
            let len = if rng.one_in(60) { 3000 } else { *rng.pick(&[0, 5, 30, 100]) };
            let key = key(style, &path, number);
            let value = rng.bytes(len);
            first.push(Edit::Put { path: path.clone(), key, value });
        }
        if path.len() < 3 && rng.one_in(2) {
            for number in 0..rng.range(1, 3) {
                let name = [b"sub", &[b'0' + number as u8][..]].concat();
                paths.push(([&path[..], &[name]].concat(), *rng.pick(&[0, 2, 10, 200])));
            }
        }
        next_bucket += 1;
    }
    let mut script = vec![first];
    for _ in 0..*rng.pick(&[0, 1, 3]) {
        let edits = (0..rng.range(1, 40)).map(|_| {
            let (path, keys) = rng.pick(&paths).clone();
            let key = key(style, &path, rng.below(keys));
            if rng.one_in(3) {
                Edit::Delete { path, key }
            } else {
                let value = rng.bytes(20);
                Edit::Put { path, key, value }
            }
        });
        let edits = edits.collect();
        script.push(edits);
    }
    script
}

/// Corrupts the page at the offset `start`, and returns a description of the change.
fn corrupt(file: &mut [u8], start: usize, page_size: usize, rng: &mut Rng) -> &'static str {
    let others: Vec<_> = (2..file.len() / page_size).filter(|n| n * page_size != start).collect();
    let other = rng.pick(&others) * page_size;
    let (bytes, how) = match rng.below(3) {
        0 => (vec![0; page_size], "zeroed"),
        1 => (file[other..other + page_size].to_vec(), "another page"),
        _ => (rng.bytes(page_size), "noise"),
    };
    file[start..start + page_size].copy_from_slice(&bytes);
    how
}

/// Salvages `file` in memory.
fn salvage(file: &[u8]) -> Salvaged {
    let map = Map::from(file.to_vec());
    let start = Start::find(&map, State::default()).unwrap();
    let tick = || ();
    let salvage = Salvage::plan(&map, &start, &tick);
    let disk = MemDisk::new(Vec::new());
    salvage.write(&disk, &mut || ()).unwrap();
    let reading = read(&disk.snapshot());
    assert!(reading.errors.is_empty(), "{:?}", reading.errors);
    Salvaged::split(reading.tree)
}

/// Returns all keys with their values, regardless of their buckets.
fn key_value_pairs(tree: &Tree) -> BTreeSet<(Vec<u8>, Vec<u8>)> {
    elements(tree)
        .into_iter()
        .filter_map(|(path, content)| match content {
            Content::Value(value) => Some((path.last()?.clone(), value)),
            Content::Bucket(_) => None,
        })
        .collect()
}

/// Returns the range from the first to the last key below `page`.
fn key_range(snapshot: &Snapshot, page: Page<'_>) -> RangeInclusive<Vec<u8>> {
    let last = page.count() - 1;
    if page.is_leaf() {
        return page.key(0).unwrap().to_vec()..=page.key(last).unwrap().to_vec();
    }
    let child_range = |index| {
        let child = snapshot.page(page.child(index).unwrap().pgid).unwrap();
        key_range(snapshot, child)
    };
    child_range(0).start().clone()..=child_range(last).end().clone()
}

/// Returns the length of the prefix that all keys below the page `pgid` share.
fn common_prefix_len(snapshot: &Snapshot, pgid: u64) -> usize {
    let keys = key_range(snapshot, snapshot.page(pgid).unwrap());
    keys.start().iter().zip(keys.end()).take_while(|(first, last)| first == last).count()
}

/// Returns true if the keys of each child of the branch `pgid` have a prefix of their own. Without
/// the branch, the children could then be mistaken for the root pages of buckets.
fn looks_like_buckets(snapshot: &Snapshot, pgid: u64) -> bool {
    let page = snapshot.page(pgid).unwrap();
    let shared = common_prefix_len(snapshot, pgid);
    (0..page.count())
        .all(|index| common_prefix_len(snapshot, page.child(index).unwrap().pgid) > shared)
}

/// Returns true if any transaction of `script` has stored `content` at `path`.
fn was_ever_stored(script: &[Vec<Edit>], path: &[Vec<u8>], content: &Content) -> bool {
    script.iter().flatten().any(|edit| match (edit, content) {
        (Edit::Put { path: at, key, value }, Content::Value(content)) => {
            path.split_last() == Some((key, at)) && value == content
        }
        (Edit::SetSequence { path: at, seq }, Content::Bucket(number)) => {
            at == path && seq == number
        }
        _ => false,
    })
}

/// A database before its corruption.
struct Original {
    /// The transactions that created the database.
    script: Vec<Vec<Edit>>,
    layout: Layout,
    current: Tree,
    previous: Tree,
}

/// Asserts that the salvage of `file` invents nothing, and loses only the keys on the pages `lost`.
/// With `allows_orphans`, the other keys may be in `lost+found`.
fn assert_salvaged(
    file: &[u8],
    original: &Original,
    role: Role,
    lost: Range<u64>,
    allows_orphans: bool,
) {
    let Original { script, layout, .. } = original;
    let Salvaged { in_place, orphans } = salvage(file);
    let now = elements(&original.current);
    let before = elements(&original.previous);
    let salvaged = elements(&in_place);
    let orphan_pairs = key_value_pairs(&orphans);
    // If the current state is lost, an earlier one is salvaged.
    let is_rolled_back = [Role::Meta, Role::Root].contains(&role);
    for (path, content) in &salvaged {
        let is_current = now.get(path) == Some(content);
        let existed_earlier =
            || before.get(path) == Some(content) || was_ever_stored(script, path, content);
        let is_known = is_current || (is_rolled_back && existed_earlier());
        assert!(is_known, "invented: {}", crate::common::read::show(path));
    }
    let in_place_pairs = key_value_pairs(&in_place);
    for (path, content) in now.iter().filter(|(path, _)| !lost.contains(&layout.page_of[*path])) {
        if salvaged.get(path) == Some(content) {
            continue;
        }
        let shown = crate::common::read::show(path);
        assert!(allows_orphans, "{shown} is not in its place");
        if let Content::Value(value) = content {
            let pair = (path.last().unwrap().clone(), value.clone());
            let is_saved = orphan_pairs.contains(&pair) || in_place_pairs.contains(&pair);
            assert!(is_saved, "{shown} is lost");
        }
    }
}

// Proves R3.
#[test]
fn one_lost_page_loses_only_its_own_keys() {
    let directory = TempDir::new("one-page");
    let mut damaged = BTreeMap::<_, usize>::new();
    seeded(0x2cd7_d7e5_f137, 60, |seed, rng| {
        let path = directory.join(&format!("{seed}.db"));
        let options = Options {
            page_size: Some(*rng.pick(&[1024, 4096])),
            fill_percent: *rng.pick(&[None, Some(0.3), Some(1.0)]),
            no_sync: true,
            no_freelist_sync: rng.one_in(4),
            ..Options::default()
        };
        let script = random_script(rng);
        Oracle::shared().edit(&path, &script, options).unwrap();
        let sound = std::fs::read(&path).unwrap();
        std::fs::remove_file(&path).unwrap();
        let state = |slot| {
            let options = OpenOptions { meta: slot, allow_truncated: false };
            Snapshot::open(Map::from(sound.clone()), options).unwrap()
        };
        let current = state(None);
        let older = state(Some(1 - current.slot()));
        let original = Original {
            script,
            layout: Layout::of(&current),
            current: read(&current).tree,
            previous: read(&older).tree,
        };
        for (&role, pages) in &original.layout.pages {
            let lost = rng.pick(pages).clone();
            let pgid = lost.start;
            let mut file = sound.clone();
            let page_size = current.page_size();
            let how = corrupt(&mut file, pgid as usize * page_size, page_size, rng);
            println!("{role:?} {pgid}: {how}");
            // Keep the file for a failure: bbolt's page layout differs from run to run.
            std::fs::write(&path, &file).unwrap();
            // Without a freelist, the salvage cannot know which pages are in use.
            let has_freelist = current.meta().freelist != NO_FREELIST;
            let may_orphan_keys = match role {
                Role::Meta | Role::Root | Role::Leaf => true,
                Role::BucketRoot => looks_like_buckets(&current, pgid),
                Role::OlderMeta | Role::Freelist | Role::Branch => false,
            };
            let allows_orphans = may_orphan_keys || !has_freelist;
            assert_salvaged(&file, &original, role, lost, allows_orphans);
            *damaged.entry(role).or_default() += 1;
        }
    });
    println!("{damaged:?}");
    assert_floor("lost pages", damaged.values().sum(), Floor { quick: 20, full: 200 });
}
