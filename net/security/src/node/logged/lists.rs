//! The worker thread that lists users and ACL rules. A full listing takes about 100 ms and must not
//! delay commits.

use crate::worker::Worker;
use quorate_wire::{ApiResponse, EncodeError, Writer};
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};

pub(in crate::node) static LISTING_WORKER: Worker = Worker::new("access-lists");

type EncodedResponseBody = Result<Vec<u8>, EncodeError>;

/// A handle to a listing of users or ACL rules that is being encoded in the background.
pub struct PendingListResponse(Arc<Mutex<Receiver<EncodedResponseBody>>>);

impl PendingListResponse {
    /// Builds a response on the worker thread. The worker blocks until the result is taken or
    /// dropped, so unread listings cannot accumulate in memory.
    pub(super) fn spawn(version: i16, list: impl FnOnce() -> ApiResponse + Send + 'static) -> Self {
        let (sender, body) = sync_channel(0);
        let body = Arc::new(Mutex::new(body));
        let waiter = Arc::downgrade(&body);
        LISTING_WORKER.enqueue(move || {
            if waiter.strong_count() > 0 {
                let mut out = Writer::appending_to(Vec::new());
                let encoded = list().encode(version, &mut out);
                let _ = sender.send(encoded.map(|()| out.into_bytes()));
            }
        });
        Self(body)
    }

    /// Returns the encoded response body if it is ready.
    ///
    /// # Errors
    /// Returns `Empty` while the job is pending, and `Disconnected` if the queue was full.
    pub fn try_recv(&self) -> Result<EncodedResponseBody, TryRecvError> {
        let body = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        body.try_recv()
    }
}
