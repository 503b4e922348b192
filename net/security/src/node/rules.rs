//! Parses the ACL file and evaluates its rules as Kafka's authorizer does.
//!
//! A line looks like `allow READ,WRITE topic * User:alice`. The columns are allow or deny,
//! operations, a resource (`cluster`, `topic`, `topic:NAME` or `topic:PREFIX*`), an address or `*`,
//! and the user. The user is the rest of the line, so the name may contain spaces. A comment begins
//! with `#`, at the start of a line or after a space.
//!
//! The log can also store rules for groups and for keys (`keys:PREFIX`), which a file cannot have.

use crate::SecurityError;
use crate::node::principal::{Principal, format_principal, parse_principal};
use quorate_wire::right::{Operation, Resource};
use std::fmt;
use std::net::IpAddr;

/// The resources to which an ACL rule applies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pattern {
    /// The cluster resource.
    Cluster,
    /// The topic with this name, or any topic for `*`.
    Topic(String),
    /// All topics whose names start with this prefix.
    Prefix(String),
    /// The consumer group with this name, or any group for `*`.
    Group(String),
    /// All consumer groups whose names start with this prefix.
    GroupPrefix(String),
    /// All keys that start with this prefix.
    Keys(String),
}

impl Pattern {
    fn parse(text: &str) -> Result<Self, String> {
        let (kind, name) = text.split_once(':').unwrap_or((text, "*"));
        let prefix = name.strip_suffix('*').filter(|_| name != "*");
        Ok(match (kind.to_lowercase().as_str(), prefix) {
            ("cluster", _) if ["*", "kafka-cluster"].contains(&name) => Self::Cluster,
            ("keys", _) => Self::keys(name)?,
            ("topic", Some(prefix)) => Self::Prefix(prefix.to_owned()),
            ("topic", None) if !name.is_empty() => Self::Topic(name.to_owned()),
            ("group", Some(prefix)) => Self::GroupPrefix(prefix.to_owned()),
            ("group", None) if !name.is_empty() => Self::Group(name.to_owned()),
            _ => {
                return Err(format!(
                    "{text:?} is not cluster, topic, topic:NAME, group:NAME or keys:PREFIX"
                ));
            }
        })
    }

    /// Returns the pattern for the keys that begin with `prefix`, which may be followed by `*`.
    ///
    /// # Errors
    /// Fails if the prefix is empty, or would not match the keys that it seems to.
    pub fn keys(prefix: &str) -> Result<Self, String> {
        let prefix = prefix.strip_suffix('*').unwrap_or(prefix);
        let is_mistake = |c: char| "*\"'“”‘’".contains(c) || c.is_whitespace() || c.is_control();
        if prefix.is_empty() {
            Err("the prefix of the keys is empty. The resource `topic` means all keys".to_owned())
        } else if prefix.contains(is_mistake) {
            Err(format!(
                "the prefix {prefix:?} has a wildcard, a quote, a space or a control character. \
                 Name the text with which the keys begin, such as workers/"
            ))
        } else {
            Ok(Self::Keys(prefix.to_owned()))
        }
    }

    fn matches_resource(&self, resource: Resource, topic: &str) -> bool {
        match self {
            Self::Cluster => resource == Resource::Cluster,
            Self::Topic(name) => resource == Resource::Topic && (name == "*" || name == topic),
            Self::Prefix(prefix) => resource == Resource::Topic && topic.starts_with(prefix),
            Self::Group(_) | Self::GroupPrefix(_) | Self::Keys(_) => false,
        }
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("cluster"),
            Self::Topic(name) if name == "*" => f.write_str("topic"),
            Self::Topic(name) => write!(f, "topic:{name}"),
            Self::Prefix(prefix) => write!(f, "topic:{prefix}*"),
            Self::Group(name) if name == "*" => f.write_str("group"),
            Self::Group(name) => write!(f, "group:{name}"),
            Self::GroupPrefix(prefix) => write!(f, "group:{prefix}*"),
            Self::Keys(prefix) => write!(f, "keys:{prefix}"),
        }
    }
}

/// An ACL rule that allows or denies one operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rule {
    /// Whether the rule denies the operation instead of allowing it.
    pub is_deny: bool,
    /// The operation that is allowed or denied.
    pub operation: Operation,
    /// The resources to which the rule applies.
    pub pattern: Pattern,
    /// The client address to which the rule applies, or `None` for any address.
    pub host: Option<IpAddr>,
    /// The principal as `User:NAME`, or `User:*` for all users.
    pub principal: String,
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = if self.is_deny { "deny" } else { "allow" };
        let host = self.host.map_or("*".to_owned(), |host| host.to_string());
        let operation = self.operation.name();
        let pattern = &self.pattern;
        let principal = format_principal(&self.principal, self.is_deny);
        write!(f, "{word} {operation} {pattern} {host} {principal}")
    }
}

