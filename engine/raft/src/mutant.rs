//! Deliberate bugs (mutants) that can be injected to prove that the simulator detects them.
//!
//! They require the `mutants` feature, which only the simulator enables. Without it,
//! [`Raft::is_mutant`] is a constant `false` and the code is compiled out.
#![cfg_attr(not(feature = "mutants"), allow(dead_code))]

use crate::membership::voters::VoterSetHistory;
#[cfg(feature = "mutants")]
use crate::output::{Outputs, Role};
use crate::raft::Raft;
#[cfg(feature = "mutants")]
use crate::raft::State;
#[cfg(feature = "mutants")]
#[cfg(feature = "mutants")]
use alloc::vec::Vec;
#[cfg(feature = "mutants")]
use quorate_types::{Instant, Offset};

/// A deliberate protocol bug that the simulator can inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// The leader commits records of an older epoch without a record of its own.
    CommitsOldEpoch,
    /// The leader counts its own unflushed records towards a commit.
    LeaderCountsUnflushed,
    /// A follower acknowledges before it has flushed.
    FollowerAcknowledgesUnflushed,
    /// A follower applies its flushed offset from before a truncation to records appended after it.
    StaleFlushed,
    /// A follower with a diverging log truncates the whole log, including committed records.
    CutsCommitted,
    /// A replica raises its epoch before it asks for pre-votes.
    PreVoteRaisesEpoch,
    /// A rejected Fetch from an older epoch still counts as an acknowledgement.
    DeposedFetchCounts,
    /// A leader needs no majority to keep leading.
    NoCheckQuorum,
    /// A leader considers its lease valid even after it has expired.
    LeaseIgnored,
    /// A leader serves reads without confirming its leadership with a majority.
    ReadNotConfirmed,
    /// The leader accepts a pipelined Fetch from a session that has ended.
    EndedSessionCounts,
    /// The leader accepts a pipelined Fetch that acknowledges less than an earlier one in its
    /// session.
    AcknowledgementTakenBack,
    /// A follower appends pipelined records even if they leave a gap in its log.
    GapAppended,
    /// A pipelined Fetch acknowledges unflushed records.
    PipelineAcknowledgesUnflushed,
    /// The leader starts a new pipelining session at the previous session's send position.
    SentOffsetKept,
    /// Any process with a voter's id is accepted, regardless of its data directory.
    StrayHeard,
    /// Messages from processes with a different voter list are accepted.
    OtherVotersHeard,
    /// Several processes with copies of one voter's data directory are all accepted.
    CopyHeard,
    /// A replica accepts an arbitrarily large epoch increase from a peer.
    EpochLeapTaken,
    /// An observer never gives up on a silent leader, so it neither grants pre-votes nor searches
    /// for a new one.
    ObserverWaitsForEver,
    /// Without a leader, no replica finds a voter that was restarted at another address.
    MovedVotersLost,
    /// A leader announces and logs advertised addresses without verifying them.
    UnreachedAddressCounts,
    /// Election timers ignore how long votes take to persist.
    SlowVotesIgnored,
    /// A damaged snapshot is neither reported nor replaced.
    SnapshotNeverRepaired,
    /// A voter refuses its vote to a replica that its own log does not name as a voter.
    StrangerRefused,
    /// A voter does not follow a leader that its own log does not name as a voter.
    UnknownLeaderRefused,
    /// A leader changes the voters before it has committed anything of its epoch.
    VotersChangedTooEarly,
    /// A leader changes the voters before the previous change is committed.
    TwoChangesAtOnce,
    /// A voters record stays in effect after it is truncated from the log.
    TruncationKeepsVoters,
    /// A leader removes itself and goes on leading.
    LeaderRemovesItself,
    /// The voters are changed even if no majority of the new set is alive.
    MajorityNotChecked,
    /// A voter change relies on recent Fetches instead of checking that the voters still respond.
    ChangeNotConfirmed,
    /// A replica is promoted to voter before it has caught up.
    LaggardAdded,
    /// A new leader forgets the target of a reassignment.
    TargetForgotten,
    /// Observers receive uncommitted records, so a removed voter learns of its removal too early.
    RemovalToldEarly,
    /// A new voter set takes effect when it is committed instead of when it is appended.
    VotersCountLate,
    /// A restarted replica uses the configured voters and ignores those in its log.
    StartForgetsVoters,
    /// A leader transfers leadership to a voter that is being removed.
    LeavingVoterLeads,
    /// A leader that corrects an address forgets the reassignment.
    UpdateDropsTarget,
    /// A replica with a voter's id but a different data directory is counted as that voter.
    OldKeyHeard,
    /// A replica with a live leader grants its vote to a non-voter.
    StrangerDeposesLeader,
    /// Removed voters and other observers count towards the leader's lease.
    LeaseCountsRemoved,
    /// A reassignment adds new voters before it removes dead ones.
    DeadRemovedLast,
    /// An upgrade skips the check that every voter has reported its directory id.
    UpgradeWithoutDirectory,
    /// A single voter change is accepted during a reassignment.
    ChangeDuringReassignment,
    /// A replica does not check whether a peer's log is unrelated to its own, and ignores its
    /// persisted committed offset.
    HistoryIgnored,
    /// A voter is accepted after it was wiped and reformatted with its old directory id.
    EmptiedVoterHeard,
    /// A leader switches to a new log format before every voter has persisted the new format
    /// version.
    GateSkipped,
    /// A majority of empty voters bootstraps a quorum that should require all of them.
    MajorityFounds,
    /// The names of quorums are not compared.
    NameIgnored,
    /// A node that is joining a quorum votes before a leader has accepted its data directory as a
    /// member.
    JoinerVotes,
    /// The [offset gap](crate#offset-gap) after a restore ignores the wall clock.
    GapIgnoresClock,
    /// The [offset gap](crate#offset-gap) after a restore is derived from the current leader's
    /// epoch instead of the first record's.
    GapOfLastLeader,
    /// A restored voter drops its log before it has persisted the agreed
    /// [offset gap](crate#offset-gap).
    GapNotStored,
    /// A single voter with a wrong clock can determine the [offset gap](crate#offset-gap) after a
    /// restore.
    GapOfAnyClock,
}

