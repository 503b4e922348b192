//! The reads of this node, and the calls that wait for the applier.
//!
//! A linearizable read waits for a round of the leader that began after the call. The round gives a
//! high watermark, and the read runs when the state has reached that.

use super::context::Context;
use crate::error::Error;
use crate::order::{Query, Step};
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
    /// The rounds of this leader, each with its last read.
    rounds: VecDeque<(Round, u64)>,
    /// With the offsets that they wait for.
    behind: VecDeque<(Offset, Read)>,
    /// The high watermark of the first round.
    pub first_end: Option<Offset>,
}

impl Reads {
    /// Without a read, only the round is asked for.
    pub(super) fn take(&mut self, read: Option<Read>) {
        self.last += 1;
        self.unconfirmed.extend(read.map(|read| (self.last, read)));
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
        self.confirmed = self.confirmed.max(last);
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
