//! Keeps a put by hand from replacing a key of a lock, or from passing for one.
//!
//! Only keys with the names of a lock's keys are checked, so other puts cost no read. A caller who
//! cannot read them passes. The write is conditional on what the check has read.

use super::lock_keys::{belongs_to_lock, default_if_unreadable, find_entry, lock_of_waiter};
use crate::lock::{HEARTBEAT_SUFFIX, LOCK_SUFFIX, QUEUE_SUFFIX, is_heartbeat};
use crate::task::run_concurrently;
use crate::{Client, Condition, Entry, KeyError, ListOptions, Lookup, Offset, Write};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;

/// The attempts after which a key that keeps changing, and that no check has found in a lock,
/// counts as one that several programs write.
const CONFLICTS_MAX: u32 = 3;

/// The number of keys from which a list is cheaper than a read of each, which searches its batch.
const LISTED_KEYS_MIN: usize = 1_000;

const PAGE_BYTES_MAX: usize = 4 << 20;

/// The keys that have passed a check, each with the condition that no lock has written it since.
#[derive(Default)]
pub struct CheckedKeys(BTreeMap<Vec<u8>, Condition>);

/// The keys that remain to be checked, each with the name of the lock that would have it.
type UncheckedKeys<'a> = BTreeMap<&'a [u8], &'a [u8]>;

/// Returns the name of the lock that would have `key`.
fn lock_name(key: &[u8]) -> Option<&[u8]> {
    let suffixes = [LOCK_SUFFIX, HEARTBEAT_SUFFIX, QUEUE_SUFFIX];
    let name = suffixes.iter().find_map(|it| key.strip_suffix(*it));
    name.or_else(|| lock_of_waiter(key))
}

/// Returns whether `value` is the heartbeat or the queue that a lock would store in `key`.
fn has_lock_format(key: &[u8], value: &[u8]) -> bool {
    belongs_to_lock(key, |other| (other == key).then_some((value, None)))
}

fn quote(key: &[u8]) -> String {
    format!("{:?}", String::from_utf8_lossy(key))
}

fn key_of_lock_error(key: &[u8], name: &[u8]) -> KeyError {
    let claim_keys = [LOCK_SUFFIX, HEARTBEAT_SUFFIX].map(|it| [name, it].concat());
    let in_the_way = BTreeSet::from_iter(claim_keys.iter().map(Vec::as_slice).chain([key]));
    KeyError::LockConflict {
        key: key.to_vec().into(),
        message: format!(
            "nothing was stored, because {} is a key of the lock or registration {}, which a put \
             would break. Choose another key. If the lock is no longer in use, first delete {}",
            quote(key),
            quote(name),
            Vec::from_iter(in_the_way.into_iter().map(quote)).join(" and ")
        ),
    }
}

fn lock_format_error(key: &[u8]) -> KeyError {
    KeyError::LockConflict {
        key: key.to_vec().into(),
        message: format!(
            "nothing was stored, because {} and its value have the form of a lock's own record, \
             which a lock may replace or delete. Choose another key, or change the value",
            quote(key)
        ),
    }
}

impl Client {
    /// Checks that none of `writes` would replace a key of a lock, or look like one.
    ///
    /// # Errors
    /// Fails with [`KeyError::LockConflict`] if one would. Also see [`Self::get`].
    pub async fn check_puts(&self, writes: &[Write]) -> Result<CheckedKeys, KeyError> {
        let mut unchecked = UncheckedKeys::new();
        for Write { key, value, .. } in writes {
            if let Some((name, value)) = lock_name(key).zip(value.as_ref()) {
                if has_lock_format(key, value) {
                    return Err(lock_format_error(key));
                }
                unchecked.insert(key, name);
            }
        }
        let mut checked = CheckedKeys::default();
        while unchecked.len() >= LISTED_KEYS_MIN {
            let passed = self.check_page(&mut unchecked, &mut checked).await;
            // The keys are too far apart for further pages.
            if default_if_unreadable(passed)? < LISTED_KEYS_MIN {
                break;
            }
        }
        let checks = Vec::from_iter(unchecked.iter().map(|(key, name)| {
            let (client, key, name) = (self.clone(), key.to_vec(), name.to_vec());
            async move {
                let found = Box::pin(client.check_key(&key, &name)).await;
                default_if_unreadable(found.map(Some))
            }
        }));
        let mut entries = Vec::new();
        for (key, found) in unchecked.into_keys().zip(run_concurrently(checks).await?) {
            if let Some(found) = found {
                checked.0.insert(key.to_vec(), found.unchanged());
                entries.extend(found.entry);
            }
        }
        // An owner whose heartbeat was deleted has passed so far.
        let owners = self.find_locks_without_heartbeat(&entries).await?;
        if let Some(key) = owners.first()
            && let Some(name) = lock_name(key)
        {
            return Err(key_of_lock_error(key, name));
        }
        Ok(checked)
    }

