//! The messages between the agent and the applier.

use crate::machine::Status;
use crate::pending::AnyPromise;
use bytes::Bytes;
use quorate_format::BatchHeader;
use quorate_raft::Offset;
use quorate_storage::{PendingStateSave, SnapshotInfo, StateDigest, StorageError};
use quorate_wire::propose::StateHash;
use std::any::Any;
use std::path::PathBuf;
use std::sync::Arc;

/// Size limit for the work queued for the state machine. A slow state machine's remaining backlog
/// stays in the log.
pub const APPLY_QUEUE_BYTES_MAX: u64 = 4 << 20;

/// A read callback that receives the type-erased state machine.
pub(crate) type ReadCallback = Box<dyn FnOnce(&dyn Any) + Send>;

/// A work item for the state machine's thread. Items must be executed in sequence.
pub struct ApplierTask(pub(crate) ApplierTaskKind);

pub(crate) enum ApplierTaskKind {
    /// Apply a committed batch, and complete the call if this node proposed it.
    Apply(Bytes, Option<Arc<dyn AnyPromise>>),
    Read(ReadCallback),
    /// Answer the `ask_leader` request with this id and payload.
    Request(u64, Bytes),
    Status(Box<Status>),
    /// Capture the state for a snapshot in the given version.
    Save(u16),
    Load(PathBuf, Box<SnapshotInfo>),
}

impl ApplierTask {
    /// Returns whether this work item loads a snapshot.
    #[must_use]
    pub fn is_snapshot_load(&self) -> bool {
        matches!(self.0, ApplierTaskKind::Load(..))
    }

    /// Returns whether this work item applies a data batch. Control batches never reach the state
    /// machine.
    #[must_use]
    pub fn is_data_batch(&self) -> bool {
        let is_data = |batch| BatchHeader::parse(batch).is_ok_and(|header| !header.is_control());
        matches!(&self.0, ApplierTaskKind::Apply(batch, _) if is_data(batch))
    }

    /// Returns the size that this work item counts against the queue limit,
    /// [`APPLY_QUEUE_BYTES_MAX`].
    #[must_use]
    pub fn queue_cost_bytes(&self) -> u64 {
        match &self.0 {
            ApplierTaskKind::Apply(bytes, _) | ApplierTaskKind::Request(_, bytes) => {
                bytes.len() as u64 + 64
            }
            ApplierTaskKind::Read(_) => 0,
            ApplierTaskKind::Status(_) | ApplierTaskKind::Save(_) | ApplierTaskKind::Load(..) => 64,
        }
    }
}

/// A result that the state machine's thread sends back to the Raft event loop.
#[derive(Debug)]
pub enum ApplierReport {
    /// The state was captured and is ready to be written as a snapshot.
    View(Arc<PendingStateSave>),
    /// The state machine declined to provide a snapshot at this offset.
    NoView(Offset),
    /// The response or error for the `ask_leader` request with this id.
    Response(u64, Result<Vec<u8>, String>),
    /// A snapshot was loaded. Includes the state's hash, unless the snapshot also had records to
    /// apply.
    Loaded(Option<StateHash>),
    /// A snapshot could not be read. The state is unchanged.
    Unreadable(StorageError),
    /// The state machine failed with this error. All further work items are ignored.
    Failed(String),
}

pub(crate) fn state_hash_from_digest(end: Offset, version: u16, digest: StateDigest) -> StateHash {
    StateHash {
        end,
        hash: digest.hash.cast_signed(),
        version,
        byte_sum: digest.order_independent_checksum.cast_signed(),
    }
}