impl Mutant {
    /// The mutants that the tests with voter changes are expected to detect.
    pub const OF_MEMBERSHIP: [Self; 22] = [
        Self::StrangerRefused,
        Self::UnknownLeaderRefused,
        Self::VotersChangedTooEarly,
        Self::TwoChangesAtOnce,
        Self::TruncationKeepsVoters,
        Self::LeaderRemovesItself,
        Self::MajorityNotChecked,
        Self::ChangeNotConfirmed,
        Self::LaggardAdded,
        Self::TargetForgotten,
        Self::RemovalToldEarly,
        Self::VotersCountLate,
        Self::StartForgetsVoters,
        Self::LeavingVoterLeads,
        Self::UpdateDropsTarget,
        Self::OldKeyHeard,
        Self::StrangerDeposesLeader,
        Self::LeaseCountsRemoved,
        Self::DeadRemovedLast,
        Self::UpgradeWithoutDirectory,
        Self::ChangeDuringReassignment,
        Self::FollowerAcknowledgesUnflushed,
    ];
}

/// A guard of the module `identity` that the simulator can disable. These bugs are not variants of
/// [`Mutant`], because that enum is released.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guard {
    /// Replicas compare the first batches of their epochs.
    Rollback,
    /// A new node ignores a quorum under a host name that it does not list.
    Unlisted,
    /// A sole voter stops if other voters have continued its log.
    Outgrown,
    /// A voter refuses the voters of a clone of its quorum.
    Misdirected,
}

/// The bug injected into a replica, and the extra state that it needs.
#[derive(Debug, Default)]
pub(crate) struct InjectedBug {
    #[cfg(feature = "mutants")]
    mutant: Option<Mutant>,
    #[cfg(feature = "mutants")]
    is_candidate_impatient: bool,
    #[cfg(feature = "mutants")]
    is_leader_flapping: bool,
    #[cfg(feature = "mutants")]
    disabled_guard: Option<Guard>,
    #[cfg(feature = "mutants")]
    flushed_end_before_truncation: Offset,
    #[cfg(feature = "mutants")]
    emulated_log_version: Option<u8>,
}

