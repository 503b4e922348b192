//! What Quorate's own commands and its engine need beyond the supported API.
//!
//! This module, and the methods that it adds to [`Client`](crate::Client), exist only with the
//! Cargo feature `internal`. They are **not supported**, and can change in any release.

mod access;
mod backup;
mod batch_stream;
mod callers;
mod changes;
mod checked_puts;
mod history;
mod lock_keys;
mod nodes;
mod positions;
mod reassignment;
mod state;
mod write_ids;

pub use crate::fetched_batch::FetchedBatch;
pub use crate::lock::{GrantedLease, Lease, LeaseRequest};
pub use crate::task::lock_ignoring_poison;
pub use access::access_storage_request;
pub use batch_stream::{BatchSource, BatchStream, BatchStreamError};
pub use checked_puts::CheckedKeys;
pub use history::{KeyHistory, PastChange};
pub use lock_keys::{ListedValue, belongs_to_lock};
pub use positions::{ReadPosition, ResumableReader};
pub use reassignment::{ReassignmentTracker, format_node_ids};

use crate::TargetInfo;
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;

/// Returns the target voters in a response, each with its replication progress.
#[must_use]
pub fn target_voters(partition: &DescribeQuorumPartitionResponse) -> Vec<TargetInfo> {
    TargetInfo::all_from_response(partition)
}
