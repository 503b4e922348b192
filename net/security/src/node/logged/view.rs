//! The log's users and rules as one node knows them at one moment.
//!
//! A right counts only if both the committed and the newest tables give it. So a grant counts from
//! its commit on, and a removal from its append on. A new leader has every committed removal in its
//! log, and obeys it before it knows its high watermark.

use super::tables::{IN_USE, Tables};
use crate::node::principal::Principal;
use crate::node::rules::Rights;
use crate::settings::NodeSettings;
use quorate_format::AccessTable;
use quorate_storage::AccessTables;
use quorate_wire::right::{Operation, Resource};
use std::net::IpAddr;
use std::sync::Arc;

/// The facts that a replica passes to its guard.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct LoggedAccess {
    /// The tables at the end of the log, if they are in use.
    pub newest: Option<Arc<AccessTables>>,
    /// Those at the high watermark, or a little before it.
    pub committed: Option<Arc<AccessTables>>,
    /// The node has not caught up, and its quorum may keep users and rules in the log.
    pub is_unsure: bool,
    /// Voters have passed the gate for the switch, even if this log does not show it yet.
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

/// Whether the import into these tables is complete.
#[doc(hidden)]
#[must_use]
pub fn is_in_use(tables: &AccessTables) -> bool {
    Tables(tables).has(IN_USE)
}

/// Tables that are in use.
pub(super) struct Version {
    tables: Arc<AccessTables>,
    /// The rights that each user has by `allow.everyone.if.no.acl.found`.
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
    /// `None`: the files count.
    pub(super) newest: Option<Version>,
    pub(super) committed: Option<Version>,
    pub(super) is_unsure: bool,
    pub(super) has_heard_of_switch: bool,
}

impl View {
    pub(super) fn of(logged: &LoggedAccess, settings: &NodeSettings) -> Self {
        let version = |tables: &Option<Arc<AccessTables>>| {
            let tables = tables.clone()?;
            let of_all = match settings.allows_without_rule {
                true => Tables(&tables).unnamed(),
                false => Rights::default(),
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

    /// Whether there are rules, and each client has all rights on the cluster all the same.
    pub(super) fn leaves_cluster_open(&self) -> bool {
        self.committed.as_ref().is_some_and(|version| {
            version.of_all.has(Resource::Cluster, Operation::Alter)
                && version.tables.entry_count(AccessTable::Rules) > 0
        })
    }

    /// Whether a resource has no rule any more, and stays closed all the same.
    pub(super) fn keeps_closed(&self, resource: i8) -> bool {
        (self.committed.as_ref()).is_some_and(|version| version.read().is_kept_closed(resource))
    }

    pub(super) fn newest(&self) -> Option<Tables<'_>> {
        self.newest.as_ref().map(Version::read)
    }

    /// The tables that lists and backups show.
    pub(super) fn shown(&self) -> Option<Tables<'_>> {
        self.committed.as_ref().map(Version::read).or(self.newest())
    }
}
