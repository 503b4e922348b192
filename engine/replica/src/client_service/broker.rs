//! The node as clients see it: its identity, its addresses, and whether it serves them now.

use super::access_feed::AccessFeed;
use crate::now::Now;
use crate::replica::Replica;
use crate::work::batch_check::BatchRules;
use quorate_net::connection_set::Origin;
use quorate_net::peers::directory::Directory;
use quorate_net::raft_wire::Identity;
use quorate_problems::Problems;
use quorate_raft::{Endpoint, ErrorCode, LeaderInfo, NodeId, Role};
use quorate_security::Guard;
use quorate_wire::describe_configs::DescribedConfig;
use quorate_wire::{BrokerEndpoint, LeaderIdAndEpoch, Uuid};
use std::sync::Arc;

/// The facts about this node that only its driver knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeDescription {
    /// The keys of its configuration, without the values of secrets.
    pub configs: Vec<DescribedConfig>,
    /// Its data directory.
    pub log_dir: String,
}

/// The settings of a [`ClientService`](super::ClientService).
#[doc(hidden)]
pub struct ServiceOptions {
    /// Which batches it takes.
    pub rules: BatchRules,
    /// What DescribeConfigs and DescribeLogDirs report about this node.
    pub node: NodeDescription,
    /// How long an observer may lack committed records and still serve reads.
    pub observer_lag_max_ms: Option<u64>,
    /// The list that DescribeQuorum reports.
    pub problems: Problems,
    /// Knows the further client listeners of all nodes, and what this node reports to them. It
    /// gets the users and rules of the log.
    pub guard: Option<Arc<Guard>>,
}

impl ServiceOptions {
    /// For a member without a node around it.
    #[must_use]
    pub fn with_rules(rules: BatchRules) -> Self {
        Self {
            rules,
            node: NodeDescription::default(),
            observer_lag_max_ms: None,
            problems: Problems::default(),
            guard: None,
        }
    }
}

/// The facts that all parts of the service read. No request changes them.
pub(crate) struct Broker {
    pub(super) identity: Arc<Identity>,
    pub(super) directory: Directory,
    pub(crate) options: ServiceOptions,
    /// If this node leads: its lease runs.
    pub(super) has_lease: bool,
    /// This node is an observer that has lacked committed records for too long.
    lags: bool,
    /// This node is about to leave.
    pub(super) refuses_appends: bool,
    pub(super) access: AccessFeed,
}

impl Broker {
    pub(super) fn new(
        identity: Arc<Identity>,
        directory: Directory,
        options: ServiceOptions,
    ) -> Self {
        Self {
            identity,
            directory,
            options,
            has_lease: true,
            lags: false,
            refuses_appends: false,
            access: AccessFeed::default(),
        }
    }

    pub(super) fn check_lease(&mut self, now: Now, replica: &Replica) {
        let raft = replica.raft();
        self.has_lease = raft.leads_for_sure(now.instant);
        self.lags = self.options.observer_lag_max_ms.is_some_and(|max_ms| {
            let behind_ms = raft.behind_ms(now.instant);
            !raft.is_voter() && behind_ms.is_none_or(|ms| ms > max_ms)
        });
    }

    pub(super) fn follow_access(&mut self, now: Now, replica: &mut Replica) {
        let guard = self.options.guard.as_deref();
        self.access.follow(now, replica, guard);
    }

    pub(super) fn takes_appends(&self, replica: &Replica) -> bool {
        !self.refuses_appends && replica.raft().role() == Role::Leader
    }

    /// Where the client of `origin` finds a node: at the listener with the name of its own. First
    /// listeners also match if their names differ.
    pub(super) fn endpoint_for(&self, origin: Origin, id: NodeId) -> Option<Endpoint> {
        let first = self.directory.get(id)?;
        let access = origin.slot.access();
        let guard = self.options.guard.as_ref().filter(|_| !access.is_node);
        let same_name = guard.and_then(|guard| guard.address_of(id, access.further_listener));
        same_name.or_else(|| access.further_listener.is_none().then(|| first.clone()))
    }

    /// The id of the cluster as far as it is known.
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
    /// Kafka's nodes stop at a control record that they do not know.
    pub(super) fn has_groups(&self, replica: &Replica) -> bool {
        let mut voters = replica.raft().voters().voters().iter();
        !self.options.rules.for_kraft && !voters.any(|voter| self.directory.is_kafka(voter.key.id))
    }

    /// Whether a partition of a request is not the one log that is here. From version 13 on Fetch
    /// and Produce name a topic by id only.
    pub(super) fn topic_fault(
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

    /// Where clients are sent, if they can be told.
    pub(super) fn host(&self, leader: &LeaderInfo) -> Option<NodeId> {
        leader.leader_id.and_then(|id| self.directory.host_of(id))
    }

    /// Whether this node is where clients read: it leads within its lease, or it follows a
    /// leader that serves none.
    /// Appends it takes only if it leads.
    pub(super) fn serves_reads(&self, replica: &Replica) -> bool {
        let raft = replica.raft();
        match raft.role() {
            // Who knows nothing to be committed has nothing to be wrong about: its readers wait.
            Role::Leader => self.has_lease || raft.high_watermark().is_none(),
            Role::Follower => {
                !self.lags && self.host(&raft.leader_info()) == Some(self.identity.node_id)
            }
            _ => false,
        }
    }

    pub(super) fn leader_id_and_epoch(&self, leader: &LeaderInfo) -> LeaderIdAndEpoch {
        LeaderIdAndEpoch {
            leader_id: self.host(leader).unwrap_or(-1),
            leader_epoch: leader.epoch,
        }
    }

    pub(super) fn broker_endpoint(
        &self,
        origin: Origin,
        leader: &LeaderInfo,
    ) -> Vec<BrokerEndpoint> {
        let endpoint = |node_id| {
            let Endpoint { host, port } = self.endpoint_for(origin, node_id)?;
            Some(BrokerEndpoint {
                node_id,
                host: host.to_string(),
                port: i32::from(port),
                rack: None,
            })
        };
        self.host(leader).and_then(endpoint).into_iter().collect()
    }
}
