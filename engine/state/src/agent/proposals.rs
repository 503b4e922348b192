//! Tracks this node's pending proposals, and ensures that each is applied at most once.
//!
//! Proposals get increasing sequence numbers and are sent to the leader of a specific epoch. That
//! leader appends each number once, in order, and only in that epoch (`leading.rs`). The first
//! committed batch of a later epoch therefore proves that any proposals not yet seen are lost. Only
//! then are they sent to the new leader. Kafka's idempotent producers could not give this
//! guarantee, because the log expires producers and remembers only a few batches of each.
//!
//! The counters satisfy:
//!
//! - `last_handled_sequence <= last_in_flight_sequence <= last_assigned_sequence`
//! - `highest_sent_sequence <= last_assigned_sequence`
//!
//! A proposal above `highest_sent_sequence` cannot commit without being sent again, so it can
//! safely fail as not committed. For any other proposal, a timeout means an unknown outcome.

use super::context::{Context, Leadership, expand_sequence_number};
use crate::error::Error;
use crate::pending::AnyPromise;
use quorate_format::{BatchHeader, mark_batch_as_proposal};
use quorate_raft::{Epoch, Instant};
use quorate_replica::replica::ProduceError;
use quorate_wire::propose::{ProposeRequest, ProposeResponse};
use std::collections::VecDeque;
use std::sync::Arc;

/// The approximate number of proposal bytes that one request carries or one loop iteration appends.
/// Batches are never split, so the actual number can be higher.
pub(super) const BYTES_PER_SUBMISSION: usize = 1024 * 1024;
const QUOTA_EXCEEDED_MESSAGE: &str = "the log of the leader has reached log.max.bytes. Raise it \
                     on all voters, unless the next snapshot frees enough space";

pub(super) struct PendingProposal {
    pub batch: Vec<u8>,
    pub required_leader_epoch: Option<u32>,
    pub deadline: Instant,
    /// When the proposal passed admission control and received its sequence number.
    pub admitted_at: Instant,
    pub result_promise: Arc<dyn AnyPromise>,
}

impl PendingProposal {
    /// Returns an error if the proposal is restricted to an epoch that this node does not lead.
    pub(super) fn fencing_error(&self, view: Leadership) -> Option<Error> {
        let epoch = self
            .required_leader_epoch
            .filter(|epoch| !view.is_leader || *epoch != view.epoch.0.cast_unsigned())?;
        Some(Error::NotCommitted(format!(
            "this node does not lead epoch {epoch}"
        )))
    }
}

#[derive(Default)]
pub(super) struct Proposals {
    /// The uncommitted proposals with their sequence numbers, in ascending order.
    pending_proposals: VecDeque<(i64, PendingProposal)>,
    last_assigned_sequence: i64,
    /// The sequence number of the last committed proposal.
    last_committed_sequence: i64,
    /// The epoch of the leader to which this node has sent its proposals. They can be appended only
    /// in that epoch.
    epoch: Epoch,
    highest_sent_sequence: i64,
    /// The highest sequence number that the leader has appended or rejected.
    last_handled_sequence: i64,
    /// The highest sequence number that is in flight to the leader or already acknowledged. Sending
    /// continues with the next number. After a failed request, this is reset to the last
    /// acknowledged number so that the rest is resent.
    last_in_flight_sequence: i64,
}

impl Proposals {
    pub(super) fn enqueue_proposal(&mut self, cx: &Context, mut open: PendingProposal) {
        if let Some(error) = open.fencing_error(Leadership::from_raft(cx.raft())) {
            return open.result_promise.fail(error);
        }
        self.last_assigned_sequence += 1;
        open.admitted_at = cx.now.instant;
        mark_batch_as_proposal(
            &mut open.batch,
            cx.config.producer_id,
            self.last_assigned_sequence as i32 & i32::MAX,
        );
        self.pending_proposals
            .push_back((self.last_assigned_sequence, open));
    }

    pub(super) fn len(&self) -> usize {
        self.pending_proposals.len()
    }

    pub(super) fn last_assigned_sequence(&self) -> i64 {
        self.last_assigned_sequence
    }

    /// Returns the sequence number up to which all proposals have committed or failed.
    pub(super) fn last_settled_sequence(&self) -> i64 {
        let oldest = self.pending_proposals.front();
        oldest.map_or(self.last_assigned_sequence, |(number, _)| number - 1)
    }

