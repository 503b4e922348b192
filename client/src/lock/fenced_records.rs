//! Lets the release of a lock wait for the records that appenders have taken under its fence.
//!
//! A release travels apart from those records. If it overtook them, the owner would fence out its
//! own writes.

use crate::pipeline::CommitTracker;
use crate::task::lock_ignoring_poison;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, Weak};

/// The appenders that one lock fences.
#[derive(Default)]
pub(super) struct FencedAppenders(Mutex<Vec<Weak<CommitTracker>>>);

impl FencedAppenders {
    pub(super) fn add(&self, tracker: &Arc<CommitTracker>) {
        let mut trackers = lock_ignoring_poison(&self.0);
        trackers.retain(|tracker| tracker.strong_count() > 0);
        trackers.push(Arc::downgrade(tracker));
    }

    /// Returns the records that have been pushed so far and have no result yet, if there are any.
    pub(super) fn outstanding_records(&self) -> Option<OutstandingRecords> {
        let trackers = lock_ignoring_poison(&self.0);
        let live = trackers.iter().filter_map(Weak::upgrade);
        let counted = live.map(|tracker| (tracker.pushed_record_count(), tracker));
        let busy = Vec::from_iter(counted.filter(|(count, tracker)| !tracker.is_settled(*count)));
        (!busy.is_empty()).then_some(OutstandingRecords(busy))
    }
}

/// The number of records to wait for, for each appender.
pub(super) struct OutstandingRecords(Vec<(u64, Arc<CommitTracker>)>);

impl OutstandingRecords {
    /// Waits until each appender has stored its records or has stopped.
    pub(super) async fn settled(self) {
        for (count, tracker) in self.0 {
            poll_fn(|cx| tracker.poll_settled(cx, count)).await;
        }
    }
}
