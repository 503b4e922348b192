//! CreateAcls (api key 30): adds ACL rules.

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use quorate_types::ErrorCode;

message! {
    /// A request to add ACL rules.
    pub struct CreateAclsRequest {
        /// The ACL rules to add.
        creations: Vec<AclCreation> [0 +];
        /// Whether the request comes from the `quorate user` or `quorate acl` command. Only these
        /// commands may change CLUSTER_ACTION rules, or the passwords of nodes and super users. A
        /// Quorate extension.
        from_command: bool [2 +] [tag 10001] [ignorable];
        /// The original client, if a node is forwarding this request. A Quorate extension.
        sender: Vec<super::common::RequestSender> [2 +] [tag 10002] [ignorable];
    }

    /// An ACL rule to add.
    pub struct AclCreation {
        /// The ACL resource type: 2 for a topic, 3 for a group, 4 for the cluster.
        resource_type: i8 [0 +];
        /// The resource name.
        resource_name: String [0 +];
        /// The resource pattern type: 3 for literal, 4 for prefixed.
        resource_pattern_type: i8 [1 +] [default 3];
        /// The principal to which the rule applies, as `User:NAME`.
        principal: String [0 +];
        /// The client address to which the rule applies, or `*` for any.
        host: String [0 +];
        /// The code of the operation that the rule allows or denies.
        operation: i8 [0 +];
        /// The permission type: 2 for deny, 3 for allow.
        permission_type: i8 [0 +];
    }

    /// The response to a CreateAcls request.
    pub struct CreateAclsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The result for each rule, in request order.
        results: Vec<AclCreationResult> [0 +];
    }

    /// The result of adding one ACL rule.
    pub struct AclCreationResult {
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
    }
}

impl CreateAclsRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> CreateAclsResponse {
        let refused = self.creations.iter().map(|_| AclCreationResult {
            error_code: refusal.error,
            error_message: refusal.error_message(),
        });
        CreateAclsResponse {
            results: refused.collect(),
            ..Default::default()
        }
    }
}
