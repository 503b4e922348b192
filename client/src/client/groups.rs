//! Consumer groups, for administrators: their members and their committed offsets.

use crate::retry::Retry;
use crate::session::Session;
use crate::{Client, ClientError};
use quorate_types::{ErrorCode, Offset};
use quorate_wire::ApiKey;
use quorate_wire::delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse};
use quorate_wire::describe_groups::{
    DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup,
};
use quorate_wire::list_groups::{ListGroupsRequest, ListGroupsResponse};
use quorate_wire::offset_commit::{
    OffsetCommitPartition, OffsetCommitRequest, OffsetCommitResponse, OffsetCommitTopic,
};
use quorate_wire::offset_fetch::{
    OffsetFetchGroup, OffsetFetchPartitionResponse, OffsetFetchRequest, OffsetFetchResponse,
};

/// Maximum number of groups per request, chosen to stay within the request size limit.
const GROUPS_PER_REQUEST: usize = 100;

impl Client {
    /// Returns the name and committed offset of each consumer group that has one.
    ///
    /// # Errors
    /// Fails on a controller listener, or if no leader responds before the deadline.
    pub async fn committed_offsets(
        &mut self,
    ) -> Result<Vec<(String, OffsetFetchPartitionResponse)>, ClientError> {
        at_leader!(self, |session| session.committed_offsets())
    }

    /// Describes all consumer groups and their members. If `only` is set, describes just that
    /// group, provided it exists.
    ///
    /// # Errors
    /// See [`Self::committed_offsets`].
    pub async fn describe_groups(
        &mut self,
        only: Option<&str>,
    ) -> Result<Vec<DescribedGroup>, ClientError> {
        at_leader!(self, |session| session.describe_groups(only))
    }

    /// Commits the offset of a group without members.
    ///
    /// # Errors
    /// `Server` with UNKNOWN_MEMBER_ID if it has members; otherwise as [`Self::committed_offsets`].
    pub async fn commit_offset(&mut self, group: &str, offset: Offset) -> Result<(), ClientError> {
        at_leader!(self, |session| session.commit_offset(group, offset))
    }

    /// Deletes a group without members.
    ///
    /// # Errors
    /// `Server` with NON_EMPTY_GROUP or GROUP_ID_NOT_FOUND; otherwise as
    /// [`Self::committed_offsets`].
    pub async fn delete_group(&mut self, group: &str) -> Result<(), ClientError> {
        at_leader!(self, |session| session.delete_group(group))
    }
}

impl Session {
    /// Returns all group names, plus an empty name that serves to detect a non-leader.
    async fn group_names(&mut self) -> Result<Vec<String>, ClientError> {
        let request = ListGroupsRequest::default();
        let listed: ListGroupsResponse =
            self.transport.call(request, self.response_timeout).await?;
        self.check_coordinator_error(ApiKey::ListGroups, listed.error_code)?;
        // A follower returns an empty list. Querying the empty name forces it to return an error.
        let names = listed.groups.into_iter().map(|group| group.group_id);
        Ok(names.chain([String::new()]).collect())
    }

    async fn describe_groups(
        &mut self,
        only: Option<&str>,
    ) -> Result<Vec<DescribedGroup>, ClientError> {
        let names = match only {
            Some(name) => vec![name.to_owned()],
            None => self.group_names().await?,
        };
        let mut groups = Vec::new();
        for names in names.chunks(GROUPS_PER_REQUEST) {
            let request = DescribeGroupsRequest {
                groups: names.to_vec(),
                ..Default::default()
            };
            let response: DescribeGroupsResponse =
                self.transport.call(request, self.response_timeout).await?;
            for group in response.groups {
                if group.group_state != "Dead" {
                    self.check_coordinator_error(ApiKey::DescribeGroups, group.error_code)?;
                    groups.push(group);
                }
            }
        }
        Ok(groups)
    }

    async fn commit_offset(&mut self, group: &str, offset: Offset) -> Result<(), ClientError> {
        let partition = OffsetCommitPartition {
            committed_offset: offset,
            ..Default::default()
        };
        let request = OffsetCommitRequest {
            group_id: group.to_owned(),
            topics: vec![OffsetCommitTopic {
                name: self.topic.clone(),
                partitions: vec![partition],
            }],
            ..Default::default()
        };
        let response: OffsetCommitResponse =
            self.transport.call(request, self.response_timeout).await?;
        let result = response
            .topics
            .first()
            .and_then(|topic| topic.partitions.first());
        let result = result.ok_or_else(|| self.incomplete_response_error(ApiKey::OffsetCommit))?;
        self.check_coordinator_error(ApiKey::OffsetCommit, result.error_code)
    }

    async fn delete_group(&mut self, group: &str) -> Result<(), ClientError> {
        let groups_names = vec![group.to_owned()];
        let request = DeleteGroupsRequest { groups_names };
        let response: DeleteGroupsResponse =
            self.transport.call(request, self.response_timeout).await?;
        let result = response.results.first();
        let result = result.ok_or_else(|| self.incomplete_response_error(ApiKey::DeleteGroups))?;
        self.check_coordinator_error(ApiKey::DeleteGroups, result.error_code)
    }

    async fn committed_offsets(
        &mut self,
    ) -> Result<Vec<(String, OffsetFetchPartitionResponse)>, ClientError> {
        let names = self.group_names().await?;
        let mut committed = Vec::new();
        for names in names.chunks(GROUPS_PER_REQUEST) {
            let groups = names.iter().map(|name| OffsetFetchGroup {
                group_id: name.clone(),
                topics: None,
                ..Default::default()
            });
            let request = OffsetFetchRequest {
                groups: groups.collect(),
                ..Default::default()
            };
            let fetched: OffsetFetchResponse =
                self.transport.call(request, self.response_timeout).await?;
            for group in fetched.groups {
                self.check_coordinator_error(ApiKey::OffsetFetch, group.error_code)?;
                let partitions = group.topics.into_iter().flat_map(|topic| topic.partitions);
                committed.extend(partitions.map(|one| (group.group_id.clone(), one)));
            }
        }
        Ok(committed)
    }

    /// Checks an error code. The leader is the group coordinator, so coordinator errors trigger
    /// leader discovery.
    fn check_coordinator_error(&self, api: ApiKey, error: ErrorCode) -> Result<(), ClientError> {
        let error = match error {
            ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => {
                ErrorCode::NOT_LEADER_OR_FOLLOWER
            }
            other => other,
        };
        self.check_error_code(api, error, None)
    }
}
