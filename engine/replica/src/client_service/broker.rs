//! The node as clients see it: its identity, its addresses, and whether it serves them now.
//!
//! Kafka's controllers serve no clients. While one of them leads, each Quorate node therefore
//! advertises itself as the leader and serves reads. Appends have to wait until a Quorate node
//! leads.

use super::access_feed::AccessTablePublisher;
use crate::now::Now;
use crate::replica::Replica;
use crate::work::batch_check::BatchRules;
use quorate_net::connection_set::Origin;
use quorate_net::peers::directory::Directory;
use quorate_net::raft_wire::Identity;
use quorate_raft::{Endpoint, Epoch, ErrorCode, Instant, LeaderInfo, NodeId, Role};
use quorate_security::Guard;
use quorate_wire::describe_configs::DescribedConfig;
use quorate_wire::problems::Problems;
use quorate_wire::{BrokerEndpoint, LeaderIdAndEpoch, Uuid};
use std::sync::Arc;

/// Node details that the host process supplies for DescribeConfigs and DescribeLogDirs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeDescription {
    /// The node's configuration entries, with secret values omitted.
    pub configs: Vec<DescribedConfig>,
    /// The path of the node's data directory.
    pub log_dir: String,
}

/// The settings of a [`ClientService`](super::ClientService).
pub struct ServiceOptions {
    /// The validation rules for produced batches.
    pub batch_rules: BatchRules,
    /// What DescribeConfigs and DescribeLogDirs report about this node.
    pub node: NodeDescription,
    /// How long an observer may lag behind the committed log and still serve reads.
    pub observer_lag_max_ms: Option<u64>,
    /// The node's current problems, which DescribeQuorum reports.
    pub problems: Problems,
    /// The node's access control, which receives the users and ACL rules from the log. It also
    /// tracks the additional client listeners of all nodes.
    pub access_control: Option<Arc<Guard>>,
    /// The bytes that a connection may append during one commit without counting as bulk. The other
    /// limits on bulk are in proportion to it. Only tests change it.
    pub connection_allowance_bytes: usize,
    /// Whether the node serves a moment of an archive, and so refuses the records of all producers.
    pub is_scratch_quorum: bool,
}

impl ServiceOptions {
    /// Creates options with the given batch rules and defaults for everything else.
    #[must_use]
    pub fn with_rules(batch_rules: BatchRules) -> Self {
        Self {
            batch_rules,
            node: NodeDescription::default(),
            observer_lag_max_ms: None,
            problems: Problems::default(),
            access_control: None,
            connection_allowance_bytes: crate::bulk::CONNECTION_ALLOWANCE_BYTES,
            is_scratch_quorum: false,
        }
    }
}

/// Node-wide state that is shared, read-only, by all request handlers.
pub(crate) struct Broker {
    pub(super) identity: Arc<Identity>,
    pub(super) endpoint_directory: Directory,
    pub(crate) options: ServiceOptions,
    /// Whether this node's leader lease is valid. Only meaningful on the leader.
    pub(super) has_lease: bool,
    /// Whether this node is an observer that has lagged for too long to serve reads.
    pub(super) is_lagging_observer: bool,
    /// The time of the last call of [`Self::check_lease`].
    pub(super) lease_checked_at: Instant,
    /// The last node that was known to lead, which outlasts a loss of contact with it.
    last_leader_id: Option<NodeId>,
    /// The first epoch in which this process has led, or followed the log of a leader.
    pub(super) first_followed_epoch: Option<Epoch>,
    /// Whether appends are rejected because the node is shutting down.
    pub(super) refuses_appends: bool,
    pub(super) access_table_publisher: AccessTablePublisher,
    /// The nodes that a reassignment holds back, each with the time at which its wait began.
    pub(super) delayed_voter_promotions: Vec<(NodeId, Instant)>,
}

impl Broker {
    pub(super) fn new(
        identity: Arc<Identity>,
        endpoint_directory: Directory,
        options: ServiceOptions,
    ) -> Self {
        Self {
            identity,
            endpoint_directory,
            options,
            has_lease: true,
            is_lagging_observer: false,
            lease_checked_at: Instant(0),
            last_leader_id: None,
            first_followed_epoch: None,
            refuses_appends: false,
            access_table_publisher: AccessTablePublisher::default(),
            delayed_voter_promotions: Vec::new(),
        }
    }

    pub(super) fn check_lease(&mut self, now: Now, replica: &Replica) {
        let raft = replica.raft();
        self.lease_checked_at = now.instant;
        self.last_leader_id = raft.leader_id().or(self.last_leader_id);
        if self.first_followed_epoch.is_none() && raft.follows_leader(now.instant) {
            self.first_followed_epoch = Some(raft.epoch());
        }
        self.has_lease = raft.leads_for_sure(now.instant);
        self.is_lagging_observer = self.options.observer_lag_max_ms.is_some_and(|max_ms| {
            !raft.is_voter() && raft.lag_ms(now.instant).is_none_or(|ms| ms > max_ms)
        });
    }

