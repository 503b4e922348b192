//! Decides at which offset the changes that a reader has received add up to a state of the log.
//!
//! A node leaves out a record for two reasons: its snapshot has dropped the record, or the reader
//! is in the first round of a list, which skips replaced values. In both cases a later record has
//! the same key, and that record is committed on this node. So the reader's state equals the log
//! once the reader has passed the high watermark of each response that may have left something
//! out. Each response speaks only for itself, so nodes may differ in their snapshots and indexes,
//! and the reader may move between them. If a later record was a tombstone that has expired, the
//! Fetch that would pass it fails.
//!
//! The end of the compacted part that a response reports is not such a bound, because the node may
//! have read a newer snapshot.
//!
//! After a very large write, the index of a node can hide values for records that are not
//! committed, and that an election can undo. The response says so, and the leader must then confirm
//! the list.

use crate::session::{FetchSpec, FetchedRecords};
use quorate_types::Offset;

/// What the responses so far say about a reader's state.
#[derive(Default)]
pub(crate) struct Consistency {
    /// The position from which the reader's state equals the log.
    pub(crate) consistent_from: Offset,
    /// Whether the state is right only if one leader has served everything from the first doubtful
    /// response on.
    pub(crate) needs_confirmation: bool,
}

impl Consistency {
    /// Takes the response to `spec`, which must have a high watermark.
    pub(crate) fn on_response(&mut self, spec: &FetchSpec, fetched: &FetchedRecords) {
        let data_end = fetched.result.high_watermark;
        let skips_replaced = spec.filter.skips_replaced;
        // No reader passes the control records at the end of the log, and they change no key.
        if (fetched.committed_end.as_ref()).is_some_and(|end| end.offset >= self.consistent_from) {
            self.consistent_from = self.consistent_from.min(data_end);
        }
        if skips_replaced || fetched.compacted_end.is_some() {
            self.consistent_from = self.consistent_from.max(data_end);
        }
        self.needs_confirmation |= skips_replaced && fetched.has_uncommitted_skips;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::BootInstant;
    use crate::error::Address;
    use crate::outcomes::FetchResult;
    use quorate_wire::fetch::CommittedEnd;

    /// Returns a response from a log that ends with one control record.
    fn response(data_end: i64, is_compacted: bool) -> FetchedRecords {
        FetchedRecords {
            result: FetchResult {
                records: bytes::Bytes::new(),
                high_watermark: Offset(data_end),
                log_start: Offset(0),
            },
            filter_end_offset: Offset(-1),
            compacted_end: is_compacted.then_some(Offset(data_end)),
            log_history_id: 1,
            replica_lag: None,
            record_age: None,
            expiry_start: None,
            committed_end: Some(CommittedEnd {
                offset: Offset(data_end + 1),
                ..CommittedEnd::default()
            }),
            has_uncommitted_skips: false,
            has_omitted_keys: false,
            node: Address {
                host: "node".to_owned(),
                port: 1,
            },
            node_started_by: BootInstant::now(),
        }
    }

    #[test]
    fn reader_must_pass_the_end_of_each_node_that_may_have_left_records_out() {
        let mut spec = FetchSpec::new(Offset(0), 0, 0);
        let mut state = Consistency::default();
        for (skips_replaced, data_end, is_compacted, expected) in [
            (true, 50, false, 50),
            (false, 90, false, 50),
            (false, 80, true, 80),
            // A node that lags says nothing about the records that it lacks.
            (false, 60, true, 80),
            // This node shows that only a control record is missing.
            (false, 79, false, 79),
        ] {
            spec.filter.skips_replaced = skips_replaced;
            state.on_response(&spec, &response(data_end, is_compacted));
            assert_eq!(state.consistent_from, Offset(expected));
        }
        assert!(!state.needs_confirmation);
    }

    #[test]
    fn only_a_first_round_with_uncommitted_skips_needs_a_confirmation() {
        let needs_confirmation = |skips_replaced, has_uncommitted_skips| {
            let (mut spec, mut fetched) = (FetchSpec::new(Offset(0), 0, 0), response(9, false));
            spec.filter.skips_replaced = skips_replaced;
            fetched.has_uncommitted_skips = has_uncommitted_skips;
            let mut state = Consistency::default();
            state.on_response(&spec, &fetched);
            state.needs_confirmation
        };
        assert!(needs_confirmation(true, true));
        assert!(!needs_confirmation(true, false));
        assert!(!needs_confirmation(false, true));
    }
}
