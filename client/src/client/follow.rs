//! Keeps a local copy of the keys with a prefix, by listing and then watching them.

use super::Client;
use crate::cursor::LogCursor;
use crate::entries::{Change, Entry, Listing};
use crate::key_error::KeyError;
use crate::pipeline::ReadPriority;
use crate::resumable::{CancelSafeStepper, FollowRetryState};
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
    has_initial_listing: bool,
    update_source: CancelSafeStepper<UpdateSource, Result<KeyUpdate, KeyError>>,
}

impl Client {
    /// Follows the keys with `prefix`: their current values, and then their changes.
    pub fn follow(&self, prefix: impl AsRef<[u8]>) -> FollowedKeys {
        let source = UpdateSource {
            client: self.clone(),
            prefix: prefix.as_ref().to_vec(),
            watch_cursor: None,
            retry_state: FollowRetryState::default(),
        };
        FollowedKeys {
            entries: BTreeMap::new(),
            has_initial_listing: false,
            update_source: CancelSafeStepper::new(source),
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
            let step = |mut source: UpdateSource| async move {
                let update = source.next().await;
                (source, update)
            };
            let changes = match self.update_source.resume_or_start(step).await? {
                KeyUpdate::Listed(listing) => self.diff_against_listing(listing),
                KeyUpdate::Changed(changes) => changes,
            };
            if !changes.is_empty() || !self.has_initial_listing {
                self.has_initial_listing = true;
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
    fn diff_against_listing(&self, listing: Listing) -> Vec<Change> {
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

enum KeyUpdate {
    Listed(Listing),
    Changed(Vec<Change>),
}

struct UpdateSource {
    client: Client,
    prefix: Vec<u8>,
    /// The position of the watch, or `None` if the keys must be listed.
    watch_cursor: Option<LogCursor>,
    retry_state: FollowRetryState,
}

impl UpdateSource {
    async fn next(&mut self) -> Result<KeyUpdate, KeyError> {
        loop {
            match self.list_or_watch().await {
                Ok(update) => {
                    self.retry_state.on_success();
                    return Ok(update);
                }
                Err(KeyError::ListAgain(_)) => {
                    self.watch_cursor = None;
                    sleep(BACKOFF_MIN).await;
                }
                Err(error) => {
                    let deadline = self.client.connector.options().deadline;
                    self.retry_state.back_off(error, deadline).await?;
                    // A quiet watch would not show that a refusal has passed.
                    if self.retry_state.is_being_rejected() {
                        self.watch_cursor = None;
                    }
                }
            }
        }
    }

    async fn list_or_watch(&mut self) -> Result<KeyUpdate, KeyError> {
        if let Some(cursor) = &mut self.watch_cursor {
            let changes = poll_fn(|cx| cursor.poll_changes(cx, &self.client.connector)).await?;
            return Ok(KeyUpdate::Changed(changes));
        }
        let listing = self
            .client
            .list_once(&self.prefix, ReadPriority::Urgent)
            .await?;
        self.watch_cursor = Some(LogCursor::for_key_prefix(
            &self.prefix,
            listing.end,
            Offset(0),
        ));
        Ok(KeyUpdate::Listed(listing))
    }
}
