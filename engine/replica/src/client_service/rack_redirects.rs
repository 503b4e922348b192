//! Sends Kafka's consumers to a replica in their own rack (KIP-392).
//!
//! A consumer names its rack in each Fetch. If the leader is in another rack, it responds at once
//! and without records, and names a follower or an observer in `preferred_read_replica`. The
//! consumer reads there until it gets an error, or until its own timer expires after some minutes.
//! It then asks the leader again. Only the leader redirects, and only releases that serve reads at
//! replicas report a rack.
//!
//! The leader cannot see why a consumer returns. The replica may have died a moment ago, apply a
//! stricter lag limit, or be unreachable for this client alone. A second redirect would then bounce
//! the consumer between the two nodes, and it would read nothing. So if a redirect has yielded no
//! record, the leader serves the consumer itself for a while, and doubles that time at each repeat.
//!
//! That also covers a consumer whose metadata lacks the replica, because it returns at once. But
//! kafkajs and librdkafka before 2.1 do not return before their timer expires, and kafkajs rejoins
//! its group after each refusal. The leader therefore never redirects these clients.

use super::broker::Broker;
use super::context::{ConnectionKey, Context, PendingRequests, Requester};
use super::reads::leader_epoch_error;
use crate::replica::Replica;
use crate::work::response::{Answer, Lane};
use quorate_net::connection_set::Origin;
use quorate_raft::{Instant, NodeId, Offset, ReplicaDescription, Role};
use quorate_wire::fetch::{
    FetchOptions, FetchPartition, FetchPartitionResponse, FetchRequest, FetchResponse,
    FetchTopicResponse,
};
use std::collections::HashMap;

/// How recently a replica must have been caught up to get consumers. It is well below the lag at
/// which a replica refuses them, and well above the interval between an idle replica's Fetches.
const REPLICA_LAG_MAX_MS: u64 = 2_000;

/// How long the leader serves a consumer after a failed redirect. A replica that died before that
/// no longer qualifies after this time.
const BACKOFF_MIN_MS: u64 = REPLICA_LAG_MAX_MS;
const BACKOFF_MAX_MS: u64 = 300_000;

/// The time after which the return of a consumer that has no record to read is attributed to its
/// own timer rather than to a refusal.
const REFUSAL_DELAY_MAX_MS: u64 = 2_000;

/// The interval between two searches for a replica, for a consumer whose rack has none to offer.
const SEARCH_INTERVAL_MS: u64 = 250;

/// The time after which the leader forgets a consumer that has not returned.
const ABSENCE_MAX_MS: u64 = 2 * BACKOFF_MAX_MS;
const CLEANUP_INTERVAL_MS: u64 = 10_000;

/// The leader's state for the consumers whose rack differs from its own.
#[derive(Default)]
pub(super) struct RackRedirects {
    consumers: HashMap<ConnectionKey, (Requester, RedirectBackoff)>,
    next_cleanup_at: Instant,
    /// The replicas that have been chosen, with the most recent one last.
    chosen_replicas: Vec<NodeId>,
}

impl PendingRequests for RackRedirects {
    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.consumers
            .retain(|_, (requester, _)| !is_gone(*requester));
    }

    fn on_leadership_lost(&mut self, _: &Broker, _: &Replica, _: &mut Vec<Answer>) {
        self.consumers.clear();
    }
}

impl RackRedirects {
    /// Responds to a Fetch with a replica in the consumer's rack. Returns `false` if this node has
    /// to handle the Fetch itself, which includes reporting any error.
    #[inline]
    pub(super) fn redirect(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: &FetchRequest,
    ) -> bool {
        if request.rack_id.is_empty() {
            return false;
        }
        let response = self.redirect_response(cx, requester, request);
        response.map(|one| cx.respond(requester, one)).is_some()
    }

    /// Drops the consumers that have stayed away for long. A connection that closes between two
    /// requests is not reported, and that is what a redirected consumer's connection does.
    fn forget_absent_consumers(&mut self, now: Instant) {
        if now >= self.next_cleanup_at {
            self.next_cleanup_at = now.plus_ms(CLEANUP_INTERVAL_MS);
            self.consumers
                .retain(|_, (_, backoff)| now.ms_since(backoff.next_search_at) < ABSENCE_MAX_MS);
        }
    }

