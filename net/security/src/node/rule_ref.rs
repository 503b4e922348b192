//! A borrowed ACL rule in Kafka protocol terms, so that filters and listings work alike on files,
//! requests and the log.

use super::change::{
    CLUSTER_RESOURCE_NAME, PATTERN_TYPE_LITERAL, PATTERN_TYPE_PREFIXED, PERMISSION_TYPE_ALLOW,
    PERMISSION_TYPE_DENY, RESOURCE_TYPE_CLUSTER, RESOURCE_TYPE_GROUP, RESOURCE_TYPE_KEYS,
    RESOURCE_TYPE_TOPIC,
};
use super::principal::format_principal;
use super::rules::{Rule, applies_to_host};
use quorate_wire::ApiResponse;
use quorate_wire::create_acls::AclCreation;
use quorate_wire::delete_acls::{DeleteAclsFilter, DeletedAcl};
use quorate_wire::describe_acls::{
    DescribeAclsRequest, DescribeAclsResponse, DescribedAcl, DescribedAclResource,
};
use quorate_wire::right::Operation;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

/// The wildcard code in an ACL filter.
const FILTER_CODE_ANY: i8 = 1;
/// The filter pattern type that selects every literal, wildcard or prefix rule matching a name.
const PATTERN_TYPE_MATCH: i8 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct AclRuleRef<'a> {
    pub principal: &'a str,
    pub resource_type: i8,
    pub pattern_type: i8,
    pub resource_name: &'a str,
    pub is_deny: bool,
    pub operation: Operation,
    pub host: Option<IpAddr>,
}

impl<'a> From<&'a Rule> for AclRuleRef<'a> {
    fn from(rule: &'a Rule) -> Self {
        let (resource_type, resource_name, pattern_type) = rule.pattern.to_wire();
        Self {
            principal: &rule.principal,
            resource_type,
            pattern_type,
            resource_name,
            is_deny: rule.is_deny,
            operation: rule.operation,
            host: rule.host,
        }
    }
}

/// Formats the rule in ACL file syntax.
impl fmt::Display for AclRuleRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = if self.is_deny { "deny" } else { "allow" };
        let kind = match self.resource_type {
            RESOURCE_TYPE_CLUSTER => "cluster",
            RESOURCE_TYPE_GROUP => "group",
            RESOURCE_TYPE_KEYS => "keys",
            _ => "topic",
        };
        write!(f, "{word} {} {kind}", self.operation.name())?;
        match (self.pattern_type, self.resource_name) {
            (_, prefix) if self.resource_type == RESOURCE_TYPE_KEYS => write!(f, ":{prefix}")?,
            (PATTERN_TYPE_PREFIXED, prefix) => write!(f, ":{prefix}*")?,
            (_, name) if name == "*" || self.resource_type == RESOURCE_TYPE_CLUSTER => {}
            (_, name) => write!(f, ":{name}")?,
        }
        let principal = format_principal(self.principal, self.is_deny);
        let host = self.host.map_or("*".to_owned(), |host| host.to_string());
        write!(f, " {host} {principal}")
    }
}

impl<'a> AclRuleRef<'a> {
    /// Converts a protocol ACL entry, or returns `None` if it is invalid or unsupported.
    pub(super) fn from_wire(wire: &'a AclCreation) -> Option<Self> {
        let is_known = [
            RESOURCE_TYPE_CLUSTER,
            RESOURCE_TYPE_TOPIC,
            RESOURCE_TYPE_GROUP,
            RESOURCE_TYPE_KEYS,
        ]
        .contains(&wire.resource_type)
            && [PATTERN_TYPE_LITERAL, PATTERN_TYPE_PREFIXED].contains(&wire.resource_pattern_type)
            && [PERMISSION_TYPE_ALLOW, PERMISSION_TYPE_DENY].contains(&wire.permission_type);
        let resource_name = &*wire.resource_name;
        let pattern_type = wire.resource_pattern_type;
        let is_named = wire.resource_type != RESOURCE_TYPE_CLUSTER
            || (resource_name, pattern_type) == (CLUSTER_RESOURCE_NAME, PATTERN_TYPE_LITERAL);
        (is_known && is_named).then_some(Self {
            principal: &wire.principal,
            resource_type: wire.resource_type,
            pattern_type,
            resource_name,
            is_deny: wire.permission_type == PERMISSION_TYPE_DENY,
            operation: Operation::of_code(wire.operation)?,
            host: parse_host(&wire.host)?,
        })
    }

