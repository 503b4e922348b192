//! Limits on the calls and memory that clients can tie up in this member.
//!
//! Each resource has its own [`Pool`], so that one kind of call cannot starve another. Every pool
//! has a per-connection limit, tracked by an [`Account`], and a global limit, tracked by the
//! [`Budget`]. A [`Reservation`] reserves capacity from both and releases it on drop.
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
pub enum Pool {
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

const POOLS: usize = 9;
/// The per-connection limit, global limit and hit counter of each pool.
const LIMITS: [(usize, usize, Limit); POOLS] = [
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
const LIST_RETRY: Duration = Duration::from_millis(10);

struct Share {
    free: Semaphore,
    /// The number of responses waiting for memory from this pool for their result lists.
    waiting: AtomicUsize,
    /// The number of completed waits for capacity, used to detect a stalled pool.
    grants: AtomicU64,
}

impl Share {
    fn new(limit: usize) -> Self {
        Self {
            free: Semaphore::new(limit),
            waiting: AtomicUsize::new(0),
            grants: AtomicU64::new(0),
        }
    }

    async fn wait_for(&self, amount: usize) -> tokio::sync::SemaphorePermit<'_> {
        let granted = self.free.acquire_many(amount as u32).await;
        self.grants.fetch_add(1, Ordering::Relaxed);
        granted.expect("no pool closes")
    }
}

/// A guard that counts as one waiter on a pool until it is dropped.
struct Waiting<'a>(&'a Share);

impl<'a> Waiting<'a> {
    fn at(share: &'a Share) -> Self {
        share.waiting.fetch_add(1, Ordering::Relaxed);
        Self(share)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

pub struct Budget {
    pools: [Share; POOLS],
    accounts: Mutex<Vec<Weak<Account>>>,
}

/// The resource accounting of one client connection.
pub struct Account {
    budget: Arc<Budget>,
    pools: [Share; POOLS],
    pub client: SocketAddr,
    /// A lock that limits the connection to one password hash or check at a time.
    pub password_lock: tokio::sync::Mutex<()>,
    /// Notified when the connection must be closed.
    pub evicted: Notify,
}

/// A reservation of capacity in a resource pool, released on drop.
#[derive(Default)]
pub struct Reservation(Option<(Arc<Account>, Pool, usize)>);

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
            for share in account.shares(*pool) {
                share.free.add_permits(*amount - kept);
            }
            *amount = kept;
        }
    }

    /// Returns whether this reservation holds capacity that another call is waiting for.
    pub fn has_waiters(&self) -> bool {
        self.0.as_ref().is_some_and(|(account, pool, amount)| {
            let has_waiting = |share: &&Share| share.waiting.load(Ordering::Relaxed) > 0;
            *amount > 0 && account.shares(*pool).iter().any(has_waiting)
        })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

impl Budget {
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            pools: LIMITS.map(|(_, all, _)| Share::new(all)),
            accounts: Mutex::default(),
        })
    }

    pub fn open(self: &Arc<Self>, client: SocketAddr) -> Arc<Account> {
        let account = Arc::new(Account {
            budget: Arc::clone(self),
            pools: LIMITS.map(|(own, ..)| Share::new(own)),
            client,
            password_lock: tokio::sync::Mutex::default(),
            evicted: Notify::new(),
        });
        let mut accounts = self.accounts.lock();
        if accounts.len() == accounts.capacity() {
            accounts.retain(|account| account.strong_count() > 0);
        }
        accounts.push(Arc::downgrade(&account));
        account
    }

    /// Closes the connections that hold the most of `pool`, until half of it is free.
    fn evict(&self, pool: usize) {
        let held = |one: &Account| LIMITS[pool].0 - one.pools[pool].free.available_permits();
        let mut holders: Vec<_> = (self.accounts.lock().iter())
            .filter_map(Weak::upgrade)
            .map(|one| (held(&one), one))
            .collect();
        holders.sort_by_key(|(held, _)| Reverse(*held));
        let mut total: usize = holders.iter().map(|(held, _)| held).sum();
        for (held, account) in holders {
            if total <= LIMITS[pool].1 / 2 {
                break;
            }
            total -= held;
            account.evicted.notify_one();
        }
    }
}

