//! Serves requests about users and ACL rules from this node's files.

use crate::node::change::is_for_this_node;
use crate::node::guard::Guard;
use crate::node::reloader::Written;
use crate::node::rule_ref::{Filter, RuleRef, describe};
use crate::node::unsecured::{NO_LOGIN, answer_without_security};
use crate::node::user_list::describe_users;
use quorate_raft::ErrorCode;
use quorate_wire::apis::refusals::with_error;
use quorate_wire::{ApiRequest, ApiResponse};

const ELSEWHERE: &str = "each node has its own ACL file. Use `quorate acl add` and `quorate acl \
                         remove`, which change the files of all nodes. Kafka's tools work after \
                         `quorate security switch`";
const USERS_ELSEWHERE: &str = "each node has its own user file. Use `quorate user add` and \
                               `quorate user remove`, which change the files of all nodes. Kafka's \
                               tools work after `quorate security switch`";

impl Guard {
    /// Responds to a user or ACL request from the local files. `is_private` means that the sender
    /// is authenticated and uses TLS.
    pub(in crate::node) fn respond_by_files(
        &self,
        request: &ApiRequest,
        is_private: bool,
    ) -> Option<(ApiResponse, Option<Written>)> {
        let invalid = |text: &str| with_error(request, 0, ErrorCode::INVALID_REQUEST, text);
        let is_own = is_for_this_node(request) && request.sender().is_empty();
        let state = self.state();
        let response = match request {
            ApiRequest::DescribeAcls(_) | ApiRequest::CreateAcls(_) | ApiRequest::DeleteAcls(_)
                if self.settings.rules_file.is_none() =>
            {
                answer_without_security(request)
            }
            ApiRequest::CreateAcls(_) | ApiRequest::DeleteAcls(_) if !is_own => invalid(ELSEWHERE)?,
            ApiRequest::AlterUserScramCredentials(_) if !is_own => invalid(USERS_ELSEWHERE)?,
            ApiRequest::DescribeAcls(request) => {
                let filter = Filter::from(request);
                let rules = state.rules().into_iter().flat_map(|rules| &rules.rules);
                describe(rules.map(RuleRef::from).filter(|rule| filter.covers(rule)))
            }
            ApiRequest::DescribeUserScramCredentials(request) if !request.wants_files => {
                let users = state.users();
                if state.has_unread_users {
                    invalid(NO_LOGIN)?
                } else {
                    describe_users(
                        request,
                        || users.iter().map(|(name, _)| name).collect(),
                        |name, hash| Some(users.get(name, hash)?.iterations()),
                    )
                }
            }
            _ => return self.serve_files(request, is_private),
        };
        Some((response, None))
    }
}
