//! Deliberate bugs (mutants) that show that the checkers work.
//!
//! Mutants implemented in the simulator model bugs in the code that drives a replica. The others
//! are in the Raft, replica and storage crates, behind the `mutants` feature.

use quorate_raft::Mutant as CoreMutant;
use quorate_replica::replica::InjectedCleanupBug;
use quorate_storage::SnapshotMutant;

/// A deliberately injected bug that the checkers must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mutant {
    /// The election state is reported as persisted but never written.
    VoteNotPersisted,
    /// The election state is reported as persisted before it is written.
    VoteBeforeFlush,
    /// A leader commits records of an older epoch because a majority has them.
    CommitsOldEpoch,
    /// A leader counts its own unflushed records towards a commit.
    LeaderCountsUnflushed,
    /// A follower acknowledges unflushed records.
    FollowerAcknowledgesUnflushed,
    /// A flush that began before a truncation is credited to the truncated log.
    StaleFlushed,
    /// A follower truncates its log below the point where it diverges from the leader's.
    CutsCommitted,
    /// The new segment after a truncation contains stale data instead of zeros.
    CutWithoutZeroing,
    /// A diverging Fetch response carries the leader's current epoch instead of the last common
    /// epoch.
    WrongDivergingEpoch,
    /// A restarted leader stands for election in the epoch that it led.
    RestartedLeaderKeepsEpoch,
    /// A node increments its epoch before it requests pre-votes.
    PreVoteRaisesEpoch,
    /// A Fetch addressed to a deposed leader still counts as an acknowledgement.
    DeposedFetchCounts,
    /// A duplicate batch is acknowledged even if the original is not yet committed.
    DuplicateBeforeCommit,
    /// A leader does not resign after losing its majority.
    NoCheckQuorum,
    /// A write group is reported as durable without an fsync.
    FlushSkipped,
    /// A batch is acknowledged as soon as it is appended.
    AcknowledgedTooEarly,
    /// A leader ignores the sequence numbers of idempotent producers.
    SequencesIgnored,
    /// Readers receive uncommitted records.
    UncommittedShown,
    /// A leader serves reads without checking its lease.
    LeaseIgnored,
    /// A pipelined Fetch from an ended session counts as an acknowledgement.
    EndedSessionCounts,
    /// A pipelined Fetch can lower the offset that its session has already acknowledged.
    AcknowledgementTakenBack,
    /// Pipelined records are appended even if they do not start at the log end.
    GapAppended,
    /// A pipelined Fetch acknowledges unflushed records.
    PipelineAcknowledgesUnflushed,
    /// A leader carries its send position over from one Fetch session to the next.
    SentOffsetKept,
    /// Any process with a voter's id is accepted, regardless of its directory id.
    StrayHeard,
    /// Several concurrent processes with the same voter's directory id are all accepted.
    CopyHeard,
    /// Processes with a different voter list are accepted.
    OtherVotersHeard,
    /// A replica adopts any higher epoch, however implausible.
    EpochLeapTaken,
    /// Voters do not allow for the time that others need to persist their votes.
    SlowVotesIgnored,
    /// The log prefix is deleted before the snapshot that covers it is durable.
    TrimmedTooEarly,
    /// Compaction drops a record because of a newer record beyond the end of the snapshot.
    HiddenByLater,
    /// A snapshot drops tombstones immediately.
    DeletionsForgotten,
    /// A snapshot omits the state of idempotent producers.
    ProducersForgotten,
    /// A node rewrites an existing snapshot with different contents.
    SnapshotRewritten,
    /// Damaged records are repaired with unrelated records from the tail of another node's log.
    RepairedUncommitted,
    /// A leader reports the latest offset without a confirmation by a majority.
    ReadNotConfirmed,
    /// A replica ignores history ids, and forgets its committed offset when it restarts.
    HistoryIgnored,
    /// A voter with a wiped disk is accepted under its old directory id.
    EmptiedVoterHeard,
    /// A leader switches the format before every voter has stored the new version.
    GateSkipped,
    /// A leader changes the voters based on recent Fetches, without confirming that they are still
    /// reachable.
    ChangeNotConfirmed,
    /// An observer waits forever for a hung leader, and grants no pre-vote.
    ObserverWaitsForEver,
    /// A voter that has changed its address cannot be found while there is no leader.
    MovedVotersLost,
    /// An advertised address is accepted before any connection to it has succeeded.
    UnreachedAddressCounts,
    /// Each node expires tombstones independently, based on the age of its own snapshots.
    DeletionsExpireAlone,
    /// A follower expires records independently, based on its own policy and clock.
    FollowerExpires,
    /// A leader expires records without checking its clock against the majority's.
    ClockUnchecked,
    /// A damaged snapshot is neither reported nor replaced.
    SnapshotNeverRepaired,
    /// A leader ignores the conditions of conditional writes.
    ConditionsIgnored,
    /// A majority of empty voters bootstraps a quorum that should wait for all voters.
    MajorityFounds,
    /// The names of quorums are not compared.
    NameIgnored,
    /// A joining node votes before a leader has admitted it.
    JoinerVotes,
    /// The offset gap after a restore is not derived from the clock.
    GapIgnoresClock,
    /// A leader derives the offset gap after a restore from its own epoch instead of the first
    /// record's.
    GapOfLastLeader,
    /// A restored voter discards its log before it has persisted the agreed offset gap.
    GapNotStored,
    /// A single voter with a wrong clock can determine the offset gap after a restore.
    GapOfAnyClock,
}

