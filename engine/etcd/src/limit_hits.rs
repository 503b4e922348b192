//! Metrics and rate-limited warnings for the resource limits that clients hit.

use quorate_engine::internal::exposition::{Exposition, MetricType};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// The minimum interval between two log messages about the same limit, in seconds.
const LOG_PERIOD_S: u64 = 10;

macro_rules! limits {
    ($($name:ident $label:literal $text:literal)*) => {
        #[derive(Clone, Copy)]
        pub enum Limit { $($name),* }

        /// The metric label and log message of each limit.
        const LIMITS: &[(&str, &str)] = &[$(($label, $text)),*];
    };
}

limits! {
    Connections "connections"
        "refused a connection, because too many are open. Look for a client that leaks connections"
    Calls "calls" "refused a call, because too many are in flight. Reduce client concurrency"
    Streams "streams"
        "refused a stream, because too many are open. Multiplex watches over fewer streams"
    Renewals "keep_alive_streams"
        "refused a stream for KeepAlive or Health, because too many are open. Renew several leases \
         over one stream"
    Backups "backups" "refused a backup, because too many are running. Try again later"
    Requests "request_bytes"
        "refused a request, because pending requests have reached their memory limit. Send fewer \
         or smaller requests at a time"
    Backlog "stream_request_bytes"
        "closed a stream, because its pending requests use too much memory. Check that the client \
         reads its responses"
    Lists "lists" "a large response is waiting for memory. Paginate large range requests"
    Chunks "response_bytes"
        "a response is delayed, because a client is reading from its connection too slowly"
    Compacted "compacted_events"
        "closed the watch stream of a slow client, to free the compacted events that it still held"
    SlowCall "slow_call" "canceled a call whose client has stopped reading its response"
    SlowConnection "slow_connection" "closed a connection whose client was reading too slowly"
    SlowRequest "slow_request" "canceled a call whose request did not arrive in time"
    Watches "watches"
        "refused a watch, because too many are open. Spread the watches over more members"
    WrongLogin "wrong_login" "refused a login with a wrong user name or password"
    WatchQueue "watch_queue"
        "a slow watcher has fallen behind, and will catch up from the event history"
}

struct HitCounter {
    count: AtomicU64,
    /// The earliest time at which this limit may be logged again, in seconds since
    /// `LOG_CLOCK_START`.
    next_log_at_s: AtomicU64,
}

static HIT_COUNTERS: [HitCounter; LIMITS.len()] = [const {
    HitCounter {
        count: AtomicU64::new(0),
        next_log_at_s: AtomicU64::new(0),
    }
}; LIMITS.len()];

static LOG_CLOCK_START: LazyLock<Instant> = LazyLock::new(Instant::now);

impl Limit {
    /// Records that this limit was hit, and logs a rate-limited warning with the client's address,
    /// if known.
    pub fn record_hit(self, client: Option<std::net::SocketAddr>) {
        let hits = &HIT_COUNTERS[self as usize];
        let (limit, text) = LIMITS[self as usize];
        let total = hits.count.fetch_add(1, Ordering::Relaxed) + 1;
        let now = LOG_CLOCK_START.elapsed().as_secs();
        let is_due = |next| (next <= now).then_some(now + LOG_PERIOD_S);
        if (hits
            .next_log_at_s
            .try_update(Ordering::Relaxed, Ordering::Relaxed, is_due))
        .is_ok()
        {
            let client = client.map(tracing::field::display);
            tracing::warn!(limit, total, client, "{text}");
        }
    }
}

/// Writes the hit counters of all limits.
pub fn write_metrics(text: &mut Exposition) {
    const NAME: &str = "quorate_etcd_limit_hits_total";
    text.begin_family(NAME, MetricType::Counter, "");
    for ((label, _), hits) in LIMITS.iter().zip(&HIT_COUNTERS) {
        let count = hits.count.load(Ordering::Relaxed);
        text.write_sample(NAME, &[("limit", label)], count);
    }
}
