//! A borrowed ACL rule in Kafka protocol terms, so that filters and listings work alike on files,
//! requests and the log.

use super::change::{ALLOW, CLUSTER, CLUSTER_NAME, DENY, LITERAL, PREFIXED, TOPIC};
use super::principal::format_principal;
use super::rules::{Pattern, Rule, applies_to_host};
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

/// Kafka's ACL resource type for consumer groups. ACL files do not support it.
pub(super) const GROUP: i8 = 3;

/// The wildcard code in an ACL filter.
const ANY: i8 = 1;
/// The filter pattern type that selects every literal, wildcard or prefix rule matching a name.
const MATCH: i8 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RuleRef<'a> {
    pub principal: &'a str,
    pub resource: i8,
    pub pattern: i8,
    pub name: &'a str,
    pub is_deny: bool,
    pub operation: Operation,
    pub host: Option<IpAddr>,
}

impl<'a> From<&'a Rule> for RuleRef<'a> {
    fn from(rule: &'a Rule) -> Self {
        let (resource, name, pattern) = match &rule.pattern {
            Pattern::Cluster => (CLUSTER, CLUSTER_NAME, LITERAL),
            Pattern::Topic(name) => (TOPIC, name.as_str(), LITERAL),
            Pattern::Prefix(prefix) => (TOPIC, prefix.as_str(), PREFIXED),
        };
        Self {
            principal: &rule.principal,
            resource,
            pattern,
            name,
            is_deny: rule.is_deny,
            operation: rule.operation,
            host: rule.host,
        }
    }
}

/// Formats the rule in ACL file syntax.
impl fmt::Display for RuleRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = if self.is_deny { "deny" } else { "allow" };
        let kind = match self.resource {
            CLUSTER => "cluster",
            GROUP => "group",
            _ => "topic",
        };
        write!(f, "{word} {} {kind}", self.operation.name())?;
        match (self.pattern, self.name) {
            (PREFIXED, prefix) => write!(f, ":{prefix}*")?,
            (_, name) if name == "*" || self.resource == CLUSTER => {}
            (_, name) => write!(f, ":{name}")?,
        }
        let principal = format_principal(self.principal, self.is_deny);
        let host = self.host.map_or("*".to_owned(), |host| host.to_string());
        write!(f, " {host} {principal}")
    }
}

impl<'a> RuleRef<'a> {
    /// Converts a protocol ACL entry, or returns `None` if it is invalid or unsupported.
    pub(super) fn from_wire(wire: &'a AclCreation) -> Option<Self> {
        let is_known = [CLUSTER, TOPIC, GROUP].contains(&wire.resource_type)
            && [LITERAL, PREFIXED].contains(&wire.resource_pattern_type)
            && [ALLOW, DENY].contains(&wire.permission_type);
        let name = &*wire.resource_name;
        let pattern = wire.resource_pattern_type;
        let is_named = wire.resource_type != CLUSTER || (name, pattern) == (CLUSTER_NAME, LITERAL);
        (is_known && is_named).then_some(Self {
            principal: &wire.principal,
            resource: wire.resource_type,
            pattern,
            name,
            is_deny: wire.permission_type == DENY,
            operation: Operation::of_code(wire.operation)?,
            host: parse_host(&wire.host)?,
        })
    }

    pub(super) fn covers(&self, resource: i8, name: &str) -> bool {
        self.resource == resource
            && match self.pattern {
                PREFIXED => name.starts_with(self.name),
                _ => self.name == "*" || self.name == name,
            }
    }

    pub(super) fn is_for_host(&self, host: IpAddr) -> bool {
        applies_to_host(self.host, self.is_deny, host)
    }

    /// Returns whether the rule explicitly names CLUSTER_ACTION on the cluster, the permission that
    /// nodes need.
    pub(super) fn is_for_nodes(&self) -> bool {
        self.resource == CLUSTER && self.operation == Operation::ClusterAction
    }

    /// Returns whether the rule allows or denies CLUSTER_ACTION. A rule for ALL can deny it but
    /// cannot allow it.
    pub(super) fn covers_cluster_action(&self) -> bool {
        self.is_for_nodes()
            || self.resource == CLUSTER && self.is_deny && self.operation == Operation::All
    }