    /// Asserts the invariants that can be checked in constant time. This runs in every loop
    /// iteration, even in release builds.
    pub(super) fn assert_invariants(&self) {
        assert!(
            0 <= self.last_handled_sequence
                && self.last_handled_sequence <= self.last_in_flight_sequence
        );
        assert!(
            self.last_in_flight_sequence <= self.last_assigned_sequence
                && self.highest_sent_sequence <= self.last_assigned_sequence
        );
        // `highest_sent_sequence` is reset to 0 once a later epoch has decided the outcome of
        // everything that was sent.
        assert!(
            self.highest_sent_sequence == 0
                || self.last_in_flight_sequence <= self.highest_sent_sequence
        );
        if let (Some((first, _)), Some((last, _))) = (
            self.pending_proposals.front(),
            self.pending_proposals.back(),
        ) {
            let span = usize::try_from(last - first + 1).unwrap_or(0);
            assert!(
                *last <= self.last_assigned_sequence && self.pending_proposals.len() <= span,
                "numbers rise"
            );
        }
    }

    /// Fails each proposal for which `error` returns an error. The callback receives the sequence
    /// number, whether the proposal was sent, and the proposal.
    fn fail_matching_proposals(
        &mut self,
        mut error: impl FnMut(i64, bool, &PendingProposal) -> Option<Error>,
    ) {
        self.pending_proposals.retain(|(number, open)| {
            error(*number, *number <= self.highest_sent_sequence, open)
                .map(|error| open.result_promise.fail(error))
                .is_none()
        });
    }

    /// Handles a leader change, failing unsent proposals whose `required_leader_epoch` can no
    /// longer be met.
    pub(super) fn on_leader_change(&mut self, view: Leadership) {
        self.fail_matching_proposals(|_, is_sent, open| {
            open.fencing_error(view).filter(|_| !is_sent)
        });
        if !view.is_leader {
            self.mark_for_resend();
        }
    }

    /// Marks all unacknowledged proposals for resending, because their requests may be lost.
    pub(super) fn mark_for_resend(&mut self) {
        self.last_in_flight_sequence = self.last_handled_sequence;
    }

    /// Returns whether there are proposals to send to the leader of `epoch`.
    ///
    /// Returns `false` while a proposal sent in an earlier epoch may still commit. Once none is
    /// left, this resets the send counters for `epoch`.
    pub(super) fn has_unsent(&mut self, epoch: Epoch) -> bool {
        if self.epoch != epoch {
            if self
                .pending_proposals
                .front()
                .is_some_and(|(number, _)| *number <= self.highest_sent_sequence)
            {
                return false;
            }
            (
                self.epoch,
                self.highest_sent_sequence,
                self.last_handled_sequence,
                self.last_in_flight_sequence,
            ) = (epoch, 0, 0, 0);
        }
        self.pending_proposals
            .back()
            .is_some_and(|(number, _)| *number > self.last_in_flight_sequence)
    }

    fn first_unsent_index(&self) -> usize {
        self.pending_proposals
            .partition_point(|(number, _)| *number <= self.last_in_flight_sequence)
    }

