//! DeleteAcls (api key 31): removes ACL rules.

use crate::codec::message::message;
use crate::codec::refusal::RequestRejection;
use quorate_types::ErrorCode;

message! {
    /// A request to remove the ACL rules that match any of its filters.
    pub struct DeleteAclsRequest {
        /// The filters that select the rules to remove.
        filters: Vec<DeleteAclsFilter> [0 +];
        /// Whether the request comes from the `quorate user` or `quorate acl` command. Only these
        /// commands may change CLUSTER_ACTION rules, or the passwords of nodes and super users. A
        /// Quorate extension.
        from_command: bool [2 +] [tag 10001] [ignorable];
        /// The original client, if a node is forwarding this request. A Quorate extension.
        sender: Vec<super::common::RequestSender> [2 +] [tag 10002] [ignorable];
    }

    /// Rules to remove; see [`DescribeAclsRequest`](crate::describe_acls::DescribeAclsRequest).
    pub struct DeleteAclsFilter {
        /// The resource type to match, or 1 for any.
        resource_type_filter: i8 [0 +];
        /// The resource name to match, or `None` for any.
        resource_name_filter: Option<String> [0 +] [nullable 0];
        /// The pattern type to match: 1 for any, 2 for all patterns that cover the name, 3 for
        /// literal, 4 for prefixed.
        pattern_type_filter: i8 [1 +] [default 3];
        /// The principal to match, or `None` for any.
        principal_filter: Option<String> [0 +] [nullable 0];
        /// The host to match, or `None` for any.
        host_filter: Option<String> [0 +] [nullable 0];
        /// The operation code to match, or 1 for any.
        operation: i8 [0 +];
        /// The permission type to match: 1 for any, 2 for deny, 3 for allow.
        permission_type: i8 [0 +];
    }

    /// The response to a DeleteAcls request.
    pub struct DeleteAclsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The result for each filter, in request order.
        filter_results: Vec<DeleteAclsFilterResult> [0 +];
    }

    /// The result of one DeleteAcls filter.
    pub struct DeleteAclsFilterResult {
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The ACL rules that the filter removed.
        matching_acls: Vec<DeletedAcl> [0 +];
    }

    /// An ACL rule matched by a DeleteAcls filter.
    pub struct DeletedAcl {
        /// The error code, or `NONE` on success.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The ACL resource type: 2 for a topic, 3 for a group, 4 for the cluster.
        resource_type: i8 [0 +];
        /// The resource name.
        resource_name: String [0 +];
        /// The resource pattern type: 3 for literal, 4 for prefixed.
        pattern_type: i8 [1 +] [default 3];
        /// The principal to which the rule applies, as `User:NAME`.
        principal: String [0 +];
        /// The client address to which the rule applies, or `*` for any.
        host: String [0 +];
        /// The code of the operation that the rule allows or denies.
        operation: i8 [0 +];
        /// The permission type: 2 for deny, 3 for allow.
        permission_type: i8 [0 +];
    }
}

impl DeleteAclsRequest {
    /// Builds a response that rejects the whole request with the given error.
    pub(crate) fn error_response(&self, refusal: &RequestRejection<'_>) -> DeleteAclsResponse {
        let refused = self.filters.iter().map(|_| DeleteAclsFilterResult {
            error_code: refusal.error,
            error_message: refusal.error_message(),
            ..Default::default()
        });
        DeleteAclsResponse {
            filter_results: refused.collect(),
            ..Default::default()
        }
    }
}
