//! Limits on the calls and memory that clients can tie up in this member.
//!
//! Each resource has its own [`ResourcePool`], so that one kind of call cannot starve another.
//! Every pool has a per-connection limit, tracked by a [`ConnectionBudget`], and a global limit,
//! tracked by the [`ServerBudget`]. A [`Reservation`] reserves capacity from both and releases it
//! on drop.
//!
//! New calls and request bytes are rejected when their pool is full, while responses wait for
//! capacity. If the pool of unsent bytes stops making progress, the connections that hold the most
//! are closed.

use crate::api::error::{Error, Result};
use crate::limit_hits::Limit;
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{sleep, timeout};

#[derive(Clone, Copy, PartialEq)]
pub enum ResourcePool {
    /// The pool that limits concurrent short-lived unary calls.
    Calls,
    /// The pool that limits open streams and calls that are waiting for a lock.
    Streams,
    /// The pool that limits lease keep-alive streams and health watch streams.
    Renewals,
    /// The pool that limits concurrent backups, each of which holds a thread and a snapshot of the
    /// store.
    Backups,
    /// The pool that limits the bytes of unary requests.
    Requests,
    /// The pool that limits request bytes buffered on streams but not yet processed.
    Backlog,
    /// The pool that limits the memory for lists of key references in pending responses.
    Lists,
    /// The pool that limits encoded response bytes that have passed HTTP/2 flow control and are
    /// waiting for the socket.
    Chunks,
    /// The pool that limits the bytes of unsent watch events that have been compacted out of the
    /// history.
    Compacted,
}

const POOL_COUNT: usize = 9;
/// The per-connection limit, global limit and hit counter of each pool.
const POOL_LIMITS: [(usize, usize, Limit); POOL_COUNT] = [
    (8192, 32_768, Limit::Calls),
    (65_536, 131_072, Limit::Streams),
    (8192, 65_536, Limit::Renewals),
    (4, 16, Limit::Backups),
    (128 << 20, 256 << 20, Limit::Requests),
    (64 << 20, 128 << 20, Limit::Backlog),
    (64 << 20, 256 << 20, Limit::Lists),
    (32 << 20, 256 << 20, Limit::Chunks),
    (128 << 20, 256 << 20, Limit::Compacted),
];
/// The maximum number of concurrent HTTP/2 streams per connection. It exceeds the call limits, so
/// that an excess call can still open a stream and receive its rejection.
pub const STREAMS_MAX: u32 = 1 << 17;
/// The size up to which buffers are exempt from memory accounting. The limit on concurrent calls
/// already bounds their total.
pub const UNACCOUNTED_BYTES_MAX: usize = 4096;
/// How long a connection's socket may accept no data before the connection is closed.
pub const SOCKET_STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a global pool may make no progress before the connections that hold most of it are
/// closed.
const POOL_STALL_TIMEOUT: Duration = Duration::from_secs(3);

/// The retry interval of a response that is waiting for memory for its result list.
const RESULT_MEMORY_RETRY_INTERVAL: Duration = Duration::from_millis(10);

struct PoolCapacity {
    free_permits: Semaphore,
    /// The number of responses waiting for memory from this pool for their result lists.
    waiter_count: AtomicUsize,
    /// The number of completed waits for capacity, used to detect a stalled pool.
    completed_waits: AtomicU64,
}

impl PoolCapacity {
    fn new(limit: usize) -> Self {
        Self {
            free_permits: Semaphore::new(limit),
            waiter_count: AtomicUsize::new(0),
            completed_waits: AtomicU64::new(0),
        }
    }

    async fn acquire_permits(&self, amount: usize) -> tokio::sync::SemaphorePermit<'_> {
        let granted = self.free_permits.acquire_many(amount as u32).await;
        self.completed_waits.fetch_add(1, Ordering::Relaxed);
        granted.expect("no pool closes")
    }
}

/// A guard that counts as one waiter on a pool until it is dropped.
struct PoolWaiterGuard<'a>(&'a PoolCapacity);

impl<'a> PoolWaiterGuard<'a> {
    fn register(share: &'a PoolCapacity) -> Self {
        share.waiter_count.fetch_add(1, Ordering::Relaxed);
        Self(share)
    }
}