    /// Appends the leader's own pending proposals to its log, up to about `BYTES_PER_SUBMISSION`.
    ///
    /// A proposal that exceeds the quota fails and is dropped, and appending continues. Any other
    /// error is returned, and leaves the remaining proposals queued.
    pub(super) fn append_as_leader(&mut self, cx: &mut Context) -> Result<(), ProduceError> {
        assert!(
            self.epoch == cx.raft().epoch(),
            "proposals of earlier epochs are resolved before appending"
        );
        let mut next = self.first_unsent_index();
        let mut bytes = 0;
        while let Some((number, open)) = self
            .pending_proposals
            .get(next)
            .filter(|_| bytes < BYTES_PER_SUBMISSION)
        {
            let header = BatchHeader::parse(&open.batch).expect("this node has built it");
            bytes += header.size;
            match cx
                .replica
                .append_proposal(cx.now, &open.batch, header.count.unsigned_abs())
            {
                Ok(()) => {
                    (
                        self.highest_sent_sequence,
                        self.last_handled_sequence,
                        self.last_in_flight_sequence,
                    ) = (*number, *number, *number);
                    next += 1;
                }
                Err(ProduceError::QuotaUsedUp { .. }) => {
                    open.result_promise
                        .fail(Error::NotCommitted(QUOTA_EXCEEDED_MESSAGE.to_owned()));
                    self.pending_proposals.remove(next);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Adds the next unsent proposals to a request for the leader.
    pub(super) fn fill_propose_request(&mut self, request: &mut ProposeRequest, bytes_max: usize) {
        assert!(
            self.epoch == request.epoch,
            "proposals of earlier epochs are resolved before sending"
        );
        assert!(
            self.last_in_flight_sequence < self.last_assigned_sequence,
            "there is a proposal to send"
        );
        (request.known, request.after) = (self.last_handled_sequence, self.last_in_flight_sequence);
        let mut batches = Vec::new();
        for (number, open) in self.pending_proposals.range(self.first_unsent_index()..) {
            if !batches.is_empty() && batches.len() + open.batch.len() > bytes_max {
                break;
            }
            batches.extend_from_slice(&open.batch);
            self.last_in_flight_sequence = *number;
        }
        self.highest_sent_sequence = self.highest_sent_sequence.max(self.last_in_flight_sequence);
        (request.last, request.batches) = (self.last_in_flight_sequence, Some(batches.into()));
    }

    /// Processes the acknowledgements and rejections in a response from the leader of `epoch`.
    pub(super) fn on_response(&mut self, epoch: Epoch, response: &ProposeResponse) {
        if epoch != self.epoch {
            return;
        }
        self.last_handled_sequence = self
            .last_handled_sequence
            .max(response.handled.min(self.highest_sent_sequence));
        self.last_in_flight_sequence = self.last_in_flight_sequence.max(self.last_handled_sequence);
        if !response.refused.is_empty() {
            self.fail_matching_proposals(|number, _, _| {
                let is_refused = response
                    .refused
                    .iter()
                    .any(|row| (row.first..=row.last).contains(&number));
                is_refused.then(|| Error::NotCommitted(QUOTA_EXCEEDED_MESSAGE.to_owned()))
            });
        }
    }

    /// Processes the next committed batch, and returns the matching local proposal if it is still
    /// pending.
    pub(super) fn on_committed(
        &mut self,
        cx: &Context,
        header: &BatchHeader,
    ) -> Option<PendingProposal> {
        if header.epoch > self.epoch && std::mem::take(&mut self.highest_sent_sequence) > 0 {
            self.on_leader_change(Leadership::from_raft(cx.raft()));
        }
        if (header.producer_id, header.producer_epoch) != (cx.config.producer_id, -1) {
            return None;
        }
        let number = expand_sequence_number(header.base_sequence, self.last_assigned_sequence);
        assert!(
            number > self.last_committed_sequence,
            "proposals commit once, in order"
        );
        self.last_committed_sequence = number;
        while let Some((_, skipped)) = self
            .pending_proposals
            .pop_front_if(|(other, _)| *other < number)
        {
            skipped
                .result_promise
                .fail(Error::NotCommitted(QUOTA_EXCEEDED_MESSAGE.to_owned()));
        }
        let (_, open) = self
            .pending_proposals
            .pop_front_if(|(other, _)| *other == number)?;
        assert!(
            number <= self.highest_sent_sequence && header.epoch == self.epoch,
            "an open proposal commits only in the epoch for which it was sent"
        );
        Some(open)
    }

    /// Fails the sent proposals that may be contained in a newly loaded snapshot, with
    /// `Error::Unknown`. `epoch` is the snapshot's last epoch.
    pub(super) fn on_snapshot_loaded(&mut self, epoch: Epoch) {
        let text = "this node has loaded a snapshot, which may or may not include the proposal";
        if epoch >= self.epoch {
            self.fail_matching_proposals(|_, is_sent, _| {
                is_sent.then(|| Error::Unknown(text.to_owned()))
            });
        }
    }

    /// Fails the proposals that have timed out, and returns the next deadline.
    pub(super) fn fail_timed_out_proposals(
        &mut self,
        now: Instant,
        cause: &str,
    ) -> Option<Instant> {
        self.fail_matching_proposals(|_, is_sent, open| {
            let error = if is_sent {
                Error::Unknown
            } else {
                Error::NotCommitted
            };
            (open.deadline <= now).then(|| error(format!("its timeout has passed, and {cause}")))
        });
        self.pending_proposals
            .iter()
            .map(|(_, open)| open.deadline)
            .min()
    }

    pub(super) fn close(&mut self, stopped: &Error) {
        self.fail_matching_proposals(|_, is_sent, _| {
            Some(if is_sent {
                Error::Unknown(stopped.to_string())
            } else {
                stopped.clone()
            })
        });
    }

    /// Checks the counters, and that pending proposals are in order and follow all committed ones.
    pub(super) fn check_invariants(&self) {
        self.assert_invariants();
        assert!(self.last_committed_sequence <= self.last_assigned_sequence);
        assert!(self.pending_proposals.iter().is_sorted_by(|a, b| a.0 < b.0));
        let first = self.pending_proposals.front().map(|(number, _)| *number);
        assert!(first.is_none_or(|first| first > self.last_committed_sequence));
    }
}
