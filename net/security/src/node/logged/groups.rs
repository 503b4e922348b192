//! Checks a request against the rules for consumer groups.

use super::view::Version;
use crate::node::guard::Guard;
use crate::node::principal::Principal;
use quorate_wire::ApiRequest;
use quorate_wire::right::Operation;
use std::net::IpAddr;

impl Guard {
    /// Checks the user's permission on each consumer group in the request. Returns the denied
    /// operation, or `None` if all groups are allowed.
    #[inline]
    pub(in crate::node) fn missing_group_permission(
        &self,
        user: (&Principal, IpAddr),
        request: &ApiRequest,
    ) -> Option<Operation> {
        let lacks = |group: &String, operation| {
            (!self.allows_group(user, group, operation)).then_some(operation)
        };
        let any = |groups: &[String], operation| groups.iter().find_map(|it| lacks(it, operation));
        match request {
            ApiRequest::JoinGroup(one) => lacks(&one.group_id, Operation::Read),
            ApiRequest::SyncGroup(one) => lacks(&one.group_id, Operation::Read),
            ApiRequest::Heartbeat(one) => lacks(&one.group_id, Operation::Read),
            ApiRequest::LeaveGroup(one) => lacks(&one.group_id, Operation::Read),
            ApiRequest::OffsetCommit(one) => lacks(&one.group_id, Operation::Read),
            ApiRequest::OffsetDelete(one) => lacks(&one.group_id, Operation::Delete),
            ApiRequest::DeleteGroups(one) => any(&one.groups_names, Operation::Delete),
            ApiRequest::DescribeGroups(one) => any(&one.groups, Operation::Describe),
            ApiRequest::OffsetFetch(one) if one.groups.is_empty() => {
                lacks(&one.group_id, Operation::Describe)
            }
            ApiRequest::OffsetFetch(one) => {
                (one.groups.iter()).find_map(|it| lacks(&it.group_id, Operation::Describe))
            }
            _ => None,
        }
    }

    pub(in crate::node) fn allows_group(
        &self,
        user: (&Principal, IpAddr),
        group: &str,
        operation: Operation,
    ) -> bool {
        let view = self.view.load();
        let allows = |version: &Version| version.read().allows_group(user, group, operation);
        self.settings.rules_file.is_none()
            || self.is_super_user(user.0)
            || view.newest.iter().chain(&view.committed).all(allows)
    }
}
