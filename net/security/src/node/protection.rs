//! Keeps a secured log from opening because a node has lost its security settings.
//!
//! Three sources say which protection a log needs: the users and ACL rules in the log, the file
//! `quorate-enforced`, and the files that a restore or an older release has left. All of them pass
//! through [`Protection::check`]. A node that fails the check does not start, and a running node
//! stops if it replicates users that it cannot authenticate.
//!
//! `quorate-enforced` is written before a node listens, with one line for each protection that it
//! enforces. Older releases ignore the file.

use super::rewrite::replace;
use super::unswitched::missing::{FileSet, HAS_AUTHORIZER};
use crate::SecurityError;
use crate::settings::{DOWNGRADE_KEY, ListenerSettings, NodeSettings};
use quorate_format::AccessTable;
use quorate_storage::AccessTables;
use quorate_wire::ListenerKind;
use std::path::Path;
use std::{fs, io};

pub(super) const ENFORCED_NAME: &str = "quorate-enforced";

// Nodes report these flags in `security_files`, and backups store them.
const RULES: u8 = HAS_AUTHORIZER.cast_unsigned();
const CLIENT_USERS: u8 = 1 << 4;
const CLIENT_AUTHENTICATION: u8 = 1 << 5;
const PEER_AUTHENTICATION: u8 = 1 << 6;

/// The kinds of access control that a node enforces, or that its data needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Protection {
    /// An authorizer checks the rights of users.
    pub rules: bool,
    /// Some listener tells users apart.
    pub users: bool,
    /// A client listener tells users apart.
    pub client_users: bool,
    /// A client listener requires a login or a certificate.
    pub client_authentication: bool,
    /// A controller listener requires a login or a certificate.
    pub peer_authentication: bool,
}

impl Protection {
    /// Returns the protection that `settings` turn on.
    pub(super) fn configured(settings: &NodeSettings) -> Self {
        let has_authentication =
            |kind| listeners(settings, kind).any(|listener| settings.authenticates(listener));
        Self {
            rules: settings.rules_file.is_some(),
            users: settings.has_login(),
            client_users: listeners(settings, ListenerKind::Client)
                .any(|listener| listener.protocol.has_login()),
            client_authentication: has_authentication(ListenerKind::Client),
            peer_authentication: has_authentication(ListenerKind::Controller),
        }
    }

    /// Encodes the protection that a restored copy of the log needs.
    pub(super) fn flags(self) -> u8 {
        let flag = |is_on: bool, flag| if is_on { flag } else { 0 };
        flag(self.rules, RULES)
            | flag(self.client_users, CLIENT_USERS)
            | flag(self.client_authentication, CLIENT_AUTHENTICATION)
            | flag(self.peer_authentication, PEER_AUTHENTICATION)
    }

    pub(super) fn from_flags(flags: u8) -> Self {
        Self {
            rules: flags & RULES != 0,
            users: false,
            client_users: flags & CLIENT_USERS != 0,
            client_authentication: flags & CLIENT_AUTHENTICATION != 0,
            peer_authentication: flags & PEER_AUTHENTICATION != 0,
        }
    }

    /// Returns the protection that the data directory has had. An unreadable record demands all.
    pub(super) fn recorded(dir: &Path) -> Self {
        let text = match fs::read_to_string(dir.join(ENFORCED_NAME)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let FileSet { users, rules } = FileSet::loaded_in(dir);
                return Self {
                    rules,
                    users,
                    ..Self::default()
                };
            }
            text => text.unwrap_or_default(),
        };
        let is_on = |name: &str| !text.lines().any(|line| line == format!("{name}=false"));
        Self {
            rules: is_on("rules"),
            users: is_on("users"),
            client_users: is_on("client.users"),
            client_authentication: is_on("client.authentication"),
            peer_authentication: is_on("peer.authentication"),
        }
    }

    /// Durably records the protection of `settings` in the data directory. Only a deliberate
    /// downgrade removes anything from the record.
    pub(super) fn record(settings: &NodeSettings, dir: &Path) -> io::Result<()> {
        let (recorded, mut new) = (Self::recorded(dir), Self::configured(settings));
        if !settings.allows_downgrade() {
            new.rules |= recorded.rules;
            new.users |= recorded.users;
            new.client_users |= recorded.client_users;
            new.client_authentication |= recorded.client_authentication;
            new.peer_authentication |= recorded.peer_authentication;
        }
        if new == recorded {
            return Ok(());
        }
        let Self {
            rules,
            users,
            client_users,
            client_authentication,
            peer_authentication,
        } = new;
        let text = format!(
            "rules={rules}\nusers={users}\nclient.users={client_users}\n\
             client.authentication={client_authentication}\n\
             peer.authentication={peer_authentication}\n"
        );
        replace(&dir.join(ENFORCED_NAME), &text)
    }

    pub(super) fn of_log(tables: Option<&AccessTables>) -> Self {
        tables.map_or_else(Self::default, |tables| Self {
            rules: tables.entry_count(AccessTable::Rules) > 0,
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
        // Without an authorizer, any peer can read the log and add a user for itself.
        let opens_to_peers = self.peer_authentication
            && !configured.peer_authentication
            && configured.client_authentication
            && !configured.rules;
        let fault = if self.rules && !configured.rules {
            "access rules, but authorizer.class.name is not set"
        } else if lacks_logins && !all_listeners_authenticate(settings) {
            "users, but clients need no login (listener.security.protocol.map)"
        } else if opens_to_clients {
            "client certificates, but clients need none (ssl.client.auth)"
        } else if opens_to_peers {
            "authentication of nodes, but the controller listener admits anyone (ssl.client.auth)"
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

/// Returns whether the node's client listeners require a login or a certificate. Returns `None` if
/// they differ, or if there is none.
pub(super) fn authenticates_clients(settings: &NodeSettings) -> Option<bool> {
    let mut each = listeners(settings, ListenerKind::Client).map(|one| settings.authenticates(one));
    let first = each.next()?;
    each.all(|other| other == first).then_some(first)
}

fn all_listeners_authenticate(settings: &NodeSettings) -> bool {
    settings
        .listeners
        .iter()
        .all(|listener| settings.authenticates(listener))
}
