//! The session with the kernel: the threads that answer its requests for one mount.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;

use fuser::SessionACL;
use nix::errno::Errno;

use crate::control::identity::Secret;
use crate::control::server::Socket;
use crate::fuse::{BusyPoll, EVENT_LOOPS, Fuse, Guarded, MAX_TRANSFER, Prefetch, ReadyBarrier};
use crate::host::failure::{Failure, Result};
use crate::host::mount::mountinfo::Mount;
use crate::host::mount::own_mount::OwnMount;
use crate::host::mount::syscall::{self, Allow, MountPlan};
use crate::host::process::limits;
use crate::mount::commit_discard::CommitDiscardHandler;
use crate::mount::ready;
use crate::mount::watch::{Event, SessionEnd};
use crate::store::open_store::Store;

/// A session whose threads have all answered a request.
pub struct Session {
    pub ours: Arc<OwnMount>,
    pub orders: Arc<CommitDiscardHandler>,
    /// Where commands reach this mount. It is there before anybody can ask for the secret.
    pub socket: io::Result<Socket>,
    /// Whether anybody has asked for what is in it.
    pub looked_at: Arc<AtomicBool>,
    /// Why small files are not read ahead, if they are not.
    pub no_prefetch: Option<String>,
    /// Takes whatever concerns the end of the mount.
    pub events: Sender<Event>,
    /// Where these events arrive.
    pub happened: Receiver<Event>,
}

/// Takes a mount away again if it cannot be served.
pub struct Undo<'a> {
    pub mount: &'a Mount,
    pub in_background: bool,
}

impl Undo<'_> {
    /// Returns a function that takes the mount away because of an error, and says so. `what` is the
    /// step that failed.
    pub fn after(&self, what: &str) -> impl Fn(io::Error) -> Failure {
        move |e| {
            let what = format!("{what}: {}", ready::in_words(&e));
            Failure::new(what, ready::undone(self.mount, self.in_background))
        }
    }
}

/// Why there is no session. The mount was taken away.
pub enum NotServed {
    /// The kernel gives only one queue of requests.
    OneQueue,
    /// Another reason.
    Failed(Failure),
}

impl From<Failure> for NotServed {
    fn from(failure: Failure) -> NotServed {
        NotServed::Failed(failure)
    }
}

/// Mounts as planned, and starts to serve.
///
/// # Errors
/// Nothing is mounted.
pub fn begin(
    plan: &MountPlan,
    store: &Arc<Store>,
    in_background: bool,
) -> Result<(Mount, Session)> {
    let _turn = plan.point.take_turn()?;
    // Without them a mount could be made, and not be looked at or taken away.
    drop(ready::spare_files().map_err(|e| {
        let what = format!("cannot mount: {}", ready::in_words(&e));
        Failure::new(what, "Allow more of them: ulimit -n 1024")
    })?);
    let mut own_queues = syscall::device_opens();
    loop {
        let (device, mount) = syscall::mount(plan)?;
        let undo = Undo {
            mount: &mount,
            in_background,
        };
        match start(device, &undo, plan, store, own_queues) {
            Ok(session) => return Ok((mount, session)),
            Err(NotServed::OneQueue) => own_queues = false,
            Err(NotServed::Failed(failure)) => return Err(failure),
        }
    }
}

/// Starts the threads that answer the kernel over the connection `device`, with a queue of its own
/// for each if `own_queues`. Returns once all of them have answered.
fn start(
    device: OwnedFd,
    undo: &Undo<'_>,
    plan: &MountPlan,
    store: &Arc<Store>,
    own_queues: bool,
) -> std::result::Result<Session, NotServed> {
    let mount = undo.mount;
    // One for everything beside the session: open files may be few.
    let connection = device
        .try_clone()
        .map(Arc::new)
        .map_err(undo.after("cannot double a descriptor"))?;
    let ours = Arc::new(OwnMount::new(Arc::clone(&connection), mount));
    let secret = Secret::new().map_err(undo.after("the kernel has no random numbers"))?;
    let orders = Arc::new(CommitDiscardHandler::new(
        Arc::clone(store),
        Arc::clone(&ours),
        secret.clone(),
    ));
    let socket = Socket::bind(secret);
    let poll = BusyPoll::new(Some(Arc::clone(&connection)));
    let fuse = Fuse::new(store.vfs(), orders.clone(), Arc::clone(&connection))
        .map_err(undo.after("cannot start a thread"))?;
    let looked_at = fuse.looked_at();
    let roll = ReadyBarrier::new(EVENT_LOOPS);
    let filesystem = Guarded::new(fuse, poll, Arc::clone(&roll));
    let prefetch = filesystem.prefetch();
    let config = config(plan, own_queues);
    let session = fuser::Session::from_fd(filesystem, device, config.acl, config)
        .map_err(undo.after("the kernel's FUSE does not talk to us"))?;
    syscall::read_ahead(mount.device, MAX_TRANSFER);
    orders.live(session.notifier());

    let (events, happened) = mpsc::channel();
    let ended = events.clone();
    thread::Builder::new()
        .name("session".to_owned())
        .spawn(move || {
            let end = match session.run() {
                Ok(()) => SessionEnd::Unmounted,
                Err(e) => SessionEnd::Failed(e),
            };
            let _ = ended.send(Event::Ended(end));
        })
        .map_err(undo.after("cannot start a thread"))?;
    if let Err(e) = ready::call(&roll, mount, &happened) {
        let has_one_queue = own_queues && is_unknown(&e);
        // Takes the mount away in either case.
        let failure = undo.after("cannot serve the mount")(e);
        return Err(match has_one_queue {
            true => NotServed::OneQueue,
            false => NotServed::Failed(failure),
        });
    }
    Ok(Session {
        no_prefetch: no_prefetch(plan, &prefetch, connection),
        ours,
        orders,
        socket,
        looked_at,
        events,
        happened,
    })
}

/// Starts to read small files ahead, or returns why not.
fn no_prefetch(
    plan: &MountPlan,
    prefetch: &Arc<Prefetch>,
    connection: Arc<OwnedFd>,
) -> Option<String> {
    let why = if !plan.prefetch {
        "-o noprefetch".to_owned()
    } else if limits::are_files_few() {
        "few open files are allowed (ulimit -n)".to_owned()
    } else {
        let started = prefetch.start(connection, !plan.read_only);
        started.err()?.to_string()
    };
    log::info!("small files are not read ahead: {why}");
    Some(why)
}

fn config(plan: &MountPlan, own_queues: bool) -> fuser::Config {
    let mut config = fuser::Config::default();
    config.acl = match plan.allow {
        Allow::Owner => SessionACL::Owner,
        Allow::Root => SessionACL::RootAndOwner,
        Allow::Other => SessionACL::All,
    };
    config.n_threads = Some(EVENT_LOOPS);
    config.clone_fd = own_queues;
    config
}

/// Whether the kernel does not know a request. Linux before 4.5 gives no second queue.
fn is_unknown(e: &io::Error) -> bool {
    matches!(
        e.raw_os_error().map(Errno::from_raw),
        Some(Errno::ENOSYS | Errno::ENOTTY | Errno::EINVAL)
    )
}
