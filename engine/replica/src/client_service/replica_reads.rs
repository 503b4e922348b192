//! Decides whether a follower or an observer may serve a consumer's Fetch.
//!
//! A replica serves only the Fetches that allow it: those of Kafka's consumers with a rack
//! (KIP-392), and those of our client with a limit on the lag. Every other client relies on a
//! refusal to find the leader.
//!
//! Three conditions make such a read safe:
//!
//! - The replica and its leader do not refuse each other, so its committed records are the
//!   quorum's.
//! - It has recently had all committed records, so its readers do not stall unnoticed.
//! - Access control has received all of its log. A record that was committed after the removal of a
//!   permission lies behind that removal, and each response is authorized again when it is sent.
//!
//! A Kafka consumer answers any error by going to the leader that it knows. If that leader hangs,
//! the consumer stalls until its request times out. So a replica lets such consumers wait through
//! an election, and then accepts their outdated leader epoch. No election changes a committed
//! record, so they have nothing to validate.
//!
//! A replica never tells a reader that its offset is out of range, because the reader would reset
//! its position. The replica may simply have another part of the log, so the leader decides that.

use super::broker::Broker;
use crate::replica::Replica;
use quorate_raft::{Epoch, Role};
use quorate_wire::fetch::{FetchPartition, FetchRequest};

/// The lag up to which a replica serves Kafka's consumers, which cannot state a limit.
const KAFKA_CONSUMER_LAG_MAX_MS: u64 = 5_000;

/// The capacity in which a node serves a Fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FetchSource {
    /// The node leads, or stands in for a leader that has no client listener.
    Leader,
    /// The node does not lead, and last had all committed records `behind_ms` ago.
    Replica { behind_ms: u64 },
}

/// The condition under which a replica may serve a Fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplicaLimit {
    /// Our client has stated this lag in ms. It looks for another node by itself.
    StatedLag(u64),
    /// A Kafka consumer has named a rack.
    KafkaConsumer,
}

/// Returns the condition under which a replica may serve a Fetch, or `None` if it needs the leader.
pub(super) fn replica_limit(
    request: &FetchRequest,
    asked: &FetchPartition,
) -> Option<ReplicaLimit> {
    // Only the leader knows the age of a record.
    if asked.options.read.age_of.is_some() {
        return None;
    }
    let stated = asked.options.read.replica_lag_max_ms.map(u64::from);
    let in_rack = (!request.rack_id.is_empty()).then_some(ReplicaLimit::KafkaConsumer);
    stated.map(ReplicaLimit::StatedLag).or(in_rack)
}

impl Broker {
    /// Returns the capacity in which this node serves a Fetch that has this `limit` for replicas,
    /// or `None` if the node must refuse the Fetch.
    #[inline]
    pub(super) fn fetch_source(
        &self,
        replica: &Replica,
        limit: Option<ReplicaLimit>,
    ) -> Option<FetchSource> {
        if self.serves_reads(replica) {
            return Some(FetchSource::Leader);
        }
        let (raft, now) = (replica.raft(), self.lease_checked_at);
        let behind_ms = raft.behind_ms(now)?;
        let is_current = match limit? {
            ReplicaLimit::StatedLag(max_ms) => behind_ms <= max_ms && raft.follows_leader(now),
            ReplicaLimit::KafkaConsumer => {
                behind_ms <= KAFKA_CONSUMER_LAG_MAX_MS && !raft.is_refused()
            }
        };
        let may_serve = is_current
            && raft.role() != Role::Leader
            && !self.is_lagging_observer
            && self.access_table_publisher.has_published_log(replica);
        may_serve.then_some(FetchSource::Replica { behind_ms })
    }

    /// Returns whether a consumer in `rack` may go on reading here although the leader of its
    /// `epoch` has been replaced. This process must have had that leader's log.
    pub(super) fn keeps_consumer_of_epoch(&self, rack: &str, epoch: Epoch) -> bool {
        let nodes = self.options.access_control.as_deref();
        nodes.is_some_and(|nodes| nodes.own_rack() == Some(rack))
            && (self.first_followed_epoch).is_some_and(|first| first <= epoch)
    }
}
