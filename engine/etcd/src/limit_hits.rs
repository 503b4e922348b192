//! Metrics and rate-limited warnings for the resource limits that clients hit.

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
    Connections "connections" "refused a connection. Find the client that opens so many"
    Calls "calls" "refused a call, because too many are in flight. Let clients send fewer at once"
    Streams "streams" "refused a stream, because too many are open. Let watches share streams"
    Renewals "keep_alive_streams"
        "refused a stream of KeepAlive or Health, because too many are open. Let leases share one"
    Backups "backups" "refused a backup, because too many are running. Try again later"
    Requests "request_bytes"
        "refused a request, because too many bytes of requests wait. Let clients send less at once"
    Backlog "stream_request_bytes"
        "ended a stream, because too many bytes of requests wait. Its client must read responses"
    Lists "lists" "a large response waits for memory. Let clients read their keys in pages"
    Chunks "response_bytes" "a response waits, because a connection is read too slowly"
    Compacted "compacted_events"
        "ended a watch stream that is read too slowly, to free its compacted events"
    SlowCall "slow_call" "ended a call whose client has stopped reading its response"
    SlowConnection "slow_connection" "closed a connection that is read too slowly"
    SlowRequest "slow_request" "ended a call whose request did not arrive in time"
    Watches "watches" "refused a watch, because there are too many. Spread them over more members"
    WrongLogin "wrong_login" "refused a login with a wrong user name or password"
    WatchQueue "watch_queue" "a watch is read too slowly, so it continues from the history"
}

struct Hits {
    count: AtomicU64,
    /// The earliest time at which this limit may be logged again, in seconds since `START`.
    next_line: AtomicU64,
}

static HITS: [Hits; LIMITS.len()] = [const {
    Hits {
        count: AtomicU64::new(0),
        next_line: AtomicU64::new(0),
    }
}; LIMITS.len()];

static START: LazyLock<Instant> = LazyLock::new(Instant::now);

impl Limit {
    /// Records that this limit was hit, and logs a rate-limited warning with the client's address,
    /// if known.
    pub fn hit(self, client: Option<std::net::SocketAddr>) {
        let (hits, (limit, text)) = (&HITS[self as usize], LIMITS[self as usize]);
        let total = hits.count.fetch_add(1, Ordering::Relaxed) + 1;
        let now = START.elapsed().as_secs();
        let is_due = |next| (next <= now).then_some(now + LOG_PERIOD_S);
        if (hits
            .next_line
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, is_due))
        .is_ok()
        {
            let client = client.map(tracing::field::display);
            tracing::warn!(limit, total, client, "{text}");
        }
    }
}

/// Returns the hit counters of all limits in Prometheus text format.
pub fn metric() -> String {
    const NAME: &str = "quorate_etcd_limit_hits_total";
    let lines = LIMITS.iter().zip(&HITS).map(|((label, _), hits)| {
        let count = hits.count.load(Ordering::Relaxed);
        format!("{NAME}{{limit=\"{label}\"}} {count}\n")
    });
    format!("# TYPE {NAME} counter\n{}", lines.collect::<String>())
}
