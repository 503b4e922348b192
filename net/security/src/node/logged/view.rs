//! A node's snapshot of the users and ACL rules in the log.
//!
//! A permission applies only if both the committed and the newest tables grant it. So a grant takes
//! effect on commit, and a revocation on append. A new leader has every committed revocation in its
//! log, and enforces it even before it knows its high watermark.

use super::tables::{AccessTablesView, IMPORT_COMPLETE_FLAG};
use crate::node::principal::Principal;
use crate::node::rules::Rights;
use crate::settings::NodeSettings;
use quorate_format::AccessControlTable;
use quorate_storage::AccessTables;
use quorate_wire::right::{Operation, Resource};
use std::net::IpAddr;
use std::sync::Arc;

/// The users and ACL rules in a replica's log, and whether they are up to date. The replica
/// publishes this for use in authorization.
#[derive(Clone, Debug, Default)]
pub struct ReplicatedAccessState {
    /// The users and ACL rules as of the end of the log, or `None` if the log does not store them.
    pub latest_tables: Option<Arc<AccessTables>>,
    /// The users and ACL rules as of the high watermark, or shortly before it.
    pub committed_tables: Option<Arc<AccessTables>>,
    /// Whether this node's users and ACL rules may be stale because it has not caught up with a
    /// leader. Only set if the quorum may be storing them in the log.
    pub may_be_stale: bool,
    /// Whether this node has learned that the quorum stores users and ACL rules in the log. The
    /// local log may not contain them yet.
    pub has_seen_migration: bool,
}

impl PartialEq for ReplicatedAccessState {
    fn eq(&self, other: &Self) -> bool {
        let places = |one: &Self| {
            [&one.latest_tables, &one.committed_tables]
                .map(|tables| tables.as_ref().map(Arc::as_ptr))
        };
        let flags = |one: &Self| (one.may_be_stale, one.has_seen_migration);
        places(self) == places(other) && flags(self) == flags(other)
    }
}

/// Returns whether users and ACL rules have been fully imported into `tables` and are in effect.
#[must_use]
pub fn is_import_complete(tables: &AccessTables) -> bool {
    AccessTablesView(tables).has_flag(IMPORT_COMPLETE_FLAG)
}

/// The users and ACL rules as of one position in the log.
pub(super) struct AccessSnapshot {
    tables: Arc<AccessTables>,
    /// The permissions that every user has through `allow.everyone.if.no.acl.found`.
    default_permissions: Rights,
}

impl AccessSnapshot {
    pub(super) fn tables_view(&self) -> AccessTablesView<'_> {
        AccessTablesView(&self.tables)
    }

    pub(super) fn permissions(&self, principal: &Principal, host: IpAddr, topic: &str) -> Rights {
        self.tables_view()
            .permissions(principal, host, topic)
            .union(self.default_permissions)
    }
}

#[derive(Default)]
pub(in crate::node) struct LogAccessView {
    /// The users and ACL rules as of the end of the log, or `None` while the node reads them from
    /// files.
    pub(super) latest_snapshot: Option<AccessSnapshot>,
    pub(super) committed_snapshot: Option<AccessSnapshot>,
    pub(super) may_be_stale: bool,
    pub(super) has_seen_migration: bool,
}

impl LogAccessView {
    pub(super) fn new(logged: &ReplicatedAccessState, settings: &NodeSettings) -> Self {
        let version = |tables: &Option<Arc<AccessTables>>| {
            let tables = tables.clone()?;
            let default_permissions = if settings.allows_without_rule {
                AccessTablesView(&tables).default_permissions()
            } else {
                Rights::default()
            };
            Some(AccessSnapshot {
                tables,
                default_permissions,
            })
        };
        Self {
            latest_snapshot: version(&logged.latest_tables),
            committed_snapshot: version(&logged.committed_tables),
            may_be_stale: logged.may_be_stale,
            has_seen_migration: logged.has_seen_migration,
        }
    }

    pub(in crate::node) fn is_migrated_to_log(&self) -> bool {
        self.latest_snapshot.is_some()
    }

    pub(in crate::node) fn tables(&self) -> Option<&AccessTables> {
        self.latest_tables_view().map(|tables| tables.0)
    }

    /// Returns whether every client has full cluster permissions even though ACL rules exist.
    pub(super) fn is_cluster_unprotected(&self) -> bool {
        self.committed_snapshot.as_ref().is_some_and(|version| {
            version
                .default_permissions
                .has(Resource::Cluster, Operation::Alter)
                && version.tables.entry_count(AccessControlTable::Rules) > 0
        })
    }

    /// Returns whether a resource type has no rules left but still denies access by default.
    pub(super) fn denies_by_default(&self, resource: i8) -> bool {
        (self.committed_snapshot.as_ref())
            .is_some_and(|version| version.tables_view().denies_by_default(resource))
    }

    pub(super) fn latest_tables_view(&self) -> Option<AccessTablesView<'_>> {
        self.latest_snapshot
            .as_ref()
            .map(AccessSnapshot::tables_view)
    }

    /// Returns the users and ACL rules to use in listings and backups. This is the committed
    /// version if it is known, and otherwise the newest.
    pub(super) fn tables_for_listing(&self) -> Option<AccessTablesView<'_>> {
        self.committed_snapshot
            .as_ref()
            .map(AccessSnapshot::tables_view)
            .or(self.latest_tables_view())
    }
}
