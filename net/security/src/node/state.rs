//! Loads and validates a node's certificates, users and ACL rules.
//!
//! The three parts are reloaded independently, so an error in one does not block the others.

use super::listeners::Listeners;
use super::logged::local::{LocalFileEntries, principal_acl_hosts};
use super::names::PrincipalMappingRules;
use super::unswitched::missing::SecurityFileSet;
use crate::SecurityError;
use crate::files::{Contents, Files};
use crate::login::users::{UserChange, Users};
use crate::node::principal::{ANONYMOUS, Principal, parse_principal};
use crate::node::rules::{Rule, Rules, parse_rules};
use crate::settings::NodeSettings;
use aws_lc_rs::digest;
use quorate_storage::AccessTables;
use quorate_types::NodeId;
use quorate_wire::right::{Operation, Resource};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::Arc;

pub(super) const UNPROTECTED_CLUSTER_WARNING: &str = "no ACL applies to the cluster, so \
                                       allow.everyone.if.no.acl.found lets any client change ACLs, \
                                       users and voters. Add an ACL such as: allow DESCRIBE \
                                       cluster * User:*. The nodes then need CLUSTER_ACTION";

/// A voter's ID, principal and source address.
pub(super) type VoterIdentity = (NodeId, Principal, IpAddr);

/// The inputs for checking that voters keep the CLUSTER_ACTION permission.
#[derive(Clone, Copy, Default)]
pub(super) struct VoterPermissionInputs<'a> {
    pub voter_identities: &'a [VoterIdentity],
    /// The users and ACL rules in the log, or `None` if the quorum uses files. When the log is
    /// used, only a rule that explicitly names CLUSTER_ACTION grants that permission.
    pub log_access_tables: Option<&'a AccessTables>,
}

/// An immutable snapshot of the certificates, users and ACL rules loaded from files.
pub struct LoadedSecurityConfig {
    pub listeners: Arc<Listeners>,
    users: LoadedFile<Users>,
    rules: Option<LoadedFile<Rules>>,
    pub(super) file_snapshot: Contents,
    /// A checksum of the users and ACL rules, or 0 if this node uses neither.
    pub(super) users_and_rules_checksum: i64,
    /// The files that the configuration requires but that do not exist.
    pub(super) missing_files: SecurityFileSet,
    /// Whether a users file exists although no listener uses SASL. A later start may read it.
    pub(super) has_unused_users_file: bool,
    pub(super) node_and_super_user_entries: LocalFileEntries,
}

/// The parsed contents of a file, together with its text.
struct LoadedFile<T> {
    parsed_contents: Arc<T>,
    /// The file's text, or `None` if there is no file.
    text: Option<Arc<str>>,
}

impl<T> Clone for LoadedFile<T> {
    fn clone(&self) -> Self {
        Self {
            parsed_contents: Arc::clone(&self.parsed_contents),
            text: self.text.clone(),
        }
    }
}

impl<T> LoadedFile<T> {
    fn read(
        path: &Path,
        files: &Files,
        before: Option<&Self>,
        parse: impl FnOnce(&str) -> Result<T, SecurityError>,
    ) -> Result<Self, SecurityError> {
        let text = files.text_if_any(path)?;
        if let (None, Some(before)) = (&text, before) {
            // The node is locked, but other nodes keep their rights.
            return Ok(before.clone());
        }
        let value = parse(text.as_deref().unwrap_or_default());
        Ok(Self {
            parsed_contents: Arc::new(value.map_err(|error| error.at(path.display()))?),
            text: text.map(Arc::from),
        })
    }
}

impl LoadedSecurityConfig {
    /// Loads the certificates, users and ACL rules from their files at startup.
    ///
    /// `is_switched` means that the log stores the users and rules. The ACL file then need not
    /// grant CLUSTER_ACTION to this node, because the log may grant it.
    pub(super) fn load(settings: &NodeSettings, is_switched: bool) -> Result<Self, SecurityError> {
        let files = Files::default();
        check_super_users(settings)?;
        let listeners = Listeners::load(settings, &files)?;
        let users = load_users(settings, &files, None)?;
        let rules = load_rules(settings, &files, None)?;
        if !is_switched {
            check_voter_permissions(
                settings,
                rules.as_ref(),
                &listeners,
                VoterPermissionInputs::default(),
            )?;
        }
        Ok(Self::from_parts(
            settings,
            Arc::new(listeners),
            users,
            rules,
            files,
        ))
    }

