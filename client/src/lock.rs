//! A fair distributed lock with heartbeats and fencing tokens, built on conditional writes.
//!
//! The key `NAME/lock` holds the owner's name, and its offset is the fencing token. The owner keeps
//! rewriting `NAME/heartbeat`, whose value is its time to live (TTL) in milliseconds and the id of
//! its claim. A contender takes over once both keys are older than that TTL (`expiry`), on the
//! condition that they are still unchanged.
//!
//! A heartbeat is committed only after the owner has sent it. So the owner may rely on the lock for
//! almost one TTL from the moment at which it sent its last acknowledged heartbeat (`held`). This
//! needs clocks that run at similar rates, but no synchronized ones. Fenced writes need no clock.
//!
//! Mutual exclusion rests on those two keys alone. The queue of waiters (`keys`, `contender`) only
//! decides who tries next, so clients of releases without a queue are excluded too.
//!
//! A registration is a lock whose two keys have a TTL, if the quorum has expiry. It renews them
//! instead of writing heartbeats (`heartbeats`, `renewer`), and the leader deletes them.

mod attempt;
mod cleanup;
mod contender;
mod expiry;
mod fenced_records;
mod foreign_keys;
mod heartbeats;
mod held;
mod keys;
#[cfg(feature = "internal")]
mod leases;
mod log_search;
mod owner;
mod owner_writes;
mod registration;
mod registry;
mod renewer;
mod vacancy;
mod waiter_key;
mod wakeup;

pub use held::Lock;
#[cfg(feature = "internal")]
pub use leases::{GrantedLease, Lease, LeaseRequest};
pub use owner::{LockOwner, LockOwners};
pub use registration::Registration;

pub(crate) use cleanup::Phase;
pub(crate) use keys::{HEARTBEAT_SUFFIX, LOCK_SUFFIX, expiring_registration_ttl, heartbeat_ttl};
#[cfg(feature = "internal")]
pub(crate) use keys::{QUEUE_SUFFIX, is_claim_id, is_heartbeat, is_queue};
pub(crate) use owner::OwnerReader;
pub(crate) use registration::{RegistrationRequest, remove_if_expired};
pub(crate) use renewer::RENEWALS_PER_TTL;

use crate::connector::Connector;
use crate::key_error::KeyError;
use crate::pipeline::Pipelines;
use attempt::{CancelledAttempts, PendingCall};
use cleanup::LockCleanup;
use keys::{LockKeys, LockRequest, TTL_RANGE};
use quorate_types::Offset;
use registry::LockRegistry;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

const INVALID_TTL_ERROR: KeyError =
    KeyError::Invalid("the TTL of a lock must be between 100 ms and one day");

const TTL_TOO_SHORT_ERROR: KeyError =
    KeyError::Invalid("no heartbeat was committed within the TTL of the lock. Use a longer TTL");

/// The locks of a client and its clones.
pub(crate) struct Locks {
    registry: Arc<LockRegistry>,
    cancelled_attempts: CancelledAttempts,
}

impl Locks {
    pub(crate) fn new(connector: &Arc<Connector>, pipelines: &Arc<Pipelines>) -> Self {
        Self {
            registry: Arc::new(LockRegistry::new(connector, pipelines)),
            cancelled_attempts: CancelledAttempts::default(),
        }
    }

    pub(crate) fn cleanup(&self) -> &LockCleanup {
        &self.registry.cleanup
    }

    /// Waits until it has acquired a lock. With `may_expire`, it uses expiring keys if possible.
    pub(crate) async fn wait_for(
        &self,
        name: &[u8],
        owner: &[u8],
        ttl: Duration,
        may_expire: bool,
    ) -> Result<Lock, KeyError> {
        let request = LockRequest {
            owner: owner.to_vec(),
            ttl,
            may_wait: true,
            may_expire,
        };
        let acquired = self.acquire(name, request).await?;
        Ok(acquired.expect("a waiter ends with the lock or an error"))
    }

    /// Acquires a lock, or returns `None` if the call would have to wait.
    pub(crate) async fn try_acquire(
        &self,
        name: &[u8],
        owner: &[u8],
        ttl: Duration,
    ) -> Result<Option<Lock>, KeyError> {
        let request = LockRequest {
            owner: owner.to_vec(),
            ttl,
            may_wait: false,
            may_expire: false,
        };
        self.acquire(name, request).await
    }

    async fn acquire(&self, name: &[u8], request: LockRequest) -> Result<Option<Lock>, KeyError> {
        if !TTL_RANGE.contains(&request.ttl) {
            return Err(INVALID_TTL_ERROR);
        }
        let keys = LockKeys::new(&self.registry, name);
        loop {
            let call = PendingCall::resume_or_start(&self.cancelled_attempts, &keys, &request);
            let Some(lock) = call.await_result().await? else {
                return Ok(None);
            };
            // The claim may have taken longer than the TTL.
            let confirmed = timeout(self.registry.call_timeout(), lock.regained()).await;
            if confirmed.map_err(|_| TTL_TOO_SHORT_ERROR)? {
                return Ok(Some(lock));
            }
        }
    }

    /// Returns the offset from which the keys of a registration such as `name` expire, if any.
    pub(crate) async fn expiry_start(&self, name: &[u8]) -> Result<Option<Offset>, KeyError> {
        LockKeys::new(&self.registry, name).expiry_start().await
    }

    /// Returns whether the client's registrations send a renewal within each `period`.
    pub(crate) fn renews_at_least_every(&self, period: Duration) -> bool {
        self.registry.renewer.renews_at_least_every(period)
    }

    /// Returns the TTL of a heartbeat whose age in the log alone says whether its owner is alive.
    pub(crate) fn logged_heartbeat_ttl(&self, value: &[u8]) -> Option<Duration> {
        let heartbeat = keys::Heartbeat::parse(value)?;
        let is_abandoned = self.registry.is_claim_abandoned(heartbeat.claim_id);
        (!heartbeat.is_expiring && !is_abandoned).then_some(heartbeat.ttl)
    }

    /// Returns whether the log has a claim of the lock `name` with `token`, with its own heartbeat.
    #[cfg(feature = "internal")]
    pub(crate) async fn is_claim_in_log(
        &self,
        name: &[u8],
        token: Offset,
    ) -> Result<bool, KeyError> {
        let keys = LockKeys::new(&self.registry, name);
        let found = keys.find_heartbeat_in_log(token, token + 2).await?;
        Ok(found == log_search::SearchResult::Found)
    }

    pub(crate) fn owner_reader(&self, name: &[u8]) -> OwnerReader {
        OwnerReader::new(&LockKeys::new(&self.registry, name))
    }

    pub(crate) fn follow_owners(&self, name: &[u8]) -> LockOwners {
        LockOwners::new(LockKeys::new(&self.registry, name))
    }
}
