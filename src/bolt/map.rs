//! The bytes of a file, mapped for reading: a database, a journal, memory that the kernel takes
//! files from. The one place with `unsafe` in it.
//!
//! A mapped file can lose bytes under us. Another program makes it shorter, or the disk can no
//! longer read a part of it: touching such a page raises SIGBUS, which ends the process. Here it
//! does not, once [`survive_lost_bytes`] was called. A handler notes the loss, and then puts zeros
//! in the place of the lost bytes, so that the reader can go on. What was read counts only if no
//! loss was noted meanwhile. [`Map::steady`] reads that way.
//!
//! What holds, and why it is enough:
//! - The note comes before the zeros: a reader that has read one of these zeros sees the note
//!   afterwards.
//! - Where a file is cut inside a page, the rest of that page reads as zeros without any signal.
//!   The file already has its new length then, so a look at the length after reading finds the
//!   loss.
//! - A full tmpfs raises SIGBUS for a hole, since it allocates a page to map one. The zeros are the
//!   content then, and no loss is noted.
//! - What was lost once stays lost ([`Map::has_lost`]), even if the file grows again.

use std::fs::File;
use std::io;
use std::ops::{Deref, Range};
use std::os::fd::AsRawFd;
use std::ptr;
use std::sync::atomic::{Ordering, fence};
use std::sync::{Arc, Once, OnceLock};

use self::watch::{FREE, NO_FILE, PAGE_SIZE, Watch, page_size, watches};

#[cfg(not(target_vendor = "apple"))]
use libc::__errno_location as errno_location;
#[cfg(target_vendor = "apple")]
use libc::__error as errno_location;

mod watch;

/// The bytes of a file for reading: mapped, never read whole.
#[derive(Clone)]
pub struct Map(Bytes);

#[derive(Clone)]
enum Bytes {
    Mapped(Arc<Mapped>),
    Held(Arc<[u8]>),
}

impl Map {
    /// Maps the whole of `file`.
    ///
    /// # Errors
    /// What `mmap(2)` says.
    pub fn of(file: &File) -> io::Result<Map> {
        Map::shared(Arc::new(file.try_clone()?))
    }

    /// Maps the whole of `file`, which stays open as long as the map.
    ///
    /// # Errors
    /// What `mmap(2)` says.
    #[allow(unsafe_code)]
    pub fn shared(file: Arc<File>) -> io::Result<Map> {
        if file.metadata()?.len() == 0 {
            return Ok(Map::from(Vec::new())); // mmap(2) refuses a length of 0
        }
        // SAFETY: the slice is sound as long as nobody changes those of the file's bytes that are
        // read from it.
        // - A database: bbolt's lock, held as long as it is read, keeps every program out that
        //   follows bbolt's rules. Our own writer writes only pages that no state we read reaches,
        //   and a meta page, which was copied when the database was opened.
        // - The journal of this mount grows while it is mapped, and a record that was taken back is
        //   written over: what is read is what a content refers to, and none does to that. It is
        //   copied and verified by its checksum before it is used.
        // - The journal of an earlier mount is locked, and cut only when all of it was read.
        // - The memory of the prefetch is written to as we like, and never read through its map.
        // A program that ignores locks, or a mount whose journal we are asked to show, can change
        // bytes under us: they are plain numbers that are bounds-checked at each use, so
        // the worst is a wrong value. Pages that are taken away become zeros.
        let bytes = unsafe { memmap2::Mmap::map(&*file)? };
        let needed = bytes.len();
        Ok(Map::new(bytes, file, needed))
    }

