//! DeleteAcls (api key 31): fewer rules that say who may do what.

use crate::codec::message::message;
use crate::codec::refusal::Refusal;
use quorate_raft::ErrorCode;

message! {
    /// Removes the rules that match.
    pub struct DeleteAclsRequest {
        /// What they match.
        filters: Vec<DeleteAclsFilter> [0 +];
        /// Whether the sender writes the rules of every node by itself. Not part of Kafka's
        /// protocol.
        for_this_node: bool [2 +] [tag 10000] [ignorable];
        /// Whether `quorate user` or `quorate acl` sends it, which may change the entries of nodes
        /// and super users. Not part of Kafka's protocol.
        from_command: bool [2 +] [tag 10001] [ignorable];
        /// The client, if a node passes its request on.
        sender: Vec<super::common::RequestSender> [2 +] [tag 10002] [ignorable];
    }

    /// Rules to remove; see [`DescribeAclsRequest`](crate::describe_acls::DescribeAclsRequest).
    pub struct DeleteAclsFilter {
        /// Kind of the resource.
        resource_type_filter: i8 [0 +];
        /// Name of the resource.
        resource_name_filter: Option<String> [0 +] [nullable 0];
        /// How the name is compared.
        pattern_type_filter: i8 [1 +] [default 3];
        /// Whom the rule is for.
        principal_filter: Option<String> [0 +] [nullable 0];
        /// From where.
        host_filter: Option<String> [0 +] [nullable 0];
        /// The operation.
        operation: i8 [0 +];
        /// Denied or allowed.
        permission_type: i8 [0 +];
    }

    /// Response to a DeleteAcls.
    pub struct DeleteAclsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// In the order of the request.
        filter_results: Vec<DeleteAclsFilterResult> [0 +];
    }

    /// What came of one filter.
    pub struct DeleteAclsFilterResult {
        /// NONE, or why nothing was removed.
        error_code: ErrorCode [0 +];
        /// Why, for people.
        error_message: Option<String> [0 +] [nullable 0];
        /// What was removed.
        matching_acls: Vec<DeletedAcl> [0 +];
    }

    /// One rule.
    pub struct DeletedAcl {
        /// NONE, or why it stays.
        error_code: ErrorCode [0 +];
        /// Why, for people.
        error_message: Option<String> [0 +] [nullable 0];
        /// Kind of the resource.
        resource_type: i8 [0 +];
        /// Its name.
        resource_name: String [0 +];
        /// 3: literal. 4: prefixed.
        pattern_type: i8 [1 +] [default 3];
        /// Whom it was for.
        principal: String [0 +];
        /// From where.
        host: String [0 +];
        /// The operation.
        operation: i8 [0 +];
        /// 2: denied. 3: allowed.
        permission_type: i8 [0 +];
    }
}

impl DeleteAclsRequest {
    /// The response that refuses all of it.
    pub(crate) fn refused(&self, refusal: &Refusal<'_>) -> DeleteAclsResponse {
        let refused = self.filters.iter().map(|_| DeleteAclsFilterResult {
            error_code: refusal.error,
            error_message: refusal.message(),
            ..Default::default()
        });
        DeleteAclsResponse {
            filter_results: refused.collect(),
            ..Default::default()
        }
    }
}
