//! What people and programs see of a running node: metrics and the admin listener.
//!
//! Loops write to [`metrics`] without locks; the [`observer`] does it for the raft loop. [`admin`]
//! reads them on a thread of its own and serves pages. Nothing here decides anything.
#![forbid(unsafe_code)]

pub mod admin;
pub mod clock;
pub mod metrics;
pub mod observer;
#[cfg(feature = "released")]
mod released;
pub mod version;

#[cfg(feature = "released")]
pub use released::*;
