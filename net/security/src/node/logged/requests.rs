//! Responds to questions about the log's users and rules, and lets changes pass to the leader.

use super::admission::UNSURE;
use super::tables::{Tables, WITHHELD};
use crate::node::change::is_from_command;
use crate::node::guard::Guard;
use crate::node::principal::{ANONYMOUS, Principal};
use crate::node::reloader::Written;
use crate::node::rule_ref::describe;
use crate::node::unsecured::answer_without_security;
use crate::node::user_list::describe_users;
use crate::tls::channel::Channel;
use quorate_raft::ErrorCode;
use quorate_wire::alter_user_scram_credentials::AlterUserScramCredentialsRequest;
use quorate_wire::apis::refusals::with_error;
use quorate_wire::describe_user_scram_credentials::{
    AccessStatus, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use quorate_wire::{ApiRequest, ApiResponse};

const NO_NAME: &str = "without an authorizer, a node gives its users only to a client with a \
                       certificate or a login";

impl Guard {
    /// The response to a request about users or rules; `None` for all requests that the service
    /// takes. That to a change of a file holds only if the change is written.
    #[inline]
    pub(in crate::node) fn respond(
        &self,
        request: &ApiRequest,
        sender: &Principal,
        channel: &Channel,
    ) -> Option<(ApiResponse, Option<Written>)> {
        if !request.api().is_about_access() {
            return None;
        }
        let (view, has_name) = (self.view.load(), sender.name != ANONYMOUS);
        let response = match (request, view.shown()) {
            (ApiRequest::DescribeUserScramCredentials(one), _) if one.wants_status => {
                self.status(request, one, has_name || self.settings.rules_file.is_some())
            }
            (ApiRequest::DescribeUserScramCredentials(one), Some(_)) if one.wants_files => {
                return self.respond_by_files(request, has_name && channel.is_encrypted());
            }
            (_, Some(tables)) => self.respond_by_log(tables, request, sender)?,
            (_, None) => return self.respond_by_files(request, has_name && channel.is_encrypted()),
        };
        Some((response, None))
    }

    fn respond_by_log(
        &self,
        tables: Tables<'_>,
        request: &ApiRequest,
        sender: &Principal,
    ) -> Option<ApiResponse> {
        let refuse = |code, text: &str| with_error(request, 0, code, text);
        match request {
            ApiRequest::DescribeAcls(_) | ApiRequest::DescribeUserScramCredentials(_)
                if self.view.load().is_unsure =>
            {
                refuse(ErrorCode::REQUEST_TIMED_OUT, UNSURE)
            }
            ApiRequest::DescribeAcls(one) => {
                Some(describe(tables.matching(&one.into()).into_iter()))
            }
            ApiRequest::DescribeUserScramCredentials(one) => Some(describe_users(
                one,
                || tables.user_names().collect(),
                |name, hash| Some(tables.credential(name, hash)?.iterations()),
            )),
            // `quorate acl` writes rules before the authorizer is on, and says that they wait.
            ApiRequest::CreateAcls(_) | ApiRequest::DeleteAcls(_)
                if self.settings.rules_file.is_none() && !is_from_command(request) =>
            {
                Some(answer_without_security(request))
            }
            ApiRequest::AlterUserScramCredentials(one) if self.outranks(one, sender) => refuse(
                ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
                "only a super user may change the password of a super user",
            ),
            ApiRequest::AlterUserScramCredentials(one) if self.locks_out(one, sender) => refuse(
                ErrorCode::INVALID_REQUEST,
                "a super user cannot remove its own login. Log in as another super user",
            ),
            _ => refuse(
                ErrorCode::INVALID_REQUEST,
                &self.check_complete().err()?.to_string(),
            ),
        }
    }

    fn locks_out(&self, request: &AlterUserScramCredentialsRequest, sender: &Principal) -> bool {
        let mut removed = request
            .deletions
            .iter()
            .map(|one| Principal::user(&one.name));
        self.is_super_user(sender) && removed.any(|user| sender.is(&user.name))
    }

    /// Whether a command of an ordinary user changes a super user.
    fn outranks(&self, request: &AlterUserScramCredentialsRequest, sender: &Principal) -> bool {
        let removed = request.deletions.iter().map(|one| &one.name);
        let mut names = removed.chain(request.upsertions.iter().map(|one| &one.name));
        self.settings.rules_file.is_some()
            && (request.from_command || request.for_this_node)
            && !self.is_super_user(sender)
            && names.any(|name| self.is_super_user(&Principal::user(name)))
    }

    fn status(
        &self,
        request: &ApiRequest,
        asked: &DescribeUserScramCredentialsRequest,
        may_copy: bool,
    ) -> ApiResponse {
        let view = self.view.load();
        let (shown, is_for_backup) = (view.shown(), asked.wants_tables);
        let refusal = match (view.is_unsure, may_copy) {
            (true, _) => Some((ErrorCode::NOT_CONTROLLER, UNSURE)),
            (_, false) => Some((ErrorCode::CLUSTER_AUTHORIZATION_FAILED, NO_NAME)),
            _ => None,
        };
        if let Some((code, text)) = refusal.filter(|_| is_for_backup && shown.is_some()) {
            return with_error(request, 0, code, text).expect("it is no Produce");
        }
        let may_import = asked.wants_obstacle && shown.is_none_or(|tables| tables.has(WITHHELD));
        let obstacle = may_import.then(|| self.check_switch().err()).flatten();
        let status = AccessStatus {
            is_in_log: shown.is_some(),
            is_withheld: shown.is_some_and(|tables| tables.has(WITHHELD)),
            has_authorizer: self.settings.rules_file.is_some(),
            checksum: self.switch_checksum(),
            obstacle: obstacle.map(|error| error.to_string()),
            tables: (shown.filter(|_| is_for_backup)).map(|tables| tables.0.encode().into()),
        };
        DescribeUserScramCredentialsResponse {
            status: vec![status],
            ..Default::default()
        }
        .into()
    }
}
