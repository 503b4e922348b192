//! What a checker found.

use super::{Entry, OpId};
use quorate_raft::{Epoch, ErrorCode, NodeId, Offset};

/// A promise that was broken.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// Two replicas led one epoch.
    #[error("epoch {epoch} was led by {first} and by {second}")]
    TwoLeaders {
        /// The epoch.
        epoch: Epoch,
        /// Who led it first.
        first: NodeId,
        /// Who else did.
        second: NodeId,
    },
    /// A process won an election that another one with the same voter id did not stand for.
    #[error("a stray process with the id of voter {voter} led epoch {epoch}")]
    StrayLeads {
        /// The id.
        voter: NodeId,
        /// The epoch.
        epoch: Epoch,
    },
    /// A voter gave its vote of one epoch twice.
    #[error("voter {voter} voted in epoch {epoch} for {first} and for {second}")]
    VotedTwice {
        /// The voter.
        voter: NodeId,
        /// The epoch.
        epoch: Epoch,
        /// Who had its vote first.
        first: NodeId,
        /// Who had it as well.
        second: NodeId,
    },
    /// A vote left before it was on the voter's disk.
    #[error(
        "voter {voter} reported its vote for {candidate} in epoch {epoch} before the vote was \
         durable"
    )]
    VoteNotDurable {
        /// The voter.
        voter: NodeId,
        /// The epoch.
        epoch: Epoch,
        /// Whom it voted for.
        candidate: NodeId,
    },
    /// The epoch that a disk holds went back.
    #[error("the election of node {node} went back from epoch {from} to {to}")]
    ElectionWentBack {
        /// Whose disk.
        node: NodeId,
        /// What it held.
        from: Epoch,
        /// What it holds now.
        to: Epoch,
    },
    /// An epoch began without a candidate.
    #[error("node {node} entered epoch {epoch}, but no candidate had started that epoch")]
    EpochFromNowhere {
        /// Whose disk held it first.
        node: NodeId,
        /// The epoch.
        epoch: Epoch,
    },
    /// A leader stays in office though no majority follows it.
    #[error(
        "node {leader} still leads epoch {epoch}, although no majority has fetched from it for a \
         long time"
    )]
    LeadsAlone {
        /// Who.
        leader: NodeId,
        /// Its epoch.
        epoch: Epoch,
    },
    /// In good conditions a leader was deposed.
    #[error("epoch {from} ended and epoch {to} began, although no fault was injected")]
    Restless {
        /// The epoch in which all was well.
        from: Epoch,
        /// The one after it.
        to: Epoch,
    },
    /// An offset and an epoch name two contents.
    #[error("offset {offset} of epoch {epoch} contains {first:?}, but {second:?} on node {node}")]
    TwoContents {
        /// The offset.
        offset: Offset,
        /// The epoch.
        epoch: Epoch,
        /// The batch that was there first.
        first: Entry,
        /// The other one.
        second: Entry,
        /// Who has the other one.
        node: NodeId,
    },
    /// A log does not go on where it ends.
    #[error("node {node} appended {batch:?} to a log that ends at {end}")]
    NotContiguous {
        /// Whose log.
        node: NodeId,
        /// Its end (exclusive).
        end: Offset,
        /// What was appended.
        batch: Entry,
    },
    /// A replica said that it has flushed what its disk does not have.
    #[error(
        "node {node} acknowledged offset {acknowledged} of epoch {epoch}, but its disk ends at \
         {durable}"
    )]
    AcknowledgedUnflushed {
        /// Who.
        node: NodeId,
        /// The fetch offset (exclusive).
        acknowledged: Offset,
        /// The epoch that it claims before it.
        epoch: Epoch,
        /// What is durable (exclusive).
        durable: Offset,
    },
    /// A leader takes for acknowledged what the replica's disk does not have.
    #[error(
        "leader {leader} counts records up to {acknowledged} as acknowledged by {replica}, whose \
         disk ends at {durable}"
    )]
    CreditedTooMuch {
        /// The leader.
        leader: NodeId,
        /// Who is to have acknowledged.
        replica: NodeId,
        /// What the leader believes (exclusive).
        acknowledged: Offset,
        /// What is durable (exclusive).
        durable: Offset,
    },
    /// A restarted node lacks what its disk had flushed, or has what it never had.
    #[error(
        "node {node} recovered its log up to {recovered}, but had flushed it up to {durable}; the \
         logs differ from {at} on"
    )]
    RecoveredWrongly {
        /// Who.
        node: NodeId,
        /// End of the recovered log (exclusive).
        recovered: Offset,
        /// What was durable (exclusive).
        durable: Offset,
        /// Where they part.
        at: Offset,
    },
    /// A restarted node does not know what its quorum-state file had.
    #[error("node {node} recovered a different election than it had persisted")]
    RecoveredWrongElection {
        /// Who.
        node: NodeId,
    },
    /// A node does not open a log that no worse than a crash happened to.
    #[error("node {node} refuses to open its log after a crash: {reason}")]
    RecoveryRefused {
        /// Who.
        node: NodeId,
        /// What it said.
        reason: String,
    },
    /// Records became committed that a majority has not flushed.
    #[error(
        "node {node} committed {batch:?}, but only {holders} of {voters} voters have flushed it"
    )]
    CommittedWithoutMajority {
        /// Who said so.
        node: NodeId,
        /// The batch.
        batch: Entry,
        /// Voters whose disks have it.
        holders: usize,
        /// All voters.
        voters: usize,
    },
    /// A leader committed records that a later one may still overwrite.
    #[error("node {node}, leader of epoch {epoch}, committed up to {batch:?} of an older epoch")]
    CommittedOldEpoch {
        /// Who.
        node: NodeId,
        /// Its epoch.
        epoch: Epoch,
        /// The last batch that it committed.
        batch: Entry,
    },
    /// Two nodes have different committed records at one offset.
    #[error("node {node} committed {found:?}, but {expected:?} was committed at this offset")]
    CommittedDiffers {
        /// Who.
        node: NodeId,
        /// What was committed first.
        expected: Entry,
        /// What this node has.
        found: Option<Entry>,
    },
    /// A high watermark lies beyond the log or inside a batch.
    #[error("node {node} has the high watermark {high_watermark}, where no batch ends")]
    CommittedNothing {
        /// Who.
        node: NodeId,
        /// The high watermark (exclusive).
        high_watermark: Offset,
    },
    /// A high watermark went back.
    #[error("the high watermark of node {node} went back from {from} to {to} in epoch {epoch}")]
    HighWatermarkWentBack {
        /// Who.
        node: NodeId,
        /// The epoch.
        epoch: Epoch,
        /// What it was.
        from: Offset,
        /// What it is.
        to: Offset,
    },
    /// Behind the end of a log that was cut are bytes of what was cut off.
    #[error("node {node} truncated its log to {end}, but its disk still has old bytes after that")]
    NotZeroed {
        /// Who.
        node: NodeId,
        /// Where the log ends (exclusive).
        end: Offset,
    },
    /// A node cut off what is committed.
    #[error("node {node} truncated {batch:?}, which is committed")]
    CutCommitted {
        /// Who.
        node: NodeId,
        /// The batch.
        batch: Entry,
    },
    /// A client was told that its batch is committed, and it is not.
    #[error(
        "client batch {op:?} was acknowledged at offset {offset}, but {found:?} is committed there"
    )]
    AcknowledgedUncommitted {
        /// Which.
        op: OpId,
        /// Where it was said to be.
        offset: Offset,
        /// What is there.
        found: Option<Entry>,
    },
    /// A good batch of a client is refused, and not only for the moment.
    #[error("node {node} rejected client batch {op:?}: {error}")]
    Refused {
        /// Which.
        op: OpId,
        /// By whom.
        node: NodeId,
        /// Why.
        error: ErrorCode,
    },
    /// A client was told that its batch is committed somewhere, and it is not.
    #[error("client batch {op:?} was acknowledged, but is not committed")]
    AcknowledgedNowhere {
        /// Which.
        op: OpId,
    },
    /// A batch of an idempotent producer is behind one that was made later.
    #[error("client batch {op:?} at offset {offset} comes after a later batch of its producer")]
    OutOfOrder {
        /// Which.
        op: OpId,
        /// Where it is.
        offset: Offset,
    },
    /// A client was told that its batch is committed, and in the end it is gone.
    #[error("batch {op:?} was acknowledged at offset {offset}, but is not in the final log")]
    AcknowledgedLost {
        /// Which.
        op: OpId,
        /// Where it was.
        offset: Offset,
    },
    /// A client was told that its batch was refused, and it is in the log.
    #[error("client batch {op:?} was rejected, but is in the log at offset {offset}")]
    RefusedAppeared {
        /// Which.
        op: OpId,
        /// Where it is.
        offset: Offset,
    },
    /// No order of the clients' operations explains what they saw.
    #[error(
        "a client knew the batch at offset {known} before the batch at offset {before} was sent"
    )]
    NotLinearizable {
        /// Where the batch is that a client knew of.
        known: Offset,
        /// Where the one is that was sent later, in front of it.
        before: Offset,
    },
    /// A batch that was sent once is in the log twice, or one that nobody sent is in it.
    #[error("the final log contains {batch:?} twice, or no client sent it")]
    NotFromClients {
        /// The batch.
        batch: Entry,
    },
    /// An emptied voter leads, although another one still has the log.
    #[error("node {node} has begun a second quorum on an empty disk")]
    SecondQuorum {
        /// Who.
        node: NodeId,
    },
    /// A vote or a record went to a node that is meant for another quorum.
    #[error("node {node} gave a vote or a record to node {other} of another quorum")]
    QuorumsMixed {
        /// Who gave it.
        node: NodeId,
        /// Who got it.
        other: NodeId,
    },
    /// A quorum went on without records that it had committed.
    #[error("node {node} commits a log that lacks committed records before offset {end}")]
    CommitsWithout {
        /// Who.
        node: NodeId,
        /// The end of what was committed.
        end: Offset,
    },
    /// The voters of a restore do not share one gap, or have not waited for its second to end.
    #[error("the restored log of node {node} must not begin or go on at offset {start}")]
    WrongGap {
        /// Who.
        node: NodeId,
        /// The start of its log.
        start: Offset,
    },
    /// A later restore gives out offsets or epochs of an earlier one.
    #[error("a restore begins at offset {start}, but an earlier one has reached {used}")]
    NumbersUsedAgain {
        /// The end of the earlier log.
        used: Offset,
        /// The start of the later one.
        start: Offset,
    },
    /// What a replica knows of producers is not what its log says.
    #[error("the producers or group offsets of node {node} do not match its log")]
    ProducersDiffer {
        /// Who.
        node: NodeId,
    },
    /// A reader was given what is not committed.
    #[error("node {node} returned {shown:?} to a reader, but {committed:?} is committed")]
    ShownUncommitted {
        /// Who.
        node: NodeId,
        /// What it showed.
        shown: Entry,
        /// What is committed there.
        committed: Option<Entry>,
    },
    /// A reader was told that there is nothing more, long after more was known to be committed.
    #[error(
        "node {node} reported a log end of {end} to a reader, but {known} was committed before"
    )]
    StaleEnd {
        /// Who.
        node: NodeId,
        /// Where it says that the log ends (exclusive).
        end: Offset,
        /// An offset of which a client knew before the reader asked.
        known: Offset,
    },
    /// A batch is committed that was sent after its client had lost its right.
    #[error("the batch at {offset} was sent after the removal of its right was acknowledged")]
    WrittenWithoutRight {
        /// Where it is.
        offset: Offset,
    },
    /// A client still reads long after it has lost its right.
    #[error("node {node} lets a client read {after_ms} ms after the removal of its right")]
    ReadWithoutRight {
        /// Who.
        node: NodeId,
        /// The time since the removal was acknowledged.
        after_ms: u64,
    },
    /// A leader does not know that it is replaced, and would show readers the past.
    #[error(
        "node {node} considers itself the leader of epoch {epoch}, but epoch {newest} has \
         committed records"
    )]
    SureButReplaced {
        /// Who.
        node: NodeId,
        /// Its epoch.
        epoch: Epoch,
        /// The newest epoch that has committed something.
        newest: Epoch,
    },
    /// A client was told an error that it had given no reason for.
    #[error("node {node} rejected a valid request with error {}", error.0)]
    WronglyRefused {
        /// Who.
        node: NodeId,
        /// What it said.
        error: ErrorCode,
    },
    /// A reader was told that its offset is outside the log by a leader that is not behind it.
    #[error("node {node} reported to a reader that offset {offset} is not in the log")]
    ReaderThrownOut {
        /// Who.
        node: NodeId,
        /// The offset.
        offset: Offset,
    },
    /// A snapshot and all records before its end do not say the same.
    #[error(
        "the snapshot of node {node} that ends at {end} has the record at {found:?} for a key, \
         but the latest one is at {expected:?}"
    )]
    WrongSnapshot {
        /// Whose.
        node: NodeId,
        /// Its end (exclusive).
        end: Offset,
        /// The latest record of the key.
        expected: Option<Offset>,
        /// What the snapshot has.
        found: Option<Offset>,
    },
    /// A snapshot does not know the last batch of an idempotent producer.
    #[error(
        "the snapshot of node {node} that ends at {end} does not know the last batch of producer \
         {producer_id}"
    )]
    ProducerForgotten {
        /// Whose.
        node: NodeId,
        /// Its end (exclusive).
        end: Offset,
        /// Which producer.
        producer_id: i64,
    },
    /// A node made two snapshots with one id and different bytes.
    #[error("node {node} wrote the snapshot that ends at {end} twice, with other bytes")]
    SnapshotChanged {
        /// Who.
        node: NodeId,
        /// Its end (exclusive).
        end: Offset,
    },
    /// A reader of a compacted log was not given the latest record of a key, or another one.
    #[error("node {node} gave a reader another record than the one at {offset}, or left it out")]
    WronglyCompacted {
        /// Who.
        node: NodeId,
        /// Where the record stands.
        offset: Offset,
    },
    /// A read, a refusal or a committed condition has a state of a key that is not true.
    #[error("a key had its value at {found:?}, which is not true anywhere from {from} to {to}")]
    WrongKey {
        /// The offset of its value, if it had one.
        found: Option<Offset>,
        /// The first end of the log that could count.
        from: Offset,
        /// The last one.
        to: Offset,
    },
    /// The latest offset hides a record that a client knew before it asked.
    #[error("node {node} reported the latest offset {end}, but clients knew {known} before")]
    StaleLatestOffset {
        /// Who.
        node: NodeId,
        /// What it reported.
        end: Offset,
        /// What clients knew to be committed before the request (exclusive).
        known: Offset,
    },
    /// A leader does not know a member of a group that has its assignment.
    #[error("node {node} has forgotten a member of a group: {error}")]
    MemberForgotten {
        /// Who.
        node: NodeId,
        /// What it responded.
        error: ErrorCode,
    },
    /// The latest offset follows a control record.
    #[error("node {node} reported the latest offset {end}, which follows a control record")]
    LatestOffsetAfterControl {
        /// Who.
        node: NodeId,
        /// What it reported.
        end: Offset,
    },
    /// The latest offset lies beyond the committed log.
    #[error("node {node} reported the latest offset {end}, which is not committed")]
    UncommittedLatestOffset {
        /// Who.
        node: NodeId,
        /// What it reported.
        end: Offset,
    },
    /// A reader kept a deleted value, although it finished within `delete.retention.ms`.
    #[error(
        "a reader finished {read_ms} ms after it read the value at {value}, and missed its \
         tombstone at {tombstone}"
    )]
    MissedTombstone {
        /// Offset of the value.
        value: Offset,
        /// Offset of the tombstone.
        tombstone: Offset,
        /// Time from the read of the value to the end of the log.
        read_ms: u64,
    },
    /// A reader lacks the latest value of a key.
    #[error("a reader that finished at {end} has {found:?} instead of the value at {latest}")]
    WrongMap {
        /// Where it finished (exclusive).
        end: Offset,
        /// Offset of the latest value.
        latest: Offset,
        /// Offset of the value that it has.
        found: Option<Offset>,
    },
    /// A node removed records that the policy keeps.
    #[error("node {node} removed records up to {to}, but the policy keeps those from {allowed} on")]
    RemovedKept {
        /// Who.
        node: NodeId,
        /// The end of what it removed or compacted (exclusive).
        to: Offset,
        /// The end of what any policy has allowed (exclusive).
        allowed: Offset,
    },
    /// An address that nobody can reach entered the log.
    #[error("node {node} appended an unreachable address of voter {voter}")]
    UnreachableAddress {
        /// Who.
        node: NodeId,
        /// Whose address.
        voter: NodeId,
    },
    /// The log has a format that a running release would misread.
    #[error("node {node} appended a set of voters, but the release of node {older} cannot read it")]
    FormatTooNew {
        /// Who.
        node: NodeId,
        /// The node with the older release.
        older: NodeId,
    },
    /// A sound majority commits nothing.
    #[error("a sound majority committed nothing for {waited_ms} ms without faults: {nodes}")]
    NoCommit {
        /// How long was waited.
        waited_ms: u64,
        /// The state of each node.
        nodes: String,
    },
    /// A state machine, or the engine around it, broke a promise.
    #[error("{0}")]
    State(String),
    /// The code under test failed an assertion.
    #[error("panicked: {0}")]
    Panicked(String),
    /// In good conditions the quorum does not get on.
    #[error("{waited_ms} ms after the last fault: {what}")]
    Stuck {
        /// How long was waited.
        waited_ms: u64,
        /// What did not happen.
        what: String,
    },
}

impl Violation {
    /// Whether nothing wrong was done, but what should be done was not.
    #[must_use]
    pub fn is_liveness(&self) -> bool {
        matches!(
            self,
            Self::Stuck { .. }
                | Self::NoCommit { .. }
                | Self::Restless { .. }
                | Self::LeadsAlone { .. }
        )
    }
}
