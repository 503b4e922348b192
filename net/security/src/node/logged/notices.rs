//! Reports a file that says something else than the log. It runs on the reloader's thread.
//!
//! The files may keep the entries that were imported, however the log changes. An entry that has
//! changed in a file since then is reported until the log agrees, or the change is undone.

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

/// A report names so many entries.
const NAMED_MAX: usize = 5;

/// Compares the files of a node with its log.
#[derive(Default)]
pub(in crate::node) struct Notices {
    /// The entries at the switch.
    marker: Option<Marker>,
    has_heard_of_switch: bool,
    /// The files at the last look before it. A later change may have missed the import.
    imported: Option<Arc<State>>,
    /// The files that were compared last, their entries, and those to look up in the log.
    state: Option<Arc<State>>,
    files: Marker,
    users: BTreeSet<String>,
    rules: BTreeSet<Rule>,
    /// The result of the last look. A command changes the files first and then the log.
    found: Option<String>,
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
    let rules = state.rules().filter(|_| !state.absent.rules);
    Marker {
        local: state.local.names().cloned().collect(),
        users: sums.filter(|_| !state.absent.users).collect(),
        rules: rules.iter().flat_map(|it| it.rules.clone()).collect(),
    }
}

impl Notices {
    /// Whether the marker lacks news of the switch.
    pub(in crate::node) fn is_due(&self, guard: &Guard) -> bool {
        let view = guard.view.load();
        let lacks_entries = self.marker.is_none() && view.committed.is_some() && !view.is_unsure;
        lacks_entries || view.has_heard_of_switch && !self.has_heard_of_switch
    }

    /// Call it every few seconds. Returns a difference that the look before has found too.
    pub(in crate::node) fn look(&mut self, guard: &Guard) -> Option<String> {
        let (view, state) = (guard.view.load_full(), guard.state());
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
            return self.found.clone().filter(|_| view.is_switched());
        };
        let tables = committed.read();
        if (self.state.as_ref()).is_none_or(|last| !Arc::ptr_eq(last, &state)) {
            self.state = Some(Arc::clone(&state));
            self.take_files(guard, &state, tables);
        }
        // An entry that counts only in this file is reported whenever it has come there.
        let (local, mut users, mut rules) = (&state.local, self.users.clone(), self.rules.clone());
        let own = local
            .names()
            .filter(|it| local.passwords(tables, it).is_some());
        users.extend(own.cloned());
        rules.extend(local.rules(tables).cloned());
        let found = self.differences(tables, &users, &rules).map(|entries| {
            format!(
                "the files of this node and the log differ in {entries}. Only new rules for \
                 CLUSTER_ACTION count in a file, and the passwords that `quorate user add --file` \
                 has set for nodes and super users since their last change. Make the change with \
                 `quorate user` or `quorate acl`, or undo it there"
            )
        });
        std::mem::replace(&mut self.found, found).filter(|last| self.found.as_ref() == Some(last))
    }

    /// Names those of these entries in which the files and the log differ.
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
        let all: Vec<String> = (users.chain(rules.map(|rule| format!("rule `{rule}`")))).collect();
        let named = all[..all.len().min(NAMED_MAX)].join(", ");
        match all.len() {
            0 => None,
            1..=NAMED_MAX => Some(named),
            count => Some(format!("{named} and {} more", count - NAMED_MAX)),
        }
    }

    /// Finds the entries that have changed since the switch, and keeps the marker up to date.
    fn take_files(&mut self, guard: &Guard, state: &State, tables: Tables<'_>) {
        self.files = entries_of(state);
        let dir = guard.data_dir.as_deref();
        let stored = self.marker.take().or_else(|| Marker::read(dir?));
        let mut marker = stored.clone().unwrap_or_else(|| {
            let names = self.files.users.keys().cloned().collect();
            if let Some(entries) = self.differences(tables, &names, &self.files.rules) {
                tracing::warn!("the log has not taken this from the files of this node: {entries}");
            }
            entries_of(self.imported.as_deref().unwrap_or(state))
        });
        self.imported = None;
        marker.local.clone_from(&self.files.local);
        forget_emptied(&mut marker, &self.files);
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

/// An operator may remove all imported entries from a file at once, or the whole file.
fn forget_emptied(marker: &mut Marker, files: &Marker) {
    let has_users = |all: &Marker| all.users.keys().any(|name| !files.local.contains(name));
    let has_rules = |all: &Marker| {
        all.rules
            .iter()
            .any(|it| !RuleRef::from(it).concerns_nodes())
    };
    let warn = |what: &str| {
        tracing::warn!(
            "the imported {what} are gone from the files of this node. The log still has them, and \
             they count. `quorate user` and `quorate acl` remove them there"
        );
    };
    if has_users(marker) && !has_users(files) {
        marker.users.clone_from(&files.users);
        warn("users");
    }
    if has_rules(marker) && !has_rules(files) {
        marker.rules.clone_from(&files.rules);
        warn("rules");
    }
}
