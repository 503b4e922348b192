//! Serves requests about users and ACL rules from this node's files.

use crate::node::guard::Guard;
use crate::node::rule_ref::{AclFilter, AclRuleRef, describe_acls_response};
use crate::node::unsecured::{NO_SASL_LISTENER_MESSAGE, answer_without_security};
use crate::node::user_list::describe_users;
use quorate_types::ErrorCode;
use quorate_wire::apis::refusals::with_error;
use quorate_wire::describe_user_scram_credentials::{
    DescribeUserScramCredentialsResponse, SecurityFiles,
};
use quorate_wire::{ApiRequest, ApiResponse};

const CHANGE_NEEDS_LOG_MESSAGE: &str = "this quorum keeps its users and ACLs in the files of \
    each node. Move them into the log with `quorate security switch`, or change the file on each \
    node with --file";

const INSECURE_CONNECTION_MESSAGE: &str = "a node sends its user and ACL files only over TLS, and \
    only to a user with a certificate or a login";

impl Guard {
    /// Responds to a user or ACL request from the local files. `is_private` means that the sender
    /// is authenticated and uses TLS.
    pub(in crate::node) fn respond_from_local_files(
        &self,
        request: &ApiRequest,
        is_private: bool,
    ) -> Option<ApiResponse> {
        let invalid = |text: &str| with_error(request, 0, ErrorCode::INVALID_REQUEST, text);
        let state = self.loaded_config();
        Some(match request {
            ApiRequest::DescribeAcls(_) | ApiRequest::CreateAcls(_) | ApiRequest::DeleteAcls(_)
                if self.settings.rules_file.is_none() =>
            {
                answer_without_security(request)
            }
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
            ApiRequest::DescribeUserScramCredentials(_) if !is_private => {
                invalid(INSECURE_CONNECTION_MESSAGE)?
            }
            ApiRequest::DescribeUserScramCredentials(_) => {
                if let Err(error) = self.check_security_config_complete() {
                    return invalid(&error.to_string());
                }
                let bytes = |text: &str| text.as_bytes().to_vec().into();
                let [users, rules] = state.users_and_acl_file_texts().map(|text| text.map(bytes));
                ApiResponse::from(DescribeUserScramCredentialsResponse {
                    files: vec![SecurityFiles { users, rules }],
                    ..Default::default()
                })
            }
            _ => invalid(CHANGE_NEEDS_LOG_MESSAGE)?,
        })
    }
}
