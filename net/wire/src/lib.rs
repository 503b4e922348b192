//! Encodes and decodes Kafka protocol messages and frames, without I/O.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! [`frame`] splits a byte stream into frames. Each frame holds a header and a body, which decodes
//! into an [`ApiRequest`] or [`ApiResponse`]. Every API has a module that declares its fields with
//! their types, versions and defaults, mirroring Kafka's schemas. Quorate's extensions use tags
//! from 10000 and API keys from 16000.
//!
//! Input is untrusted, so allocation is bounded by a multiple of the bytes received. The codec
//! checks only the encoding, and leaves the validation of values to its callers.
#![forbid(unsafe_code)]

mod api_key;
pub mod apis;
mod codec;
pub mod frame;
pub mod hints;
pub mod key_rights;
mod messages;
pub mod problems;
pub mod right;
pub mod template;

#[cfg(test)]
mod tests;

pub use api_key::{ApiKey, ListenerKind};
pub use apis::{
    ApiRequest, ApiResponse, KRAFT_VERSION_FEATURE, KRAFT_VERSIONS, QUORATE_PEER_FEATURE,
    TunneledApi,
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