impl Drop for PoolWaiterGuard<'_> {
    fn drop(&mut self) {
        self.0.waiter_count.fetch_sub(1, Ordering::Relaxed);
    }
}

pub struct ServerBudget {
    pools: [PoolCapacity; POOL_COUNT],
    connection_budgets: Mutex<Vec<Weak<ConnectionBudget>>>,
}

/// The resource accounting of one client connection.
pub struct ConnectionBudget {
    server_budget: Arc<ServerBudget>,
    pools: [PoolCapacity; POOL_COUNT],
    pub client_address: SocketAddr,
    /// A lock that limits the connection to one password hash or check at a time.
    pub password_hashing_lock: tokio::sync::Mutex<()>,
    /// Notified when the connection must be closed.
    pub eviction_signal: Notify,
}

/// A reservation of capacity in a resource pool, released on drop.
#[derive(Default)]
pub struct Reservation(Option<(Arc<ConnectionBudget>, ResourcePool, usize)>);

impl Reservation {
    pub fn amount(&self) -> usize {
        self.0.as_ref().map_or(0, |(_, _, amount)| *amount)
    }

    /// Reduces the reservation to at most `bytes`. Releases it entirely if `bytes` is at most
    /// `UNACCOUNTED_BYTES_MAX`.
    pub fn shrink_to(&mut self, bytes: usize) {
        if let Some((account, pool, amount)) = &mut self.0 {
            let kept = if bytes > UNACCOUNTED_BYTES_MAX {
                bytes
            } else {
                0
            }
            .min(*amount);
            for share in account.connection_and_server_pools(*pool) {
                share.free_permits.add_permits(*amount - kept);
            }
            *amount = kept;
        }
    }

    /// Returns whether this reservation holds capacity that another call is waiting for.
    pub fn has_waiters(&self) -> bool {
        self.0.as_ref().is_some_and(|(account, pool, amount)| {
            let has_waiting =
                |share: &&PoolCapacity| share.waiter_count.load(Ordering::Relaxed) > 0;
            *amount > 0
                && account
                    .connection_and_server_pools(*pool)
                    .iter()
                    .any(has_waiting)
        })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

impl ServerBudget {
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            pools: POOL_LIMITS.map(|(_, all, _)| PoolCapacity::new(all)),
            connection_budgets: Mutex::default(),
        })
    }

    pub fn register_connection(
        self: &Arc<Self>,
        client_address: SocketAddr,
    ) -> Arc<ConnectionBudget> {
        let account = Arc::new(ConnectionBudget {
            server_budget: Arc::clone(self),
            pools: POOL_LIMITS.map(|(own, ..)| PoolCapacity::new(own)),
            client_address,
            password_hashing_lock: tokio::sync::Mutex::default(),
            eviction_signal: Notify::new(),
        });
        let mut accounts = self.connection_budgets.lock();
        if accounts.len() == accounts.capacity() {
            accounts.retain(|account| account.strong_count() > 0);
        }
        accounts.push(Arc::downgrade(&account));
        account
    }

    /// Closes the connections that hold the most of `pool`, until half of it is free.
    fn evict_largest_connections(&self, pool: usize) {
        let held = |one: &ConnectionBudget| {
            POOL_LIMITS[pool].0 - one.pools[pool].free_permits.available_permits()
        };
        let mut holders: Vec<_> = (self.connection_budgets.lock().iter())
            .filter_map(Weak::upgrade)
            .map(|one| (held(&one), one))
            .collect();
        holders.sort_by_key(|(held, _)| Reverse(*held));
        let mut total: usize = holders.iter().map(|(held, _)| held).sum();
        for (held, account) in holders {
            if total <= POOL_LIMITS[pool].1 / 2 {
                break;
            }
            total -= held;
            account.eviction_signal.notify_one();
        }
    }
}

impl ConnectionBudget {
    fn connection_and_server_pools(&self, pool: ResourcePool) -> [&PoolCapacity; 2] {
        [&self.pools, &self.server_budget.pools].map(|pools| &pools[pool as usize])
    }

    pub fn record_limit_hit(&self, limit: Limit) {
        limit.record_hit(Some(self.client_address));
    }

    /// Caps the amount charged for one reservation at a quarter of the per-connection limit, to
    /// leave capacity for other calls.
    fn capped_reservation_size(pool: ResourcePool, amount: usize) -> usize {
        amount.min(POOL_LIMITS[pool as usize].0 / 4)
    }

