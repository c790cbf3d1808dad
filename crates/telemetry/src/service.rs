//! What the service manager is told (`sd_notify(3)`), where one started the daemon and listens: that it is
//! ready, that its core is alive, how things stand, that it ends.
//!
//! A thread tells it, so that a manager which hangs holds nobody up.

use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use sd_notify::{NotifyState, notify};

/// Messages that may wait. A manager that is further behind does not listen.
const WAITING: usize = 16;

/// Whether the daemon was ready once: only then can it reload.
static WAS_READY: AtomicBool = AtomicBool::new(false);

/// What a daemon that still starts has until it says so again, in microseconds.
const PATIENCE: u32 = 120_000_000;

/// How long a daemon that ends waits for a manager to take what is left.
const PARTING: Duration = Duration::from_secs(1);

enum Message {
    Starting,
    Ready,
    Reloading,
    Stopping,
    Alive(String),
    /// Answered when all before it were passed on.
    Flush(SyncSender<()>),
}

/// It still reads what it needs. For a daemon that is not ready yet, every 10 s or so: a manager ends one that takes
/// longer than the unit's `TimeoutStartSec`, and it would begin again from the start.
pub fn starting() {
    tell(Message::Starting);
}

/// The daemon does what it is there for.
pub fn ready() {
    WAS_READY.store(true, Ordering::Relaxed);
    tell(Message::Ready);
}

/// It reads its files anew, until [`reloaded`].
pub fn reloading() {
    if WAS_READY.load(Ordering::Relaxed) {
        tell(Message::Reloading);
    }
}

/// It has read them, or goes on with what it had.
pub fn reloaded() {
    if WAS_READY.load(Ordering::Relaxed) {
        tell(Message::Ready);
    }
}

/// It is about to end.
pub fn stopping() {
    tell(Message::Stopping);
}

/// The core of the daemon has just done a turn, and this line says how things stand. For the core itself to
/// call, every 15 s at least: a manager that hears nothing for the unit's `WatchdogSec` starts the daemon
/// anew.
pub fn alive(status: String) {
    tell(Message::Alive(status));
}

/// Blocks until the manager has what was told so far, for [`PARTING`] at most: the thread ends with the process.
pub(crate) fn flush() {
    let (done, flushed) = sync_channel(1);
    tell(Message::Flush(done));
    // Without a manager the message is dropped, and this returns at once.
    let _ = flushed.recv_timeout(PARTING);
}

fn tell(message: Message) {
    static MANAGER: OnceLock<Option<SyncSender<Message>>> = OnceLock::new();
    let manager = MANAGER.get_or_init(|| {
        std::env::var_os("NOTIFY_SOCKET")?;
        let (sender, messages) = sync_channel(WAITING);
        let thread = std::thread::Builder::new().name("service".to_owned());
        let pass_all_on = move || {
            for message in messages {
                if let Err(error) = pass_on(&message) {
                    tracing::debug!(%error, "the service manager is not told");
                }
            }
        };
        thread.spawn(pass_all_on).ok()?;
        Some(sender)
    });
    if let Some(manager) = manager {
        let _ = manager.try_send(message);
    }
}

fn pass_on(message: &Message) -> io::Result<()> {
    match message {
        Message::Starting => notify(&[NotifyState::ExtendTimeoutUsec(PATIENCE)]),
        Message::Ready => notify(&[NotifyState::Ready]),
        Message::Reloading => notify(&[NotifyState::Reloading, NotifyState::monotonic_usec_now()?]),
        Message::Stopping => notify(&[NotifyState::Stopping]),
        Message::Alive(status) => notify(&[NotifyState::Watchdog, NotifyState::Status(status)]),
        Message::Flush(done) => done.try_send(()).map_err(io::Error::other),
    }
}
