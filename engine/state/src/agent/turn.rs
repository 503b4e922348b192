//! The parts of the agent, and the order in which a turn serves them.

use super::backups::Backups;
use super::chores::{Chores, name_machine};
use super::context::{Context, NO_MAJORITY, Outbox, RETRY_MS, View};
use super::feed::Feed;
use super::hashes::Hashes;
use super::leading::Leading;
use super::proposals::Proposals;
use super::reads::{Reads, Running};
use super::requests::Requests;
use super::uplink::Uplink;
use crate::error::Error;
use crate::machine::Status;
use crate::order::Step;
use crate::spec::Spec;
use quorate_raft::{Gap, Instant, Offset, OffsetAndEpoch};
use quorate_replica::replica::{Fault, Health, MachineReport, Replica, Vitals};
use quorate_wire::propose::ProposeResponse;
use std::sync::atomic::Ordering;

/// Between two looks at the work that no call waits for.
const TICK_MS: u64 = 100;
/// Between two snapshots that a repair or a lack of space asks for.
const SAVE_EVERY_MS: u64 = 1_000;
const STALL_MS: u64 = 10_000;
const STATE_IS_BEHIND: &str = "the state of this node is behind";

#[derive(Default)]
pub(super) struct Parts {
    pub feed: Feed,
    pub proposals: Proposals,
    pub reads: Reads,
    pub running: Running,
    pub requests: Requests,
    pub uplink: Uplink,
    pub leading: Leading,
    pub hashes: Hashes,
    pub backups: Backups,
    chores: Chores,
    pub is_leaving: bool,
    /// The earliest deadline of a call.
    pub expire_at: Option<Instant>,
    tick_at: Instant,
    append_at: Option<Instant>,
    save_at: Instant,
    /// The work that the state had done, and when it last moved or had nothing to do.
    moved: Option<(u64, Instant)>,
    /// It has not moved for long.
    is_stalled: bool,
    view: View,
    /// The high watermark at the last turn.
    seen: Option<Offset>,
    vitals: Vitals,
    health: Health,
    /// As the applier was told.
    status: Status,
    /// The lowest version in the log, and an end before which its record stands.
    version: (u16, Offset),
    /// The state's own files end here, and the quorum has not confirmed that yet.
    unproven: Option<Offset>,
}

impl Parts {
    /// For a state that continues at `next`.
    pub(super) fn new(next: Offset) -> Self {
        let mut parts = Self {
            feed: Feed::new(next),
            hashes: Hashes::new(next),
            unproven: (next > Offset(0)).then_some(next),
            ..Self::default()
        };
        parts.unproven.inspect(|_| parts.reads.take(None));
        parts
    }

    pub(super) fn deadline(&self, replica: &Replica) -> Option<Instant> {
        let raft = replica.raft();
        if View::of(raft) != self.view || raft.high_watermark() != self.seen {
            return Some(Instant(0));
        }
        // These parts rest while the replica reads its log again.
        let retries = [
            self.append_at,
            self.feed.retry_at,
            self.requests.retry_at,
            self.uplink.deadline(),
        ];
        let retry_at = Instant::earliest(retries).filter(|_| is_named(replica));
        Instant::earliest([Some(self.tick_at), self.expire_at, retry_at])
    }

    /// Forgets all that belonged to an earlier leader.
    pub(super) fn follow_view(&mut self, cx: &mut Context) {
        let view = View::of(cx.raft());
        if std::mem::replace(&mut self.view, view) != view {
            (self.uplink, self.chores) = Default::default();
            self.proposals.on_view(view);
            self.reads.ask_again();
            self.requests.on_view(cx.out);
            self.leading.end(cx.out);
        }
    }

    pub(super) fn on_proposed(
        &mut self,
        cx: &mut Context,
        id: u64,
        response: Option<ProposeResponse>,
    ) -> Result<(), String> {
        let epoch = self.uplink.on_response(
            cx.now.instant,
            id,
            response.as_ref(),
            &mut self.proposals,
            &mut self.reads,
        );
        let Some((epoch, response)) = epoch.zip(response) else {
            return Ok(());
        };
        self.feed
            .on_told(OffsetAndEpoch::new(response.committed, epoch));
        match response.states.is_empty() {
            true => Ok(()),
            false => self.hashes.compare(cx, &response.states),
        }
    }

