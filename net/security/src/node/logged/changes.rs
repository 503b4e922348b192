//! Plans changes to users and ACL rules on the leader.
//!
//! A request is applied to a copy of the tables at the end of the log, which yields the edits of
//! one record and the response to send once it commits. Invalid entries fail individually, as in
//! Kafka. The whole request fails if it exceeds a size limit or would lock out a voter.

use super::editor::AccessTablesEditor;
use super::groups::grant_own_groups;
use super::tables::AccessTablesView;
use crate::SecurityError;
use crate::login::scram::{Credential, Hash};
use crate::login::users::UserChange;
use crate::node::change::{
    RESOURCE_TYPE_CLUSTER, RESOURCE_TYPE_GROUP, RESOURCE_TYPE_KEYS, RESOURCE_TYPE_TOPIC,
    is_from_cli, parse_scram_deletion, parse_scram_upsertion,
};
use crate::node::guard::Guard;
use crate::node::principal::format_principal;
use crate::node::rule_ref::{AclFilter, AclRuleRef};
use crate::node::rules::Rule;
use crate::node::state::build_validated_rules;
use quorate_storage::AccessTables;
use quorate_types::{ErrorCode, Offset};
use quorate_wire::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, AlteredUser,
};
use quorate_wire::apis::refusals::with_error;
use quorate_wire::create_acls::{
    AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse,
};
use quorate_wire::delete_acls::{DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse};
use quorate_wire::right::{Operation, Resource};
use quorate_wire::{ApiRequest, ApiResponse};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of users or rules that one request may change, as in Kafka.
const CHANGES_PER_REQUEST_MAX: usize = 10_000;

/// The maximum encoded size of the user and ACL changes made by one request. A follower applies
/// them all in one event loop iteration.
const EDIT_BYTES_PER_REQUEST_MAX: usize = 2 << 20;

/// The maximum number of rules that the filters of one request may scan.
const SCANNED_RULES_MAX: usize = 1_000_000;

const NODE_ACL_REFUSED_MESSAGE: &str = "ACLs for CLUSTER_ACTION authorize the nodes themselves, \
                         and are also stored in the nodes' files. Use `quorate acl` to change \
                         them";

const FILE_USER_REFUSED_MESSAGE: &str = "this user is a node or a super user, whose password is \
                         also stored in the nodes' files. Use `quorate user` to change it";

/// The error code and message for rejecting a request, or a single user or ACL rule in it.
type ChangeError = (ErrorCode, String);

fn with_error_code(code: ErrorCode) -> impl Fn(SecurityError) -> ChangeError {
    move |error| (code, error.to_string())
}

fn invalid_request_error(text: &str) -> ChangeError {
    (ErrorCode::INVALID_REQUEST, text.to_owned())
}

fn request_too_large_error() -> ChangeError {
    let text = format!(
        "one request may change at most {CHANGES_PER_REQUEST_MAX} users or ACLs totaling {} MiB, \
         and its filters may scan at most {SCANNED_RULES_MAX} ACLs. Nothing was changed. Send \
         smaller requests, or filter by user",
        EDIT_BYTES_PER_REQUEST_MAX >> 20
    );
    (ErrorCode::POLICY_VIOLATION, text)
}

fn error_code_and_message(outcome: Result<(), ChangeError>) -> (ErrorCode, Option<String>) {
    outcome.map_or_else(|(code, text)| (code, Some(text)), |()| Default::default())
}

/// The record and response planned for a change to users or ACL rules.
pub struct PlannedAccessChange {
    /// The encoded edits to append, or empty if nothing changes.
    pub encoded_edits: Vec<u8>,
    /// The response to send once the record is committed.
    pub response: ApiResponse,
}

