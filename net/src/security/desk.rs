//! Answers requests about users and rules, and passes changes on to whoever writes the files.
//!
//! A change is answered before it is written: no loop waits for a disk. Whoever asked for it looks
//! again until it is there.

use super::change::{ALLOW, Change, DENY, is_for_this_node, user_changes};
use super::guard::Guard;
use super::rules::Rule;
use super::state::State;
use crate::apis::refusals;
use crate::apis::{ApiRequest, ApiResponse};
use crate::wire::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, AlteredUser,
};
use crate::wire::create_acls::{AclCreation, AclCreationResult, CreateAclsResponse};
use crate::wire::delete_acls::{
    DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsResponse, DeletedAcl,
};
use crate::wire::describe_acls::{
    DescribeAclsRequest, DescribeAclsResponse, DescribedAcl, DescribedAclResource,
};
use crate::wire::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribedUser,
};
use quorate_raft::ErrorCode;
use std::sync::PoisonError;

/// Any of them, in a filter.
const ANY: i8 = 1;
/// All patterns that cover the name.
const MATCH: i8 = 2;

const OFF: &str = "access rules are off on this node. Set authorizer.class.name";
const ELSEWHERE: &str = "each node has its own file of rules. Use `quorate acl add` and `quorate \
                         acl remove`, which change the files of all nodes";
const USERS_ELSEWHERE: &str = "each node has its own file of users. Use `quorate user add` and \
                               `quorate user remove`, which change the files of all nodes";

/// What a filter asks for.
struct Filter<'a> {
    resource_type: i8,
    resource_name: Option<&'a str>,
    pattern_type: i8,
    principal: Option<&'a str>,
    host: Option<&'a str>,
    operation: i8,
    permission_type: i8,
}

impl Filter<'_> {
    fn covers(&self, rule: &AclCreation) -> bool {
        let is = |asked: i8, own: i8| asked == ANY || asked == own;
        let names = |asked: Option<&str>, own: &str| asked.is_none_or(|asked| asked == own);
        let is_name = match (self.resource_name, self.pattern_type) {
            (Some(name), MATCH) => {
                rule.resource_name == "*"
                    || rule.resource_name == name
                    || (rule.resource_pattern_type == 4 && name.starts_with(&rule.resource_name))
            }
            (name, pattern) => {
                names(name, &rule.resource_name)
                    && (pattern == MATCH || is(pattern, rule.resource_pattern_type))
            }
        };
        is_name
            && is(self.resource_type, rule.resource_type)
            && names(self.principal, &rule.principal)
            && names(self.host, &rule.host)
            && is(self.operation, rule.operation)
            && is(self.permission_type, rule.permission_type)
    }
}

impl<'a> From<&'a DescribeAclsRequest> for Filter<'a> {
    fn from(request: &'a DescribeAclsRequest) -> Self {
        Self {
            resource_type: request.resource_type_filter,
            resource_name: request.resource_name_filter.as_deref(),
            pattern_type: request.pattern_type_filter,
            principal: request.principal_filter.as_deref(),
            host: request.host_filter.as_deref(),
            operation: request.operation,
            permission_type: request.permission_type,
        }
    }
}

impl<'a> From<&'a DeleteAclsFilter> for Filter<'a> {
    fn from(filter: &'a DeleteAclsFilter) -> Self {
        Self {
            resource_type: filter.resource_type_filter,
            resource_name: filter.resource_name_filter.as_deref(),
            pattern_type: filter.pattern_type_filter,
            principal: filter.principal_filter.as_deref(),
            host: filter.host_filter.as_deref(),
            operation: filter.operation,
            permission_type: filter.permission_type,
        }
    }
}

/// The response of a node that has neither users nor rules.
#[must_use]
pub fn answer_without_security(request: &ApiRequest) -> ApiResponse {
    refusals::with_error(request, 0, ErrorCode::SECURITY_DISABLED, OFF)
        .expect("each of these requests is answered")
}

impl Guard {
    /// The answer to a request about users or rules; `None` for all others.
    pub(super) fn answer(&self, request: &ApiRequest) -> Option<ApiResponse> {
        let state = self.state();
        let is_about_rules = matches!(
            request,
            ApiRequest::DescribeAcls(_) | ApiRequest::CreateAcls(_) | ApiRequest::DeleteAcls(_)
        );
        if is_about_rules && state.rules().is_none() {
            return Some(answer_without_security(request));
        }
        let refuse = |text| refusals::with_error(request, 0, ErrorCode::INVALID_REQUEST, text);
        match request {
            ApiRequest::CreateAcls(_) | ApiRequest::DeleteAcls(_) if !is_for_this_node(request) => {
                refuse(ELSEWHERE)
            }
            ApiRequest::AlterUserScramCredentials(_) if !is_for_this_node(request) => {
                refuse(USERS_ELSEWHERE)
            }
            ApiRequest::DescribeAcls(request) => Some(describe(&state, &request.into())),
            ApiRequest::CreateAcls(request) => Some(self.add(&request.creations)),
            ApiRequest::DeleteAcls(request) => Some(self.remove(&state, &request.filters)),
            ApiRequest::DescribeUserScramCredentials(request) => Some(users(&state, request)),
            ApiRequest::AlterUserScramCredentials(request) => Some(self.alter_users(request)),
            _ => None,
        }
    }