    pub(super) fn matches_resource(&self, resource: i8, name: &str) -> bool {
        self.resource_type == resource
            && match self.pattern_type {
                PATTERN_TYPE_PREFIXED => name.starts_with(self.resource_name),
                _ => self.resource_name == "*" || self.resource_name == name,
            }
    }

    /// Returns the resource that this rule closes to the users whom
    /// `allow.everyone.if.no.acl.found` would admit.
    pub(super) fn closed_resource_type(&self) -> Option<i8> {
        match self.resource_type {
            RESOURCE_TYPE_GROUP => None,
            RESOURCE_TYPE_KEYS => Some(RESOURCE_TYPE_TOPIC),
            other => Some(other),
        }
    }

    pub(super) fn applies_to_host(&self, host: IpAddr) -> bool {
        applies_to_host(self.host, self.is_deny, host)
    }

    /// Returns whether the rule explicitly names CLUSTER_ACTION on the cluster, the permission that
    /// nodes need.
    pub(super) fn is_explicit_cluster_action(&self) -> bool {
        self.resource_type == RESOURCE_TYPE_CLUSTER && self.operation == Operation::ClusterAction
    }

    /// Returns whether the rule allows or denies CLUSTER_ACTION. A rule for ALL can deny it but
    /// cannot allow it.
    pub(super) fn applies_to_cluster_action(&self) -> bool {
        self.is_explicit_cluster_action()
            || self.resource_type == RESOURCE_TYPE_CLUSTER
                && self.is_deny
                && self.operation == Operation::All
    }

    /// Spells the host as Java does, which is the only spelling that has an effect in Kafka.
    fn format_host(&self) -> String {
        match self.host {
            None => "*".to_owned(),
            Some(IpAddr::V4(address)) => address.to_string(),
            Some(IpAddr::V6(address)) => {
                address.segments().map(|part| format!("{part:x}")).join(":")
            }
        }
    }

    fn permission_type(&self) -> i8 {
        if self.is_deny {
            PERMISSION_TYPE_DENY
        } else {
            PERMISSION_TYPE_ALLOW
        }
    }

    pub(super) fn as_deleted_acl(&self) -> DeletedAcl {
        DeletedAcl {
            resource_type: self.resource_type,
            resource_name: self.resource_name.to_owned(),
            pattern_type: self.pattern_type,
            principal: self.principal.to_owned(),
            host: self.format_host(),
            operation: self.operation as i8,
            permission_type: self.permission_type(),
            ..Default::default()
        }
    }
}

/// Parses an ACL host. Returns `Some(None)` for `*`, and `None` for invalid text.
fn parse_host(text: &str) -> Option<Option<IpAddr>> {
    match text {
        "*" => Some(None),
        text => Some(Some(text.parse::<IpAddr>().ok()?.to_canonical())),
    }
}

/// Formats a protocol ACL entry in ACL file syntax, including entries for consumer groups.
#[must_use]
pub fn format_acl_line(wire: &AclCreation) -> Option<String> {
    AclRuleRef::from_wire(wire).map(|rule| rule.to_string())
}

/// The ACL filter of a DescribeAcls or DeleteAcls request.
pub(super) struct AclFilter<'a> {
    resource_type: i8,
    resource_name: Option<&'a str>,
    pattern_type: i8,
    pub principal: Option<&'a str>,
    /// The host to match. `None` matches any rule, and `Some(None)` is an invalid host that matches
    /// none.
    host: Option<Option<Option<IpAddr>>>,
    operation: i8,
    permission_type: i8,
}

