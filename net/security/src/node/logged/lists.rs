//! The thread that lists users and rules. A full list takes a tenth of a second, and commits must
//! not wait for it.

use quorate_wire::{ApiResponse, EncodeError, Writer};
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread;

/// Lists that may wait for the thread.
const WAITING_MAX: usize = 1024;

type Work = Box<dyn FnOnce() + Send>;
type Body = Result<Vec<u8>, EncodeError>;

/// Starts the thread, unless it runs. `None` if it cannot be started.
pub(in crate::node) fn start() -> Option<&'static SyncSender<Work>> {
    static QUEUE: OnceLock<Option<SyncSender<Work>>> = OnceLock::new();
    let spawn = || {
        let (sender, queue) = sync_channel::<Work>(WAITING_MAX);
        let thread = thread::Builder::new().name("access-lists".into());
        let spawned = thread.spawn(move || queue.into_iter().for_each(|work| work()));
        spawned.ok().map(|_| sender)
    };
    QUEUE.get_or_init(spawn).as_ref()
}

/// Gets the encoded body of a response that lists users or rules.
#[doc(hidden)]
pub struct Listed(Arc<Mutex<Receiver<Body>>>);

impl Listed {
    /// Has the thread make a response. It makes no other until this one is taken or dropped, so
    /// lists that nobody reads do not fill the memory.
    pub(super) fn by(version: i16, list: impl FnOnce() -> ApiResponse + Send + 'static) -> Self {
        let (sender, body) = sync_channel(0);
        let body = Arc::new(Mutex::new(body));
        let waiter = Arc::downgrade(&body);
        let work = move || {
            if waiter.strong_count() > 0 {
                let mut out = Writer::appending_to(Vec::new());
                let encoded = list().encode(version, &mut out);
                let _ = sender.send(encoded.map(|()| out.into_bytes()));
            }
        };
        if let Some(queue) = start() {
            let _ = queue.try_send(Box::new(work));
        }
        Self(body)
    }

    /// The body, once it is made.
    ///
    /// # Errors
    /// It is not made yet, or too many lists wait.
    pub fn try_recv(&self) -> Result<Body, TryRecvError> {
        let body = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        body.try_recv()
    }
}
