//! Voter set changes (KIP-853, KIP-455), which the leader accepts on both listener kinds.

use crate::quorum_info::QuorumInfo;
use crate::retry::Retry;
use crate::session::Session;
use crate::{Client, ClientError};
use quorate_types::{DirectoryId, ErrorCode, NodeId};
use quorate_wire::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use quorate_wire::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignedPartition,
    ReassignedTopic,
};
use quorate_wire::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use quorate_wire::update_features::{FeatureUpdate, UpdateFeaturesRequest, UpdateFeaturesResponse};
use quorate_wire::{ApiKey, KRAFT_VERSION_FEATURE};
use std::time::Duration;

/// Margin by which the server-side timeout is shorter than the client's, so that the response
/// arrives in time.
const SERVER_TIMEOUT_MARGIN: Duration = Duration::from_millis(500);

impl Client {
    /// Returns the leader's view of the quorum.
    ///
    /// # Errors
    /// Fails if no leader responds before the deadline.
    pub async fn quorum_info(&mut self) -> Result<QuorumInfo, ClientError> {
        at_leader!(self, |session| session.quorum_info())
    }

    /// Promotes an observer to voter and waits for the commit.
    ///
    /// # Errors
    /// Returns `Server` if the change is rejected. Also fails when the deadline passes.
    pub async fn add_voter(&mut self, id: NodeId) -> Result<(), ClientError> {
        let info = self.quorum_info().await?;
        if info.voters.iter().any(|voter| voter.id == id) {
            let message = "cannot add the node, because it is a voter already. To replace its data \
                           directory, remove it first";
            return Err(self.rejection_error(
                ApiKey::AddRaftVoter,
                ErrorCode::DUPLICATE_VOTER,
                message,
            ));
        }
        let added = at_leader!(self, |session| session.promote_observer(id));
        // The leader may have another reason for its refusal.
        if let Err(error) = &added
            && error.error_code() == Some(ErrorCode::INVALID_REQUEST)
            && !info.observers.iter().any(|observer| observer.id == id)
        {
            let message = "the node does not fetch from the leader. Start it first, with the \
                           cluster id of this quorum";
            return Err(self.rejection_error(
                ApiKey::AddRaftVoter,
                ErrorCode::VOTER_NOT_FOUND,
                message,
            ));
        }
        // An earlier attempt may have succeeded although its response was lost.
        ignore_error_code(added, ErrorCode::DUPLICATE_VOTER)
    }

    /// Demotes a voter to observer and waits for the commit.
    ///
    /// # Errors
    /// See [`Self::add_voter`].
    pub async fn remove_voter(&mut self, id: NodeId) -> Result<(), ClientError> {
        let info = self.quorum_info().await?;
        let Some(voter) = info.voters.iter().find(|voter| voter.id == id) else {
            let message = "the node is not a voter";
            return Err(self.rejection_error(
                ApiKey::RemoveRaftVoter,
                ErrorCode::VOTER_NOT_FOUND,
                message,
            ));
        };
        let directory_id = voter.directory_id;
        let removed = at_leader!(self, |session| session.remove_voter(id, directory_id));
        ignore_error_code(removed, ErrorCode::VOTER_NOT_FOUND)
    }

    /// Moves the voters from the configuration into the log (kraft.version 1), so that they can
    /// change. There is no way back.
    ///
    /// # Errors
    /// See [`Self::add_voter`].
    pub async fn upgrade_voters(&mut self) -> Result<(), ClientError> {
        at_leader!(self, |session| session.upgrade_voters())
    }

    /// Starts a stepwise reassignment of the voters to `target`. `None` reverts to the previous
    /// voters.
    ///
    /// Returns once the target is committed to the log. Use [`Self::quorum_info`] to follow the
    /// steps.
    ///
    /// # Errors
    /// See [`Self::add_voter`].
    pub async fn reassign_voters(&mut self, target: Option<&[NodeId]>) -> Result<(), ClientError> {
        at_leader!(self, |session| session.reassign_voters(target))
    }

    fn rejection_error(&self, api: ApiKey, error: ErrorCode, message: &str) -> ClientError {
        ClientError::Server {
            address: self.connector.discovery.likely_leader(),
            api,
            error,
            message: Some(message.to_owned()),
        }
    }
}

