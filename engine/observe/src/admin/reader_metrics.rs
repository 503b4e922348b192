//! The metrics of a node's readers: their number, the bytes that they get, and their delay.

use super::exposition::{DURATION_BUCKETS, Exposition, MetricType};
use crate::metrics::{Counter, Gauge, Histogram};
use quorate_replica::client_service::READ_KINDS;

/// The metrics of the consumers that fetch from a node. The raft loop is their only writer.
#[derive(Debug, Default)]
pub(crate) struct ReaderMetrics {
    pub count: Gauge,
    pub sent_bytes: Counter,
    /// The read requests of each of the [`READ_KINDS`].
    pub requests: [Counter; READ_KINDS.len()],
    /// The time for which a reader has waited for records that the node had, in ns.
    pub delay: Histogram,
}

pub(super) fn write_reader_metrics(page: &mut Exposition, readers: &ReaderMetrics) {
    let help = "Connections of consumers, lists and watches that have fetched in the last 5 s.";
    page.write_single_metric(
        "quorate_readers",
        MetricType::Gauge,
        help,
        readers.count.get(),
    );
    let (name, bytes) = ("quorate_reader_sent_bytes_total", readers.sent_bytes.get());
    let help = "Bytes of records sent to readers.";
    page.write_single_metric(name, MetricType::Counter, help, bytes);
    let name = "quorate_read_requests_total";
    let help = "Read requests, by kind. A list or a watch takes several requests.";
    page.begin_family(name, MetricType::Counter, help);
    for (kind, count) in READ_KINDS.iter().zip(&readers.requests) {
        page.write_sample(name, &[("kind", kind)], count.get());
    }
    let name = "quorate_reader_delay_seconds";
    let help = "The time from when this node has both a reader's Fetch and committed records for \
                it, until it responds.";
    page.begin_family(name, MetricType::Histogram, help);
    page.write_histogram(name, &[], &DURATION_BUCKETS, &readers.delay);
}