impl Account {
    fn shares(&self, pool: Pool) -> [&Share; 2] {
        [&self.pools, &self.budget.pools].map(|pools| &pools[pool as usize])
    }

    pub fn hit(&self, limit: Limit) {
        limit.hit(Some(self.client));
    }

    /// Caps the amount charged for one reservation at a quarter of the per-connection limit, to
    /// leave capacity for other calls.
    fn capped_charge(pool: Pool, amount: usize) -> usize {
        amount.min(LIMITS[pool as usize].0 / 4)
    }

    /// Reserves `amount` from `pool` without waiting. Fails if the connection's limit or the global
    /// limit is reached.
    pub fn try_take(self: &Arc<Self>, pool: Pool, amount: usize) -> Result<Reservation> {
        let amount = Self::capped_charge(pool, amount);
        let take = |share: &'_ Share| {
            share
                .free
                .try_acquire_many(amount as u32)
                .map(|got| got.forget())
        };
        let [own, shared] = self.shares(pool);
        let taken =
            take(own).and_then(|()| take(shared).inspect_err(|_| own.free.add_permits(amount)));
        if taken.is_err() {
            self.hit(LIMITS[pool as usize].2);
            return Err(Error::BUSY);
        }
        Ok(Reservation(Some((Arc::clone(self), pool, amount))))
    }

    /// Tries to reserve memory for a response's result list. On failure, returns the pool that
    /// lacks capacity.
    ///
    /// A list may use at most half of the free capacity, so that large lists cannot block much
    /// smaller ones.
    fn try_take_list(self: &Arc<Self>, bytes: usize) -> std::result::Result<Reservation, &Share> {
        if bytes <= UNACCOUNTED_BYTES_MAX {
            return Ok(Reservation::default());
        }
        let shares = self.shares(Pool::Lists);
        let needed = 2 * Self::capped_charge(Pool::Lists, bytes);
        match shares
            .into_iter()
            .find(|one| one.free.available_permits() < needed)
        {
            Some(full) => Err(full),
            None => self.try_take(Pool::Lists, bytes).map_err(|_| shares[1]),
        }
    }

    pub fn take_list_at_once(self: &Arc<Self>, bytes: usize) -> Option<Reservation> {
        self.try_take_list(bytes).ok()
    }

    /// Reserves memory for a response's result list, waiting if necessary. While it waits, calls
    /// whose clients have stopped reading are cancelled to free their lists.
    pub async fn take_list(self: &Arc<Self>, bytes: usize) -> Reservation {
        let mut waiting = None;
        loop {
            match self.try_take_list(bytes) {
                Ok(charge) => return charge,
                Err(full) => {
                    if waiting.replace(Waiting::at(full)).is_none() {
                        self.hit(Limit::Lists);
                    }
                }
            }
            sleep(LIST_RETRY).await;
        }
    }

    /// Reserves memory for an encoded response chunk, waiting if necessary.
    pub async fn take_chunk(self: &Arc<Self>, bytes: usize) -> Result<Reservation> {
        match self.try_take(Pool::Chunks, bytes) {
            Ok(charge) => Ok(charge),
            Err(_) => Box::pin(self.wait_for(Pool::Chunks, bytes)).await,
        }
    }

    async fn wait_for(self: &Arc<Self>, pool: Pool, bytes: usize) -> Result<Reservation> {
        let [own, shared] = self.shares(pool);
        let Ok(own) = timeout(SOCKET_STALL_TIMEOUT, own.wait_for(bytes)).await else {
            self.evicted.notify_one();
            return Err(Error::TIMEOUT);
        };
        let mut waiting = pin!(shared.wait_for(bytes));
        let grants = &shared.grants;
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
                self.budget.evict(pool as usize);
            }
        }
    }
}
