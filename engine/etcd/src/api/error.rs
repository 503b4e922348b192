//! The errors of etcd's API. Clients match on the exact message text, so it must not change.

use std::borrow::Cow;

pub const CANCELED: u8 = 1;
pub const UNKNOWN: u8 = 2;
pub const INVALID_ARGUMENT: u8 = 3;
pub const DEADLINE_EXCEEDED: u8 = 4;
pub const NOT_FOUND: u8 = 5;
pub const PERMISSION_DENIED: u8 = 7;
pub const RESOURCE_EXHAUSTED: u8 = 8;
pub const FAILED_PRECONDITION: u8 = 9;
pub const OUT_OF_RANGE: u8 = 11;
pub const UNIMPLEMENTED: u8 = 12;
pub const INTERNAL: u8 = 13;
pub const UNAVAILABLE: u8 = 14;
pub const DATA_LOSS: u8 = 15;
pub const UNAUTHENTICATED: u8 = 16;

/// The names of the gRPC status codes, indexed by code.
pub const CODE_NAMES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

/// A gRPC error status, consisting of a code and a message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Error {
    pub code: u8,
    pub text: Cow<'static, str>,
}

pub type Result<T> = std::result::Result<T, Error>;

macro_rules! errors {
    ($($name:ident $code:ident $text:literal)*) => {
        $(pub const $name: Self =
            Self { code: $code, text: Cow::Borrowed(concat!("etcdserver: ", $text)) };)*
    };
}

impl Error {
    errors! {
        EMPTY_KEY INVALID_ARGUMENT "key is not provided"
        KEY_NOT_FOUND INVALID_ARGUMENT "key not found"
        VALUE_PROVIDED INVALID_ARGUMENT "value is provided"
        LEASE_PROVIDED INVALID_ARGUMENT "lease is provided"
        INVALID_SORT INVALID_ARGUMENT "invalid sort option"
        TOO_MANY_OPS INVALID_ARGUMENT "too many operations in txn request"
        DUPLICATE_KEY INVALID_ARGUMENT "duplicate key given in txn request"
        TOO_LARGE INVALID_ARGUMENT "request is too large"
        COMPACTED OUT_OF_RANGE "mvcc: required revision has been compacted"
        FUTURE OUT_OF_RANGE "mvcc: required revision is a future revision"
        TTL_TOO_LARGE OUT_OF_RANGE "too large lease TTL"
        NO_LEASE NOT_FOUND "requested lease not found"
        LEASE_EXISTS FAILED_PRECONDITION "lease already exists"
        NOT_LEADER FAILED_PRECONDITION "not leader"
        BAD_TRANSFEREE FAILED_PRECONDITION "bad leader transferee"
        NO_AUTH FAILED_PRECONDITION "authentication is not enabled"
        NO_SPACE RESOURCE_EXHAUSTED "mvcc: database space exceeded"
        BUSY RESOURCE_EXHAUSTED "too many requests"
        RESPONSE_TOO_LARGE RESOURCE_EXHAUSTED "the response is too large. Read the keys in pages"
        NO_LEADER UNAVAILABLE "no leader"
        TIMEOUT UNAVAILABLE "request timed out"
        STOPPED UNAVAILABLE "server stopped"
        FROZEN DATA_LOSS "corrupt cluster"

        BAD_URLS INVALID_ARGUMENT "given member URLs are invalid"
        URL_EXISTS FAILED_PRECONDITION "Peer URLs already exists"
        MEMBER_EXISTS FAILED_PRECONDITION "member ID already exist"
        NO_MEMBER NOT_FOUND "member not found"
        TOO_MANY_LEARNERS FAILED_PRECONDITION "too many learner members in cluster"
        NO_LEARNER FAILED_PRECONDITION "can only promote a learner member"
        LEARNER_BEHIND FAILED_PRECONDITION
            "can only promote a learner member which is in sync with leader"
        TOO_FEW_STARTED UNKNOWN "re-configuration failed due to not enough started members"
        UNHEALTHY UNAVAILABLE "unhealthy cluster"

        NO_LOGIN INVALID_ARGUMENT "user name is empty"
        WRONG_LOGIN INVALID_ARGUMENT "authentication failed, invalid user ID or password"
        INVALID_TOKEN UNAUTHENTICATED "invalid auth token"
        OLD_TOKEN INVALID_ARGUMENT "revision of auth store is old"
        DENIED PERMISSION_DENIED "permission denied"
        NO_ROOT_USER FAILED_PRECONDITION "root user does not exist"
        NO_ROOT_ROLE FAILED_PRECONDITION "root user does not have root role"
        USER_EXISTS FAILED_PRECONDITION "user name already exists"
        NO_USER FAILED_PRECONDITION "user name not found"
        ROLE_EXISTS FAILED_PRECONDITION "role name already exists"
        NO_ROLE FAILED_PRECONDITION "role name not found"
        EMPTY_ROLE INVALID_ARGUMENT "role name is empty"
        ROLE_NOT_GRANTED FAILED_PRECONDITION "role is not granted to the user"
        NO_PERMISSION INVALID_ARGUMENT "permission not given"
        PERMISSION_NOT_GRANTED FAILED_PRECONDITION "permission is not granted to the role"
        INVALID_AUTH_CHANGE INVALID_ARGUMENT "invalid auth management"
        AUTH_FULL RESOURCE_EXHAUSTED "users and roles would exceed the limit of 32 MiB. Remove \
                                      some users or roles first"
        NO_VOTE UNAVAILABLE
            "this member is listed as a voter, but its vote does not count yet. Stop no other \
             member until this one is healthy"
        PEER_URL_UNREACHABLE UNAVAILABLE
            "the leader cannot connect to this member's peer URL, so this member cannot help to \
             elect the next leader. Check --listen-peer-urls and the firewall before you stop \
             another member"
        LEARNER UNAVAILABLE "rpc not supported for learner"
        NEEDS_UPGRADE FAILED_PRECONDITION
            "this cluster has state version 1, which does not support this call. Run \
             `quorate-etcd upgrade --endpoint URL`"
    }

