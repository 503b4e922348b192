//! The ids, offsets, error codes and other small types that all layers of Quorate share.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! They have a crate of their own, so that the client, the ring and the codecs do not depend on the
//! Raft core.
#![no_std]
#![forbid(unsafe_code)]
#![warn(clippy::cast_possible_truncation, clippy::cast_sign_loss)]

extern crate alloc;

mod error_code;
mod ids;
mod log_version;
mod pacer;
mod stored;
mod time;

pub use error_code::*;
pub use ids::*;
pub use log_version::*;
pub use pacer::Pacer;
pub use stored::*;
pub use time::Instant;
