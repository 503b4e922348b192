//! A distributed lock with heartbeats and fencing tokens, built on conditional writes.
//!
//! The key `NAME/lock` holds the owner's name, and its offset is the fencing token. The owner keeps
//! rewriting `NAME/heartbeat`, whose value is its time to live (TTL) in milliseconds and a random
//! id of its claim. A contender takes over after both keys have stayed unchanged for that TTL, on
//! the condition that they are still unchanged.
//!
//! A contender can see a heartbeat only after the owner has sent it. So the owner may rely on the
//! lock for almost one TTL from the moment at which it sent its last acknowledged heartbeat. This
//! needs clocks that run at similar rates, but no synchronized ones. Fenced writes need no clock.

use super::Client;
use crate::entries::{Condition, Lookup, Write};
use crate::error::ClientError;
use crate::key_error::KeyError;
use crate::pipeline::{Append, Class};
use crate::task::{Task, task_ended};
use bytes::Bytes;
use quorate_raft::{Epoch, Offset};
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

const TTL_RANGE: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_hours(24);

/// The number of heartbeats in one TTL.
const HEARTBEATS: u32 = 5;

/// The longest interval at which a contender reads the lock.
const POLL_MAX: Duration = Duration::from_millis(250);

const TOO_SLOW: KeyError =
    KeyError::Invalid("no heartbeat was committed within the TTL of the lock. Use a longer TTL");

/// An acquired lock, created by [`Client::lock`]. A background task sends its heartbeats.
///
/// A process can lose the lock while it is paused, before it has any chance to notice. So give each
/// write that depends on the lock the condition [`Self::fence`], and pass [`Self::token`] to
/// external systems. Dropping the lock releases it in the background.
#[must_use = "dropping the lock releases it"]
pub struct Lock {
    keys: LockKeys,
    token: Offset,
    /// The time until which the lock is certainly held. The channel closes when the lock is gone.
    held_until: watch::Receiver<Instant>,
    /// The heartbeat task, or `None` after a release.
    heartbeats: Option<Task<()>>,
    runtime: Handle,
}

/// The keys of one lock, with the settings of one contender.
#[derive(Clone)]
struct LockKeys {
    client: Client,
    lock: Bytes,
    heartbeat: Bytes,
    heartbeat_value: Bytes,
    owner: Bytes,
    ttl: Duration,
}

/// The state of a lock as a contender has read it.
struct Observation {
    lock: Lookup,
    heartbeat: Lookup,
    epoch: Epoch,
}

impl Observation {
    /// Returns whether neither the keys nor the quorum's leader have changed since `earlier`.
    fn repeats(&self, earlier: &Self) -> bool {
        self.lock.entry == earlier.lock.entry
            && self.heartbeat.entry == earlier.heartbeat.entry
            && self.epoch == earlier.epoch
    }

    fn owners_ttl(&self) -> Option<Duration> {
        let text = str::from_utf8(&self.heartbeat.entry.as_ref()?.value).ok()?;
        Some(Duration::from_millis(text.split_once(' ')?.0.parse().ok()?))
            .filter(|ttl| TTL_RANGE.contains(ttl))
    }
}

impl Client {
    /// Waits until it has acquired the lock `name`. Contenders are served in no particular order.
    ///
    /// `owner` is stored under the key `NAME/lock`, so that others can see who holds the lock. If
    /// this process stops, another one takes the lock after `ttl`. Time in which the quorum does
    /// not respond is not counted. This method is cancel safe.
    ///
    /// # Errors
    /// Fails unless `ttl` is between 100 ms and one day, and longer than a commit takes. See also
    /// [`Self::get`].
    pub async fn lock(
        &self,
        name: impl AsRef<[u8]>,
        owner: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<Lock, KeyError> {
        if !TTL_RANGE.contains(&ttl) {
            return Err(KeyError::Invalid(
                "the TTL of a lock must be between 100 ms and one day",
            ));
        }
        loop {
            let id = u64::from_be_bytes(quorate_security::random());
            let keys = LockKeys {
                client: self.clone(),
                lock: [name.as_ref(), b"/lock"].concat().into(),
                heartbeat: [name.as_ref(), b"/heartbeat"].concat().into(),
                heartbeat_value: format!("{} {id:016x}", ttl.as_millis()).into(),
                owner: Bytes::copy_from_slice(owner.as_ref()),
                ttl,
            };
            let vacant = keys.wait_until_vacant().await?;
            // If this future is dropped, the task drops its result, which releases the lock.
            let claim = tokio::spawn(keys.claim(vacant));
            match claim.await.map_err(|_| task_ended())? {
                Ok(lock) => match timeout(self.connector.options().deadline, lock.regained()).await
                {
                    Ok(true) => return Ok(lock),
                    Ok(false) => {}
                    Err(_) => return Err(TOO_SLOW),
                },
                // A claim that is stored later without our knowledge expires like any other.
                Err(KeyError::ConditionFailed(_) | KeyError::Unknown(_)) => {}
                Err(error) => return Err(error),
            }
        }
    }
}

impl LockKeys {
    async fn observe(&self) -> Result<Observation, KeyError> {
        let lock = self.client.get(&self.lock).await?;
        let (heartbeat, epoch) = self.client.get_with_epoch(&self.heartbeat).await?;
        Ok(Observation {
            lock,
            heartbeat,
            epoch,
        })
    }