    /// Lists one page, and moves the keys that it shows to have no lock to `checked`. Returns their
    /// number.
    async fn check_page(
        &self,
        unchecked: &mut UncheckedKeys<'_>,
        checked: &mut CheckedKeys,
    ) -> Result<usize, KeyError> {
        let names = || unchecked.values().copied();
        let (first, last) = names().min().zip(names().max()).expect("there are keys");
        let shared_bytes = first.iter().zip(last).take_while(|(a, b)| a == b).count();
        let options = ListOptions::new().after(first).bytes_max(PAGE_BYTES_MAX);
        let page = self.list_with(&first[..shared_bytes], &options).await?;
        let page_end = page.entries.last().filter(|_| page.has_more);
        let owners = self.find_locks_without_heartbeat(&page.entries).await?;
        let is_known_as_data = |key: &[u8]| {
            let entry = find_entry(&page.entries, key);
            page_end.is_none_or(|end| *key <= *end.key)
                && !owners.contains(&key)
                && entry.is_none_or(|entry| !has_lock_format(key, &entry.value))
        };
        let count_before = unchecked.len();
        unchecked.retain(|key, name| {
            let has_passed =
                is_known_as_data(key) && is_known_as_data(&[name, HEARTBEAT_SUFFIX].concat());
            if has_passed {
                let entry = find_entry(&page.entries, key);
                let unchanged = entry.map_or(Condition::Absent, Entry::unchanged);
                checked.0.insert(key.to_vec(), unchanged);
            }
            !has_passed
        });
        Ok(count_before - unchecked.len())
    }

    /// Reads `key`, and fails if it belongs to the lock `name`.
    async fn check_key(&self, key: &[u8], name: &[u8]) -> Result<Lookup, KeyError> {
        let found = self.get(key).await?;
        let is_needed_by_claim = key.ends_with(LOCK_SUFFIX) || key.ends_with(QUEUE_SUFFIX);
        if (found.entry.iter()).any(|entry| has_lock_format(key, &entry.value))
            || is_needed_by_claim && default_if_unreadable(self.has_claim(name).await)?
        {
            return Err(key_of_lock_error(key, name));
        }
        Ok(found)
    }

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

    /// Stores `writes` like [`Self::write`], if they pass [`Self::check_puts`].
    ///
    /// # Errors
    /// See those two methods.
    pub async fn write_unless_key_of_lock(&self, writes: &[Write]) -> Result<Offset, KeyError> {
        if writes.iter().all(|write| lock_name(&write.key).is_none()) {
            return self.write(writes).await;
        }
        // The type is erased, because a caller's future would otherwise be nested too deeply.
        let write: Pin<Box<dyn Future<Output = _> + Send>> = Box::pin(async {
            let checked = self.check_puts(writes).await?;
            self.write_checked(writes, &checked).await
        });
        write.await
    }

    /// Stores `writes`, whose keys are among the `checked` ones. Checks them again if one of them
    /// has changed since.
    ///
    /// # Errors
    /// See [`Self::check_puts`] and [`Self::write`].
    pub async fn write_checked(
        &self,
        writes: &[Write],
        checked: &CheckedKeys,
    ) -> Result<Offset, KeyError> {
        let (mut guarded, mut added) = checked.add_conditions(writes);
        let mut conflicts = 0;
        loop {
            match self.write(&guarded).await {
                Err(KeyError::ConditionFailed(failed))
                    if added.contains(&(failed.record, failed.name)) => {}
                // A setting or a limit may refuse only the added conditions.
                Err(error @ (KeyError::Failed(_) | KeyError::Invalid(_)))
                    if !error.is_retriable() && !added.is_empty() =>
                {
                    return self.write(writes).await;
                }
                result => return result,
            }
            conflicts += 1;
            let mut checked = self.check_puts(writes).await?;
            if conflicts >= CONFLICTS_MAX {
                (checked.0).retain(|_, condition| *condition == Condition::Absent);
            }
            (guarded, added) = checked.add_conditions(writes);
        }
    }
}

impl CheckedKeys {
    /// Returns `writes` with the conditions, and the record and the name of each added one.
    fn add_conditions(&self, writes: &[Write]) -> (Vec<Write>, BTreeSet<(u32, &'static str)>) {
        let on_own_key = [Condition::Absent, Condition::Offset(Offset(0))].map(|it| it.name());
        let (mut guarded, mut added) = (writes.to_vec(), BTreeSet::new());
        // A condition sees the earlier records of its batch, so only a key's first one gets it.
        let mut seen_keys = BTreeSet::new();
        for (record, write) in (0..).zip(&mut guarded) {
            if let Some((key, condition)) = self.0.get_key_value(&write.key)
                && seen_keys.insert(key)
                && !(write.conditions.iter()).any(|(name, _)| on_own_key.contains(name))
            {
                added.insert((record, condition.name()));
                write.conditions.push((condition.name(), condition.value()));
            }
        }
        (guarded, added)
    }
}