impl Mutant {
    /// All mutants.
    pub const ALL: [Self; 55] = [
        Self::VoteNotPersisted,
        Self::VoteBeforeFlush,
        Self::CommitsOldEpoch,
        Self::LeaderCountsUnflushed,
        Self::FollowerAcknowledgesUnflushed,
        Self::StaleFlushed,
        Self::CutsCommitted,
        Self::CutWithoutZeroing,
        Self::WrongDivergingEpoch,
        Self::RestartedLeaderKeepsEpoch,
        Self::PreVoteRaisesEpoch,
        Self::DeposedFetchCounts,
        Self::DuplicateBeforeCommit,
        Self::NoCheckQuorum,
        Self::FlushSkipped,
        Self::AcknowledgedTooEarly,
        Self::SequencesIgnored,
        Self::UncommittedShown,
        Self::LeaseIgnored,
        Self::EndedSessionCounts,
        Self::AcknowledgementTakenBack,
        Self::GapAppended,
        Self::PipelineAcknowledgesUnflushed,
        Self::SentOffsetKept,
        Self::StrayHeard,
        Self::CopyHeard,
        Self::OtherVotersHeard,
        Self::EpochLeapTaken,
        Self::SlowVotesIgnored,
        Self::TrimmedTooEarly,
        Self::HiddenByLater,
        Self::DeletionsForgotten,
        Self::ProducersForgotten,
        Self::SnapshotRewritten,
        Self::RepairedUncommitted,
        Self::ReadNotConfirmed,
        Self::HistoryIgnored,
        Self::EmptiedVoterHeard,
        Self::GateSkipped,
        Self::ChangeNotConfirmed,
        Self::ObserverWaitsForEver,
        Self::MovedVotersLost,
        Self::UnreachedAddressCounts,
        Self::DeletionsExpireAlone,
        Self::FollowerExpires,
        Self::ClockUnchecked,
        Self::SnapshotNeverRepaired,
        Self::ConditionsIgnored,
        Self::MajorityFounds,
        Self::NameIgnored,
        Self::JoinerVotes,
        Self::GapIgnoresClock,
        Self::GapOfLastLeader,
        Self::GapNotStored,
        Self::GapOfAnyClock,
    ];

    /// Returns whether the mutant requires pipelined Fetches.
    pub(crate) fn needs_pipeline(self) -> bool {
        matches!(
            self,
            Self::EndedSessionCounts
                | Self::AcknowledgementTakenBack
                | Self::GapAppended
                | Self::PipelineAcknowledgesUnflushed
                | Self::SentOffsetKept
        )
    }

    /// Returns whether the mutant is detectable only with process identities disabled. Otherwise a
    /// delayed message from before a disk loss is already rejected because of its start id.
    pub(crate) fn needs_process_ids_ignored(self) -> bool {
        self == Self::EndedSessionCounts
    }

    /// Returns whether the mutant requires a static voter set. A voter set in the log includes
    /// directory ids, which mask the bug.
    pub(crate) fn needs_fixed_voters(self) -> bool {
        matches!(self, Self::StrayHeard | Self::OtherVotersHeard)
    }