    /// Spells the host as Java does, which is the only spelling that has an effect in Kafka.
    fn host_text(&self) -> String {
        match self.host {
            None => "*".to_owned(),
            Some(IpAddr::V4(address)) => address.to_string(),
            Some(IpAddr::V6(address)) => {
                address.segments().map(|part| format!("{part:x}")).join(":")
            }
        }
    }

    fn permission(&self) -> i8 {
        if self.is_deny { DENY } else { ALLOW }
    }

    pub(super) fn deleted(&self) -> DeletedAcl {
        DeletedAcl {
            resource_type: self.resource,
            resource_name: self.name.to_owned(),
            pattern_type: self.pattern,
            principal: self.principal.to_owned(),
            host: self.host_text(),
            operation: self.operation as i8,
            permission_type: self.permission(),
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
#[doc(hidden)]
#[must_use]
pub fn rule_line(wire: &AclCreation) -> Option<String> {
    RuleRef::from_wire(wire).map(|rule| rule.to_string())
}

/// The ACL filter of a DescribeAcls or DeleteAcls request.
pub(super) struct Filter<'a> {
    resource: i8,
    name: Option<&'a str>,
    pattern: i8,
    pub principal: Option<&'a str>,
    /// The host to match. `None` matches any rule, and `Some(None)` is an invalid host that matches
    /// none.
    host: Option<Option<Option<IpAddr>>>,
    operation: i8,
    permission: i8,
}

impl<'a> Filter<'a> {
    pub(super) fn covers(&self, rule: &RuleRef<'_>) -> bool {
        let is = |asked: i8, own: i8| asked == ANY || asked == own;
        let is_name = match (self.name, self.pattern) {
            (Some(name), MATCH) => rule.covers(rule.resource, name),
            (name, pattern) => {
                name.is_none_or(|name| name == rule.name)
                    && (pattern == MATCH || is(pattern, rule.pattern))
            }
        };
        is_name
            && is(self.resource, rule.resource)
            && self.principal.is_none_or(|name| name == rule.principal)
            && self.host.is_none_or(|host| host == Some(rule.host))
            && is(self.operation, rule.operation as i8)
            && is(self.permission, rule.permission())
    }

    /// Returns the single rule that the filter can match, if all its fields are specified.
    pub(super) fn exact(&self) -> Option<RuleRef<'a>> {
        let is_closed = self.resource != ANY
            && [LITERAL, PREFIXED].contains(&self.pattern)
            && [ALLOW, DENY].contains(&self.permission);
        is_closed.then_some(RuleRef {
            principal: self.principal?,
            resource: self.resource,
            pattern: self.pattern,
            name: self.name?,
            is_deny: self.permission == DENY,
            operation: Operation::of_code(self.operation)?,
            host: self.host??,
        })
    }
}

/// Implements the conversion to [`Filter`] for request types that share the filter fields.
macro_rules! filter_of {
    ($($request:ty),*) => {$(
        impl<'a> From<&'a $request> for Filter<'a> {
            fn from(request: &'a $request) -> Self {
                Self {
                    resource: request.resource_type_filter,
                    name: request.resource_name_filter.as_deref(),
                    pattern: request.pattern_type_filter,
                    principal: request.principal_filter.as_deref(),
                    host: request.host_filter.as_deref().map(parse_host),
                    operation: request.operation,
                    permission: request.permission_type,
                }
            }
        }
    )*};
}

filter_of!(DescribeAclsRequest, DeleteAclsFilter);

/// Builds a DescribeAcls response, grouping the rules by resource in order of first appearance.
pub(super) fn describe<'a>(rules: impl Iterator<Item = RuleRef<'a>>) -> ApiResponse {
    let mut resources: Vec<DescribedAclResource> = Vec::new();
    let mut places = BTreeMap::new();
    for rule in rules {
        let place = places.entry((rule.resource, rule.pattern, rule.name));
        let index = *place.or_insert_with(|| {
            resources.push(DescribedAclResource {
                resource_type: rule.resource,
                resource_name: rule.name.to_owned(),
                pattern_type: rule.pattern,
                acls: Vec::new(),
            });
            resources.len() - 1
        });
        resources[index].acls.push(DescribedAcl {
            principal: rule.principal.to_owned(),
            host: rule.host_text(),
            operation: rule.operation as i8,
            permission_type: rule.permission(),
        });
    }
    DescribeAclsResponse {
        resources,
        ..Default::default()
    }
    .into()
}
