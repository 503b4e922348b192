//! Serves copies of this node's security files, and queues changes for the reloader thread.
//!
//! The connection holds back the response to a change until the change is written. Its event loop
//! keeps serving other connections in the meantime.

use crate::node::change::{Change, user_changes_from_request};
use crate::node::guard::Guard;
use crate::node::reloader::PendingFileWrite;
use crate::node::rule_ref::{AclFilter, AclRuleRef};
use crate::node::rules::Rule;
use crate::node::state::LoadedSecurityConfig;
use crate::node::unsecured::{NO_SASL_LISTENER_MESSAGE, answer_without_security};
use quorate_types::ErrorCode;
use quorate_wire::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, AlteredUser,
};
use quorate_wire::apis::refusals;
use quorate_wire::create_acls::{AclCreation, AclCreationResult, CreateAclsResponse};
use quorate_wire::delete_acls::{DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsResponse};
use quorate_wire::describe_user_scram_credentials::{
    DescribeUserScramCredentialsResponse, SecurityFiles,
};
use quorate_wire::{ApiRequest, ApiResponse};
use std::collections::BTreeSet;
use std::sync::PoisonError;
use std::sync::mpsc::sync_channel;

const INSECURE_CONNECTION_MESSAGE: &str = "a node sends its user and ACL files only over TLS, and \
                           only to a user with a certificate or a login";

impl Guard {
    /// Handles a request to copy or change the security files. The response to a change is valid
    /// only once the write succeeds. `is_private` means that the sender is authenticated and uses
    /// TLS.
    pub(super) fn handle_security_file_request(
        &self,
        request: &ApiRequest,
        is_private: bool,
    ) -> Option<(ApiResponse, Option<PendingFileWrite>)> {
        let refuse =
            |error, text: &str| Some((refusals::with_error(request, 0, error, text)?, None));
        let invalid = |text: &str| refuse(ErrorCode::INVALID_REQUEST, text);
        let (response, change) = match request {
            ApiRequest::CreateAcls(_) | ApiRequest::DeleteAcls(_)
                if self.settings.rules_file.is_none() =>
            {
                return Some((answer_without_security(request), None));
            }
            ApiRequest::AlterUserScramCredentials(_) if !self.settings.has_login() => {
                return invalid(NO_SASL_LISTENER_MESSAGE);
            }
            ApiRequest::DescribeUserScramCredentials(_) if !is_private => {
                return invalid(INSECURE_CONNECTION_MESSAGE);
            }
            ApiRequest::DescribeUserScramCredentials(_) => {
                return match self.check_security_config_complete() {
                    Ok(()) => Some((security_files_response(&self.loaded_config()), None)),
                    Err(error) => invalid(&error.to_string()),
                };
            }
            ApiRequest::CreateAcls(request) => plan_create_acls(&request.creations),
            ApiRequest::DeleteAcls(request) => {
                plan_delete_acls(&self.loaded_config(), &request.filters)
            }
            ApiRequest::AlterUserScramCredentials(request) => {
                match user_changes_from_request(request) {
                    Ok(changes) => (alter_credentials_response(request), Change::Users(changes)),
                    Err(error) => {
                        return refuse(ErrorCode::UNSUPPORTED_SASL_MECHANISM, &error.to_string());
                    }
                }
            }
            _ => return None,
        };
        if let Err(error) = self.check_security_config_complete() {
            return invalid(&error.to_string());
        }
        let (sender, written) = sync_channel(1);
        let changes = self
            .file_change_sender
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        match changes
            .as_ref()
            .map(|queue| queue.try_send((change, sender)))
        {
            Some(Ok(())) => Some((response, Some(PendingFileWrite::new(written)))),
            None => Some((answer_without_security(request), None)),
            Some(Err(_)) => refuse(
                ErrorCode::REQUEST_TIMED_OUT,
                "too many changes are pending. Retry this change",
            ),
        }
    }
}

fn plan_create_acls(creations: &[AclCreation]) -> (ApiResponse, Change) {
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

fn plan_delete_acls(
    state: &LoadedSecurityConfig,
    filters: &[DeleteAclsFilter],
) -> (ApiResponse, Change) {
    let mut removed = Vec::new();
    let mut results = Vec::new();
    for filter in filters {
        let filter = AclFilter::from(filter);
        let rules = state.rules().into_iter().flat_map(|rules| &rules.rules);
        let found: Vec<&Rule> = rules
            .filter(|rule| filter.matches_rule(&AclRuleRef::from(*rule)))
            .collect();
        let deleted = found
            .iter()
            .map(|rule| AclRuleRef::from(*rule).as_deleted_acl());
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

fn alter_credentials_response(request: &AlterUserScramCredentialsRequest) -> ApiResponse {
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

fn security_files_response(state: &LoadedSecurityConfig) -> ApiResponse {
    let bytes = |text: &str| text.as_bytes().to_vec().into();
    let [users, rules] = state.users_and_acl_file_texts().map(|text| text.map(bytes));
    DescribeUserScramCredentialsResponse {
        files: vec![SecurityFiles { users, rules }],
        ..Default::default()
    }
    .into()
}
