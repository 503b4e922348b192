//! Keeps a secured log from opening because a node has lost its security settings.
//!
//! Four sources say which protection a log needs: the users and ACL rules in the log, the file
//! `quorate-enforced`, the files that a restore or an older release has left, and the reports of
//! the voters that a node meets at its start. All of them pass through
//! [`AccessControlLevel::check_enforceable`]. A node that fails the check does not start, or stops
//! as soon as it learns the reason.
//!
//! `quorate-enforced` is written before a node listens, with one line for each protection that it
//! enforces. The log's folder has a copy, because that folder can be restored on its own. Older
//! releases ignore the file.

use super::principal::ANONYMOUS;
use super::rewrite::replace_file_atomically;
use super::unswitched::missing::{HAS_AUTHORIZER_FLAG, SecurityFileSet};
use crate::SecurityError;
use crate::files::Files;
use crate::settings::{ALLOW_DOWNGRADE_CONFIG_KEY, ListenerSettings, NodeSettings};
use quorate_format::AccessControlTable;
use quorate_storage::AccessTables;
use quorate_wire::ListenerKind;
use std::path::{Path, PathBuf};
use std::{fs, io};

pub(super) use quorate_storage::ENFORCED_ACCESS_FILE_NAME;

/// An empty file in the data directory which says that the last start had the downgrade key.
const DOWNGRADE_MARKER_FILE_NAME: &str = "quorate-downgraded";

// Nodes report these flags in `security_files`, and backups store them.
const AUTHORIZER_FLAG: u8 = HAS_AUTHORIZER_FLAG.cast_unsigned();
const IDENTIFIES_CLIENTS_FLAG: u8 = 1 << 4;
const AUTHENTICATES_CLIENTS_FLAG: u8 = 1 << 5;
const AUTHENTICATES_PEERS_FLAG: u8 = 1 << 6;
const AUTHENTICATES_ALL_CLIENTS_FLAG: u8 = 1 << 7;

/// The kinds of access control that a node enforces, or that its data needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct AccessControlLevel {
    /// An authorizer checks the rights of users.
    pub has_authorizer: bool,
    /// Some listener tells users apart.
    pub identifies_users: bool,
    /// A client listener tells users apart.
    pub identifies_clients: bool,
    /// A client listener requires a login or a certificate.
    pub authenticates_clients: bool,
    /// Every controller listener requires a login or a certificate.
    pub authenticates_peers: bool,
    /// Every client listener requires a login or a certificate, and there is at least one.
    pub authenticates_all_clients: bool,
}

impl AccessControlLevel {
    /// Returns the protection that `settings` turn on.
    pub(super) fn from_settings(settings: &NodeSettings) -> Self {
        let has_authentication = |kind| {
            listeners_of_kind(settings, kind).any(|listener| !settings.admits_anyone(listener))
        };
        Self {
            has_authorizer: settings.rules_file.is_some(),
            identifies_users: settings.has_login(),
            identifies_clients: listeners_of_kind(settings, ListenerKind::Client)
                .any(|listener| listener.protocol.has_login()),
            authenticates_clients: has_authentication(ListenerKind::Client),
            authenticates_peers: has_authentication(ListenerKind::Controller)
                && find_unauthenticated_listener(settings, ListenerKind::Controller).is_none(),
            authenticates_all_clients: has_authentication(ListenerKind::Client)
                && find_unauthenticated_listener(settings, ListenerKind::Client).is_none(),
        }
    }

    /// Encodes the protection that a restored copy of the log needs.
    pub(super) fn to_flags(self) -> u8 {
        let flag = |is_on: bool, flag| if is_on { flag } else { 0 };
        flag(self.has_authorizer, AUTHORIZER_FLAG)
            | flag(self.identifies_clients, IDENTIFIES_CLIENTS_FLAG)
            | flag(self.authenticates_clients, AUTHENTICATES_CLIENTS_FLAG)
            | flag(self.authenticates_peers, AUTHENTICATES_PEERS_FLAG)
            | flag(
                self.authenticates_all_clients,
                AUTHENTICATES_ALL_CLIENTS_FLAG,
            )
    }

    pub(super) fn from_flags(flags: u8) -> Self {
        Self {
            has_authorizer: flags & AUTHORIZER_FLAG != 0,
            identifies_users: false,
            identifies_clients: flags & IDENTIFIES_CLIENTS_FLAG != 0,
            authenticates_clients: flags & AUTHENTICATES_CLIENTS_FLAG != 0,
            authenticates_peers: flags & AUTHENTICATES_PEERS_FLAG != 0,
            authenticates_all_clients: flags & AUTHENTICATES_ALL_CLIENTS_FLAG != 0,
        }
    }

