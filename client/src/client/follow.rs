//! Keeps a local copy of the keys with a prefix, by listing and then watching them.
//!
//! The copy always equals the log at one offset. A list has that property, and so do the whole
//! batches of a watch. The compacted part of the log does not, because its batches have lost their
//! overwritten records. A follower that falls behind into that part therefore collects the changes
//! until its cursor is consistent again (`consistency`), and then applies them together. It lists
//! again only if the log cannot tell all differences.

use super::Client;
use super::key_view::KeyView;
use super::list::ListOptions;
use crate::connector::Connector;
use crate::cursor::LogCursor;
use crate::entries::{Change, Entry, Listing};
use crate::fetcher::LONG_POLL_MS;
use crate::key_error::KeyError;
use crate::pipeline::ReadPriority;
use crate::resumable::{CancelSafeStepper, FollowRetryState};
use crate::retry::{BACKOFF_MAX, jittered};
use bytes::Bytes;
use quorate_types::Offset;
use std::collections::HashMap;
use std::fmt;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// A local copy of the keys with a prefix, created by [`Client::follow`]. The copy changes only
/// when [`Self::next`] returns. [`Self::share`] keeps it current in the background instead.
#[must_use]
pub struct FollowedKeys {
    view: KeyView,
    has_initial_listing: bool,
    update_source: UpdateStepper,
}

impl Client {
    /// Follows the keys with `prefix`: their current values, and then their changes. Each state of
    /// the copy is one that the log has had.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// let mut config = client.follow("config/");
    /// loop {
    ///     config.next().await?;
    ///     println!("{:?}", config.get("config/color"));
    /// }
    /// # }
    /// ```
    pub fn follow(&self, prefix: impl AsRef<[u8]>) -> FollowedKeys {
        self.follow_with_seed(prefix.as_ref(), self.connector.new_replica_seed())
    }

    /// Follows the keys with `prefix`, at the leader if there is no `replica_seed`.
    pub(super) fn follow_with_seed(
        &self,
        prefix: &[u8],
        replica_seed: Option<u64>,
    ) -> FollowedKeys {
        let source = UpdateSource {
            client: self.clone(),
            prefix: prefix.to_vec(),
            replica_seed,
            watch: None,
            retry_state: FollowRetryState::default(),
        };
        FollowedKeys {
            view: KeyView::new(),
            has_initial_listing: false,
            update_source: UpdateStepper(CancelSafeStepper::new(source)),
        }
    }
}

impl FollowedKeys {
    /// Returns all current values at first, even if there are none. Each later call waits for the
    /// next changes, and never splits an atomic write. This method is cancel safe.
    ///
    /// If the copy has fallen behind a compaction, the call returns the newest change of each key.
    /// If the log no longer has those either, the keys are listed again, and the differences are
    /// returned. A key that was deleted meanwhile then has the last offset before that list.
    ///
    /// # Errors
    /// Fails if the quorum refuses the first read, or later ones for a whole deadline. The next
    /// call continues without a gap. An outage is not an error, however long it lasts.
    pub async fn next(&mut self) -> Result<Vec<Change>, KeyError> {
        loop {
            let changes = self.next_response(LONG_POLL_MS).await?;
            if !changes.is_empty() || !self.has_initial_listing {
                self.has_initial_listing = true;
                return Ok(changes);
            }
        }
    }

    /// Applies one response, for which the node may wait `wait_ms`, and returns its changes.
    pub(super) async fn next_response(&mut self, wait_ms: i32) -> Result<Vec<Change>, KeyError> {
        let update = self.update_source.next(wait_ms).await?;
        Ok(update.apply_to(&mut self.view))
    }

    /// Returns the entry of `key`, which includes the prefix.
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&Entry> {
        self.view.get(key)
    }

    /// Returns all entries, sorted bytewise by key.
    pub fn entries(&self) -> impl ExactSizeIterator<Item = &Entry> {
        self.view.entries()
    }

    /// Returns the offset below which the copy has all changes. It has none from there on.
    #[must_use]
    pub fn position(&self) -> Offset {
        self.view.position()
    }

    /// Returns whether the copy has had no response from a leader for 3 s, not even through a
    /// replica. That is also the case if nobody has called [`Self::next`] for so long.
    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        self.view.is_cut_off()
    }

    /// Separates the copy from the source of its updates, after the first list.
    pub(super) async fn into_parts(mut self) -> Result<(KeyView, UpdateStepper), KeyError> {
        if !self.has_initial_listing {
            self.next().await?;
        }
        Ok((self.view, self.update_source))
    }
}

impl fmt::Debug for FollowedKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs = self.entries().map(|entry| (&entry.key, &entry.value));
        f.debug_map().entries(pairs).finish()
    }
}

