//! Converts admin requests into changes to users and ACL rules.

use super::unswitched::missing::SecurityFileSet;
use crate::SecurityError;
use crate::login::scram::{Credential, Hash, ITERATIONS};
use crate::login::users::{UserChange, user_name};
use crate::node::rules::{Pattern, Rule, parse_acl_line};
use quorate_types::ErrorCode;
use quorate_wire::ApiRequest;
use quorate_wire::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramDeletion, ScramUpsertion,
};
use quorate_wire::create_acls::AclCreation;
use quorate_wire::right::Operation;

/// Kafka's ACL resource type for the cluster.
pub const RESOURCE_TYPE_CLUSTER: i8 = 4;
/// Kafka's ACL resource type for a topic.
pub const RESOURCE_TYPE_TOPIC: i8 = 2;
/// Kafka's ACL resource type for a consumer group.
pub const RESOURCE_TYPE_GROUP: i8 = 3;
/// The ACL resource type for the keys with a prefix. A Quorate extension.
pub const RESOURCE_TYPE_KEYS: i8 = 100;
/// Kafka's ACL pattern type for an exact name.
pub const PATTERN_TYPE_LITERAL: i8 = 3;
/// Kafka's ACL pattern type for a name prefix.
pub const PATTERN_TYPE_PREFIXED: i8 = 4;
/// Kafka's ACL permission type for a deny rule.
pub const PERMISSION_TYPE_DENY: i8 = 2;
/// Kafka's ACL permission type for an allow rule.
pub const PERMISSION_TYPE_ALLOW: i8 = 3;
/// Kafka's fixed name for the cluster resource.
pub const CLUSTER_RESOURCE_NAME: &str = "kafka-cluster";

/// The maximum PBKDF2 iteration count of a new credential, as in Kafka. It bounds the cost of a
/// PLAIN login.
const SCRAM_ITERATIONS_MAX: u32 = 16_384;

/// A change to a node's users file or ACL file.
#[derive(Clone, Debug)]
pub enum Change {
    /// Credentials to set or remove.
    Users(Vec<UserChange>),
    /// Rules to add, and rules to remove.
    Rules(Vec<Rule>, Vec<Rule>),
}

impl Change {
    /// Returns whether the change affects one of `files`.
    pub(super) fn affects_files(&self, files: SecurityFileSet) -> bool {
        match self {
            Self::Users(_) => files.has_users_file,
            Self::Rules(..) => files.has_acl_file,
        }
    }
}

impl Pattern {
    /// Returns the resource type, the name and the pattern type in Kafka's protocol.
    pub(super) fn to_wire(&self) -> (i8, &str, i8) {
        match self {
            Self::Cluster => (
                RESOURCE_TYPE_CLUSTER,
                CLUSTER_RESOURCE_NAME,
                PATTERN_TYPE_LITERAL,
            ),
            Self::Topic(name) => (RESOURCE_TYPE_TOPIC, name, PATTERN_TYPE_LITERAL),
            Self::Prefix(prefix) => (RESOURCE_TYPE_TOPIC, prefix, PATTERN_TYPE_PREFIXED),
            Self::Group(name) => (RESOURCE_TYPE_GROUP, name, PATTERN_TYPE_LITERAL),
            Self::GroupPrefix(prefix) => (RESOURCE_TYPE_GROUP, prefix, PATTERN_TYPE_PREFIXED),
            Self::Keys(prefix) => (RESOURCE_TYPE_KEYS, prefix, PATTERN_TYPE_PREFIXED),
        }
    }
}

impl Rule {
    /// Converts an entry of a CreateAcls request into a rule.
    ///
    /// # Errors
    /// Fails if no line of text can represent the rule, or if it is for a group.
    pub fn from_wire(wire: &AclCreation) -> Result<Self, SecurityError> {
        let fault = |what: &str| SecurityError::new(format!("the ACL has an unknown {what}"));
        let name = wire.resource_name.clone();
        let host = match wire.host.as_str() {
            "*" => None,
            host => Some(host.parse().map_err(|_| fault("host"))?),
        };
        let rule = Self {
            is_deny: match wire.permission_type {
                PERMISSION_TYPE_DENY => true,
                PERMISSION_TYPE_ALLOW => false,
                _ => return Err(fault("permission type")),
            },
            operation: Operation::of_code(wire.operation).ok_or_else(|| fault("operation"))?,
            pattern: match (wire.resource_type, wire.resource_pattern_type) {
                (RESOURCE_TYPE_CLUSTER, _) => Pattern::Cluster,
                (RESOURCE_TYPE_TOPIC, PATTERN_TYPE_LITERAL) => Pattern::Topic(name),
                (RESOURCE_TYPE_TOPIC, PATTERN_TYPE_PREFIXED) => Pattern::Prefix(name),
                (RESOURCE_TYPE_KEYS, PATTERN_TYPE_PREFIXED) => Pattern::Keys(name),
                _ => return Err(fault("resource")),
            },
            host,
            principal: wire.principal.clone(),
        };
        // The rule must survive a round trip through its text.
        let line = parse_acl_line(&rule.to_string());
        if line.is_ok_and(|rules| rules == [rule.clone()]) {
            Ok(rule)
        } else {
            Err(fault("name"))
        }
    }

