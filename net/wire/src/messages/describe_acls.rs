//! DescribeAcls (api key 29): the rules that say who may do what.

use crate::codec::message::message;
use quorate_raft::ErrorCode;

message! {
    /// Asks for the rules that match.
    pub struct DescribeAclsRequest {
        /// Kind of the resource; 1 for any.
        resource_type_filter: i8 [0 +];
        /// Name of the resource; null for any.
        resource_name_filter: Option<String> [0 +] [nullable 0];
        /// 1: any. 2: all that apply to the name. 3: literal. 4: prefixed.
        pattern_type_filter: i8 [1 +] [default 3];
        /// Whom the rule is for; null for anybody.
        principal_filter: Option<String> [0 +] [nullable 0];
        /// From where; null for anywhere.
        host_filter: Option<String> [0 +] [nullable 0];
        /// The operation; 1 for any.
        operation: i8 [0 +];
        /// 1: any. 2: denied. 3: allowed.
        permission_type: i8 [0 +];
    }

    /// The rules.
    pub struct DescribeAclsResponse {
        /// How long the client was held back, in ms.
        throttle_time_ms: i32 [0 +];
        /// NONE, 31 or 54.
        error_code: ErrorCode [0 +];
        /// Why, for people.
        error_message: Option<String> [0 +] [nullable 0];
        /// By resource.
        resources: Vec<DescribedAclResource> [0 +];
    }

    /// The rules of one resource.
    pub struct DescribedAclResource {
        /// Kind of the resource.
        resource_type: i8 [0 +];
        /// Its name.
        resource_name: String [0 +];
        /// 3: literal. 4: prefixed.
        pattern_type: i8 [1 +] [default 3];
        /// The rules.
        acls: Vec<DescribedAcl> [0 +];
    }

    /// One rule.
    pub struct DescribedAcl {
        /// Whom it is for.
        principal: String [0 +];
        /// From where.
        host: String [0 +];
        /// The operation.
        operation: i8 [0 +];
        /// 2: denied. 3: allowed.
        permission_type: i8 [0 +];
    }
}
