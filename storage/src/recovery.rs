//! Recovery: opens a log directory after a clean shutdown or a crash.
//!
//! Raft relies on a voter keeping every record that it acknowledged. Recovery must therefore
//! discard writes that a crash interrupted, but never mistake corruption of durable data for such a
//! write. Its evidence is the marks in the active segment, the epoch checkpoint, the known-end file
//! and the clean-shutdown marker.
//!
//! ```text
//! open -> closed cleanly and unchanged? -- yes: trust ---+-> resume -> OpenedLog
//!                 | no                                   |
//!                 +-> inspect -- intact or torn tail ----+
//!                        | corrupt
//!                        +-> RecoveryError -> peer_repair -> open again
//! ```
//!
//! - `trust.rs` skips the scan if the directory matches the clean-shutdown marker.
//! - `inspect.rs` scans the segments, from the recovery point if there is a valid one. Its header
//!   lists the rules that separate torn writes from corruption.
//! - `resume.rs` makes the recovered end durable, seals the last segment and starts a new one.
//! - `peer_repair.rs` lets the caller replace corrupt data with copies from other voters.
//!
//! # Invariants
//!
//! - Inspection is read-only, so a corrupt log is left as it was found.
//! - Every modifying step can be interrupted by another crash and repeated.
//! - All records of an opened log are durable, including those written but not flushed before the
//!   crash.

pub(crate) mod found;
pub(crate) mod from_recovery_point;
pub(crate) mod inspect;
pub(crate) mod next_start;
pub(crate) mod open;
pub(crate) mod peer_repair;
pub(crate) mod read_ahead;
pub(crate) mod resume;
pub(crate) mod snapshot;
pub(crate) mod strays;
pub(crate) mod trust;
pub(crate) mod walk;