impl Guard {
    /// Computes the log record and the response for a request that changes users or ACL rules.
    ///
    /// `tables` holds the users and rules as of the log end offset `end`. `now_ms` is Unix time.
    ///
    /// # Panics
    /// Panics if the request is not a change to users or ACL rules.
    #[must_use]
    pub fn plan_access_change(
        &self,
        (tables, end): (&AccessTables, Offset),
        now_ms: i64,
        request: &ApiRequest,
    ) -> PlannedAccessChange {
        let mut editor = AccessTablesEditor::from_tables(tables);
        editor.allow_if_no_acl_found = self.settings.allows_without_rule;
        let is_command = is_from_cli(request);
        let planned = match request {
            ApiRequest::CreateAcls(one) => self.add_rules(&mut editor, one, is_command),
            ApiRequest::DeleteAcls(one) => {
                remove_rules(&mut editor, AccessTablesView(tables), one, is_command)
            }
            ApiRequest::AlterUserScramCredentials(one) => {
                self.alter_users(&mut editor, one, is_command, (end, now_ms))
            }
            other => panic!("{} changes no user and no rule", other.api()),
        };
        let planned = planned.and_then(|response| {
            self.check_voters_keep_permission(tables, &editor)?;
            Ok(response)
        });
        let fits = editor.encoded_edits.len() <= EDIT_BYTES_PER_REQUEST_MAX;
        match planned
            .and_then(|response| fits.then_some(response).ok_or_else(request_too_large_error))
        {
            Ok(response) => PlannedAccessChange {
                encoded_edits: editor.encoded_edits,
                response,
            },
            Err((code, text)) => PlannedAccessChange {
                encoded_edits: Vec::new(),
                response: with_error(request, 0, code, &text).expect("it is no Produce"),
            },
        }
    }

    /// Rejects edits that could revoke a voter's CLUSTER_ACTION permission.
    fn check_voters_keep_permission(
        &self,
        before: &AccessTables,
        editor: &AccessTablesEditor,
    ) -> Result<(), ChangeError> {
        if editor.possibly_demoted_principals.is_empty() {
            return Ok(());
        }
        let is_node = |principal: &String| {
            let name = principal.strip_prefix("User:").unwrap_or_default();
            name == "*" || self.is_node_or_super_user(AccessTablesView(before), name)
        };
        if let Some(voter) = self
            .voter_with_unknown_principal()
            .filter(|_| editor.possibly_demoted_principals.iter().any(is_node))
        {
            return Err(invalid_request_error(&format!(
                "nothing was changed, because the change may revoke the permission of voter \
                 {voter}, which has not contacted the leader. Start that voter, or remove it from \
                 the voters first"
            )));
        }
        // A change may repair one voter while another one still lacks its right.
        let checked = self.check_voter_permissions(&editor.tables);
        match checked
            .err()
            .filter(|_| self.check_voter_permissions(before).is_ok())
        {
            Some(error) => Err(invalid_request_error(&format!(
                "nothing was changed, because a node would stop: {error}"
            ))),
            None => Ok(()),
        }
    }

    fn add_rules(
        &self,
        editor: &mut AccessTablesEditor,
        request: &CreateAclsRequest,
        is_command: bool,
    ) -> Result<ApiResponse, ChangeError> {
        if request.creations.len() > CHANGES_PER_REQUEST_MAX {
            return Err(request_too_large_error());
        }
        let is_log_open = self.settings.allows_without_rule
            && editor
                .tables_view()
                .default_permissions()
                .has(Resource::Topic, Operation::Read)
            && !(request.creations.iter().filter_map(AclRuleRef::from_wire))
                .any(|rule| rule.matches_resource(RESOURCE_TYPE_TOPIC, &self.settings.topic));
        let results = request.creations.iter().map(|wire| {
            let rule = self.validate_new_rule(wire, is_log_open, is_command);
            let added = rule.and_then(|rule| {
                if rule.is_explicit_cluster_action() && !is_command {
                    Err(invalid_request_error(NODE_ACL_REFUSED_MESSAGE))
                } else {
                    (editor.add_rule(&rule)).map_err(with_error_code(ErrorCode::POLICY_VIOLATION))
                }
            });
            let (error_code, error_message) = error_code_and_message(added);
            AclCreationResult {
                error_code,
                error_message,
            }
        });
        let response = CreateAclsResponse {
            results: results.collect(),
            ..Default::default()
        };
        Ok(response.into())
    }

