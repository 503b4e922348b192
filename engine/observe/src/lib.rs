//! What people and programs see of a running node: metrics, log lines, the admin listener.
//!
//! Loops write to [`metrics`] without locks; the [`observer`] does it for the raft loop. [`admin`]
//! reads them on a thread of its own and serves pages. Nothing here decides anything.
#![forbid(unsafe_code)]

pub mod admin;
pub mod clock;
pub mod logging;
pub mod metrics;
pub mod observer;
pub mod progress;

/// The commit that this program was built from. It is empty if the build did not know it.
pub const COMMIT: &str = env!("QUORATE_BUILT_FROM");

/// The release, and the commit where it is known: `0.3.0+1a2b3c4`.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), env!("QUORATE_VERSION_SUFFIX"));