    /// Returns the corresponding bug in the snapshot code, if the mutant is implemented there.
    pub(crate) fn as_snapshot_mutant(self) -> Option<SnapshotMutant> {
        match self {
            Self::TrimmedTooEarly => Some(SnapshotMutant::NotFlushed),
            Self::HiddenByLater => Some(SnapshotMutant::HiddenByLater),
            Self::DeletionsForgotten => Some(SnapshotMutant::DeletionsForgotten),
            Self::ProducersForgotten => Some(SnapshotMutant::ProducersForgotten),
            Self::SnapshotRewritten => Some(SnapshotMutant::Rewritten),
            _ => None,
        }
    }

    /// Returns the corresponding bug in the replica's cleanup code, if the mutant is implemented
    /// there.
    pub(crate) fn as_cleanup_mutant(self) -> Option<InjectedCleanupBug> {
        match self {
            Self::DeletionsExpireAlone => Some(InjectedCleanupBug::DeletionsExpireAlone),
            Self::FollowerExpires => Some(InjectedCleanupBug::FollowerExpires),
            Self::ClockUnchecked => Some(InjectedCleanupBug::ClockUnchecked),
            _ => None,
        }
    }

    /// Returns the corresponding bug in the Raft core, if the mutant is implemented there.
    pub(crate) fn as_raft_mutant(self) -> Option<CoreMutant> {
        match self {
            Self::CommitsOldEpoch => Some(CoreMutant::CommitsOldEpoch),
            Self::LeaderCountsUnflushed => Some(CoreMutant::LeaderCountsUnflushed),
            Self::FollowerAcknowledgesUnflushed => Some(CoreMutant::FollowerAcknowledgesUnflushed),
            Self::StaleFlushed => Some(CoreMutant::StaleFlushed),
            Self::CutsCommitted => Some(CoreMutant::CutsCommitted),
            Self::PreVoteRaisesEpoch => Some(CoreMutant::PreVoteRaisesEpoch),
            Self::DeposedFetchCounts => Some(CoreMutant::DeposedFetchCounts),
            Self::NoCheckQuorum => Some(CoreMutant::NoCheckQuorum),
            Self::LeaseIgnored => Some(CoreMutant::LeaseIgnored),
            Self::EndedSessionCounts => Some(CoreMutant::EndedSessionCounts),
            Self::AcknowledgementTakenBack => Some(CoreMutant::AcknowledgementTakenBack),
            Self::GapAppended => Some(CoreMutant::GapAppended),
            Self::PipelineAcknowledgesUnflushed => Some(CoreMutant::PipelineAcknowledgesUnflushed),
            Self::SentOffsetKept => Some(CoreMutant::SentOffsetKept),
            Self::StrayHeard => Some(CoreMutant::StrayHeard),
            Self::CopyHeard => Some(CoreMutant::CopyHeard),
            Self::OtherVotersHeard => Some(CoreMutant::OtherVotersHeard),
            Self::EpochLeapTaken => Some(CoreMutant::EpochLeapTaken),
            Self::ReadNotConfirmed => Some(CoreMutant::ReadNotConfirmed),
            Self::SlowVotesIgnored => Some(CoreMutant::SlowVotesIgnored),
            Self::HistoryIgnored => Some(CoreMutant::HistoryIgnored),
            Self::EmptiedVoterHeard => Some(CoreMutant::EmptiedVoterHeard),
            Self::MajorityFounds => Some(CoreMutant::MajorityFounds),
            Self::NameIgnored => Some(CoreMutant::NameIgnored),
            Self::JoinerVotes => Some(CoreMutant::JoinerVotes),
            Self::GapIgnoresClock => Some(CoreMutant::GapIgnoresClock),
            Self::GapOfLastLeader => Some(CoreMutant::GapOfLastLeader),
            Self::GapNotStored => Some(CoreMutant::GapNotStored),
            Self::GapOfAnyClock => Some(CoreMutant::GapOfAnyClock),
            Self::GateSkipped => Some(CoreMutant::GateSkipped),
            Self::ChangeNotConfirmed => Some(CoreMutant::ChangeNotConfirmed),
            Self::ObserverWaitsForEver => Some(CoreMutant::ObserverWaitsForEver),
            Self::MovedVotersLost => Some(CoreMutant::MovedVotersLost),
            Self::UnreachedAddressCounts => Some(CoreMutant::UnreachedAddressCounts),
            Self::SnapshotNeverRepaired => Some(CoreMutant::SnapshotNeverRepaired),
            _ => None,
        }
    }
}
