//! What a node reports about its log in a Fetch response, beyond Kafka's fields.
//!
//! A replica gets a [`ReplicaReport`], and Quorate's client gets a [`ConsumerReport`]. Both travel
//! in the same tagged fields, and nothing in a response says which of the two it has. So those
//! fields are opaque [`ReportSlot`]s, and the receiver decodes the report that its request has
//! asked for. Nodes and clients of release 0.8.0 rely on this layout:
//!
//! | field | for a replica | for a consumer |
//! |---|---|---|
//! | `snapshot_id.end_offset` | as in Kafka | the end of the compacted records that were read |
//! | `snapshot_id.epoch` | as in Kafka | the epoch of the committed end |
//! | `slot_10000` | the leader's log end | the offset of the committed end |
//! | `slot_10001` | the observer's lag | a record's age, or the lag of the responding replica |
//! | `slot_10060` | the earliest offset | the start of expiry, or whether keys were left out |
//! | `slot_10061` | the compacted end | the end of the uncommitted records that hide values |
//! | `slot_10062` | the end of expired tombstones | the checksum of the committed end |

use super::{CommittedEnd, FetchPartitionResponse, ReadOptions, ReportSlot};
use quorate_types::Offset;

/// What a leader reports to a Quorate replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaReport {
    /// How far the leader has cleaned up its log.
    pub cleanup: Option<LeaderCleanup>,
    /// The observer's lag, if its request has set `wants_lag`.
    pub lag: Option<ObserverLag>,
}

/// The progress of retention and compaction, which a replica follows in its own log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderCleanup {
    /// The earliest offset that the leader retains.
    pub earliest: Offset,
    /// The offset up to which every voter has compacted its log.
    pub compacted_end: Offset,
    /// The offset before which tombstones have expired.
    pub tombstones_end: Offset,
}

/// How far an observer is behind its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObserverLag {
    /// The leader's log end offset.
    pub leader_end: Offset,
    /// The milliseconds since the observer was last caught up, or `None` if it never was.
    pub caught_up_ms_ago: Option<u64>,
}

/// What a node reports to Quorate's client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerReport {
    /// The end of the node's committed log, if the request has asked for it and the node knows it.
    pub committed_end: Option<CommittedEnd>,
    /// The end of the compacted records, if the scan has read some. Only a Fetch that gets the
    /// committed end learns this, and a node of 0.8.0 tells only one with a key prefix.
    pub compacted_end: Option<Offset>,
    /// Whether a list may have skipped a value because of a record that is not committed.
    pub has_uncommitted_skips: bool,
    /// The milliseconds since the responding follower or observer last had all committed records,
    /// or `None` if the leader responds.
    pub replica_lag_ms: Option<u64>,
    /// A lower bound of the milliseconds since the commit of the record [`ReadOptions::age_of`].
    pub record_age_ms: Option<u64>,
    /// The offset from which records can have a TTL. It comes with an age, once expiry is on.
    pub expiry_start: Option<Offset>,
    /// Whether the response has left out higher keys, because it has as many as its
    /// [limit](super::KeyFilter::key_limit).
    pub has_omitted_keys: bool,
}

impl FetchPartitionResponse {
    /// Decodes the report in the response to a replica.
    #[inline]
    #[must_use]
    pub fn replica_report(&self) -> ReplicaReport {
        ReplicaReport {
            cleanup: self.slot_10060.offset().map(|earliest| LeaderCleanup {
                earliest,
                compacted_end: Offset(self.slot_10061.0),
                tombstones_end: Offset(self.slot_10062.0),
            }),
            lag: self.slot_10000.offset().map(|leader_end| ObserverLag {
                leader_end,
                caught_up_ms_ago: self.slot_10001.millis(),
            }),
        }
    }

    /// Adds `report` to the response to a replica.
    #[inline]
    #[must_use]
    pub fn with_replica_report(mut self, report: ReplicaReport) -> Self {
        if let Some(cleanup) = report.cleanup {
            self.slot_10060 = ReportSlot(cleanup.earliest.0);
            self.slot_10061 = ReportSlot(cleanup.compacted_end.0);
            self.slot_10062 = ReportSlot(cleanup.tombstones_end.0);
        }
        if let Some(lag) = report.lag {
            self.slot_10000 = ReportSlot(lag.leader_end.0);
            self.slot_10001 = ReportSlot::from_millis(lag.caught_up_ms_ago);
        }
        self
    }

    /// Decodes the report in the response to a consumer whose request had the options `asked`.
    #[must_use]
    pub fn consumer_report(&self, asked: &ReadOptions) -> ConsumerReport {
        let compacted_end = self.snapshot_id.end_offset;
        // Only the leader serves a request for an age, and the leader has no lag.
        let (record_age_ms, replica_lag_ms) = match asked.age_of {
            Some(_) => (self.slot_10001.millis(), None),
            None => (None, self.slot_10001.millis()),
        };
        ConsumerReport {
            committed_end: self.slot_10000.offset().map(|offset| CommittedEnd {
                offset,
                epoch: self.snapshot_id.epoch,
                checksum: self.slot_10062.0,
            }),
            compacted_end: (compacted_end > Offset(0)).then_some(compacted_end),
            has_uncommitted_skips: self.slot_10061.0 > 0,
            replica_lag_ms,
            record_age_ms,
            expiry_start: self.slot_10060.offset().filter(|_| asked.age_of.is_some()),
            has_omitted_keys: asked.age_of.is_none() && self.slot_10060.0 > 0,
        }
    }

    /// Sets [`ConsumerReport::committed_end`].
    pub fn report_committed_end(&mut self, end: &CommittedEnd) {
        self.slot_10000 = ReportSlot(end.offset.0);
        self.snapshot_id.epoch = end.epoch;
        self.slot_10062 = ReportSlot(end.checksum);
    }

    /// Reports that a scan has read the compacted records that end at `end`, or none if that is
    /// `None`. See [`ConsumerReport::compacted_end`].
    pub fn report_compacted_read(&mut self, end: Option<Offset>) {
        self.snapshot_id.end_offset = end.unwrap_or(Offset(0));
    }

    /// Reports that uncommitted records below `end` may have hidden values from a list. See
    /// [`ConsumerReport::has_uncommitted_skips`].
    pub fn report_uncommitted_skips(&mut self, end: Offset) {
        self.slot_10061 = ReportSlot(end.0);
    }

    /// Sets [`ConsumerReport::has_omitted_keys`], for a request that has not asked for an age.
    pub fn report_omitted_keys(&mut self) {
        self.slot_10060 = ReportSlot(1);
    }

    /// Sets [`ConsumerReport::replica_lag_ms`].
    pub fn report_replica_lag(&mut self, lag_ms: u64) {
        self.slot_10001 = ReportSlot::from_millis(Some(lag_ms));
    }

    /// Sets [`ConsumerReport::record_age_ms`] and [`ConsumerReport::expiry_start`].
    pub fn report_record_age(&mut self, age_ms: u64, expiry_start: Option<Offset>) {
        self.slot_10001 = ReportSlot::from_millis(Some(age_ms));
        self.slot_10060 = ReportSlot::from_offset(expiry_start);
    }
}