    /// The error returned when the deadline set by the client has passed.
    pub const DEADLINE_EXPIRED: Self = Self {
        code: DEADLINE_EXCEEDED,
        text: Cow::Borrowed("context deadline exceeded"),
    };

    pub fn new(code: u8, text: impl ToString) -> Self {
        Self {
            code,
            text: text.to_string().into(),
        }
    }

    /// Returns `Ok(())` if `holds` is true, and this error otherwise.
    pub fn unless(self, holds: bool) -> Result<()> {
        holds.then_some(()).ok_or(self)
    }

    /// Formats the error the way Go's gRPC library does, because clients match on that text.
    pub fn to_go_grpc_string(&self) -> String {
        let code = CODE_NAMES[usize::from(self.code)];
        format!("rpc error: code = {code} desc = {self}")
    }

    pub fn http_status(&self) -> u16 {
        match self.code {
            INVALID_ARGUMENT | FAILED_PRECONDITION | OUT_OF_RANGE => 400,
            UNAUTHENTICATED => 401,
            PERMISSION_DENIED => 403,
            NOT_FOUND => 404,
            RESOURCE_EXHAUSTED => 429,
            UNIMPLEMENTED => 501,
            UNAVAILABLE => 503,
            DEADLINE_EXCEEDED => 504,
            _ => 500,
        }
    }
}

impl From<quorate_engine::Error> for Error {
    fn from(error: quorate_engine::Error) -> Self {
        tracing::debug!(%error, "a call has failed");
        match error {
            quorate_engine::Error::Busy => Self::BUSY,
            quorate_engine::Error::Stopped(_) => Self::STOPPED,
            quorate_engine::Error::Invalid(_) => Self::TOO_LARGE,
            quorate_engine::Error::NeedsVersion { .. } => Self::NEEDS_UPGRADE,
            _ => Self::TIMEOUT,
        }
    }
}

impl From<prost::DecodeError> for Error {
    fn from(error: prost::DecodeError) -> Self {
        match error.to_string() {
            text if text.contains("recursion limit") => Self::TOO_MANY_OPS,
            text => Self::new(
                INTERNAL,
                format!("grpc: error unmarshalling request: {text}"),
            ),
        }
    }
}
