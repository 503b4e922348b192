//! Checks that a watch delivers each acknowledged write once, and in order.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

/// The identity of a change to a key, used to match a write with its watch event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KeyChange {
    pub(super) revision: i64,
    /// A hash of the key, and of whether it was deleted.
    key_hash: u64,
}

impl KeyChange {
    pub(super) fn new(revision: i64, key: &[u8], is_delete: bool) -> Self {
        let mut hasher = DefaultHasher::new();
        (key, is_delete).hash(&mut hasher);
        let key_hash = hasher.finish();
        Self { revision, key_hash }
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum WatchError {
    #[error("has no event for the acknowledged write of revision {0}")]
    Missed(i64),
    #[error("has delivered an event of revision {0} twice")]
    Repeated(i64),
    #[error("has delivered revision {0} after revision {1}")]
    Reordered(i64, i64),
}

/// The events of one watch with their times of arrival, across all its streams.
#[derive(Default)]
pub(super) struct ReceivedEvents(pub(super) Vec<(KeyChange, Duration)>);

impl ReceivedEvents {
    pub(super) fn last_revision(&self) -> i64 {
        self.0.last().map_or(0, |(change, _)| change.revision)
    }

    /// Checks that events arrived in revision order and without duplicates. Events may share a
    /// revision, because an expiring lease deletes all its keys at once.
    pub(super) fn check_order(&self) -> Result<(), WatchError> {
        let mut last = 0;
        let mut subjects = HashSet::new();
        for (index, (change, _)) in self.0.iter().enumerate() {
            if change.revision < last {
                let mut earlier = self.0[..index].iter();
                return Err(if earlier.any(|(other, _)| other == change) {
                    WatchError::Repeated(change.revision)
                } else {
                    WatchError::Reordered(change.revision, last)
                });
            }
            if change.revision > last {
                subjects.clear();
            }
            if !subjects.insert(change.key_hash) {
                return Err(WatchError::Repeated(change.revision));
            }
            last = change.revision;
        }
        Ok(())
    }

    /// Returns the arrival time of the event for `write`. The events must be in revision order.
    pub(super) fn arrival_time(&self, write: KeyChange) -> Result<Duration, WatchError> {
        let is_earlier = |(change, _): &(KeyChange, Duration)| change.revision < write.revision;
        match self.0.get(self.0.partition_point(is_earlier)) {
            Some((change, at)) if *change == write => Ok(*at),
            _ => Err(WatchError::Missed(write.revision)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(revision: i64) -> KeyChange {
        KeyChange::new(revision, b"key", false)
    }

    /// Checks `events` against acknowledged writes at revisions 2, 3 and 5.
    fn check(events: &[KeyChange]) -> Result<(), WatchError> {
        let seen = ReceivedEvents(events.iter().map(|one| (*one, Duration::ZERO)).collect());
        seen.check_order()?;
        let mut writes = [2, 3, 5].into_iter().map(put);
        writes.try_for_each(|write| seen.arrival_time(write).map(drop))
    }

    #[test]
    fn missed_repeated_and_reordered_events_are_detected() {
        let check = |revisions: &[i64]| check(&Vec::from_iter(revisions.iter().copied().map(put)));
        assert_eq!(check(&[2, 3, 5]), Ok(()));
        assert_eq!(check(&[2, 5]), Err(WatchError::Missed(3)));
        assert_eq!(check(&[2, 3]), Err(WatchError::Missed(5)));
        assert_eq!(check(&[2, 3, 3, 5]), Err(WatchError::Repeated(3)));
        assert_eq!(check(&[2, 3, 2, 3, 5]), Err(WatchError::Repeated(2)));
        assert_eq!(check(&[2, 5, 3]), Err(WatchError::Reordered(3, 5)));
    }

    #[test]
    fn an_event_of_another_key_or_type_does_not_count_for_a_write() {
        for wrong in [
            KeyChange::new(3, b"other", false),
            KeyChange::new(3, b"key", true),
        ] {
            assert_eq!(check(&[put(2), wrong, put(5)]), Err(WatchError::Missed(3)));
        }
    }

    #[test]
    fn events_of_several_keys_that_expire_in_one_revision_are_accepted() {
        let [one, two] = [b"a", b"b"].map(|key| KeyChange::new(4, key, true));
        assert_eq!(check(&[put(2), put(3), one, two, put(5)]), Ok(()));
    }
}
