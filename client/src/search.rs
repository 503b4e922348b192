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
    answers: Vec<Answer>,
}

/// The latest response or failure of one address.
#[derive(Debug)]
struct Answer {
    address: Address,
    description: String,
    names_leader: bool,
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
            .map(|answer| answer.description.clone())
            .collect()
    }

    /// Returns whether the latest response of some address has named a leader.
    #[must_use]
    pub fn is_leader_named(&self) -> bool {
        self.lock().answers.iter().any(|answer| answer.names_leader)
    }

    /// Records the start of a search, unless one is already running.
    pub(crate) fn begin(&self) {
        self.lock().since.get_or_insert_with(Instant::now);
    }

    pub(crate) fn on_failure(&self, error: &ClientError) {
        if let Some(address) = error.address() {
            self.record(Answer {
                address: address.clone(),
                description: error.to_string(),
                names_leader: false,
            });
        }
    }

    /// Records that `address` reported `leader` as the leader, which may be out of date.
    pub(crate) fn on_leader_reported(&self, address: &Address, leader: &Address) {
        self.record(Answer {
            address: address.clone(),
            description: format!("{address} names {leader} as the leader"),
            names_leader: true,
        });
    }

    fn record(&self, answer: Answer) {
        let answers = &mut self.lock().answers;
        match answers.iter_mut().find(|old| old.address == answer.address) {
            Some(old) => *old = answer,
            None => answers.push(answer),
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