impl<'a> AclFilter<'a> {
    pub(super) fn matches_rule(&self, rule: &AclRuleRef<'_>) -> bool {
        let is = |asked: i8, own: i8| asked == FILTER_CODE_ANY || asked == own;
        let is_name = match (self.resource_name, self.pattern_type) {
            (Some(name), PATTERN_TYPE_MATCH) => rule.matches_resource(rule.resource_type, name),
            (name, pattern) => {
                name.is_none_or(|name| name == rule.resource_name)
                    && (pattern == PATTERN_TYPE_MATCH || is(pattern, rule.pattern_type))
            }
        };
        // Java's client rejects a whole response if it has an unknown resource type.
        let is_hidden =
            rule.resource_type == RESOURCE_TYPE_KEYS && self.resource_type == FILTER_CODE_ANY;
        is_name
            && !is_hidden
            && is(self.resource_type, rule.resource_type)
            && self.principal.is_none_or(|name| name == rule.principal)
            && self.host.is_none_or(|host| host == Some(rule.host))
            && is(self.operation, rule.operation as i8)
            && is(self.permission_type, rule.permission_type())
    }

    /// Returns the single rule that the filter can match, if all its fields are specified.
    pub(super) fn as_exact_rule(&self) -> Option<AclRuleRef<'a>> {
        let is_closed = self.resource_type != FILTER_CODE_ANY
            && [PATTERN_TYPE_LITERAL, PATTERN_TYPE_PREFIXED].contains(&self.pattern_type)
            && [PERMISSION_TYPE_ALLOW, PERMISSION_TYPE_DENY].contains(&self.permission_type);
        is_closed.then_some(AclRuleRef {
            principal: self.principal?,
            resource_type: self.resource_type,
            pattern_type: self.pattern_type,
            resource_name: self.resource_name?,
            is_deny: self.permission_type == PERMISSION_TYPE_DENY,
            operation: Operation::of_code(self.operation)?,
            host: self.host??,
        })
    }
}

/// Implements the conversion to [`AclFilter`] for request types that share the filter fields.
macro_rules! filter_of {
    ($($request:ty),*) => {$(
        impl<'a> From<&'a $request> for AclFilter<'a> {
            fn from(request: &'a $request) -> Self {
                Self {
                    resource_type: request.resource_type_filter,
                    resource_name: request.resource_name_filter.as_deref(),
                    pattern_type: request.pattern_type_filter,
                    principal: request.principal_filter.as_deref(),
                    host: request.host_filter.as_deref().map(parse_host),
                    operation: request.operation,
                    permission_type: request.permission_type,
                }
            }
        }
    )*};
}

filter_of!(DescribeAclsRequest, DeleteAclsFilter);

/// Builds a DescribeAcls response, grouping the rules by resource in order of first appearance.
pub(super) fn describe_acls_response<'a>(
    rules: impl Iterator<Item = AclRuleRef<'a>>,
) -> ApiResponse {
    let mut resources: Vec<DescribedAclResource> = Vec::new();
    let mut places = BTreeMap::new();
    for rule in rules {
        let place = places.entry((rule.resource_type, rule.pattern_type, rule.resource_name));
        let index = *place.or_insert_with(|| {
            resources.push(DescribedAclResource {
                resource_type: rule.resource_type,
                resource_name: rule.resource_name.to_owned(),
                pattern_type: rule.pattern_type,
                acls: Vec::new(),
            });
            resources.len() - 1
        });
        resources[index].acls.push(DescribedAcl {
            principal: rule.principal.to_owned(),
            host: rule.format_host(),
            operation: rule.operation as i8,
            permission_type: rule.permission_type(),
        });
    }
    DescribeAclsResponse {
        resources,
        ..Default::default()
    }
    .into()
}