    fn redirect_response(
        &mut self,
        cx: &Context,
        requester: Requester,
        request: &FetchRequest,
    ) -> Option<FetchResponse> {
        let (broker, raft, now) = (cx.broker, cx.replica.raft(), cx.now.instant);
        let nodes = broker.options.access_control.as_deref()?;
        let [topic] = &request.topics[..] else {
            return None;
        };
        let [asked] = &topic.partitions[..] else {
            return None;
        };
        let (origin, offset) = (requester.origin, asked.fetch_offset);
        let log_start_offset = cx.replica.earliest_offset();
        let may_redirect = raft.role() == Role::Leader
            && broker.has_lease
            && nodes.own_rack() != Some(&request.rack_id)
            && requester.connection_set != Lane::Controllers
            && can_leave_replica(origin, asked)
            // Quorate's own client chooses its replica itself.
            && asked.options == FetchOptions::default()
            && (broker.topic_error(origin, &topic.topic, topic.topic_id, asked.partition)).is_none()
            && leader_epoch_error(cx.replica, asked.current_leader_epoch).is_none()
            && (log_start_offset..=raft.high_watermark()?).contains(&offset);
        if !may_redirect {
            return None;
        }
        self.forget_absent_consumers(now);
        let consumer = self.consumers.entry(requester.connection());
        let (_, backoff) = consumer.or_insert((requester, RedirectBackoff::default()));
        let high_watermark = cx.replica.consumer_high_watermark()?;
        if !backoff.on_fetch(now, offset, high_watermark) {
            return None;
        }
        let in_rack = nodes.peers_in_rack(&request.rack_id);
        let candidates = replicas_able_to_serve(cx, requester, in_rack, offset);
        let preferred_read_replica = choose_in_turn(&mut self.chosen_replicas, &candidates)?;
        backoff.on_redirect(now, offset);
        let partition = FetchPartitionResponse {
            partition_index: asked.partition,
            high_watermark,
            last_stable_offset: high_watermark,
            log_start_offset,
            preferred_read_replica,
            ..Default::default()
        };
        Some(FetchResponse {
            responses: vec![FetchTopicResponse {
                topic: topic.topic.clone(),
                topic_id: topic.topic_id,
                partitions: vec![partition],
            }],
            ..Default::default()
        })
    }
}

/// Returns whether the client goes back to the leader if its replica is unknown or fails. Those
/// that stay send Fetch version 11 without a leader epoch, which otherwise only aiokafka does.
fn can_leave_replica(origin: Origin, asked: &FetchPartition) -> bool {
    origin.version > 11 || asked.current_leader_epoch.0 >= 0 || origin.slot.may_be_aiokafka()
}

/// Returns those of `nodes` that are caught up, have the log up to `offset`, and appear in the
/// consumer's Metadata.
fn replicas_able_to_serve(
    cx: &Context,
    requester: Requester,
    mut nodes: Vec<NodeId>,
    offset: Offset,
) -> Vec<NodeId> {
    if nodes.is_empty() {
        return nodes;
    }
    let Some(quorum) = cx.replica.raft().describe(cx.now.instant) else {
        return Vec::new();
    };
    let is_current = |replica: &ReplicaDescription| {
        let lag_ms = replica.last_caught_up.map(|at| cx.now.instant.ms_since(at));
        lag_ms.is_some_and(|ms| ms < REPLICA_LAG_MAX_MS) && replica.log_end_offset >= Some(offset)
    };
    let advertised = cx.broker.advertised_nodes(cx.now, cx.replica);
    nodes.retain(|&id| {
        let mut replicas = quorum.voters.iter().chain(&quorum.observers);
        advertised.contains(&id)
            && replicas.any(|one| one.replica.id == id && is_current(one))
            && (cx.broker.node_endpoint_for_client(requester.origin, id)).is_some()
    });
    nodes
}

