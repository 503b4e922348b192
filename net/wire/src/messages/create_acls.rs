//! CreateAcls (api key 30): more rules that say who may do what.

use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use quorate_raft::ErrorCode;

message! {
    /// Adds rules.
    pub struct CreateAclsRequest {
        /// The rules.
        creations: Vec<AclCreation> [0 +];
        /// Whether the sender writes the rules of every node by itself. Not part of Kafka's
        /// protocol.
        for_this_node: bool [2 +] [tag 10000] [ignorable];
        /// Whether `quorate user` or `quorate acl` sends it, which may change the entries of nodes
        /// and super users. Not part of Kafka's protocol.
        from_command: bool [2 +] [tag 10001] [ignorable];
        /// The client, if a node passes its request on.
        sender: Vec<super::common::RequestSender> [2 +] [tag 10002] [ignorable];
    }

    /// One rule.
    pub struct AclCreation {
        /// Kind of the resource.
        resource_type: i8 [0 +];
        /// Its name.
        resource_name: String [0 +];
        /// 3: literal. 4: prefixed.
        resource_pattern_type: i8 [1 +] [default 3];
        /// Whom it is for.
        principal: String [0 +];
        /// From where.
        host: String [0 +];
        /// The operation.
        operation: i8 [0 +];
        /// 2: denied. 3: allowed.
        permission_type: i8 [0 +];
    }

    /// Response to a CreateAcls.
    pub struct CreateAclsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// In the order of the request.
        results: Vec<AclCreationResult> [0 +];
    }

    /// What came of one rule.
    pub struct AclCreationResult {
        /// NONE, or why it was not added.
        error_code: ErrorCode [0 +];
        /// Why, for people.
        error_message: Option<String> [0 +] [nullable 0];
    }
}

impl CreateAclsRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> CreateAclsResponse {
        let refused = self.creations.iter().map(|_| AclCreationResult {
            error_code: refusal.error,
            error_message: refusal.message(),
        });
        CreateAclsResponse {
            results: refused.collect(),
            ..Default::default()
        }
    }
}