    pub(super) fn turn(&mut self, cx: &mut Context) -> Result<(), String> {
        let now = cx.now.instant;
        (self.seen, self.append_at) = (cx.raft().high_watermark(), None);
        self.running.forget_finished();
        self.vitals.watch(now, cx.replica);
        // A node that has just come to serve must not look ill.
        if self.tick_at <= now || !self.health.is_current {
            self.health = self.vitals.health(now, cx.replica);
            if self.is_stalled {
                self.health.fault.get_or_insert(Fault::StateStalled);
                self.health.is_current = false;
            }
        }
        while let Some((id, read)) = cx.replica.next_lent() {
            match self.feed.awaits(id) {
                true => self.feed.on_read(now, read.ok()),
                false => self.backups.on_read(cx.out, id, read),
            }
        }
        if let Some(log) = cx.replica.derived_state() {
            Spec::check(Some(&cx.setup.spec), log)?;
            self.feed.has_begun |= log.machine.is_none();
            if log.machine.is_none() && self.view.leads {
                name_machine(cx);
            }
        }
        if is_named(cx.replica) {
            self.serve(cx)?;
        } else {
            self.tell_status(cx);
        }
        if self.tick_at <= now {
            self.tick_at = now.plus_ms(TICK_MS);
            self.tick(cx)?;
        }
        if self.expire_at.is_some_and(|at| at <= now) {
            self.expire(cx);
        }
        let report = MachineReport {
            name: cx.setup.spec.name,
            version: cx.setup.spec.version,
            lowest_version: self.status.lowest_version,
            applied: cx.progress.applied(),
            checked: self.hashes.checked,
            differs_at: self.hashes.differs_at,
        };
        cx.replica.know_machine(
            report,
            self.feed.next.offset.min(self.backups.needed_from(now)),
        );
        Ok(())
    }

    /// Serves the calls and the other nodes.
    fn serve(&mut self, cx: &mut Context) -> Result<(), String> {
        let now = cx.now.instant;
        self.feed
            .advance(cx, &mut self.proposals, &mut self.running);
        self.tell_status(cx);
        if self.hashes.collect() {
            (self.uplink.state_at, self.tick_at) = (now, now);
        }
        if self.view.leads {
            self.reads.confirm_as_leader(cx);
        }
        self.prove_own_files(cx)?;
        self.requests.send(cx, self.view);
        let may_propose = !self.is_leaving
            && self.unproven.is_none()
            && !self.feed.is_loading()
            && cx.raft().gap() == Gap::Settled;
        if self.view.leads {
            if may_propose {
                self.append(cx);
            }
            self.leading.respond(cx);
        } else if self.view.leader.is_some() {
            if let Some(id) = self.uplink.overdue(now) {
                self.on_proposed(cx, id, None)?;
            }
            self.uplink.send(
                cx,
                may_propose.then_some(&mut self.proposals),
                &mut self.reads,
                &self.hashes,
            );
        }
        while let Some(read) = self.reads.next_ready(self.feed.next.offset) {
            self.running.start_read(cx, read);
        }
        if self.status.leads {
            self.requests.serve(cx, self.feed.next.offset);
        }
        self.backups.begin(cx);
        Ok(())
    }

    fn append(&mut self, cx: &mut Context) {
        if !self.proposals.has_unsent(self.view.epoch) || !cx.disk_has_room() {
            return;
        }
        self.uplink.trouble = self
            .proposals
            .append(cx)
            .err()
            .map(|error| error.to_string());
        let pause_ms = self.uplink.trouble.as_ref().map_or(0, |_| RETRY_MS);
        self.append_at = self
            .proposals
            .has_unsent(self.view.epoch)
            .then(|| cx.now.instant.plus_ms(pause_ms));
    }

    /// A state may be ahead of the own log after a power cut, but never ahead of the quorum.
    fn prove_own_files(&mut self, cx: &Context) -> Result<(), String> {
        let Some((next, committed)) = self.unproven.zip(self.reads.first_end) else {
            return Ok(());
        };
        if next > committed {
            // At the next start the log may be long enough.
            return cx.progress.differs(format!(
                "next_offset of the state is {next}, but the log of the quorum ends at \
                 {committed}. The state's own files belong to another log. Remove them, and then \
                 the file state-differs"
            ));
        }
        self.unproven = None;
        Ok(())
    }

    fn tell_status(&mut self, cx: &mut Context) {
        let (raft, fed, told) = (cx.replica.raft(), self.feed.next, &mut self.status);
        let logged = cx
            .replica
            .logged_machine()
            .map_or(0, |machine| machine.lowest_version);
        let end = raft.log_end_offset();
        self.version = (
            logged,
            if self.version.0 == logged {
                self.version.1.min(end)
            } else {
                end
            },
        );
        let is_committed = fed.offset.min(self.feed.committed) >= self.version.1;
        let lowest = told
            .lowest_version
            .max(if is_committed { logged } else { 0 });
        let leads = self.view.leads && fed.epoch == self.view.epoch && lowest > 0;
        // A follower without a majority keeps going back to its dead leader.
        let is_heard = raft.following().is_none_or(|own| own.has_fetched);
        let new = (
            self.view.leader.filter(|_| is_heard),
            leads,
            self.view.epoch.0.cast_unsigned(),
            lowest,
        );
        let voters = raft.voters().voters().iter().map(|voter| voter.key.id);
        if new != (told.leader, told.leads, told.epoch, told.lowest_version)
            || (told.is_voter, told.health) != (raft.is_voter(), self.health)
            || !voters.clone().eq(told.voters.iter().copied())
        {
            (told.leader, told.leads, told.epoch, told.lowest_version) = new;
            (told.voters, told.is_voter) = (voters.collect(), raft.is_voter());
            told.health = self.health;
            cx.progress.published().clone_from(told);
            cx.out.order(Step::Status(Box::new(told.clone())));
        }
    }

