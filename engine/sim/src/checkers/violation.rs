//! The failures that the checkers report.

use super::{Entry, OpId};
use quorate_raft::{Epoch, ErrorCode, NodeId, Offset};

/// A violation of a safety or liveness guarantee.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// Two replicas led the same epoch.
    #[error("epoch {epoch} was led by {first} and by {second}")]
    TwoLeaders {
        /// The epoch that had two leaders.
        epoch: Epoch,
        /// The first leader of the epoch.
        first: NodeId,
        /// The second leader of the epoch.
        second: NodeId,
    },
    /// A stray process that impersonates a voter won an election.
    #[error("a stray process with the id of voter {voter} led epoch {epoch}")]
    StrayLeads {
        /// The voter id that the process used.
        voter: NodeId,
        /// The epoch that the process led.
        epoch: Epoch,
    },
    /// A voter voted for two candidates in the same epoch.
    #[error("voter {voter} voted in epoch {epoch} for {first} and for {second}")]
    VotedTwice {
        /// The node that voted twice.
        voter: NodeId,
        /// The epoch of both votes.
        epoch: Epoch,
        /// The candidate that received the first vote.
        first: NodeId,
        /// The candidate that received the second vote.
        second: NodeId,
    },
    /// A voter sent its vote before persisting it.
    #[error(
        "voter {voter} reported its vote for {candidate} in epoch {epoch} before the vote was \
         durable"
    )]
    VoteNotDurable {
        /// The node that voted.
        voter: NodeId,
        /// The epoch of the vote.
        epoch: Epoch,
        /// The candidate that received the vote.
        candidate: NodeId,
    },
    /// A node's persisted epoch decreased.
    #[error("the election of node {node} went back from epoch {from} to {to}")]
    ElectionWentBack {
        /// The node whose epoch decreased.
        node: NodeId,
        /// The previously persisted epoch.
        from: Epoch,
        /// The newly persisted epoch.
        to: Epoch,
    },
    /// An epoch began without a candidate.
    #[error("node {node} entered epoch {epoch}, but no candidate had started that epoch")]
    EpochFromNowhere {
        /// The first node that persisted the epoch.
        node: NodeId,
        /// The epoch that had no candidate.
        epoch: Epoch,
    },
    /// A leader failed to resign after losing its majority.
    #[error(
        "node {leader} still leads epoch {epoch}, although no majority has fetched from it for a \
         long time"
    )]
    LeadsAlone {
        /// The leader that should have resigned.
        leader: NodeId,
        /// The leader's epoch.
        epoch: Epoch,
    },
    /// A leader was deposed although no fault was active.
    #[error("epoch {from} ended and epoch {to} began, although no fault was injected")]
    Restless {
        /// The epoch of the deposed leader.
        from: Epoch,
        /// The new epoch.
        to: Epoch,
    },
    /// Two different batches have the same offset and epoch.
    #[error("offset {offset} of epoch {epoch} contains {first:?}, but {second:?} on node {node}")]
    TwoContents {
        /// The first offset that both batches contain.
        offset: Offset,
        /// The epoch of both batches.
        epoch: Epoch,
        /// The batch that was seen first.
        first: Entry,
        /// The conflicting batch.
        second: Entry,
        /// The node that has the conflicting batch.
        node: NodeId,
    },
    /// A batch does not continue the log at its end offset.
    #[error("node {node} appended {batch:?} to a log that ends at {end}")]
    NotContiguous {
        /// The node that owns the log.
        node: NodeId,
        /// The log end offset (exclusive).
        end: Offset,
        /// The batch that does not fit.
        batch: Entry,
    },
    /// A replica acknowledged records that it had not flushed.
    #[error(
        "node {node} acknowledged offset {acknowledged} of epoch {epoch}, but its disk ends at \
         {durable}"
    )]
    AcknowledgedUnflushed {
        /// The replica that sent the acknowledgement.
        node: NodeId,
        /// The fetch offset (exclusive).
        acknowledged: Offset,
        /// The last fetched epoch that the replica claimed.
        epoch: Epoch,
        /// The end offset of the replica's flushed log.
        durable: Offset,
    },
    /// A leader counts records as acknowledged that the replica has not flushed.
    #[error(
        "leader {leader} counts records up to {acknowledged} as acknowledged by {replica}, whose \
         disk ends at {durable}"
    )]
    CreditedTooMuch {
        /// The leader.
        leader: NodeId,
        /// The replica whose progress the leader overestimates.
        replica: NodeId,
        /// The end offset that the leader counts as acknowledged.
        acknowledged: Offset,
        /// The end offset of the replica's flushed log.
        durable: Offset,
    },
    /// A restarted node lost flushed records, or recovered records that were not in its log.
    #[error(
        "node {node} recovered its log up to {recovered}, but had flushed it up to {durable}; the \
         logs differ from {at} on"
    )]
    RecoveredWrongly {
        /// The restarted node.
        node: NodeId,
        /// End of the recovered log (exclusive).
        recovered: Offset,
        /// The end offset of the flushed log before the restart.
        durable: Offset,
        /// The offset at which the recovered log diverges from the appended log.
        at: Offset,
    },
    /// A restarted node recovered a different election state than it had persisted.
    #[error("node {node} recovered a different election than it had persisted")]
    RecoveredWrongElection {
        /// The restarted node.
        node: NodeId,
    },
    /// A node refused to open its log after an ordinary crash.
    #[error("node {node} refuses to open its log after a crash: {reason}")]
    RecoveryRefused {
        /// The restarted node.
        node: NodeId,
        /// The node's error message.
        reason: String,
    },
    /// A batch was committed before a majority had flushed it.
    #[error(
        "node {node} committed {batch:?}, but only {holders} of {voters} voters have flushed it"
    )]
    CommittedWithoutMajority {
        /// The node that reported the commit.
        node: NodeId,
        /// The committed batch.
        batch: Entry,
        /// The number of voters that have flushed the batch.
        holders: usize,
        /// The total number of voters.
        voters: usize,
    },
    /// A leader committed records of an older epoch that a later leader could still overwrite.
    #[error("node {node}, leader of epoch {epoch}, committed up to {batch:?} of an older epoch")]
    CommittedOldEpoch {
        /// The leader.
        node: NodeId,
        /// The leader's epoch.
        epoch: Epoch,
        /// The last batch that the leader committed.
        batch: Entry,
    },
    /// Two nodes have different committed records at one offset.
    #[error("node {node} committed {found:?}, but {expected:?} was committed at this offset")]
    CommittedDiffers {
        /// The node whose log differs.
        node: NodeId,
        /// The batch that was committed first.
        expected: Entry,
        /// The batch that the node has instead, if any.
        found: Option<Entry>,
    },
    /// A high watermark lies beyond the log or inside a batch.
    #[error("node {node} has the high watermark {high_watermark}, where no batch ends")]
    CommittedNothing {
        /// The node that reported the high watermark.
        node: NodeId,
        /// The high watermark (exclusive).
        high_watermark: Offset,
    },
    /// A running node's high watermark decreased.
    #[error("the high watermark of node {node} went back from {from} to {to} in epoch {epoch}")]
    HighWatermarkWentBack {
        /// The node that reported the high watermark.
        node: NodeId,
        /// The node's epoch.
        epoch: Epoch,
        /// The previous high watermark.
        from: Offset,
        /// The new high watermark.
        to: Offset,
    },
    /// A truncation left stale bytes on disk after the new end of the log.
    #[error("node {node} truncated its log to {end}, but its disk still has old bytes after that")]
    NotZeroed {
        /// The node that truncated its log.
        node: NodeId,
        /// The log end offset after the truncation.
        end: Offset,
    },
    /// A node truncated a committed batch.
    #[error("node {node} truncated {batch:?}, which is committed")]
    CutCommitted {
        /// The node that truncated its log.
        node: NodeId,
        /// The committed batch that was removed.
        batch: Entry,
    },
    /// A batch was acknowledged at an offset at which it is not committed.
    #[error(
        "client batch {op:?} was acknowledged at offset {offset}, but {found:?} is committed there"
    )]
    AcknowledgedUncommitted {
        /// The id of the acknowledged batch.
        op: OpId,
        /// The offset in the acknowledgement.
        offset: Offset,
        /// The batch that is committed at the acknowledged offset, if any.
        found: Option<Entry>,
    },
    /// A valid client batch was rejected with a non-retriable error.
    #[error("node {node} rejected client batch {op:?}: {error}")]
    Refused {
        /// The id of the rejected batch.
        op: OpId,
        /// The node that rejected the batch.
        node: NodeId,
        /// The error code in the response.
        error: ErrorCode,
    },
    /// A batch was acknowledged without an offset, but is nowhere in the committed log.
    #[error("client batch {op:?} was acknowledged, but is not committed")]
    AcknowledgedNowhere {
        /// The id of the acknowledged batch.
        op: OpId,
    },
    /// The batches of an idempotent producer were committed out of order.
    #[error("client batch {op:?} at offset {offset} comes after a later batch of its producer")]
    OutOfOrder {
        /// The id of the batch that follows a newer one.
        op: OpId,
        /// The base offset of the batch.
        offset: Offset,
    },
    /// An acknowledged batch is missing from the final log.
    #[error("batch {op:?} was acknowledged at offset {offset}, but is not in the final log")]
    AcknowledgedLost {
        /// The id of the lost batch.
        op: OpId,
        /// The offset in the acknowledgement.
        offset: Offset,
    },
    /// A batch that was reported as rejected is in the log.
    #[error("client batch {op:?} was rejected, but is in the log at offset {offset}")]
    RefusedAppeared {
        /// The id of the rejected batch.
        op: OpId,
        /// The base offset of the batch.
        offset: Offset,
    },
    /// No order of the clients' operations explains what they saw.
    #[error(
        "a client knew the batch at offset {known} before the batch at offset {before} was sent"
    )]
    NotLinearizable {
        /// The offset of the batch that a client saw committed.
        known: Offset,
        /// The lower offset of a batch that was sent only after the client's observation.
        before: Offset,
    },
    /// The log contains a duplicated batch, or a data batch that no client sent.
    #[error("the final log contains {batch:?} twice, or no client sent it")]
    NotFromClients {
        /// The unexpected batch.
        batch: Entry,
    },
    /// A voter with a wiped disk became leader, although another voter still has the log.
    #[error("node {node} has begun a second quorum on an empty disk")]
    SecondQuorum {
        /// The voter with the wiped disk.
        node: NodeId,
    },
    /// A vote or a record was sent to a node of another quorum.
    #[error("node {node} gave a vote or a record to node {other} of another quorum")]
    QuorumsMixed {
        /// The node that sent the vote or record.
        node: NodeId,
        /// The receiving node in the other quorum.
        other: NodeId,
    },
    /// A quorum committed a log that lacks previously committed records.
    #[error("node {node} commits a log that lacks committed records before offset {end}")]
    CommitsWithout {
        /// The node that reported the commit.
        node: NodeId,
        /// The end offset of the previously committed log.
        end: Offset,
    },
    /// After a restore, the voters disagree on the offset gap, or appended records before the end
    /// of the wall-clock second from which the gap was derived.
    #[error("the restored log of node {node} must not begin or go on at offset {start}")]
    WrongGap {
        /// The restored voter.
        node: NodeId,
        /// The voter's log start offset.
        start: Offset,
    },
    /// A restore reuses offsets or epochs of an earlier restore.
    #[error("a restore begins at offset {start}, but an earlier one has reached {used}")]
    NumbersUsedAgain {
        /// The committed end offset of the earlier restored log.
        used: Offset,
        /// The start offset of the later restored log.
        start: Offset,
    },
    /// A replica's producer state or consumer group offsets do not match its log.
    #[error("the producers or group offsets of node {node} do not match its log")]
    ProducersDiffer {
        /// The replica with the inconsistent state.
        node: NodeId,
    },
    /// A reader received an uncommitted batch.
    #[error("node {node} returned {shown:?} to a reader, but {committed:?} is committed")]
    ShownUncommitted {
        /// The node that served the read.
        node: NodeId,
        /// The batch that the reader received.
        shown: Entry,
        /// The batch that is committed at the same offset, if any.
        committed: Option<Entry>,
    },
    /// A reader received a log end offset that had long been out of date.
    #[error(
        "node {node} reported a log end of {end} to a reader, but {known} was committed before"
    )]
    StaleEnd {
        /// The node that served the read.
        node: NodeId,
        /// The reported log end offset (exclusive).
        end: Offset,
        /// An offset that a client had seen committed before the read was sent.
        known: Offset,
    },
    /// A batch was committed although its client sent it after losing write permission.
    #[error("the batch at {offset} was sent after the removal of its right was acknowledged")]
    WrittenWithoutRight {
        /// The base offset of the batch.
        offset: Offset,
    },
    /// A client could still read long after its permission was revoked.
    #[error("node {node} lets a client read {after_ms} ms after the removal of its right")]
    ReadWithoutRight {
        /// The node that allowed the read.
        node: NodeId,
        /// The time since the revocation was acknowledged.
        after_ms: u64,
    },
    /// A deposed leader still considers its lease valid, and would serve stale reads.
    #[error(
        "node {node} considers itself the leader of epoch {epoch}, but epoch {newest} has \
         committed records"
    )]
    SureButReplaced {
        /// The deposed leader.
        node: NodeId,
        /// The deposed leader's epoch.
        epoch: Epoch,
        /// The newest epoch that has committed something.
        newest: Epoch,
    },
    /// A valid request was rejected with an unexpected error.
    #[error("node {node} rejected a valid request with error {}", error.0)]
    WronglyRefused {
        /// The node that rejected the request.
        node: NodeId,
        /// The error code in the response.
        error: ErrorCode,
    },
    /// A node reported a reader's valid offset as out of range.
    #[error("node {node} reported to a reader that offset {offset} is not in the log")]
    ReaderThrownOut {
        /// The node that rejected the read.
        node: NodeId,
        /// The offset that the reader requested.
        offset: Offset,
    },
    /// A snapshot's state differs from the state of the records that it covers.
    #[error(
        "the snapshot of node {node} that ends at {end} has the record at {found:?} for a key, \
         but the latest one is at {expected:?}"
    )]
    WrongSnapshot {
        /// The node that has the snapshot.
        node: NodeId,
        /// The snapshot's end offset (exclusive).
        end: Offset,
        /// The offset of the key's latest committed record, if any.
        expected: Option<Offset>,
        /// The offset of the key's record in the snapshot, if any.
        found: Option<Offset>,
    },
    /// A snapshot's producer state lacks the last batch of an idempotent producer.
    #[error(
        "the snapshot of node {node} that ends at {end} does not know the last batch of producer \
         {producer_id}"
    )]
    ProducerForgotten {
        /// The node that has the snapshot.
        node: NodeId,
        /// The snapshot's end offset (exclusive).
        end: Offset,
        /// The producer whose last batch is missing.
        producer_id: i64,
    },
    /// A node created two snapshots with the same id but different contents.
    #[error("node {node} wrote the snapshot that ends at {end} twice, with other bytes")]
    SnapshotChanged {
        /// The node that created the snapshots.
        node: NodeId,
        /// The end offset of both snapshots (exclusive).
        end: Offset,
    },
    /// A read of a compacted log skipped the latest value of a key, or returned a wrong record.
    #[error("node {node} gave a reader another record than the one at {offset}, or left it out")]
    WronglyCompacted {
        /// The node that served the read.
        node: NodeId,
        /// The offset of the skipped or wrong record.
        offset: Offset,
    },
    /// A key read or a conditional write observed a state that the key did not have at the time.
    #[error("a key had its value at {found:?}, which is not true anywhere from {from} to {to}")]
    WrongKey {
        /// The observed offset of the key's value, or `None` if the key appeared absent.
        found: Option<Offset>,
        /// The lowest log end offset at which the operation could have taken effect.
        from: Offset,
        /// The highest log end offset at which the operation could have taken effect.
        to: Offset,
    },
    /// The reported latest offset excludes a record that a client had seen before the request.
    #[error("node {node} reported the latest offset {end}, but clients knew {known} before")]
    StaleLatestOffset {
        /// The node that responded.
        node: NodeId,
        /// The reported latest offset.
        end: Offset,
        /// The end offset that clients had seen committed before the request.
        known: Offset,
    },
    /// A leader forgot a consumer group member that had already received its assignment.
    #[error("node {node} has forgotten a member of a group: {error}")]
    MemberForgotten {
        /// The leader that responded.
        node: NodeId,
        /// The error code in the response.
        error: ErrorCode,
    },
    /// The latest offset follows a control record.
    #[error("node {node} reported the latest offset {end}, which follows a control record")]
    LatestOffsetAfterControl {
        /// The node that responded.
        node: NodeId,
        /// The reported latest offset.
        end: Offset,
    },
    /// The latest offset lies beyond the committed log.
    #[error("node {node} reported the latest offset {end}, which is not committed")]
    UncommittedLatestOffset {
        /// The node that responded.
        node: NodeId,
        /// The reported latest offset.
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
        /// The time between reading the value and reaching the end of the log.
        read_ms: u64,
    },
    /// A reader lacks the latest value of a key.
    #[error("a reader that finished at {end} has {found:?} instead of the value at {latest}")]
    WrongMap {
        /// The offset at which the reader finished (exclusive).
        end: Offset,
        /// Offset of the latest value.
        latest: Offset,
        /// Offset of the value that the reader has, if any.
        found: Option<Offset>,
    },
    /// A node removed records that the cleanup policy retains.
    #[error("node {node} removed records up to {to}, but the policy keeps those from {allowed} on")]
    RemovedKept {
        /// The node that removed the records.
        node: NodeId,
        /// The end offset of the removed or compacted range.
        to: Offset,
        /// The highest offset up to which any policy allowed cleanup.
        allowed: Offset,
    },
    /// An unreachable voter address was appended to the log.
    #[error("node {node} appended an unreachable address of voter {voter}")]
    UnreachableAddress {
        /// The node that appended the address.
        node: NodeId,
        /// The voter that the address belongs to.
        voter: NodeId,
    },
    /// The log uses a format that a node on an older release would misread.
    #[error("node {node} appended a set of voters, but the release of node {older} cannot read it")]
    FormatTooNew {
        /// The node that appended the record in the new format.
        node: NodeId,
        /// The node with the older release.
        older: NodeId,
    },
    /// A healthy majority failed to commit in time.
    #[error("a sound majority committed nothing for {waited_ms} ms without faults: {nodes}")]
    NoCommit {
        /// How long the simulator waited for a commit.
        waited_ms: u64,
        /// The state of each node.
        nodes: String,
    },
    /// The application's state machine, or the engine that drives it, violated a guarantee.
    #[error("{0}")]
    State(String),
    /// The code under test failed an assertion.
    #[error("panicked: {0}")]
    Panicked(String),
    /// The quorum made no progress although no fault was active.
    #[error("{waited_ms} ms after the last fault: {what}")]
    Stuck {
        /// How long the simulator waited for progress.
        waited_ms: u64,
        /// A description of the missing progress.
        what: String,
    },
}

impl Violation {
    /// Returns whether this is a liveness violation rather than a safety violation.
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
