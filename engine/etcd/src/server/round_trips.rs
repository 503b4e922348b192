//! Measures the network round-trip time to every other member, for metrics.
//!
//! A TCP connect takes one round trip and is answered by the peer's kernel. The measurement
//! therefore does not depend on the peer's load, and needs no additional protocol.

use super::member::{Member, with_timeout};
use super::{members, peer_probe};
use crate::state::ids::member_id;
use futures_util::future::join_all;
use parking_lot::Mutex;
use quorate_engine::internal::exposition::{Exposition, MetricType};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// The number of histogram buckets. As in etcd, their bounds start at 0.1 ms and double each time.
const HISTOGRAM_BUCKET_COUNT: usize = 16;

#[derive(Default)]
struct PeerRttStats {
    /// The cumulative bucket counts of the round-trip time histogram.
    buckets: [u64; HISTOGRAM_BUCKET_COUNT],
    count: u64,
    sum: Duration,
    failures: u64,
    /// Whether the latest probe has succeeded.
    is_reachable: bool,
}

/// The round-trip statistics of each peer, keyed by member ID.
static RTT_STATS_BY_PEER: Mutex<BTreeMap<u64, PeerRttStats>> = Mutex::new(BTreeMap::new());

fn bucket_bounds() -> impl Iterator<Item = Duration> {
    (0..HISTOGRAM_BUCKET_COUNT).map(|bucket| Duration::from_micros(100 << bucket))
}

impl PeerRttStats {
    fn record_round_trip(&mut self, time: Duration) {
        for (bucket, bound) in self.buckets.iter_mut().zip(bucket_bounds()) {
            *bucket += u64::from(time <= bound);
        }
        self.count += 1;
        self.sum += time;
    }
}

/// Periodically measures the round-trip time to all peers. Never returns.
pub async fn measure(member: Arc<Member>) {
    loop {
        tokio::time::sleep(PROBE_INTERVAL).await;
        measure_once(&member).await;
    }
}

async fn measure_once(member: &Member) {
    let mut others = members::local_member_list(member);
    // An added member has no name until it starts.
    others.retain(|one| one.id != member.info.id && !one.name.is_empty());
    let connects = others
        .iter()
        .map(|one| peer_probe::measure_connect_time(&one.peer_urls));
    let times = join_all(connects).await;
    let heard = if others.is_empty() {
        None
    } else {
        fetching_member_ids(member).await
    };
    let mut links = RTT_STATS_BY_PEER.lock();
    links.retain(|id, _| others.iter().any(|one| one.id == *id));
    for (other, time) in others.iter().zip(times) {
        let link = links.entry(other.id).or_default();
        let is_silent = heard.as_ref().is_some_and(|ids| !ids.contains(&other.id));
        link.is_reachable = time.is_some() && !is_silent;
        link.failures += u64::from(!link.is_reachable);
        if let Some(time) = time {
            link.record_round_trip(time);
        }
    }
}

/// Returns the IDs of the members that are fetching from this leader, or `None` if this member is
/// not the leader. This detects hung members, which still accept TCP connections.
async fn fetching_member_ids(member: &Member) -> Option<Vec<u64>> {
    if !member.node.status().leads {
        return None;
    }
    let peers = with_timeout(member.node.peers()).await.ok()?;
    let reachable = peers.iter().filter(|peer| peer.is_reachable);
    Some(reachable.map(|peer| member_id(peer.id)).collect())
}

/// Writes the peer round-trip metrics. The `To` label is the peer's member ID in hex, as etcdctl
/// prints it.
pub fn write_metrics(text: &mut Exposition, own_id: u64) {
    const ACTIVE: &str = "etcd_network_active_peers";
    const TIME: &str = "etcd_network_peer_round_trip_time_seconds";
    const FAILURES: &str = "etcd_network_peer_sent_failures_total";
    let links = RTT_STATS_BY_PEER.lock();
    let links = Vec::from_iter(links.iter().map(|(id, link)| (format!("{id:x}"), link)));
    let help = "TCP connect time to a member's peer port, probed every 2 s.";
    text.begin_family(TIME, MetricType::Histogram, help);
    for (id, link) in &links {
        let bounds = bucket_bounds().map(|bound| (bound.as_micros() as f64 / 1e6).to_string());
        let buckets = bounds.zip(link.buckets);
        let sum = link.sum.as_secs_f64();
        text.write_buckets(TIME, &[("To", id)], buckets, sum, link.count);
    }
    let help = "Peer probes that failed, or whose member was out of contact with the leader.";
    text.begin_family(FAILURES, MetricType::Counter, help);
    for (id, link) in &links {
        text.write_sample(FAILURES, &[("To", id)], link.failures);
    }
    text.begin_family(ACTIVE, MetricType::Gauge, "");
    let own_id = format!("{own_id:x}");
    for (id, link) in &links {
        let is_active = u8::from(link.is_reachable);
        text.write_sample(ACTIVE, &[("Local", &own_id), ("Remote", id)], is_active);
    }
}