    /// Validates a new ACL rule. Rejects a malformed rule, and a misleading one such as a deny rule
    /// that can never match.
    fn validate_new_rule<'a>(
        &self,
        wire: &'a AclCreation,
        is_log_open: bool,
        is_command: bool,
    ) -> Result<AclRuleRef<'a>, ChangeError> {
        let rule = AclRuleRef::from_wire(wire).filter(|rule| !rule.resource_name.is_empty());
        let rule = rule.ok_or_else(|| {
            invalid_request_error(
                "an ACL must apply to the cluster kafka-cluster, or to a topic or a group with a \
                 literal or prefixed name. It also needs an operation that is valid for that \
                 resource, allow or deny, and * or an IP address as its host",
            )
        })?;
        if rule.resource_name.contains(char::is_control) {
            return Err(invalid_request_error(
                "the name of the resource has a control character",
            ));
        }
        let needs_quotes = format_principal(rule.principal, true) != rule.principal;
        if rule.is_deny && needs_quotes && !is_command {
            return Err(invalid_request_error(
                "the name of this user looks like a mistake, so the ACL might deny nothing. If the \
                 name is correct, add the ACL with `quorate acl add`, and put the name in quotes",
            ));
        }
        // Reuse the validation of file rules. Files have no group rules, so substitute the cluster.
        let mut stand_in = wire.clone();
        stand_in.host = rule.host.map_or("*".to_owned(), |host| host.to_string());
        if rule.resource_type == RESOURCE_TYPE_GROUP {
            (stand_in.resource_type, stand_in.operation) =
                (RESOURCE_TYPE_CLUSTER, Operation::All as i8);
        }
        let line = Rule::from_wire(&stand_in).map_err(|_| {
            invalid_request_error(
                "the principal must be User:NAME, and the name of a topic or a prefix of keys must \
                 not contain a space or *",
            )
        })?;
        // Kafka's tools may bring along allow rules that mean something only in Kafka.
        if is_command && line.is_for_other_topic(&self.settings.topic) {
            let why = format!("the topic of this log is {}", self.settings.topic);
            let error = line.no_effect_error(&why);
            return Err(invalid_request_error(&error.to_string()));
        }
        if rule.resource_type == RESOURCE_TYPE_KEYS {
            (line.check_has_effect()).map_err(with_error_code(ErrorCode::INVALID_REQUEST))?;
        }
        build_validated_rules(&self.settings, vec![line], is_log_open)
            .map_err(with_error_code(ErrorCode::INVALID_REQUEST))?;
        Ok(rule)
    }

    fn alter_users(
        &self,
        editor: &mut AccessTablesEditor,
        request: &AlterUserScramCredentialsRequest,
        is_command: bool,
        (end, now_ms): (Offset, i64),
    ) -> Result<ApiResponse, ChangeError> {
        let mut by_user: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        for one in &request.deletions {
            let changes = by_user.entry(&one.name).or_default();
            changes.push(parse_scram_deletion(one));
        }
        for one in &request.upsertions {
            let changes = by_user.entry(&one.name).or_default();
            changes.push(parse_scram_upsertion(one));
        }
        if by_user.len() > CHANGES_PER_REQUEST_MAX {
            return Err(request_too_large_error());
        }
        let results = by_user.into_iter().map(|(name, changes)| {
            let changes: Result<Vec<UserChange>, _> = changes.into_iter().collect();
            let changes = changes.map_err(|(code, error)| with_error_code(code)(error));
            let altered = changes.and_then(|changes| {
                self.validate_user_changes(editor.tables_view(), name, &changes, is_command)?;
                let in_files = self.possible_file_credentials(editor.tables_view(), name);
                let is_in_files =
                    !in_files.is_empty() || self.is_node_or_super_user(editor.tables_view(), name);
                let is_new = editor.tables_view().user_created_offset(name).is_none()
                    && matches!(changes[..], [UserChange::Set(..), ..]);
                let grantee = (is_command && is_new && !is_in_files).then_some(name);
                alter_user(editor, &changes, &in_files, grantee, end)
                    .map_err(with_error_code(ErrorCode::POLICY_VIOLATION))?;
                if is_in_files {
                    editor.record_user_change_time(
                        name,
                        now_ms.max(self.loaded_config().users().password_set_at_ms(name)),
                    );
                }
                Ok(())
            });
            let (error_code, error_message) = error_code_and_message(altered);
            AlteredUser {
                user: name.to_owned(),
                error_code,
                error_message,
            }
        });
        let response = AlterUserScramCredentialsResponse {
            results: results.collect(),
            ..Default::default()
        };
        Ok(response.into())
    }

    /// Returns the credentials of user `name` that some node could still have in its users file.
    ///
    /// The result is empty unless the user is a node, is a super user, or was imported from a file.
    fn possible_file_credentials(
        &self,
        tables: AccessTablesView<'_>,
        name: &str,
    ) -> Vec<Credential> {
        // An imported user may become a super user later.
        let is_in_files =
            tables.user_created_offset(name) == Some(0) || self.is_node_or_super_user(tables, name);
        let users = self.loaded_config().users();
        let both = |hash| {
            [
                tables.credential(name, hash),
                users.get(name, hash).cloned(),
            ]
        };
        let all = Hash::ALL.into_iter().flat_map(both).flatten();
        all.filter(|_| is_in_files).collect()
    }

    fn validate_user_changes(
        &self,
        tables: AccessTablesView<'_>,
        name: &str,
        changes: &[UserChange],
        is_command: bool,
    ) -> Result<(), ChangeError> {
        let hashes: BTreeSet<_> = changes.iter().map(UserChange::scram_hash).collect();
        if hashes.len() < changes.len() {
            let text = "the request changes one password of this user twice";
            return Err((ErrorCode::DUPLICATE_RESOURCE, text.to_owned()));
        }
        if !is_command && self.is_node_or_super_user(tables, name) {
            return Err(invalid_request_error(FILE_USER_REFUSED_MESSAGE));
        }
        let is_missing = |change: &UserChange| {
            matches!(change, UserChange::Remove(..))
                && !tables.has_password(name, change.scram_hash())
                && self
                    .loaded_config()
                    .node_and_super_user_entries
                    .effective_credentials(tables, name)
                    .is_none()
        };
        // `quorate user remove` names all mechanisms.
        let is_unknown = if is_command {
            changes.iter().all(is_missing)
        } else {
            changes.iter().any(is_missing)
        };
        if is_unknown {
            let text = format!("there is no user {name:?} with this mechanism");
            return Err((ErrorCode::RESOURCE_NOT_FOUND, text));
        }
        let checked = changes
            .iter()
            .try_for_each(|it| self.check_change_keeps_peer_logins(it));
        checked.map_err(with_error_code(ErrorCode::INVALID_REQUEST))
    }
}

