//! Makes the admin client of librdkafka notice that its controller is gone.
//!
//! That client sends each call to the node that a Metadata response has named as the controller.
//! If that node dies, it asks again only after minutes, or when it opens another connection. So
//! the other nodes close its idle connections. Producers and consumers ask again by themselves.

use super::context::{Context, PendingRequests, Requester};
use crate::work::response::Lane;
use quorate_raft::{Instant, NodeId};
use std::collections::VecDeque;

/// Maximum number of tracked connections. The oldest is evicted first.
const TRACKED_CONNECTIONS_MAX: usize = 1024;

/// How long a connection is tracked. By default, a live client refreshes its metadata every five
/// minutes.
const CONNECTION_TRACKING_TTL_MS: u64 = 600_000;

const CHECK_INTERVAL_MS: u64 = 1_000;

/// An admin client's connection, and the controller that the client probably knows.
struct AdminConnection {
    requester: Requester,
    known_controller: Option<NodeId>,
    last_seen_at: Instant,
}

#[derive(Default)]
pub(super) struct IdleAdminConnections {
    connections: VecDeque<AdminConnection>,
    next_check_at: Instant,
}

impl PendingRequests for IdleAdminConnections {
    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.connections.retain(|one| !is_gone(one.requester));
    }

    fn deadline(&self) -> Option<Instant> {
        (!self.connections.is_empty()).then_some(self.next_check_at)
    }
}

impl IdleAdminConnections {
    /// Tracks a librdkafka admin connection on ApiVersions or Metadata. Both count, because some
    /// connections never send Metadata.
    pub(super) fn track_connection(&mut self, cx: &Context, requester: Requester) {
        if !requester.origin.slot.is_librdkafka_admin()
            || requester.connection_set == Lane::Controllers
        {
            return;
        }
        (self.connections).retain(|one| one.requester.connection() != requester.connection());
        if self.connections.len() == TRACKED_CONNECTIONS_MAX {
            self.connections.pop_front();
        }
        self.connections.push_back(AdminConnection {
            requester,
            known_controller: cx
                .broker
                .advertised_leader(&cx.replica.raft().leader_for_clients()),
            last_seen_at: cx.now.instant,
        });
    }

    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        let now = cx.now.instant;
        if self.connections.is_empty() || now < self.next_check_at {
            return;
        }
        self.next_check_at = now.plus_ms(CHECK_INTERVAL_MS);
        self.connections
            .retain(|one| now.ms_since(one.last_seen_at) < CONNECTION_TRACKING_TTL_MS);
        // The client would keep its controller if the next response named none.
        let Some(leader) = cx
            .broker
            .advertised_leader(&cx.replica.raft().leader_for_clients())
        else {
            return;
        };
        self.connections.retain(|one| {
            let is_there =
                |id| id == leader || cx.broker.is_node_in_contact(cx.now, cx.replica, id);
            if one.known_controller.is_some_and(is_there)
                || now.ms_since(one.last_seen_at) < CHECK_INTERVAL_MS
            {
                return true;
            }
            let mut requester = one.requester;
            requester.origin.slot = requester.origin.slot.into_answered();
            cx.close_connection(requester);
            false
        });
    }
}
