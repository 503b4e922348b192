//! Client errors, which identify the server, API and error code involved.

use crate::sentence::debug_as_display;
use quorate_format::FailedCondition;
use quorate_net::outbound::{OutboundError, UnsupportedVersion};
use quorate_types::ErrorCode;
use quorate_wire::ApiKey;
use std::time::Duration;
use std::{fmt, io};

/// A server's host and port.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Address {
    /// Host name or address, without brackets.
    pub host: String,
    /// TCP port.
    pub port: u16,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// An error returned by a client call.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// The list of bootstrap addresses is empty.
    #[error("no bootstrap server is given. Name at least one as host:port")]
    NoBootstrap,
    /// The async runtime could not be started, or has shut down.
    #[error("cannot start the client's I/O loop: {0}")]
    Runtime(io::Error),
    /// A connection could not be established.
    #[error("cannot connect to {}: {error}", format_connect_target(address))]
    Connect {
        /// The server's address.
        address: Address,
        /// The underlying error.
        error: io::Error,
    },
    /// The connection broke.
    #[error("lost the connection to {address}: {error}")]
    Disconnected {
        /// The server's address.
        address: Address,
        /// The underlying error.
        error: io::Error,
    },
    /// The server did not respond in time.
    #[error("{address} did not respond within {:?}", truncate_to_millis(limit))]
    Timeout {
        /// The server's address.
        address: Address,
        /// The timeout that expired.
        limit: Duration,
    },
    /// The server violated the Kafka protocol or rejected the handshake.
    #[error("{}", describe_protocol_error(address, error))]
    Protocol {
        /// The server's address.
        address: Address,
        /// The underlying protocol error.
        error: OutboundError,
    },
    /// The server does not support the request.
    #[error("{address}: {error}")]
    Unsupported {
        /// The server's address.
        address: Address,
        /// Details of the version mismatch.
        error: UnsupportedVersion,
    },
    /// The server responded with an error.
    #[error("{address} responded to {api} with {error}{}", format_error_detail(.error, .message))]
    Server {
        /// The server's address.
        address: Address,
        /// The API of the failed request.
        api: ApiKey,
        /// The Kafka error code.
        error: ErrorCode,
        /// The server's error message, if any.
        message: Option<String>,
    },
    /// The response lacks the requested data.
    #[error("the {api} response from {address} lacks the requested data")]
    Incomplete {
        /// The server's address.
        address: Address,
        /// The API of the request.
        api: ApiKey,
    },
    /// The server does not know of a current leader.
    #[error("{address} knows no leader")]
    NoLeader {
        /// The server's address.
        address: Address,
    },
    /// The request needs a client listener, but the client uses a controller listener.
    #[error("{api} is not served on controller listeners. Connect to a client listener")]
    NotOnController {
        /// The API of the request.
        api: ApiKey,
    },
    /// The client stopped retrying, usually because the deadline passed.
    #[error("gave up after {:?}: {last}", truncate_to_millis(after))]
    GaveUp {
        /// The time spent on all attempts.
        after: Duration,
        /// The last failure.
        last: Box<ClientError>,
    },
}

debug_as_display!(ClientError);

/// The cause of a [`ClientError::Connect`] to a node whose log will never be the client's.
#[derive(Debug, thiserror::Error)]
#[error("{0}. Check the addresses, or start a new client")]
pub(crate) struct WrongClusterError(pub(crate) String);

/// Transient error codes, which are worth retrying because another node leads or soon will.
const TRANSIENT_ERROR_CODES: [ErrorCode; 9] = [
    ErrorCode::NOT_ENOUGH_REPLICAS,
    ErrorCode::LEADER_NOT_AVAILABLE,
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ErrorCode::REQUEST_TIMED_OUT,
    ErrorCode::BROKER_NOT_AVAILABLE,
    ErrorCode::NETWORK_EXCEPTION,
    ErrorCode::NOT_CONTROLLER,
    // A leader whose disk failed steps down.
    ErrorCode::KAFKA_STORAGE_ERROR,
    ErrorCode::OFFSET_NOT_AVAILABLE,
];

impl ClientError {
    /// Returns whether a retry may succeed, possibly on another node.
    #[must_use]
    pub fn is_retriable(&self) -> bool {
        match self {
            // Retrying cannot fix a rejected certificate, or a quorum that was replaced.
            Self::Connect { error, .. } => error.kind() != io::ErrorKind::InvalidData,
            Self::Disconnected { .. } | Self::Timeout { .. } | Self::NoLeader { .. } => true,
            Self::Server { error, .. } => TRANSIENT_ERROR_CODES.contains(error),
            _ => false,
        }
    }

    /// Returns whether the node belongs to another quorum.
    pub(crate) fn is_wrong_cluster(&self) -> bool {
        matches!(self, Self::Connect { error, .. }
            if error.get_ref().is_some_and(|cause| cause.is::<WrongClusterError>()))
    }

    /// Turns a failure to connect into one that is not retriable.
    pub(crate) fn into_non_retriable(self) -> Self {
        let Self::Connect { address, error } = self else {
            return self;
        };
        let kind = io::ErrorKind::InvalidData;
        let cause = error.into_inner();
        let error = cause.map_or_else(|| kind.into(), |cause| io::Error::new(kind, cause));
        Self::Connect { address, error }
    }