/// Applies all credential changes for one user atomically. Also revokes `in_files`, the user's old
/// credentials that nodes may still have in their users files. `new_user` gets its own groups.
fn alter_user(
    editor: &mut AccessTablesEditor,
    changes: &[UserChange],
    in_files: &[Credential],
    new_user: Option<&str>,
    end: Offset,
) -> Result<(), SecurityError> {
    assert!(
        (1..=Hash::ALL.len()).contains(&changes.len()),
        "a validated user has at least one change, and at most one per mechanism"
    );
    let tables = editor.tables.clone();
    let length = editor.encoded_edits.len();
    in_files.iter().for_each(|old| editor.revoke_password(old));
    let altered = changes.iter().try_for_each(|change| match change {
        UserChange::Set(name, hash, new) => editor.set_password((name, *hash), new, end.0),
        UserChange::Remove(name, hash) => {
            editor.remove_password((name, *hash), end.0);
            Ok(())
        }
    });
    let altered =
        altered.and_then(|()| new_user.map_or(Ok(()), |name| grant_own_groups(editor, name)));
    if altered.is_err() {
        editor.tables = tables;
        editor.encoded_edits.truncate(length);
    }
    altered
}

/// Removes the rules that match the request's filters. As in Kafka, each filter sees the tables as
/// they were `before` the request.
fn remove_rules<'a>(
    editor: &mut AccessTablesEditor,
    before: AccessTablesView<'a>,
    request: &'a DeleteAclsRequest,
    is_command: bool,
) -> Result<ApiResponse, ChangeError> {
    let filters: Vec<AclFilter<'_>> = request.filters.iter().map(AclFilter::from).collect();
    if filters
        .iter()
        .map(|one| before.count_rules_to_scan(one))
        .sum::<usize>()
        > SCANNED_RULES_MAX
    {
        return Err(request_too_large_error());
    }
    let mut response = DeleteAclsResponse::default();
    let mut count = 0;
    for filter in &filters {
        let rules = before.matching_rules(filter);
        count += rules.len();
        if count > CHANGES_PER_REQUEST_MAX {
            return Err(request_too_large_error());
        }
        // Some clients show no error of a single rule, so the whole filter is refused.
        let mut result = DeleteAclsFilterResult::default();
        if !is_command && rules.iter().any(AclRuleRef::is_explicit_cluster_action) {
            let text = format!("this filter has removed nothing. {NODE_ACL_REFUSED_MESSAGE}");
            (result.error_code, result.error_message) =
                error_code_and_message(Err(invalid_request_error(&text)));
        } else {
            rules.iter().for_each(|rule| editor.remove_rule(rule));
            result.matching_acls = rules.iter().map(AclRuleRef::as_deleted_acl).collect();
        }
        response.filter_results.push(result);
    }
    Ok(response.into())
}
