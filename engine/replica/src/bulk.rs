//! Flow control that keeps bulk writes from delaying small ones.
//!
//! The log commits in order, so a small write waits for every byte that was appended before it.
//! Once a batch has its offset, nothing can overtake it. Bulk must therefore wait *before* it is
//! appended, and only as much of it may be uncommitted as keeps the disks and the network busy.
//!
//! Three types without I/O share this work:
//!
//! - [`Allowance`] lets ordinary traffic pass with one subtraction for each write.
//! - [`BulkWindow`] limits the uncommitted bytes of the remaining traffic, which is the bulk.
//! - [`FairQueue`] decides which waiting write goes next.
//!
//! The client service uses them for Produce requests (`client_service/bulk_appends.rs`), and the
//! agent of a state machine for its node's proposals. Both identify a write by its *position*, a
//! number that rises in commit order, such as its end offset.

mod allowance;
mod fair_queue;
mod window;

pub use allowance::Allowance;
pub use fair_queue::FairQueue;
pub use window::BulkWindow;

/// The bytes that one connection may append during one commit, under load, without being bulk.
pub const CONNECTION_ALLOWANCE_BYTES: usize = 32 << 10;

/// The bytes that all writers together may append during one commit before any of them is bulk.
pub const SHARED_ALLOWANCE_BYTES: usize = 4 * CONNECTION_ALLOWANCE_BYTES;

/// The smallest size of the window.
pub const WINDOW_BYTES_MIN: usize = 8 * CONNECTION_ALLOWANCE_BYTES;
