//! Serves queries about the users and ACL rules in the log, and validates changes before they go to
//! the leader.

use super::admission::STALE_ACLS_MESSAGE;
use super::lists::PendingListResponse;
use super::tables::{AccessTablesView, OMITTED_FROM_BACKUP_FLAG};
use super::view::LogAccessView;
use crate::SecurityError;
use crate::node::change::is_from_cli;
use crate::node::guard::Guard;
use crate::node::principal::{ANONYMOUS, Principal};
use crate::node::rule_ref::describe_acls_response;
use crate::node::secret::SECRET_PRINCIPAL;
use crate::node::unsecured::answer_without_security;
use crate::node::user_list::describe_users;
use crate::tls::channel::Channel;
use quorate_types::ErrorCode;
use quorate_wire::alter_user_scram_credentials::AlterUserScramCredentialsRequest;
use quorate_wire::apis::refusals::with_error;
use quorate_wire::describe_user_scram_credentials::{
    AccessStatus, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use quorate_wire::{ApiRequest, ApiResponse};
use std::sync::Arc;

const ANONYMOUS_DENIED_MESSAGE: &str = "without an authorizer, a node lists its users only for \
                       clients that authenticate with a certificate or a login";

const NO_AUTHORIZER_MESSAGE: &str = "the ACL would have no effect, because the node has no \
    authorizer. Use --secret or authorizer.class.name. To add ACLs before that, use --insecure";

const LIST_QUEUE_FULL_MESSAGE: &str =
    "too many requests to list users or ACLs are pending on this node. Try again later";

/// Returns whether the request lists the effective users or ACL rules.
fn is_list_request(request: &ApiRequest) -> bool {
    match request {
        ApiRequest::DescribeUserScramCredentials(one) => !one.wants_status && !one.wants_files,
        other => matches!(other, ApiRequest::DescribeAcls(_)),
    }
}

/// Builds the response to a request that lists users or ACL rules.
fn build_list_response(tables: AccessTablesView<'_>, request: &ApiRequest) -> ApiResponse {
    match request {
        ApiRequest::DescribeAcls(one) => {
            describe_acls_response(tables.matching_rules(&one.into()).into_iter())
        }
        ApiRequest::DescribeUserScramCredentials(one) => describe_users(
            one,
            || tables.user_names().collect(),
            |name, hash| Some(tables.credential(name, hash)?.iterations()),
        ),
        _ => unreachable!("the request lists nothing"),
    }
}

/// Schedules `make` on the worker thread. Returns a fallback "busy" response and the pending job.
fn run_on_worker(
    (request, version): (&ApiRequest, i16),
    view: Arc<LogAccessView>,
    make: impl FnOnce(AccessTablesView<'_>) -> ApiResponse + Send + 'static,
) -> Option<(ApiResponse, Option<PendingListResponse>)> {
    let busy = with_error(
        request,
        version,
        ErrorCode::REQUEST_TIMED_OUT,
        LIST_QUEUE_FULL_MESSAGE,
    )?;
    let work = move || make(view.tables_for_listing().expect("the quorum has switched"));
    Some((busy, Some(PendingListResponse::spawn(version, work))))
}

impl Guard {
    /// Responds to a request about users or ACL rules. Returns `None` if the regular request
    /// handler should process it.
    #[inline]
    pub(in crate::node) fn respond_to_access_request(
        &self,
        (request, version): (&ApiRequest, i16),
        sender: &Principal,
        channel: &Channel,
    ) -> Option<(ApiResponse, Option<PendingListResponse>)> {
        if !request.api().is_user_or_acl_api() {
            return None;
        }
        let view = self.log_access_view.load_full();
        let has_name = sender.name != ANONYMOUS;
        let by_files = || {
            let may_copy = has_name && channel.is_encrypted();
            Some((self.respond_from_local_files(request, may_copy)?, None))
        };
        match request {
            ApiRequest::DescribeUserScramCredentials(one) if one.wants_status => {
                let may_copy = has_name || self.settings.rules_file.is_some();
                self.access_status_response((request, version), one, may_copy)
            }
            ApiRequest::DescribeUserScramCredentials(one) if one.wants_files => by_files(),
            _ if view.tables_for_listing().is_none() => by_files(),
            _ if is_list_request(request) => {
                let asked = request.clone();
                run_on_worker((request, version), view, move |tables| {
                    build_list_response(tables, &asked)
                })
            }
            _ => Some((self.reject_forbidden_change(request, sender)?, None)),
        }
    }

    /// Rejects a listing while this node's users and ACL rules may be stale. The connection is then
    /// closed, so admin clients try another node.
    #[inline]
    pub(in crate::node) fn check_listing_is_current(
        &self,
        request: &ApiRequest,
    ) -> Result<(), SecurityError> {
        if is_list_request(request) && self.restricted_access_reason().is_some() {
            Err(SecurityError::new(
                "this node has not caught up with a leader, so it cannot list users or ACLs",
            ))
        } else {
            Ok(())
        }
    }

    /// Returns an error response for a forbidden change, or `None` if the change may go to the
    /// leader.
    fn reject_forbidden_change(
        &self,
        request: &ApiRequest,
        sender: &Principal,
    ) -> Option<ApiResponse> {
        let refuse = |code, text: &str| with_error(request, 0, code, text);
        match request {
            ApiRequest::CreateAcls(_) | ApiRequest::DeleteAcls(_)
                if self.settings.rules_file.is_none() && !is_from_cli(request) =>
            {
                Some(answer_without_security(request))
            }
            // A quorum that is being secured needs its rules before the authorizer is on.
            ApiRequest::CreateAcls(_)
                if self.settings.rules_file.is_none() && !self.settings.is_insecure =>
            {
                refuse(ErrorCode::INVALID_REQUEST, NO_AUTHORIZER_MESSAGE)
            }
            ApiRequest::AlterUserScramCredentials(one)
                if is_from_cli(request)
                    && self.changes_super_user_without_permission(one, sender) =>
            {
                refuse(
                    ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
                    "only a super user may change the password of a super user",
                )
            }
            ApiRequest::AlterUserScramCredentials(one)
                if self.would_lock_out_sender(one, sender) =>
            {
                refuse(
                    ErrorCode::INVALID_REQUEST,
                    "an administrator cannot remove its own login. Log in as another administrator",
                )
            }
            _ => refuse(
                ErrorCode::INVALID_REQUEST,
                &self.check_security_config_complete().err()?.to_string(),
            ),
        }
    }

    fn would_lock_out_sender(
        &self,
        request: &AlterUserScramCredentialsRequest,
        sender: &Principal,
    ) -> bool {
        let mut removed = request
            .deletions
            .iter()
            .map(|one| Principal::from_user_name(&one.name));
        let is_administrator = self.is_super_user(sender) || self.settings.rules_file.is_none();
        let has_login = sender.name != SECRET_PRINCIPAL;
        is_administrator && has_login && removed.any(|user| sender.matches_name(&user.name))
    }

    /// Returns whether an ordinary user is trying to change a super user.
    fn changes_super_user_without_permission(
        &self,
        request: &AlterUserScramCredentialsRequest,
        sender: &Principal,
    ) -> bool {
        let removed = request.deletions.iter().map(|one| &one.name);
        let mut names = removed.chain(request.upsertions.iter().map(|one| &one.name));
        self.settings.rules_file.is_some()
            && !self.is_super_user(sender)
            && names.any(|name| self.is_super_user(&Principal::from_user_name(name)))
    }

    fn access_status_response(
        &self,
        (request, version): (&ApiRequest, i16),
        asked: &DescribeUserScramCredentialsRequest,
        may_copy: bool,
    ) -> Option<(ApiResponse, Option<PendingListResponse>)> {
        let view = self.log_access_view.load_full();
        let shown = view.tables_for_listing();
        let gives_tables = asked.wants_tables && shown.is_some();
        let refusal = match (view.may_be_stale, may_copy) {
            (true, _) => Some((ErrorCode::NOT_CONTROLLER, STALE_ACLS_MESSAGE)),
            (_, false) => Some((
                ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
                ANONYMOUS_DENIED_MESSAGE,
            )),
            _ => None,
        };
        if let Some((code, text)) = refusal.filter(|_| gives_tables) {
            return Some((with_error(request, 0, code, text)?, None));
        }
        let obstacle = match shown.is_none_or(|tables| tables.has_flag(OMITTED_FROM_BACKUP_FLAG)) {
            _ if !asked.wants_obstacle => None,
            true => self
                .check_can_migrate_to_log()
                .err()
                .map(|error| error.to_string()),
            false => self.security_file_error(),
        };
        let status = AccessStatus {
            is_in_log: shown.is_some(),
            is_withheld: shown.is_some_and(|tables| tables.has_flag(OMITTED_FROM_BACKUP_FLAG)),
            has_authorizer: self.settings.rules_file.is_some(),
            checksum: self.migration_checksum(),
            obstacle,
            tables: None,
        };
        let with_status = |status| {
            ApiResponse::from(DescribeUserScramCredentialsResponse {
                status: vec![status],
                ..Default::default()
            })
        };
        if !gives_tables {
            return Some((with_status(status), None));
        }
        run_on_worker((request, version), view, move |tables| {
            let tables = Some(tables.0.encode().into());
            with_status(AccessStatus { tables, ..status })
        })
    }
}
