//! Progress reporting for leader discovery.

use crate::error::{Address, ClientError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// A handle for observing leader discovery: how long it has taken, and what each address responded.
/// Clones share the same state.
///
/// Pass a clone to [`ClientBuilder::search`](crate::ClientBuilder::search), and read it from
/// another task or thread.
#[derive(Clone, Debug, Default)]
pub struct Search(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    since: Option<Instant>,
    answers: Vec<(Address, String)>,
}

impl Search {
    /// Returns how long the current search has taken, or `None` if no search is running.
    #[must_use]
    pub fn lasts(&self) -> Option<Duration> {
        self.lock().since.map(|since| since.elapsed())
    }

    /// Returns one message per address, describing its latest response or failure.
    #[must_use]
    pub fn answers(&self) -> Vec<String> {
        let state = self.lock();
        state
            .answers
            .iter()
            .map(|(_, words)| words.clone())
            .collect()
    }

    /// Records the start of a search, unless one is already running.
    pub(crate) fn begin(&self) {
        self.lock().since.get_or_insert_with(Instant::now);
    }

    pub(crate) fn on_failure(&self, error: &ClientError) {
        if let Some(address) = error.address() {
            self.record_response(address, error.to_string());
        }
    }

    /// Records that `address` reported `leader` as the leader, which may be out of date.
    pub(crate) fn on_leader_reported(&self, address: &Address, leader: &Address) {
        self.record_response(address, format!("{address} names {leader} as the leader"));
    }

    fn record_response(&self, address: &Address, words: String) {
        let responses = &mut self.lock().answers;
        match responses.iter_mut().find(|(known, _)| known == address) {
            Some((_, latest)) => *latest = words,
            None => responses.push((address.clone(), words)),
        }
    }

    /// Clears the search state after a successful request.
    pub(crate) fn end(&self) {
        *self.lock() = State::default();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
