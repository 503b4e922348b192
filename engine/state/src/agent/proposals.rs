//! Tracks this node's pending proposals, and ensures that each is applied at most once.
//!
//! Proposals get increasing sequence numbers and are sent to the leader of a specific epoch. That
//! leader appends each number once, in order, and only in that epoch (`leading.rs`). The first
//! committed batch of a later epoch therefore proves that any proposals not yet seen are lost. Only
//! then are they sent to the new leader. Kafka's idempotent producers could not give this
//! guarantee, because the log expires producers and remembers only a few batches of each.
//!
//! The counters satisfy `handled <= in_flight <= last` and `sent <= last`. A proposal above `sent`
//! cannot commit without being sent again, so it can safely fail as not committed. For any other
//! proposal, a timeout means an unknown outcome.

use super::context::{Context, Leadership, number_of};
use crate::error::Error;
use crate::pending::Caller;
use quorate_format::{BatchHeader, mark_proposed};
use quorate_raft::{Epoch, Instant};
use quorate_replica::replica::ProduceError;
use quorate_wire::propose::{ProposeRequest, ProposeResponse};
use std::collections::VecDeque;
use std::sync::Arc;

/// The approximate number of proposal bytes that one request carries or one loop iteration appends.
/// Batches are never split, so the actual number can be higher.
pub(super) const STEP_BYTES: usize = 1024 * 1024;
const QUOTA: &str = "the log of the leader has reached log.max.bytes. Raise it on all voters, \
                     unless the next snapshot frees enough space";

pub(super) struct Open {
    pub batch: Vec<u8>,
    pub only_in_epoch: Option<u32>,
    pub deadline: Instant,
    /// When the proposal passed admission control and received its sequence number.
    pub admitted_at: Instant,
    pub caller: Arc<dyn Caller>,
}

impl Open {
    /// Returns an error if the proposal is restricted to an epoch that this node does not lead.
    pub(super) fn fencing_error(&self, view: Leadership) -> Option<Error> {
        let epoch = self
            .only_in_epoch
            .filter(|epoch| !view.leads || *epoch != view.epoch.0.cast_unsigned())?;
        Some(Error::NotCommitted(format!(
            "this node does not lead epoch {epoch}"
        )))
    }
}

#[derive(Default)]
pub(super) struct Proposals {
    /// The uncommitted proposals with their sequence numbers, in ascending order.
    open: VecDeque<(i64, Open)>,
    last: i64,
    /// The sequence number of the last committed proposal.
    committed: i64,
    /// The epoch of the leader to which this node has sent its proposals. They can be appended only
    /// in that epoch.
    epoch: Epoch,
    sent: i64,
    /// The highest sequence number that the leader has appended or rejected.
    last_handled_sequence: i64,
    /// The highest sequence number that is in flight to the leader or already acknowledged. Sending
    /// continues with the next number. After a failed request, this is reset to the last
    /// acknowledged number so that the rest is resent.
    in_flight: i64,
}

impl Proposals {
    pub(super) fn take(&mut self, cx: &Context, mut open: Open) {
        if let Some(error) = open.fencing_error(Leadership::of(cx.raft())) {
            return open.caller.fail(error);
        }
        self.last += 1;
        open.admitted_at = cx.now.instant;
        mark_proposed(
            &mut open.batch,
            cx.setup.session,
            self.last as i32 & i32::MAX,
        );
        self.open.push_back((self.last, open));
    }

    pub(super) fn len(&self) -> usize {
        self.open.len()
    }

    /// Asserts the invariants that can be checked in constant time. This runs in every loop
    /// iteration, even in release builds.
    pub(super) fn assert_invariants(&self) {
        assert!(0 <= self.last_handled_sequence && self.last_handled_sequence <= self.in_flight);
        assert!(self.in_flight <= self.last && self.sent <= self.last);
        // `sent` is reset to 0 once a later epoch has decided the outcome of everything that was
        // sent.
        assert!(self.sent == 0 || self.in_flight <= self.sent);
        if let (Some((first, _)), Some((last, _))) = (self.open.front(), self.open.back()) {
            let span = usize::try_from(last - first + 1).unwrap_or(0);
            assert!(
                *last <= self.last && self.open.len() <= span,
                "numbers rise"
            );
        }
    }

    /// Fails each proposal for which `error` returns an error. The callback receives the sequence
    /// number, whether the proposal was sent, and the proposal.
    fn end(&mut self, mut error: impl FnMut(i64, bool, &Open) -> Option<Error>) {
        self.open.retain(|(number, open)| {
            error(*number, *number <= self.sent, open)
                .map(|error| open.caller.fail(error))
                .is_none()
        });
    }

    /// Handles a leader change, failing unsent proposals whose `only_in_epoch` can no longer be
    /// met.
    pub(super) fn on_leader_change(&mut self, view: Leadership) {
        self.end(|_, is_sent, open| open.fencing_error(view).filter(|_| !is_sent));
        if !view.leads {
            self.mark_for_resend();
        }
    }

    /// Marks all unacknowledged proposals for resending, because their requests may be lost.
    pub(super) fn mark_for_resend(&mut self) {
        self.in_flight = self.last_handled_sequence;
    }