impl Rule {
    /// Checks that the rule can apply to some request. Stored rules are exempt from this check.
    ///
    /// # Errors
    /// Fails if the operation does not apply to the resource, or if the address matches no client.
    pub fn check_has_effect(&self) -> Result<(), SecurityError> {
        use Operation::*;
        let operations: &[Operation] = match self.pattern {
            Pattern::Cluster => &[Describe, DescribeConfigs, Alter, ClusterAction],
            Pattern::Topic(_) | Pattern::Prefix(_) => {
                &[Read, Write, Describe, Delete, DescribeConfigs, AlterConfigs]
            }
            Pattern::Group(_) | Pattern::GroupPrefix(_) => &[Read, Describe, Delete],
            Pattern::Keys(_) => &[Read, Write],
        };
        // Kafka's tools write these two, so they are in the ACLs that people bring along.
        let is_from_kafka = matches!(self.operation, Create | IdempotentWrite)
            && !matches!(self.pattern, Pattern::Keys(_));
        let why = if self.host.is_some_and(|host| host.is_unspecified()) {
            "only * stands for all addresses".to_owned()
        } else if self.operation == All || operations.contains(&self.operation) || is_from_kafka {
            return Ok(());
        } else {
            let names = Vec::from_iter(operations.iter().map(|one| one.name())).join(", ");
            format!("the operations on this resource are {names} and ALL")
        };
        Err(self.no_effect_error(&why))
    }

    pub(super) fn is_for_other_topic(&self, topic: &str) -> bool {
        matches!(self.pattern, Pattern::Topic(_) | Pattern::Prefix(_))
            && !self.pattern.matches_resource(Resource::Topic, topic)
    }

    pub(super) fn no_effect_error(&self, why: &str) -> SecurityError {
        SecurityError::new(format!(
            "the ACL `{self}` has no effect: {why}. Correct or remove it"
        ))
    }

    pub(super) fn applies_to_client(&self, principal: &Principal, host: IpAddr) -> bool {
        (self.principal == "User:*" || principal.matches_name(&self.principal))
            && applies_to_host(self.host, self.is_deny, host)
    }
}

/// Returns whether a rule for the address `named`, or for all addresses, applies to `client`.
///
/// The address of a client is unspecified if the connection was reset before the node accepted it.
/// Its requests can still be read, and they could have come from anywhere. Such a client therefore
/// matches every deny rule, and only those allow rules that are for all addresses.
pub(super) fn applies_to_host(named: Option<IpAddr>, is_deny: bool, client: IpAddr) -> bool {
    let client = client.to_canonical();
    match named {
        None => true,
        Some(_) if client.is_unspecified() => is_deny,
        Some(named) => named == client,
    }
}

/// Splits off the next whitespace-terminated word.
fn split_first_word(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start();
    let end = text.find(char::is_whitespace)?;
    Some((&text[..end], text[end..].trim_start()))
}

/// Parses a line of an ACL file into one rule per operation.
pub(super) fn parse_rule_line(text: &str) -> Result<Vec<Rule>, String> {
    let rules = parse_acl_line(text)?;
    match rules[0].pattern {
        Pattern::Cluster | Pattern::Topic(_) | Pattern::Prefix(_) => Ok(rules),
        Pattern::Group(_) | Pattern::GroupPrefix(_) | Pattern::Keys(_) => Err(
            "a file cannot have ACLs for groups or keys. Add them to the running quorum with \
             `quorate acl add`"
                .to_owned(),
        ),
    }
}

