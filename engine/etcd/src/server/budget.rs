//! Bounds what clients can make this member hold, for each connection and for all.
//!
//! Each kind of call has pools of its own, so that no kind can starve another.

use crate::api::error::{Error, Result};
use crate::hits::Limit;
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
    /// Calls that end by themselves.
    Calls,
    /// Streams, and calls that wait for a lock.
    Streams,
    /// The streams that keep leases alive, or watch the health.
    Renewals,
    /// Each takes a thread and keeps a view of the store.
    Backups,
    /// The bytes of single requests.
    Requests,
    /// The bytes of requests that their streams have yet to read.
    Backlog,
    /// The bytes of lists that point at the keys of responses.
    Lists,
    /// The encoded bytes that wait for their socket. Their streams have the window for them.
    Chunks,
    /// The bytes of unsent events that the history no longer has.
    Compacted,
}

const POOLS: usize = 9;
/// The limit of each pool for a connection, and for all.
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
/// More streams of HTTP/2 than a connection can have calls, so that a refusal always has one.
pub const STREAMS_MAX: u32 = 1 << 17;
/// Smaller amounts of bytes are not counted, where the number of calls bounds them.
pub const FREE_BYTES: usize = 4096;
/// A connection is closed if its socket takes nothing for so long.
pub const STALL: Duration = Duration::from_secs(30);
/// The largest holders are closed if a whole pool stands still so long.
const STANDSTILL: Duration = Duration::from_secs(3);

/// A list that waits looks for room so often.
const LIST_RETRY: Duration = Duration::from_millis(10);

struct Share {
    free: Semaphore,
    /// The lists that wait for it.
    waiting: AtomicUsize,
    /// How often a wait has ended.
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

/// Counts a list that waits, until this is dropped.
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

/// The share of one connection.
pub struct Account {
    budget: Arc<Budget>,
    pools: [Share; POOLS],
    pub client: SocketAddr,
    /// A connection has one password checked at a time.
    pub password_turn: tokio::sync::Mutex<()>,
    /// The connection must close.
    pub evicted: Notify,
}

/// An amount of a pool, until this is dropped.
#[derive(Default)]
pub struct Charge(Option<(Arc<Account>, Pool, usize)>);

impl Charge {
    pub fn amount(&self) -> usize {
        self.0.as_ref().map_or(0, |(_, _, amount)| *amount)
    }

    /// Few bytes count as none.
    pub fn shrink_to(&mut self, bytes: usize) {
        if let Some((account, pool, amount)) = &mut self.0 {
            let kept = if bytes > FREE_BYTES { bytes } else { 0 }.min(*amount);
            for share in account.shares(*pool) {
                share.free.add_permits(*amount - kept);
            }
            *amount = kept;
        }
    }

    /// Whether it holds something for which another call waits.
    pub fn is_wanted(&self) -> bool {
        self.0.as_ref().is_some_and(|(account, pool, amount)| {
            let has_waiting = |share: &&Share| share.waiting.load(Ordering::Relaxed) > 0;
            *amount > 0 && account.shares(*pool).iter().any(has_waiting)
        })
    }
}

impl Drop for Charge {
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
            password_turn: tokio::sync::Mutex::default(),
            evicted: Notify::new(),
        });
        let mut accounts = self.accounts.lock();
        if accounts.len() == accounts.capacity() {
            accounts.retain(|account| account.strong_count() > 0);
        }
        accounts.push(Arc::downgrade(&account));
        account
    }

    /// Closes the largest holders, until half of the pool is free.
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

    /// More than a quarter of the connection's limit counts as that quarter, to leave room.
    fn counted(pool: Pool, amount: usize) -> usize {
        amount.min(LIMITS[pool as usize].0 / 4)
    }

    /// Fails if the pool is full.
    pub fn try_take(self: &Arc<Self>, pool: Pool, amount: usize) -> Result<Charge> {
        let amount = Self::counted(pool, amount);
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
        Ok(Charge(Some((Arc::clone(self), pool, amount))))
    }

    /// A list may take half of what is free. So it never waits for larger lists, only for those of
    /// about its size. Fails with the share that is too full.
    fn try_take_list(self: &Arc<Self>, bytes: usize) -> std::result::Result<Charge, &Share> {
        if bytes <= FREE_BYTES {
            return Ok(Charge::default());
        }
        let (shares, needed) = (
            self.shares(Pool::Lists),
            2 * Self::counted(Pool::Lists, bytes),
        );
        match shares
            .into_iter()
            .find(|one| one.free.available_permits() < needed)
        {
            Some(full) => Err(full),
            None => self.try_take(Pool::Lists, bytes).map_err(|_| shares[1]),
        }
    }

    pub fn take_list_at_once(self: &Arc<Self>, bytes: usize) -> Option<Charge> {
        self.try_take_list(bytes).ok()
    }

    /// Waits for the bytes of a list. Calls that have stopped reading give way meanwhile.
    pub async fn take_list(self: &Arc<Self>, bytes: usize) -> Charge {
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

    /// Waits for the bytes of a chunk.
    pub async fn take_chunk(self: &Arc<Self>, bytes: usize) -> Result<Charge> {
        match self.try_take(Pool::Chunks, bytes) {
            Ok(charge) => Ok(charge),
            Err(_) => Box::pin(self.wait_for(Pool::Chunks, bytes)).await,
        }
    }

    async fn wait_for(self: &Arc<Self>, pool: Pool, bytes: usize) -> Result<Charge> {
        let [own, shared] = self.shares(pool);
        let Ok(own) = timeout(STALL, own.wait_for(bytes)).await else {
            self.evicted.notify_one();
            return Err(Error::TIMEOUT);
        };
        let (mut waiting, grants) = (pin!(shared.wait_for(bytes)), &shared.grants);
        loop {
            let before = grants.load(Ordering::Relaxed);
            if let Ok(shared) = timeout(STANDSTILL, &mut waiting).await {
                own.forget();
                shared.forget();
                return Ok(Charge(Some((Arc::clone(self), pool, bytes))));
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