    /// Maps the whole of `over`, with the bytes `below` of `file` in the place of its own. That
    /// range consists of whole pages of this machine. `file` stays open as long as the map.
    ///
    /// # Errors
    /// What `mmap(2)` says, or the range lies outside of `over`.
    #[allow(unsafe_code)]
    pub(super) fn layered(file: Arc<File>, over: &File, below: Range<u64>) -> io::Result<Map> {
        let unit = unit() as u64;
        let is_inside = below.start <= below.end && below.end <= over.metadata()?.len();
        if !is_inside || !below.start.is_multiple_of(unit) || !below.end.is_multiple_of(unit) {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        // SAFETY: nobody else has the file of a layer, and what was read of it is not written to.
        // The range is inside this new map, so no other memory is mapped anew. For its bytes holds
        // what holds for those of a file that is mapped alone.
        let bytes = unsafe {
            let bytes = memmap2::Mmap::map(over)?;
            if !below.is_empty() {
                let start = bytes.as_ptr().add(below.start as usize);
                let mapped = libc::mmap(
                    start.cast_mut().cast(),
                    (below.end - below.start) as usize,
                    libc::PROT_READ,
                    libc::MAP_SHARED | libc::MAP_FIXED,
                    file.as_raw_fd(),
                    below.start as libc::off_t,
                );
                if mapped == libc::MAP_FAILED {
                    return Err(io::Error::last_os_error());
                }
            }
            bytes
        };
        Ok(Map::new(bytes, file, below.end as usize))
    }

    /// A map that needs `needed` bytes of `file`.
    fn new(bytes: memmap2::Mmap, file: Arc<File>, needed: usize) -> Map {
        note_page_size();
        let watch = Watch::start(&bytes, &file, needed);
        let file = Some(file);
        Map(Bytes::Mapped(Arc::new(Mapped { watch, bytes, file })))
    }

    /// Closes the file. From here on a cut of it is found only when the missing part is read, so
    /// this is for files that nobody else cuts.
    ///
    /// # Returns
    /// Whether it is closed. It stays open as long as there is another copy of this map.
    pub fn close_file(&mut self) -> bool {
        let Bytes::Mapped(map) = &mut self.0 else {
            return true;
        };
        let Some(map) = Arc::get_mut(map) else {
            return false;
        };
        // Its number may be that of another file soon.
        map.watch.file.store(NO_FILE, Ordering::SeqCst);
        map.file = None;
        true
    }

    /// Returns what `read` returns. `read` must do nothing but read from this map, since it runs
    /// again if bytes of the file were lost meanwhile. The second time it finds them in
    /// [`has_lost`](Self::has_lost).
    pub fn steady<T>(&self, mut read: impl FnMut() -> T) -> T {
        loop {
            let before = self.losses();
            let answer = read();
            // Each time more is lost, so this ends.
            if !self.has_lost_since(before) {
                return answer;
            }
        }
    }

    /// Number of losses noted so far. Take it before reading and hand it to
    /// [`has_lost_since`](Self::has_lost_since) afterwards.
    pub fn losses(&self) -> usize {
        match &self.0 {
            Bytes::Mapped(map) => map.watch.losses.load(Ordering::Acquire),
            Bytes::Held(_) => 0,
        }
    }

    /// Whether anything was lost since there were this many [`losses`](Self::losses). If so, what
    /// was read since may be zeros. Asks the operating system for the file's length.
    pub fn has_lost_since(&self, losses: usize) -> bool {
        let Bytes::Mapped(map) = &self.0 else {
            return false;
        };
        // What was read was read before the question is asked.
        fence(Ordering::SeqCst);
        // A length that cannot be asked for says nothing about the file.
        let metadata = map.file.as_ref().and_then(|file| file.metadata().ok());
        let len = metadata.map_or(u64::MAX, |m| m.len());
        map.watch.found(usize::try_from(len).unwrap_or(usize::MAX));
        self.losses() != losses
    }

    /// Whether any of these bytes is known to be lost. Cheap.
    pub fn has_lost(&self, range: Range<usize>) -> bool {
        match &self.0 {
            Bytes::Mapped(map) => map.watch.has_lost(range),
            Bytes::Held(_) => false,
        }
    }

    /// Marks all bytes as lost: the file was cut at an unknown place, and has grown again.
    pub fn give_up(&self) {
        if let Bytes::Mapped(map) = &self.0 {
            map.watch.cut_to(0);
        }
    }

    /// The length, in bytes, to which the file was cut, if it was found shorter than it was.
    pub fn cut(&self) -> Option<u64> {
        let Bytes::Mapped(map) = &self.0 else {
            return None;
        };
        let whole = map.watch.whole.load(Ordering::Acquire);
        (whole < map.bytes.len()).then_some(whole as u64)
    }
}

impl From<Vec<u8>> for Map {
    fn from(bytes: Vec<u8>) -> Self {
        Map(Bytes::Held(bytes.into()))
    }
}

impl Deref for Map {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match &self.0 {
            Bytes::Mapped(map) => &map.bytes,
            Bytes::Held(bytes) => bytes,
        }
    }
}