    /// Has the files changed. Whether somebody does it.
    fn hand_on(&self, change: Change) -> ErrorCode {
        let changes = self.changes.lock().unwrap_or_else(PoisonError::into_inner);
        match changes.as_ref().map(|changes| changes.try_send(change)) {
            Some(Ok(())) => ErrorCode::NONE,
            _ => ErrorCode::REQUEST_TIMED_OUT,
        }
    }

    fn add(&self, creations: &[AclCreation]) -> ApiResponse {
        let rules: Vec<_> = creations.iter().map(Rule::from_wire).collect();
        let good: Vec<Rule> = rules.iter().flatten().cloned().collect();
        let error_code = self.hand_on(Change::Rules(good, Vec::new()));
        let results = rules.iter().map(|rule| match rule {
            Ok(_) => AclCreationResult {
                error_code,
                error_message: None,
            },
            Err(error) => AclCreationResult {
                error_code: ErrorCode::INVALID_REQUEST,
                error_message: Some(error.to_string()),
            },
        });
        CreateAclsResponse {
            results: results.collect(),
            ..Default::default()
        }
        .into()
    }

    fn remove(&self, state: &State, filters: &[DeleteAclsFilter]) -> ApiResponse {
        let mut removed = Vec::new();
        let mut results = Vec::new();
        for filter in filters {
            let filter = Filter::from(filter);
            let rules = state.rules().into_iter().flat_map(|rules| &rules.rules);
            let found: Vec<&Rule> = rules
                .filter(|rule| filter.covers(&rule.to_wire()))
                .collect();
            let deleted = found.iter().map(|rule| {
                let wire = rule.to_wire();
                DeletedAcl {
                    resource_type: wire.resource_type,
                    resource_name: wire.resource_name,
                    pattern_type: wire.resource_pattern_type,
                    principal: wire.principal,
                    host: wire.host,
                    operation: wire.operation,
                    permission_type: wire.permission_type,
                    ..Default::default()
                }
            });
            results.push(DeleteAclsFilterResult {
                matching_acls: deleted.collect(),
                ..Default::default()
            });
            removed.extend(found.into_iter().cloned());
        }
        let error_code = self.hand_on(Change::Rules(Vec::new(), removed));
        for result in &mut results {
            result.error_code = error_code;
        }
        DeleteAclsResponse {
            filter_results: results,
            ..Default::default()
        }
        .into()
    }

    fn alter_users(&self, request: &AlterUserScramCredentialsRequest) -> ApiResponse {
        let (error_code, error_message) = match user_changes(request) {
            Ok(changes) => (self.hand_on(Change::Users(changes)), None),
            Err(error) => (
                ErrorCode::UNSUPPORTED_SASL_MECHANISM,
                Some(error.to_string()),
            ),
        };
        let removed = request.deletions.iter().map(|one| &one.name);
        let mut names: Vec<_> = removed
            .chain(request.upsertions.iter().map(|one| &one.name))
            .collect();
        names.sort();
        names.dedup();
        let results = names.into_iter().map(|name| AlteredUser {
            user: name.clone(),
            error_code,
            error_message: error_message.clone(),
        });
        AlterUserScramCredentialsResponse {
            results: results.collect(),
            ..Default::default()
        }
        .into()
    }
}

fn describe(state: &State, filter: &Filter<'_>) -> ApiResponse {
    let mut resources: Vec<DescribedAclResource> = Vec::new();
    for rule in state.rules().into_iter().flat_map(|rules| &rules.rules) {
        let wire = rule.to_wire();
        if !filter.covers(&wire) {
            continue;
        }
        let is_it = |known: &DescribedAclResource| {
            known.resource_type == wire.resource_type
                && known.resource_name == wire.resource_name
                && known.pattern_type == wire.resource_pattern_type
        };
        let index = resources.iter().position(is_it).unwrap_or_else(|| {
            resources.push(DescribedAclResource {
                resource_type: wire.resource_type,
                resource_name: wire.resource_name.clone(),
                pattern_type: wire.resource_pattern_type,
                acls: Vec::new(),
            });
            resources.len() - 1
        });
        debug_assert!([DENY, ALLOW].contains(&wire.permission_type));
        resources[index].acls.push(DescribedAcl {
            principal: wire.principal,
            host: wire.host,
            operation: wire.operation,
            permission_type: wire.permission_type,
        });
    }
    DescribeAclsResponse {
        resources,
        ..Default::default()
    }
    .into()
}

fn users(state: &State, request: &DescribeUserScramCredentialsRequest) -> ApiResponse {
    let mut results = Vec::new();
    for (name, of_user) in state.users().iter() {
        let asked = request.users.as_ref().filter(|users| !users.is_empty());
        if asked.is_some_and(|users| users.iter().all(|user| user.name != name)) {
            continue;
        }
        let infos = of_user.iter().map(|(hash, credential)| CredentialInfo {
            mechanism: hash.code(),
            iterations: i32::try_from(credential.iterations()).unwrap_or(i32::MAX),
        });
        results.push(DescribedUser {
            user: name.to_owned(),
            credential_infos: infos.collect(),
            ..Default::default()
        });
    }
    for missing in request.users.iter().flatten() {
        if results.iter().all(|found| found.user != missing.name) {
            results.push(DescribedUser {
                user: missing.name.clone(),
                error_code: ErrorCode::RESOURCE_NOT_FOUND,
                error_message: Some("there is no such user".to_owned()),
                ..Default::default()
            });
        }
    }
    DescribeUserScramCredentialsResponse {
        results,
        ..Default::default()
    }
    .into()
}