    /// Reserves `amount` from `pool` without waiting. Fails if the connection's limit or the global
    /// limit is reached.
    pub fn try_reserve(self: &Arc<Self>, pool: ResourcePool, amount: usize) -> Result<Reservation> {
        let amount = Self::capped_reservation_size(pool, amount);
        let take = |share: &'_ PoolCapacity| {
            share
                .free_permits
                .try_acquire_many(amount as u32)
                .map(|got| got.forget())
        };
        let [own, shared] = self.connection_and_server_pools(pool);
        let taken = take(own)
            .and_then(|()| take(shared).inspect_err(|_| own.free_permits.add_permits(amount)));
        if taken.is_err() {
            self.record_limit_hit(POOL_LIMITS[pool as usize].2);
            return Err(Error::BUSY);
        }
        Ok(Reservation(Some((Arc::clone(self), pool, amount))))
    }

    /// Tries to reserve memory for a response's result list. On failure, returns the pool that
    /// lacks capacity.
    ///
    /// A list may use at most half of the free capacity, so that large lists cannot block much
    /// smaller ones.
    fn reserve_result_or_get_full_pool(
        self: &Arc<Self>,
        bytes: usize,
    ) -> std::result::Result<Reservation, &PoolCapacity> {
        if bytes <= UNACCOUNTED_BYTES_MAX {
            return Ok(Reservation::default());
        }
        let shares = self.connection_and_server_pools(ResourcePool::Lists);
        let needed = 2 * Self::capped_reservation_size(ResourcePool::Lists, bytes);
        match shares
            .into_iter()
            .find(|one| one.free_permits.available_permits() < needed)
        {
            Some(full) => Err(full),
            None => self
                .try_reserve(ResourcePool::Lists, bytes)
                .map_err(|_| shares[1]),
        }
    }

    pub fn try_reserve_result_memory(self: &Arc<Self>, bytes: usize) -> Option<Reservation> {
        self.reserve_result_or_get_full_pool(bytes).ok()
    }

    /// Reserves memory for a response's result list, waiting if necessary. While it waits, calls
    /// whose clients have stopped reading are cancelled to free their lists.
    pub async fn reserve_result_memory(self: &Arc<Self>, bytes: usize) -> Reservation {
        let mut waiting = None;
        loop {
            match self.reserve_result_or_get_full_pool(bytes) {
                Ok(charge) => return charge,
                Err(full) => {
                    if waiting.replace(PoolWaiterGuard::register(full)).is_none() {
                        self.record_limit_hit(Limit::Lists);
                    }
                }
            }
            sleep(RESULT_MEMORY_RETRY_INTERVAL).await;
        }
    }

    /// Reserves memory for an encoded response chunk, waiting if necessary.
    pub async fn reserve_chunk_memory(self: &Arc<Self>, bytes: usize) -> Result<Reservation> {
        match self.try_reserve(ResourcePool::Chunks, bytes) {
            Ok(charge) => Ok(charge),
            Err(_) => Box::pin(self.wait_for_capacity(ResourcePool::Chunks, bytes)).await,
        }
    }

    async fn wait_for_capacity(
        self: &Arc<Self>,
        pool: ResourcePool,
        bytes: usize,
    ) -> Result<Reservation> {
        let [own, shared] = self.connection_and_server_pools(pool);
        let Ok(own) = timeout(SOCKET_STALL_TIMEOUT, own.acquire_permits(bytes)).await else {
            self.eviction_signal.notify_one();
            return Err(Error::TIMEOUT);
        };
        let mut waiting = pin!(shared.acquire_permits(bytes));
        let grants = &shared.completed_waits;
        loop {
            let before = grants.load(Ordering::Relaxed);
            if let Ok(shared) = timeout(POOL_STALL_TIMEOUT, &mut waiting).await {
                own.forget();
                shared.forget();
                return Ok(Reservation(Some((Arc::clone(self), pool, bytes))));
            }
            if grants
                .compare_exchange(before, before + 1, Ordering::Relaxed, Ordering::Relaxed)
                .is_ok()
            {
                self.server_budget.evict_largest_connections(pool as usize);
            }
        }
    }
}