    pub(super) fn sync_access_control(&mut self, now: Now, replica: &mut Replica) {
        let guard = self.options.access_control.as_deref();
        self.access_table_publisher
            .sync_with_log(now, replica, guard);
        self.update_promotable_nodes(now, replica);
    }

    pub(super) fn accepts_appends(&self, replica: &Replica) -> bool {
        !self.refuses_appends && replica.raft().role() == Role::Leader
    }

    /// Returns the endpoint of node `id` on the listener with the same name as the one the client
    /// used. The nodes' first listeners match each other even if their names differ.
    pub(super) fn node_endpoint_for_client(&self, origin: Origin, id: NodeId) -> Option<Endpoint> {
        let first = self.endpoint_directory.get(id)?;
        let access = origin.slot.access();
        let guard = self
            .options
            .access_control
            .as_ref()
            .filter(|_| !access.is_node);
        let same_name = guard.and_then(|guard| guard.address_of(id, access.further_listener));
        same_name.or_else(|| access.further_listener.is_none().then(|| first.clone()))
    }

    pub(super) fn rack_of(&self, id: NodeId) -> Option<String> {
        self.options.access_control.as_ref()?.rack_of(id)
    }

    /// Returns the cluster id, or an empty string if it is not known yet.
    pub(super) fn cluster_id(&self, replica: &Replica) -> String {
        let known = self.identity.known_cluster_id();
        known
            .or(replica.cluster_id())
            .unwrap_or_default()
            .to_owned()
    }
    pub(super) fn is_other_cluster(&self, cluster_id: Option<&str>) -> bool {
        cluster_id.is_some_and(|id| self.identity.is_other_cluster(id))
    }
    /// Returns whether consumer groups are available. They are disabled in a log shared with Kafka
    /// nodes, which stop at unknown control records.
    pub(super) fn supports_consumer_groups(&self, replica: &Replica) -> bool {
        let mut voters = replica.raft().voters().voters().iter();
        !self.options.batch_rules.for_kraft
            && !voters.any(|voter| self.endpoint_directory.is_kafka(voter.key.id))
    }

    /// Returns an error code unless the topic and partition identify this log. From version 13,
    /// Fetch and Produce identify topics by id only.
    pub(super) fn topic_error(
        &self,
        origin: Origin,
        name: &str,
        topic_id: Uuid,
        partition: i32,
    ) -> Option<ErrorCode> {
        let by_id = origin.version >= 13;
        if by_id && topic_id != Uuid(self.identity.topic_id) {
            return Some(ErrorCode::UNKNOWN_TOPIC_ID);
        }
        if (!by_id && name != self.identity.topic_name) || partition != 0 {
            return Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        }
        None
    }

    /// Returns the node to advertise to clients as the leader, if one is known.
    pub(super) fn advertised_leader(&self, leader: &LeaderInfo) -> Option<NodeId> {
        leader
            .leader_id
            .and_then(|id| self.endpoint_directory.host_of(id))
    }

    /// Returns the node to name as `preferred_read_replica` when this replica fails a Fetch.
    ///
    /// franz-go leaves a replica only if it is sent elsewhere, whatever the error. Nodes name only
    /// the last leader that they knew, so they cannot send a consumer in a circle.
    pub(super) fn fallback_read_node(&self) -> Option<NodeId> {
        let host = self.endpoint_directory.host_of(self.last_leader_id?);
        host.filter(|id| *id != self.identity.node_id)
    }

    /// Returns whether this node serves client reads. That is the case for a leader with a valid
    /// lease, and for a follower that stands in for a leader without a client listener.
    pub(super) fn serves_reads(&self, replica: &Replica) -> bool {
        let raft = replica.raft();
        match raft.role() {
            // A leader without a high watermark cannot serve stale data, because its readers wait.
            Role::Leader => self.has_lease || raft.high_watermark().is_none(),
            Role::Follower => {
                !self.is_lagging_observer
                    && self.advertised_leader(&raft.leader_for_clients())
                        == Some(self.identity.node_id)
            }
            _ => false,
        }
    }

    pub(super) fn leader_id_and_epoch(&self, leader: &LeaderInfo) -> LeaderIdAndEpoch {
        LeaderIdAndEpoch {
            leader_id: self.advertised_leader(leader).unwrap_or(-1),
            leader_epoch: leader.epoch,
        }
    }

    pub(super) fn leader_endpoints(
        &self,
        origin: Origin,
        leader: &LeaderInfo,
    ) -> Vec<BrokerEndpoint> {
        let endpoint = |node_id| {
            let Endpoint { host, port } = self.node_endpoint_for_client(origin, node_id)?;
            Some(BrokerEndpoint {
                node_id,
                host: host.to_string(),
                port: i32::from(port),
                rack: self.rack_of(node_id),
            })
        };
        self.advertised_leader(leader)
            .and_then(endpoint)
            .into_iter()
            .collect()
    }
}
