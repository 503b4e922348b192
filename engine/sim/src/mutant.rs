//! The planted bugs (mutants) that show that the checkers work, and the runs that expose them.
//!
//! Some hooks are in the simulator, where they model bugs in the code that drives a replica. The
//! others are in the Raft, replica and storage crates. All have the form
//! `has_planted_bug(Mutant::X)`.

use crate::scenario::Scenario;
pub use quorate_raft::Mutant;

/// The planted bugs that the checkers of an ordinary run must detect.
pub const MUTANTS: [Mutant; 68] = [
    Mutant::VoteNotPersisted,
    Mutant::VoteBeforeFlush,
    Mutant::CommitsOldEpoch,
    Mutant::LeaderCountsUnflushed,
    Mutant::FollowerAcknowledgesUnflushed,
    Mutant::StaleFlushed,
    Mutant::CutsCommitted,
    Mutant::CutWithoutZeroing,
    Mutant::WrongDivergingEpoch,
    Mutant::RestartedLeaderKeepsEpoch,
    Mutant::PreVoteRaisesEpoch,
    Mutant::DeposedFetchCounts,
    Mutant::DuplicateBeforeCommit,
    Mutant::NoCheckQuorum,
    Mutant::FlushSkipped,
    Mutant::AcknowledgedOutOfOrder,
    Mutant::JournalReusedEarly,
    Mutant::AcknowledgedTooEarly,
    Mutant::SequencesIgnored,
    Mutant::UncommittedShown,
    Mutant::LeaseIgnored,
    Mutant::EndedSessionCounts,
    Mutant::AcknowledgementTakenBack,
    Mutant::GapAppended,
    Mutant::PipelineAcknowledgesUnflushed,
    Mutant::SentOffsetKept,
    Mutant::StrayHeard,
    Mutant::CopyHeard,
    Mutant::OtherVotersHeard,
    Mutant::EpochLeapTaken,
    Mutant::SlowVotesIgnored,
    Mutant::TrimmedTooEarly,
    Mutant::HiddenByLater,
    Mutant::DeletionsForgotten,
    Mutant::ProducersForgotten,
    Mutant::SnapshotRewritten,
    Mutant::RepairedUncommitted,
    Mutant::ReadNotConfirmed,
    Mutant::HistoryIgnored,
    Mutant::EmptiedVoterHeard,
    Mutant::GateSkipped,
    Mutant::ChangeNotConfirmed,
    Mutant::ObserverWaitsForEver,
    Mutant::MovedVotersLost,
    Mutant::UnreachedAddressCounts,
    Mutant::DeletionsExpireAlone,
    Mutant::FollowerExpires,
    Mutant::ClockUnchecked,
    Mutant::SnapshotNeverRepaired,
    Mutant::ConditionsIgnored,
    Mutant::MajorityFounds,
    Mutant::NameIgnored,
    Mutant::JoinerVotes,
    Mutant::GapIgnoresClock,
    Mutant::GapOfLastLeader,
    Mutant::GapNotStored,
    Mutant::GapOfAnyClock,
    Mutant::HoldNeverEnds,
    Mutant::StaleKeyIndexTrusted,
    Mutant::CandidateImpatient,
    Mutant::LeaderFlaps,
    Mutant::RecoveredVoterIgnored,
    Mutant::ProbationNeverGrows,
    Mutant::ReplicaServesUncommitted,
    Mutant::DeposedLeaderRenews,
    Mutant::VoidedAgeUsed,
    Mutant::AgesRestart,
    Mutant::QuotaStopsTtls,
];

impl Scenario {
    /// Returns whether the run has the planted bug `mutant`.
    pub(crate) fn has_planted_bug(&self, mutant: Mutant) -> bool {
        self.mutant == Some(mutant)
    }

    /// Returns whether the run has all features and faults. Most planted bugs get a simpler run,
    /// for example without access control or slow parts, in which they are found within few seeds.
    pub(crate) fn is_full_run(&self) -> bool {
        self.mutant.is_none_or(|mutant| {
            matches!(
                mutant,
                Mutant::HoldNeverEnds
                    | Mutant::StaleKeyIndexTrusted
                    | Mutant::CandidateImpatient
                    | Mutant::LeaderFlaps
                    | Mutant::RecoveredVoterIgnored
                    | Mutant::ProbationNeverGrows
                    | Mutant::ReplicaServesUncommitted
                    | Mutant::DeposedLeaderRenews
                    | Mutant::RollbackIgnored
                    | Mutant::UnlistedQuorumHeard
                    | Mutant::OutgrownVoterLeads
                    | Mutant::MisdirectedVoterHeard
            )
        })
    }

    /// Returns whether the planted bug requires pipelined Fetches.
    pub(crate) fn mutant_needs_pipeline(&self) -> bool {
        matches!(
            self.mutant,
            Some(
                Mutant::EndedSessionCounts
                    | Mutant::AcknowledgementTakenBack
                    | Mutant::GapAppended
                    | Mutant::PipelineAcknowledgesUnflushed
                    | Mutant::SentOffsetKept
            )
        )
    }

    /// Returns whether the planted bug requires a static voter set. A voter set in the log includes
    /// directory ids, which mask the bug.
    pub(crate) fn mutant_needs_fixed_voters(&self) -> bool {
        matches!(
            self.mutant,
            Some(Mutant::StrayHeard | Mutant::OtherVotersHeard)
        )
    }
}

/// Returns whether only the bootstrap scenarios can detect `mutant`.
pub(crate) fn needs_bootstrap_scenario(mutant: Mutant) -> bool {
    matches!(
        mutant,
        Mutant::NameIgnored
            | Mutant::JoinerVotes
            | Mutant::GapIgnoresClock
            | Mutant::GapOfLastLeader
            | Mutant::GapNotStored
            | Mutant::GapOfAnyClock
            | Mutant::VoidedAgeUsed
            | Mutant::AgesRestart
            | Mutant::QuotaStopsTtls
    )
}
