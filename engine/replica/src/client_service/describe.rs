//! Serves cluster metadata requests, such as ApiVersions, Metadata and DescribeQuorum.
//!
//! Every response is built from local state. Nothing here waits or has side effects.

use super::broker::Broker;
use super::context::Requester;
use super::reassignments::target_error_code;
use crate::now::Now;
use crate::replica::Replica;
use crate::work::response::Lane;
use quorate_net::connection_set::Origin;
use quorate_net::raft_wire::{ENDPOINT_TYPE_BROKER, ENDPOINT_TYPE_CONTROLLER, process_to_wire};
use quorate_raft::{
    Endpoint, ErrorCode, LeaderInfo, NodeId, Obstacle, Offset, ReplicaDescription, Role,
    TargetDescription, Voter,
};
use quorate_security::Guard;
use quorate_wire::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeature,
};
use quorate_wire::apis::api_versions_response;
use quorate_wire::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse, LogEpoch,
};
use quorate_wire::describe_quorum::{
    DescribeQuorumListener, DescribeQuorumNode, DescribeQuorumPartitionResponse,
    DescribeQuorumRequest, DescribeQuorumResponse, DescribeQuorumTopicResponse, DescribedReplica,
    DescribedTarget,
};
use quorate_wire::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, DescribedPartition,
    DescribedTopic,
};
use quorate_wire::hints::ClientHints;
use quorate_wire::metadata::{
    MetadataBroker, MetadataPartition, MetadataRequest, MetadataResponse, MetadataTopic,
    MetadataTopicRequest,
};
use quorate_wire::{ApiKey, KRAFT_VERSION_FEATURE, ListenerKind, Uuid};
use std::collections::BTreeSet;

/// The newest version of Metadata that kafkajs knows.
const KAFKAJS_METADATA_VERSION: i16 = 6;

/// The most problems that a node names as causes for the lack of a leader.
const NO_LEADER_CAUSES_MAX: usize = 4;

/// The most observers that are advertised. Every observer polls the leader for this list, so
/// without a limit the leader's work would grow with the square of their number.
const ADVERTISED_OBSERVERS_MAX: usize = 64;

/// Kafka's error code that tells a client to reconnect through its bootstrap servers.
const REBOOTSTRAP_REQUIRED: ErrorCode = ErrorCode(129);

impl Broker {
    /// Builds the ApiVersions response. Reports `REBOOTSTRAP_REQUIRED` if the client expected a
    /// different cluster or node (KIP-1242).
    pub(super) fn api_versions(
        &self,
        now: Now,
        replica: &Replica,
        requester: Requester,
        request: &ApiVersionsRequest,
    ) -> ApiVersionsResponse {
        let kind = match requester.connection_set {
            Lane::Controllers => ListenerKind::Controller,
            Lane::Clients | Lane::Loop(_) => ListenerKind::Client,
        };
        let mut response = api_versions_response(kind, requester.origin.version, request);
        if (self.options.access_control.as_deref()).is_some_and(Guard::has_sasl_or_authorizer) {
            // `kafka-configs.sh` lists users only if it can also ask for their quotas.
            let api_key = ApiKey::DescribeClientQuotas.code();
            let is_before = |api: &ApiVersion| api.api_key < api_key;
            let quotas = ApiVersion {
                api_key,
                ..Default::default()
            };
            let apis = &mut response.api_keys;
            apis.insert(apis.partition_point(is_before), quotas);
        }
        if let Some(record) = replica.raft().voters_record() {
            // Kafka's tools show nothing while the epoch is -1.
            response.finalized_features_epoch = record.offset.0.max(0);
            response.finalized_features = vec![FinalizedFeature {
                name: KRAFT_VERSION_FEATURE.to_owned(),
                max_version_level: 1,
                min_version_level: 1,
            }];
        }
        if kind == ListenerKind::Client && ClientHints::are_supported_by_client(request) {
            let may_describe = !requester.origin.slot.access().hides_topics;
            let committed = replica.raft().committed_offset().filter(|_| may_describe);
            let notice = self
                .options
                .access_control
                .as_deref()
                .and_then(Guard::client_rejection_notice);
            let hints = ClientHints {
                may_merge_appends: replica.key_validation_rules().record_filter.is_none(),
                checks_ttls: true,
                // Access control responds itself if it refuses.
                is_delegated: !request.on_behalf_of.is_empty(),
                committed_offset: Some(committed.unwrap_or_default()),
                running_ms: may_describe.then(|| now.instant.ms_since(replica.started_at)),
                close_reason: notice.map(str::to_owned),
            };
            hints.add_to_response(&mut response);
        }
        let expected = request.cluster_id.as_ref();
        let is_other = expected.is_some_and(|id| {
            self.identity.is_other_cluster(id) || request.node_id != self.identity.node_id
        });
        if is_other && response.error_code.is_none() {
            response = ApiVersionsResponse {
                error_code: REBOOTSTRAP_REQUIRED,
                ..Default::default()
            };
        }
        // Only nodes introduce themselves, and only they need an introduction in return.
        let is_asked = kind == ListenerKind::Controller && !request.process.is_empty();
        if is_asked {
            let mut own = process_to_wire(replica.raft().introduction());
            if let Some(guard) = self.access_control_if_peer(requester.origin) {
                own.client_listeners = guard.own_listeners();
                own.security_files = guard.reported_files();
            }
            response.process = vec![own];
        }
        response
    }

