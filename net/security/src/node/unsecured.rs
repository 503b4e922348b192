//! Refuses requests about users and rules on a node that has none.

use quorate_types::ErrorCode;
use quorate_wire::apis::refusals;
use quorate_wire::{ApiRequest, ApiResponse};

const ACLS_DISABLED_MESSAGE: &str = "ACLs are disabled on this node. Set authorizer.class.name";

pub(super) const NO_SASL_LISTENER_MESSAGE: &str = "this node has no listener with a login, so it \
                        does not read its users.txt. Change that file with `quorate user --file`";

/// Returns the SECURITY_DISABLED response to a request about users or ACL rules.
#[must_use]
pub fn answer_without_security(request: &ApiRequest) -> ApiResponse {
    let text = match request {
        ApiRequest::AlterUserScramCredentials(_) | ApiRequest::DescribeUserScramCredentials(_) => {
            NO_SASL_LISTENER_MESSAGE
        }
        _ => ACLS_DISABLED_MESSAGE,
    };
    refusals::with_error(request, 0, ErrorCode::SECURITY_DISABLED, text)
        .expect("each of these requests is answered")
}
