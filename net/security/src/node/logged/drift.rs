//! Reports security files that disagree with the log. Runs on the reloader thread.
//!
//! Imported entries may stay in the files however the log changes. An entry edited since the import
//! is reported until the log agrees or the edit is undone.

use super::marker::{MIGRATION_MARKER_FILE_NAME, MigrationMarker, has_migration_marker};
use super::tables::{AccessTablesView, REVOKED_PASSWORDS_ROW};
use crate::login::scram::{Credential, Hash};
use crate::node::guard::Guard;
use crate::node::rewrite::replace_file_atomically;
use crate::node::rule_ref::AclRuleRef;
use crate::node::rules::Rule;
use crate::node::state::{LoadedSecurityConfig, checksum_lines};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

/// The maximum number of users and ACL rules named in a message about differences between the files
/// and the log.
const REPORTED_DIFFERENCES_MAX: usize = 5;

/// Detects users and ACL rules that differ between a node's files and its log.
#[derive(Default)]
pub(in crate::node) struct DriftDetector {
    /// The users and ACL rules that the files contained when they were imported into the log.
    import_baseline: Option<MigrationMarker>,
    has_seen_migration: bool,
    /// The last snapshot of the security files taken before they were imported into the log. Edits
    /// made after this snapshot may have missed the import.
    config_before_import: Option<Arc<LoadedSecurityConfig>>,
    /// The snapshot of the security files that was most recently compared with the log.
    last_compared_config: Option<Arc<LoadedSecurityConfig>>,
    /// The users and ACL rules that the security files contained at the latest comparison.
    current_file_entries: MigrationMarker,
    /// The users that were edited in the users file after it was imported into the log.
    edited_users: BTreeSet<String>,
    /// The rules added to or removed from the ACL file after it was imported into the log.
    edited_rules: BTreeSet<Rule>,
    /// A description of how the files differed from the log at the previous check. A difference may
    /// be transient, because the CLI updates the files before the log.
    previous_drift_description: Option<String>,
}

fn write_migration_marker(dir: &Path, text: &str) {
    if let Err(error) = replace_file_atomically(&dir.join(MIGRATION_MARKER_FILE_NAME), text) {
        tracing::warn!(
            %error,
            "cannot write {MIGRATION_MARKER_FILE_NAME}. Check the data directory"
        );
    }
}

fn credentials_checksum(find: impl Fn(Hash) -> Option<Credential>) -> Option<i64> {
    let line = |hash: Hash| Some(format!("{} {}", hash.mechanism(), find(hash)?));
    let lines: Vec<String> = Hash::ALL.into_iter().filter_map(line).collect();
    (!lines.is_empty()).then(|| checksum_lines(&lines))
}

fn collect_file_entries(state: &LoadedSecurityConfig) -> MigrationMarker {
    let users = state.users();
    let sums = users.iter().filter_map(|(name, own)| {
        Some((
            name.to_owned(),
            credentials_checksum(|hash| own.get(&hash).cloned())?,
        ))
    });
    let rules = state.rules().filter(|_| !state.missing_files.has_acl_file);
    MigrationMarker {
        node_and_super_users: state
            .node_and_super_user_entries
            .user_names()
            .cloned()
            .collect(),
        user_checksums: sums
            .filter(|_| !state.missing_files.has_users_file)
            .collect(),
        rules: rules.iter().flat_map(|it| it.rules.clone()).collect(),
    }
}

impl DriftDetector {
    /// Returns whether the `quorate-switched` file needs to be created or filled in. That file
    /// records what the security files contained when they were imported into the log.
    pub(in crate::node) fn needs_marker_write(&self, guard: &Guard) -> bool {
        let view = guard.log_access_view.load();
        let lacks_entries = self.import_baseline.is_none()
            && view.committed_snapshot.is_some()
            && !view.may_be_stale;
        lacks_entries || view.has_seen_migration && !self.has_seen_migration
    }

    /// Compares the files with the log, and returns a difference once two consecutive calls have
    /// found it. Call every few seconds.
    pub(in crate::node) fn poll(&mut self, guard: &Guard) -> Option<String> {
        let view = guard.log_access_view.load_full();
        let state = guard.loaded_config();
        if view.has_seen_migration
            && !std::mem::replace(&mut self.has_seen_migration, true)
            && guard.has_sasl_or_authorizer()
            && let Some(dir) = guard
                .data_dir
                .as_deref()
                .filter(|dir| !has_migration_marker(dir))
        {
            write_migration_marker(dir, "");
        }
        let Some(committed) = view
            .committed_snapshot
            .as_ref()
            .filter(|_| !view.may_be_stale)
        else {
            if !view.is_migrated_to_log() && !view.may_be_stale {
                self.config_before_import = Some(state);
            }
            return self
                .previous_drift_description
                .clone()
                .filter(|_| view.is_migrated_to_log());
        };
        let tables = committed.tables_view();
        if (self.last_compared_config.as_ref()).is_none_or(|last| !Arc::ptr_eq(last, &state)) {
            self.last_compared_config = Some(Arc::clone(&state));
            self.find_file_edits(guard, &state, tables);
        }
        // Always check the entries that are in effect from this file, regardless of their age.
        let local = &state.node_and_super_user_entries;
        let mut users = self.edited_users.clone();
        let mut rules = self.edited_rules.clone();
        let own = local
            .user_names()
            .filter(|it| local.effective_credentials(tables, it).is_some());
        users.extend(own.cloned());
        rules.extend(local.effective_rules(tables).cloned());
        let found = self.describe_differences(tables, &users, &rules).map(|entries| {
            format!(
                "the files of this node and the log differ in {entries}. Edits to the files are \
                 ignored, except for new CLUSTER_ACTION ACLs and for passwords of nodes and super \
                 users that `quorate user add --file` has set since their last change. Make the \
                 change with `quorate user` or `quorate acl`, or undo it in the files"
            )
        });
        std::mem::replace(&mut self.previous_drift_description, found)
            .filter(|last| self.previous_drift_description.as_ref() == Some(last))
    }