    /// Waits until the lock is free or its owner has been silent for a TTL.
    async fn wait_until_vacant(&self) -> Result<Observation, KeyError> {
        let (mut seen, mut silence) = (self.observe().await?, Duration::ZERO);
        loop {
            let ttl = seen.owners_ttl().unwrap_or(self.ttl);
            // If somebody has deleted only the lock key, its owner may not have noticed yet.
            let is_released = seen.lock.entry.is_none() && seen.heartbeat.entry.is_none();
            if is_released || silence >= ttl {
                return Ok(seen);
            }
            let interval = POLL_MAX.min(ttl / 10);
            sleep(interval).await;
            let current = self.observe().await?;
            // Only the pauses count. While a read waits for the quorum, a heartbeat waits too.
            silence = match current.repeats(&seen) {
                true => silence + interval,
                false => Duration::ZERO,
            };
            seen = current;
        }
    }

    async fn claim(self, seen: Observation) -> Result<Lock, KeyError> {
        let claim = [
            Write::put(&self.lock, &self.owner).only_if(seen.lock.unchanged()),
            self.heartbeat().only_if(seen.heartbeat.unchanged()),
        ];
        let sent = Instant::now();
        let token = match self.write(&claim).await {
            Err(unknown @ KeyError::Unknown(_)) => self.find_own_claim().await?.ok_or(unknown)?,
            result => result?,
        };
        let (renewals, held_until) = watch::channel(self.held_until(sent));
        Ok(Lock {
            keys: self.clone(),
            token,
            held_until,
            runtime: Handle::current(),
            heartbeats: Some(Task::spawn(self.keep(token, sent, renewals))),
        })
    }

    /// Returns the token of this contender's claim, if the lock has that claim and no heartbeat
    /// since.
    async fn find_own_claim(&self) -> Result<Option<Offset>, KeyError> {
        let seen = self.observe().await?;
        let own = seen
            .lock
            .entry
            .zip(seen.heartbeat.entry)
            .filter(|(lock, heartbeat)| {
                heartbeat.value == self.heartbeat_value && heartbeat.offset == lock.offset + 1
            });
        Ok(own.map(|(lock, _)| lock.offset))
    }

    /// Sends heartbeats until the quorum refuses one.
    async fn keep(self, token: Offset, mut sent: Instant, held_until: watch::Sender<Instant>) {
        let heartbeat = [self.heartbeat().only_if(self.fence(token))];
        loop {
            sleep_until(sent + self.ttl / HEARTBEATS).await;
            sent = Instant::now();
            match self.write(&heartbeat).await {
                Ok(_) => _ = held_until.send(self.held_until(sent)),
                Err(KeyError::Unknown(_)) => {}
                Err(error) if error.is_retriable() => {}
                Err(KeyError::Failed(error)) if matches!(*error, ClientError::Runtime(_)) => return,
                Err(error) => return tracing::info!(key = ?self.lock, %error, "lost a lock"),
            }
        }
    }

    async fn release(&self, token: Offset) -> Result<(), KeyError> {
        let release = [
            Write::delete(&self.lock).only_if(Condition::Offset(token)),
            Write::delete(&self.heartbeat),
        ];
        match self.write(&release).await {
            Ok(_) | Err(KeyError::ConditionFailed(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns how long a heartbeat sent at `sent` holds. A tenth is left for differing clock
    /// rates.
    fn held_until(&self, sent: Instant) -> Instant {
        sent + self.ttl * 9 / 10
    }

    fn heartbeat(&self) -> Write {
        Write::put(&self.heartbeat, &self.heartbeat_value)
    }

    fn fence(&self, token: Offset) -> Condition {
        Condition::Other(self.lock.clone(), token)
    }

    async fn write(&self, writes: &[Write]) -> Result<Offset, KeyError> {
        let append = Append::of_writes(writes)?;
        self.client
            .pipelines
            .write(Class::Lock, append, Instant::now())?
            .await
    }
}

impl Lock {
    /// Returns the fencing token. Each later owner of the lock has a higher one.
    #[must_use]
    pub fn token(&self) -> Offset {
        self.token
    }

    /// Returns a condition that holds only until the lock is released or taken by another owner.
    #[must_use]
    pub fn fence(&self) -> Condition {
        self.keys.fence(self.token)
    }

    /// Returns whether a recent heartbeat rules out another owner at this moment.
    #[must_use]
    pub fn is_held(&self) -> bool {
        !self.is_gone() && Instant::now() < *self.held_until.borrow()
    }

    /// Waits until the lock is lost, or may be lost because no heartbeat was acknowledged for
    /// almost a TTL. Stop the work that needs the lock then. This method is cancel safe.
    pub async fn lost(&self) {
        let mut renewals = self.held_until.clone();
        while self.is_held() {
            let until = *renewals.borrow_and_update();
            let _ = timeout_at(until, renewals.changed()).await;
        }
    }

    /// Waits until the quorum has settled the doubt that [`Self::lost`] reported. Returns `true` if
    /// nobody else has had the lock meanwhile, so that the work can continue with the same token.
    /// This method is cancel safe.
    pub async fn regained(&self) -> bool {
        let mut renewals = self.held_until.clone();
        while !self.is_held() {
            if renewals.changed().await.is_err() {
                return false;
            }
        }
        true
    }

    /// Releases the lock, so that a contender need not wait for the TTL.
    ///
    /// # Errors
    /// Fails if the quorum does not take the write. The lock then expires.
    pub async fn release(mut self) -> Result<(), KeyError> {
        let released = self.keys.release(self.token).await;
        self.heartbeats = None;
        released
    }

    fn is_gone(&self) -> bool {
        self.held_until.has_changed().is_err()
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        if self.heartbeats.is_some() && !self.is_gone() {
            let runtime = Handle::try_current().unwrap_or_else(|_| self.runtime.clone());
            let (keys, token) = (self.keys.clone(), self.token);
            runtime.spawn(async move { keys.release(token).await });
        }
    }
}

impl fmt::Debug for Lock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lock")
            .field("key", &self.keys.lock)
            .field("token", &self.token)
            .field("is_held", &self.is_held())
            .finish_non_exhaustive()
    }
}
