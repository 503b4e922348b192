//! Fetch (api key 1): reads records, for both consumers and replication (KIP-595).
//!
//! Topics are identified by name before version 13 and by ID from then on. Set both if the version
//! is not known yet.

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use crate::{BrokerEndpoint, LeaderIdAndEpoch, NodeStamp, Uuid};
use bytes::Bytes;
use quorate_types::{DirectoryId, Epoch, ErrorCode, NodeId, Offset};

/// The maximum prefix length in a [`KeyFilter`]. Longer prefixes fail with INVALID_REQUEST.
pub const KEY_PREFIX_BYTES_MAX: usize = 32 << 10;

impl FetchRequest {
    /// Returns the ID of the fetching replica in any version, or -1 for a consumer.
    #[must_use]
    pub fn fetching_replica(&self) -> NodeId {
        if self.replica_state.replica_id >= 0 {
            self.replica_state.replica_id
        } else {
            self.replica_id
        }
    }

    /// Returns whether the replica ID is in the field that `version` uses.
    #[must_use]
    pub fn is_placed_for(&self, version: i16) -> bool {
        if version >= 15 {
            self.replica_id == -1
        } else {
            self.replica_state == ReplicaState::default()
        }
    }

    /// Moves the replica ID into the field that `version` uses.
    pub fn place_replica(&mut self, version: i16) {
        let id = self.fetching_replica();
        if version >= 15 {
            self.replica_id = -1;
            self.replica_state.replica_id = id;
        } else {
            self.replica_id = id;
            self.replica_state = ReplicaState::default();
        }
    }
}

/// A response to a Fetch with a key prefix reports more about the node's log. It does so in fields
/// that otherwise only replicas get, because the released struct cannot gain any.
impl FetchPartitionResponse {
    /// Returns the end of the node's committed log. Releases up to 0.7.0 do not report it.
    #[must_use]
    pub fn committed_end(&self) -> Option<CommittedEnd> {
        (self.leader_end >= Offset(0)).then_some(CommittedEnd {
            offset: self.leader_end,
            epoch: self.snapshot_id.epoch,
            checksum: self.tombstones_end.0,
        })
    }

    pub fn set_committed_end(&mut self, end: &CommittedEnd) {
        self.leader_end = end.offset;
        self.snapshot_id.epoch = end.epoch;
        self.tombstones_end = Offset(end.checksum);
    }

    /// Returns whether a list may have skipped a value because of a record that is not committed.
    #[must_use]
    pub fn has_uncommitted_skips(&self) -> bool {
        self.compacted_end > Offset(0)
    }

    /// Reports that uncommitted records below `end` may have hidden values from a list.
    pub fn set_uncommitted_skips_end(&mut self, end: Offset) {
        self.compacted_end = end;
    }

    /// Returns the offset from which records can have a TTL. A leader reports it together with an
    /// age, once expiry is switched on.
    #[must_use]
    pub fn expiry_start(&self) -> Option<Offset> {
        (self.earliest >= Offset(0)).then_some(self.earliest)
    }

    pub fn set_expiry_start(&mut self, start: Option<Offset>) {
        self.earliest = start.unwrap_or(Offset(-1));
    }
}

