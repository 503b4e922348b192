//! Serves requests about users and ACL rules from this node's files.

use crate::node::change::targets_only_local_files;
use crate::node::guard::Guard;
use crate::node::reloader::PendingFileWrite;
use crate::node::rule_ref::{AclFilter, AclRuleRef, describe_acls_response};
use crate::node::unsecured::{NO_SASL_LISTENER_MESSAGE, answer_without_security};
use crate::node::user_list::describe_users;
use quorate_types::ErrorCode;
use quorate_wire::apis::refusals::with_error;
use quorate_wire::{ApiRequest, ApiResponse};

const USE_ACL_CLI_MESSAGE: &str = "each node has its own ACL file. Use `quorate acl add` and \
                         `quorate acl remove`, which change the files of all nodes. Kafka's tools \
                         work after `quorate security switch`";
const USE_USER_CLI_MESSAGE: &str = "each node has its own user file. Use `quorate user add` and \
                               `quorate user remove`, which change the files of all nodes. Kafka's \
                               tools work after `quorate security switch`";

impl Guard {
    /// Responds to a user or ACL request from the local files. `is_private` means that the sender
    /// is authenticated and uses TLS.
    pub(in crate::node) fn respond_from_local_files(
        &self,
        request: &ApiRequest,
        is_private: bool,
    ) -> Option<(ApiResponse, Option<PendingFileWrite>)> {
        let invalid = |text: &str| with_error(request, 0, ErrorCode::INVALID_REQUEST, text);
        let is_own = targets_only_local_files(request) && request.original_sender().is_empty();
        let state = self.loaded_config();
        let response = match request {
            ApiRequest::DescribeAcls(_) | ApiRequest::CreateAcls(_) | ApiRequest::DeleteAcls(_)
                if self.settings.rules_file.is_none() =>
            {
                answer_without_security(request)
            }
            ApiRequest::CreateAcls(_) | ApiRequest::DeleteAcls(_) if !is_own => {
                invalid(USE_ACL_CLI_MESSAGE)?
            }
            ApiRequest::AlterUserScramCredentials(_) if !is_own => invalid(USE_USER_CLI_MESSAGE)?,
            ApiRequest::DescribeAcls(request) => {
                let filter = AclFilter::from(request);
                let rules = state.rules().into_iter().flat_map(|rules| &rules.rules);
                describe_acls_response(
                    rules
                        .map(AclRuleRef::from)
                        .filter(|rule| filter.matches_rule(rule)),
                )
            }
            ApiRequest::DescribeUserScramCredentials(request) if !request.wants_files => {
                let users = state.users();
                if state.has_unused_users_file {
                    invalid(NO_SASL_LISTENER_MESSAGE)?
                } else {
                    describe_users(
                        request,
                        || users.iter().map(|(name, _)| name).collect(),
                        |name, hash| Some(users.get(name, hash)?.iterations()),
                    )
                }
            }
            _ => return self.handle_security_file_request(request, is_private),
        };
        Some((response, None))
    }
}
