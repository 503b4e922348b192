//! The Fetch request.

use super::FetchOptions;
use crate::codec::message::message;
use crate::{NodeStamp, Uuid};
use quorate_types::{DirectoryId, Epoch, NodeId, Offset};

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
        /// The replica does not serve a record if a newer one with the same key exists before this
        /// offset.
        compacted_end: Offset [12 +] [tag 10060] [default Offset(-1)] [ignorable];
        /// The replica's Unix time in milliseconds, sent with `compacted_end`.
        wall_ms: i64 [12 +] [tag 10061] [ignorable] [varies 4];
        /// The offset from which the consumer needs every tombstone, or -1. The Fetch fails with
        /// OFFSET_OUT_OF_RANGE if they are not available. A Quorate extension.
        tombstones_from: Offset [12 +] [tag 10062] [default Offset(-1)];
        /// Quorate's options for consumers and replicas.
        options: FetchOptions [12 +] [tag 10063] [ignorable];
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
}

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
