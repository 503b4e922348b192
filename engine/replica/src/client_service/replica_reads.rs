//! Decides whether a follower or an observer may serve a consumer's Fetch.
//!
//! A replica serves only the Fetches that allow it: those of Kafka's consumers with a rack
//! (KIP-392), and those of our client with a limit on the lag. Every other client relies on a
//! refusal to find the leader.
//!
//! Three conditions make such a read safe:
//!
//! - The replica follows its leader, so its committed records are the quorum's.
//! - It has recently had all committed records, so its readers do not stall unnoticed.
//! - Access control has received all of its log. A record that was committed after the removal of a
//!   permission lies behind that removal, and each response is authorized again when it is sent.
//!
//! A replica never tells a reader that its offset is out of range, because the reader would reset
//! its position. The replica may simply have another part of the log, so the leader decides that.

use super::broker::Broker;
use crate::replica::Replica;
use quorate_raft::Role;
use quorate_wire::fetch::{FetchPartition, FetchRequest};

/// The lag up to which a replica serves Kafka's consumers, which cannot state a limit.
pub(super) const KAFKA_CONSUMER_LAG_MAX_MS: u64 = 5_000;

/// The capacity in which a node serves a Fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FetchSource {
    /// The node leads, or stands in for a leader that has no client listener.
    Leader,
    /// The node follows, and last had all committed records `behind_ms` ago.
    Replica { behind_ms: u64 },
}

/// Returns the lag up to which a replica may serve a Fetch, or `None` if it needs the leader.
pub(super) fn replica_lag_max_ms(request: &FetchRequest, asked: &FetchPartition) -> Option<u64> {
    // Only the leader knows the age of a record.
    if asked.options.read.age_of.is_some() {
        return None;
    }
    let stated = asked.options.read.replica_lag_max_ms.map(u64::from);
    stated.or((!request.rack_id.is_empty()).then_some(KAFKA_CONSUMER_LAG_MAX_MS))
}

impl Broker {
    /// Returns the capacity in which this node serves a Fetch that tolerates a replica's lag of up
    /// to `lag_max_ms`, or `None` if the node must refuse the Fetch.
    #[inline]
    pub(super) fn fetch_source(
        &self,
        replica: &Replica,
        lag_max_ms: Option<u64>,
    ) -> Option<FetchSource> {
        if self.serves_reads(replica) {
            return Some(FetchSource::Leader);
        }
        let (raft, now) = (replica.raft(), self.lease_checked_at);
        let behind_ms = raft.behind_ms(now)?;
        let may_serve = behind_ms <= lag_max_ms?
            && raft.role() == Role::Follower
            && raft.follows_leader(now)
            && !self.is_lagging_observer
            && self.access_table_publisher.has_published_log(replica);
        may_serve.then_some(FetchSource::Replica { behind_ms })
    }
}
