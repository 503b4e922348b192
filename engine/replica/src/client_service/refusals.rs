//! Builds success and error responses for quorum reconfiguration requests.

use crate::now::Now;
use crate::replica::Replica;
use quorate_raft::{ErrorCode, NodeId};
use quorate_wire::add_raft_voter::AddRaftVoterResponse;
use quorate_wire::alter_partition_reassignments::{
    AlterPartitionReassignmentsResponse, ReassignedPartitionResponse, ReassignedTopicResponse,
};
use quorate_wire::remove_raft_voter::RemoveRaftVoterResponse;
use quorate_wire::update_features::{FeatureUpdateResult, UpdateFeaturesResponse};
use quorate_wire::{ApiResponse, TargetError};

/// The error reported for a failed reconfiguration request.
#[derive(Debug)]
pub(super) struct Refusal {
    pub(super) error: ErrorCode,
    pub(super) message: String,
    pub(super) target_errors: Vec<TargetError>,
}

impl Refusal {
    pub(super) fn new(error: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            error,
            message: message.into(),
            target_errors: Vec::new(),
        }
    }
}

pub(super) fn format_node_ids(ids: &[NodeId]) -> String {
    let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
    ids.join(", ")
}

pub(super) fn not_leader_refusal() -> Refusal {
    let message = "this node does not lead the quorum. Send the request to the leader";
    Refusal::new(ErrorCode::NOT_CONTROLLER, message)
}

pub(super) fn error_code_and_message(outcome: Result<(), Refusal>) -> (ErrorCode, Option<String>) {
    match outcome {
        Ok(()) => (ErrorCode::NONE, None),
        Err(refusal) => (refusal.error, Some(refusal.message)),
    }
}

pub(super) fn add_voter_response(outcome: Result<(), Refusal>) -> ApiResponse {
    let (error_code, error_message) = error_code_and_message(outcome);
    AddRaftVoterResponse {
        error_code,
        error_message,
        ..Default::default()
    }
    .into()
}

pub(super) fn remove_voter_response(outcome: Result<(), Refusal>) -> ApiResponse {
    let (error_code, error_message) = error_code_and_message(outcome);
    RemoveRaftVoterResponse {
        error_code,
        error_message,
        ..Default::default()
    }
    .into()
}

pub(super) fn update_features_response(
    features: &[&str],
    outcome: Result<(), Refusal>,
) -> ApiResponse {
    let (error_code, error_message) = error_code_and_message(outcome);
    let result = |feature: &&str| FeatureUpdateResult {
        feature: (*feature).to_owned(),
        error_code,
        error_message: error_message.clone(),
    };
    UpdateFeaturesResponse {
        results: features.iter().map(result).collect(),
        error_code,
        error_message: error_message.clone(),
        ..Default::default()
    }
    .into()
}

/// Builds an AlterPartitionReassignments response. It always lists the partition, because Kafka's
/// tool counts the entries.
pub(super) fn reassignment_response(topic: &str, outcome: Result<(), Refusal>) -> ApiResponse {
    let mut partition = ReassignedPartitionResponse::default();
    let mut response = AlterPartitionReassignmentsResponse::default();
    if let Err(refusal) = outcome {
        if refusal.error == ErrorCode::NOT_CONTROLLER {
            // Only a top-level error makes the client look for the leader.
            response.error_code = refusal.error;
            response.error_message = Some(refusal.message.clone());
        }
        partition.error_code = refusal.error;
        partition.error_message = Some(refusal.message);
        partition.target_errors = refusal.target_errors;
    }
    response.responses = vec![ReassignedTopicResponse {
        name: topic.to_owned(),
        partitions: vec![partition],
    }];
    response.into()
}

pub(super) fn target_errors(ids: &[NodeId], error_code: ErrorCode) -> Vec<TargetError> {
    let error = |voter_id: &NodeId| TargetError {
        voter_id: *voter_id,
        error_code,
    };
    ids.iter().map(error).collect()
}

pub(super) fn static_voters_refusal() -> Refusal {
    let message = "this quorum has static voters from controller.quorum.voters (kraft.version 0), \
                   so they cannot change. Run quorate quorum upgrade first, while all voters are \
                   running";
    Refusal::new(ErrorCode::UNSUPPORTED_VERSION, message)
}

pub(super) fn not_ready_message(now: Now, replica: &Replica) -> String {
    match &replica.raft().replicas_blocking_voter_change(now.instant)[..] {
        [] => "the previous change is not committed yet. Try again".to_owned(),
        ids => format!(
            "nodes {} do not respond to the leader, so nothing was changed. Check that they run, \
             and try again",
            format_node_ids(ids)
        ),
    }
}
