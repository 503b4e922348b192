//! Responds to requests about users and rules, and passes changes on to whoever writes the files.
//!
//! The response to a change waits in its connection until the change is written.

use super::change::{ALLOW, Change, DENY, is_for_this_node, user_changes};
use super::guard::Guard;
use super::reloader::Written;
use super::state::State;
use crate::node::rules::Rule;
use quorate_raft::ErrorCode;
use quorate_wire::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, AlteredUser,
};
use quorate_wire::apis::refusals;
use quorate_wire::create_acls::{AclCreation, AclCreationResult, CreateAclsResponse};
use quorate_wire::delete_acls::{
    DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsResponse, DeletedAcl,
};
use quorate_wire::describe_acls::{
    DescribeAclsRequest, DescribeAclsResponse, DescribedAcl, DescribedAclResource,
};
use quorate_wire::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribedUser, SecurityFiles,
};
use quorate_wire::{ApiRequest, ApiResponse};
use std::collections::BTreeSet;
use std::sync::PoisonError;
use std::sync::mpsc::sync_channel;

/// Any of them, in a filter.
const ANY: i8 = 1;
/// All patterns that cover the name.
const MATCH: i8 = 2;

const OFF: &str = "access rules are off on this node. Set authorizer.class.name";
const ELSEWHERE: &str = "each node has its own file of rules. Use `quorate acl add` and `quorate \
                         acl remove`, which change the files of all nodes";
const USERS_ELSEWHERE: &str = "each node has its own file of users. Use `quorate user add` and \
                               `quorate user remove`, which change the files of all nodes";

const NO_LOGIN: &str = "this node has no listener with a login, so it does not read its \
                        users.txt. Change that file with `quorate user --file`";

const NOT_PRIVATE: &str = "a node gives its files only over TLS, and only to a user with a \
                           certificate or a login";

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
    let text = match request {
        ApiRequest::AlterUserScramCredentials(_) | ApiRequest::DescribeUserScramCredentials(_) => {
            NO_LOGIN
        }
        _ => OFF,
    };
    refusals::with_error(request, 0, ErrorCode::SECURITY_DISABLED, text)
        .expect("each of these requests is answered")
}

impl Guard {
    /// The response to a request about users or rules; `None` for all others. That to a change
    /// holds only if the change is written. `is_private`: the sender has a name, and TLS.
    pub(super) fn respond(
        &self,
        request: &ApiRequest,
        is_private: bool,
    ) -> Option<(ApiResponse, Option<Written>)> {
        let refuse =
            |error, text: &str| Some((refusals::with_error(request, 0, error, text)?, None));
        let invalid = |text: &str| refuse(ErrorCode::INVALID_REQUEST, text);
        let (response, change) = match request {
            ApiRequest::DescribeAcls(_) | ApiRequest::CreateAcls(_) | ApiRequest::DeleteAcls(_)
                if self.settings.rules_file.is_none() =>
            {
                return Some((answer_without_security(request), None));
            }
            ApiRequest::CreateAcls(_) | ApiRequest::DeleteAcls(_) if !is_for_this_node(request) => {
                return invalid(ELSEWHERE);
            }
            ApiRequest::AlterUserScramCredentials(_) if !is_for_this_node(request) => {
                return invalid(USERS_ELSEWHERE);
            }
            ApiRequest::AlterUserScramCredentials(_) if !self.settings.has_login() => {
                return invalid(NO_LOGIN);
            }
            ApiRequest::DescribeUserScramCredentials(request)
                if !request.wants_files && self.state().has_unread_users =>
            {
                return invalid(NO_LOGIN);
            }
            ApiRequest::DescribeAcls(request) => {
                return Some((describe(&self.state(), &request.into()), None));
            }
            ApiRequest::DescribeUserScramCredentials(request) if !request.wants_files => {
                return Some((users(&self.state(), request), None));
            }
            ApiRequest::DescribeUserScramCredentials(_) if !is_private => {
                return invalid(NOT_PRIVATE);
            }
            ApiRequest::DescribeUserScramCredentials(_) => {
                return match self.check_complete() {
                    Ok(()) => Some((files(&self.state()), None)),
                    Err(error) => invalid(&error.to_string()),
                };
            }
            ApiRequest::CreateAcls(request) => add(&request.creations),
            ApiRequest::DeleteAcls(request) => remove(&self.state(), &request.filters),
            ApiRequest::AlterUserScramCredentials(request) => match user_changes(request) {
                Ok(changes) => (altered_users(request), Change::Users(changes)),
                Err(error) => {
                    return refuse(ErrorCode::UNSUPPORTED_SASL_MECHANISM, &error.to_string());
                }
            },
            _ => return None,
        };
        if let Err(error) = self.check_complete() {
            return invalid(&error.to_string());
        }
        let (sender, written) = sync_channel(1);
        let changes = self.changes.lock().unwrap_or_else(PoisonError::into_inner);
        match changes
            .as_ref()
            .map(|queue| queue.try_send((change, sender)))
        {
            Some(Ok(())) => Some((response, Some(Written::new(written)))),
            None => Some((answer_without_security(request), None)),
            Some(Err(_)) => refuse(
                ErrorCode::REQUEST_TIMED_OUT,
                "too many changes wait. Repeat this one",
            ),
        }
    }
}

fn add(creations: &[AclCreation]) -> (ApiResponse, Change) {
    let rules: Vec<_> = creations.iter().map(Rule::from_wire).collect();
    let results = rules.iter().map(|rule| match rule {
        Ok(_) => AclCreationResult::default(),
        Err(error) => AclCreationResult {
            error_code: ErrorCode::INVALID_REQUEST,
            error_message: Some(error.to_string()),
        },
    });
    let response = CreateAclsResponse {
        results: results.collect(),
        ..Default::default()
    };
    let good = rules.into_iter().flatten().collect();
    (response.into(), Change::Rules(good, Vec::new()))
}

fn remove(state: &State, filters: &[DeleteAclsFilter]) -> (ApiResponse, Change) {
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
    let response = DeleteAclsResponse {
        filter_results: results,
        ..Default::default()
    };
    (response.into(), Change::Rules(Vec::new(), removed))
}

fn altered_users(request: &AlterUserScramCredentialsRequest) -> ApiResponse {
    let removed = request.deletions.iter().map(|one| &one.name);
    let set = request.upsertions.iter().map(|one| &one.name);
    let names: BTreeSet<&String> = removed.chain(set).collect();
    let results = names.into_iter().map(|name| AlteredUser {
        user: name.clone(),
        ..Default::default()
    });
    AlterUserScramCredentialsResponse {
        results: results.collect(),
        ..Default::default()
    }
    .into()
}

fn files(state: &State) -> ApiResponse {
    let bytes = |text: &str| text.as_bytes().to_vec().into();
    let [users, rules] = state.texts().map(|text| text.map(bytes));
    DescribeUserScramCredentialsResponse {
        files: vec![SecurityFiles { users, rules }],
        ..Default::default()
    }
    .into()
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