    /// Reloads the certificates, users and ACL rules, and returns the new state with any errors. If
    /// one of the three fails to load, its current version is kept.
    pub(super) fn reload(
        &self,
        settings: &NodeSettings,
        voters: VoterPermissionInputs<'_>,
    ) -> (Self, Vec<SecurityError>) {
        fn pick<T: Clone>(
            old: &T,
            new: Result<T, SecurityError>,
            faults: &mut Vec<SecurityError>,
        ) -> T {
            new.unwrap_or_else(|fault| {
                faults.push(fault);
                old.clone()
            })
        }
        let files = Files::default();
        let mut faults = Vec::new();
        let listeners = Listeners::load(settings, &files).and_then(|listeners| {
            match listeners.certificate_warning {
                Some(doubt) if self.listeners.certificate_warning.is_none() => Err(doubt),
                _ => Ok(Arc::new(listeners)),
            }
        });
        let mut listeners = pick(&self.listeners, listeners, &mut faults);
        let users = load_users(settings, &files, Some(&self.users));
        let users = pick(&self.users, users, &mut faults);
        let rules = load_rules(settings, &files, self.rules.as_ref()).and_then(|rules| {
            check_voter_permissions(settings, rules.as_ref(), &listeners, voters)?;
            Ok(rules)
        });
        let rules = pick(&self.rules, rules, &mut faults);
        if check_voter_permissions(settings, rules.as_ref(), &listeners, voters).is_err() {
            // The principal of the new certificate lacks CLUSTER_ACTION, so keep the old one.
            listeners = Arc::clone(&self.listeners);
        }
        (
            Self::from_parts(settings, listeners, users, rules, files),
            faults,
        )
    }

    fn from_parts(
        settings: &NodeSettings,
        listeners: Arc<Listeners>,
        users: LoadedFile<Users>,
        rules: Option<LoadedFile<Rules>>,
        files: Files,
    ) -> Self {
        let is_compared = settings.has_login() || rules.is_some();
        let rules_now = rules.as_ref().map(|rules| &*rules.parsed_contents);
        let checksum =
            is_compared.then(|| users_and_rules_checksum(&users.parsed_contents, rules_now));
        let is_absent = |path: &Path| files.text_if_any(path) == Ok(None);
        let missing_files = SecurityFileSet {
            has_users_file: settings.has_login() && is_absent(&settings.users_file),
            has_acl_file: settings.rules_file.as_deref().is_some_and(is_absent),
        };
        let login = listeners
            .peer_client_security
            .sasl_account()
            .map(|account| &*account.user);
        // A deleted file's entries stay loaded, but must not supplement those in the log.
        let none = Users::default();
        let rules_now = rules_now.filter(|_| !missing_files.has_acl_file);
        let entries = (
            if missing_files.has_users_file {
                &none
            } else {
                &*users.parsed_contents
            },
            rules_now.map_or(&[][..], |rules| &rules.rules),
        );
        Self {
            node_and_super_user_entries: LocalFileEntries::from_files(
                &settings.super_users,
                entries,
                login,
            ),
            listeners,
            users,
            rules,
            missing_files,
            has_unused_users_file: !settings.has_login() && !is_absent(&settings.users_file),
            file_snapshot: files.contents(),
            users_and_rules_checksum: checksum.unwrap_or_default(),
        }
    }

    pub fn users(&self) -> Arc<Users> {
        Arc::clone(&self.users.parsed_contents)
    }

    /// Checks that this node and all known voters have CLUSTER_ACTION.
    pub(super) fn check_voter_permissions(
        &self,
        settings: &NodeSettings,
        voters: VoterPermissionInputs<'_>,
    ) -> Result<(), SecurityError> {
        check_voter_permissions(settings, self.rules.as_ref(), &self.listeners, voters)
    }

    /// Returns the loaded text of the users file and the ACL file.
    pub(super) fn users_and_acl_file_texts(&self) -> [Option<&str>; 2] {
        let rules = self.rules.as_ref().and_then(|rules| rules.text.as_deref());
        [self.users.text.as_deref(), rules]
    }

    /// Returns which files were loaded.
    pub(super) fn loaded_files(&self) -> SecurityFileSet {
        let [has_users_file, has_acl_file] =
            self.users_and_acl_file_texts().map(|text| text.is_some());
        SecurityFileSet {
            has_users_file,
            has_acl_file,
        }
    }

    /// Returns which files have at least one entry.
    pub(super) fn nonempty_files(&self) -> SecurityFileSet {
        SecurityFileSet {
            has_users_file: self.users.parsed_contents.iter().next().is_some(),
            has_acl_file: self.rules().is_some_and(|rules| !rules.rules.is_empty()),
        }
    }

