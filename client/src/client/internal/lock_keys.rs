//! Recognizes the keys of locks, which a copy of an application's keys must leave out.

use crate::lock::{HEARTBEAT_SUFFIX, LOCK_SUFFIX, QUEUE_SUFFIX, heartbeat_ttl};
use crate::{Client, Entry, KeyError};

impl Client {
    /// Returns whether `entry` is one of the keys of a lock, and not an application's key with a
    /// similar name.
    pub async fn is_key_of_lock(&self, entry: &Entry) -> Result<bool, KeyError> {
        if let Some(name) = entry.key.strip_suffix(LOCK_SUFFIX) {
            let heartbeat = self.get([name, HEARTBEAT_SUFFIX].concat()).await?.entry;
            return Ok(heartbeat.is_some_and(|found| heartbeat_ttl(&found.value).is_some()));
        }
        if let Some(name) = entry.key.strip_suffix(HEARTBEAT_SUFFIX) {
            let has_lock = self
                .get([name, LOCK_SUFFIX].concat())
                .await?
                .entry
                .is_some();
            return Ok(has_lock && heartbeat_ttl(&entry.value).is_some());
        }
        let mut components = entry.key.split(|byte| *byte == b'/').skip(1);
        Ok(components.any(|component| component == &QUEUE_SUFFIX[1..]))
    }
}