    /// Returns the access control state if the request came from another node.
    fn access_control_if_peer(&self, origin: Origin) -> Option<&Guard> {
        self.options
            .access_control
            .as_deref()
            .filter(|_| origin.slot.access().is_node)
    }
    /// Returns the nodes to advertise to clients. Nodes that have lost contact with the leader are
    /// omitted, because clients would time out on them. So are observers beyond
    /// [`ADVERTISED_OBSERVERS_MAX`].
    pub(super) fn advertised_nodes(&self, now: Now, replica: &Replica) -> Vec<NodeId> {
        let raft = replica.raft();
        let mut observers = 0;
        let is_advertised = |id: &NodeId| {
            let is_needed = raft.voters().get(*id).is_some()
                || [Some(raft.node_id()), raft.leader_id()].contains(&Some(*id));
            let is_listed = (is_needed || observers < ADVERTISED_OBSERVERS_MAX)
                && self.is_node_in_contact(now, replica, *id);
            observers += usize::from(is_listed && !is_needed);
            is_listed
        };
        let ids = self.endpoint_directory.iter().map(|(id, _)| id);
        ids.filter(is_advertised).collect()
    }

    /// Pairs each node with its endpoint on the client's listener, skipping nodes without that
    /// listener.
    fn nodes_with_endpoints(
        &self,
        origin: Origin,
        nodes: Vec<NodeId>,
    ) -> impl Iterator<Item = (NodeId, Endpoint)> {
        nodes
            .into_iter()
            .filter_map(move |id| Some((id, self.node_endpoint_for_client(origin, id)?)))
    }

    pub(super) fn is_node_in_contact(&self, now: Now, replica: &Replica, id: NodeId) -> bool {
        match replica.raft().role() {
            Role::Leader => !replica.raft().is_silent(now.instant, id),
            // Its last leader may have been cut off too, and have reported the majority as absent.
            _ if replica.raft().is_stranded_observer(now.instant) => true,
            // The previous leader may have reported the current leader as absent.
            _ => !self.endpoint_directory.is_absent(id) || replica.raft().leader_id() == Some(id),
        }
    }

    /// Builds the DescribeTopicPartitions response. Unlike Metadata, it lists no observers as
    /// replicas, because Kafka's reassignment tool reads it. It never needs pagination.
    pub(super) fn describe_topic_partitions(
        &self,
        now: Now,
        replica: &Replica,
        request: DescribeTopicPartitionsRequest,
    ) -> DescribeTopicPartitionsResponse {
        let mut names: BTreeSet<_> = request.topics.into_iter().map(|one| one.name).collect();
        if names.is_empty() {
            names.insert(self.identity.topic_name.clone());
        }
        let start = request.cursor.unwrap_or_default();
        names.retain(|name| (name, 0) >= (&start.topic_name, start.partition_index));
        let leader = replica.raft().leader_for_clients();
        let topics = names.into_iter().map(|name| {
            let asked = MetadataTopicRequest {
                name: Some(name),
                ..Default::default()
            };
            let topic = self.requested_topic_metadata(now, replica, 0, &leader, &asked);
            let partitions = topic.partitions.into_iter().map(|one| DescribedPartition {
                error_code: one.error_code,
                leader_id: one.leader_id,
                leader_epoch: one.leader_epoch,
                replica_nodes: one.replica_nodes,
                isr_nodes: one.isr_nodes,
                ..Default::default()
            });
            DescribedTopic {
                error_code: topic.error_code,
                name: topic.name,
                topic_id: topic.topic_id,
                partitions: partitions.collect(),
                ..Default::default()
            }
        });
        DescribeTopicPartitionsResponse {
            topics: topics.collect(),
            ..Default::default()
        }
    }

