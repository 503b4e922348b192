//! Keeps a local copy of the keys with a prefix, by listing and then watching them.

use super::Client;
use crate::cursor::Cursor;
use crate::entries::{Change, Entry, Listing};
use crate::key_error::KeyError;
use crate::pipeline::ReadClass;
use crate::resumable::{Resumable, Retries};
use crate::retry::BACKOFF_MIN;
use bytes::Bytes;
use quorate_raft::Offset;
use std::collections::BTreeMap;
use std::fmt;
use std::future::poll_fn;
use tokio::time::sleep;

/// A local copy of the keys with a prefix, created by [`Client::follow`]. The copy changes only
/// when [`Self::next`] returns.
#[must_use]
pub struct FollowedKeys {
    entries: BTreeMap<Bytes, Entry>,
    has_listed: bool,
    source: Resumable<Source, Result<Update, KeyError>>,
}

impl Client {
    /// Follows the keys with `prefix`: their current values, and then their changes.
    pub fn follow(&self, prefix: impl AsRef<[u8]>) -> FollowedKeys {
        let source = Source {
            client: self.clone(),
            prefix: prefix.as_ref().to_vec(),
            cursor: None,
            retries: Retries::default(),
        };
        FollowedKeys {
            entries: BTreeMap::new(),
            has_listed: false,
            source: Resumable::new(source),
        }
    }
}

impl FollowedKeys {
    /// Returns all current values at first, even if there are none. Each later call waits for the
    /// next changes, and never splits an atomic write. This method is cancel safe.
    ///
    /// If the log no longer has all changes, the keys are listed again, and the differences are
    /// returned. A key that was deleted meanwhile then has the last offset before that list.
    ///
    /// # Errors
    /// Fails if the quorum refuses the first read, or later ones for a whole deadline. The next
    /// call continues without a gap. An outage is not an error, however long it lasts.
    pub async fn next(&mut self) -> Result<Vec<Change>, KeyError> {
        loop {
            let step = |mut source: Source| async move {
                let update = source.next().await;
                (source, update)
            };
            let changes = match self.source.resume_or_start(step).await? {
                Update::Listed(listing) => self.differences(listing),
                Update::Changed(changes) => changes,
            };
            if !changes.is_empty() || !self.has_listed {
                self.has_listed = true;
                self.apply(&changes);
                return Ok(changes);
            }
        }
    }

    /// Returns the entry of `key`, which includes the prefix.
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&Entry> {
        self.entries.get(key.as_ref())
    }

    /// Returns all entries, sorted bytewise by key.
    pub fn entries(&self) -> impl ExactSizeIterator<Item = &Entry> {
        self.entries.values()
    }

    /// Returns the changes that turn the copy into `listing`, in the order of their offsets.
    fn differences(&self, listing: Listing) -> Vec<Change> {
        let mut changes = Vec::new();
        for key in self.entries.keys() {
            let listed = listing.entries.binary_search_by(|entry| entry.key.cmp(key));
            if listed.is_err() {
                changes.push(Change {
                    key: key.clone(),
                    value: None,
                    offset: Offset(listing.end.0 - 1),
                });
            }
        }
        for entry in listing.entries {
            if self.get(&entry.key) != Some(&entry) {
                changes.push(Change {
                    key: entry.key,
                    value: Some(entry.value),
                    offset: entry.offset,
                });
            }
        }
        changes.sort_by_key(|change| change.offset);
        changes
    }

    fn apply(&mut self, changes: &[Change]) {
        for Change { key, value, offset } in changes.iter().cloned() {
            match value {
                Some(value) => self
                    .entries
                    .insert(key.clone(), Entry { key, value, offset }),
                None => self.entries.remove(&key),
            };
        }
    }
}

impl fmt::Debug for FollowedKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs = self.entries().map(|entry| (&entry.key, &entry.value));
        f.debug_map().entries(pairs).finish()
    }
}

enum Update {
    Listed(Listing),
    Changed(Vec<Change>),
}

struct Source {
    client: Client,
    prefix: Vec<u8>,
    /// The position of the watch, or `None` if the keys must be listed.
    cursor: Option<Cursor>,
    retries: Retries,
}

impl Source {
    async fn next(&mut self) -> Result<Update, KeyError> {
        loop {
            match self.list_or_watch().await {
                Ok(update) => {
                    self.retries.on_success();
                    return Ok(update);
                }
                Err(KeyError::ListAgain(_)) => {
                    self.cursor = None;
                    sleep(BACKOFF_MIN).await;
                }
                Err(error) => {
                    let deadline = self.client.connector.options().deadline;
                    self.retries.back_off(error, deadline).await?;
                    // A quiet watch would not show that a refusal has passed.
                    if self.retries.is_refused() {
                        self.cursor = None;
                    }
                }
            }
        }
    }

    async fn list_or_watch(&mut self) -> Result<Update, KeyError> {
        if let Some(cursor) = &mut self.cursor {
            let changes = poll_fn(|cx| cursor.poll_changes(cx, &self.client.connector)).await?;
            return Ok(Update::Changed(changes));
        }
        let listing = self
            .client
            .list_once(&self.prefix, ReadClass::Urgent)
            .await?;
        self.cursor = Some(Cursor::of_keys(&self.prefix, listing.end, Offset(0)));
        Ok(Update::Listed(listing))
    }
}