/// Parses an ACL for any resource into one rule per operation.
///
/// # Errors
/// Says what is wrong with the text.
pub fn parse_acl_line(text: &str) -> Result<Vec<Rule>, String> {
    let form = || "it is not allow|deny OPERATION RESOURCE HOST User:NAME".to_owned();
    let (permission, rest) = split_first_word(text).ok_or_else(form)?;
    let (operations, rest) = split_first_word(rest).ok_or_else(form)?;
    let (pattern, rest) = split_first_word(rest).ok_or_else(form)?;
    let (host, principal) = split_first_word(rest).ok_or_else(form)?;
    let is_deny = match permission.to_lowercase().as_str() {
        "allow" => false,
        "deny" => true,
        _ => return Err(form()),
    };
    let pattern = Pattern::parse(pattern)?;
    let host = match host {
        "*" => None,
        host => {
            let address = host.parse::<IpAddr>();
            Some(
                address
                    .map_err(|_| format!("{host:?} is not * or an IP address"))?
                    .to_canonical(),
            )
        }
    };
    let principal = parse_principal(principal.trim(), is_deny)?;
    let rule = |name: &str| {
        Ok(Rule {
            is_deny,
            operation: Operation::from_name(name)
                .ok_or_else(|| format!("{name:?} is not one of Kafka's operations"))?,
            pattern: pattern.clone(),
            host,
            principal: principal.clone(),
        })
    };
    let names = operations.split(',').filter(|name| !name.is_empty());
    let rules: Vec<Rule> = names.map(rule).collect::<Result<_, String>>()?;
    Some(rules)
        .filter(|rules| !rules.is_empty())
        .ok_or_else(form)
}

pub(super) fn is_comment(text: &str) -> bool {
    text.trim().is_empty() || text.trim_start().starts_with('#')
}

/// Parses the text of an ACL file.
///
/// # Errors
/// Reports the number of the first invalid line.
pub fn parse_rules(text: &str) -> Result<Vec<Rule>, SecurityError> {
    let mut rules = Vec::new();
    for (number, text) in (1..)
        .zip(text.lines())
        .filter(|(_, text)| !is_comment(text))
    {
        let found = parse_rule_line(text);
        rules.extend(found.map_err(|why| SecurityError::new(format!("line {number}: {why}")))?);
    }
    Ok(rules)
}

/// Adds and removes rules in the text of an ACL file, preserving unrelated lines.
#[must_use]
pub fn apply_rule_changes(text: &str, added: &[Rule], removed: &[Rule]) -> String {
    let mut lines = Vec::new();
    for text in text.lines() {
        let rules = if is_comment(text) {
            Vec::new()
        } else {
            parse_rule_line(text).unwrap_or_default()
        };
        let is_listed = |rule: &Rule| added.contains(rule) || removed.contains(rule);
        if rules.iter().any(is_listed) {
            let kept = rules.iter().filter(|rule| !is_listed(rule));
            lines.extend(kept.map(ToString::to_string));
        } else {
            lines.push(text.to_owned());
        }
    }
    lines.extend(added.iter().map(ToString::to_string));
    lines.iter().map(|line| format!("{line}\n")).collect()
}

/// A set of permissions, with one bit per resource and operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rights(u32);

impl Rights {
    /// The set of all permissions.
    pub const ALL: Self = Self(u32::MAX);

    fn permission_bit(resource: Resource, operation: Operation) -> u32 {
        let shift = if resource == Resource::Topic { 16 } else { 0 };
        1 << (shift + operation as i8)
    }

    /// Returns the permission for one operation on `resource`. ALL expands to every operation.
    pub(super) fn for_operation(resource: Resource, operation: Operation) -> Self {
        Self::for_matching_operations(resource, |each| [each, Operation::All].contains(&operation))
    }

    /// Returns the permission for an operation together with those it implies, such as DESCRIBE for
    /// READ.
    pub(super) fn with_implied_operations(resource: Resource, operation: Operation) -> Self {
        let included =
            Self::for_matching_operations(resource, |each| each.implied_by().contains(&operation));
        included.union(Self::for_operation(resource, operation))
    }

    fn for_matching_operations(resource: Resource, is_in: impl Fn(Operation) -> bool) -> Self {
        let operations = Operation::EACH.iter().filter(|each| is_in(**each));
        Self(operations.fold(0, |bits, each| bits | Self::permission_bit(resource, *each)))
    }

    pub(super) fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(super) fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    pub(super) fn difference(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Returns whether the set permits `operation` on `resource`.
    #[must_use]
    pub fn has(self, resource: Resource, operation: Operation) -> bool {
        self.0 & Self::permission_bit(resource, operation) != 0
    }
}

/// A node's file-based ACL rules and authorizer settings.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    /// The rules from the ACL file.
    pub rules: Vec<Rule>,
    /// The principals that have all permissions (`super.users`).
    pub super_users: Vec<String>,
    /// Whether resources without any rule are open to everyone (`allow.everyone.if.no.acl.found`).
    pub allows_without_rule: bool,
    /// Name of the log's topic.
    pub topic: String,
}

impl Rules {
    /// Returns the permissions of `principal` when it connects from `host`.
    #[must_use]
    pub fn rights(&self, principal: &str, host: IpAddr) -> Rights {
        let name = principal.to_owned();
        self.principal_permissions(
            &Principal {
                name,
                legacy_name: None,
            },
            host,
        )
    }

