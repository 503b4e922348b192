//! Reports security files that disagree with the log. Runs on the reloader thread.
//!
//! Imported entries may stay in the files however the log changes. An entry edited since the import
//! is reported until the log agrees or the edit is undone.

use super::marker::{MARKER_NAME, Marker, has_marker};
use super::tables::{RETIRED_PASSWORDS, Tables};
use crate::login::scram::{Credential, Hash};
use crate::node::guard::Guard;
use crate::node::rewrite::replace;
use crate::node::rule_ref::RuleRef;
use crate::node::rules::Rule;
use crate::node::state::{State, checksum_of};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

/// The maximum number of users and ACL rules named in a message about differences between the files
/// and the log.
const REPORTED_ENTRIES_MAX: usize = 5;

/// Detects users and ACL rules that differ between a node's files and its log.
#[derive(Default)]
pub(in crate::node) struct DriftDetector {
    /// The users and ACL rules that the files contained when they were imported into the log.
    marker: Option<Marker>,
    has_heard_of_switch: bool,
    /// The last snapshot of the security files taken before they were imported into the log. Edits
    /// made after this snapshot may have missed the import.
    imported: Option<Arc<State>>,
    /// The snapshot of the security files that was most recently compared with the log.
    state: Option<Arc<State>>,
    /// The users and ACL rules that the security files contained at the latest comparison.
    files: Marker,
    /// The users that were edited in the users file after it was imported into the log.
    users: BTreeSet<String>,
    /// The rules added to or removed from the ACL file after it was imported into the log.
    rules: BTreeSet<Rule>,
    /// A description of how the files differed from the log at the previous check. A difference may
    /// be transient, because the CLI updates the files before the log.
    previous_difference: Option<String>,
}

fn write_marker(dir: &Path, text: &str) {
    if let Err(error) = replace(&dir.join(MARKER_NAME), text) {
        tracing::warn!(%error, "cannot write {MARKER_NAME}. Check the data directory");
    }
}

fn sum_of(find: impl Fn(Hash) -> Option<Credential>) -> Option<i64> {
    let line = |hash: Hash| Some(format!("{} {}", hash.mechanism(), find(hash)?));
    let lines: Vec<String> = Hash::ALL.into_iter().filter_map(line).collect();
    (!lines.is_empty()).then(|| checksum_of(&lines))
}

fn entries_of(state: &State) -> Marker {
    let users = state.users();
    let sums = users
        .iter()
        .filter_map(|(name, own)| Some((name.to_owned(), sum_of(|hash| own.get(&hash).cloned())?)));
    let rules = state.rules().filter(|_| !state.missing_files.rules);
    Marker {
        local: state.local.names().cloned().collect(),
        users: sums.filter(|_| !state.missing_files.users).collect(),
        rules: rules.iter().flat_map(|it| it.rules.clone()).collect(),
    }
}

impl DriftDetector {
    /// Returns whether the `quorate-switched` file needs to be created or filled in. That file
    /// records what the security files contained when they were imported into the log.
    pub(in crate::node) fn is_due(&self, guard: &Guard) -> bool {
        let view = guard.view.load();
        let lacks_entries = self.marker.is_none() && view.committed.is_some() && !view.is_unsure;
        lacks_entries || view.has_heard_of_switch && !self.has_heard_of_switch
    }

    /// Compares the files with the log, and returns a difference once two consecutive calls have
    /// found it. Call every few seconds.
    pub(in crate::node) fn poll(&mut self, guard: &Guard) -> Option<String> {
        let view = guard.view.load_full();
        let state = guard.state();
        if view.has_heard_of_switch
            && !std::mem::replace(&mut self.has_heard_of_switch, true)
            && guard.has_users_or_rules()
            && let Some(dir) = guard.data_dir.as_deref().filter(|dir| !has_marker(dir))
        {
            write_marker(dir, "");
        }
        let Some(committed) = view.committed.as_ref().filter(|_| !view.is_unsure) else {
            if !view.is_switched() && !view.is_unsure {
                self.imported = Some(state);
            }
            return self
                .previous_difference
                .clone()
                .filter(|_| view.is_switched());
        };
        let tables = committed.read();
        if (self.state.as_ref()).is_none_or(|last| !Arc::ptr_eq(last, &state)) {
            self.state = Some(Arc::clone(&state));
            self.find_file_edits(guard, &state, tables);
        }
        // Always check the entries that are in effect from this file, regardless of their age.
        let local = &state.local;
        let mut users = self.users.clone();
        let mut rules = self.rules.clone();
        let own = local
            .names()
            .filter(|it| local.passwords(tables, it).is_some());
        users.extend(own.cloned());
        rules.extend(local.rules(tables).cloned());
        let found = self.differences(tables, &users, &rules).map(|entries| {
            format!(
                "the files of this node and the log differ in {entries}. Edits to the files are \
                 ignored, except for new CLUSTER_ACTION ACLs and for passwords of nodes and super \
                 users that `quorate user add --file` has set since their last change. Make the \
                 change with `quorate user` or `quorate acl`, or undo it in the files"
            )
        });
        std::mem::replace(&mut self.previous_difference, found)
            .filter(|last| self.previous_difference.as_ref() == Some(last))
    }