struct Mapped {
    watch: &'static Watch,
    bytes: memmap2::Mmap,
    /// To ask for the length; `None` once it is closed.
    file: Option<Arc<File>>,
}

impl Drop for Mapped {
    fn drop(&mut self) {
        // Before the address is given back, and the descriptor closed.
        self.watch.start.store(FREE, Ordering::SeqCst);
    }
}

/// What SIGBUS did before.
static BEFORE: OnceLock<libc::sigaction> = OnceLock::new();

/// Keeps the process alive when a mapped file loses bytes. It installs a handler for SIGBUS: a
/// fault in a [`Map`] puts zeros in the place of the lost bytes, and the reader gets an error. Any
/// other SIGBUS goes to the handler that was there before.
///
/// The library installs nothing by itself. Without this call the process ends if another program
/// cuts the file or its disk fails while it is read, as with every mapped file.
pub fn survive_lost_bytes() {
    static ONCE: Once = Once::new();
    note_page_size();
    // SAFETY: both structures are valid for the calls. The handler keeps to what a handler may do:
    // it allocates nothing and takes no lock.
    #[allow(unsafe_code)]
    ONCE.call_once(|| unsafe {
        let mut before: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGBUS, ptr::null(), &raw mut before);
        let _ = BEFORE.set(before);
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = on_sigbus as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
        libc::sigemptyset(&raw mut action.sa_mask);
        libc::sigaction(libc::SIGBUS, &raw const action, ptr::null_mut());
    });
}

/// Bytes of a page of this machine: what is mapped begins at a multiple of it.
pub(super) fn unit() -> usize {
    note_page_size();
    page_size()
}

/// Before the handler is installed, and before a loss is noted.
#[allow(unsafe_code)]
fn note_page_size() {
    // SAFETY: it takes a number and returns one.
    let size = unsafe { libc::sysconf(libc::_SC_PAGESIZE) };
    if let Ok(size @ 1..) = usize::try_from(size) {
        PAGE_SIZE.store(size, Ordering::Relaxed);
    }
}

/// Puts zeros in the place of lost bytes, if lost bytes are the reason for the signal.
///
/// # Safety
/// To be called by the kernel.
#[allow(unsafe_code)]
unsafe extern "C" fn on_sigbus(
    signal: libc::c_int,
    info: *mut libc::siginfo_t,
    context: *mut libc::c_void,
) {
    // SAFETY: the kernel hands valid pointers to a handler with SA_SIGINFO. errno is the thread's
    // own, and put back as the code that was interrupted may be about to look at it.
    unsafe {
        let errno = errno_location();
        let saved = *errno;
        let address = (*info).si_addr() as usize;
        let ours = (*info).si_code > 0 // not sent by kill(2): there is an address
            && watches()
                .find(|watch| watch.covers(address))
                .is_some_and(|watch| give_up(watch, address));
        *errno = saved;
        if !ours {
            not_ours(signal, info, context);
        }
    }
}

