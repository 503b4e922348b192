//! The reads of this node, and the calls that wait for the applier.
//!
//! A linearizable read waits for a round of the leader that began after the call. The round gives a
//! high watermark, and the read runs when the state has reached that.
//!
//! Reads have rising numbers, and `confirmed <= asked <= last`. Only those above `confirmed` wait
//! for a round.

use super::context::Context;
use crate::error::Error;
use crate::order::{Order, Query, Step};
use crate::pending::Caller;
use quorate_raft::{Instant, Offset, Round};
use std::collections::VecDeque;
use std::sync::Arc;

pub(super) struct Read {
    pub query: Query,
    pub deadline: Instant,
    pub caller: Arc<dyn Caller>,
}

#[derive(Default)]
pub(super) struct Reads {
    /// By their numbers.
    unconfirmed: VecDeque<(u64, Read)>,
    last: u64,
    /// The reads up to these numbers have a round, and a confirmed one.
    asked: u64,
    confirmed: u64,
    /// The highest high watermark of all confirmed rounds.
    confirmed_end: Offset,
    /// The rounds of this leader, each with its last read.
    rounds: VecDeque<(Round, u64)>,
    /// With the offsets that they wait for.
    behind: VecDeque<(Offset, Read)>,
    /// The high watermark of the first round.
    pub first_end: Option<Offset>,
}

impl Reads {
    /// Returns the number of the read. Without a read, only the round is asked for.
    pub(super) fn take(&mut self, read: Option<Read>) -> u64 {
        self.last += 1;
        self.unconfirmed.extend(read.map(|read| (self.last, read)));
        self.last
    }

    pub(super) fn is_empty(&self) -> bool {
        self.unconfirmed.is_empty() && self.behind.is_empty()
    }

    /// An offset that the read with this number may wait for, once its round is confirmed.
    pub(super) fn end_of(&self, number: u64) -> Option<Offset> {
        (number <= self.confirmed).then_some(self.confirmed_end)
    }

    pub(super) fn assert_invariants(&self) {
        assert!(self.confirmed <= self.asked && self.asked <= self.last);
        let first = self.unconfirmed.front().map(|(number, _)| *number);
        assert!(first.is_none_or(|first| first > self.confirmed));
        assert!(
            self.rounds
                .back()
                .is_none_or(|(_, last)| *last <= self.asked)
        );
        let newest = self.behind.back().map(|(end, _)| *end);
        assert!(newest.is_none_or(|end| end <= self.confirmed_end));
    }

    /// The rounds in flight may be lost.
    pub(super) fn ask_again(&mut self) {
        self.asked = self.confirmed;
        self.rounds.clear();
    }

    /// The last read of a round that must begin now.
    pub(super) fn ask(&mut self) -> Option<u64> {
        (std::mem::replace(&mut self.asked, self.last) < self.last).then_some(self.last)
    }

    pub(super) fn on_confirmed(&mut self, last: u64, committed: Offset) {
        assert!(last <= self.asked, "a round confirms only reads before it");
        self.confirmed = self.confirmed.max(last);
        self.confirmed_end = self.confirmed_end.max(committed);
        self.first_end.get_or_insert(committed);
        while let Some((_, read)) = self.unconfirmed.pop_front_if(|(number, _)| *number <= last) {
            self.behind.push_back((committed, read));
        }
    }

    pub(super) fn confirm_as_leader(&mut self, cx: &mut Context) {
        if let Some(last) = self.ask() {
            self.rounds
                .extend(cx.replica.begin_round(cx.now).map(|round| (round, last)));
        }
        while let Some(committed) = cx.committed_as_leader()
            && let Some((_, last)) = self
                .rounds
                .pop_front_if(|(round, _)| cx.raft().is_confirmed(*round))
        {
            self.on_confirmed(last, committed);
        }
    }

    /// The next read that may run when the state has reached `end`.
    pub(super) fn next_ready(&mut self, end: Offset) -> Option<Read> {
        self.behind
            .pop_front_if(|(needed, _)| *needed <= end)
            .map(|(_, read)| read)
    }

    /// Ends those whose time is over. Returns the next deadline.
    pub(super) fn expire(&mut self, now: Instant, error: &Error) -> Option<Instant> {
        while let Some((_, read)) = self.behind.pop_front_if(|(_, read)| read.deadline <= now) {
            read.caller.fail(error.clone());
        }
        while let Some((_, read)) = self
            .unconfirmed
            .pop_front_if(|(_, read)| read.deadline <= now)
        {
            read.caller.fail(error.clone());
        }
        let first = self.behind.front().map(|(_, read)| read.deadline);
        first.or(self.unconfirmed.front().map(|(_, read)| read.deadline))
    }
}

/// The calls that the applier has. They time out although it is busy.
#[derive(Default)]
pub(super) struct Running(VecDeque<(Instant, bool, Arc<dyn Caller>)>);

impl Running {
    pub(super) fn add_proposal(&mut self, deadline: Instant, caller: Arc<dyn Caller>) {
        self.0.push_back((deadline, true, caller));
    }

    pub(super) fn start_read(&mut self, cx: &mut Context, read: Read) {
        cx.out.order(Step::Read(read.query));
        self.0.push_back((read.deadline, false, read.caller));
    }

    /// A read of any age need not wait for the batches that the applier has.
    pub(super) fn start_local_read(&mut self, cx: &mut Context, read: Read) {
        cx.out.local_reads.push(Order(Step::Read(read.query)));
        self.0.push_back((read.deadline, false, read.caller));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn forget_finished(&mut self) {
        while self
            .0
            .pop_front_if(|(.., caller)| caller.is_done())
            .is_some()
        {}
    }

    /// Ends those whose time is over. Returns the next deadline.
    pub(super) fn expire(
        &mut self,
        now: Instant,
        cause: &str,
        of_reads: &Error,
    ) -> Option<Instant> {
        self.0.retain(|(deadline, is_proposal, caller)| {
            if *deadline <= now {
                caller.fail(match is_proposal {
                    true => Error::Unknown(format!("the proposal is committed, but {cause}")),
                    false => of_reads.clone(),
                });
            }
            !caller.is_done()
        });
        self.0.iter().map(|(deadline, ..)| *deadline).min()
    }
}
