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

use crate::identity::gap_clock::{
    ms_until_clock_passes_epoch, restore_position_from_clock, restore_position_from_epoch,
};
use crate::identity::stamp::SenderMetadata;
use crate::membership::voters::VotersRecord;
use crate::mutant::Mutant;
use crate::output::{Output, Outputs};
use crate::raft::{Raft, State};
use quorate_types::{Epoch, Instant, NodeId, OffsetAndEpoch};

const OFFSETS_EXHAUSTED_MESSAGE: &str = "too few offsets or epochs are left after the backup, or \
    the clock is after the year 2079. Set the clock, or restore with --offset-gap";

const CLOCK_SKEW_MESSAGE: &str = "a restored voter whose clock differs by more than 10 s. The \
                           offset gap after the backup follows the clock, so a majority must \
                           agree on the time. Synchronize the clocks";

const CLOCK_TOLERANCE_S: u64 = 10;

/// A restored replica's progress in choosing the [offset gap](crate#offset-gap) that follows its
/// backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RestoreGapState {
    /// The normal state. Either the log was not restored from a backup, or it has already skipped
    /// ahead so that the offsets of records lost in the restore are never reused.
    #[default]
    Settled,
    /// The [offset gap](crate#offset-gap) has not been chosen yet, and the log starts right after
    /// the backup.
    Open,
    /// The voters have agreed on the [offset gap](crate#offset-gap), but the log has not been moved
    /// past it yet.
    Agreed,
}

impl Raft {
    /// Returns this replica's progress in choosing the [offset gap](crate#offset-gap) after a
    /// restore.
    #[must_use]
    pub fn restore_gap(&self) -> RestoreGapState {
        self.log_identity.current_identity.restore_gap
    }

    /// Sets the wall-clock time, in ms since the Unix epoch. Call this at startup and before each
    /// tick.
    pub fn set_wall_clock(&mut self, now: Instant, wall_ms: i64) {
        let is_first = self
            .log_identity
            .wall_clock
            .replace((now, wall_ms))
            .is_none();
        if is_first && self.is_only_voter() && !self.must_wait_before_bootstrap() {
            self.schedule_election(now, 0);
        }
    }

    fn wall_clock_ms(&self, now: Instant) -> Option<i64> {
        let (at, wall_ms) = self.log_identity.wall_clock?;
        Some(wall_ms.saturating_add_unsigned(now.ms_since(at)))
    }

    /// Returns the Unix time in seconds to send to peers while the [offset gap](crate#offset-gap)
    /// is being chosen, and 0 otherwise.
    pub(crate) fn advertised_unix_time_s(&self) -> i64 {
        let clock = self
            .log_identity
            .wall_clock
            .filter(|_| self.restore_gap() == RestoreGapState::Open);
        clock.map_or(0, |(_, wall_ms)| wall_ms / 1_000)
    }

    /// Returns whether the state of the [offset gap](crate#offset-gap) after a restore allows this
    /// replica to start an election.
    pub(crate) fn restore_gap_allows_election(&self) -> bool {
        let knows_clock = self.log_identity.wall_clock.is_some();
        let first = self.log_identity.restore_epoch();
        match self.restore_gap() {
            RestoreGapState::Settled => {
                knows_clock
                    || restore_position_from_epoch(first).is_none()
                    || !self.is_log_empty_or_backup_only()
            }
            RestoreGapState::Open => knows_clock,
            RestoreGapState::Agreed => false,
        }
    }

    /// Returns the epoch for a new candidacy, or `None` if no epoch is available.
    pub(crate) fn candidate_epoch(&self, now: Instant, out: &mut Outputs) -> Option<Epoch> {
        let next = self.next_epoch()?;
        if self.restore_gap() != RestoreGapState::Open {
            return Some(next);
        }
        let wall_ms = if self.has_planted_bug(Mutant::GapIgnoresClock) {
            0
        } else {
            self.wall_clock_ms(now)?
        };
        let start = restore_position_from_clock(self.log.start_position(), wall_ms);
        let epoch = start.map(|start| start.epoch.max(next));
        let epoch = epoch.filter(|epoch| restore_position_from_epoch(*epoch).is_some());
        if epoch.is_none() {
            self.report_conflict(OFFSETS_EXHAUSTED_MESSAGE, None, out);
        }
        epoch
    }

    /// Returns how many ms a replica restored from a backup must wait before its first election.
    ///
    /// The log's new start offset is derived from a wall-clock second, and that second must be over
    /// first. Every voter enforces the wait, so one wrong clock cannot shorten it.
    pub(crate) fn ms_until_first_election(&self, now: Instant) -> u64 {
        let is_first =
            self.restore_gap() == RestoreGapState::Settled && self.is_log_empty_or_backup_only();
        let wall_ms = self.wall_clock_ms(now).filter(|_| is_first);
        wall_ms.map_or(0, |ms| {
            ms_until_clock_passes_epoch(self.log_identity.restore_epoch(), ms)
        })
    }

    /// Postpones the first election after a restore until the wall clock has passed the second from
    /// which the log's start offset was derived. Returns whether the election was postponed.
    pub(crate) fn delay_election_for_wall_clock(&mut self, now: Instant) -> bool {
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
        let at = now.plus_ms(wait_ms + self.rng.next_below(spread_ms + 1));
        if let State::Unattached(state) = &mut self.state {
            state.election_deadline = state.election_deadline.map(|_| at);
        }
    }

