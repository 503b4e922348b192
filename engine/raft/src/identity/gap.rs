//! How the voters of a restore agree on the gap after their backup.
//!
//! They are formatted at different times, perhaps long before their start. So no format takes it.
//! Their logs begin right after the backup, with an *open* gap, and they hold an election like any
//! other. Its candidates take their epochs from their clocks (`gap_clock`). Once a majority has a
//! record of its leader, the first record of the log can never change. Its epoch is *agreed*, and
//! names the offset at which the log goes on.
//!
//! Each voter then stores that epoch, has its snapshot copied to the new end, and drops its log.
//! The gap is *settled*, and the quorum begins as after a restore with an explicit gap.
//!
//! Voters whose clocks differ by more than 10 s do not hear each other. So the clocks of a
//! majority count.
//!
//! Nothing is committed before that, and no client appends. A replica hears only those that are as
//! far as itself. But one with an open gap takes the agreed epoch from any stamp of its backup,
//! unless it is the only voter.

use crate::identity::gap_clock::{ms_until_after, start_by_clock, start_of_epoch};
use crate::identity::stamp::Stamp;
use crate::membership::voters::VotersRecord;
use crate::mutant::Mutant;
use crate::output::{Output, Outputs};
use crate::raft::{Raft, State};
use crate::types::{Epoch, Instant, NodeId, OffsetAndEpoch};

const NO_NUMBERS: &str = "too few offsets or epochs are left after the backup, or the clock is \
    after the year 2079. Set the clock, or restore with --offset-gap";

const OTHER_CLOCK: &str = "a restored voter whose clock differs by more than 10 s. The gap \
    after the backup follows the clock, so a majority must agree on the time. Set the clocks";

const CLOCK_TOLERANCE_S: u64 = 10;

/// How far a replica has come with the gap after its backup.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Gap {
    /// The log begins after the gap, or there is none.
    #[default]
    Settled,
    /// The log begins right after the backup.
    Open,
    /// The epoch of the origin names the end of the gap. The log does not begin there yet.
    Agreed,
}

impl Raft {
    /// How far this replica has come with the gap after its backup.
    #[doc(hidden)]
    #[must_use]
    pub fn gap(&self) -> Gap {
        self.history.current.gap
    }

    /// Says the time of day, in ms since 1970. Call it at the start, and before each tick.
    #[doc(hidden)]
    pub fn know_wall_clock(&mut self, now: Instant, wall_ms: i64) {
        let is_first = self.history.wall_clock.replace((now, wall_ms)).is_none();
        if is_first && self.is_only_voter() && !self.listens_first() {
            self.stand_soon(now, 0);
        }
    }

    fn wall_ms(&self, now: Instant) -> Option<i64> {
        let (at, wall_ms) = self.history.wall_clock?;
        Some(wall_ms.saturating_add_unsigned(now.ms_since(at)))
    }

    /// The time of day for the stamp, in seconds since 1970; 0 unless the gap is open.
    pub(crate) fn stamped_clock_s(&self) -> i64 {
        let clock = self.history.wall_clock.filter(|_| self.gap() == Gap::Open);
        clock.map_or(0, |(_, wall_ms)| wall_ms / 1_000)
    }

    /// Whether the gap lets this replica stand for election.
    pub(crate) fn may_stand_by_gap(&self) -> bool {
        let knows_clock = self.history.wall_clock.is_some();
        let first = self.history.origin_epoch();
        match self.gap() {
            Gap::Settled => knows_clock || start_of_epoch(first).is_none() || !self.is_at_origin(),
            Gap::Open => knows_clock,
            Gap::Agreed => false,
        }
    }

    /// The epoch of a new candidacy, if there may be one.
    pub(crate) fn epoch_to_stand_in(&self, now: Instant, out: &mut Outputs) -> Option<Epoch> {
        let next = self.next_epoch()?;
        if self.gap() != Gap::Open {
            return Some(next);
        }
        let wall_ms = match self.is_mutant(Mutant::GapIgnoresClock) {
            true => 0,
            false => self.wall_ms(now)?,
        };
        let start = start_by_clock(self.log.start_position(), wall_ms);
        let epoch = start.map(|start| start.epoch.max(next));
        let epoch = epoch.filter(|epoch| start_of_epoch(*epoch).is_some());
        if epoch.is_none() {
            self.conflict(NO_NUMBERS, None, out);
        }
        epoch
    }

    /// The time until the second is over in which a restored log begins. No voter stands or votes
    /// before that, so one wrong clock cannot shorten it.
    pub(crate) fn ms_until_first_election(&self, now: Instant) -> u64 {
        let is_first = self.gap() == Gap::Settled && self.is_at_origin();
        let wall_ms = self.wall_ms(now).filter(|_| is_first);
        wall_ms.map_or(0, |ms| ms_until_after(self.history.origin_epoch(), ms))
    }

    /// Puts the own candidacy off by that time.
    pub(crate) fn waits_for_clock(&mut self, now: Instant) -> bool {
        let wait_ms = self.ms_until_first_election(now);
        let waits = wait_ms > 0;
        if waits {
            self.stand_soon(now, wait_ms);
        }
        waits
    }

