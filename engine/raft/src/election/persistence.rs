//! Persists the election state, and holds back responses until it is durable.
//!
//! The state in memory changes immediately, but no message is sent while the quorum-state file is
//! behind it. This one rule covers every promise that must survive a crash, such as a granted vote
//! or an acknowledgement in a new epoch. Only responses are queued. Requests are built when they
//! can be sent, so a request from an earlier state never exists.
//!
//! One change is written without holding anything back: the name of the leader, if the replica has
//! already voted in that epoch. The vote is the only promise of the epoch, and a replica that
//! forgets its leader in a crash simply looks for it again. That write waits until the replica has
//! flushed the epoch's first records, because it would delay them on a slow disk.

use crate::output::{ElectionSeq, Output, Outputs, RequestToken};
use alloc::collections::VecDeque;
use quorate_types::ElectionState;

/// The current election state, its pending writes, and the responses that wait for them.
#[derive(Debug)]
pub(crate) struct ElectionStateWriter {
    current_state: ElectionState,
    /// The sequence number of the latest write, including one that is about to be requested.
    requested_seq: ElectionSeq,
    /// Whether the state changed since the last write was requested. Several changes caused by one
    /// input, such as a new epoch and a vote, share one write.
    is_dirty: bool,
    /// The sequence number of the latest write that messages must wait for.
    required_seq: ElectionSeq,
    /// The sequence number of the latest completed write.
    durable_seq: ElectionSeq,
    /// Queued responses, each with the write that it waits for. The number of connections bounds
    /// the queue, because each has a limited number of requests in flight.
    held_responses: VecDeque<(ElectionSeq, RequestToken, Output)>,
}

impl ElectionStateWriter {
    pub(crate) fn new(current_state: ElectionState) -> Self {
        Self {
            current_state,
            requested_seq: ElectionSeq(0),
            is_dirty: false,
            required_seq: ElectionSeq(0),
            durable_seq: ElectionSeq(0),
            held_responses: VecDeque::new(),
        }
    }

    pub(crate) fn current_state(&self) -> &ElectionState {
        &self.current_state
    }

    /// Returns whether everything that the current election state promises is on disk.
    pub(crate) fn is_durable(&self) -> bool {
        self.durable_seq >= self.required_seq
    }

    /// Sets the election state, and schedules a write if it changed.
    ///
    /// # Panics
    /// Panics if the epoch decreases, or if the vote changes to another replica within an epoch.
    pub(crate) fn set(&mut self, next: ElectionState) {
        let current = &self.current_state;
        assert!(next.epoch >= current.epoch, "{current:?} to {next:?}");
        if next.epoch == current.epoch
            && let (Some(before), Some(after)) = (current.voted, next.voted)
        {
            assert!(before.matches(after), "{current:?} to {next:?}");
        }
        if next == *current {
            return;
        }
        let only_names_leader =
            next.voted.is_some() && (next.epoch, next.voted) == (current.epoch, current.voted);
        self.current_state = next;
        if only_names_leader {
            self.schedule_write();
        } else {
            self.mark_dirty();
        }
    }

    /// Schedules a write that messages wait for, even if the election state has not changed.
    pub(crate) fn mark_dirty(&mut self) {
        self.schedule_write();
        self.required_seq = self.requested_seq;
    }

    fn schedule_write(&mut self) {
        if !self.is_dirty {
            self.is_dirty = true;
            self.requested_seq.0 += 1;
        }
    }

    /// Returns whether a write is scheduled that no message waits for.
    pub(crate) fn has_optional_write(&self) -> bool {
        self.is_dirty && self.required_seq < self.requested_seq
    }

    /// Requests the scheduled write, if any, and returns its sequence number. Called once per
    /// input.
    pub(crate) fn request_write(&mut self, out: &mut Outputs) -> Option<ElectionSeq> {
        let seq = core::mem::take(&mut self.is_dirty).then_some(self.requested_seq)?;
        let election = self.current_state;
        out.push(Output::PersistElection { seq, election });
        Some(seq)
    }

