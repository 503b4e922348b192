//! Lets restored voters agree on the offset gap that follows their backup.
//!
//! A restored log skips ahead, so that offsets lost with the old quorum are never reused. The gap
//! depends on the current time, because a second restore of the same backup knows nothing of the
//! first and would repeat a fixed gap. It cannot be chosen when formatting, because voters are
//! formatted at different times, perhaps long before they start. Instead it goes through three
//! states:
//!
//! 1. *Open*: the logs start right after the backup. The voters hold a normal election, except that
//!    candidates derive their epochs from their clocks (`gap_clock`).
//! 2. *Agreed*: a majority has a record of the leader, so the first record of the log can no longer
//!    change. Its epoch determines the offset at which the log continues. Each voter persists that
//!    epoch, copies its snapshot to the new offset and drops its log.
//! 3. *Settled*: the quorum starts as it would after a restore with an explicit gap.
//!
//! Voters whose clocks differ by more than 10 s ignore each other, so a majority's clocks decide.
//!
//! Nothing is committed and no client appends until the gap is settled. A replica ignores peers in
//! a different state. However, a replica with an open gap adopts the agreed epoch from any peer
//! restored from the same backup, unless it is the only voter.

use crate::identity::gap_clock::{ms_until_after, start_by_clock, start_of_epoch};
use crate::identity::stamp::Stamp;
use crate::membership::voters::VotersRecord;
use crate::mutant::Mutant;
use crate::output::{Output, Outputs};
use crate::raft::{Raft, State};
use crate::types::{Epoch, Instant, NodeId, OffsetAndEpoch};

const NO_NUMBERS: &str = "too few offsets or epochs are left after the backup, or the clock is \
    after the year 2079. Set the clock, or restore with --offset-gap";

const OTHER_CLOCK: &str = "a restored voter whose clock differs by more than 10 s. The offset gap \
                           after the backup follows the clock, so a majority must agree on the \
                           time. Synchronize the clocks";

const CLOCK_TOLERANCE_S: u64 = 10;

/// A restored replica's progress in choosing the offset gap that follows its backup.
///
/// The offset gap is the range of offsets that a log skips after it is restored from a backup, so
/// that the offsets of lost records are never reused.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Gap {
    /// The normal state. Either the log was not restored from a backup, or it has already skipped
    /// ahead so that the offsets of records lost in the restore are never reused.
    #[default]
    Settled,
    /// The offset gap has not been chosen yet, and the log starts right after the backup.
    ///
    /// The offset gap is the range of offsets that a log skips after it is restored from a backup,
    /// so that the offsets of lost records are never reused.
    Open,
    /// The voters have agreed on the offset gap, but the log has not been moved past it yet.
    ///
    /// The offset gap is the range of offsets that a log skips after it is restored from a backup,
    /// so that the offsets of lost records are never reused.
    Agreed,
}

impl Raft {
    /// Returns this replica's progress in choosing the offset gap after a restore.
    ///
    /// The offset gap is the range of offsets that a log skips after it is restored from a backup,
    /// so that the offsets of lost records are never reused.
    #[doc(hidden)]
    #[must_use]
    pub fn gap(&self) -> Gap {
        self.history.current.gap
    }

    /// Sets the wall-clock time, in ms since the Unix epoch. Call this at startup and before each
    /// tick.
    #[doc(hidden)]
    pub fn know_wall_clock(&mut self, now: Instant, wall_ms: i64) {
        let is_first = self.history.wall_clock.replace((now, wall_ms)).is_none();
        if is_first && self.is_only_voter() && !self.must_listen_for_quorum() {
            self.schedule_election(now, 0);
        }
    }

    fn wall_ms(&self, now: Instant) -> Option<i64> {
        let (at, wall_ms) = self.history.wall_clock?;
        Some(wall_ms.saturating_add_unsigned(now.ms_since(at)))
    }

    /// Returns the Unix time in seconds to send to peers while the offset gap is being chosen, and
    /// 0 otherwise.
    ///
    /// The offset gap is the range of offsets that a log skips after it is restored from a backup,
    /// so that the offsets of lost records are never reused.
    pub(crate) fn clock_for_peers_s(&self) -> i64 {
        let clock = self.history.wall_clock.filter(|_| self.gap() == Gap::Open);
        clock.map_or(0, |(_, wall_ms)| wall_ms / 1_000)
    }

    /// Returns whether the state of the offset gap after a restore allows this replica to start an
    /// election.
    ///
    /// The offset gap is the range of offsets that a log skips after it is restored from a backup,
    /// so that the offsets of lost records are never reused.
    pub(crate) fn gap_allows_campaign(&self) -> bool {
        let knows_clock = self.history.wall_clock.is_some();
        let first = self.history.origin_epoch();
        match self.gap() {
            Gap::Settled => {
                knows_clock || start_of_epoch(first).is_none() || !self.has_no_own_records()
            }
            Gap::Open => knows_clock,
            Gap::Agreed => false,
        }
    }

