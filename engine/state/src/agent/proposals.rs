//! The open proposals of this node, each applied at most once.
//!
//! Proposals have rising numbers. They are sent to the leader of one epoch, which appends each
//! number once, in their order, and only in that epoch (`leading.rs`). So the first committed batch
//! of a later epoch proves that the missing ones are lost. Only then are they sent again.
//!
//! The numbers keep the order `handled <= in_flight <= last` and `sent <= last`. A proposal above
//! `sent` is in no log, so only such a one may end as not committed without a proof.

use super::context::{Context, View, number_of};
use crate::error::Error;
use crate::pending::Caller;
use quorate_format::{BatchHeader, mark_proposed};
use quorate_raft::{Epoch, Instant};
use quorate_replica::replica::ProduceError;
use quorate_wire::propose::{ProposeRequest, ProposeResponse};
use std::collections::VecDeque;
use std::sync::Arc;

/// The bytes that one turn appends, and that one request has. A larger batch goes alone.
pub(super) const STEP_BYTES: usize = 1024 * 1024;
const QUOTA: &str = "the log of the leader has reached log.max.bytes. Raise it on all voters, \
                     unless the next snapshot makes room";

pub(super) struct Open {
    pub batch: Vec<u8>,
    pub only_in_epoch: Option<u32>,
    pub deadline: Instant,
    /// When it got its number.
    pub admitted_at: Instant,
    pub caller: Arc<dyn Caller>,
}

impl Open {
    /// Why it cannot be appended any more.
    pub(super) fn fence(&self, view: View) -> Option<Error> {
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
    /// By their numbers, until they are committed.
    open: VecDeque<(i64, Open)>,
    last: i64,
    /// The last one that the log has committed.
    committed: i64,
    /// The proposals up to `sent` may be in the log of this epoch.
    epoch: Epoch,
    sent: i64,
    /// Its leader has handled those up to `handled`. Those up to `in_flight` are on their way.
    handled: i64,
    in_flight: i64,
}

impl Proposals {
    pub(super) fn take(&mut self, cx: &Context, mut open: Open) {
        if let Some(error) = open.fence(View::of(cx.raft())) {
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

    pub(super) fn assert_invariants(&self) {
        assert!(0 <= self.handled && self.handled <= self.in_flight);
        assert!(self.in_flight <= self.last && self.sent <= self.last);
        // `sent` falls to 0 when a later epoch has settled all that was sent.
        assert!(self.sent == 0 || self.in_flight <= self.sent);
        if let (Some((first, _)), Some((last, _))) = (self.open.front(), self.open.back()) {
            let span = usize::try_from(last - first + 1).unwrap_or(0);
            assert!(
                *last <= self.last && self.open.len() <= span,
                "numbers rise"
            );
        }
    }

    /// Ends each proposal for which `error` has one. It gets the number, and whether it was sent.
    fn end(&mut self, mut error: impl FnMut(i64, bool, &Open) -> Option<Error>) {
        self.open.retain(|(number, open)| {
            error(*number, *number <= self.sent, open)
                .map(|error| open.caller.fail(error))
                .is_none()
        });
    }

    /// Ends the unsent proposals that needed a leadership which is over.
    pub(super) fn on_view(&mut self, view: View) {
        self.end(|_, is_sent, open| open.fence(view).filter(|_| !is_sent));
        if !view.leads {
            self.send_again();
        }
    }

    /// The requests in flight may be lost.
    pub(super) fn send_again(&mut self) {
        self.in_flight = self.handled;
    }

    /// Whether proposals wait for the leader of `epoch`.
    pub(super) fn has_unsent(&mut self, epoch: Epoch) -> bool {
        if self.epoch != epoch {
            if self
                .open
                .front()
                .is_some_and(|(number, _)| *number <= self.sent)
            {
                return false;
            }
            (self.epoch, self.sent, self.handled, self.in_flight) = (epoch, 0, 0, 0);
        }
        self.open
            .back()
            .is_some_and(|(number, _)| *number > self.in_flight)
    }

    fn first_unsent(&self) -> usize {
        self.open
            .partition_point(|(number, _)| *number <= self.in_flight)
    }

    /// Appends the next proposals as the leader. The error says why the others must wait.
    pub(super) fn append(&mut self, cx: &mut Context) -> Result<(), ProduceError> {
        let (mut next, mut bytes) = (self.first_unsent(), 0);
        while let Some((number, open)) = self.open.get(next).filter(|_| bytes < STEP_BYTES) {
            let header = BatchHeader::parse(&open.batch).expect("this node has built it");
            bytes += header.size;
            match cx
                .replica
                .append_proposal(cx.now, &open.batch, header.count.unsigned_abs())
            {
                Ok(()) => {
                    (self.sent, self.handled, self.in_flight) = (*number, *number, *number);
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

    /// Puts the next proposals into a request to the leader.
    pub(super) fn fill(&mut self, request: &mut ProposeRequest, bytes_max: usize) {
        (request.known, request.after) = (self.handled, self.in_flight);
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

    /// The leader of `epoch` has responded.
    pub(super) fn on_response(&mut self, epoch: Epoch, response: &ProposeResponse) {
        if epoch != self.epoch {
            return;
        }
        self.handled = self.handled.max(response.handled.min(self.sent));
        self.in_flight = self.in_flight.max(self.handled);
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

    /// Takes the next committed batch. Returns its proposal, if that is open here.
    pub(super) fn on_committed(&mut self, cx: &Context, header: &BatchHeader) -> Option<Open> {
        if header.epoch > self.epoch && std::mem::take(&mut self.sent) > 0 {
            self.on_view(View::of(cx.raft()));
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

    /// The state skips the batches up to the end of a snapshot in `epoch`.
    pub(super) fn on_snapshot(&mut self, epoch: Epoch) {
        let text = "this node has loaded a snapshot, which may hold the proposal";
        if epoch >= self.epoch {
            self.end(|_, is_sent, _| is_sent.then(|| Error::Unknown(text.to_owned())));
        }
    }

    /// Ends those whose time is over. Returns the next deadline.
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
}