    /// Returns the authentication that a node needs next to a voter that reports `flags`. A voter
    /// that admits anyone on some client listener demands nothing of clients.
    pub(super) fn required_by_voter(flags: u8) -> Self {
        let Self {
            authenticates_peers,
            authenticates_all_clients,
            ..
        } = Self::from_flags(flags);
        Self {
            authenticates_clients: authenticates_all_clients,
            authenticates_peers,
            authenticates_all_clients,
            ..Self::default()
        }
    }

    pub(super) fn union(self, other: Self) -> Self {
        Self {
            identifies_users: self.identifies_users || other.identifies_users,
            ..Self::from_flags(self.to_flags() | other.to_flags())
        }
    }

    /// Returns the protection that the data directory has had. If only one copy of the record is
    /// whole, that copy decides.
    pub(super) fn load_persisted(settings: &NodeSettings, dir: &Path) -> Self {
        let [data, log] = marker_file_dirs(settings, dir);
        match (has_intact_marker_file(&data), has_intact_marker_file(&log)) {
            (true, false) => Self::read_from_dir(&data),
            (false, true) if data.join(ENFORCED_ACCESS_FILE_NAME).exists() => {
                Self::read_from_dir(&log)
            }
            _ => Self::read_from_dir(&data).union(Self::read_from_dir(&log)),
        }
    }

    /// Fails if `settings` cannot enforce the protection that the data directory has had.
    pub(super) fn check_not_downgraded(
        settings: &NodeSettings,
        dir: &Path,
    ) -> Result<(), SecurityError> {
        let source = format!("the data directory {} has enforced", dir.display());
        let checked = Self::load_persisted(settings, dir).check_enforceable(settings, &source);
        if checked.is_err() {
            // An unreadable record demands all, and the remedy for that is not a downgrade.
            for dir in marker_file_dirs(settings, dir) {
                Files::default().text_if_any(&dir.join(ENFORCED_ACCESS_FILE_NAME))?;
            }
        }
        checked
    }

    /// Returns whether both records prove that this node has already run on this log with logins
    /// and no authorizer, and needed no downgrade for that. A missing record proves nothing.
    pub(super) fn has_run_without_authorizer(settings: &NodeSettings, dir: &Path) -> bool {
        let recorded = Self::load_persisted(settings, dir);
        settings.has_login()
            && recorded.identifies_users
            && !recorded.has_authorizer
            && marker_file_dirs(settings, dir)
                .iter()
                .all(|dir| has_intact_marker_file(dir))
            && matches!(dir.join(DOWNGRADE_MARKER_FILE_NAME).try_exists(), Ok(false))
    }

