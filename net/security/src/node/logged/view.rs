//! A node's snapshot of the users and ACL rules in the log.
//!
//! A permission applies only if both the committed and the newest tables grant it. So a grant takes
//! effect on commit, and a revocation on append. A new leader has every committed revocation in its
//! log, and enforces it even before it knows its high watermark.

use super::tables::{IN_USE, Tables};
use crate::node::principal::Principal;
use crate::node::rules::Rights;
use crate::settings::NodeSettings;
use quorate_format::AccessTable;
use quorate_storage::AccessTables;
use quorate_wire::right::{Operation, Resource};
use std::net::IpAddr;
use std::sync::Arc;

/// The users and ACL rules in a replica's log, and whether they are up to date. The replica
/// publishes this for use in authorization.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct LoggedAccess {
    /// The users and ACL rules as of the end of the log, or `None` if the log does not store them.
    pub newest: Option<Arc<AccessTables>>,
    /// The users and ACL rules as of the high watermark, or shortly before it.
    pub committed: Option<Arc<AccessTables>>,
    /// Whether this node's users and ACL rules may be stale because it has not caught up with a
    /// leader. Only set if the quorum may be storing them in the log.
    pub is_unsure: bool,
    /// Whether this node has learned that the quorum stores users and ACL rules in the log. The
    /// local log may not contain them yet.
    pub has_heard_of_switch: bool,
}

impl PartialEq for LoggedAccess {
    fn eq(&self, other: &Self) -> bool {
        let places = |one: &Self| {
            [&one.newest, &one.committed].map(|tables| tables.as_ref().map(Arc::as_ptr))
        };
        let flags = |one: &Self| (one.is_unsure, one.has_heard_of_switch);
        places(self) == places(other) && flags(self) == flags(other)
    }
}

/// Returns whether users and ACL rules have been fully imported into `tables` and are in effect.
#[doc(hidden)]
#[must_use]
pub fn is_in_use(tables: &AccessTables) -> bool {
    Tables(tables).has(IN_USE)
}

/// The users and ACL rules as of one position in the log.
pub(super) struct Version {
    tables: Arc<AccessTables>,
    /// The permissions that every user has through `allow.everyone.if.no.acl.found`.
    of_all: Rights,
}

impl Version {
    pub(super) fn read(&self) -> Tables<'_> {
        Tables(&self.tables)
    }

    pub(super) fn rights(&self, principal: &Principal, host: IpAddr, topic: &str) -> Rights {
        self.read().rights(principal, host, topic).or(self.of_all)
    }
}

#[derive(Default)]
pub(in crate::node) struct View {
    /// The users and ACL rules as of the end of the log, or `None` while the node reads them from
    /// files.
    pub(super) newest: Option<Version>,
    pub(super) committed: Option<Version>,
    pub(super) is_unsure: bool,
    pub(super) has_heard_of_switch: bool,
}

impl View {
    pub(super) fn of(logged: &LoggedAccess, settings: &NodeSettings) -> Self {
        let version = |tables: &Option<Arc<AccessTables>>| {
            let tables = tables.clone()?;
            let of_all = if settings.allows_without_rule {
                Tables(&tables).default_permissions()
            } else {
                Rights::default()
            };
            Some(Version { tables, of_all })
        };
        Self {
            newest: version(&logged.newest),
            committed: version(&logged.committed),
            is_unsure: logged.is_unsure,
            has_heard_of_switch: logged.has_heard_of_switch,
        }
    }

    pub(in crate::node) fn is_switched(&self) -> bool {
        self.newest.is_some()
    }

    pub(in crate::node) fn tables(&self) -> Option<&AccessTables> {
        self.newest().map(|tables| tables.0)
    }

    /// Returns whether every client has full cluster permissions even though ACL rules exist.
    pub(super) fn leaves_cluster_open(&self) -> bool {
        self.committed.as_ref().is_some_and(|version| {
            version.of_all.has(Resource::Cluster, Operation::Alter)
                && version.tables.entry_count(AccessTable::Rules) > 0
        })
    }

    /// Returns whether a resource type has no rules left but still denies access by default.
    pub(super) fn denies_by_default(&self, resource: i8) -> bool {
        (self.committed.as_ref()).is_some_and(|version| version.read().denies_by_default(resource))
    }

    pub(super) fn newest(&self) -> Option<Tables<'_>> {
        self.newest.as_ref().map(Version::read)
    }

    /// Returns the users and ACL rules to use in listings and backups. This is the committed
    /// version if it is known, and otherwise the newest.
    pub(super) fn tables_for_listing(&self) -> Option<Tables<'_>> {
        self.committed.as_ref().map(Version::read).or(self.newest())
    }
}