    /// Converts the rule into an entry of a CreateAcls request.
    #[must_use]
    pub fn to_wire(&self) -> AclCreation {
        let (resource_type, name, pattern_type) = self.pattern.to_wire();
        AclCreation {
            resource_type,
            resource_name: name.to_owned(),
            resource_pattern_type: pattern_type,
            principal: self.principal.clone(),
            host: self.host.map_or("*".to_owned(), |host| host.to_string()),
            operation: self.operation as i8,
            permission_type: if self.is_deny {
                PERMISSION_TYPE_DENY
            } else {
                PERMISSION_TYPE_ALLOW
            },
        }
    }
}

/// Extracts the credential changes from a request.
///
/// # Errors
/// Fails on an unknown mechanism, or an invalid name or credential.
pub fn user_changes_from_request(
    request: &AlterUserScramCredentialsRequest,
) -> Result<Vec<UserChange>, SecurityError> {
    let removals = request.deletions.iter().map(parse_scram_deletion);
    let all = removals.chain(request.upsertions.iter().map(parse_scram_upsertion));
    all.map(|one| one.map_err(|(_, error)| error)).collect()
}

/// The Kafka error code and reason for rejecting a credential change.
type CredentialError = (ErrorCode, SecurityError);

fn hash_from_mechanism_code(code: i8) -> Result<Hash, CredentialError> {
    let known = Hash::ALL.into_iter().find(|hash| hash.code() == code);
    let fault = || SecurityError::new("the SCRAM mechanism is unknown");
    known.ok_or_else(|| (ErrorCode::UNSUPPORTED_SASL_MECHANISM, fault()))
}

pub(super) fn parse_scram_deletion(one: &ScramDeletion) -> Result<UserChange, CredentialError> {
    Ok(UserChange::Remove(
        one.name.clone(),
        hash_from_mechanism_code(one.mechanism)?,
    ))
}

pub(super) fn parse_scram_upsertion(one: &ScramUpsertion) -> Result<UserChange, CredentialError> {
    let hash = hash_from_mechanism_code(one.mechanism)?;
    let unacceptable = |error| (ErrorCode::UNACCEPTABLE_CREDENTIAL, error);
    let iterations = u32::try_from(one.iterations).unwrap_or_default();
    if !(ITERATIONS..=SCRAM_ITERATIONS_MAX).contains(&iterations) {
        return Err(unacceptable(SecurityError::new(format!(
            "the SCRAM iteration count must be {ITERATIONS} to {SCRAM_ITERATIONS_MAX}, not \
             {iterations}"
        ))));
    }
    let salt = one.salt.as_deref();
    let salted = one.salted_password.as_deref();
    let salt = salt.unwrap_or_default();
    let salted = salted.unwrap_or_default();
    if salt.is_empty() || salted.is_empty() {
        return Err(unacceptable(SecurityError::new(
            "the salt or the hashed password is empty",
        )));
    }
    let credential = Credential::of_salted(hash, salted, salt, iterations);
    let name = user_name(&one.name).map_err(unacceptable)?;
    super::secret::check_not_reserved(&name).map_err(unacceptable)?;
    Ok(UserChange::Set(name, hash, credential))
}

/// Returns whether the request was sent by the `quorate user` or `quorate acl` command.
pub(super) fn is_from_cli(request: &ApiRequest) -> bool {
    match request {
        ApiRequest::CreateAcls(request) => request.from_command,
        ApiRequest::DeleteAcls(request) => request.from_command,
        ApiRequest::AlterUserScramCredentials(request) => request.from_command,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_that_neither_allows_nor_denies_is_refused() {
        let mut wire = parse_acl_line("deny READ topic * bob").unwrap()[0].to_wire();
        for permission_type in i8::MIN..=i8::MAX {
            wire.permission_type = permission_type;
            let stored = Rule::from_wire(&wire).map(|rule| rule.to_wire());
            let is_known = [PERMISSION_TYPE_ALLOW, PERMISSION_TYPE_DENY].contains(&permission_type);
            assert_eq!(stored.ok(), is_known.then(|| wire.clone()));
        }
    }
}
