//! Lists and describes groups. A group exists while it has members or a committed offset.

use super::Coordinator;
use crate::groups::group::{Group, RebalancePhase};
use quorate_raft::ErrorCode;
use quorate_storage::GroupOffsets;
use quorate_wire::describe_groups::{
    DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup,
};
use quorate_wire::list_groups::{ListGroupsRequest, ListGroupsResponse, ListedGroup};
use std::collections::BTreeSet;

/// The first DescribeGroups version in which an unknown group is an error (KIP-1043).
const GROUP_NOT_FOUND_MIN_VERSION: i16 = 6;

impl<T> Coordinator<T> {
    fn list_groups_entry(&self, offsets: &GroupOffsets, name: &str) -> Option<ListedGroup> {
        let group = self.non_empty_group(name);
        (group.is_some() || offsets.get(name).is_some()).then(|| ListedGroup {
            group_id: name.to_owned(),
            protocol_type: group
                .and_then(Group::protocol_type)
                .unwrap_or("consumer")
                .to_owned(),
            group_state: group.map_or("Empty", Group::state).to_owned(),
            group_type: "classic".to_owned(),
        })
    }

    /// Lists the groups that match the request's state and type filters.
    #[must_use]
    pub fn list(&self, offsets: &GroupOffsets, request: &ListGroupsRequest) -> ListGroupsResponse {
        let filter = |words: &[String]| {
            let words: BTreeSet<_> = words
                .iter()
                .map(|word| word.trim().to_lowercase())
                .collect();
            move |word: &str| words.is_empty() || words.contains(&word.to_lowercase())
        };
        let has_state = filter(&request.states_filter);
        let has_type = filter(&request.types_filter);
        let names = offsets
            .iter()
            .map(|(name, _)| name)
            .chain(self.groups.keys());
        let names: BTreeSet<_> = names.collect();
        let groups = names
            .into_iter()
            .filter_map(|name| self.list_groups_entry(offsets, name));
        ListGroupsResponse {
            groups: groups
                .filter(|one| has_state(&one.group_state) && has_type(&one.group_type))
                .collect(),
            ..Default::default()
        }
    }

    /// Returns the state and members of each requested group.
    #[must_use]
    pub fn describe(
        &self,
        offsets: &GroupOffsets,
        version: i16,
        request: &DescribeGroupsRequest,
    ) -> DescribeGroupsResponse {
        let describe = |name: &String| {
            let mut described = DescribedGroup {
                group_id: name.clone(),
                group_state: "Dead".to_owned(),
                ..Default::default()
            };
            if let Some(listed) = self.list_groups_entry(offsets, name) {
                described.group_state = listed.group_state;
                described.protocol_type = listed.protocol_type;
            } else if version >= GROUP_NOT_FOUND_MIN_VERSION {
                described.error_code = ErrorCode::GROUP_ID_NOT_FOUND;
                described.error_message =
                    Some("the group has neither members nor a committed offset".to_owned());
            }
            if let Some(group) = self.non_empty_group(name) {
                described.members = group.describe_members();
                if group.phase == RebalancePhase::Stable {
                    described.protocol_data.clone_from(&group.protocol);
                }
            }
            described
        };
        // Skip duplicates, so that a small request cannot cause a huge response.
        let mut seen = BTreeSet::new();
        DescribeGroupsResponse {
            groups: request
                .groups
                .iter()
                .filter(|name| seen.insert(*name))
                .map(describe)
                .collect(),
            ..Default::default()
        }
    }
}