    /// Returns the rules of the ACL file, or `None` without an authorizer.
    pub fn rules(&self) -> Option<&Rules> {
        self.rules.as_ref().map(|rules| &*rules.parsed_contents)
    }

    /// Warns if ACL rules protect the topic but any client may change them.
    pub(super) fn warn_if_cluster_unprotected(&self) {
        if self.rules().is_some_and(Rules::is_cluster_unprotected) {
            tracing::warn!("{UNPROTECTED_CLUSTER_WARNING}");
        }
    }

    /// Rejects a credential change that would stop nodes from logging in to each other:
    ///
    /// - removing the SASL user of this node or of another voter
    /// - changing the password of a user that this node shares with another voter
    pub(super) fn check_change_keeps_peer_logins(
        &self,
        settings: &NodeSettings,
        change: &UserChange,
        voters: &[VoterIdentity],
    ) -> Result<(), SecurityError> {
        let Some(account) = self.listeners.peer_client_security.sasl_account() else {
            return Ok(());
        };
        let (UserChange::Set(user, ..) | UserChange::Remove(user, _)) = change;
        let others = voters.iter().filter(|(node, ..)| *node != settings.node_id);
        let mut others =
            others.filter(|(_, principal, _)| *principal == Principal::from_user_name(user));
        let other = others.next().map(|(node, ..)| *node);
        let own = (account.user == *user).then_some(settings.node_id);
        let node = match change {
            UserChange::Remove(..) => other.or(own),
            UserChange::Set(_, hash, credential) => {
                own.filter(|_| other.is_some() && !account.matches_credential(*hash, credential))
            }
        };
        node.map_or(Ok(()), |node| {
            Err(SecurityError::new(format!(
                "node {node} logs in as {user:?}. Configure that node with another user first"
            )))
        })
    }
}

fn load_users(
    settings: &NodeSettings,
    files: &Files,
    before: Option<&LoadedFile<Users>>,
) -> Result<LoadedFile<Users>, SecurityError> {
    if settings.has_login() {
        LoadedFile::read(&settings.users_file, files, before, Users::parse)
    } else {
        Ok(LoadedFile {
            parsed_contents: Arc::default(),
            text: None,
        })
    }
}

fn load_rules(
    settings: &NodeSettings,
    files: &Files,
    before: Option<&LoadedFile<Rules>>,
) -> Result<Option<LoadedFile<Rules>>, SecurityError> {
    let path = settings.rules_file.as_ref();
    path.map(|path| LoadedFile::read(path, files, before, |text| parse_acl_file(settings, text)))
        .transpose()
}

fn parse_acl_file(settings: &NodeSettings, text: &str) -> Result<Rules, SecurityError> {
    build_validated_rules(settings, parse_rules(text)?, settings.allows_without_rule)
}

/// Builds the ACL rule set. Fails if a rule is misleading, such as a deny rule that can never
/// match.
pub(super) fn build_validated_rules(
    settings: &NodeSettings,
    rules: Vec<Rule>,
    allows_without_rule: bool,
) -> Result<Rules, SecurityError> {
    let rules = Rules {
        rules,
        super_users: settings.super_users.clone(),
        allows_without_rule,
        topic: settings.topic.clone(),
    };
    rules.reject_ineffective_rules()?;
    for rule in rules.rules.iter().filter(|rule| rule.is_deny) {
        if let Some(name) = mapped_user_name(settings, &rule.principal) {
            return Err(SecurityError::new(format!(
                "the ACL `{rule}` has no effect: ssl.principal.mapping.rules names this user \
                 User:{name}. Correct or remove it"
            )));
        }
    }
    Ok(rules)
}

/// Returns the user name to which `ssl.principal.mapping.rules` maps the certificate subject in
/// `principal`. Returns `None` unless the subject is rewritten on every TLS listener.
fn mapped_user_name(settings: &NodeSettings, principal: &str) -> Option<String> {
    let subject = principal.strip_prefix("User:");
    let subject = subject.filter(|name| name.contains("CN="))?;
    let listeners = settings.listeners.iter();
    let encrypted = listeners.filter(|listener| listener.protocol.is_encrypted());
    let names = encrypted.map(|listener| {
        let text = settings.value(&listener.name, "ssl.principal.mapping.rules");
        let name = PrincipalMappingRules::parse(&text?)
            .ok()?
            .map_subject(subject);
        name.filter(|name| name != subject)
    });
    names.collect::<Option<Vec<String>>>()?.pop()
}

