//! Holds the Fetches that wait for a commit, until one concerns them or their wait ends.

use super::watches::ParkedWatches;
use crate::client_service::context::{ConnectionKey, Requester};
use crate::client_service::reader::ConsumerFetch;
use crate::replica::Replica;
use quorate_raft::Instant;

#[derive(Default)]
pub(super) struct ParkedFetches {
    /// The readers that every commit wakes.
    readers: Vec<ConsumerFetch>,
    watches: ParkedWatches,
    /// A lower bound on the deadlines of `readers`.
    earliest_reader_deadline: Option<Instant>,
}

impl ParkedFetches {
    pub(super) fn len(&self) -> usize {
        self.readers.len() + self.watches.len()
    }

    /// Returns a lower bound on the time at which a wait ends.
    #[inline]
    pub(super) fn deadline(&self) -> Option<Instant> {
        Instant::earliest([self.earliest_reader_deadline, self.watches.deadline()])
    }

    pub(super) fn park(&mut self, replica: &Replica, mut reader: ConsumerFetch) {
        reader.was_parked = true;
        if let Some(reader) = self.watches.try_park(replica, reader) {
            self.earliest_reader_deadline =
                Instant::earliest([self.earliest_reader_deadline, Some(reader.deadline)]);
            self.readers.push(reader);
        }
    }

    pub(super) fn drop_disconnected_requests(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.readers.retain(|reader| !is_gone(reader.requester));
        self.watches.drop_disconnected_requests(is_gone);
    }

    /// Removes the Fetch of `connection`, unless it is a watch.
    pub(super) fn take_reader(&mut self, connection: ConnectionKey) -> Option<ConsumerFetch> {
        let is_own = |reader: &ConsumerFetch| reader.requester.connection() == connection;
        Some(self.readers.remove(self.readers.iter().position(is_own)?))
    }

    /// Passes the readers to `wake` for which the latest commit may have records.
    pub(super) fn on_commit(&mut self, replica: &mut Replica, mut wake: impl FnMut(ConsumerFetch)) {
        self.earliest_reader_deadline = None;
        self.watches.on_commit(replica, &mut wake);
        self.readers.drain(..).for_each(wake);
    }

    /// Passes the readers to `wake` whose wait ends at or before `time`.
    pub(super) fn wake_due(&mut self, time: Instant, mut wake: impl FnMut(ConsumerFetch)) {
        self.watches.wake_due(time, &mut wake);
        if self.earliest_reader_deadline.is_some_and(|at| at <= time) {
            let is_due = |reader: &mut ConsumerFetch| reader.deadline <= time;
            self.readers.extract_if(.., is_due).for_each(wake);
            self.earliest_reader_deadline = self.readers.iter().map(|reader| reader.deadline).min();
        }
    }

    /// Passes all watches to `wake`, and the other readers unless they may `stay`.
    pub(super) fn wake_unless(
        &mut self,
        stay: impl Fn(&ConsumerFetch) -> bool,
        mut wake: impl FnMut(ConsumerFetch),
    ) {
        self.watches.wake_due(Instant(u64::MAX), &mut wake);
        self.readers
            .extract_if(.., |reader| !stay(reader))
            .for_each(wake);
        self.earliest_reader_deadline
            .take_if(|_| self.readers.is_empty());
    }

    /// Passes all readers to `wake`.
    pub(super) fn wake_all(&mut self, wake: impl FnMut(ConsumerFetch)) {
        self.wake_due(Instant(u64::MAX), wake);
    }
}