    /// Reads the record in one directory. An unreadable record demands all.
    fn read_from_dir(dir: &Path) -> Self {
        let text = match fs::read_to_string(dir.join(ENFORCED_ACCESS_FILE_NAME)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let SecurityFileSet {
                    has_users_file: users,
                    has_acl_file,
                } = SecurityFileSet::read_from_data_dir(dir);
                return Self {
                    has_authorizer: has_acl_file,
                    identifies_users: users,
                    ..Self::default()
                };
            }
            text => text.unwrap_or_default(),
        };
        let is_on = |name: &str| !text.lines().any(|line| line == format!("{name}=false"));
        Self {
            has_authorizer: is_on("rules"),
            identifies_users: is_on("users"),
            identifies_clients: is_on("client.users"),
            authenticates_clients: is_on("client.authentication"),
            authenticates_peers: is_on("peer.authentication"),
            authenticates_all_clients: is_on("client.authentication") && is_on("all.clients"),
        }
    }

    /// Durably records the protection of `settings` in the data directory. Only a deliberate
    /// downgrade removes anything from the record.
    pub(super) fn persist_from_settings(settings: &NodeSettings, dir: &Path) -> io::Result<()> {
        let marker = dir.join(DOWNGRADE_MARKER_FILE_NAME);
        match (settings.allows_downgrade(), marker.try_exists()?) {
            (true, false) => replace_file_atomically(&marker, "")?,
            (false, true) => fs::remove_file(marker)?,
            _ => {}
        }
        Self::from_settings(settings).merge_into_persisted(settings, dir)
    }

    pub(super) fn merge_into_persisted(
        self,
        settings: &NodeSettings,
        dir: &Path,
    ) -> io::Result<()> {
        let new = if settings.allows_downgrade() {
            self
        } else {
            self.union(Self::load_persisted(settings, dir))
        };
        let [data, log] = marker_file_dirs(settings, dir);
        new.write_to_dir(&data)?;
        // A restore records its protection before the log's folder exists.
        if log.is_dir() {
            new.write_to_dir(&log)?;
        }
        Ok(())
    }

    fn write_to_dir(self, dir: &Path) -> io::Result<()> {
        if self == Self::read_from_dir(dir) {
            return Ok(());
        }
        let Self {
            has_authorizer: rules,
            identifies_users,
            identifies_clients,
            authenticates_clients,
            authenticates_peers,
            authenticates_all_clients: all_clients,
        } = self;
        let text = format!(
            "rules={rules}\nusers={identifies_users}\nclient.users={identifies_clients}\n\
             client.authentication={authenticates_clients}\n\
             peer.authentication={authenticates_peers}\nall.clients={all_clients}\n"
        );
        replace_file_atomically(&dir.join(ENFORCED_ACCESS_FILE_NAME), &text)
    }

    pub(super) fn required_by_log(tables: Option<&AccessTables>) -> Self {
        tables.map_or_else(Self::default, |tables| Self {
            has_authorizer: tables.entry_count(AccessControlTable::Rules) > 0,
            identifies_users: tables.row_count(AccessControlTable::Users) > 0,
            ..Self::default()
        })
    }

    /// Fails if `settings` cannot enforce this protection. `source` begins the sentence that says
    /// why the protection is needed, as in "the log has".
    pub(super) fn check_enforceable(
        self,
        settings: &NodeSettings,
        source: &str,
    ) -> Result<(), SecurityError> {
        let configured = Self::from_settings(settings);
        let lacks_logins = (self.identifies_users && !configured.identifies_users)
            || (self.identifies_clients && !configured.identifies_clients);
        let opens_to_clients = self.authenticates_clients
            && !configured.authenticates_clients
            && listeners_of_kind(settings, ListenerKind::Client)
                .next()
                .is_some();
        // A peer that no authorizer denies can read the log and add a user for itself.
        let opens_to_peers = self.authenticates_peers
            && !configured.authenticates_peers
            && configured.authenticates_clients
            && anonymous_has_implicit_access(settings);
        let opened = find_unauthenticated_listener(settings, ListenerKind::Client)
            .filter(|_| self.authenticates_all_clients && anonymous_has_implicit_access(settings));
        let fault = if self.has_authorizer && !configured.has_authorizer {
            "ACLs, but authorizer.class.name is not set, and no --secret enforces them"
        } else if lacks_logins && !all_listeners_authenticate(settings) {
            "users, but clients need no login (listener.security.protocol.map)"
        } else if opens_to_clients {
            "client certificates or logins, but clients need neither (ssl.client.auth)"
        } else if let Some(ListenerSettings { name, .. }) = opened {
            &format!("authentication of all clients, but the listener {name} admits anyone")
        } else if opens_to_peers {
            "authentication of nodes, but a controller listener admits anyone (ssl.client.auth, \
             quorate.plaintext.peers)"
        } else {
            return Ok(());
        };
        if settings.allows_downgrade() {
            return Ok(());
        }
        Err(SecurityError::new(format!(
            "{source} {fault}. The records would be unprotected. Start the node with the security \
             settings of its quorum, or set {ALLOW_DOWNGRADE_CONFIG_KEY}=true to give up that \
             protection"
        )))
    }
}

fn listeners_of_kind(
    settings: &NodeSettings,
    kind: ListenerKind,
) -> impl Iterator<Item = &ListenerSettings> {
    settings
        .listeners
        .iter()
        .filter(move |listener| listener.kind == kind)
}

/// Returns whether `dir` has a readable record that was not cut short.
fn has_intact_marker_file(dir: &Path) -> bool {
    fs::read_to_string(dir.join(ENFORCED_ACCESS_FILE_NAME))
        .is_ok_and(|text| text.contains("\nall.clients=") && text.ends_with('\n'))
}

/// Returns the data directory and the log's folder in it.
fn marker_file_dirs(settings: &NodeSettings, dir: &Path) -> [PathBuf; 2] {
    [dir.to_owned(), dir.join(format!("{}-0", settings.topic))]
}

/// Returns whether an anonymous connection has rights that no rule has granted.
fn anonymous_has_implicit_access(settings: &NodeSettings) -> bool {
    settings.rules_file.is_none()
        || settings.allows_without_rule
        || settings.super_users.iter().any(|user| user == ANONYMOUS)
}

fn find_unauthenticated_listener(
    settings: &NodeSettings,
    kind: ListenerKind,
) -> Option<&ListenerSettings> {
    listeners_of_kind(settings, kind).find(|listener| settings.admits_anyone(listener))
}

fn all_listeners_authenticate(settings: &NodeSettings) -> bool {
    settings
        .listeners
        .iter()
        .all(|listener| !settings.admits_anyone(listener))
}
