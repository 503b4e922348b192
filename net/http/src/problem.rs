//! Errors, as `application/problem+json` (RFC 9457).
//!
//! Only [`Code::OutcomeUnknown`] leaves open whether a write is stored. Every other code means that
//! the request has stored nothing.

use crate::json_bytes::Text;
use crate::response::{Response, insert_header, new_response};
use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{ALLOW, RETRY_AFTER, WWW_AUTHENTICATE};
use quorate_client::{ClientError, ErrorCode, FailedCondition, KeyError};
use serde::Serialize;
use serde_json::{Map, Value};
use std::fmt::Display;

/// The kind of an error, which programs match on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Code {
    Invalid,
    Unauthenticated,
    Forbidden,
    Absent,
    NoSuchEndpoint,
    MethodNotAllowed,
    RequestTimeout,
    Held,
    LeaseLost,
    LockConflict,
    Gone,
    ConditionFailed,
    TooLarge,
    Refused,
    TooManyRequests,
    Unavailable,
    OutcomeUnknown,
}

impl Code {
    fn status(self) -> StatusCode {
        match self {
            Self::Invalid => StatusCode::BAD_REQUEST,
            Self::Unauthenticated => StatusCode::UNAUTHORIZED,
            Self::Forbidden => StatusCode::FORBIDDEN,
            Self::Absent | Self::NoSuchEndpoint => StatusCode::NOT_FOUND,
            Self::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
            Self::RequestTimeout => StatusCode::REQUEST_TIMEOUT,
            Self::Held | Self::LeaseLost | Self::LockConflict => StatusCode::CONFLICT,
            Self::Gone => StatusCode::GONE,
            Self::ConditionFailed => StatusCode::PRECONDITION_FAILED,
            Self::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Refused => StatusCode::UNPROCESSABLE_ENTITY,
            Self::TooManyRequests => StatusCode::TOO_MANY_REQUESTS,
            Self::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            Self::OutcomeUnknown => StatusCode::GATEWAY_TIMEOUT,
        }
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct Problem {
    title: &'static str,
    status: u16,
    code: Code,
    detail: String,
    /// The members that only some codes have.
    #[serde(flatten)]
    extensions: Map<String, Value>,
    #[serde(skip)]
    allowed_methods: Option<&'static str>,
}

impl Problem {
    pub(crate) fn new(code: Code, detail: impl Display) -> Self {
        Self {
            title: code.status().canonical_reason().unwrap_or_default(),
            status: code.status().as_u16(),
            code,
            detail: detail.to_string(),
            extensions: Map::new(),
            allowed_methods: None,
        }
    }

    pub(crate) fn invalid(detail: impl Display) -> Self {
        Self::new(Code::Invalid, detail)
    }

    pub(crate) fn stopping() -> Self {
        Self::new(Code::Unavailable, "this node is stopping. Ask another node")
    }

    pub(crate) fn wrong_method(allowed: &'static str) -> Self {
        Self {
            allowed_methods: Some(allowed),
            ..Self::new(
                Code::MethodNotAllowed,
                format!("this path takes only {allowed}"),
            )
        }
    }

    /// Adds the fields of `members`, which must serialize as an object.
    pub(crate) fn with(mut self, members: impl Serialize) -> Self {
        if let Ok(Value::Object(members)) = serde_json::to_value(members) {
            self.extensions.extend(members);
        }
        self
    }

    pub(crate) fn to_response(&self) -> Response {
        let mut json = serde_json::to_vec(self).expect("a problem has only strings as keys");
        json.push(b'\n');
        let mut response = new_response("application/problem+json", Bytes::from(json));
        *response.status_mut() = self.code.status();
        let header = match self.code {
            Code::Unauthenticated => Some((
                WWW_AUTHENTICATE,
                "Basic realm=\"quorate\", charset=\"UTF-8\"",
            )),
            Code::TooManyRequests | Code::Unavailable => Some((RETRY_AFTER, "1")),
            _ => self.allowed_methods.map(|methods| (ALLOW, methods)),
        };
        if let Some((name, value)) = header {
            insert_header(&mut response, name, value);
        }
        response
    }
}

/// The members of a problem that describe a failed condition.
#[derive(Serialize)]
struct ConditionMembers<'a> {
    write: u32,
    condition: String,
    #[serde(flatten)]
    key: Option<Text<'a>>,
    actual_offset: Option<String>,
}

impl<'a> ConditionMembers<'a> {
    fn new(failed: &'a FailedCondition) -> Self {
        Self {
            write: failed.record,
            condition: failed.name.replace("quorate.if.", "if_"),
            key: failed.key.as_deref().map(Text::key),
            actual_offset: failed.actual.map(|offset| offset.to_string()),
        }
    }
}

impl From<KeyError> for Problem {
    fn from(error: KeyError) -> Self {
        match &error {
            KeyError::ConditionFailed(failed) => {
                Self::new(Code::ConditionFailed, &error).with(ConditionMembers::new(failed))
            }
            KeyError::Invalid(_) => Self::invalid(error),
            KeyError::LockConflict { key, .. } => {
                Self::new(Code::LockConflict, &error).with(Text::key(key))
            }
            KeyError::ListAgain(offset) => Self::new(
                Code::Gone,
                format!(
                    "the log does not have all changes from offset {offset} on, because of a \
                     compaction, a restore or a rollback, or the position belongs to another log. \
                     List the keys again, and watch from the position of that list"
                ),
            ),
            KeyError::Restored(offset) | KeyError::Compacted(offset) => Self::new(
                Code::Gone,
                format!(
                    "the log has a gap at offset {offset}, because of a compaction or a restore, \
                     or the position belongs to another log. Read it again with from=earliest"
                ),
            ),
            KeyError::Failed(cause) => match refusal_code(cause) {
                Code::Forbidden => Self::new(
                    Code::Forbidden,
                    format!(
                        "the ACLs do not let this user, at this address, read or write a key of \
                         the request. Check them with `quorate acl list` ({cause})"
                    ),
                ),
                code => Self::new(code, cause),
            },
            KeyError::Damaged(_) => Self::new(Code::Unavailable, error),
            // This includes any later kind of error, of which nothing is known here.
            _ => Self::new(Code::OutcomeUnknown, error),
        }
    }
}

fn refusal_code(error: &ClientError) -> Code {
    match error.error_code() {
        Some(
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
            | ErrorCode::CLUSTER_AUTHORIZATION_FAILED
            | ErrorCode::UNKNOWN_TOPIC_ID,
        ) => Code::Forbidden,
        Some(ErrorCode::MESSAGE_TOO_LARGE) => Code::TooLarge,
        Some(ErrorCode::OFFSET_OUT_OF_RANGE) => Code::Gone,
        _ if matches!(error, ClientError::Server { .. }) && !error.is_retriable() => Code::Refused,
        _ => Code::Unavailable,
    }
}
