//! Kafka's error codes, those that Quorate sends or understands.

use core::fmt;

/// A Kafka error code as it stands on the wire (`org.apache.kafka.common.protocol.Errors`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ErrorCode(pub i16);

macro_rules! error_codes {
    ($($(#[$doc:meta])* $name:ident = $code:literal,)*) => {
        impl ErrorCode {
            $($(#[$doc])* pub const $name: Self = Self($code);)*

            /// Kafka's name of the code, or `UNKNOWN`.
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
    /// Nobody leads, or nobody knows who; ask again.
    LEADER_NOT_AVAILABLE = 5,
    /// Not the leader; ask the one named, or look for it.
    NOT_LEADER_OR_FOLLOWER = 6,
    /// Not done in time.
    REQUEST_TIMED_OUT = 7,
    /// The leader is shutting down.
    BROKER_NOT_AVAILABLE = 8,
    /// The replica lacks records.
    REPLICA_NOT_AVAILABLE = 9,
    /// The batch is larger than allowed.
    MESSAGE_TOO_LARGE = 10,
    /// The text beside a committed offset is too long.
    OFFSET_METADATA_TOO_LARGE = 12,
    /// The connection broke (local stand-in).
    NETWORK_EXCEPTION = 13,
    /// The coordinator does not know the committed offsets yet.
    COORDINATOR_LOAD_IN_PROGRESS = 14,
    /// No node can coordinate consumer groups now.
    COORDINATOR_NOT_AVAILABLE = 15,
    /// Another node coordinates consumer groups.
    NOT_COORDINATOR = 16,
    /// Not now, but soon: a producer sends it again.
    NOT_ENOUGH_REPLICAS = 19,
    /// `acks` is not -1, 0 or 1.
    INVALID_REQUIRED_ACKS = 21,
    /// The consumer group is in another generation.
    ILLEGAL_GENERATION = 22,
    /// The members have no common way to assign partitions.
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
    /// A topic that this client may not use so.
    TOPIC_AUTHORIZATION_FAILED = 29,
    /// A consumer group that this client may not use.
    GROUP_AUTHORIZATION_FAILED = 30,
    /// The peer has not the right.
    CLUSTER_AUTHORIZATION_FAILED = 31,
    /// A producer must not set this type of timestamp.
    INVALID_TIMESTAMP = 32,
    /// The login's mechanism is not offered.
    UNSUPPORTED_SASL_MECHANISM = 33,
    /// The login is not at this point, or there is none.
    ILLEGAL_SASL_STATE = 34,
    /// This version of the API is not offered.
    UNSUPPORTED_VERSION = 35,
    /// The topic exists.
    TOPIC_ALREADY_EXISTS = 36,
    /// These replicas cannot be the voters.
    INVALID_REPLICA_ASSIGNMENT = 39,
    /// A configuration key that cannot have this value.
    INVALID_CONFIG = 40,
    /// Only the controller can do this.
    NOT_CONTROLLER = 41,
    /// The request is malformed.
    INVALID_REQUEST = 42,
    /// The batch's magic is not 2.
    UNSUPPORTED_FOR_MESSAGE_FORMAT = 43,
    /// The operator's bound does not allow it.
    POLICY_VIOLATION = 44,
    /// A producer's batch does not follow its last one.
    OUT_OF_ORDER_SEQUENCE_NUMBER = 45,
    /// A producer's batch is in the log already, further back than its place is known.
    DUPLICATE_SEQUENCE_NUMBER = 46,
    /// A newer instance of the producer is at work.
    INVALID_PRODUCER_EPOCH = 47,
    /// A transactional id that this client may not use.
    TRANSACTIONAL_ID_AUTHORIZATION_FAILED = 53,
    /// There are no rights here.
    SECURITY_DISABLED = 54,
    /// The disk failed.
    KAFKA_STORAGE_ERROR = 56,
    /// The login has failed.
    SASL_AUTHENTICATION_FAILED = 58,
    /// The voters are being changed already.
    REASSIGNMENT_IN_PROGRESS = 60,
    /// The consumer group has members.
    NON_EMPTY_GROUP = 68,
    /// There is no such consumer group.
    GROUP_ID_NOT_FOUND = 69,
    /// The request's epoch is older than the leader's.
    FENCED_LEADER_EPOCH = 74,
    /// The request's epoch is newer than the receiver's.
    UNKNOWN_LEADER_EPOCH = 75,
    /// The batch is compressed in a way that is not taken.
    UNSUPPORTED_COMPRESSION_TYPE = 76,
    /// The leader does not know its high watermark yet.
    OFFSET_NOT_AVAILABLE = 78,
    /// The client must join again with the id in the response.
    MEMBER_ID_REQUIRED = 79,
    /// The voter that was to lead is not there, or does not catch up.
    PREFERRED_LEADER_NOT_AVAILABLE = 80,
    /// The coordinator takes no more members.
    GROUP_MAX_SIZE_REACHED = 81,
    /// A newer process has the same `group.instance.id`.
    FENCED_INSTANCE_ID = 82,
    /// There is no reassignment to cancel.
    NO_REASSIGNMENT_IN_PROGRESS = 85,
    /// Members of the consumer group read the topic.
    GROUP_SUBSCRIBED_TO_TOPIC = 86,
    /// A record of the batch is refused.
    INVALID_RECORD = 87,
    /// No such user.
    RESOURCE_NOT_FOUND = 91,
    /// A request names one password twice.
    DUPLICATE_RESOURCE = 92,
    /// No user can have this name or this hash of a password.
    UNACCEPTABLE_CREDENTIAL = 93,
    /// Sender and receiver have other voters.
    INCONSISTENT_VOTER_SET = 94,
    /// Not all voters support this level of the feature, or it would fall.
    INVALID_UPDATE_VERSION = 95,
    /// No such snapshot.
    SNAPSHOT_NOT_FOUND = 98,
    /// A snapshot is shorter than the position that was asked for.
    POSITION_OUT_OF_RANGE = 99,
    /// No topic with this id.
    UNKNOWN_TOPIC_ID = 100,
    /// The cluster id is another one.
    INCONSISTENT_CLUSTER_ID = 104,
    /// DescribeCluster was sent to the wrong kind of listener.
    MISMATCHED_ENDPOINT_TYPE = 114,
    /// No such endpoint type.
    UNSUPPORTED_ENDPOINT_TYPE = 115,
    /// The request was meant for another voter.
    INVALID_VOTER_KEY = 125,
    /// There is a voter with this id.
    DUPLICATE_VOTER = 126,
    /// No such voter.
    VOTER_NOT_FOUND = 127,
}

impl ErrorCode {
    /// Whether this is `NONE`.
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