    pub(super) fn metadata(
        &self,
        now: Now,
        replica: &Replica,
        origin: Origin,
        request: &MetadataRequest,
    ) -> MetadataResponse {
        let version = origin.version;
        let mut leader = replica.raft().leader_for_clients();
        let mut nodes: Vec<_> = self
            .nodes_with_endpoints(origin, self.advertised_nodes(now, replica))
            .collect();
        // kafka-python never asks again if a response names a leader and lacks its address.
        if nodes
            .iter()
            .all(|(id, _)| Some(*id) != self.advertised_leader(&leader))
        {
            leader.leader_id = None;
        }
        // After a start, the stored leader may be long gone.
        let raft = replica.raft();
        let is_cut_off = raft.is_cut_off() || raft.is_refused();
        let has_met_leader = raft.role() == Role::Leader || raft.high_watermark().is_some();
        // Given a single broker, Python clients forget all other addresses, but they ignore an
        // empty list. librdkafka accepts an empty list, and may then never connect again.
        let mut error_code = ErrorCode::NONE;
        if let [(only, _)] = nodes[..]
            && (!has_met_leader || self.advertised_leader(&leader).is_none())
            && Self::reported_voter_ids(replica)
                .iter()
                .any(|id| *id != only)
        {
            if !origin.slot.is_librdkafka() {
                nodes.clear();
            } else if is_cut_off {
                error_code = REBOOTSTRAP_REQUIRED;
            }
        }
        // librdkafka keeps asking the same node as long as that node lists itself. Omitting it is
        // safe, because every majority includes one of the other voters.
        let own = self.identity.node_id;
        let is_listed = |voter: &NodeId| nodes.iter().any(|(id, _)| id == voter);
        let cannot_find_leader = is_cut_off && leader.leader_id.is_none_or(|id| id == own)
            || raft.is_stranded_observer(now.instant);
        let omits_itself =
            cannot_find_leader && Self::reported_voter_ids(replica).iter().all(is_listed);
        if omits_itself {
            nodes.retain(|(id, _)| *id != own);
            leader.leader_id = None;
        }
        let brokers = nodes.into_iter().map(|(node_id, endpoint)| MetadataBroker {
            node_id,
            host: endpoint.host.to_string(),
            port: i32::from(endpoint.port),
            rack: self.rack_of(node_id),
        });
        let brokers: Vec<_> = brokers.collect();
        // Version 0 asks for all topics with an empty list, later ones with null.
        let mut topics: Vec<_> = match &request.topics {
            asked if origin.slot.access().hides_topics => {
                let denied = |asked| MetadataTopic {
                    topic_id: Uuid::ZERO,
                    ..topic_metadata_error(version, asked, ErrorCode::TOPIC_AUTHORIZATION_FAILED)
                };
                asked.iter().flatten().map(denied).collect()
            }
            None => vec![self.topic_metadata(now, replica, &leader)],
            Some(topics) if topics.is_empty() && version == 0 => {
                vec![self.topic_metadata(now, replica, &leader)]
            }
            Some(topics) => {
                // Describe the log only once, so that a small request cannot cause a huge response.
                let mut is_described = false;
                let asked = topics.iter();
                asked
                    .map(|topic| {
                        self.requested_topic_metadata(now, replica, version, &leader, topic)
                    })
                    .filter(|topic| {
                        topic.partitions.is_empty() || !std::mem::replace(&mut is_described, true)
                    })
                    .collect()
            }
        };
        for partition in topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            add_observers_with_racks(partition, &brokers);
            // kafkajs discards a response with an error, and would never learn of the other nodes.
            if omits_itself && version == KAFKAJS_METADATA_VERSION {
                partition.error_code = ErrorCode::NONE;
            }
        }
        MetadataResponse {
            error_code,
            brokers,
            cluster_id: Some(self.cluster_id(replica)),
            controller_id: self.advertised_leader(&leader).unwrap_or(-1),
            topics,
            ..Default::default()
        }
    }

    fn requested_topic_metadata(
        &self,
        now: Now,
        replica: &Replica,
        version: i16,
        leader: &LeaderInfo,
        asked: &MetadataTopicRequest,
    ) -> MetadataTopic {
        // Java's client sends an empty name with an id.
        let is_named = |name: &&String| !name.is_empty() || asked.topic_id == Uuid::default();
        let name = asked.name.as_ref().filter(is_named);
        let by_name = name == Some(&self.identity.topic_name);
        let by_id = name.is_none() && asked.topic_id == Uuid(self.identity.topic_id);
        if by_name || by_id {
            return self.topic_metadata(now, replica, leader);
        }
        let error_code = if name.is_some() {
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        } else {
            ErrorCode::UNKNOWN_TOPIC_ID
        };
        topic_metadata_error(version, asked, error_code)
    }

    fn topic_metadata(&self, now: Now, replica: &Replica, leader: &LeaderInfo) -> MetadataTopic {
        let voters = Self::reported_voter_ids(replica);
        let leader_id = self.advertised_leader(leader);
        let error_code = if leader_id.is_some() {
            ErrorCode::NONE
        } else {
            ErrorCode::LEADER_NOT_AVAILABLE
        };
        MetadataTopic {
            name: Some(self.identity.topic_name.clone()),
            topic_id: Uuid(self.identity.topic_id),
            partitions: vec![MetadataPartition {
                error_code,
                partition_index: 0,
                leader_id: leader_id.unwrap_or(-1),
                leader_epoch: leader.epoch,
                replica_nodes: voters.clone(),
                isr_nodes: voters
                    .into_iter()
                    .filter(|id| self.is_node_in_contact(now, replica, *id))
                    .collect(),
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    pub(super) fn describe_quorum(
        &self,
        now: Now,
        replica: &Replica,
        request: &DescribeQuorumRequest,
    ) -> DescribeQuorumResponse {
        let mut described = false;
        let topics = request.topics.iter().map(|topic| {
            let is_ours = topic.topic_name == self.identity.topic_name;
            let partitions = topic.partitions.iter().map(|partition| {
                let index = partition.partition_index;
                let is_log = is_ours && index == 0;
                // Describe the log only once, so that a small request cannot cause a huge response.
                if is_log && !std::mem::replace(&mut described, true) {
                    return self.describe_partition(now, replica);
                }
                let error_code = if is_log {
                    ErrorCode::INVALID_REQUEST
                } else {
                    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
                };
                DescribeQuorumPartitionResponse {
                    partition_index: index,
                    error_code,
                    ..Default::default()
                }
            });
            DescribeQuorumTopicResponse {
                topic_name: topic.topic_name.clone(),
                partitions: partitions.collect(),
            }
        });
        let topics: Vec<_> = topics.collect();
        let described = topics.iter().flat_map(|topic| &topic.partitions);
        let any = described
            .into_iter()
            .any(|partition| partition.error_code.is_none());
        let voters = replica.raft().voters_with_current_addresses();
        let voters = voters.voters().iter();
        let voters = voters.filter(|voter| any && voter.endpoint.is_known());
        DescribeQuorumResponse {
            topics,
            nodes: voters
                .map(|voter| DescribeQuorumNode {
                    node_id: voter.key.id,
                    listeners: vec![DescribeQuorumListener {
                        name: self.identity.listener_name.clone(),
                        host: voter.endpoint.host.to_string(),
                        port: voter.endpoint.port,
                    }],
                })
                .collect(),
            ..Default::default()
        }
    }

    /// Builds the DescribeCluster response.
    ///
    /// A client listener reports client endpoints only. A controller listener reports either
    /// controller endpoints (KIP-919) or client endpoints, which is how nodes learn each other's.
    pub(super) fn describe_cluster(
        &self,
        now: Now,
        replica: &Replica,
        Requester {
            connection_set,
            origin,
        }: Requester,
        request: &DescribeClusterRequest,
    ) -> DescribeClusterResponse {
        let refuse = |error_code, message: &str| DescribeClusterResponse {
            error_code,
            error_message: Some(message.to_owned()),
            endpoint_type: request.endpoint_type,
            ..Default::default()
        };
        let leader = replica.raft().leader_for_clients();
        let (controller_id, brokers) = match (request.endpoint_type, connection_set) {
            // Other nodes expect the endpoint of each node's first client listener.
            (ENDPOINT_TYPE_BROKER, Lane::Controllers) => {
                let first = |id| Some((id, self.endpoint_directory.get(id)?.clone()));
                let nodes = self.advertised_nodes(now, replica).into_iter();
                (
                    self.advertised_leader(&leader),
                    nodes.filter_map(first).collect(),
                )
            }
            (ENDPOINT_TYPE_BROKER, _) => {
                let nodes = self.nodes_with_endpoints(origin, self.advertised_nodes(now, replica));
                (self.advertised_leader(&leader), nodes.collect())
            }
            (ENDPOINT_TYPE_CONTROLLER, Lane::Controllers) => {
                let voters = replica.raft().voters_with_current_addresses();
                let voters = voters.voters().iter();
                // A leader may have moved since the configuration was written.
                let announced = |id| {
                    if leader.leader_id == Some(id) {
                        leader.endpoint.clone()
                    } else {
                        None
                    }
                };
                let endpoint_of = |voter: &Voter| {
                    announced(voter.key.id).unwrap_or_else(|| voter.endpoint.clone())
                };
                let brokers: Vec<_> = voters
                    .map(|voter| (voter.key.id, endpoint_of(voter)))
                    .filter(|(_, endpoint)| endpoint.is_known())
                    .collect();
                (leader.leader_id, brokers)
            }
            (ENDPOINT_TYPE_CONTROLLER, _) => {
                let message = "a client listener does not report controller endpoints. Connect to \
                               a controller listener";
                return refuse(ErrorCode::MISMATCHED_ENDPOINT_TYPE, message);
            }
            _ => {
                return refuse(
                    ErrorCode::UNSUPPORTED_ENDPOINT_TYPE,
                    "unknown endpoint type",
                );
            }
        };
        let guard = self.access_control_if_peer(origin);
        // A node without security cannot tell other nodes from clients.
        let is_for_node =
            connection_set == Lane::Controllers && request.endpoint_type == ENDPOINT_TYPE_BROKER;
        let addresses = self
            .options
            .access_control
            .as_deref()
            .filter(|_| is_for_node);
        let may_describe_log = !origin.slot.access().hides_topics;
        DescribeClusterResponse {
            security_checksum: guard.map_or(0, Guard::checksum),
            authorizer_checksum: guard.map_or(0, Guard::settings_checksum),
            security_files: match guard {
                Some(guard) => guard.reported_files(),
                None => self
                    .options
                    .access_control
                    .as_deref()
                    .map_or(0, Guard::access_control_flags),
            },
            node_id: self.identity.node_id,
            history_id: replica.raft().history_id().id as i64,
            is_restored: replica.raft().history_id().restore_origin_id != 0,
            restore_origin_id: replica.raft().history_id().restore_origin_id.cast_signed(),
            epochs: match may_describe_log && !is_for_node {
                true => log_epochs(replica),
                false => Vec::new(),
            },
            endpoint_type: request.endpoint_type,
            cluster_id: self.cluster_id(replica),
            controller_id: controller_id.unwrap_or(-1),
            brokers: brokers
                .into_iter()
                .map(|(broker_id, endpoint)| DescribeClusterBroker {
                    broker_id,
                    listeners: addresses.map_or(Vec::new(), |all| all.listeners_of(broker_id)),
                    host: endpoint.host.to_string(),
                    port: i32::from(endpoint.port),
                    rack: self.rack_of(broker_id),
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        }
    }
}

/// Lists the observers that have a rack as replicas, because Java's consumer refuses to read from
/// any other node. They also count as in sync, so that no tool reports the log as under-replicated.
fn add_observers_with_racks(partition: &mut MetadataPartition, nodes: &[MetadataBroker]) {
    for node in nodes.iter().filter(|node| node.rack.is_some()) {
        if !partition.replica_nodes.contains(&node.node_id) {
            partition.replica_nodes.push(node.node_id);
            partition.isr_nodes.push(node.node_id);
        }
    }
}

fn log_epochs(replica: &Replica) -> Vec<LogEpoch> {
    let epochs = replica.raft().committed_epochs().into_iter();
    let epochs = epochs.map(|one| LogEpoch {
        epoch: one.epoch.0,
        start_offset: one.start_offset.0,
        end_offset: one.end_offset.0,
        checksum: one.crc.map_or(-1, i64::from),
    });
    epochs.collect()
}

fn topic_metadata_error(
    version: i16,
    asked: &MetadataTopicRequest,
    error_code: ErrorCode,
) -> MetadataTopic {
    // Responses may leave the name out from version 12 on, requests from version 10 on.
    let nameless = (version < 12).then(String::new);
    MetadataTopic {
        error_code,
        name: asked.name.clone().or(nameless),
        topic_id: asked.topic_id,
        ..Default::default()
    }
}

impl Broker {
    /// Builds the DescribeQuorum result of a node that is not the leader. If the node follows no
    /// leader, the message names the causes after a colon.
    fn describe_quorum_as_non_leader(
        &self,
        now: Now,
        replica: &Replica,
    ) -> DescribeQuorumPartitionResponse {
        let leader = replica.raft().leader_for_clients();
        let mut message = "this node is not the leader of the quorum".to_owned();
        let lost = replica.diagnose_lost_majority(now.instant, &self.options.problems);
        if lost.is_some() || replica.raft().role() != Role::Follower || leader.leader_id.is_none() {
            let problems = self.options.problems.current(now.instant);
            let causes: Vec<String> = lost
                .iter()
                .map(ToString::to_string)
                .chain(replica.election_blocked_reason(now.instant))
                .chain(
                    problems
                        .iter()
                        .take(NO_LEADER_CAUSES_MAX)
                        .map(ToString::to_string),
                )
                .collect();
            if !causes.is_empty() {
                message = format!("{message}: {}", causes.join(". "));
            }
        }
        DescribeQuorumPartitionResponse {
            error_code: ErrorCode::NOT_LEADER_OR_FOLLOWER,
            error_message: Some(message),
            leader_id: leader.leader_id.unwrap_or(-1),
            leader_epoch: leader.epoch,
            ..Default::default()
        }
    }

    /// Builds the DescribeQuorum result for the log's partition.
    fn describe_partition(&self, now: Now, replica: &Replica) -> DescribeQuorumPartitionResponse {
        let Some(quorum) = replica.raft().describe(now.instant) else {
            return self.describe_quorum_as_non_leader(now, replica);
        };
        let describe = |one: &ReplicaDescription| DescribedReplica {
            replica_id: one.replica.id,
            replica_directory_id: one.replica.directory_id,
            log_end_offset: one.log_end_offset.unwrap_or(Offset(-1)),
            last_fetch_timestamp: one.last_fetch.map_or(-1, |at| now.wall_ms_of(at)),
            last_caught_up_timestamp: one.last_caught_up.map_or(-1, |at| now.wall_ms_of(at)),
        };
        let target = |target: &TargetDescription| DescribedTarget {
            replica_id: target.replica.id,
            replica_directory_id: target.replica.directory_id,
            error_code: target_error_code(replica, target),
            lag: match target.obstacle {
                Some(Obstacle::Lagging(records)) => i64::try_from(records).unwrap_or(i64::MAX),
                _ => 0,
            },
        };
        DescribeQuorumPartitionResponse {
            targets: quorum.targets.iter().map(target).collect(),
            leader_id: quorum.leader_id,
            leader_epoch: quorum.leader_epoch,
            high_watermark: quorum.high_watermark.unwrap_or(Offset(-1)),
            current_voters: quorum.voters.iter().map(describe).collect(),
            observers: quorum.observers.iter().map(describe).collect(),
            problems: self
                .options
                .problems
                .current(now.instant)
                .iter()
                .map(Into::into)
                .collect(),
            ..Default::default()
        }
    }
}
