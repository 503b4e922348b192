//! Kafka's messages and frames, in both directions and without I/O.
//!
//! `messages.rs` has the table of all APIs. Each API's file is a table of its fields: name, type,
//! versions and default, as in Kafka's schemas. Nothing here judges values. Nothing here allocates
//! more than the received bytes pay for.
#![forbid(unsafe_code)]

mod api_key;
pub mod apis;
mod codec;
pub mod frame;
mod messages;
pub mod right;
#[doc(hidden)]
pub mod template;

#[cfg(test)]
mod tests;

pub use api_key::{ApiKey, ListenerKind};
pub use apis::{
    ApiRequest, ApiResponse, KRAFT_VERSION_FEATURE, KRAFT_VERSIONS, QUORATE_PEER_FEATURE,
};
pub use codec::error::{DecodeError, EncodeError};
pub use codec::field::{Few, Name};
pub use codec::header::{RequestHeader, ResponseHeader};
pub use codec::reader::{ELEMENTS_MAX, Reader};
pub use codec::uuid::Uuid;
pub use codec::writer::Writer;
pub use messages::common::{
    BrokerEndpoint, LeaderEndpoint, LeaderIdAndEpoch, NodeEndpoint, NodeStamp, RequestSender,
    TargetError,
};
pub use messages::*;

/// The api key of a request that secured nodes serve without a row in the table of APIs.
#[doc(hidden)]
pub const DESCRIBE_CLIENT_QUOTAS: i16 = 48;
