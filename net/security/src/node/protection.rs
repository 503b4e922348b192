//! Keeps a secured log from opening because a node has lost its security settings.
//!
//! Four sources say which protection a log needs: the users and ACL rules in the log, the file
//! `quorate-enforced`, the files that a restore or an older release has left, and the reports of
//! the voters that a node meets at its start. All of them pass through [`Protection::check`]. A
//! node that fails the check does not start, or stops as soon as it learns the reason.
//!
//! `quorate-enforced` is written before a node listens, with one line for each protection that it
//! enforces. The log's folder has a copy, because that folder can be restored on its own. Older
//! releases ignore the file.

use super::principal::ANONYMOUS;
use super::rewrite::replace;
use super::unswitched::missing::{FileSet, HAS_AUTHORIZER};
use crate::SecurityError;
use crate::files::Files;
use crate::settings::{DOWNGRADE_KEY, ListenerSettings, NodeSettings};
use quorate_format::AccessTable;
use quorate_storage::AccessTables;
use quorate_wire::ListenerKind;
use std::path::{Path, PathBuf};
use std::{fs, io};

pub(super) use quorate_storage::ENFORCED_NAME;

/// An empty file in the data directory which says that the last start had the downgrade key.
const DOWNGRADED_NAME: &str = "quorate-downgraded";

// Nodes report these flags in `security_files`, and backups store them.
const RULES: u8 = HAS_AUTHORIZER.cast_unsigned();
const CLIENT_USERS: u8 = 1 << 4;
const CLIENT_AUTHENTICATION: u8 = 1 << 5;
const PEER_AUTHENTICATION: u8 = 1 << 6;
const ALL_CLIENTS: u8 = 1 << 7;

/// The kinds of access control that a node enforces, or that its data needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Protection {
    /// An authorizer checks the rights of users.
    pub has_authorizer: bool,
    /// Some listener tells users apart.
    pub users: bool,
    /// A client listener tells users apart.
    pub client_users: bool,
    /// A client listener requires a login or a certificate.
    pub client_authentication: bool,
    /// Every controller listener requires a login or a certificate.
    pub peer_authentication: bool,
    /// Every client listener requires a login or a certificate, and there is at least one.
    pub authenticates_all_clients: bool,
}

impl Protection {
    /// Returns the protection that `settings` turn on.
    pub(super) fn configured(settings: &NodeSettings) -> Self {
        let has_authentication =
            |kind| listeners(settings, kind).any(|listener| !admits_anyone(settings, listener));
        Self {
            has_authorizer: settings.rules_file.is_some(),
            users: settings.has_login(),
            client_users: listeners(settings, ListenerKind::Client)
                .any(|listener| listener.protocol.has_login()),
            client_authentication: has_authentication(ListenerKind::Client),
            peer_authentication: has_authentication(ListenerKind::Controller)
                && open_listener(settings, ListenerKind::Controller).is_none(),
            authenticates_all_clients: has_authentication(ListenerKind::Client)
                && open_listener(settings, ListenerKind::Client).is_none(),
        }
    }

    /// Encodes the protection that a restored copy of the log needs.
    pub(super) fn flags(self) -> u8 {
        let flag = |is_on: bool, flag| if is_on { flag } else { 0 };
        flag(self.has_authorizer, RULES)
            | flag(self.client_users, CLIENT_USERS)
            | flag(self.client_authentication, CLIENT_AUTHENTICATION)
            | flag(self.peer_authentication, PEER_AUTHENTICATION)
            | flag(self.authenticates_all_clients, ALL_CLIENTS)
    }

    pub(super) fn from_flags(flags: u8) -> Self {
        Self {
            has_authorizer: flags & RULES != 0,
            users: false,
            client_users: flags & CLIENT_USERS != 0,
            client_authentication: flags & CLIENT_AUTHENTICATION != 0,
            peer_authentication: flags & PEER_AUTHENTICATION != 0,
            authenticates_all_clients: flags & ALL_CLIENTS != 0,
        }
    }

