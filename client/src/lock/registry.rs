//! What the locks of one client share: its connections, its renewals, and the ids of its claims.

use super::cleanup::LockCleanup;
use super::renewer::Renewer;
use crate::connector::Connector;
use crate::pipeline::Pipelines;
use crate::task::lock_ignoring_poison;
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
const QUEUE_EDIT_LOCK_STRIPES: usize = 256;

/// The longest wait for one edit of another task, whose runtime may not be running.
const QUEUE_EDIT_WAIT_MAX: Duration = Duration::from_secs(2);

pub(super) struct LockRegistry {
    pub(super) connector: Arc<Connector>,
    pub(super) pipelines: Arc<Pipelines>,
    pub(super) watch_permits: Arc<Semaphore>,
    pub(super) cleanup: LockCleanup,
    pub(super) renewer: Renewer,
    /// The random beginning of this client's claim ids.
    claim_id_prefix: String,
    next_claim_number: AtomicU64,
    /// The claims that the application holds or still waits for.
    active_claim_ids: Mutex<HashSet<String>>,
    queue_edit_permits: Mutex<Vec<Arc<Semaphore>>>,
    /// The number of permits that have been acquired.
    queue_edit_count: AtomicU64,
    stripe_hasher: RandomState,
}

impl LockRegistry {
    pub(super) fn new(connector: &Arc<Connector>, pipelines: &Arc<Pipelines>) -> Self {
        Self {
            connector: Arc::clone(connector),
            pipelines: Arc::clone(pipelines),
            watch_permits: Arc::new(Semaphore::new(WATCHES_MAX)),
            cleanup: LockCleanup::new(),
            renewer: Renewer::new(pipelines),
            claim_id_prefix: format!("{:016x}-", u64::from_be_bytes(quorate_security::random())),
            next_claim_number: AtomicU64::new(0),
            active_claim_ids: Mutex::default(),
            queue_edit_permits: Mutex::default(),
            queue_edit_count: AtomicU64::new(0),
            stripe_hasher: RandomState::new(),
        }
    }

    pub(super) fn call_timeout(&self) -> Duration {
        self.connector.options().deadline
    }

    pub(super) fn new_claim(self: &Arc<Self>) -> ActiveClaim {
        let number = self.next_claim_number.fetch_add(1, Ordering::Relaxed);
        let id = format!("{}{number:x}", self.claim_id_prefix);
        lock_ignoring_poison(&self.active_claim_ids).insert(id.clone());
        ActiveClaim {
            registry: Arc::clone(self),
            id,
        }
    }

    /// Returns whether `id` belongs to a call or a lock that this client has dropped.
    pub(super) fn is_claim_abandoned(&self, id: &str) -> bool {
        id.starts_with(&self.claim_id_prefix)
            && !lock_ignoring_poison(&self.active_claim_ids).contains(id)
    }

    /// Lets the tasks of this client edit a queue in turn, instead of failing each other's
    /// conditions. An edit without the permit is still correct.
    pub(super) async fn acquire_queue_edit_permit(
        &self,
        queue_key: &[u8],
    ) -> Option<OwnedSemaphorePermit> {
        let hash = self
            .stripe_hasher
            .hash_one((queue_key, Handle::current().id()));
        let semaphore = {
            let mut stripes = lock_ignoring_poison(&self.queue_edit_permits);
            stripes.resize_with(QUEUE_EDIT_LOCK_STRIPES, || Arc::new(Semaphore::new(1)));
            Arc::clone(&stripes[hash as usize % QUEUE_EDIT_LOCK_STRIPES])
        };
        let mut request = pin!(semaphore.acquire_owned());
        let began = Instant::now();
        loop {
            let before = self.queue_edit_count.load(Ordering::Relaxed);
            if let Ok(permit) = timeout(QUEUE_EDIT_WAIT_MAX, &mut request).await {
                self.queue_edit_count.fetch_add(1, Ordering::Relaxed);
                return permit.ok();
            }
            if self.queue_edit_count.load(Ordering::Relaxed) == before
                || began.elapsed() >= self.call_timeout()
            {
                return None;
            }
        }
    }
}

/// The id of a claim, which counts as abandoned once this value is dropped.
pub(super) struct ActiveClaim {
    registry: Arc<LockRegistry>,
    pub(super) id: String,
}

impl Drop for ActiveClaim {
    fn drop(&mut self) {
        lock_ignoring_poison(&self.registry.active_claim_ids).remove(&self.id);
    }
}