#[cfg(feature = "mutants")]
impl Raft {
    /// Injects the given bug into this replica.
    pub fn mutate(&mut self, mutant: Mutant) {
        self.injected_bug.mutant = Some(mutant);
        if mutant == Mutant::StartForgetsVoters {
            self.voters =
                VoterSetHistory::new(self.config.local, self.config.voters.clone(), Vec::new());
        }
    }

    /// Injects a bug: a candidate gives up its epoch while a needed voter is storing its vote.
    pub fn make_candidate_impatient(&mut self) {
        self.injected_bug.is_candidate_impatient = true;
    }

    /// Injects a bug: `guard` never applies.
    pub fn disable_guard(&mut self, guard: Guard) {
        self.injected_bug.disabled_guard = Some(guard);
        if guard == Guard::Rollback {
            self.rollback_guard = None;
        }
    }

    pub(crate) fn is_guard_disabled(&self, guard: Guard) -> bool {
        self.injected_bug.disabled_guard == Some(guard)
    }

    pub(crate) fn has_impatient_candidate_bug(&self) -> bool {
        self.injected_bug.is_candidate_impatient
    }

    /// Injects a bug: a leader hands over to any voter that is faster at the moment.
    pub fn make_leader_flap(&mut self) {
        self.injected_bug.is_leader_flapping = true;
    }

    pub(crate) fn has_flapping_leader_bug(&self) -> bool {
        self.injected_bug.is_leader_flapping
    }

    /// Emulates an older release that does not identify its log to peers, and reads log format
    /// versions up to `readable_version`. Call this instead of [`Raft::load_history`].
    pub fn act_as_older_release(&mut self, readable_version: u8) {
        self.injected_bug.emulated_log_version = Some(readable_version);
    }

    /// Returns whether the process with [start id](crate#start-id) `start` is accepted as voter
    /// `id`, and its connection is not known to be closed.
    #[must_use]
    pub fn is_connected_to(&self, id: crate::NodeId, start: u64) -> bool {
        let held = self
            .voter_process_table
            .as_ref()
            .and_then(|known| known.voter_processes.get(&id));
        held.is_some_and(|held| held.process.start == start && held.disconnected_at.is_none())
    }

    pub(crate) fn emulated_log_version(&self) -> Option<u8> {
        self.injected_bug.emulated_log_version
    }

    /// Injects a bug: resumes a candidacy from before a restart in the same epoch.
    pub fn stand_again(&mut self, now: Instant, out: &mut Outputs) {
        let voted = self.election_state().voted;
        if voted.is_some_and(|key| key.matches(self.config.local))
            && self.role() == Role::Unattached
        {
            self.state = State::Candidate(self.new_candidate(now));
            self.emit_role_change("a mistake", out);
            self.maybe_become_leader(now, out);
            self.run_after_input(now, out);
        }
    }

    pub(crate) fn is_mutant(&self, mutant: Mutant) -> bool {
        self.injected_bug.mutant == Some(mutant)
    }

    pub(crate) fn before_truncation(&mut self) {
        self.injected_bug.flushed_end_before_truncation = self.log.flushed_offset();
    }

    /// Returns the offset that an injected bug makes a follower treat as flushed, if any.
    pub(crate) fn injected_false_flushed_offset(&self) -> Option<Offset> {
        let end = self.log.end();
        match self.injected_bug.mutant? {
            Mutant::FollowerAcknowledgesUnflushed => Some(end),
            Mutant::PipelineAcknowledgesUnflushed => self.is_pipelining().then_some(end),
            Mutant::StaleFlushed => Some(self.injected_bug.flushed_end_before_truncation.min(end)),
            _ => None,
        }
    }
}

#[cfg(not(feature = "mutants"))]
#[allow(clippy::unused_self)]
impl Raft {
    pub(crate) const fn is_mutant(&self, _mutant: Mutant) -> bool {
        false
    }

    pub(crate) const fn emulated_log_version(&self) -> Option<u8> {
        None
    }

    pub(crate) const fn has_impatient_candidate_bug(&self) -> bool {
        false
    }

    pub(crate) const fn has_flapping_leader_bug(&self) -> bool {
        false
    }

    pub(crate) const fn is_guard_disabled(&self, _guard: Guard) -> bool {
        false
    }

    pub(crate) const fn before_truncation(&self) {}

    pub(crate) const fn injected_false_flushed_offset(&self) -> Option<Offset> {
        None
    }
}