    /// Returns the authentication that a node needs next to a voter that reports `flags`. A voter
    /// that admits anyone on some client listener demands nothing of clients.
    pub(super) fn of_voter(flags: u8) -> Self {
        let Self {
            peer_authentication,
            authenticates_all_clients,
            ..
        } = Self::from_flags(flags);
        Self {
            client_authentication: authenticates_all_clients,
            peer_authentication,
            authenticates_all_clients,
            ..Self::default()
        }
    }

    pub(super) fn or(self, other: Self) -> Self {
        Self {
            users: self.users || other.users,
            ..Self::from_flags(self.flags() | other.flags())
        }
    }

    /// Returns the protection that the data directory has had. If only one copy of the record is
    /// whole, that copy decides.
    pub(super) fn recorded(settings: &NodeSettings, dir: &Path) -> Self {
        let [data, log] = record_dirs(settings, dir);
        match (has_whole_record(&data), has_whole_record(&log)) {
            (true, false) => Self::read(&data),
            (false, true) if data.join(ENFORCED_NAME).exists() => Self::read(&log),
            _ => Self::read(&data).or(Self::read(&log)),
        }
    }

    /// Fails if `settings` cannot enforce the protection that the data directory has had.
    pub(super) fn check_recorded(settings: &NodeSettings, dir: &Path) -> Result<(), SecurityError> {
        let source = format!("the data directory {} has enforced", dir.display());
        let checked = Self::recorded(settings, dir).check(settings, &source);
        if checked.is_err() {
            // An unreadable record demands all, and the remedy for that is not a downgrade.
            for dir in record_dirs(settings, dir) {
                Files::default().text_if_any(&dir.join(ENFORCED_NAME))?;
            }
        }
        checked
    }

    /// Returns whether both records prove that this node has already run on this log with logins
    /// and no authorizer, and needed no downgrade for that. A missing record proves nothing.
    pub(super) fn has_run_without_rules(settings: &NodeSettings, dir: &Path) -> bool {
        let recorded = Self::recorded(settings, dir);
        settings.has_login()
            && recorded.users
            && !recorded.has_authorizer
            && record_dirs(settings, dir)
                .iter()
                .all(|dir| has_whole_record(dir))
            && matches!(dir.join(DOWNGRADED_NAME).try_exists(), Ok(false))
    }