/// Returns the candidate that was chosen least recently, and moves it to the end of `chosen`.
fn choose_in_turn(chosen: &mut Vec<NodeId>, candidates: &[NodeId]) -> Option<NodeId> {
    /// Observers may come with ever new ids, so the oldest choices are forgotten.
    const REMEMBERED_MAX: usize = 128;
    let position = |id: &NodeId| chosen.iter().position(|one| one == id);
    let next = candidates.iter().copied().min_by_key(position)?;
    chosen.retain(|id| *id != next);
    chosen.push(next);
    chosen.drain(..chosen.len().saturating_sub(REMEMBERED_MAX));
    Some(next)
}

/// Decides when the leader next looks for a replica for one consumer.
#[derive(Default)]
struct RedirectBackoff {
    next_search_at: Instant,
    /// The time and the fetch offset of the last redirect, until the consumer returns.
    redirected: Option<(Instant, Offset)>,
    /// How long the leader served the consumer after its last return, or 0 if that was no failure.
    backoff_ms: u64,
}

impl RedirectBackoff {
    /// Records a Fetch at the leader, whose readable records end at `end`. Returns whether to look
    /// for a replica now.
    fn on_fetch(&mut self, now: Instant, offset: Offset, end: Offset) -> bool {
        if let Some((at, from)) = self.redirected.take() {
            if offset == from && (offset < end || now.ms_since(at) < REFUSAL_DELAY_MAX_MS) {
                self.backoff_ms = (2 * self.backoff_ms).clamp(BACKOFF_MIN_MS, BACKOFF_MAX_MS);
                self.next_search_at = now.plus_ms(self.backoff_ms);
            } else {
                self.backoff_ms = 0;
            }
        }
        let is_due = now >= self.next_search_at;
        if is_due {
            self.next_search_at = now.plus_ms(SEARCH_INTERVAL_MS);
        }
        is_due
    }

    fn on_redirect(&mut self, now: Instant, offset: Offset) {
        self.redirected = Some((now, offset));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_net::Slot;
    use quorate_net::connection_set::ConnectionId;
    use quorate_wire::ApiKey;

    #[test]
    fn backoff_doubles_while_redirects_fail_and_ends_after_progress_or_an_idle_stay() {
        let mut backoff = RedirectBackoff::default();
        let (mut now, mut offset) = (Instant(0), Offset(5));
        // Returns the seconds for which the leader serves a consumer that comes back.
        let mut stay_after_return = |away_ms, read, unread| {
            backoff.on_redirect(now, offset);
            (now, offset) = (now.plus_ms(away_ms), Offset(offset.0 + read));
            let returned_at = now;
            while !backoff.on_fetch(now, offset, Offset(offset.0 + unread)) {
                now = now.plus_ms(500);
            }
            now.ms_since(returned_at) / 1_000
        };
        let stays = [(); 10].map(|()| stay_after_return(10, 0, 0));
        assert_eq!(stays, [2, 4, 8, 16, 32, 64, 128, 256, 300, 300]);
        assert_eq!(stay_after_return(10_000, 1, 1), 0, "it has read a record");
        assert_eq!(stay_after_return(30_000, 0, 1), 2, "it has timed out");
        assert_eq!(stay_after_return(10_000, 0, 0), 0, "the log is idle");
    }

    #[test]
    fn consumer_that_never_returns_is_forgotten() {
        let origin = Origin {
            connection: ConnectionId::of_number(1),
            slot: Slot::nowhere(ApiKey::Fetch, 12),
            version: 12,
            frame_bytes: 0,
            received: Instant(0),
        };
        let requester = Requester {
            connection_set: Lane::Clients,
            origin,
        };
        let mut redirects = RackRedirects::default();
        let consumer = (requester, RedirectBackoff::default());
        redirects.consumers.insert(requester.connection(), consumer);
        for (ms, count) in [(60_000, 1), (ABSENCE_MAX_MS, 0)] {
            redirects.forget_absent_consumers(Instant(0).plus_ms(ms));
            assert_eq!(redirects.consumers.len(), count);
        }
    }

    #[test]
    fn consumers_of_two_racks_that_arrive_alternately_spread_within_each_rack() {
        let mut chosen = Vec::new();
        let racks = [[2, 3], [4, 5], [2, 3], [4, 5], [2, 3]];
        let choices = racks.map(|rack| choose_in_turn(&mut chosen, &rack).unwrap());
        assert_eq!(choices, [2, 4, 3, 5, 2]);
    }
}
