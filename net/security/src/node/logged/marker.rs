//! The `quorate-switched` marker file, which records what a node's security files contained when it
//! first used the users and ACL rules in the log. It holds no secrets. Its lines are:
//!
//! - `local NAME`: a node or super user, whose credentials stay in the file
//! - `user CHECKSUM NAME`, and each rule in ACL file syntax
//!
//! The marker is created empty when the node learns of the switch and filled once it has caught up,
//! so that a restart in between does not fall back to the files.

use crate::SecurityError;
use crate::login::users::UserChange;
use crate::node::change::Change;
use crate::node::rule_ref::AclRuleRef;
use crate::node::rules::{Rule, parse_rules};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

pub(in crate::node) const MIGRATION_MARKER_FILE_NAME: &str = "quorate-switched";

#[derive(Clone, Default, PartialEq)]
pub(super) struct MigrationMarker {
    pub node_and_super_users: BTreeSet<String>,
    /// A checksum of the credentials of each user.
    pub user_checksums: BTreeMap<String, i64>,
    pub rules: BTreeSet<Rule>,
}

pub(super) fn has_migration_marker(dir: &Path) -> bool {
    dir.join(MIGRATION_MARKER_FILE_NAME)
        .symlink_metadata()
        .is_ok()
}

/// Returns the rules that allowed CLUSTER_ACTION in this node's ACL file when ACL rules moved to
/// the log. Returns `None` if `dir` has no record of that migration.
pub(in crate::node) fn read_node_acls_at_migration(dir: &Path) -> Option<BTreeSet<Rule>> {
    has_migration_marker(dir).then(|| {
        MigrationMarker::read(dir)
            .unwrap_or_default()
            .cluster_action_rules()
    })
}

impl MigrationMarker {
    /// Reads the `quorate-switched` file in `dir`, or returns `None` if it is unreadable or empty.
    ///
    /// Malformed lines are skipped. The user or rule on such a line is later treated as edited.
    pub(super) fn read(dir: &Path) -> Option<Self> {
        let bytes = fs::read(dir.join(MIGRATION_MARKER_FILE_NAME)).ok();
        let bytes = bytes.filter(|bytes| !bytes.is_empty())?;
        let mut marker = Self::default();
        for line in String::from_utf8_lossy(&bytes).lines() {
            match line.split_once(' ') {
                Some(("local", name)) => _ = marker.node_and_super_users.insert(name.to_owned()),
                Some(("user", rest)) => {
                    let (sum, name) = rest.split_once(' ').unwrap_or_default();
                    let user = sum.parse().ok().map(|sum| (name.to_owned(), sum));
                    marker.user_checksums.extend(user);
                }
                _ => marker.rules.extend(parse_rules(line).unwrap_or_default()),
            }
        }
        Some(marker)
    }

    /// Returns the rules that allow CLUSTER_ACTION.
    pub(super) fn cluster_action_rules(&self) -> BTreeSet<Rule> {
        let allows =
            |rule: &&Rule| !rule.is_deny && AclRuleRef::from(*rule).is_explicit_cluster_action();
        self.rules.iter().filter(allows).cloned().collect()
    }

    pub(super) fn to_file_text(&self) -> String {
        let local = self
            .node_and_super_users
            .iter()
            .map(|name| format!("local {name}\n"));
        let users = (self.user_checksums.iter()).map(|(name, sum)| format!("user {sum} {name}\n"));
        let rules = self.rules.iter().map(|rule| format!("{rule}\n"));
        local.chain(users).chain(rules).collect()
    }
}

/// Rejects a change to a users or ACL file if the node would ignore it.
///
/// A node ignores most file changes once its log stores the users and rules. `dir` is the node's
/// data directory.
pub(in crate::node) fn check_file_change_has_effect(
    dir: &Path,
    change: &Change,
) -> Result<(), SecurityError> {
    let Some(marker) = MigrationMarker::read(dir) else {
        return Ok(());
    };
    // After a removal, the entry of the log would still count.
    let counts = match change {
        Change::Users(changes) => (changes.iter()).all(|one| {
            matches!(one, UserChange::Set(name, ..)
                if marker.node_and_super_users.contains(name))
        }),
        Change::Rules(added, removed) => {
            removed.is_empty()
                && added
                    .iter()
                    .all(|rule| AclRuleRef::from(rule).is_explicit_cluster_action())
        }
    };
    counts.then_some(()).ok_or_else(|| {
        SecurityError::new(
            "the quorum of this directory keeps users and ACLs in its log, so nothing was changed. \
             Use --bootstrap-server instead of --file. Only the passwords of nodes and super \
             users, and the ACLs for CLUSTER_ACTION, can be set in a file",
        )
    })
}
