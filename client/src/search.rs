//! The search for a leader, as others see it: a person who waits wants to know for whom.

use crate::error::{Address, ClientError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// How long a client has been without a leader that responds, and what each address said meanwhile.
/// All clones are the same search.
///
/// Give one to [`Client::connect_searching`](crate::Client::connect_searching) and look at it from
/// elsewhere.
#[derive(Clone, Debug, Default)]
pub struct Search(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    since: Option<Instant>,
    answers: Vec<(Address, String)>,
}

impl Search {
    /// How long the client has searched; `None` while it has a leader.
    #[must_use]
    pub fn lasts(&self) -> Option<Duration> {
        self.lock().since.map(|since| since.elapsed())
    }

    /// The latest response or failure of each address, in words that include the address.
    #[must_use]
    pub fn answers(&self) -> Vec<String> {
        let state = self.lock();
        state
            .answers
            .iter()
            .map(|(_, words)| words.clone())
            .collect()
    }

    /// The client has no session.
    pub(crate) fn begin(&self) {
        self.lock().since.get_or_insert_with(Instant::now);
    }

    pub(crate) fn on_failure(&self, error: &ClientError) {
        if let Some(address) = error.address() {
            self.note(address, error.to_string());
        }
    }

    /// A node names another one as the leader, which may have been so once.
    pub(crate) fn on_named(&self, address: &Address, leader: &Address) {
        self.note(address, format!("{address} names {leader} as the leader"));
    }

    fn note(&self, address: &Address, words: String) {
        let responses = &mut self.lock().answers;
        match responses.iter_mut().find(|(known, _)| known == address) {
            Some((_, latest)) => *latest = words,
            None => responses.push((address.clone(), words)),
        }
    }

    /// A leader did what it was asked for.
    pub(crate) fn end(&self) {
        *self.lock() = State::default();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
