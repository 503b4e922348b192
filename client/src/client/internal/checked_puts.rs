//! Keeps a put by hand from replacing a key of a lock.
//!
//! Only keys with the names of a lock's keys are checked, so other puts cost no read. A caller who
//! may not read them passes.

use super::lock_keys::{default_if_unreadable, lock_of_waiter};
use crate::lock::{HEARTBEAT_SUFFIX, LOCK_SUFFIX, QUEUE_SUFFIX, is_heartbeat, parse_queue};
use crate::task::run_concurrently;
use crate::{Client, Condition, KeyError, Offset, Write};
use std::collections::{BTreeMap, BTreeSet};

/// The attempts after which a key that keeps changing, and that no check has found in a lock,
/// counts as one that several programs write.
const CONFLICTS_MAX: u32 = 3;

/// Returns the name of the lock that would have `key`.
fn lock_name(key: &[u8]) -> Option<&[u8]> {
    let suffixes = [LOCK_SUFFIX, HEARTBEAT_SUFFIX, QUEUE_SUFFIX];
    let name = suffixes.iter().find_map(|it| key.strip_suffix(*it));
    name.or_else(|| lock_of_waiter(key))
}

fn conflict_error(key: &[u8], name: &[u8]) -> KeyError {
    let quote = |key: &[u8]| format!("{:?}", String::from_utf8_lossy(key));
    let in_the_way = [LOCK_SUFFIX, HEARTBEAT_SUFFIX].map(|it| [name, it].concat());
    let in_the_way = BTreeSet::from_iter(in_the_way.iter().map(Vec::as_slice).chain([key]));
    let in_the_way = Vec::from_iter(in_the_way.into_iter().map(quote)).join(" and ");
    KeyError::LockConflict {
        key: key.to_vec().into(),
        message: format!(
            "nothing was stored, because {} is a key of the lock or registration {}, which a put \
             would break. Choose another key. If the lock is no longer in use, first delete \
             {in_the_way}",
            quote(key),
            quote(name)
        ),
    }
}

impl Client {
    /// Returns whether the lock `name` has a claim that no other data has replaced.
    async fn has_claim(&self, name: &[u8]) -> Result<bool, KeyError> {
        let heartbeat = self.get([name, HEARTBEAT_SUFFIX].concat()).await?.entry;
        let Some(heartbeat) = heartbeat.filter(|it| is_heartbeat(&it.value)) else {
            return Ok(false);
        };
        match self.get([name, LOCK_SUFFIX].concat()).await?.entry {
            // The lock may have changed hands between the two reads.
            Some(owner) if owner.offset > heartbeat.offset => self.is_key_of_lock(&owner).await,
            _ => Ok(true),
        }
    }

    /// Fails if `key` belongs to the lock `name`. Otherwise, returns the condition that no lock has
    /// written the key since.
    async fn check_put(&self, key: &[u8], name: &[u8]) -> Result<Option<Condition>, KeyError> {
        let found = self.get(key).await?;
        let has_heartbeat = found.entry.iter().any(|it| is_heartbeat(&it.value));
        let has_queue = (found.entry.iter()).any(|it| parse_queue(&it.value).is_some());
        let is_of_lock = if lock_of_waiter(key).is_some() {
            has_heartbeat
        } else if key.ends_with(QUEUE_SUFFIX) && has_queue {
            true
        } else if key.ends_with(HEARTBEAT_SUFFIX) && !has_heartbeat {
            false
        } else {
            default_if_unreadable(self.has_claim(name).await)?
        };
        if is_of_lock {
            return Err(conflict_error(key, name));
        }
        Ok(Some(found.unchanged()))
    }

    /// Checks all puts, and returns the conditions that keep the checks true, by key.
    async fn check_puts<'a>(
        &self,
        writes: &'a [Write],
    ) -> Result<BTreeMap<&'a [u8], Condition>, KeyError> {
        let puts = writes.iter().filter(|write| !write.is_delete());
        let named =
            BTreeMap::from_iter(puts.filter_map(|it| Some((&*it.key, lock_name(&it.key)?))));
        let checks = Vec::from_iter(named.iter().map(|(key, name)| {
            let (client, key, name) = (self.clone(), key.to_vec(), name.to_vec());
            async move { default_if_unreadable(Box::pin(client.check_put(&key, &name)).await) }
        }));
        let conditions = run_concurrently(checks).await?;
        let pairs = named.into_keys().zip(conditions);
        Ok(pairs.filter_map(|(key, it)| Some((key, it?))).collect())
    }

    /// Reads whether one of `writes` would replace a key of a lock, and stores nothing.
    ///
    /// # Errors
    /// Fails with [`KeyError::LockConflict`] if one would. Also see [`Self::get`].
    pub async fn refuse_puts_to_locks(&self, writes: &[Write]) -> Result<(), KeyError> {
        self.check_puts(writes).await.map(drop)
    }

    /// Stores `writes` like [`Self::write`], unless one of them would replace a key of a lock.
    ///
    /// # Errors
    /// See [`Self::refuse_puts_to_locks`] and [`Self::write`].
    pub async fn write_unless_key_of_lock(&self, writes: &[Write]) -> Result<Offset, KeyError> {
        if writes.iter().any(|write| lock_name(&write.key).is_some()) {
            Box::pin(self.check_and_write(writes)).await
        } else {
            self.write(writes).await
        }
    }

    async fn check_and_write(&self, writes: &[Write]) -> Result<Offset, KeyError> {
        let mut conflicts = 0;
        loop {
            let mut conditions = self.check_puts(writes).await?;
            conditions.retain(|_, it| conflicts < CONFLICTS_MAX || *it == Condition::Absent);
            let (mut guarded, mut guarded_records) = (writes.to_vec(), BTreeSet::new());
            for (record, write) in (0..).zip(&mut guarded) {
                // A condition sees the earlier records of its batch, so only a key's first has it.
                if let Some(condition) = conditions.remove(&*write.key)
                    && !write.has_condition_on_own_key()
                {
                    guarded_records.insert((record, condition.name()));
                    write.conditions.push((condition.name(), condition.value()));
                }
            }
            match self.write(&guarded).await {
                Err(KeyError::ConditionFailed(failed))
                    if guarded_records.contains(&(failed.record, failed.name)) =>
                {
                    conflicts += 1;
                }
                // A quorum that refuses conditions has no locks to protect.
                Err(error) if error.is_policy_violation() && !guarded_records.is_empty() => {
                    return self.write(writes).await;
                }
                result => return result,
            }
        }
    }
}

impl Write {
    fn has_condition_on_own_key(&self) -> bool {
        let names = [Condition::Absent, Condition::Offset(Offset(0))].map(|it| it.name());
        self.conditions.iter().any(|(name, _)| names.contains(name))
    }
}
