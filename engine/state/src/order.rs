//! The messages between the agent and the applier.

use crate::machine::Status;
use crate::pending::Caller;
use bytes::Bytes;
use quorate_format::BatchHeader;
use quorate_raft::Offset;
use quorate_storage::{SnapshotInfo, StateDigest, StateSave, StorageError};
use quorate_wire::propose::StateHash;
use std::any::Any;
use std::path::PathBuf;
use std::sync::Arc;

/// Orders that may wait for the applier. The log keeps what a slow state has not taken.
pub const WINDOW_BYTES: u64 = 4 << 20;

/// A read, which gets the state.
pub(crate) type Query = Box<dyn FnOnce(&dyn Any) + Send>;

/// Something for the applier to do, in the order given.
pub struct Order(pub(crate) Step);

pub(crate) enum Step {
    /// The next committed batch, and its proposer if that is this node.
    Apply(Bytes, Option<Arc<dyn Caller>>),
    Read(Query),
    /// A request to the leader's state, with its number.
    Request(u64, Bytes),
    Status(Box<Status>),
    /// Take a view for a snapshot in this version.
    Save(u16),
    Load(PathBuf, Box<SnapshotInfo>),
}

impl Order {
    /// Whether it loads a snapshot.
    #[must_use]
    pub fn is_load(&self) -> bool {
        matches!(self.0, Step::Load(..))
    }

    /// Whether it calls `apply`. The state gets no control records.
    #[must_use]
    pub fn is_command(&self) -> bool {
        let is_data = |batch| BatchHeader::parse(batch).is_ok_and(|header| !header.is_control());
        matches!(&self.0, Step::Apply(batch, _) if is_data(batch))
    }

    /// Its share of [`WINDOW_BYTES`].
    #[must_use]
    pub fn bytes(&self) -> u64 {
        match &self.0 {
            Step::Apply(bytes, _) | Step::Request(_, bytes) => bytes.len() as u64 + 64,
            Step::Read(_) => 0,
            Step::Status(_) | Step::Save(_) | Step::Load(..) => 64,
        }
    }
}

/// The result of an order.
#[derive(Debug)]
pub enum Report {
    /// A view for a snapshot.
    View(Arc<StateSave>),
    /// The state at this offset gives no view.
    NoView(Offset),
    /// The response to the request with this number, or why there is none.
    Response(u64, Result<Vec<u8>, String>),
    /// A snapshot is loaded. It has the hash of its state, unless records followed that.
    Loaded(Option<StateHash>),
    /// A snapshot cannot be read. The state is unchanged.
    Unreadable(StorageError),
    /// The state has failed, for this reason. It takes no more orders.
    Failed(String),
}

pub(crate) fn hash_of(end: Offset, version: u16, digest: StateDigest) -> StateHash {
    StateHash {
        end,
        hash: digest.hash.cast_signed(),
        version,
        byte_sum: digest.byte_sum.cast_signed(),
    }
}