fn check_super_users(settings: &NodeSettings) -> Result<(), SecurityError> {
    let is_wrong = |user: &&String| parse_principal(user, false).as_ref() != Ok(user);
    match settings.super_users.iter().find(is_wrong) {
        Some(user) if settings.rules_file.is_some() => Err(SecurityError::new(format!(
            "super.users has {user:?}, which is not the name of one user. Write User:NAME, and \
             separate users by semicolons"
        ))),
        _ => Ok(()),
    }
}

/// Refuses rules that deny CLUSTER_ACTION to this node or to a voter.
fn check_voter_permissions(
    settings: &NodeSettings,
    rules: Option<&LoadedFile<Rules>>,
    listeners: &Listeners,
    voters: VoterPermissionInputs<'_>,
) -> Result<(), SecurityError> {
    let Some(LoadedFile {
        parsed_contents: rules,
        text,
    }) = rules
    else {
        return Ok(());
    };
    let local = LocalFileEntries::from_files(&[], (&Users::default(), &rules.rules), None);
    let may_act = |principal: &Principal, host: IpAddr| match voters.log_access_tables {
        Some(tables) => {
            rules.is_super_user(principal)
                || local.grants_cluster_action(tables, (principal, host), &BTreeSet::new())
        }
        None => (rules.principal_permissions(principal, host))
            .has(Resource::Cluster, Operation::ClusterAction),
    };
    let refuse = |node: NodeId, Principal { name, .. }: &Principal| {
        let missing = settings
            .rules_file
            .as_ref()
            .filter(|_| text.is_none() && voters.log_access_tables.is_none());
        let missing = missing.map(|path| {
            let path = path.display();
            format!("{path} is missing (`quorate security copy` copies it from another node), so ")
        });
        let hint = if name == ANONYMOUS {
            ". That opens the quorum to any client, so it is safer to authenticate the nodes \
                 with a certificate or a login"
        } else {
            ""
        };
        let fault = if voters.log_access_tables.is_some() {
            "with users and ACLs in the log, only super.users or an ACL that names the \
                 operation grants CLUSTER_ACTION. Neither grants it to"
        } else {
            "the ACLs deny CLUSTER_ACTION to"
        };
        Err(SecurityError::new(format!(
            "{}{fault} {name}, which is node {node}. Add: allow CLUSTER_ACTION cluster * \
             {name}{hint}. For its first start, a node needs its own ACL in its acls.txt",
            missing.unwrap_or_default()
        )))
    };
    // Others see this node from an address that it does not know.
    let own = &listeners.own_principal;
    let hosts = rules.rules.iter().filter_map(|rule| rule.host);
    let hosts = hosts.chain(
        voters
            .log_access_tables
            .into_iter()
            .flat_map(|it| principal_acl_hosts(it, own)),
    );
    let mut hosts = hosts.chain([IpAddr::V4(Ipv4Addr::LOCALHOST)]);
    if !hosts.any(|host| may_act(own, host)) {
        return refuse(settings.node_id, own);
    }
    let denied = (voters.voter_identities)
        .iter()
        .find(|(_, principal, host)| !may_act(principal, *host));
    denied.map_or(Ok(()), |(node, principal, _)| refuse(*node, principal))
}

/// Returns a non-zero checksum of users and rules that ignores order and formatting.
fn users_and_rules_checksum(users: &Users, rules: Option<&Rules>) -> i64 {
    let mut lines: Vec<String> = Vec::new();
    for (name, of_user) in users.iter() {
        let of_user = of_user.iter();
        lines.extend(of_user.map(|(hash, one)| format!("{} {one} {name}", hash.mechanism())));
    }
    let mut rules: Vec<_> = rules.iter().flat_map(|rules| &rules.rules).collect();
    rules.sort();
    rules.dedup();
    lines.extend(rules.into_iter().map(ToString::to_string));
    checksum_lines(&lines)
}

/// Returns a checksum of `super.users` and `allow.everyone.if.no.acl.found`, or 0 without an
/// authorizer.
pub(super) fn authorizer_checksum(settings: &NodeSettings) -> i64 {
    let mut lines = settings.super_users.clone();
    lines.sort();
    lines.dedup();
    lines.push(settings.allows_without_rule.to_string());
    (settings.rules_file.as_ref()).map_or(0, |_| checksum_lines(&lines))
}

pub(super) fn checksum_lines(lines: &[String]) -> i64 {
    let digest = digest::digest(&digest::SHA256, lines.join("\n").as_bytes());
    let first = digest.as_ref().first_chunk().expect("it has 32 bytes");
    i64::from_be_bytes(*first) | 1
}
