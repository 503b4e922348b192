//! Limits a controller listener without authentication to the nodes that an application lists.
//!
//! A node only claims its id, in the client id of its requests. This keeps tools and other nodes
//! away from the records, but not a program that pretends to be a listed node.

use super::callers::{KnownVoters, node_in_client_id};
use crate::Inbound;
use quorate_raft::{ErrorCode, NodeId};
use quorate_wire::apis::refusals::with_error;
use quorate_wire::{ApiKey, ApiResponse};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

const NODE_CALL_CLIENT_ID_PREFIX: &str = "quorate-node-";

const NOT_ADMITTED_MESSAGE: &str = "authentication is enabled, so this peer port serves only the \
    members of its cluster. Give the members and this command --secret, or peer certificates. On a \
    trusted network, start the members with --insecure instead";

/// Returns the client id for the requests that node `id` sends outside of its links to its peers.
#[must_use]
pub fn node_call_client_id(id: NodeId) -> String {
    format!("{NODE_CALL_CLIENT_ID_PREFIX}{id}")
}

/// The nodes that a listener serves besides the voters. Clones share the list. By default, the
/// listener serves everyone.
#[derive(Clone, Debug, Default)]
pub struct AdmittedNodes(Arc<SharedList>);

#[derive(Debug, Default)]
struct SharedList {
    is_limited: AtomicBool,
    ids: RwLock<Vec<NodeId>>,
}

impl AdmittedNodes {
    /// Replaces the list, also for open connections. `None` admits everyone.
    pub fn set(&self, ids: Option<Vec<NodeId>>) {
        let is_limited = ids.is_some();
        *self.0.ids.write().unwrap_or_else(PoisonError::into_inner) = ids.unwrap_or_default();
        self.0.is_limited.store(is_limited, Ordering::Release);
    }

    #[inline]
    pub(super) fn is_limited(&self) -> bool {
        self.0.is_limited.load(Ordering::Acquire)
    }

    /// Returns the response to a request whose sender is not admitted.
    #[inline(never)]
    pub(super) fn refusal(
        &self,
        voters: &KnownVoters,
        inbound: &Inbound,
    ) -> Option<Box<ApiResponse>> {
        let client_id = inbound.header.client_id.as_deref().unwrap_or_default();
        let node = node_in_client_id(client_id).or_else(|| {
            client_id
                .strip_prefix(NODE_CALL_CLIENT_ID_PREFIX)?
                .parse()
                .ok()
        });
        let is_listed = |id| {
            let ids = self.0.ids.read().unwrap_or_else(PoisonError::into_inner);
            ids.contains(&id)
        };
        let is_admitted = match inbound.request.api() {
            // A node needs these to find the leader and its own id. They show no record.
            ApiKey::ApiVersions
            | ApiKey::SaslHandshake
            | ApiKey::SaslAuthenticate
            | ApiKey::DescribeCluster
            | ApiKey::DescribeQuorum
            | ApiKey::AskState => true,
            // The sender may have become a voter while this node was down.
            ApiKey::Vote | ApiKey::BeginQuorumEpoch | ApiKey::EndQuorumEpoch => node.is_some(),
            _ => node.is_some_and(|id| voters.contains(id) || is_listed(id)),
        };
        if is_admitted {
            return None;
        }
        let (version, error) = (
            inbound.header.api_version,
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        );
        let response = with_error(&inbound.request, version, error, NOT_ADMITTED_MESSAGE);
        let mut response = response.expect("a controller listener gets no Produce");
        // Replicas expect a top-level error.
        if let ApiResponse::Fetch(fetch) = &mut response {
            fetch.error_code = error;
        }
        Some(Box::new(response))
    }
}