    /// Marks write `seq` and all earlier writes as durable.
    ///
    /// # Panics
    /// Panics if the write was never requested.
    pub(crate) fn on_persisted(&mut self, seq: ElectionSeq) {
        assert!(
            seq <= self.requested_seq,
            "{seq:?} reported, {:?} asked for",
            self.requested_seq
        );
        self.durable_seq = self.durable_seq.max(seq);
    }

    /// Emits a response, or queues it until the election state is durable.
    #[inline(always)]
    pub(crate) fn respond_when_durable(
        &mut self,
        token: RequestToken,
        output: Output,
        out: &mut Outputs,
    ) {
        if self.is_durable() {
            assert!(
                self.held_responses.is_empty(),
                "an answer would overtake another"
            );
            out.push(output);
        } else {
            self.held_responses
                .push_back((self.required_seq, token, output));
        }
    }

    /// Emits the queued responses whose writes have completed.
    pub(crate) fn release_held_responses(&mut self, out: &mut Outputs) {
        while let Some((seq, _, _)) = self.held_responses.front()
            && *seq <= self.durable_seq
            && let Some((_, _, output)) = self.held_responses.pop_front()
        {
            out.push(output);
        }
    }

    pub(crate) fn drop_response(&mut self, token: RequestToken) {
        self.held_responses.retain(|(_, held, _)| *held != token);
    }

    pub(crate) fn has_held_responses(&self) -> bool {
        !self.held_responses.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use quorate_types::{Epoch, ReplicaKey};

    fn voted(epoch: i32, id: i32) -> ElectionState {
        ElectionState {
            epoch: Epoch(epoch),
            leader_id: None,
            voted: Some(ReplicaKey::of(id)),
        }
    }

    #[test]
    fn responses_wait_for_their_election_state_write_and_keep_their_order() {
        let mut out = Vec::new();
        let mut election = ElectionStateWriter::new(ElectionState::default());
        election.set(voted(1, 2));
        election.request_write(&mut out);
        election.respond_when_durable(RequestToken(1), Output::ShutdownComplete, &mut out);
        election.set(voted(2, 3));
        election.request_write(&mut out);
        election.respond_when_durable(RequestToken(2), Output::ShutdownComplete, &mut out);
        election.respond_when_durable(RequestToken(3), Output::ShutdownComplete, &mut out);
        assert_eq!(out.len(), 2, "nothing but the two writes");

        election.on_persisted(ElectionSeq(1));
        election.release_held_responses(&mut out);
        assert_eq!(out.len(), 3);
        assert!(!election.is_durable() && election.has_held_responses());

        election.drop_response(RequestToken(2));
        election.on_persisted(ElectionSeq(2));
        election.release_held_responses(&mut out);
        assert_eq!(out.len(), 4);
        assert!(election.is_durable() && !election.has_held_responses());
    }

    #[test]
    fn election_state_is_written_once_per_input_and_only_if_changed() {
        let mut out = Vec::new();
        let mut election = ElectionStateWriter::new(voted(1, 2));
        election.set(voted(1, 2));
        election.request_write(&mut out);
        assert!(out.is_empty() && election.is_durable());
        election.set(ElectionState {
            voted: None,
            ..voted(2, 2)
        });
        election.set(voted(2, 3));
        assert!(!election.is_durable(), "before the write is even asked for");
        election.request_write(&mut out);
        election.request_write(&mut out);
        let seq = ElectionSeq(1);
        let election = voted(2, 3);
        assert_eq!(out, [Output::PersistElection { seq, election }]);
    }

    #[test]
    #[should_panic(expected = "to ElectionState")]
    fn second_vote_in_an_epoch_panics() {
        let mut election = ElectionStateWriter::new(voted(1, 2));
        election.set(voted(1, 3));
    }
}
