//! Calls about the nodes of a quorum and its current leader.

use crate::retry::Retry;
use crate::session::Session;
use crate::{Address, Client, ClientError};
use quorate_types::{ErrorCode, NodeId};
use quorate_wire::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use quorate_wire::{ApiKey, ListenerKind};
use std::time::Duration;

impl Client {
    /// Returns when the client last followed the quorum into a restored or recovered log.
    #[must_use]
    pub fn restored_at(&self) -> Option<tokio::time::Instant> {
        self.connector.discovery.restore_detected_at()
    }

    /// Returns the racks of the nodes that serve clients and are in contact with the leader.
    ///
    /// # Errors
    /// Fails if no leader responds before the deadline, or if it is a Kafka controller.
    pub async fn node_racks(&mut self) -> Result<Vec<(NodeId, String)>, ClientError> {
        let kind = ListenerKind::Client;
        let cluster = at_leader!(self, |session| session.describe_cluster(kind))?;
        let nodes = cluster.brokers.into_iter();
        let racks = nodes.filter_map(|node| Some((node.broker_id, node.rack?)));
        Ok(racks.collect())
    }

    /// Finds a leader that a majority confirms.
    ///
    /// # Errors
    /// Fails if no such leader responds before the deadline.
    pub async fn confirm_leader(&mut self) -> Result<(), ClientError> {
        at_leader!(self, |session| session.confirm_leader())
    }

    /// Switches this client to the controller listeners of the same cluster.
    ///
    /// # Errors
    /// Fails if no leader responds before the deadline.
    pub async fn switch_to_controllers(&mut self) -> Result<(), ClientError> {
        if self.connector.discovery.settings.listener_kind == ListenerKind::Client {
            let nodes = self.describe_quorum().await?.nodes.into_iter();
            let listeners = nodes.flat_map(|node| node.listeners);
            let controllers = listeners
                .map(|one| Address {
                    host: one.host,
                    port: one.port,
                })
                .collect();
            *self = Self::new(self.connector.discovery.for_controllers(controllers));
        }
        Ok(())
    }
}

impl Session {
    async fn confirm_leader(&mut self) -> Result<(), ClientError> {
        let api = ApiKey::ListPartitionReassignments;
        // Kafka's plain Raft nodes lack this API.
        if !self.transport.supports_api(api) {
            return Ok(());
        }
        let request = ListPartitionReassignmentsRequest::default();
        let response: ListPartitionReassignmentsResponse =
            self.send_read_request(request, Duration::ZERO).await?;
        self.check_error_code(api, response.error_code, response.error_message)?;
        // A node that has stopped leading responds without asking a majority.
        if self.quorum_info().await?.leader_id == self.new_leader_detector.leader_id() {
            Ok(())
        } else {
            self.check_error_code(api, ErrorCode::NOT_CONTROLLER, None)
        }
    }
}
