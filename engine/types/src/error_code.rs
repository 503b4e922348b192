//! The Kafka error codes that Quorate sends or understands.

use core::fmt;

/// A Kafka error code in its wire format (`org.apache.kafka.common.protocol.Errors`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ErrorCode(pub i16);

macro_rules! error_codes {
    ($($(#[$doc:meta])* $name:ident = $code:literal,)*) => {
        impl ErrorCode {
            $($(#[$doc])* pub const $name: Self = Self($code);)*

            /// Returns Kafka's name for the code, or `UNKNOWN`.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self.0 { $($code => stringify!($name),)* _ => "UNKNOWN" }
            }
        }
    };
}

error_codes! {
    /// An unexpected failure at the server.
    UNKNOWN_SERVER_ERROR = -1,
    /// No error.
    NONE = 0,
    /// The offset is outside the log.
    OFFSET_OUT_OF_RANGE = 1,
    /// A batch fails its CRC or is malformed.
    CORRUPT_MESSAGE = 2,
    /// No such topic or partition.
    UNKNOWN_TOPIC_OR_PARTITION = 3,
    /// No leader is currently known. The request can be retried.
    LEADER_NOT_AVAILABLE = 5,
    /// The receiving node is not the leader. The request should be sent to the leader.
    NOT_LEADER_OR_FOLLOWER = 6,
    /// The request timed out.
    REQUEST_TIMED_OUT = 7,
    /// A node is unavailable. In a Fetch response, this means that the leader is shutting down. In
    /// the status of a reassignment, it means that a target voter is not fetching.
    BROKER_NOT_AVAILABLE = 8,
    /// The replica lacks records.
    REPLICA_NOT_AVAILABLE = 9,
    /// The batch is larger than allowed. In an AskState response, this code means that the request
    /// failed and must not be retried.
    MESSAGE_TOO_LARGE = 10,
    /// The metadata string of an offset commit is too long.
    OFFSET_METADATA_TOO_LARGE = 12,
    /// The connection broke. This code is generated locally.
    NETWORK_EXCEPTION = 13,
    /// The group coordinator is still loading the committed offsets.
    COORDINATOR_LOAD_IN_PROGRESS = 14,
    /// No node can coordinate consumer groups now.
    COORDINATOR_NOT_AVAILABLE = 15,
    /// Another node coordinates consumer groups.
    NOT_COORDINATOR = 16,
    /// The write cannot be accepted at the moment. The producer should retry.
    NOT_ENOUGH_REPLICAS = 19,
    /// `acks` is not -1, 0 or 1.
    INVALID_REQUIRED_ACKS = 21,
    /// The request's generation does not match that of the consumer group.
    ILLEGAL_GENERATION = 22,
    /// The group members have no partition assignment protocol in common.
    INCONSISTENT_GROUP_PROTOCOL = 23,
    /// The name of the consumer group is empty or too long.
    INVALID_GROUP_ID = 24,
    /// The consumer group has no such member.
    UNKNOWN_MEMBER_ID = 25,
    /// The session timeout is out of range.
    INVALID_SESSION_TIMEOUT = 26,
    /// The member must join its consumer group again.
    REBALANCE_IN_PROGRESS = 27,
    /// The space for committed offsets is used up.
    INVALID_COMMIT_OFFSET_SIZE = 28,
    /// The client is not authorized for this operation on the topic.
    TOPIC_AUTHORIZATION_FAILED = 29,
    /// The client is not authorized to access the consumer group.
    GROUP_AUTHORIZATION_FAILED = 30,
    /// The peer is not authorized for this cluster operation.
    CLUSTER_AUTHORIZATION_FAILED = 31,
    /// A producer must not set this type of timestamp.
    INVALID_TIMESTAMP = 32,
    /// The requested SASL mechanism is not enabled.
    UNSUPPORTED_SASL_MECHANISM = 33,
    /// The request is not valid in the current state of SASL authentication.
    ILLEGAL_SASL_STATE = 34,
    /// The API version is not supported.
    UNSUPPORTED_VERSION = 35,
    /// The topic already exists.
    TOPIC_ALREADY_EXISTS = 36,
    /// The requested replicas are not a valid voter set.
    INVALID_REPLICA_ASSIGNMENT = 39,
    /// A configuration value is invalid.
    INVALID_CONFIG = 40,
    /// The request must be sent to the controller.
    NOT_CONTROLLER = 41,
    /// The request is malformed.
    INVALID_REQUEST = 42,
    /// The batch's magic is not 2.
    UNSUPPORTED_FOR_MESSAGE_FORMAT = 43,
    /// The request exceeds a limit, or asks for an operation that is disabled or not supported.
    POLICY_VIOLATION = 44,
    /// The batch's sequence number does not follow that of the producer's previous batch.
    OUT_OF_ORDER_SEQUENCE_NUMBER = 45,
    /// The batch is a duplicate, and is too old for its original offset to be known.
    DUPLICATE_SEQUENCE_NUMBER = 46,
    /// The producer was fenced by a newer instance.
    INVALID_PRODUCER_EPOCH = 47,
    /// The client is not authorized to use the transactional id.
    TRANSACTIONAL_ID_AUTHORIZATION_FAILED = 53,
    /// Access control is not enabled.
    SECURITY_DISABLED = 54,
    /// The disk failed.
    KAFKA_STORAGE_ERROR = 56,
    /// SASL authentication failed.
    SASL_AUTHENTICATION_FAILED = 58,
    /// The leader no longer has the state of this producer.
    UNKNOWN_PRODUCER_ID = 59,
    /// A voter reassignment is already in progress.
    REASSIGNMENT_IN_PROGRESS = 60,
    /// The consumer group has members.
    NON_EMPTY_GROUP = 68,
    /// There is no such consumer group.
    GROUP_ID_NOT_FOUND = 69,
    /// The request's epoch is older than the receiver's.
    FENCED_LEADER_EPOCH = 74,
    /// The request's epoch is newer than the receiver's.
    UNKNOWN_LEADER_EPOCH = 75,
    /// The batch's compression type is not supported.
    UNSUPPORTED_COMPRESSION_TYPE = 76,
    /// The node cannot serve the read at the moment, for example because it is busy or does not
    /// know the high watermark yet. The request can be retried.
    OFFSET_NOT_AVAILABLE = 78,
    /// The client must join again with the id in the response.
    MEMBER_ID_REQUIRED = 79,
    /// The leadership transfer was aborted, for example because the requested leader is unreachable
    /// or did not catch up.
    PREFERRED_LEADER_NOT_AVAILABLE = 80,
    /// The coordinator has reached its limit of group members.
    GROUP_MAX_SIZE_REACHED = 81,
    /// A newer process has the same `group.instance.id`.
    FENCED_INSTANCE_ID = 82,
    /// There is no reassignment to cancel.
    NO_REASSIGNMENT_IN_PROGRESS = 85,
    /// Members of the consumer group read the topic.
    GROUP_SUBSCRIBED_TO_TOPIC = 86,
    /// A record in the batch failed validation.
    INVALID_RECORD = 87,
    /// No such user.
    RESOURCE_NOT_FOUND = 91,
    /// The request names the same credential twice.
    DUPLICATE_RESOURCE = 92,
    /// The user name or password hash is not acceptable.
    UNACCEPTABLE_CREDENTIAL = 93,
    /// The sender and the receiver have different voter sets. This code also rejects a peer that is
    /// incompatible in another way, such as an unrelated log, another quorum name or too old a
    /// release.
    INCONSISTENT_VOTER_SET = 94,
    /// The feature level is a downgrade, or is not supported by all voters.
    INVALID_UPDATE_VERSION = 95,
    /// No such snapshot.
    SNAPSHOT_NOT_FOUND = 98,
    /// The requested position is outside the snapshot.
    POSITION_OUT_OF_RANGE = 99,
    /// No topic with this id.
    UNKNOWN_TOPIC_ID = 100,
    /// The request's cluster id does not match the receiver's.
    INCONSISTENT_CLUSTER_ID = 104,
    /// DescribeCluster was sent to the wrong kind of listener.
    MISMATCHED_ENDPOINT_TYPE = 114,
    /// No such endpoint type.
    UNSUPPORTED_ENDPOINT_TYPE = 115,
    /// The request was meant for another voter, or its sender is not accepted as the voter that it
    /// claims to be. For a leadership transfer, the requested leader is not a voter.
    INVALID_VOTER_KEY = 125,
    /// A voter with this id already exists.
    DUPLICATE_VOTER = 126,
    /// No such voter.
    VOTER_NOT_FOUND = 127,
}

impl ErrorCode {
    /// Returns whether the code is `NONE`, which means success.
    #[must_use]
    pub fn is_none(self) -> bool {
        self == Self::NONE
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name(), self.0)
    }
}
