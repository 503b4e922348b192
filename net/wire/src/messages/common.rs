//! Structs that several APIs share.

use crate::codec::message::message;
use quorate_raft::{Epoch, ErrorCode, NodeId, Offset};

message! {
    /// Where a node's controller listener is, in responses of the raft APIs.
    pub struct NodeEndpoint {
        /// The node.
        node_id: NodeId [0 +];
        /// Host name or address.
        host: String [0 +];
        /// TCP port.
        port: u16 [0 +];
    }

    /// The client for which a node passes a request on. Not part of Kafka's protocol.
    pub struct RequestSender {
        /// Its user, as `User:NAME`.
        principal: String [0 +];
        /// Another name of the same user, or null.
        former_principal: Option<String> [0 +] [nullable 0];
        /// Its IP address.
        host: String [0 +];
        /// If it has logged in: the offset since which the log has its user. Otherwise -1.
        user_since: i64 [0 +] [tag 10000] [default -1] [ignorable];
    }

    /// The history of a Quorate node's log, and the log versions that it knows. Not part of Kafka's
    /// protocol.
    pub struct NodeStamp {
        /// The backup or recovery that its history began with; 0 for none.
        origin: i64 [0 +];
        /// The id of its history; 0 if it knows none.
        history: i64 [0 +];
        /// It begins a new history.
        is_founding: bool [0 +];
        /// The highest log version that it reads; 0 if the message has no stamp.
        readable_version: i8 [0 +];
        /// The log version of its directory.
        stored_version: i8 [0 +];
        /// The log version that all voters are to store.
        wanted_version: i8 [0 +];
        /// 0: it has no batch at offset 0. 1: it has one. 2: that is known to be committed.
        first_state: i8 [0 +];
        /// The epoch of that batch.
        first_epoch: Epoch [0 +];
        /// Its checksum.
        first_crc: i32 [0 +];
        /// The epoch in which its history began; 0 for none.
        origin_epoch: Epoch [0 +];
        /// The offset since which it is the only voter; below -1 for none.
        alone_since: Offset [0 +];
        /// The epoch of its last record, if it knows no history; else 0.
        last_epoch: Epoch [0 +];
        /// The offset since which it has several voters, if it knows no history; below -1 for none.
        several_since: Offset [0 +];
        /// It must not lead.
        is_locked: bool [0 +] [tag 0] [ignorable];
        /// Its log names the voters.
        names_voters: bool [0 +] [tag 1] [ignorable];
        /// The checksum of the voters with which it waits to begin a quorum; else 0.
        founding_list: i32 [0 +] [tag 2] [ignorable];
        /// The hash of the name that its quorum has stored; else 0.
        stored_name: i64 [0 +] [tag 3] [ignorable];
        /// The hash of the name in its configuration, or 1.
        configured_name: i64 [0 +] [tag 4] [ignorable];
        /// No quorum has taken it in, and it has a name or is listed as a first voter.
        is_new: bool [0 +] [tag 5] [ignorable];
        /// The gap after its backup is 0: settled, 1: open, 2: agreed.
        gap: i8 [0 +] [tag 6] [ignorable];
        /// Its time of day in seconds since 1970, while that gap is open; else 0.
        clock_s: i64 [0 +] [tag 7] [ignorable];
    }

    /// Where a node serves clients, in responses to Fetch and Produce.
    pub struct BrokerEndpoint {
        /// The node.
        node_id: NodeId [0 +];
        /// Host name or address.
        host: String [0 +];
        /// TCP port.
        port: i32 [0 +];
        /// Never set by Quorate.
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

    /// What is wrong with one target of a reassignment. Quorate's own.
    pub struct TargetError {
        /// The replica that is to be a voter.
        voter_id: NodeId [0 +];
        /// Why it cannot be one now.
        error_code: ErrorCode [0 +];
    }

    /// The leader as whoever responds knows it.
    pub struct LeaderIdAndEpoch {
        /// The leader; -1 if unknown.
        leader_id: NodeId [0 +] [default -1];
        /// Its epoch; -1 if unknown.
        leader_epoch: Epoch [0 +] [default Epoch(-1)];
    }
}