    /// Finalizes the offset at which a log restored from a backup continues. Called once a majority
    /// has flushed a record of this leader.
    pub(crate) fn finalize_restore_offset(&mut self) {
        let origin = self.log_identity.restore_epoch();
        let mut epochs = self.log.epochs().iter().map(|start| start.epoch);
        let first = epochs.find(|epoch| *epoch > origin);
        let first = first.filter(|_| !self.has_planted_bug(Mutant::GapOfLastLeader));
        self.mark_restore_gap_agreed(first.unwrap_or(self.epoch()));
    }

    fn mark_restore_gap_agreed(&mut self, epoch: Epoch) {
        let history = &mut self.log_identity.current_identity;
        (history.restore_gap, history.restore_epoch) = (RestoreGapState::Agreed, epoch);
    }

    /// Returns whether to accept a peer's message, given how far each side is in choosing the
    /// [offset gap](crate#offset-gap). May adopt a gap that the peer has already agreed on.
    #[inline]
    pub(crate) fn check_peer_restore_gap(
        &mut self,
        from: NodeId,
        stamp: Option<SenderMetadata>,
        out: &mut Outputs,
    ) -> bool {
        let other = stamp.map_or(RestoreGapState::Settled, |stamp| stamp.restore_gap);
        match (self.restore_gap(), stamp) {
            (RestoreGapState::Open, Some(stamp)) => {
                self.check_peer_with_undecided_gap(from, &stamp, out)
            }
            (own, _) => own == RestoreGapState::Settled && other == RestoreGapState::Settled,
        }
    }

    #[cold]
    fn check_peer_with_undecided_gap(
        &mut self,
        from: NodeId,
        stamp: &SenderMetadata,
        out: &mut Outputs,
    ) -> bool {
        if stamp.restore_gap == RestoreGapState::Open {
            let agrees = stamp.unix_time_s.abs_diff(self.advertised_unix_time_s())
                <= CLOCK_TOLERANCE_S
                || self.has_planted_bug(Mutant::GapOfAnyClock);
            if !agrees {
                self.report_conflict(CLOCK_SKEW_MESSAGE, Some(from), out);
            }
            return agrees;
        }
        if let Some(epoch) = stamp.log_lineage.restore_epoch
            && stamp.history_id.restore_origin_id == self.history_id().restore_origin_id
            && !self.is_only_voter()
            && restore_position_from_epoch(epoch).is_some_and(|start| start.offset > self.log.end())
        {
            self.log_identity.current_identity.history_id = stamp.history_id;
            self.mark_restore_gap_agreed(epoch);
        }
        false
    }

    /// Suspends elections once the [offset gap](crate#offset-gap) is agreed, and resumes them when
    /// the log starts after the gap.
    #[inline(never)]
    pub(crate) fn toggle_elections_for_restore(&mut self, now: Instant, out: &mut Outputs) {
        let first = self.log_identity.restore_epoch();
        if self.restore_gap() != RestoreGapState::Agreed {
            return;
        }
        if self.epoch() < first || !matches!(self.state, State::Unattached(_)) {
            let epoch = self.next_epoch().map_or(first, |next| next.max(first));
            let reason = "the voters have agreed on the gap after their backup";
            self.become_unattached(now, epoch, None, reason, out);
        }
        if self.log.start_position().epoch >= first && !self.log.is_truncating() {
            self.log_identity.current_identity.restore_gap = RestoreGapState::Settled;
            // Any listening for an existing quorum was already done before the first election.
            self.schedule_election(now, 0);
        }
    }

    /// Returns the offset and epoch at which the voters have agreed to continue a log restored from
    /// a backup. The caller must now copy the backup's snapshot to that position. Returns `None` if
    /// no copy is due.
    #[must_use]
    pub fn agreed_restore_position(&self) -> Option<OffsetAndEpoch> {
        let first = self.log_identity.restore_epoch();
        let is_stored = self.log_identity.stored_restore_gap() == RestoreGapState::Agreed
            && self.election.is_durable();
        let is_due = self.restore_gap() == RestoreGapState::Agreed
            && (is_stored || self.has_planted_bug(Mutant::GapNotStored))
            && self.epoch() >= first
            && self.log.start_position().epoch < first;
        restore_position_from_epoch(first).filter(|_| is_due && !self.has_storage_failed)
    }

    /// Reports that the snapshot requested by [`Raft::agreed_restore_position`] is durable.
    /// `voters` is the snapshot's voter set. Call [`Raft::know_snapshots`] first.
    ///
    /// # Panics
    /// Panics if `id` is not the requested snapshot.
    pub fn on_restore_snapshot_copied(
        &mut self,
        now: Instant,
        id: OffsetAndEpoch,
        voters: Option<VotersRecord>,
        out: &mut Outputs,
    ) {
        assert_eq!(
            restore_position_from_epoch(self.log_identity.restore_epoch()),
            Some(id)
        );
        let names_voters = voters.is_some();
        if let Some(voters) = voters {
            self.voters.reset_from_snapshot(voters);
        }
        out.push(Output::ReplaceLog {
            id,
            generation: self.log.reset_to_snapshot(id),
            names_voters,
        });
        self.run_after_input(now, out);
    }

    /// Returns whether this replica's log holds only a restored backup, although a quorum has
    /// already started from that backup. The replica may then be a former member that lost its
    /// records. Always `false` for a sole voter.
    pub(crate) fn is_behind_restored_quorum(&self) -> bool {
        let first = self.log_identity.restore_epoch();
        first > Epoch(0)
            && self.is_log_empty_or_backup_only()
            && self.history_id().id != 0
            && !self.is_only_voter()
    }
}
