//! Shares a followed prefix between tasks, and keeps it current in the background.

use super::follow::{FollowedKeys, UpdateStepper};
use super::key_view::KeyView;
use crate::entries::Entry;
use crate::fetcher::LONG_POLL_MS;
use crate::key_error::KeyError;
use crate::retry::{BACKOFF_MAX, jittered};
use crate::task::{Task, task_dropped_error};
use quorate_types::Offset;
use std::fmt;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::sleep;

/// A local copy of the keys with a prefix that many tasks can read, created by
/// [`FollowedKeys::share`]. Clones share the copy, and a background task updates it until the last
/// one is dropped.
#[derive(Clone)]
pub struct SharedKeys {
    state: watch::Receiver<SharedState>,
    /// The number of updates with changes that [`Self::changed`] has reported.
    seen_change_count: u64,
    _updater: Arc<Task<()>>,
}

struct SharedState {
    view: KeyView,
    /// The number of updates that have had changes.
    change_count: u64,
}

impl FollowedKeys {
    /// Lists the keys, unless that has been done, and then keeps the copy current in the
    /// background.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// let config = client.follow("config/").share().await?;
    /// let for_task = config.clone();
    /// tokio::spawn(async move { println!("{:?}", for_task.get("config/color")) });
    ///
    /// // Read this process's own write, together with another key of the same moment.
    /// let offset = client.put("config/color", "blue").await?;
    /// let view = config.wait_for_offset(offset).await?;
    /// println!("{:?} {:?}", view.get("config/color"), view.get("config/size"));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if the quorum refuses the first read. After a later refusal, the copy is
    /// [cut off](SharedKeys::is_cut_off) until the quorum accepts its reads again.
    pub async fn share(self) -> Result<SharedKeys, KeyError> {
        let (view, source) = self.into_parts().await?;
        let (sender, state) = watch::channel(SharedState {
            view,
            change_count: 0,
        });
        Ok(SharedKeys {
            state,
            seen_change_count: 0,
            _updater: Arc::new(Task::spawn(keep_current(source, sender))),
        })
    }
}

async fn keep_current(mut source: UpdateStepper, sender: watch::Sender<SharedState>) {
    loop {
        match source.next(LONG_POLL_MS).await {
            Ok(update) => sender.send_modify(|state| {
                let changes = update.apply_to(&mut state.view);
                state.change_count += u64::from(!changes.is_empty());
            }),
            // The source has logged the refusal.
            Err(_) => sleep(jittered(BACKOFF_MAX)).await,
        }
    }
}

impl SharedKeys {
    /// Returns the current entry of `key`, which includes the prefix.
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<Entry> {
        self.state.borrow().view.get(key).cloned()
    }

    /// Returns all keys as they are now. Use this to read several keys that belong together. Drop
    /// the view soon, because a change during its lifetime copies the whole map.
    #[must_use]
    pub fn view(&self) -> KeyView {
        self.state.borrow().view.clone()
    }

    /// Returns the offset below which the copy has all changes. It has none from there on.
    #[must_use]
    pub fn position(&self) -> Offset {
        self.state.borrow().view.position()
    }

    /// Returns whether the copy has had no response from a leader for 3 s, and may be out of date.
    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        self.state.borrow().view.is_cut_off()
    }

    /// Waits until keys have changed since this handle's last call, and returns the newest view.
    /// This method is cancel safe.
    ///
    /// # Errors
    /// Fails only if the runtime of the background task has ended.
    pub async fn changed(&mut self) -> Result<KeyView, KeyError> {
        let seen = self.seen_change_count;
        let state = self.state.wait_for(|state| state.change_count > seen).await;
        let state = state.map_err(|_| task_dropped_error())?;
        self.seen_change_count = state.change_count;
        Ok(state.view.clone())
    }

    /// Waits until the copy reflects the write that has returned `offset`, and returns the newest
    /// view. This method is cancel safe.
    ///
    /// # Errors
    /// See [`Self::changed`].
    pub async fn wait_for_offset(&self, offset: Offset) -> Result<KeyView, KeyError> {
        let mut state = self.state.clone();
        let state = state.wait_for(|state| state.view.position() > offset).await;
        Ok(state.map_err(|_| task_dropped_error())?.view.clone())
    }
}

impl fmt::Debug for SharedKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let view = self.view();
        let pairs = view.entries().map(|entry| (&entry.key, &entry.value));
        f.debug_map().entries(pairs).finish()
    }
}