    /// Reads the record in one directory. An unreadable record demands all.
    fn read(dir: &Path) -> Self {
        let text = match fs::read_to_string(dir.join(ENFORCED_NAME)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let FileSet { users, rules } = FileSet::loaded_in(dir);
                return Self {
                    has_authorizer: rules,
                    users,
                    ..Self::default()
                };
            }
            text => text.unwrap_or_default(),
        };
        let is_on = |name: &str| !text.lines().any(|line| line == format!("{name}=false"));
        Self {
            has_authorizer: is_on("rules"),
            users: is_on("users"),
            client_users: is_on("client.users"),
            client_authentication: is_on("client.authentication"),
            peer_authentication: is_on("peer.authentication"),
            authenticates_all_clients: is_on("client.authentication") && is_on("all.clients"),
        }
    }

    /// Durably records the protection of `settings` in the data directory. Only a deliberate
    /// downgrade removes anything from the record.
    pub(super) fn record(settings: &NodeSettings, dir: &Path) -> io::Result<()> {
        let marker = dir.join(DOWNGRADED_NAME);
        match (settings.allows_downgrade(), marker.try_exists()?) {
            (true, false) => replace(&marker, "")?,
            (false, true) => fs::remove_file(marker)?,
            _ => {}
        }
        Self::configured(settings).add_to_record(settings, dir)
    }

    pub(super) fn add_to_record(self, settings: &NodeSettings, dir: &Path) -> io::Result<()> {
        let new = if settings.allows_downgrade() {
            self
        } else {
            self.or(Self::recorded(settings, dir))
        };
        let [data, log] = record_dirs(settings, dir);
        new.write(&data)?;
        // A restore records its protection before the log's folder exists.
        if log.is_dir() {
            new.write(&log)?;
        }
        Ok(())
    }

    fn write(self, dir: &Path) -> io::Result<()> {
        if self == Self::read(dir) {
            return Ok(());
        }
        let Self {
            has_authorizer: rules,
            users,
            client_users,
            client_authentication,
            peer_authentication,
            authenticates_all_clients: all_clients,
        } = self;
        let text = format!(
            "rules={rules}\nusers={users}\nclient.users={client_users}\n\
             client.authentication={client_authentication}\n\
             peer.authentication={peer_authentication}\nall.clients={all_clients}\n"
        );
        replace(&dir.join(ENFORCED_NAME), &text)
    }

    pub(super) fn of_log(tables: Option<&AccessTables>) -> Self {
        tables.map_or_else(Self::default, |tables| Self {
            has_authorizer: tables.entry_count(AccessTable::Rules) > 0,
            users: tables.row_count(AccessTable::Users) > 0,
            ..Self::default()
        })
    }

    /// Fails if `settings` cannot enforce this protection. `source` begins the sentence that says
    /// why the protection is needed, as in "the log has".
    pub(super) fn check(self, settings: &NodeSettings, source: &str) -> Result<(), SecurityError> {
        let configured = Self::configured(settings);
        let lacks_logins =
            (self.users && !configured.users) || (self.client_users && !configured.client_users);
        let opens_to_clients = self.client_authentication
            && !configured.client_authentication
            && listeners(settings, ListenerKind::Client).next().is_some();
        // A peer that no authorizer denies can read the log and add a user for itself.
        let opens_to_peers = self.peer_authentication
            && !configured.peer_authentication
            && configured.client_authentication
            && trusts_anonymous(settings);
        let opened = open_listener(settings, ListenerKind::Client)
            .filter(|_| self.authenticates_all_clients && trusts_anonymous(settings));
        let fault = if self.has_authorizer && !configured.has_authorizer {
            "ACLs, but authorizer.class.name is not set"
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
             settings of its quorum, or set {DOWNGRADE_KEY}=true to give up that protection"
        )))
    }
}

fn listeners(
    settings: &NodeSettings,
    kind: ListenerKind,
) -> impl Iterator<Item = &ListenerSettings> {
    settings
        .listeners
        .iter()
        .filter(move |listener| listener.kind == kind)
}

/// Returns whether `dir` has a readable record that was not cut short.
fn has_whole_record(dir: &Path) -> bool {
    fs::read_to_string(dir.join(ENFORCED_NAME))
        .is_ok_and(|text| text.contains("\nall.clients=") && text.ends_with('\n'))
}

/// Returns the data directory and the log's folder in it.
fn record_dirs(settings: &NodeSettings, dir: &Path) -> [PathBuf; 2] {
    [dir.to_owned(), dir.join(format!("{}-0", settings.topic))]
}

/// Returns whether a connection to `listener` can do without a login and a certificate.
fn admits_anyone(settings: &NodeSettings, listener: &ListenerSettings) -> bool {
    !settings.authenticates(listener)
        || (settings.takes_plain_peers && listener.kind == ListenerKind::Controller)
}

/// Returns whether an anonymous connection has rights that no rule has granted.
fn trusts_anonymous(settings: &NodeSettings) -> bool {
    settings.rules_file.is_none()
        || settings.allows_without_rule
        || settings.super_users.iter().any(|user| user == ANONYMOUS)
}

fn open_listener(settings: &NodeSettings, kind: ListenerKind) -> Option<&ListenerSettings> {
    listeners(settings, kind).find(|listener| admits_anyone(settings, listener))
}

fn all_listeners_authenticate(settings: &NodeSettings) -> bool {
    settings
        .listeners
        .iter()
        .all(|listener| !admits_anyone(settings, listener))
}
