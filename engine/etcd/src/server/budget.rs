//! Bounds what clients can make this member hold, for each connection and for all.

use crate::api::error::{Error, Result};
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

#[derive(Clone, Copy)]
pub enum Pool {
    /// Calls that end by themselves.
    Calls,
    /// Streams, and calls that wait for a lock.
    Streams,
    /// The bytes of requests.
    Requests,
    /// The bytes of lists that point at the keys of responses.
    Lists,
    /// The encoded bytes that wait for their socket.
    Chunks,
}

/// The limit of each pool for a connection, and for all.
const LIMITS: [(usize, usize); 5] = [
    (8192, 32_768),
    (4096, 32_768),
    (128 << 20, 256 << 20),
    (16 << 20, 128 << 20),
    (32 << 20, 256 << 20),
];
/// Smaller amounts of bytes are not counted. The number of calls bounds them.
pub const FREE_BYTES: usize = 4096;
/// A connection is closed if its own share of a pool stays full so long.
pub const STALL: Duration = Duration::from_secs(30);
/// The largest holders are closed if a whole pool stands still so long.
const STANDSTILL: Duration = Duration::from_secs(2);

pub struct Budget {
    pools: [(Arc<Semaphore>, AtomicU64); 5],
    accounts: Mutex<Vec<Weak<Account>>>,
}

/// The share of one connection.
pub struct Account {
    budget: Arc<Budget>,
    pools: [Arc<Semaphore>; 5],
    /// The connection must close.
    pub evicted: Notify,
}

/// An amount of a pool, until this is dropped.
#[derive(Default)]
pub struct Charge(Option<[OwnedSemaphorePermit; 2]>);

impl Charge {
    pub fn shrink_to(&mut self, amount: usize) {
        for permit in self.0.iter_mut().flatten() {
            permit.split(permit.num_permits().saturating_sub(amount));
        }
    }
}

impl Budget {
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            pools: LIMITS.map(|(_, all)| (Arc::new(Semaphore::new(all)), AtomicU64::new(0))),
            accounts: Mutex::default(),
        })
    }

    pub fn open(self: &Arc<Self>) -> Arc<Account> {
        let account = Arc::new(Account {
            budget: Arc::clone(self),
            pools: LIMITS.map(|(own, _)| Arc::new(Semaphore::new(own))),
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
        let mut holders: Vec<_> = self
            .accounts
            .lock()
            .iter()
            .filter_map(Weak::upgrade)
            .map(|one| (LIMITS[pool].0 - one.pools[pool].available_permits(), one))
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
    pub fn try_take(&self, pool: Pool, amount: usize) -> Result<Charge> {
        let take = |from: &Arc<Semaphore>| {
            Arc::clone(from)
                .try_acquire_many_owned(amount as u32)
                .map_err(|_| Error::BUSY)
        };
        Ok(Charge(Some([
            take(&self.pools[pool as usize])?,
            take(&self.budget.pools[pool as usize].0)?,
        ])))
    }

    /// Waits for bytes. More than the connection's limit count as that limit.
    pub async fn take(&self, pool: Pool, bytes: usize) -> Result<Charge> {
        if bytes <= FREE_BYTES {
            return Ok(Charge::default());
        }
        let pool = pool as usize;
        let take = |from: &Arc<Semaphore>| {
            Arc::clone(from).acquire_many_owned(bytes.min(LIMITS[pool].0) as u32)
        };
        let Ok(Ok(own)) = timeout(STALL, take(&self.pools[pool])).await else {
            self.evicted.notify_one();
            return Err(Error::TIMEOUT);
        };
        let (shared, grants) = &self.budget.pools[pool];
        let mut waiting = pin!(take(shared));
        loop {
            let before = grants.load(Ordering::Relaxed);
            if let Ok(granted) = timeout(STANDSTILL, &mut waiting).await {
                grants.fetch_add(1, Ordering::Relaxed);
                return Ok(Charge(Some([own, granted.expect("no pool closes")])));
            }
            if grants
                .compare_exchange(before, before + 1, Ordering::Relaxed, Ordering::Relaxed)
                .is_ok()
            {
                self.budget.evict(pool);
            }
        }
    }
}
