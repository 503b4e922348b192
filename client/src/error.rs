//! What can go wrong for a client, told so that a person knows where to look: which address, which
//! API, which error of which name.

use crate::outbound::{OutboundError, UnsupportedVersion};
use quorate_raft::ErrorCode;
use quorate_wire::ApiKey;
use std::time::Duration;
use std::{fmt, io};

/// Host and port, as configured or as a server told.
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

/// Why a client could not do what it was asked.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// There is no address to begin with.
    #[error("no bootstrap server is given. Name at least one as host:port")]
    NoBootstrap,
    /// The kernel refuses what the client's loop needs.
    #[error("cannot start the client's I/O loop: {0}")]
    Runtime(io::Error),
    /// Nobody responds there.
    #[error("cannot connect to {address}: {error}")]
    Connect {
        /// Where.
        address: Address,
        /// Why.
        error: io::Error,
    },
    /// The connection broke.
    #[error("lost the connection to {address}: {error}")]
    Disconnected {
        /// To whom.
        address: Address,
        /// Why.
        error: io::Error,
    },
    /// No response in time.
    #[error("{address} did not respond within {:?}", in_ms(limit))]
    Timeout {
        /// Who.
        address: Address,
        /// How long it was waited.
        limit: Duration,
    },
    /// The server's bytes are not Kafka's protocol.
    #[error("{}", protocol_fault(address, error))]
    Protocol {
        /// Who.
        address: Address,
        /// What is wrong.
        error: OutboundError,
    },
    /// The server cannot be asked this.
    #[error("{address}: {error}")]
    Unsupported {
        /// Who.
        address: Address,
        /// Why.
        error: UnsupportedVersion,
    },
    /// The server responded with an error.
    #[error("{address} responded to {api} with {error}{}", detail(.error, .message))]
    Server {
        /// Who.
        address: Address,
        /// What was asked.
        api: ApiKey,
        /// The error.
        error: ErrorCode,
        /// The server's own words, if it gave any.
        message: Option<String>,
    },
    /// The response lacks what was asked for.
    #[error("the {api} response from {address} lacks the requested data")]
    Incomplete {
        /// Who.
        address: Address,
        /// What was asked.
        api: ApiKey,
    },
    /// The server knows no leader.
    #[error("{address} knows no leader")]
    NoLeader {
        /// Who.
        address: Address,
    },
    /// Controller listeners do not serve this.
    #[error("{api} is not served on controller listeners. Connect to a client listener")]
    NotOnController {
        /// What was to be asked.
        api: ApiKey,
    },
    /// Tried again and again, until there was no time left.
    #[error("gave up after {:?}: {last}", in_ms(after))]
    GaveUp {
        /// How long it was tried.
        after: Duration,
        /// The last failure.
        last: Box<ClientError>,
    },
}

/// Errors that pass: another node leads, or soon one will.
const PASSING: [ErrorCode; 9] = [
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
    /// Whether it may go well on another try, maybe with another node.
    #[must_use]
    pub fn is_retriable(&self) -> bool {
        match self {
            // A certificate does not become a better one.
            Self::Connect { error, .. } => error.kind() != io::ErrorKind::InvalidData,
            Self::Disconnected { .. } | Self::Timeout { .. } | Self::NoLeader { .. } => true,
            Self::Server { error, .. } => PASSING.contains(error),
            _ => false,
        }
    }

    /// Whether the client was refused before any leader looked at its batches.
    pub(crate) fn is_denial(&self) -> bool {
        match self {
            Self::Server { error, .. } => matches!(
                *error,
                ErrorCode::TOPIC_AUTHORIZATION_FAILED | ErrorCode::UNKNOWN_TOPIC_ID
            ),
            other => matches!(other, Self::Connect { .. } | Self::Protocol { .. }),
        }
    }

    /// The server that it is about, also of the last try before giving up.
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

    /// The server's error code, also of the last try before giving up.
    #[must_use]
    pub fn error_code(&self) -> Option<ErrorCode> {
        match self {
            Self::Server { error, .. } => Some(*error),
            Self::GaveUp { last, .. } => last.error_code(),
            _ => None,
        }
    }
}

fn in_ms(time: &Duration) -> Duration {
    Duration::new(time.as_secs(), time.subsec_millis() * 1_000_000)
}

fn protocol_fault(address: &Address, error: &OutboundError) -> String {
    match error {
        OutboundError::Negotiation { .. } => format!("{address}: {error}"),
        _ => format!(
            "{address} sent a response that is not valid in Kafka's protocol: {error}. Check that \
             this port belongs to a Kafka listener"
        ),
    }
}

fn detail(error: &ErrorCode, message: &Option<String>) -> String {
    if *error == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
        return ": the server has no such topic. Check the topic name (--topic)".to_owned();
    }
    if *error == ErrorCode::TOPIC_AUTHORIZATION_FAILED && message.is_none() {
        return ": the user lacks the right. Check `quorate acl list`".to_owned();
    }
    if *error == ErrorCode::LEADER_NOT_AVAILABLE && message.is_none() {
        return ": the server knows no leader with this listener. Check that a majority of the \
                voters runs. If the leader lacks the listener, \
                `quorate quorum` needs --bootstrap-controller"
            .to_owned();
    }
    message
        .as_ref()
        .map(|message| format!(": {message}"))
        .unwrap_or_default()
}
