//! Recognizes the keys of locks, which a copy of an application's keys must leave out.

use crate::lock::{HEARTBEAT_SUFFIX, LOCK_SUFFIX, QUEUE_SUFFIX, heartbeat_ttl};
use crate::{Client, Entry, KeyError};

/// Returns the lock's other key, if `key` has the name of a lock's owner or of its heartbeat.
fn partner_key(key: &[u8]) -> Option<Vec<u8>> {
    let replace = |suffix, other| Some([key.strip_suffix(suffix)?, other].concat());
    replace(LOCK_SUFFIX, HEARTBEAT_SUFFIX).or_else(|| replace(HEARTBEAT_SUFFIX, LOCK_SUFFIX))
}

/// Returns whether `key` is one of the keys of a lock, and not an application's key with a similar
/// name. `value_of` returns the values of the keys beside it.
pub fn belongs_to_lock<'a>(key: &[u8], value_of: impl Fn(&[u8]) -> Option<&'a [u8]>) -> bool {
    let Some(partner) = partner_key(key) else {
        let mut components = key.split(|byte| *byte == b'/').skip(1);
        return components.any(|component| component == &QUEUE_SUFFIX[1..]);
    };
    let heartbeat = if key.ends_with(LOCK_SUFFIX) {
        &partner
    } else {
        key
    };
    value_of(&partner).is_some() && value_of(heartbeat).and_then(heartbeat_ttl).is_some()
}

impl Client {
    /// Works like [`belongs_to_lock`], for an entry of this quorum.
    ///
    /// # Errors
    /// See [`Self::get`].
    pub async fn is_key_of_lock(&self, entry: &Entry) -> Result<bool, KeyError> {
        let partner = match partner_key(&entry.key) {
            Some(key) => self.get(key).await?.entry,
            None => None,
        };
        let known = || partner.iter().chain([entry]);
        let value_of = |key: &[u8]| known().find(|it| it.key == key).map(|it| &*it.value);
        Ok(belongs_to_lock(&entry.key, value_of))
    }
}
