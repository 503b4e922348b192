//! The messages between the agent and the applier.

use crate::machine::Status;
use crate::pending::Caller;
use bytes::Bytes;
use quorate_raft::Offset;
use quorate_replica::replica::Health;
use quorate_storage::{SnapshotInfo, StateSave, StorageError};
use std::any::Any;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// Orders that may wait for the applier. The log keeps what a slow state has not taken.
pub const WINDOW_BYTES: u64 = 4 << 20;

/// A read, which gets the state.
pub(crate) type Query = Box<dyn FnOnce(&dyn Any) + Send>;

type Note = Box<dyn Fn(&str) + Send + Sync>;

/// Something for the applier to do, in the order given.
pub struct Order(pub(crate) Step);

pub(crate) enum Step {
    /// The next committed batch, and its proposer if that is this node.
    Apply(Bytes, Option<Arc<dyn Caller>>),
    Read(Query),
    /// A request to the leader's state, with its number.
    Request(u64, Bytes),
    Status(Box<Status>),
    /// Take a view for a snapshot.
    Save,
    Load(PathBuf, Box<SnapshotInfo>),
}

impl Order {
    /// Whether it loads a snapshot.
    #[must_use]
    pub fn is_load(&self) -> bool {
        matches!(self.0, Step::Load(..))
    }

    /// Its share of [`WINDOW_BYTES`].
    #[must_use]
    pub fn bytes(&self) -> u64 {
        match &self.0 {
            Step::Apply(bytes, _) | Step::Request(_, bytes) => bytes.len() as u64 + 64,
            Step::Read(_) => 0,
            Step::Status(_) | Step::Save | Step::Load(..) => 64,
        }
    }
}

/// The result of an order.
#[derive(Debug)]
pub enum Report {
    /// A view for a snapshot.
    View(Arc<StateSave>),
    /// The response to the request with this number.
    Response(u64, Vec<u8>),
    /// A snapshot is loaded. It has the end and the hash of its state, if this version saved that.
    Loaded(Option<(Offset, u64)>),
    /// A snapshot cannot be read. The state is unchanged.
    Unreadable(StorageError),
    /// The state has failed, for this reason. It takes no more orders.
    Failed(String),
}

/// The agent, the applier and the program share these facts without a message.
#[derive(Default)]
pub struct Progress {
    /// The agent's status. It changes seldom.
    status: Mutex<Status>,
    pub(crate) committed: AtomicU64,
    pub(crate) applied: AtomicU64,
    /// The last epoch in which the state has heard that it leads.
    pub(crate) led_epoch: AtomicU32,
    /// The sum of [`Order::bytes`] of the finished orders.
    pub(crate) done_bytes: AtomicU64,
    /// A `Save` has panicked, on the thread that writes snapshots.
    pub(crate) failure: OnceLock<String>,
    /// It stores why the state is not that of the quorum.
    pub on_difference: OnceLock<Note>,
}

impl Progress {
    /// The status of now, even if the state is busy.
    #[must_use]
    pub fn status(&self) -> Status {
        let mut status = self.published().clone();
        status.leads &= self.led_epoch.load(Ordering::Acquire) == status.epoch;
        status.applied = self.applied.load(Ordering::Acquire);
        status.committed = self.committed.load(Ordering::Acquire).max(status.applied);
        status
    }

    /// The health of the status, without a copy of its voters.
    #[must_use]
    pub fn health(&self) -> Health {
        self.published().health
    }

    /// Stores the reason before any call hears it, because a program may exit then.
    pub(crate) fn differs(&self, reason: String) -> Result<(), String> {
        self.on_difference.get().inspect(|note| note(&reason));
        Err(reason)
    }

    pub(crate) fn published(&self) -> MutexGuard<'_, Status> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn applied(&self) -> Offset {
        Offset(self.applied.load(Ordering::Acquire).cast_signed())
    }
}