message! {
    /// A request for records, from a consumer or a replica.
    pub struct FetchRequest {
        /// The sender's cluster ID, which replicas send once they know it.
        cluster_id: Option<String> [12 +] [nullable 12] [tag 0] [ignorable];
        /// The replica that fetches, before v15; -1 for a consumer.
        replica_id: NodeId [0 - 14] [default -1];
        /// The replica that fetches, from v15 on.
        replica_state: ReplicaState [15 +] [tag 1];
        /// The maximum time in milliseconds to wait for records.
        max_wait_ms: i32 [0 +];
        /// The minimum number of bytes needed to respond before `max_wait_ms` expires.
        min_bytes: i32 [0 +];
        /// The maximum size of the returned records. A single larger batch is still returned whole.
        max_bytes: i32 [3 +] [default i32::MAX] [ignorable];
        /// The isolation level: 0 for read uncommitted, 1 for read committed.
        isolation_level: i8 [4 +] [ignorable];
        /// The ID of the incremental fetch session, or 0 for none.
        session_id: i32 [7 +] [ignorable];
        /// The request's sequence number in its fetch session, or -1 without a session.
        session_epoch: i32 [7 +] [default -1] [ignorable];
        /// The topics to which the request applies.
        topics: Vec<FetchTopic> [0 +];
        /// The partitions to remove from the fetch session.
        forgotten_topics_data: Vec<ForgottenTopic> [7 +];
        /// The consumer's rack.
        rack_id: String [11 +] [ignorable];
        /// Metadata that lets the receiver check that the sender's log has the same origin as its
        /// own and a compatible format version. A Quorate extension.
        stamp: NodeStamp [12 +] [tag 10020] [ignorable];
    }

    /// The identity of the fetching replica.
    pub struct ReplicaState {
        /// The replica's node ID, or -1 for a consumer or an observer without an ID.
        replica_id: NodeId [15 +] [default -1];
        /// The broker epoch, which is -1 for Raft replicas.
        replica_epoch: i64 [15 +] [default -1];
    }

    /// A topic to fetch from.
    pub struct FetchTopic {
        /// The topic name, used before version 13.
        topic: String [0 - 12] [ignorable];
        /// The topic ID, used from version 13.
        topic_id: Uuid [13 +] [ignorable];
        /// The partitions of this topic.
        partitions: Vec<FetchPartition> [0 +];
    }

    /// A partition to fetch from.
    pub struct FetchPartition {
        /// The partition index.
        partition: i32 [0 +];
        /// The leader epoch known to the sender, or -1 if not provided.
        current_leader_epoch: Epoch [9 +] [default Epoch(-1)] [ignorable];
        /// The first offset to fetch. A replica sends its log end offset.
        fetch_offset: Offset [0 +] [varies 0];
        /// Epoch of the replica's last record; -1 from a consumer.
        last_fetched_epoch: Epoch [12 +] [default Epoch(-1)];
        /// The replica's log start offset, or -1 if not provided.
        log_start_offset: Offset [5 +] [default Offset(-1)] [ignorable];
        /// The maximum bytes to return for this partition. Ignored for replicas, which send 0.
        partition_max_bytes: i32 [0 +];
        /// The replica's directory ID.
        replica_directory_id: DirectoryId [17 +] [tag 0] [ignorable];
        /// The replica's high watermark: -1 if unknown, `i64::MAX` if not provided (KIP-1166).
        high_watermark: Offset [18 +] [tag 1] [default Offset(i64::MAX)] [ignorable] [varies 1];
        /// Whether an observer wants the response to report its lag. A Quorate extension.
        wants_lag: bool [12 +] [tag 10000] [ignorable];
        /// The microseconds between receiving the previous records and sending this request, or -1
        /// if there were none. A Quorate extension.
        worked_us: i32 [12 +] [tag 10003] [default -1] [ignorable] [varies 2];
        /// The session ID of a pipelined Fetch, or 0 for none. A Quorate extension that replaces
        /// the retired tags 10001 and 10002.
        pipeline_session: i64 [12 +] [tag 10004] [ignorable];
        /// The number of Fetch responses that the replica has received in its current pipelined
        /// session. A value of 0 starts a new session.
        session_answers: i64 [12 +] [tag 10005] [ignorable] [varies 3];
        /// Whether the replica's disk is too full for new records. A Quorate extension.
        is_disk_full: bool [12 +] [tag 10006] [ignorable];
        /// The first offset that the replica cannot read from its disk, or -1 for none.
        damaged_from: Offset [12 +] [tag 10007] [default Offset(-1)] [ignorable];
        /// The exclusive end of the unreadable range that starts at `damaged_from`.
        damaged_end: Offset [12 +] [tag 10008] [default Offset(-1)] [ignorable];
        /// Whether the sender is fetching committed records to repair its damaged log. Any voter
        /// may serve such a Fetch, and it does not count as replication progress. A Quorate
        /// extension.
        is_repair: bool [12 +] [tag 10009];
        /// The offset up to which the replica has compacted its log, or -1 if not reported. A
        /// Quorate extension.
        ///
        /// The replica no longer serves a record if a newer one with the same key exists before
        /// this offset.
        compacted_end: Offset [12 +] [tag 10060] [default Offset(-1)] [ignorable];
        /// The replica's Unix time in milliseconds, sent with `compacted_end`.
        wall_ms: i64 [12 +] [tag 10061] [ignorable] [varies 4];
        /// The offset from which the consumer needs every tombstone, or -1. The Fetch fails with
        /// OFFSET_OUT_OF_RANGE if they are not available. A Quorate extension.
        tombstones_from: Offset [12 +] [tag 10062] [default Offset(-1)];
        /// A filter for the keys that the consumer needs. A Quorate extension.
        key_filter: KeyFilter [12 +] [tag 10063] [ignorable];
    }

    /// A hint that lets the server skip records whose keys the consumer does not need.
    ///
    /// The response's `next_offset` says how far the server has scanned. The server may still
    /// return records that do not match, and older servers ignore the filter.
    ///
    /// From release 0.7.0 on, the end offset in the response's `snapshot_id` is positive if the
    /// scan has read compacted records, and 0 otherwise.
    pub struct KeyFilter {
        /// The key prefix to match, or `None` for no filtering.
        prefix: Option<Bytes> [12 +] [nullable 12];
        /// The offset that the consumer wants to reach. Once the server has scanned this far, it
        /// responds even if no record has matched the key filter.
        wanted_end: Offset [12 +] [default Offset(i64::MAX)];
        /// Whether values before `wanted_end` may be skipped if a later record supersedes them. A
        /// server that skips all of those also skips the tombstones before `wanted_end`.
        skips_replaced: bool [12 +];
        /// The offset of a record whose age the consumer wants, or -1. The leader reports a lower
        /// bound of the time since its commit in `caught_up_ms_ago`.
        age_of: Offset [12 +] [tag 0] [default Offset(-1)] [ignorable];
        /// The key up to which the consumer needs no record, if any.
        after_key: Option<Bytes> [12 +] [nullable 12] [tag 1] [ignorable];
        /// The key from which the consumer needs no record, if any.
        end_key: Option<Bytes> [12 +] [nullable 12] [tag 2] [ignorable];
        /// Whether values may be replaced with empty ones, and headers may be left out.
        omits_values: bool [12 +] [tag 3] [ignorable];
        /// Whether a consumer without a prefix wants the batches as they were appended, for as
        /// long as the server has them, although a compaction has hidden them.
        prefers_uncompacted: bool [12 +] [tag 4] [ignorable];
        /// The time within which a follower or an observer must have had all committed records to
        /// serve the Fetch, or -1 if only the leader may. It reports its lag in `caught_up_ms_ago`.
        replica_lag_max_ms: i32 [12 +] [tag 5] [default -1] [ignorable];
        /// The committed end of an earlier response. The Fetch fails with OFFSET_OUT_OF_RANGE if
        /// a rollback has undone records before that end.
        seen_end: CommittedEnd [12 +] [tag 6] [ignorable];
        /// Whether the Fetch also fails if the log is too compacted to rule such a rollback out.
        requires_seen_end: bool [12 +] [tag 7] [ignorable];
        /// Whether a consumer without a prefix wants the `committed_end` too.
        wants_committed_end: bool [12 +] [tag 8] [ignorable];
        /// Whether a replica fetches on behalf of readers, which wait for it to learn of commits.
        has_readers: bool [12 +] [tag 9] [ignorable];
    }

    /// The end of a node's committed log, by which a consumer notices a rollback.
    pub struct CommittedEnd {
        /// The offset after the last committed record, or -1 if not reported.
        offset: Offset [12 +] [default Offset(-1)];
        /// The epoch of that record.
        epoch: Epoch [12 +];
        /// The checksum of the first batch of that epoch, or -1 if it is unknown.
        checksum: i64 [12 +];
    }

    /// A topic whose partitions are removed from the fetch session.
    pub struct ForgottenTopic {
        /// The topic name, used before version 13.
        topic: String [7 - 12] [ignorable];
        /// The topic ID, used from version 13.
        topic_id: Uuid [13 +] [ignorable];
        /// The partitions of this topic.
        partitions: Vec<i32> [7 +];
    }

    /// The response to a Fetch request.
    pub struct FetchResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [1 +] [ignorable];
        /// The error code, such as `NONE`, `INVALID_REQUEST` or `INCONSISTENT_CLUSTER_ID`.
        error_code: ErrorCode [7 +] [ignorable];
        /// The ID of the incremental fetch session, or 0 for none.
        session_id: i32 [7 +];
        /// The result for each topic.
        responses: Vec<FetchTopicResponse> [0 +];
        /// Endpoints of the leaders named in the response.
        node_endpoints: Vec<BrokerEndpoint> [16 +] [tag 0] [ignorable];
        /// The microseconds for which the leader held the request. Sent only to Quorate replicas,
        /// otherwise -1.
        held_us: i32 [12 +] [tag 10000] [default -1] [ignorable] [varies 2];
        /// Metadata that lets the receiver check that the sender's log has the same origin as its
        /// own and a compatible format version. A Quorate extension.
        stamp: NodeStamp [12 +] [tag 10020] [ignorable];
    }

    /// The result for one topic in a Fetch response.
    pub struct FetchTopicResponse {
        /// The topic name, used before version 13.
        topic: String [0 - 12] [ignorable];
        /// The topic ID, used from version 13.
        topic_id: Uuid [13 +] [ignorable];
        /// The result for each partition.
        partitions: Vec<FetchPartitionResponse> [0 +];
    }

    /// The result for one partition in a Fetch response.
    pub struct FetchPartitionResponse {
        /// The partition index.
        partition_index: i32 [0 +];
        /// The error code, such as `NONE`, `OFFSET_OUT_OF_RANGE`, `UNKNOWN_TOPIC_OR_PARTITION`,
        /// `NOT_LEADER_OR_FOLLOWER`, `BROKER_NOT_AVAILABLE`, `FENCED_LEADER_EPOCH`,
        /// `UNKNOWN_LEADER_EPOCH`, `OFFSET_NOT_AVAILABLE` or `UNKNOWN_TOPIC_ID`.
        error_code: ErrorCode [0 +];
        /// First offset that is not committed; -1 if unknown.
        high_watermark: Offset [0 +] [varies 0];
        /// The last stable offset, which equals the high watermark because there are no
        /// transactions. Replicas get -1.
        last_stable_offset: Offset [4 +] [default Offset(-1)] [ignorable];
        /// First offset of the log.
        log_start_offset: Offset [5 +] [default Offset(-1)] [ignorable];
        /// The point at which the replica's log diverges from the leader's. A response that sets
        /// this field needs Fetch version 12 or later.
        diverging_epoch: EpochEndOffset [12 +] [tag 0];
        /// The current leader as known to the responding node.
        current_leader: LeaderIdAndEpoch [12 +] [tag 1] [ignorable];
        /// The snapshot that the replica must fetch before continuing. A response that sets this
        /// field needs Fetch version 12 or later.
        snapshot_id: SnapshotId [12 +] [tag 2];
        /// The leader's log end offset if the request set `wants_lag`, otherwise -1.
        leader_end: Offset [12 +] [tag 10000] [default Offset(-1)] [ignorable];
        /// The milliseconds since the observer was last caught up, or -1 for never. Sent with
        /// `leader_end`. For a consumer, the age that its key filter has asked for, the lag of the
        /// follower or observer that responds, or -1.
        caught_up_ms_ago: i64 [12 +] [tag 10001] [default -1] [ignorable];
        /// The offset at which a pipelined or key-filtered Fetch continues, or -1 if not reported.
        next_offset: Offset [12 +] [tag 10002] [default Offset(-1)] [ignorable] [varies 1];
        /// The earliest offset that the leader retains. Sent only to Quorate replicas, otherwise
        /// -1.
        earliest: Offset [12 +] [tag 10060] [default Offset(-1)] [ignorable];
        /// The offset up to which every voter has compacted its log. Valid only if `earliest` is
        /// set.
        compacted_end: Offset [12 +] [tag 10061] [ignorable];
        /// The offset before which tombstones have expired. Sent with `earliest`.
        tombstones_end: Offset [12 +] [tag 10062] [ignorable];
        /// The aborted transactions. Quorate has no transactions, so it returns none.
        aborted_transactions: Option<Vec<AbortedTransaction>> [4 +] [nullable 4] [ignorable];
        /// The replica from which the consumer should fetch next, or -1 for the leader.
        preferred_read_replica: NodeId [11 +] [default -1] [ignorable];
        /// The record batches, split across consecutive buffers.
        records: Vec<Bytes> [0 +] [nullable 0] [varies records];
    }

    /// The point at which a replica's log diverges from the leader's, as an epoch and its end
    /// offset.
    ///
    /// The epoch is the latest one in the leader's log that does not exceed the replica's last
    /// fetched epoch.
    pub struct EpochEndOffset {
        /// The epoch to which the replica must truncate, or -1 if the logs do not diverge.
        epoch: Epoch [12 +] [default Epoch(-1)];
        /// The exclusive end offset of the epoch in the leader's log.
        end_offset: Offset [12 +] [default Offset(-1)];
    }

    /// The end offset and epoch that identify a snapshot.
    pub struct SnapshotId {
        /// The snapshot's exclusive end offset, or -1 for no snapshot.
        end_offset: Offset [0 +] [default Offset(-1)];
        /// The epoch of the snapshot's last record.
        epoch: Epoch [0 +] [default Epoch(-1)];
    }

    /// An aborted transaction, whose records consumers must skip.
    pub struct AbortedTransaction {
        /// The producer ID of the transaction.
        producer_id: i64 [4 +];
        /// The first offset of the transaction.
        first_offset: Offset [4 +];
    }
}

impl FetchRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> FetchResponse {
        let refused = |partition_index| FetchPartitionResponse {
            partition_index,
            high_watermark: Offset(-1),
            error_code: refusal.error,
            ..Default::default()
        };
        let topics = self.topics.iter().map(|topic| FetchTopicResponse {
            topic: topic.topic.clone(),
            topic_id: topic.topic_id,
            partitions: topic
                .partitions
                .iter()
                .map(|one| one.partition)
                .map(refused)
                .collect(),
        });
        FetchResponse {
            responses: topics.collect(),
            ..Default::default()
        }
    }
}
