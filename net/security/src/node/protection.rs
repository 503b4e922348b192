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
use super::unswitched::missing::FileSet;
use crate::SecurityError;
use crate::settings::{DOWNGRADE_KEY, ListenerSettings, NodeSettings};
use quorate_format::AccessTable;
use quorate_storage::AccessTables;
use quorate_wire::ListenerKind;
use std::path::Path;
use std::{fs, io};

pub(super) const ENFORCED_NAME: &str = "quorate-enforced";

/// The kinds of access control that a node enforces, or that its data needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Protection {
    /// An authorizer checks the rights of users.
    pub rules: bool,
    /// Some listener tells users apart.
    pub users: bool,
    /// A client listener tells users apart.
    pub client_users: bool,
}

impl Protection {
    /// Returns the protection that `settings` turn on.
    fn configured(settings: &NodeSettings) -> Self {
        Self {
            rules: settings.rules_file.is_some(),
            users: settings.has_login(),
            client_users: client_listeners(settings).any(|listener| listener.protocol.has_login()),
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
                    client_users: false,
                };
            }
            text => text.unwrap_or_default(),
        };
        let is_on = |name: &str| !text.lines().any(|line| line == format!("{name}=false"));
        Self {
            rules: is_on("rules"),
            users: is_on("users"),
            client_users: is_on("client.users"),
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
        }
        if new == recorded {
            return Ok(());
        }
        let Self {
            rules,
            users,
            client_users,
        } = new;
        let text = format!("rules={rules}\nusers={users}\nclient.users={client_users}\n");
        replace(&dir.join(ENFORCED_NAME), &text)
    }

    pub(super) fn of_log(tables: Option<&AccessTables>) -> Self {
        tables.map_or_else(Self::default, |tables| Self {
            rules: tables.entry_count(AccessTable::Rules) > 0,
            users: tables.row_count(AccessTable::Users) > 0,
            client_users: false,
        })
    }

    /// Fails if `settings` cannot enforce this protection. `source` begins the sentence that says
    /// why the protection is needed, as in "the log has".
    pub(super) fn check(self, settings: &NodeSettings, source: &str) -> Result<(), SecurityError> {
        let configured = Self::configured(settings);
        let lacks_logins =
            (self.users && !configured.users) || (self.client_users && !configured.client_users);
        let fault = if self.rules && !configured.rules {
            "access rules, but authorizer.class.name is not set"
        } else if lacks_logins && !all_listeners_authenticate(settings) {
            "users, but clients need no login (listener.security.protocol.map)"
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

fn client_listeners(settings: &NodeSettings) -> impl Iterator<Item = &ListenerSettings> {
    settings
        .listeners
        .iter()
        .filter(|listener| listener.kind == ListenerKind::Client)
}

/// Returns whether every listener requires a login or a certificate.
fn all_listeners_authenticate(settings: &NodeSettings) -> bool {
    let authenticates = |listener: &ListenerSettings| {
        let needs_certificate = settings
            .value(&listener.name, "ssl.client.auth")
            .is_some_and(|value| value == "required");
        listener.protocol.has_login() || (listener.protocol.is_encrypted() && needs_certificate)
    };
    settings.listeners.iter().all(authenticates)
}