    /// Has an unattached voter stand after this time, and a random one if there are others.
    fn stand_soon(&mut self, now: Instant, wait_ms: u64) {
        let spread_ms = u64::from(!self.is_only_voter()) * self.config.election_timeout_ms / 2;
        let at = now.plus_ms(wait_ms + self.rng.below(spread_ms + 1));
        if let State::Unattached(state) = &mut self.state {
            state.election_deadline = state.election_deadline.map(|_| at);
        }
    }

    /// A majority has a record of this leader, whose gap is open.
    pub(crate) fn on_first_record_safe(&mut self) {
        let origin = self.history.origin_epoch();
        let mut epochs = self.log.epochs().iter().map(|start| start.epoch);
        let first = epochs.find(|epoch| *epoch > origin);
        let first = first.filter(|_| !self.is_mutant(Mutant::GapOfLastLeader));
        self.agree_on(first.unwrap_or(self.epoch()));
    }

    fn agree_on(&mut self, epoch: Epoch) {
        let history = &mut self.history.current;
        (history.gap, history.origin_epoch) = (Gap::Agreed, epoch);
    }

    /// Takes what a stamp of this history says about the gap. Whether its message is heard.
    #[inline]
    pub(crate) fn is_as_far_as(
        &mut self,
        from: NodeId,
        stamp: Option<Stamp>,
        out: &mut Outputs,
    ) -> bool {
        let other = stamp.map_or(Gap::Settled, |stamp| stamp.gap);
        match (self.gap(), stamp) {
            (Gap::Open, Some(stamp)) => self.hears_with_open_gap(from, &stamp, out),
            (own, _) => own == Gap::Settled && other == Gap::Settled,
        }
    }

    #[cold]
    fn hears_with_open_gap(&mut self, from: NodeId, stamp: &Stamp, out: &mut Outputs) -> bool {
        if stamp.gap == Gap::Open {
            let agrees = stamp.clock_s.abs_diff(self.stamped_clock_s()) <= CLOCK_TOLERANCE_S
                || self.is_mutant(Mutant::GapOfAnyClock);
            if !agrees {
                self.conflict(OTHER_CLOCK, Some(from), out);
            }
            return agrees;
        }
        if let Some(epoch) = stamp.landmarks.origin_epoch
            && stamp.history.origin == self.history().origin
            && !self.is_only_voter()
            && start_of_epoch(epoch).is_some_and(|start| start.offset > self.log.end())
        {
            self.history.current.history = stamp.history;
            self.agree_on(epoch);
        }
        false
    }

    /// Leaves the election of an agreed gap, and takes part again when the log begins after it.
    #[inline(never)]
    pub(crate) fn follow_gap(&mut self, now: Instant, out: &mut Outputs) {
        let first = self.history.origin_epoch();
        if self.gap() != Gap::Agreed {
            return;
        }
        if self.epoch() < first || !matches!(self.state, State::Unattached(_)) {
            let epoch = self.next_epoch().map_or(first, |next| next.max(first));
            let reason = "the voters have agreed on the gap after their backup";
            self.become_unattached(now, epoch, None, reason, out);
        }
        if self.log.start_position().epoch >= first && !self.log.is_truncating() {
            self.history.current.gap = Gap::Settled;
            // A node that listens for an older quorum has done so before the first election.
            self.stand_soon(now, 0);
        }
    }

    /// The end to which the snapshot of the backup is to be copied now.
    #[doc(hidden)]
    #[must_use]
    pub fn agreed_start(&self) -> Option<OffsetAndEpoch> {
        let first = self.history.origin_epoch();
        let is_stored = self.history.stored_gap() == Gap::Agreed && self.election.is_durable();
        let is_due = self.gap() == Gap::Agreed
            && (is_stored || self.is_mutant(Mutant::GapNotStored))
            && self.epoch() >= first
            && self.log.start_position().epoch < first;
        start_of_epoch(first).filter(|_| is_due && !self.has_storage_failed)
    }

    /// The snapshot of [`Raft::agreed_start`] is on the disk. `voters`: what it says of them. Call
    /// [`Raft::know_snapshots`] first.
    ///
    /// # Panics
    /// If it is another snapshot.
    #[doc(hidden)]
    pub fn on_gap_copied(
        &mut self,
        now: Instant,
        id: OffsetAndEpoch,
        voters: Option<VotersRecord>,
        out: &mut Outputs,
    ) {
        assert_eq!(start_of_epoch(self.history.origin_epoch()), Some(id));
        let names_voters = voters.is_some();
        if let Some(voters) = voters {
            self.voters.replace(voters);
        }
        out.push(Output::ReplaceLog {
            id,
            generation: self.log.replace(id),
            names_voters,
        });
        self.settle(now, out);
    }

    /// Whether this voter has only a backup, on which a quorum has begun without it. It may have
    /// been a part of that quorum, and have lost its records since.
    pub(crate) fn is_behind_restored_quorum(&self) -> bool {
        let first = self.history.origin_epoch();
        first > Epoch(0) && self.is_at_origin() && self.history().id != 0 && !self.is_only_voter()
    }
}
