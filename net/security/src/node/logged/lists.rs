//! The thread that lists users and rules. A full list takes a tenth of a second, and commits must
//! not wait for it.

use crate::worker::Worker;
use quorate_wire::{ApiResponse, EncodeError, Writer};
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};

pub(in crate::node) static WORKER: Worker = Worker::named("access-lists");

type Body = Result<Vec<u8>, EncodeError>;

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
        WORKER.queue(move || {
            if waiter.strong_count() > 0 {
                let mut out = Writer::appending_to(Vec::new());
                let encoded = list().encode(version, &mut out);
                let _ = sender.send(encoded.map(|()| out.into_bytes()));
            }
        });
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
