//! Checks a request against the rules for consumer groups, and grants a new user its own groups.

use super::editor::AccessTablesEditor;
use super::tables::{GROUP_RESTRICTED_USERS_ROW, WILDCARD_PRINCIPAL};
use super::view::AccessSnapshot;
use crate::SecurityError;
use crate::node::change::{PATTERN_TYPE_LITERAL, RESOURCE_TYPE_GROUP};
use crate::node::guard::Guard;
use crate::node::principal::Principal;
use crate::node::rule_ref::AclRuleRef;
use crate::node::rules::{Pattern, Rule};
use quorate_wire::ApiRequest;
use quorate_wire::right::{Operation, Resource};
use std::net::{IpAddr, Ipv4Addr};

/// Returns the rule of `user` for the groups whose names begin with `prefix`.
fn own_groups_rule(user: &str, prefix: &str, is_deny: bool) -> Rule {
    Rule {
        is_deny,
        operation: Operation::All,
        pattern: Pattern::GroupPrefix(prefix.to_owned()),
        host: None,
        principal: Principal::from_user_name(user).name,
    }
}

/// Grants the new user `name` the groups that begin with that name, if groups need an ACL.
///
/// The user `bill` must not get the groups of the user `billing`. So where one user's name begins
/// with another's, the groups with the longer name are denied to the user with the shorter one.
/// The new user is also denied the groups that an ACL gives to somebody else.
pub(super) fn grant_own_groups(
    editor: &mut AccessTablesEditor,
    name: &str,
) -> Result<(), SecurityError> {
    let tables = editor.tables_view();
    let everyone = WILDCARD_PRINCIPAL.as_bytes();
    if name == "*" || !tables.is_set_member(GROUP_RESTRICTED_USERS_ROW, everyone) {
        return Ok(());
    }
    let has_own_groups = |user| tables.has_rule(&(&own_groups_rule(user, user, false)).into());
    let mut rules = Vec::new();
    for other in tables.user_names().filter(|other| *other != name) {
        if other.starts_with(name) {
            rules.push(own_groups_rule(name, other, true));
        } else if name.starts_with(other) && has_own_groups(other) {
            rules.push(own_groups_rule(other, name, true));
        }
    }
    let own_groups = own_groups_rule(name, name, false);
    let belongs_to_another = |rule: &AclRuleRef<'_>| {
        rule.resource_type == RESOURCE_TYPE_GROUP
            && !rule.is_deny
            && rule.resource_name.starts_with(name)
            && ![&*own_groups.principal, WILDCARD_PRINCIPAL].contains(&rule.principal)
    };
    if !has_own_groups(name) {
        for rule in tables.all_rules().filter(belongs_to_another) {
            let mut denial = own_groups_rule(name, rule.resource_name, true);
            if rule.pattern_type == PATTERN_TYPE_LITERAL {
                denial.pattern = Pattern::Group(rule.resource_name.to_owned());
            }
            rules.push(denial);
        }
    }
    rules.push(own_groups);
    (rules.iter()).try_for_each(|rule| editor.add_rule(&AclRuleRef::from(rule)))
}

impl Guard {
    /// Returns whether a client without a login could learn that `group` exists.
    #[must_use]
    pub fn is_group_public(&self, group: &str) -> bool {
        let anyone = (&Principal::anonymous(), Ipv4Addr::UNSPECIFIED.into());
        let permissions = self.user_rights(anyone).permissions;
        permissions.has(Resource::Topic, Operation::Describe)
            && self.allows_group(anyone, group, Operation::Describe)
    }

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

    /// Splits a request about several consumer groups into its allowed and its denied part. Returns
    /// `None` if no group is allowed, or for any other kind of request.
    pub(in crate::node) fn split_by_group_permission(
        &self,
        user: (&Principal, IpAddr),
        request: &ApiRequest,
    ) -> Option<(ApiRequest, ApiRequest)> {
        let allows = |group: &str, operation| self.allows_group(user, group, operation);
        match request {
            ApiRequest::DeleteGroups(all) => partition_request_groups(
                all,
                |part| &mut part.groups_names,
                |group| allows(group, Operation::Delete),
            ),
            ApiRequest::DescribeGroups(all) => partition_request_groups(
                all,
                |part| &mut part.groups,
                |group| allows(group, Operation::Describe),
            ),
            ApiRequest::OffsetFetch(all) => partition_request_groups(
                all,
                |part| &mut part.groups,
                |group| allows(&group.group_id, Operation::Describe),
            ),
            _ => None,
        }
    }

    pub(in crate::node) fn allows_group(
        &self,
        user: (&Principal, IpAddr),
        group: &str,
        operation: Operation,
    ) -> bool {
        let view = self.log_access_view.load();
        // A backup would otherwise lack the offsets of the groups that its user cannot see.
        let is_backup = || {
            operation == Operation::Describe
                && (self.principal_permissions(&view, user.0, user.1))
                    .has(Resource::Cluster, Operation::Alter)
        };
        let allows =
            |version: &AccessSnapshot| version.tables_view().allows_group(user, group, operation);
        // No group has the empty name. The commands ask for it to detect a follower.
        self.settings.rules_file.is_none()
            || group.is_empty() && operation == Operation::Describe
            || self.is_super_user(user.0)
            || view
                .latest_snapshot
                .iter()
                .chain(&view.committed_snapshot)
                .all(allows)
            || is_backup()
    }
}

fn partition_request_groups<R: Clone + Into<ApiRequest>, G>(
    request: &R,
    groups: fn(&mut R) -> &mut Vec<G>,
    is_allowed: impl Fn(&G) -> bool,
) -> Option<(ApiRequest, ApiRequest)> {
    let mut allowed = request.clone();
    let all = std::mem::take(groups(&mut allowed));
    let mut denied = allowed.clone();
    (*groups(&mut allowed), *groups(&mut denied)) = all.into_iter().partition(is_allowed);
    (!groups(&mut allowed).is_empty()).then(|| (allowed.into(), denied.into()))
}
