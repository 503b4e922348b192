//! Encodes the operator's changes as Kafka requests and interprets the responses.

use crate::world::setup::TOPIC;
use quorate_format::{Cleanup, CleanupPolicy};
use quorate_raft::{NodeId, ReplicaKey};
use quorate_wire::add_raft_voter::AddRaftVoterRequest;
use quorate_wire::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignedPartition, ReassignedTopic,
};
use quorate_wire::describe_configs::TOPIC_RESOURCE;
use quorate_wire::incremental_alter_configs::{
    AlteredConfig, AlteredResource, IncrementalAlterConfigsRequest,
};
use quorate_wire::remove_raft_voter::RemoveRaftVoterRequest;
use quorate_wire::update_features::{FeatureUpdate, UpdateFeaturesRequest};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, KRAFT_VERSION_FEATURE};

/// The timeout in the operator's requests.
const REQUEST_TIMEOUT_MS: i32 = 2_000;

/// A change to the voter set or the topic configuration that the operator can request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OperatorChange {
    /// Upgrades `kraft.version`, so that the voter set is stored in the log.
    Upgrade,
    Add(ReplicaKey),
    Remove(ReplicaKey),
    Reassign(Vec<NodeId>),
    Cancel,
    Policy(CleanupPolicy),
    /// Enables conditional writes, and optionally compaction.
    Conditions {
        compacts: bool,
    },
    /// Lets keys expire.
    Expiry {
        /// Whether the log also switches to version 5.
        saves_ages: bool,
    },
}

impl OperatorChange {
    pub(crate) fn changes_voters(&self) -> bool {
        !matches!(
            self,
            Self::Policy(_) | Self::Conditions { .. } | Self::Expiry { .. }
        )
    }

    pub(crate) fn to_request(&self) -> (ApiKey, ApiRequest) {
        match self {
            Self::Upgrade => {
                let update = FeatureUpdate {
                    feature: KRAFT_VERSION_FEATURE.to_owned(),
                    max_version_level: 1,
                    ..Default::default()
                };
                let request = UpdateFeaturesRequest {
                    timeout_ms: REQUEST_TIMEOUT_MS,
                    feature_updates: vec![update],
                    ..Default::default()
                };
                (ApiKey::UpdateFeatures, request.into())
            }
            Self::Add(key) => {
                let request = AddRaftVoterRequest {
                    timeout_ms: REQUEST_TIMEOUT_MS,
                    voter_id: key.id,
                    voter_directory_id: key.directory_id,
                    ..Default::default()
                };
                (ApiKey::AddRaftVoter, request.into())
            }
            Self::Remove(key) => {
                let request = RemoveRaftVoterRequest {
                    voter_id: key.id,
                    voter_directory_id: key.directory_id,
                    ..Default::default()
                };
                (ApiKey::RemoveRaftVoter, request.into())
            }
            Self::Reassign(target) => reassignment_request(Some(target.clone())),
            Self::Cancel => reassignment_request(None),
            Self::Policy(policy) => {
                let off =
                    (policy.cleanup == Cleanup::Delete).then(|| ("conditions", "off".to_owned()));
                alter_configs_request(policy.settings().into_iter().chain(off))
            }
            Self::Expiry { saves_ages } => {
                let version = saves_ages.then(|| ("log.version", "5".to_owned()));
                alter_configs_request([("expiry", "on".to_owned())].into_iter().chain(version))
            }
            Self::Conditions { compacts } => {
                let policy = compacts.then(|| ("cleanup.policy", "compact".to_owned()));
                alter_configs_request([("conditions", "on".to_owned())].into_iter().chain(policy))
            }
        }
    }
}

fn alter_configs_request(
    all: impl Iterator<Item = (&'static str, String)>,
) -> (ApiKey, ApiRequest) {
    let config = |(name, value): (&str, String)| AlteredConfig {
        name: name.to_owned(),
        value: Some(value),
        ..Default::default()
    };
    let resource = AlteredResource {
        resource_type: TOPIC_RESOURCE,
        resource_name: TOPIC.to_owned(),
        configs: all.map(config).collect(),
    };
    let request = IncrementalAlterConfigsRequest {
        sender: Vec::new(),
        resources: vec![resource],
        validate_only: false,
    };
    (ApiKey::IncrementalAlterConfigs, request.into())
}

fn reassignment_request(replicas: Option<Vec<NodeId>>) -> (ApiKey, ApiRequest) {
    let partition = ReassignedPartition {
        partition_index: 0,
        replicas,
    };
    let topic = ReassignedTopic {
        name: TOPIC.to_owned(),
        partitions: vec![partition],
    };
    let request = AlterPartitionReassignmentsRequest {
        timeout_ms: REQUEST_TIMEOUT_MS,
        topics: vec![topic],
        ..Default::default()
    };
    (ApiKey::AlterPartitionReassignments, request.into())
}

/// Returns the error message of a rejected change, or `None` if the change succeeded.
pub(crate) fn rejection_message(response: &ApiResponse) -> Option<&str> {
    let (error, message) = match response {
        ApiResponse::UpdateFeatures(all) => (all.error_code, &all.error_message),
        ApiResponse::AddRaftVoter(all) => (all.error_code, &all.error_message),
        ApiResponse::RemoveRaftVoter(all) => (all.error_code, &all.error_message),
        ApiResponse::AlterPartitionReassignments(all) if !all.error_code.is_none() => {
            (all.error_code, &all.error_message)
        }
        ApiResponse::AlterPartitionReassignments(all) => {
            let partition = &all.responses[0].partitions[0];
            (partition.error_code, &partition.error_message)
        }
        ApiResponse::IncrementalAlterConfigs(all) => {
            (all.responses[0].error_code, &all.responses[0].error_message)
        }
        response => unreachable!("never asked for: {response:?}"),
    };
    (!error.is_none()).then(|| message.as_deref().unwrap_or_default())
}
