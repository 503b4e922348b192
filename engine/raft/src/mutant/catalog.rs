//! The list of all bugs that can be planted, grouped by the code that contains their hooks.

/// A known bug that a test can plant, to prove that its checks detect it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    // The Raft core.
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
    /// A candidate gives up its epoch while a voter that it needs is storing its vote.
    CandidateImpatient,
    /// A leader hands over to any voter that is faster at the moment.
    LeaderFlaps,
    /// A demoted voter cannot replace a slow leader, however long it has been healthy.
    RecoveredVoterIgnored,
    /// The time for which a demoted voter must be healthy does not grow after a useless transfer.
    ProbationNeverGrows,
    /// Replicas trust that an epoch is used only once, even after a rollback of all voters.
    RollbackIgnored,
    /// A new node joins a quorum under a host name that it does not list.
    UnlistedQuorumHeard,
    /// A sole voter keeps leading although other voters have continued its log.
    OutgrownVoterLeads,
    /// A voter accepts the voters of a clone of its quorum.
    MisdirectedVoterHeard,

    // The replica.
    /// Each node expires tombstones by the age of its own snapshots, ignoring the other voters.
    DeletionsExpireAlone,
    /// A lagging node compacts under a policy that has since been replaced.
    ReplacedPolicyUsed,
    /// A follower deletes old records based on its own policy and clock.
    FollowerExpires,
    /// The leader trusts its wall clock without comparing it with the other voters'.
    ClockUnchecked,
    /// A node loads a saved key index without checking that it still matches the log.
    StaleKeyIndexTrusted,
    /// A follower or an observer lets consumers read up to its log end.
    ReplicaServesUncommitted,
    /// A leader acknowledges renewals without confirming that it still leads.
    DeposedLeaderRenews,
    /// A renewal leaves the key's saved or handed-over age in force.
    VoidedAgeUsed,
    /// Each leader restarts all TTLs.
    AgesRestart,
    /// TTLs stand still while the quota is used up.
    QuotaStopsTtls,
    /// A leader holds a write group for as long as it leads.
    HoldNeverEnds,

    // The log writer.
    /// A write group is reported as durable because a later one is.
    AcknowledgedOutOfOrder,
    /// A journal entry overwrites entries whose batches are not in their place yet.
    JournalReusedEarly,

    // The creation of snapshots.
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

    // The simulator's model of the code that drives a replica.
    /// The election state is reported as persisted but never written.
    VoteNotPersisted,
    /// The election state is reported as persisted before it is written.
    VoteBeforeFlush,
    /// The new segment after a truncation contains stale data instead of zeros.
    CutWithoutZeroing,
    /// A diverging Fetch response carries the leader's current epoch instead of the last common
    /// epoch.
    WrongDivergingEpoch,
    /// A restarted leader stands for election in the epoch that it led.
    RestartedLeaderKeepsEpoch,
    /// A duplicate batch is acknowledged even if the original is not yet committed.
    DuplicateBeforeCommit,
    /// A write group is reported as durable without an fsync.
    FlushSkipped,
    /// A batch is acknowledged as soon as it is appended.
    AcknowledgedTooEarly,
    /// A leader ignores the sequence numbers of idempotent producers.
    SequencesIgnored,
    /// Readers receive uncommitted records.
    UncommittedShown,
    /// Damaged records are repaired with unrelated records from the tail of another node's log.
    RepairedUncommitted,
    /// A leader ignores the conditions of conditional writes.
    ConditionsIgnored,
}