    /// Returns the epoch for a new candidacy, or `None` if no epoch is available.
    pub(crate) fn candidate_epoch(&self, now: Instant, out: &mut Outputs) -> Option<Epoch> {
        let next = self.next_epoch()?;
        if self.gap() != Gap::Open {
            return Some(next);
        }
        let wall_ms = if self.is_mutant(Mutant::GapIgnoresClock) {
            0
        } else {
            self.wall_ms(now)?
        };
        let start = start_by_clock(self.log.start_position(), wall_ms);
        let epoch = start.map(|start| start.epoch.max(next));
        let epoch = epoch.filter(|epoch| start_of_epoch(*epoch).is_some());
        if epoch.is_none() {
            self.conflict(NO_NUMBERS, None, out);
        }
        epoch
    }

    /// Returns how many ms a replica restored from a backup must wait before its first election.
    ///
    /// The log's new start offset is derived from a wall-clock second, and that second must be over
    /// first. Every voter enforces the wait, so one wrong clock cannot shorten it.
    pub(crate) fn ms_until_first_election(&self, now: Instant) -> u64 {
        let is_first = self.gap() == Gap::Settled && self.has_no_own_records();
        let wall_ms = self.wall_ms(now).filter(|_| is_first);
        wall_ms.map_or(0, |ms| ms_until_after(self.history.origin_epoch(), ms))
    }

    /// Postpones the first election after a restore until the wall clock has passed the second from
    /// which the log's start offset was derived. Returns whether the election was postponed.
    pub(crate) fn waits_for_clock(&mut self, now: Instant) -> bool {
        let wait_ms = self.ms_until_first_election(now);
        let waits = wait_ms > 0;
        if waits {
            self.schedule_election(now, wait_ms);
        }
        waits
    }

    /// Schedules an unattached voter's election after `wait_ms`, plus jitter if there are other
    /// voters.
    fn schedule_election(&mut self, now: Instant, wait_ms: u64) {
        let spread_ms = u64::from(!self.is_only_voter()) * self.config.election_timeout_ms / 2;
        let at = now.plus_ms(wait_ms + self.rng.below(spread_ms + 1));
        if let State::Unattached(state) = &mut self.state {
            state.election_deadline = state.election_deadline.map(|_| at);
        }
    }

    /// Finalizes the offset at which a log restored from a backup continues. Called once a majority
    /// has flushed a record of this leader.
    pub(crate) fn finalize_restore_offset(&mut self) {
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

    /// Returns whether to accept a peer's message, given how far each side is in choosing the
    /// offset gap. May adopt a gap that the peer has already agreed on.
    ///
    /// The offset gap is the range of offsets that a log skips after it is restored from a backup,
    /// so that the offsets of lost records are never reused.
    #[inline]
    pub(crate) fn check_peer_gap(
        &mut self,
        from: NodeId,
        stamp: Option<Stamp>,
        out: &mut Outputs,
    ) -> bool {
        let other = stamp.map_or(Gap::Settled, |stamp| stamp.gap);
        match (self.gap(), stamp) {
            (Gap::Open, Some(stamp)) => self.check_peer_with_open_gap(from, &stamp, out),
            (own, _) => own == Gap::Settled && other == Gap::Settled,
        }
    }

    #[cold]
    fn check_peer_with_open_gap(&mut self, from: NodeId, stamp: &Stamp, out: &mut Outputs) -> bool {
        if stamp.gap == Gap::Open {
            let agrees = stamp.clock_s.abs_diff(self.clock_for_peers_s()) <= CLOCK_TOLERANCE_S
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

    /// Suspends elections once the offset gap is agreed, and resumes them when the log starts after
    /// the gap.
    ///
    /// The offset gap is the range of offsets that a log skips after it is restored from a backup,
    /// so that the offsets of lost records are never reused.
    #[inline(never)]
    pub(crate) fn sync_elections_with_gap(&mut self, now: Instant, out: &mut Outputs) {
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
            // Any listening for an existing quorum was already done before the first election.
            self.schedule_election(now, 0);
        }
    }

    /// Returns the offset and epoch at which the voters have agreed to continue a log restored from
    /// a backup. The caller must now copy the backup's snapshot to that position. Returns `None` if
    /// no copy is due.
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

    /// Reports that the snapshot requested by [`Raft::agreed_start`] is durable. `voters` is the
    /// snapshot's voter set. Call [`Raft::know_snapshots`] first.
    ///
    /// # Panics
    /// Panics if `id` is not the requested snapshot.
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

    /// Returns whether this replica's log holds only a restored backup, although a quorum has
    /// already started from that backup. The replica may then be a former member that lost its
    /// records. Always `false` for a sole voter.
    pub(crate) fn is_behind_restored_quorum(&self) -> bool {
        let first = self.history.origin_epoch();
        first > Epoch(0)
            && self.has_no_own_records()
            && self.history().id != 0
            && !self.is_only_voter()
    }
}
