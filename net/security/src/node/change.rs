//! Changes of users and rules that an administrator asks for.

use super::unswitched::missing::FileSet;
use crate::SecurityError;
use crate::login::scram::{Credential, Hash, ITERATIONS};
use crate::login::users::{UserChange, user_name};
use crate::node::rules::{Pattern, Rule, parse_rules};
use quorate_raft::ErrorCode;
use quorate_wire::ApiRequest;
use quorate_wire::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramDeletion, ScramUpsertion,
};
use quorate_wire::create_acls::AclCreation;
use quorate_wire::right::Operation;

/// Numbers of Kafka's protocol.
pub const CLUSTER: i8 = 4;
/// A topic.
pub const TOPIC: i8 = 2;
/// The name stands for itself.
pub const LITERAL: i8 = 3;
/// The name is the beginning of others.
pub const PREFIXED: i8 = 4;
/// What a rule forbids.
pub const DENY: i8 = 2;
/// What a rule allows.
pub const ALLOW: i8 = 3;
/// Kafka's name of the resource CLUSTER.
pub const CLUSTER_NAME: &str = "kafka-cluster";

/// As in Kafka. A login by PLAIN hashes the password as often.
const ITERATIONS_MAX: u32 = 16_384;

/// What is to be changed in the files of a node.
#[derive(Clone, Debug)]
pub enum Change {
    /// Users.
    Users(Vec<UserChange>),
    /// Rules to add, and rules to remove.
    Rules(Vec<Rule>, Vec<Rule>),
}

impl Change {
    /// Whether it changes one of these files.
    pub(super) fn is_in(&self, files: FileSet) -> bool {
        match self {
            Self::Users(_) => files.users,
            Self::Rules(..) => files.rules,
        }
    }
}

impl Rule {
    /// The rule of a request.
    ///
    /// # Errors
    /// There are no such rules here.
    pub fn from_wire(wire: &AclCreation) -> Result<Self, SecurityError> {
        let fault = |what: &str| SecurityError::new(format!("the rule has an unknown {what}"));
        let name = wire.resource_name.clone();
        let host = match wire.host.as_str() {
            "*" => None,
            host => Some(host.parse().map_err(|_| fault("host"))?),
        };
        let rule = Self {
            is_deny: wire.permission_type == DENY,
            operation: Operation::of_code(wire.operation).ok_or_else(|| fault("operation"))?,
            pattern: match (wire.resource_type, wire.resource_pattern_type) {
                (CLUSTER, _) => Pattern::Cluster,
                (TOPIC, LITERAL) => Pattern::Topic(name),
                (TOPIC, PREFIXED) => Pattern::Prefix(name),
                _ => return Err(fault("resource")),
            },
            host,
            principal: wire.principal.clone(),
        };
        // It becomes a line of a file.
        let line = parse_rules(&rule.to_string());
        match line.is_ok_and(|rules| rules == [rule.clone()]) {
            true => Ok(rule),
            false => Err(fault("name")),
        }
    }

    /// The rule as it stands in a request.
    #[must_use]
    pub fn to_wire(&self) -> AclCreation {
        let (resource_type, name, pattern_type) = match &self.pattern {
            Pattern::Cluster => (CLUSTER, CLUSTER_NAME, LITERAL),
            Pattern::Topic(name) => (TOPIC, name.as_str(), LITERAL),
            Pattern::Prefix(prefix) => (TOPIC, prefix.as_str(), PREFIXED),
        };
        AclCreation {
            resource_type,
            resource_name: name.to_owned(),
            resource_pattern_type: pattern_type,
            principal: self.principal.clone(),
            host: self.host.map_or("*".to_owned(), |host| host.to_string()),
            operation: self.operation as i8,
            permission_type: if self.is_deny { DENY } else { ALLOW },
        }
    }
}

/// The changes of users in a request.
///
/// # Errors
/// There is no such mechanism, or nobody can have such a name or credential.
pub fn user_changes(
    request: &AlterUserScramCredentialsRequest,
) -> Result<Vec<UserChange>, SecurityError> {
    let removals = request.deletions.iter().map(password_removal);
    let all = removals.chain(request.upsertions.iter().map(password_update));
    all.map(|one| one.map_err(|(_, error)| error)).collect()
}

/// A fault in the change of a user, with Kafka's code for it.
type UserFault = (ErrorCode, SecurityError);

fn hash_of(code: i8) -> Result<Hash, UserFault> {
    let known = Hash::ALL.into_iter().find(|hash| hash.code() == code);
    let fault = || SecurityError::new("the mechanism is unknown");
    known.ok_or_else(|| (ErrorCode::UNSUPPORTED_SASL_MECHANISM, fault()))
}

pub(super) fn password_removal(one: &ScramDeletion) -> Result<UserChange, UserFault> {
    Ok(UserChange::Remove(
        one.name.clone(),
        hash_of(one.mechanism)?,
    ))
}

pub(super) fn password_update(one: &ScramUpsertion) -> Result<UserChange, UserFault> {
    let hash = hash_of(one.mechanism)?;
    let unacceptable = |error| (ErrorCode::UNACCEPTABLE_CREDENTIAL, error);
    let iterations = u32::try_from(one.iterations).unwrap_or_default();
    if !(ITERATIONS..=ITERATIONS_MAX).contains(&iterations) {
        return Err(unacceptable(SecurityError::new(format!(
            "a password is hashed {ITERATIONS} to {ITERATIONS_MAX} times, not {iterations}"
        ))));
    }
    let (salt, salted) = (one.salt.as_deref(), one.salted_password.as_deref());
    let (salt, salted) = (salt.unwrap_or_default(), salted.unwrap_or_default());
    if salt.is_empty() || salted.is_empty() {
        return Err(unacceptable(SecurityError::new(
            "the salt or the hashed password is empty",
        )));
    }
    let credential = Credential::of_salted(hash, salted, salt, iterations);
    let name = user_name(&one.name).map_err(unacceptable)?;
    Ok(UserChange::Set(name, hash, credential))
}

/// Whether `quorate user` or `quorate acl` sends a change, also that of an older release.
pub(super) fn is_from_command(request: &ApiRequest) -> bool {
    is_for_this_node(request)
        || match request {
            ApiRequest::CreateAcls(request) => request.from_command,
            ApiRequest::DeleteAcls(request) => request.from_command,
            ApiRequest::AlterUserScramCredentials(request) => request.from_command,
            _ => false,
        }
}

/// Whether a request changes the files of this node only, as `quorate user` and `quorate acl` ask
/// for. Other tools expect that one request changes the whole cluster.
#[must_use]
pub fn is_for_this_node(request: &ApiRequest) -> bool {
    match request {
        ApiRequest::CreateAcls(request) => request.for_this_node,
        ApiRequest::DeleteAcls(request) => request.for_this_node,
        ApiRequest::AlterUserScramCredentials(request) => request.for_this_node,
        _ => false,
    }
}
