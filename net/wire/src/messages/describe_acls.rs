//! DescribeAcls (api key 29): lists ACL rules.

use crate::codec::message::message;
use quorate_types::ErrorCode;

message! {
    /// A request for the ACL rules that match a filter.
    pub struct DescribeAclsRequest {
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

    /// The response to a DescribeAcls request.
    pub struct DescribeAclsResponse {
        /// The time in milliseconds for which the request was throttled.
        throttle_time_ms: i32 [0 +];
        /// The error code, such as `NONE`, `CLUSTER_AUTHORIZATION_FAILED` or `SECURITY_DISABLED`.
        error_code: ErrorCode [0 +];
        /// A human-readable description of the error.
        error_message: Option<String> [0 +] [nullable 0];
        /// The matching ACL rules, grouped by resource.
        resources: Vec<DescribedAclResource> [0 +];
    }

    /// The ACL rules of one resource.
    pub struct DescribedAclResource {
        /// The ACL resource type: 2 for a topic, 3 for a group, 4 for the cluster.
        resource_type: i8 [0 +];
        /// The resource name.
        resource_name: String [0 +];
        /// The resource pattern type: 3 for literal, 4 for prefixed.
        pattern_type: i8 [1 +] [default 3];
        /// The matching ACL rules of this resource.
        acls: Vec<DescribedAcl> [0 +];
    }

    /// An ACL rule in a DescribeAcls response.
    pub struct DescribedAcl {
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