    /// Returns whether there are proposals to send to the leader of `epoch`.
    ///
    /// Returns `false` while a proposal sent in an earlier epoch may still commit. Once none is
    /// left, this resets the send counters for `epoch`.
    pub(super) fn has_unsent(&mut self, epoch: Epoch) -> bool {
        if self.epoch != epoch {
            if self
                .open
                .front()
                .is_some_and(|(number, _)| *number <= self.sent)
            {
                return false;
            }
            (
                self.epoch,
                self.sent,
                self.last_handled_sequence,
                self.in_flight,
            ) = (epoch, 0, 0, 0);
        }
        self.open
            .back()
            .is_some_and(|(number, _)| *number > self.in_flight)
    }

    fn first_unsent(&self) -> usize {
        self.open
            .partition_point(|(number, _)| *number <= self.in_flight)
    }

    /// Appends the leader's own pending proposals to its log, up to about `STEP_BYTES`.
    ///
    /// A proposal that exceeds the quota fails and is dropped, and appending continues. Any other
    /// error is returned, and leaves the remaining proposals queued.
    pub(super) fn append(&mut self, cx: &mut Context) -> Result<(), ProduceError> {
        assert!(
            self.epoch == cx.raft().epoch(),
            "proposals of earlier epochs are resolved before appending"
        );
        let mut next = self.first_unsent();
        let mut bytes = 0;
        while let Some((number, open)) = self.open.get(next).filter(|_| bytes < STEP_BYTES) {
            let header = BatchHeader::parse(&open.batch).expect("this node has built it");
            bytes += header.size;
            match cx
                .replica
                .append_proposal(cx.now, &open.batch, header.count.unsigned_abs())
            {
                Ok(()) => {
                    (self.sent, self.last_handled_sequence, self.in_flight) =
                        (*number, *number, *number);
                    next += 1;
                }
                Err(ProduceError::QuotaUsedUp { .. }) => {
                    open.caller.fail(Error::NotCommitted(QUOTA.to_owned()));
                    self.open.remove(next);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Adds the next unsent proposals to a request for the leader.
    pub(super) fn fill_request(&mut self, request: &mut ProposeRequest, bytes_max: usize) {
        assert!(
            self.epoch == request.epoch,
            "proposals of earlier epochs are resolved before sending"
        );
        assert!(self.in_flight < self.last, "there is a proposal to send");
        (request.known, request.after) = (self.last_handled_sequence, self.in_flight);
        let mut batches = Vec::new();
        for (number, open) in self.open.range(self.first_unsent()..) {
            if !batches.is_empty() && batches.len() + open.batch.len() > bytes_max {
                break;
            }
            batches.extend_from_slice(&open.batch);
            self.in_flight = *number;
        }
        self.sent = self.sent.max(self.in_flight);
        (request.last, request.batches) = (self.in_flight, Some(batches.into()));
    }

    /// Processes the acknowledgements and rejections in a response from the leader of `epoch`.
    pub(super) fn on_response(&mut self, epoch: Epoch, response: &ProposeResponse) {
        if epoch != self.epoch {
            return;
        }
        self.last_handled_sequence = self
            .last_handled_sequence
            .max(response.handled.min(self.sent));
        self.in_flight = self.in_flight.max(self.last_handled_sequence);
        if !response.refused.is_empty() {
            self.end(|number, _, _| {
                let is_refused = response
                    .refused
                    .iter()
                    .any(|row| (row.first..=row.last).contains(&number));
                is_refused.then(|| Error::NotCommitted(QUOTA.to_owned()))
            });
        }
    }

    /// Processes the next committed batch, and returns the matching local proposal if it is still
    /// pending.
    pub(super) fn on_committed(&mut self, cx: &Context, header: &BatchHeader) -> Option<Open> {
        if header.epoch > self.epoch && std::mem::take(&mut self.sent) > 0 {
            self.on_leader_change(Leadership::of(cx.raft()));
        }
        if (header.producer_id, header.producer_epoch) != (cx.setup.session, -1) {
            return None;
        }
        let number = number_of(header.base_sequence, self.last);
        assert!(number > self.committed, "proposals commit once, in order");
        self.committed = number;
        while let Some((_, skipped)) = self.open.pop_front_if(|(other, _)| *other < number) {
            skipped.caller.fail(Error::NotCommitted(QUOTA.to_owned()));
        }
        let (_, open) = self.open.pop_front_if(|(other, _)| *other == number)?;
        assert!(
            number <= self.sent && header.epoch == self.epoch,
            "an open proposal commits only in the epoch for which it was sent"
        );
        Some(open)
    }

    /// Fails the sent proposals that may be contained in a newly loaded snapshot, with
    /// `Error::Unknown`. `epoch` is the snapshot's last epoch.
    pub(super) fn on_snapshot(&mut self, epoch: Epoch) {
        let text = "this node has loaded a snapshot, which may or may not include the proposal";
        if epoch >= self.epoch {
            self.end(|_, is_sent, _| is_sent.then(|| Error::Unknown(text.to_owned())));
        }
    }

    /// Fails the proposals that have timed out, and returns the next deadline.
    pub(super) fn expire(&mut self, now: Instant, cause: &str) -> Option<Instant> {
        self.end(|_, is_sent, open| {
            let error = if is_sent {
                Error::Unknown
            } else {
                Error::NotCommitted
            };
            (open.deadline <= now).then(|| error(format!("its timeout has passed, and {cause}")))
        });
        self.open.iter().map(|(_, open)| open.deadline).min()
    }

    pub(super) fn close(&mut self, stopped: &Error) {
        self.end(|_, is_sent, _| {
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
        assert!(self.committed <= self.last);
        assert!(self.open.iter().is_sorted_by(|a, b| a.0 < b.0));
        let first = self.open.front().map(|(number, _)| *number);
        assert!(first.is_none_or(|first| first > self.committed));
    }
}