fn ignore_error_code(done: Result<(), ClientError>, code: ErrorCode) -> Result<(), ClientError> {
    match done {
        Err(error) if error.error_code() == Some(code) => Ok(()),
        other => other,
    }
}

impl Session {
    fn server_timeout_ms(&self) -> i32 {
        let patience = self.response_timeout.saturating_sub(SERVER_TIMEOUT_MARGIN);
        i32::try_from(patience.as_millis()).unwrap_or(i32::MAX)
    }

    pub(super) async fn quorum_info(&mut self) -> Result<QuorumInfo, ClientError> {
        let response = self.describe_quorum().await?;
        let topic = response.topics.first();
        let partition = topic.and_then(|topic| topic.partitions.first());
        let partition =
            partition.ok_or_else(|| self.incomplete_response_error(ApiKey::DescribeQuorum))?;
        Ok(QuorumInfo::from_response(partition))
    }

    /// Promotes observer `id` to voter. If the leader knows several data directories for that id,
    /// uses the one that fetched most recently.
    async fn promote_observer(&mut self, id: NodeId) -> Result<(), ClientError> {
        let info = self.quorum_info().await?;
        let known = info.observers.iter().filter(|observer| observer.id == id);
        let newest = known.max_by_key(|observer| observer.last_fetch_ms);
        let directory_id = newest.map_or(DirectoryId::UNDEFINED, |newest| newest.directory_id);
        self.add_voter(id, directory_id).await
    }

    async fn add_voter(
        &mut self,
        voter_id: NodeId,
        voter_directory_id: DirectoryId,
    ) -> Result<(), ClientError> {
        let request = AddRaftVoterRequest {
            sender: Vec::new(),
            cluster_id: None,
            timeout_ms: self.server_timeout_ms(),
            voter_id,
            voter_directory_id,
            // The leader knows them from the node itself.
            listeners: Vec::new(),
            ack_when_committed: true,
        };
        let response: AddRaftVoterResponse =
            self.transport.call(request, self.response_timeout).await?;
        let error = response.error_code;
        let message = response.error_message;
        self.check_error_code(ApiKey::AddRaftVoter, error, message)
    }

    async fn remove_voter(
        &mut self,
        voter_id: NodeId,
        voter_directory_id: DirectoryId,
    ) -> Result<(), ClientError> {
        let request = RemoveRaftVoterRequest {
            sender: Vec::new(),
            cluster_id: None,
            voter_id,
            voter_directory_id,
        };
        // The leader may transfer leadership first, which requires an election.
        let limit = self.response_timeout.max(Duration::from_secs(12));
        let response: RemoveRaftVoterResponse = self.transport.call(request, limit).await?;
        let error = response.error_code;
        let message = response.error_message;
        self.check_error_code(ApiKey::RemoveRaftVoter, error, message)
    }

    async fn upgrade_voters(&mut self) -> Result<(), ClientError> {
        let update = FeatureUpdate {
            feature: KRAFT_VERSION_FEATURE.to_owned(),
            max_version_level: 1,
            ..Default::default()
        };
        let request = UpdateFeaturesRequest {
            timeout_ms: self.server_timeout_ms(),
            feature_updates: vec![update],
            validate_only: false,
        };
        let response: UpdateFeaturesResponse =
            self.transport.call(request, self.response_timeout).await?;
        let error = response.error_code;
        let message = response.error_message;
        self.check_error_code(ApiKey::UpdateFeatures, error, message)
    }

    async fn reassign_voters(&mut self, target: Option<&[NodeId]>) -> Result<(), ClientError> {
        let api = ApiKey::AlterPartitionReassignments;
        let partition = ReassignedPartition {
            partition_index: 0,
            replicas: target.map(<[NodeId]>::to_vec),
        };
        let topic = ReassignedTopic {
            name: self.topic.clone(),
            partitions: vec![partition],
        };
        let request = AlterPartitionReassignmentsRequest {
            timeout_ms: self.server_timeout_ms(),
            topics: vec![topic],
            ..Default::default()
        };
        let response: AlterPartitionReassignmentsResponse =
            self.transport.call(request, self.response_timeout).await?;
        self.check_error_code(api, response.error_code, response.error_message)?;
        let topic = response.responses.into_iter().next();
        let partition = topic.and_then(|topic| topic.partitions.into_iter().next());
        let partition = partition.ok_or_else(|| self.incomplete_response_error(api))?;
        self.check_error_code(api, partition.error_code, partition.error_message)
    }
}