    /// Turns damaged data on a connection that has worked so far into a lost connection, because a
    /// new one may work again.
    pub(crate) fn damage_into_disconnect(self) -> Self {
        match self {
            Self::Connect { address, error } => Self::Disconnected { address, error },
            Self::Protocol { address, error } => {
                let error = io::Error::other(error);
                Self::Disconnected { address, error }
            }
            other => other,
        }
    }

    /// Returns whether the leader has done nothing, and asks for the request again later.
    pub(crate) fn is_leader_busy(&self) -> bool {
        matches!(
            self.error_code(),
            Some(ErrorCode::NOT_ENOUGH_REPLICAS | ErrorCode::OFFSET_NOT_AVAILABLE)
        )
    }

    /// Returns whether the leader has refused one request, so that the request had no effect and
    /// the connection remains usable.
    pub(crate) fn is_definite_refusal(&self) -> bool {
        matches!(self, Self::Server { .. }) && (self.is_leader_busy() || !self.is_retriable())
    }

    /// Returns whether the leader cannot tell if it has stored the batch before.
    pub(crate) fn is_unknown_producer(&self) -> bool {
        self.error_code() == Some(ErrorCode::UNKNOWN_PRODUCER_ID)
    }

    /// Returns whether the log has no record at the requested offset.
    pub(crate) fn is_out_of_range(&self) -> bool {
        self.error_code() == Some(ErrorCode::OFFSET_OUT_OF_RANGE)
    }

    pub(crate) fn failed_condition(&self) -> Option<FailedCondition> {
        match self {
            Self::Server {
                error: ErrorCode::OFFSET_OUT_OF_RANGE,
                message,
                ..
            } => FailedCondition::from_message(message.as_ref()?),
            _ => None,
        }
    }

    /// Returns whether a node has given its reason in words.
    pub(crate) fn has_server_message(&self) -> bool {
        match self {
            Self::Server { message, .. } => message.is_some(),
            Self::Disconnected { error, .. } => error.kind() == io::ErrorKind::ConnectionRefused,
            other => other.is_wrong_cluster(),
        }
    }

    /// Returns whether the client was rejected before a leader examined its batches.
    pub(crate) fn is_rejected_before_append(&self) -> bool {
        match self {
            Self::Server { error, .. } => matches!(
                *error,
                ErrorCode::TOPIC_AUTHORIZATION_FAILED | ErrorCode::UNKNOWN_TOPIC_ID
            ),
            other => matches!(other, Self::Connect { .. } | Self::Protocol { .. }),
        }
    }

    /// Returns whether a single record can have caused this error for its whole batch. That
    /// includes a key outside the user's prefixes.
    pub(crate) fn may_concern_one_record(&self) -> bool {
        !self.is_rejected_before_append()
            || self.error_code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED)
    }

    /// Returns the address of the server involved. For `GaveUp`, uses the last attempt.
    #[must_use]
    pub fn address(&self) -> Option<&Address> {
        match self {
            Self::Connect { address, .. }
            | Self::Disconnected { address, .. }
            | Self::Timeout { address, .. }
            | Self::Protocol { address, .. }
            | Self::Unsupported { address, .. }
            | Self::Server { address, .. }
            | Self::Incomplete { address, .. }
            | Self::NoLeader { address } => Some(address),
            Self::GaveUp { last, .. } => last.address(),
            Self::NoBootstrap | Self::Runtime(_) | Self::NotOnController { .. } => None,
        }
    }

    /// Returns the server's error code, if any. For `GaveUp`, uses the last attempt.
    #[must_use]
    pub fn error_code(&self) -> Option<ErrorCode> {
        match self {
            Self::Server { error, .. } => Some(*error),
            Self::GaveUp { last, .. } => last.error_code(),
            _ => None,
        }
    }
}

/// Formats the target of a connection. An address that could not be parsed has port 0.
fn format_connect_target(address: &Address) -> String {
    match address.port {
        0 => format!("{:?}", address.host),
        _ => address.to_string(),
    }
}

fn truncate_to_millis(time: &Duration) -> Duration {
    Duration::new(time.as_secs(), time.subsec_millis() * 1_000_000)
}

fn describe_protocol_error(address: &Address, error: &OutboundError) -> String {
    match error {
        OutboundError::Negotiation { .. } => format!("{address}: {error}"),
        OutboundError::Frame(frame) if frame.is_tls() => format!(
            "{address}: {error}. A command takes its security settings from --secret or \
             --command-config"
        ),
        _ => format!(
            "{address} sent a response that is not valid in Kafka's protocol: {error}. Check that \
             this port belongs to a Kafka listener"
        ),
    }
}

fn format_error_detail(error: &ErrorCode, message: &Option<String>) -> String {
    if *error == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
        return ": the server has no such topic. Check the topic name (--topic)".to_owned();
    }
    if *error == ErrorCode::TOPIC_AUTHORIZATION_FAILED && message.is_none() {
        return ": the user lacks the required permission. Check `quorate acl list`".to_owned();
    }
    if *error == ErrorCode::LEADER_NOT_AVAILABLE && message.is_none() {
        return ": the server knows no leader with this listener. Check that a majority of the \
                voters is running with its data. If the leader lacks the listener, \
                `quorate quorum` needs --bootstrap-controller"
            .to_owned();
    }
    message
        .as_ref()
        .map(|message| format!(": {message}"))
        .unwrap_or_default()
}
