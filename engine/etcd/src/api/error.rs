//! The errors of the API. Clients match their whole texts.

use std::borrow::Cow;

pub const UNKNOWN: u8 = 2;
pub const INVALID_ARGUMENT: u8 = 3;
pub const DEADLINE_EXCEEDED: u8 = 4;
pub const NOT_FOUND: u8 = 5;
pub const RESOURCE_EXHAUSTED: u8 = 8;
pub const FAILED_PRECONDITION: u8 = 9;
pub const OUT_OF_RANGE: u8 = 11;
pub const UNIMPLEMENTED: u8 = 12;
pub const INTERNAL: u8 = 13;
pub const UNAVAILABLE: u8 = 14;

/// A status of gRPC.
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
    }

    /// The time that the client has given its call is over.
    pub const DEADLINE: Self = Self {
        code: DEADLINE_EXCEEDED,
        text: Cow::Borrowed("context deadline exceeded"),
    };

    pub fn new(code: u8, text: impl ToString) -> Self {
        Self {
            code,
            text: text.to_string().into(),
        }
    }

    /// Fails with this error unless `holds`.
    pub fn unless(self, holds: bool) -> Result<()> {
        holds.then_some(()).ok_or(self)
    }

    pub fn http_status(&self) -> u16 {
        match self.code {
            INVALID_ARGUMENT | FAILED_PRECONDITION | OUT_OF_RANGE => 400,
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