    /// Rejects ineffective rules that would leave more access open than their author intended.
    pub(crate) fn reject_ineffective_rules(&self) -> Result<(), SecurityError> {
        let covers_log = |rule: &Rule| rule.pattern.matches_resource(Resource::Topic, &self.topic);
        let is_log_open = self.allows_without_rule && !self.rules.iter().any(covers_log);
        for rule in &self.rules {
            let is_cluster = rule.pattern == Pattern::Cluster;
            let why = match rule.operation {
                _ if rule.is_for_other_topic(&self.topic) && (rule.is_deny || is_log_open) => {
                    format!("the topic of this log is {}", self.topic)
                }
                _ if !rule.is_deny => continue,
                Operation::Read | Operation::Write | Operation::Delete if is_cluster => {
                    "this operation applies to the topic".to_owned()
                }
                Operation::ClusterAction if !is_cluster => {
                    "this operation applies to the cluster".to_owned()
                }
                _ if rule.host.is_some_and(|host| host.is_unspecified()) => {
                    "only * stands for all addresses".to_owned()
                }
                _ if self.super_users.contains(&rule.principal) => {
                    "this user is listed in super.users".to_owned()
                }
                _ => continue,
            };
            return Err(rule.no_effect_error(&why));
        }
        Ok(())
    }

    /// Returns whether every client has full cluster permissions even though ACL rules exist.
    pub(crate) fn is_cluster_unprotected(&self) -> bool {
        let is_of_topic = |rule: &Rule| rule.pattern != Pattern::Cluster;
        self.allows_without_rule && !self.rules.is_empty() && self.rules.iter().all(is_of_topic)
    }

    pub(crate) fn is_super_user(&self, principal: &Principal) -> bool {
        self.super_users
            .iter()
            .any(|user| principal.matches_name(user))
    }

    /// Returns what `principal` may do when it connects from `host`.
    pub fn principal_permissions(&self, principal: &Principal, host: IpAddr) -> Rights {
        if self.is_super_user(principal) {
            return Rights::ALL;
        }
        let mut rights = Rights::default();
        for resource in [Resource::Cluster, Resource::Topic] {
            let of_resource = || {
                let rules = self.rules.iter();
                rules.filter(|rule| rule.pattern.matches_resource(resource, &self.topic))
            };
            for operation in Operation::EACH {
                let is_allowed = match of_resource().next() {
                    None => self.allows_without_rule,
                    Some(_) => is_operation_allowed(of_resource(), *operation, principal, host),
                };
                if is_allowed {
                    rights.0 |= Rights::permission_bit(resource, *operation);
                }
            }
        }
        rights
    }
}

