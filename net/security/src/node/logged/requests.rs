//! Responds to questions about the log's users and rules, and lets changes pass to the leader.

use super::admission::UNSURE;
use super::tables::{Tables, WITHHELD};
use crate::login::scram::Hash;
use crate::login::users::{UserChange, changed_users};
use crate::node::change::{Change, is_for_this_node, knows_files};
use crate::node::file_requests::answer_without_security;
use crate::node::guard::Guard;
use crate::node::reloader::Written;
use crate::node::rule_ref::{RuleRef, describe};
use crate::node::user_list::describe_users;
use quorate_raft::ErrorCode;
use quorate_wire::apis::refusals::with_error;
use quorate_wire::describe_user_scram_credentials::{
    AccessStatus, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use quorate_wire::right::Operation;
use quorate_wire::{ApiRequest, ApiResponse};

const NO_NAME: &str = "without an authorizer, a node gives its users only to a client with a \
                       certificate or a login";

impl Guard {
    /// The response to a request about users or rules; `None` for all requests that the service
    /// takes. That to a change of a file holds only if the change is written. `proof` says whether
    /// the sender has a name, and whether it has TLS.
    #[inline]
    pub(in crate::node) fn respond(
        &self,
        request: &ApiRequest,
        proof: impl Fn() -> (bool, bool),
    ) -> Option<(ApiResponse, Option<Written>)> {
        match request {
            ApiRequest::DescribeUserScramCredentials(one) if one.wants_status => {
                let may_copy = proof().0 || self.settings.rules_file.is_some();
                Some((self.status(request, one, may_copy), None))
            }
            ApiRequest::DescribeUserScramCredentials(_)
            | ApiRequest::AlterUserScramCredentials(_)
            | ApiRequest::DescribeAcls(_)
            | ApiRequest::CreateAcls(_)
            | ApiRequest::DeleteAcls(_) => match self.view.load().shown() {
                Some(tables) if !self.is_about_files(tables, request) => {
                    Some((self.respond_by_log(tables, request)?, None))
                }
                Some(_) => self.serve_files(request, proof() == (true, true)),
                None => self.respond_by_files(request, proof() == (true, true)),
            },
            _ => None,
        }
    }

    /// Whether a request is for the files of this node, although the log has the users and rules.
    fn is_about_files(&self, tables: Tables<'_>, request: &ApiRequest) -> bool {
        let is_node_rule = |operation: i8| operation == Operation::ClusterAction as i8;
        let is_local = match request {
            ApiRequest::DescribeUserScramCredentials(one) => return one.wants_files,
            ApiRequest::CreateAcls(one) => {
                one.creations.iter().all(|it| is_node_rule(it.operation))
            }
            ApiRequest::DeleteAcls(one) => one.filters.iter().all(|it| is_node_rule(it.operation)),
            ApiRequest::AlterUserScramCredentials(one) => {
                let removed = one.deletions.iter().map(|it| &it.name);
                let mut names = removed.chain(one.upsertions.iter().map(|it| &it.name));
                names.all(|name| self.is_file_user(tables, name))
            }
            _ => false,
        };
        is_local && is_for_this_node(request) && request.sender().is_empty()
    }

    fn respond_by_log(&self, tables: Tables<'_>, request: &ApiRequest) -> Option<ApiResponse> {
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
                if self.settings.rules_file.is_none() && !knows_files(request) =>
            {
                Some(answer_without_security(request))
            }
            _ => refuse(
                ErrorCode::INVALID_REQUEST,
                &self.check_complete().err()?.to_string(),
            ),
        }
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
        let names = asked.users.iter().flatten().map(|user| &user.name);
        let is_file_user = |name: &&String| shown.is_some_and(|it| self.is_file_user(it, name));
        let may_import = shown.is_none_or(|tables| tables.has(WITHHELD));
        let obstacle = may_import.then(|| self.check_switch().err()).flatten();
        let status = AccessStatus {
            is_in_log: shown.is_some(),
            is_withheld: shown.is_some_and(|tables| tables.has(WITHHELD)),
            has_authorizer: self.settings.rules_file.is_some(),
            checksum: self.switch_checksum(),
            obstacle: obstacle.map(|error| error.to_string()),
            file_users: names.filter(is_file_user).cloned().collect(),
            tables: (shown.filter(|_| is_for_backup)).map(|tables| tables.0.encode().into()),
        };
        DescribeUserScramCredentialsResponse {
            status: vec![status],
            ..Default::default()
        }
        .into()
    }

    /// The lines with which a file begins that this node lacks: the log's copy of its entries.
    /// `None` if the files count.
    pub(in crate::node) fn first_lines(&self, change: &Change) -> Option<String> {
        let view = self.view.load();
        let tables = view.shown()?;
        Some(match change {
            Change::Rules(..) => {
                let rules = tables.all_rules().filter(RuleRef::concerns_nodes);
                rules.map(|rule| format!("{rule}\n")).collect()
            }
            Change::Users(_) => {
                let names = tables.user_names();
                let names = names.filter(|name| self.is_file_user(tables, name));
                let set = names.flat_map(|name| {
                    Hash::ALL.into_iter().filter_map(move |hash| {
                        let credential = tables.credential(name, hash)?;
                        Some(UserChange::Set(name.to_owned(), hash, credential))
                    })
                });
                changed_users("", &set.collect::<Vec<_>>())
            }
        })
    }
}