    /// Describes which of the given users and rules differ between the files and the log.
    fn differences(
        &self,
        tables: Tables<'_>,
        users: &BTreeSet<String>,
        rules: &BTreeSet<Rule>,
    ) -> Option<String> {
        let users_now = self.state.as_ref().map(|state| state.users());
        let is_retired = |name: &str| {
            let own = users_now.as_ref().and_then(|users| users.of_user(name));
            let mut own = own.into_iter().flat_map(|own| own.values());
            own.any(|one| tables.lists(RETIRED_PASSWORDS, one.salt()))
        };
        let logged = |name: &str| sum_of(|hash| tables.credential(name, hash));
        let users = (users.iter())
            .filter(|it| self.files.users.get(*it) != logged(it).as_ref() && !is_retired(it));
        let rules = (rules.iter())
            .filter(|rule| self.files.rules.contains(rule) != tables.has_rule(&(*rule).into()));
        let users = users.map(|name| format!("user {name:?}"));
        let all: Vec<String> = (users.chain(rules.map(|rule| format!("ACL `{rule}`")))).collect();
        let named = all[..all.len().min(REPORTED_ENTRIES_MAX)].join(", ");
        match all.len() {
            0 => None,
            1..=REPORTED_ENTRIES_MAX => Some(named),
            count => Some(format!("{named} and {} more", count - REPORTED_ENTRIES_MAX)),
        }
    }

    /// Finds the users and ACL rules that were edited in the files after their import into the log.
    /// Also updates the `quorate-switched` file, which holds the baseline for this comparison.
    fn find_file_edits(&mut self, guard: &Guard, state: &State, tables: Tables<'_>) {
        self.files = entries_of(state);
        let dir = guard.data_dir.as_deref();
        let stored = self.marker.take().or_else(|| Marker::read(dir?));
        let mut marker = stored.clone().unwrap_or_else(|| {
            let names = self.files.users.keys().cloned().collect();
            if let Some(entries) = self.differences(tables, &names, &self.files.rules) {
                tracing::warn!(
                    "these entries in the files of this node were not imported into the log: \
                     {entries}"
                );
            }
            let mut baseline = entries_of(self.imported.as_deref().unwrap_or(state));
            // The first leader imports only its own files. A deny rule that is lost in this way
            // stays a problem until the log has it, or until the file no longer has it.
            baseline
                .rules
                .retain(|rule| !rule.is_deny || tables.has_rule(&rule.into()));
            baseline
        });
        self.imported = None;
        marker.local.clone_from(&self.files.local);
        update_baseline(&mut marker, &self.files);
        let names = marker.users.keys().chain(self.files.users.keys());
        let changed = names.filter(|name| marker.users.get(*name) != self.files.users.get(*name));
        self.users = changed.cloned().collect();
        let changed = marker.rules.symmetric_difference(&self.files.rules);
        self.rules = changed.cloned().collect();
        if let Some(dir) = dir.filter(|_| stored.as_ref() != Some(&marker)) {
            write_marker(dir, &marker.text());
        }
        guard.rules_at_switch.store(Arc::new(marker.node_rules()));
        guard.raise_generation();
        self.marker = Some(marker);
    }
}

/// Updates the baseline `marker` after the operator has cleaned up a security file.
///
/// Removing all ordinary users, or all ordinary ACL rules, from a file is allowed once the log
/// holds them. The update keeps such a removal from being reported as a difference.
fn update_baseline(marker: &mut Marker, files: &Marker) {
    let has_users = |all: &Marker| all.users.keys().any(|name| !files.local.contains(name));
    let has_rules = |all: &Marker| {
        all.rules
            .iter()
            .any(|it| !RuleRef::from(it).covers_cluster_action())
    };
    let warn = |what: &str| {
        tracing::warn!(
            "the imported {what} are gone from the files of this node. They remain in effect, \
             because the log still has them. To remove them from the log, use `quorate user` or \
             `quorate acl`"
        );
    };
    if has_users(marker) && !has_users(files) {
        marker.users.clone_from(&files.users);
        warn("users");
    }
    if has_rules(marker) && !has_rules(files) {
        marker.rules.clone_from(&files.rules);
        warn("ACLs");
    }
}