/// The result of one response, which may have no changes.
pub(super) struct KeyUpdate {
    content: UpdateContent,
    position: Offset,
    /// The time by which the responding node was behind the leader.
    replica_lag: Duration,
}

enum UpdateContent {
    Listed(Listing),
    Changed(Vec<Change>),
    /// The newest change of each key that has changed, in log order.
    Merged(Vec<Change>),
}

impl KeyUpdate {
    /// Updates `view`, and returns the changes that this has made.
    pub(super) fn apply_to(self, view: &mut KeyView) -> Vec<Change> {
        let changes = match self.content {
            UpdateContent::Listed(listing) => view.diff_against_listing(listing),
            UpdateContent::Changed(changes) => changes,
            UpdateContent::Merged(mut changes) => {
                changes.retain(|change| change.value.is_some() || view.get(&change.key).is_some());
                changes
            }
        };
        view.apply(&changes, self.position, self.replica_lag);
        changes
    }
}

/// An [`UpdateSource`] whose calls can be cancelled.
pub(super) struct UpdateStepper(CancelSafeStepper<UpdateSource, Result<KeyUpdate, KeyError>>);

impl UpdateStepper {
    /// Continues a cancelled call, or lets the node wait up to `wait_ms` for changes.
    pub(super) async fn next(&mut self, wait_ms: i32) -> Result<KeyUpdate, KeyError> {
        let step = |mut source: UpdateSource| async move {
            if let Some(watch) = &mut source.watch {
                watch.cursor.next_fetch.max_wait_ms = wait_ms;
            }
            let update = source.next().await;
            (source, update)
        };
        self.0.resume_or_start(step).await
    }
}

struct UpdateSource {
    client: Client,
    prefix: Vec<u8>,
    replica_seed: Option<u64>,
    /// The watch that continues the last list, or `None` if the keys must be listed.
    watch: Option<ConsistentWatch>,
    retry_state: FollowRetryState,
}

/// A watch that holds changes back until they lead to a state that the log has had.
struct ConsistentWatch {
    cursor: LogCursor,
    held_changes: HashMap<Bytes, Change>,
}

impl ConsistentWatch {
    async fn next(&mut self, connector: &Arc<Connector>) -> Result<KeyUpdate, KeyError> {
        let Self {
            cursor,
            held_changes,
        } = self;
        let content = loop {
            cursor.aim_at_consistency();
            poll_fn(|cx| cursor.poll_fetch(cx, connector)).await?;
            let changes = cursor.decode_changes()?;
            if cursor.is_consistent() && held_changes.is_empty() {
                break UpdateContent::Changed(changes);
            }
            held_changes.extend(changes.into_iter().map(|one| (one.key.clone(), one)));
            if cursor.is_consistent() {
                let mut changes = Vec::from_iter(std::mem::take(held_changes).into_values());
                changes.sort_unstable_by_key(|change| change.offset);
                break UpdateContent::Merged(changes);
            }
        };
        Ok(KeyUpdate {
            content,
            position: cursor.position(),
            replica_lag: cursor.replica_lag(),
        })
    }
}

impl UpdateSource {
    async fn next(&mut self) -> Result<KeyUpdate, KeyError> {
        loop {
            match self.list_or_watch().await {
                Ok(update) => {
                    self.retry_state.on_success();
                    return Ok(update);
                }
                Err(KeyError::ListAgain(offset)) => {
                    tracing::info!(%offset, "the log lacks changes of a prefix: listing it again");
                    self.watch = None;
                    // The cause usually hits all followers at once.
                    sleep(jittered(BACKOFF_MAX / 2)).await;
                }
                Err(error) => {
                    let deadline = self.client.connector.options().deadline;
                    self.retry_state.back_off(error, deadline).await?;
                    // A quiet watch would not show that a refusal has passed.
                    if self.retry_state.is_being_rejected() {
                        self.watch = None;
                    }
                }
            }
        }
    }

    async fn list_or_watch(&mut self) -> Result<KeyUpdate, KeyError> {
        if let Some(watch) = &mut self.watch {
            return watch.next(&self.client.connector).await;
        }
        let (options, class) = (ListOptions::new(), ReadPriority::Urgent);
        let list = (self.client).list_once(&self.prefix, &options, class, self.replica_seed);
        let (listing, mut cursor) = list.await?;
        cursor.continue_after_list(listing.end);
        let replica_lag = cursor.replica_lag();
        self.watch = Some(ConsistentWatch {
            cursor,
            held_changes: HashMap::new(),
        });
        Ok(KeyUpdate {
            position: listing.end,
            content: UpdateContent::Listed(listing),
            replica_lag,
        })
    }
}