    /// Describes which of the given users and rules differ between the files and the log.
    fn describe_differences(
        &self,
        tables: AccessTablesView<'_>,
        users: &BTreeSet<String>,
        rules: &BTreeSet<Rule>,
    ) -> Option<String> {
        let users_now = self
            .last_compared_config
            .as_ref()
            .map(|state| state.users());
        let is_retired = |name: &str| {
            let own = users_now
                .as_ref()
                .and_then(|users| users.user_credentials(name));
            let mut own = own.into_iter().flat_map(|own| own.values());
            own.any(|one| tables.is_set_member(REVOKED_PASSWORDS_ROW, one.salt()))
        };
        let logged = |name: &str| credentials_checksum(|hash| tables.credential(name, hash));
        let users = (users.iter()).filter(|it| {
            self.current_file_entries.user_checksums.get(*it) != logged(it).as_ref()
                && !is_retired(it)
        });
        let rules = (rules.iter()).filter(|rule| {
            self.current_file_entries.rules.contains(rule) != tables.has_rule(&(*rule).into())
        });
        let users = users.map(|name| format!("user {name:?}"));
        let all: Vec<String> = (users.chain(rules.map(|rule| format!("ACL `{rule}`")))).collect();
        let named = all[..all.len().min(REPORTED_DIFFERENCES_MAX)].join(", ");
        match all.len() {
            0 => None,
            1..=REPORTED_DIFFERENCES_MAX => Some(named),
            count => Some(format!(
                "{named} and {} more",
                count - REPORTED_DIFFERENCES_MAX
            )),
        }
    }

    /// Finds the users and ACL rules that were edited in the files after their import into the log.
    /// Also updates the `quorate-switched` file, which holds the baseline for this comparison.
    fn find_file_edits(
        &mut self,
        guard: &Guard,
        state: &LoadedSecurityConfig,
        tables: AccessTablesView<'_>,
    ) {
        self.current_file_entries = collect_file_entries(state);
        let dir = guard.data_dir.as_deref();
        let stored = self
            .import_baseline
            .take()
            .or_else(|| MigrationMarker::read(dir?));
        let mut marker = stored.clone().unwrap_or_else(|| {
            let names = self
                .current_file_entries
                .user_checksums
                .keys()
                .cloned()
                .collect();
            if let Some(entries) =
                self.describe_differences(tables, &names, &self.current_file_entries.rules)
            {
                tracing::warn!(
                    "these entries in the files of this node were not imported into the log: \
                     {entries}"
                );
            }
            let mut baseline =
                collect_file_entries(self.config_before_import.as_deref().unwrap_or(state));
            // The first leader imports only its own files. A deny rule that is lost in this way
            // stays a problem until the log has it, or until the file no longer has it.
            baseline
                .rules
                .retain(|rule| !rule.is_deny || tables.has_rule(&rule.into()));
            baseline
        });
        self.config_before_import = None;
        marker
            .node_and_super_users
            .clone_from(&self.current_file_entries.node_and_super_users);
        update_import_baseline(&mut marker, &self.current_file_entries);
        let names = marker
            .user_checksums
            .keys()
            .chain(self.current_file_entries.user_checksums.keys());
        let changed = names.filter(|name| {
            marker.user_checksums.get(*name) != self.current_file_entries.user_checksums.get(*name)
        });
        self.edited_users = changed.cloned().collect();
        let changed = marker
            .rules
            .symmetric_difference(&self.current_file_entries.rules);
        self.edited_rules = changed.cloned().collect();
        if let Some(dir) = dir.filter(|_| stored.as_ref() != Some(&marker)) {
            write_migration_marker(dir, &marker.to_file_text());
        }
        guard
            .node_acls_at_migration
            .store(Arc::new(marker.cluster_action_rules()));
        guard.bump_security_generation();
        self.import_baseline = Some(marker);
    }
}

/// Updates the baseline `marker` after the operator has cleaned up a security file.
///
/// Removing all ordinary users, or all ordinary ACL rules, from a file is allowed once the log
/// holds them. The update keeps such a removal from being reported as a difference.
fn update_import_baseline(marker: &mut MigrationMarker, files: &MigrationMarker) {
    let has_users = |all: &MigrationMarker| {
        all.user_checksums
            .keys()
            .any(|name| !files.node_and_super_users.contains(name))
    };
    let has_rules = |all: &MigrationMarker| {
        all.rules
            .iter()
            .any(|it| !AclRuleRef::from(it).applies_to_cluster_action())
    };
    let warn = |what: &str| {
        tracing::warn!(
            "the imported {what} are gone from the files of this node. They remain in effect, \
             because the log still has them. To remove them from the log, use `quorate user` or \
             `quorate acl`"
        );
    };
    if has_users(marker) && !has_users(files) {
        marker.user_checksums.clone_from(&files.user_checksums);
        warn("users");
    }
    if has_rules(marker) && !has_rules(files) {
        marker.rules.clone_from(&files.rules);
        warn("ACLs");
    }
}
