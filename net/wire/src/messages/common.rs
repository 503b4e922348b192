//! Structs that several APIs share.

use crate::codec::message::message;
use quorate_types::{Epoch, ErrorCode, NodeId, Offset};

message! {
    /// A node's controller endpoint, as returned in Raft responses.
    pub struct NodeEndpoint {
        /// The node ID.
        node_id: NodeId [0 +];
        /// Host name or address.
        host: String [0 +];
        /// TCP port.
        port: u16 [0 +];
    }

    /// The client on whose behalf a node forwards a request. A Quorate extension.
    pub struct RequestSender {
        /// The client's principal, as `User:NAME`.
        principal: String [0 +];
        /// The principal name that release 0.2.0 derived from the client's certificate, if it
        /// differs from the current name. ACL rules may use either.
        former_principal: Option<String> [0 +] [nullable 0];
        /// The client's IP address.
        host: String [0 +];
        /// The log offset at which the client's SASL user was created, or -1 without SASL.
        user_since: i64 [0 +] [tag 10000] [default -1] [ignorable];
    }

    /// Metadata about the sender that is attached to Raft messages. A Quorate extension.
    ///
    /// It lets the receiver check that the two nodes use compatible log format versions, and that
    /// their logs have the same *history*. Logs have the same history if they descend from the same
    /// bootstrap, restore or recovery.
    pub struct NodeStamp {
        /// The ID of the backup or recovery from which the sender's log was created, or 0 for none.
        origin: i64 [0 +];
        /// The ID shared by all logs that descend from the same bootstrap, restore or recovery as
        /// the sender's log. It is 0 if unknown.
        history: i64 [0 +];
        /// Whether the sender is bootstrapping a quorum and cannot announce the ID of its log yet.
        is_founding: bool [0 +];
        /// The highest log format version that the sender can read, or 0 if this struct is absent.
        readable_version: i8 [0 +];
        /// The log format version stored in the sender's data directory.
        stored_version: i8 [0 +];
        /// The log format version that the leader wants all voters to store.
        wanted_version: i8 [0 +];
        /// The state of the sender's batch at offset 0: 0 if absent, 1 if present, 2 if known to be
        /// committed.
        first_state: i8 [0 +];
        /// The epoch of the batch at offset 0.
        first_epoch: Epoch [0 +];
        /// The checksum of the batch at offset 0.
        first_crc: i32 [0 +];
        /// The epoch in which the sender's log was restored from a backup or recovered, or 0 if
        /// neither happened.
        origin_epoch: Epoch [0 +];
        /// The offset at which the sender became the only voter. A value below -1 means unset.
        alone_since: Offset [0 +];
        /// The epoch of the last record in the sender's log, or 0 if unset.
        ///
        /// It helps to detect unrelated logs, and is set only while the log's ID (`history`) is
        /// unknown.
        last_epoch: Epoch [0 +];
        /// The offset of the sender's last committed voters record, if that record lists more than
        /// one voter. A value below -1 means unset.
        ///
        /// It helps to detect unrelated logs, and is set only while the log's ID (`history`) is
        /// unknown.
        several_since: Offset [0 +];
        /// Whether the sender is barred from becoming leader.
        is_locked: bool [0 +] [tag 0] [ignorable];
        /// Whether the sender's log contains the voter set.
        names_voters: bool [0 +] [tag 1] [ignorable];
        /// The checksum of the initial voter list while the sender is waiting to bootstrap,
        /// otherwise 0.
        founding_list: i32 [0 +] [tag 2] [ignorable];
        /// The hash of the operator-assigned quorum name that the sender has stored on disk, or 0
        /// if there is none.
        stored_name: i64 [0 +] [tag 3] [ignorable];
        /// The hash of the quorum name in the sender's configuration, or 1 if no name is
        /// configured.
        configured_name: i64 [0 +] [tag 4] [ignorable];
        /// Whether the sender has yet to join a quorum. Only a node that is configured with a
        /// quorum name or as an initial voter sets this flag.
        is_new: bool [0 +] [tag 5] [ignorable];
        /// The sender's progress in skipping offsets after a restore from a backup. A restored log
        /// skips ahead so that the offsets of lost records are never reused.
        ///
        /// - 0: the log has skipped ahead, or does not need to
        /// - 1: the voters have not yet agreed how far to skip
        /// - 2: the voters have agreed, but the log has not skipped yet
        gap: i8 [0 +] [tag 6] [ignorable];
        /// The sender's Unix time in seconds, or 0 if unset.
        ///
        /// It is sent only after a restore from a backup, while the voters use their clocks to
        /// choose the offset at which the log continues.
        clock_s: i64 [0 +] [tag 7] [ignorable];
        /// Whether the sender, as leader, searches its log for the offset of an old retried batch.
        locates_retries: bool [0 +] [tag 40] [ignorable];
        /// The offset after the sender's last committed voters record, if that lists several
        /// voters, and otherwise 0.
        committed_voters_end: i64 [0 +] [tag 41] [ignorable];
        /// The epoch of that record, or 0 if it is unknown.
        committed_voters_epoch: i32 [0 +] [tag 42] [ignorable];
        /// Whether the sender is building its key index.
        is_building_key_index: bool [0 +] [tag 43] [ignorable];
        /// The epoch from which the sender fetches in the upper 32 bits, and the checksum of that
        /// epoch's first batch in the lower ones. It is 0 if the checksum is unknown.
        fetched_epoch_checksum: i64 [0 +] [tag 44] [ignorable];
        /// Whether the sender leads, and so can let an emptied voter regain its vote.
        is_leader: bool [0 +] [tag 45] [ignorable];
        /// The checksum of the address at which the sender, as an observer, has reached its leader,
        /// or 0 if there is none.
        leader_address_checksum: i32 [0 +] [tag 46] [ignorable];
        /// Like `fetched_epoch_checksum`, for the epoch of the sender's last known commit.
        committed_epoch_checksum: i64 [0 +] [tag 47] [ignorable];
        /// The checksum of the members of the sender's voter set, or 0 unless its log defines it.
        voter_keys_checksum: i32 [0 +] [tag 49] [ignorable];
        /// The checksum of the address at which that voter set lists the receiver, or 0.
        listed_address_checksum: i32 [0 +] [tag 50] [ignorable];
    }

    /// A node's endpoint, as returned in Fetch and Produce responses.
    pub struct BrokerEndpoint {
        /// The node ID.
        node_id: NodeId [0 +];
        /// Host name or address.
        host: String [0 +];
        /// TCP port.
        port: i32 [0 +];
        /// The node's rack (`broker.rack`), if it has one.
        rack: Option<String> [0 +] [nullable 0];
    }

    /// A leader's endpoint on one of its listeners.
    pub struct LeaderEndpoint {
        /// Name of the listener.
        name: String [0 +];
        /// Host name or address.
        host: String [0 +];
        /// TCP port.
        port: u16 [0 +];
    }

    /// The reason why a node named in a partition reassignment cannot become a voter. A Quorate
    /// extension.
    pub struct TargetError {
        /// The ID of the node that the reassignment should make a voter.
        voter_id: NodeId [0 +];
        /// The reason why the node cannot become a voter yet.
        error_code: ErrorCode [0 +];
    }

    /// The current leader and epoch as known to the responding node.
    pub struct LeaderIdAndEpoch {
        /// The node ID of the leader, or -1 if unknown.
        leader_id: NodeId [0 +] [default -1];
        /// The leader's epoch, or -1 if unknown.
        leader_epoch: Epoch [0 +] [default Epoch(-1)];
    }
}
