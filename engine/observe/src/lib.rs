//! Observability for a running node: metrics, health checks and the admin HTTP listener.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! ```text
//! event loops --write--> metrics <--read-- admin thread <-- HTTP clients
//! raft loop   <------ status request ----- admin thread
//! ```
//!
//! The event loops update [`metrics`] without locks, and the raft loop does so through its
//! [`observer`]. The [`admin`] listener reads them on its own thread, and queries the raft loop for
//! state that is too expensive to publish continuously.
//!
//! An event loop never waits for a reader, and nothing in this crate influences the protocol.
#![forbid(unsafe_code)]

pub mod admin;
pub mod clock;
pub mod latency;
pub mod metrics;
pub mod observer;
pub mod version;
