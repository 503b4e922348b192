//! The committed offsets of consumer groups.

use super::session::Session;
use super::tries::Tries;
use super::{Client, ClientError};
use crate::wire::ApiKey;
use crate::wire::list_groups::{ListGroupsRequest, ListGroupsResponse};
use crate::wire::offset_fetch::{
    OffsetFetchGroup, OffsetFetchPartitionResponse, OffsetFetchRequest, OffsetFetchResponse,
};
use quorate_raft::ErrorCode;

/// Their names must fit into one request.
const GROUPS_PER_REQUEST: usize = 100;

type Committed = Vec<(String, OffsetFetchPartitionResponse)>;

impl Client {
    /// Each consumer group that has committed an offset, and that offset.
    ///
    /// # Errors
    /// `Unsupported` from a release without groups, or if no leader answers before the deadline.
    pub async fn committed_offsets(&mut self) -> Result<Committed, ClientError> {
        at_leader!(self, |session| session.committed_offsets())
    }
}

impl Session {
    async fn committed_offsets(&mut self) -> Result<Committed, ClientError> {
        let request = ListGroupsRequest::default();
        let listed: ListGroupsResponse = self.transport.call(request, self.limit).await?;
        self.check_coordinator(ApiKey::ListGroups, listed.error_code)?;
        // A follower lists no groups. The empty name makes it say that it is one.
        let names = listed.groups.into_iter().map(|group| group.group_id);
        let names: Vec<_> = names.chain([String::new()]).collect();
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
            let fetched: OffsetFetchResponse = self.transport.call(request, self.limit).await?;
            for group in fetched.groups {
                self.check_coordinator(ApiKey::OffsetFetch, group.error_code)?;
                let partitions = group.topics.into_iter().flat_map(|topic| topic.partitions);
                committed.extend(partitions.map(|one| (group.group_id.clone(), one)));
            }
        }
        Ok(committed)
    }

    /// The coordinator is the leader, so its absence starts the same search.
    fn check_coordinator(&self, api: ApiKey, error: ErrorCode) -> Result<(), ClientError> {
        let error = match error {
            ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => {
                ErrorCode::NOT_LEADER_OR_FOLLOWER
            }
            other => other,
        };
        self.check(api, error, None)
    }
}