    fn warn_of_stall(&mut self, cx: &Context) {
        let (now, done) = (
            cx.now.instant,
            cx.progress.done_bytes.load(Ordering::Acquire),
        );
        let (before, since) = *self.moved.get_or_insert((done, now));
        if done != before || cx.backlog() == 0 || self.feed.is_loading() {
            (self.moved, self.is_stalled) = (None, false);
        } else if now.ms_since(since) >= STALL_MS {
            (self.moved, self.is_stalled) = (None, true);
            tracing::warn!(
                offset = %cx.progress.applied(),
                "a method of the state or a read does not return. If this node leads, no \
                 ask_leader gets a response: run `quorate quorum transfer`"
            );
        }
    }

    fn tick(&mut self, cx: &mut Context) -> Result<(), String> {
        cx.progress.failure.get().cloned().map_or(Ok(()), Err)?;
        self.warn_of_stall(cx);
        if !is_named(cx.replica) || self.is_leaving {
            return Ok(());
        }
        let (now, fed) = (cx.now.instant, self.feed.next.offset);
        let saved = cx
            .replica
            .snapshot()
            .map_or(Offset(0), |info| info.id.offset);
        let may_save = self.save_at <= now
            && fed <= self.feed.committed
            && cx.applier_has_room()
            && !self.feed.is_loading();
        let needs_save = may_save && cx.replica.needs_saved_state();
        if needs_save {
            self.save_at = now.plus_ms(SAVE_EVERY_MS);
        }
        if needs_save && fed > saved {
            cx.out.order(Step::Save);
        }
        if self.view.leads {
            let states = self.leading.states_of_voters(cx, self.hashes.own_state(cx));
            self.hashes.compare(cx, &states)?;
            self.chores.run(
                cx,
                &states,
                needs_save && saved == cx.raft().log_end_offset(),
            );
        }
        Ok(())
    }

    /// Ends the calls whose time is over, with the likeliest cause.
    fn expire(&mut self, cx: &Context) {
        let now = cx.now.instant;
        let of_disk = self.health.fault.filter(|fault| fault.is_of_disk());
        let of_disk = of_disk.map(|fault| fault.to_string());
        let cause = match &self.uplink.trouble {
            _ if let Some(fault) = &of_disk => fault,
            _ if self.status.leader.is_none() && cx.raft().awaits_existing_quorum() => {
                "this node is new, and waits for a quorum that exists. Start the voters with its \
                 log, or recover one. For a new quorum, stop all nodes before you empty them"
            }
            _ if self.status.leader.is_none() => {
                "this node knows no leader. A majority must run and accept it"
            }
            _ if cx.replica.logged_machine().is_none() => {
                "the leader has not sent this node the log of a state machine"
            }
            Some(trouble) => trouble,
            None if self.feed.next.offset < self.feed.committed => STATE_IS_BEHIND,
            None if self.view.leads && !cx.raft().leads_for_sure(now) => NO_MAJORITY,
            None => "the leader, its state or a majority is too slow",
        };
        let unavailable = |cause: &str| Error::Unavailable(cause.to_owned());
        let next = Instant::earliest([
            self.proposals.expire(now, cause),
            self.reads.expire(now, &unavailable(cause)),
            self.requests.expire(now, &unavailable(cause)),
            self.running
                .expire(now, STATE_IS_BEHIND, &unavailable(STATE_IS_BEHIND)),
        ]);
        self.expire_at = next.map(|at| at.max(now.plus_ms(RETRY_MS)));
    }

    pub(super) fn close(&mut self, out: &mut Outbox, stopped: &Error) {
        let never = Instant(u64::MAX);
        self.leading.end(out);
        self.requests.on_view(out);
        self.requests.expire(never, stopped);
        self.proposals.close(stopped);
        self.reads.expire(never, stopped);
        self.running.expire(never, &stopped.to_string(), stopped);
    }
}

/// Whether the log is known to name the state machine.
fn is_named(replica: &Replica) -> bool {
    replica
        .derived_state()
        .is_some_and(|log| log.machine.is_some())
}