/// Notes that the page at `address` is gone, with everything after it if the file was cut, and puts
/// zeros there. Returns `false` if that fails.
///
/// # Safety
/// To be called by the handler, for a map that has this address.
#[allow(unsafe_code)]
unsafe fn give_up(watch: &Watch, address: usize) -> bool {
    let start = watch.start.load(Ordering::SeqCst);
    let end = start + watch.len.load(Ordering::SeqCst);
    let page = address - address % page_size();
    let Some(offset) = page.checked_sub(start) else {
        return false;
    };
    // SAFETY: fstat(2) fills the structure or fails. The range that is mapped anew lies inside a
    // map that is alive, as the interrupted code was reading from it; readers of it go on reading,
    // as the protection is the same.
    unsafe {
        let mut stat: libc::stat = std::mem::zeroed();
        let file = watch.file.load(Ordering::SeqCst);
        let known = libc::fstat(file, &raw mut stat) == 0;
        let size = usize::try_from(stat.st_size).unwrap_or(0);
        let is_inside = known && (offset < size || !watch.is_cut(size));
        let is_hole = || is_hole(file, offset..watch.needed().min(offset + page_size()));
        // The notes come before the zeros.
        let len = if is_inside && (is_hole() || watch.cannot_read(offset)) {
            page_size()
        } else {
            watch.cut_to(if known { size.min(offset) } else { offset });
            end - page
        };
        let zeros = libc::mmap(
            page as *mut libc::c_void,
            len,
            libc::PROT_READ,
            libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED,
            -1,
            0,
        );
        zeros != libc::MAP_FAILED
    }
}

/// Returns true if `file` is on a tmpfs and has only zeros in `range`, as a hole has. Makes only
/// calls that a signal handler may make, and needs little stack.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn is_hole(file: libc::c_int, range: Range<usize>) -> bool {
    const TMPFS_MAGIC: u64 = 0x0102_1994;
    const CHUNK: usize = 512;
    // SAFETY: fstatfs(2) fills the structure or fails.
    let is_tmpfs = unsafe {
        let mut system: libc::statfs = std::mem::zeroed();
        libc::fstatfs(file, &raw mut system) == 0 && system.f_type as u64 == TMPFS_MAGIC
    };
    let has_zeros = |at: usize| {
        let (mut bytes, len) = ([0u8; CHUNK], CHUNK.min(range.end - at));
        // SAFETY: the buffer has at least `len` bytes.
        let read = unsafe { libc::pread(file, bytes.as_mut_ptr().cast(), len, at as libc::off_t) };
        usize::try_from(read) == Ok(len) && bytes == [0; CHUNK]
    };
    is_tmpfs && !range.is_empty() && range.clone().step_by(CHUNK).all(has_zeros)
}

/// Only the tmpfs of Linux raises SIGBUS for a hole.
#[cfg(not(target_os = "linux"))]
fn is_hole(_file: libc::c_int, _range: Range<usize>) -> bool {
    false
}

/// Does what the signal did before this handler was installed.
///
/// # Safety
/// To be called by the handler, with its own arguments.
#[allow(unsafe_code)]
unsafe fn not_ours(signal: libc::c_int, info: *mut libc::siginfo_t, context: *mut libc::c_void) {
    // SAFETY: a handler that was installed with SA_SIGINFO takes these arguments, one without takes
    // the first. Without a handler the default comes back: the fault happens again, and ends us.
    unsafe {
        let before = BEFORE.get();
        match before {
            Some(before)
                if before.sa_sigaction != libc::SIG_DFL
                    && before.sa_sigaction != libc::SIG_IGN
                    && before.sa_flags & libc::SA_SIGINFO != 0 =>
            {
                type Handler = extern "C" fn(libc::c_int, *mut libc::siginfo_t, *mut libc::c_void);
                let handler: Handler = std::mem::transmute(before.sa_sigaction);
                handler(signal, info, context);
            }
            _ => {
                libc::signal(signal, libc::SIG_DFL);
                if (*info).si_code <= 0 {
                    libc::raise(signal); // sent by a process: there is no fault to happen again
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
