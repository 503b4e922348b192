//! What the locks of one client share: its connections, and the ids of its claims.

use crate::connector::Connector;
use crate::pipeline::Pipelines;
use crate::task::lock;
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

/// The number of waiters that can have a watch, and so a connection. Further waiters poll.
const WATCHES_MAX: usize = 64;

/// The number of different queues that the client can edit at the same time.
const EDIT_STRIPES: usize = 256;

/// The longest wait for one edit of another task, whose runtime may not be running.
const EDIT_WAIT_MAX: Duration = Duration::from_secs(2);

pub(super) struct Registry {
    pub(super) connector: Arc<Connector>,
    pub(super) pipelines: Arc<Pipelines>,
    pub(super) watch_permits: Arc<Semaphore>,
    /// The random beginning of this client's claim ids.
    id_prefix: String,
    next_number: AtomicU64,
    /// The claims that the application holds or still waits for.
    active_ids: Mutex<HashSet<String>>,
    edit_permits: Mutex<Vec<Arc<Semaphore>>>,
    /// The number of permits that have been acquired.
    edits: AtomicU64,
    hasher: RandomState,
}

impl Registry {
    pub(super) fn new(connector: &Arc<Connector>, pipelines: &Arc<Pipelines>) -> Self {
        Self {
            connector: Arc::clone(connector),
            pipelines: Arc::clone(pipelines),
            watch_permits: Arc::new(Semaphore::new(WATCHES_MAX)),
            id_prefix: format!("{:016x}-", u64::from_be_bytes(quorate_security::random())),
            next_number: AtomicU64::new(0),
            active_ids: Mutex::default(),
            edit_permits: Mutex::default(),
            edits: AtomicU64::new(0),
            hasher: RandomState::new(),
        }
    }

    pub(super) fn deadline(&self) -> Duration {
        self.connector.options().deadline
    }

    pub(super) fn new_claim(self: &Arc<Self>) -> ActiveClaim {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let id = format!("{}{number:x}", self.id_prefix);
        lock(&self.active_ids).insert(id.clone());
        ActiveClaim {
            registry: Arc::clone(self),
            id,
        }
    }

    /// Returns whether `id` belongs to a call or a lock that this client has dropped.
    pub(super) fn is_abandoned(&self, id: &str) -> bool {
        id.starts_with(&self.id_prefix) && !lock(&self.active_ids).contains(id)
    }

    /// Lets the tasks of this client edit a queue in turn, instead of failing each other's
    /// conditions. An edit without the permit is still correct.
    pub(super) async fn edit_permit(&self, queue_key: &[u8]) -> Option<OwnedSemaphorePermit> {
        let hash = self.hasher.hash_one((queue_key, Handle::current().id()));
        let semaphore = {
            let mut stripes = lock(&self.edit_permits);
            stripes.resize_with(EDIT_STRIPES, || Arc::new(Semaphore::new(1)));
            Arc::clone(&stripes[hash as usize % EDIT_STRIPES])
        };
        let mut request = pin!(semaphore.acquire_owned());
        let began = Instant::now();
        loop {
            let before = self.edits.load(Ordering::Relaxed);
            if let Ok(permit) = timeout(EDIT_WAIT_MAX, &mut request).await {
                self.edits.fetch_add(1, Ordering::Relaxed);
                return permit.ok();
            }
            if self.edits.load(Ordering::Relaxed) == before || began.elapsed() >= self.deadline() {
                return None;
            }
        }
    }
}

/// The id of a claim, which counts as abandoned once this value is dropped.
pub(super) struct ActiveClaim {
    registry: Arc<Registry>,
    pub(super) id: String,
}

impl Drop for ActiveClaim {
    fn drop(&mut self) {
        lock(&self.registry.active_ids).remove(&self.id);
    }
}