/// Returns whether the rules allow `operation`. Deny overrides allow.
fn is_operation_allowed<'a>(
    rules: impl Iterator<Item = &'a Rule>,
    operation: Operation,
    principal: &Principal,
    host: IpAddr,
) -> bool {
    let mut is_allowed = false;
    for rule in rules.filter(|rule| rule.applies_to_client(principal, host)) {
        let is_it = [Operation::All, operation].contains(&rule.operation);
        if rule.is_deny && is_it {
            return false;
        }
        let is_implied = operation.implied_by().contains(&rule.operation);
        is_allowed |= !rule.is_deny && (is_it || is_implied);
    }
    is_allowed
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    fn rules(text: &str) -> Rules {
        Rules {
            rules: parse_rules(text).unwrap(),
            super_users: vec!["User:root".to_owned()],
            allows_without_rule: false,
            topic: "log".to_owned(),
        }
    }

    fn may(rules: &Rules, user: &str, resource: Resource, operation: Operation) -> bool {
        rules
            .rights(&format!("User:{user}"), HERE)
            .has(resource, operation)
    }

    #[test]
    fn deny_rule_overrides_allow_rule() {
        let text = "allow All Topic * User:*\r\ndeny write topic:log * user:eve\n# nothing\n";
        let rules = rules(text);
        let may = |user, operation| may(&rules, user, Resource::Topic, operation);
        assert!(may("bob", Operation::Write) && may("eve", Operation::Read));
        assert!(!may("eve", Operation::Write));
        assert!(may("root", Operation::Alter));
    }

    #[test]
    fn unknown_client_address_matches_host_deny_rules_but_not_host_allow_rules() {
        let rules = rules(
            "allow READ,WRITE topic * a\ndeny WRITE topic 10.0.0.1 a\nallow ALTER topic 0.0.0.0 a",
        );
        let rights = rules.rights("User:a", "0.0.0.0".parse().unwrap());
        assert!(rights.has(Resource::Topic, Operation::Read));
        assert!(!rights.has(Resource::Topic, Operation::Write));
        assert!(!rights.has(Resource::Topic, Operation::Alter));
    }

    #[test]
    fn read_and_write_permissions_imply_describe() {
        let rules =
            rules("allow READ,ALTER_CONFIGS topic:l* 127.0.0.1 a b\nallow READ topic:x * c");
        let may = |user, operation| may(&rules, user, Resource::Topic, operation);
        assert!(may("a b", Operation::Describe) && may("a b", Operation::DescribeConfigs));
        assert!(!may("a b", Operation::Write) && !may("c", Operation::Read));
        let elsewhere = "10.0.0.1".parse().unwrap();
        assert_eq!(rules.rights("User:a b", elsewhere), Rights::default());
    }

    #[test]
    fn resource_without_acls_follows_the_allow_everyone_setting() {
        let mut rules = rules("allow READ topic * a");
        assert!(!may(&rules, "b", Resource::Cluster, Operation::Describe));
        rules.allows_without_rule = true;
        assert!(may(&rules, "b", Resource::Cluster, Operation::Describe));
        assert!(
            !may(&rules, "b", Resource::Topic, Operation::Read),
            "it has a rule"
        );
    }

    #[test]
    fn deny_rule_without_any_effect_is_rejected() {
        for text in [
            "deny WRITE topic:lgo * eve",
            "deny WRITE cluster * eve",
            "deny CLUSTER_ACTION topic * eve",
            "deny WRITE topic 0.0.0.0 eve",
            "deny WRITE topic * root",
        ] {
            assert!(rules(text).reject_ineffective_rules().is_err(), "{text}");
        }
        let mut other_topic = rules("allow WRITE topic:lgo * bob\ndeny ALL cluster * eve");
        assert_eq!(other_topic.reject_ineffective_rules(), Ok(()));
        other_topic.allows_without_rule = true;
        assert!(other_topic.reject_ineffective_rules().is_err());
    }

    #[test]
    fn new_rule_needs_an_operation_that_applies_to_its_resource() {
        let has_effect = |text| parse_acl_line(text).unwrap()[0].check_has_effect().is_ok();
        for text in [
            "allow READ cluster * a",
            "allow CLUSTER_ACTION topic * a",
            "allow WRITE group:g * a",
            "deny DELETE keys:a/ * a",
            "allow READ topic 0.0.0.0 a",
        ] {
            assert!(!has_effect(text), "{text}");
        }
        for text in [
            "allow CREATE topic * a",
            "deny IDEMPOTENT_WRITE cluster * a",
            "allow ALL keys:a/* * a",
            "deny DELETE group:g* ::1 a",
        ] {
            assert!(has_effect(text), "{text}");
        }
    }

    #[test]
    fn invalid_line_is_named_in_the_error() {
        for (text, part) in [
            ("allow READ topic *", "line 1: it is not allow|deny"),
            ("\npermit READ topic * a", "line 2: it is not"),
            (
                "allow FLY topic * a",
                "\"FLY\" is not one of Kafka's operations",
            ),
            ("deny , topic * a", "it is not allow|deny"),
            ("allow READ queue * a", "\"queue\" is not cluster"),
            ("allow READ group * a", "a file cannot have ACLs for groups"),
            (
                "deny READ keys:a/ * a",
                "a file cannot have ACLs for groups",
            ),
            ("deny READ keys:a/*/b * a", "has a wildcard"),
            ("deny READ keys * a", "is empty"),
            (
                "allow READ topic here a",
                "\"here\" is not * or an IP address",
            ),
        ] {
            let fault = parse_rules(text).unwrap_err().to_string();
            assert!(fault.contains(part), "{fault}");
        }
    }

    #[test]
    fn acl_file_edit_preserves_comments_and_other_rules() {
        let text = "# ours\nallow READ,WRITE topic * User:a\n";
        let one = |text| parse_rules(text).unwrap();
        let changed = apply_rule_changes(
            text,
            &one("deny ALL cluster ::1 B C"),
            &one("allow READ topic * a"),
        );
        let expected = "# ours\nallow WRITE topic * User:a\ndeny ALL cluster ::1 User:B C\n";
        assert_eq!(changed, expected);
        assert_eq!(
            apply_rule_changes(&changed, &one("deny ALL cluster ::1 B C"), &[]),
            expected
        );
    }
}
