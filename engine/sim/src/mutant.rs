//! Mistakes that are made on purpose, to show that the checkers find them. Those in the world stand
//! for what whoever drives the replica could do wrong; the others are in the core itself, behind
//! its feature `mutants`.

use quorate_raft::Mutant as CoreMutant;
use quorate_replica::replica::CleanupMutant;
use quorate_storage::SnapshotMutant;

/// A mistake. What names the checker that finds it is the test's to say.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mutant {
    /// An election counts as persisted and was never written.
    VoteNotPersisted,
    /// It counts as persisted before it is written.
    VoteBeforeFlush,
    /// A leader commits records of an older epoch because a majority has them.
    CommitsOldEpoch,
    /// A leader counts what it has appended as if it were flushed.
    LeaderCountsUnflushed,
    /// A follower acknowledges what it has appended as if it were flushed.
    FollowerAcknowledgesUnflushed,
    /// A flush that ended after a truncation counts for the log that has been cut.
    StaleFlushed,
    /// A follower cuts its log further back than it parts from the leader's.
    CutsCommitted,
    /// A segment begins, after a truncation, with the bytes that were cut off behind its end.
    CutWithoutZeroing,
    /// The response to a Fetch that diverges names the leader's epoch, not the last one in common.
    WrongDivergingEpoch,
    /// A restarted leader stands for election in the epoch that it led.
    RestartedLeaderKeepsEpoch,
    /// Who asks for pre-votes raises its epoch first.
    PreVoteRaisesEpoch,
    /// A Fetch that was meant for a deposed leader acknowledges all the same.
    DeposedFetchCounts,
    /// A batch that is there already is acknowledged, committed or not.
    DuplicateBeforeCommit,
    /// A leader that no majority follows stays in office.
    NoCheckQuorum,
    /// A group counts as flushed when it is written.
    FlushSkipped,
    /// A client is told that its batch is committed when it is only appended.
    AcknowledgedTooEarly,
    /// A leader takes no notice of sequence numbers.
    SequencesIgnored,
    /// Readers are given what is appended, committed or not.
    UncommittedShown,
    /// A leader answers readers without asking itself whether another may have been elected.
    LeaseIgnored,
    /// A pipelined Fetch of a session that is over counts.
    EndedSessionCounts,
    /// A pipelined Fetch may take back what an earlier one of its session acknowledged.
    AcknowledgementTakenBack,
    /// Records that come in a session are appended wherever they begin.
    GapAppended,
    /// A pipelined Fetch acknowledges what is not flushed.
    PipelineAcknowledgesUnflushed,
    /// A leader goes on in a new session where it was in the one before.
    SentOffsetKept,
    /// Any process with a voter's id counts, whatever its data directory.
    StrayHeard,
    /// Every process with a voter's data directory counts, however many there are.
    CopyHeard,
    /// Processes with another list of voters count.
    OtherVotersHeard,
    /// A replica takes any epoch that it is told of.
    EpochLeapTaken,
    /// No voter waits for the votes of others to be saved.
    SlowVotesIgnored,
    /// The log begins later before the snapshot of its beginning is durable.
    TrimmedTooEarly,
    /// A newer record behind the end of a snapshot hides an older one before it.
    HiddenByLater,
    /// A snapshot leaves records that delete a key out at once.
    DeletionsForgotten,
    /// A snapshot does not say what is known of producers.
    ProducersForgotten,
    /// A node writes a snapshot again, with other bytes.
    SnapshotRewritten,
    /// Damaged records are replaced by what another node has above the high watermark.
    RepairedUncommitted,
    /// A leader reports the latest offset without a confirmation by a majority.
    ReadNotConfirmed,
    /// A replica tells no histories apart, and forgets at a start what is committed.
    HistoryIgnored,
    /// An emptied voter counts under its old directory id.
    EmptiedVoterHeard,
    /// A leader switches the format before every voter has stored the new version.
    GateSkipped,
    /// A leader changes the voters because of recent Fetches, without a confirmation.
    ChangeNotConfirmed,
    /// An observer waits for a hung leader for ever, and grants no pre-vote.
    ObserverWaitsForEver,
    /// Without a leader, nobody finds a voter that has moved.
    MovedVotersLost,
    /// An advertised address counts although nobody has reached it.
    UnreachedAddressCounts,
    /// Each node removes tombstones by the age of its own snapshots.
    DeletionsExpireAlone,
    /// A follower removes old records by its own policy and clock.
    FollowerExpires,
    /// A leader removes old records by its own clock alone.
    ClockUnchecked,
    /// A damaged snapshot is neither reported nor replaced.
    SnapshotNeverRepaired,
    /// A leader takes no notice of conditions.
    ConditionsIgnored,
    /// A majority of empty voters begins a quorum that should wait for all of them.
    MajorityFounds,
    /// The names of quorums are not compared.
    NameIgnored,
    /// A node that joins votes before a leader has admitted it.
    JoinerVotes,
    /// The gap after a backup does not follow the clock.
    GapIgnoresClock,
    /// A leader takes its own epoch for the gap, and not that of the first record.
    GapOfLastLeader,
    /// A voter drops its log before it has stored the agreed gap.
    GapNotStored,
    /// One voter with a wrong clock can decide the gap.
    GapOfAnyClock,
}

impl Mutant {
    /// All of them.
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

    /// Whether it can only be made where Fetches are pipelined.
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

    /// Whether it shows only where processes are not told apart: what comes late from a lost disk
    /// is refused for the start that sent it.
    pub(crate) fn needs_nameless_processes(self) -> bool {
        self == Self::EndedSessionCounts
    }

    /// Whether it can only be made where the voters are fixed: where the log names them, it names
    /// their directories as well.
    pub(crate) fn needs_fixed_voters(self) -> bool {
        matches!(self, Self::StrayHeard | Self::OtherVotersHeard)
    }

    /// The mistake that snapshots are made with for it.
    pub(crate) fn in_snapshots(self) -> Option<SnapshotMutant> {
        match self {
            Self::TrimmedTooEarly => Some(SnapshotMutant::NotFlushed),
            Self::HiddenByLater => Some(SnapshotMutant::HiddenByLater),
            Self::DeletionsForgotten => Some(SnapshotMutant::DeletionsForgotten),
            Self::ProducersForgotten => Some(SnapshotMutant::ProducersForgotten),
            Self::SnapshotRewritten => Some(SnapshotMutant::Rewritten),
            _ => None,
        }
    }

    /// The mistake that replicas make when they decide which records go.
    pub(crate) fn in_cleanup(self) -> Option<CleanupMutant> {
        match self {
            Self::DeletionsExpireAlone => Some(CleanupMutant::DeletionsExpireAlone),
            Self::FollowerExpires => Some(CleanupMutant::FollowerExpires),
            Self::ClockUnchecked => Some(CleanupMutant::ClockUnchecked),
            _ => None,
        }
    }

    /// The mistake that the core has to make for it, if it is the core's.
    pub(crate) fn in_core(self) -> Option<CoreMutant> {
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
