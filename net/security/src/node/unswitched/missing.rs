//! Decides whether a node may serve although its file of users or rules is missing.
//!
//! A missing file is no empty file. It is harmless only in a first set-up: this node has never
//! loaded it, and no other voter has entries in it. Otherwise the node is locked. It never fetches
//! such a file by itself, because the copy of another node could revive a removed user.
//!
//! A node without an authorizer is locked too, if it starts beside a voter with one. Two kinds of
//! nodes are not, so that a running quorum can turn its rules on and off: one that had met the
//! quorum before, and one that has had rules itself. They only do not lead while most voters
//! have an authorizer.

use quorate_raft::{Instant, NodeId};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The file in the data directory that lists which of the two files the node needs. It has loaded
/// them, or was locked without them.
pub(in crate::node) const LOADED_NAME: &str = "quorate-security";

/// A node that serves waits this long for a file that another voter has just got.
const GRACE_MS: u64 = 10_000;

/// Reports that are kept. Each is of another node.
const REPORTS_MAX: usize = 256;

/// The bit beside those of [`FileSet::to_wire`] by which a node says that it has an authorizer.
pub(in crate::node) const HAS_AUTHORIZER: i8 = 1 << 3;

/// Some of the two files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct FileSet {
    pub(in crate::node) users: bool,
    pub(in crate::node) rules: bool,
}

impl FileSet {
    pub(in crate::node) const BOTH: Self = Self {
        users: true,
        rules: true,
    };

    pub(in crate::node) fn is_empty(self) -> bool {
        !self.users && !self.rules
    }

    pub(in crate::node) fn and(self, other: Self) -> Self {
        Self {
            users: self.users && other.users,
            rules: self.rules && other.rules,
        }
    }

    pub(in crate::node) fn or(self, other: Self) -> Self {
        Self {
            users: self.users || other.users,
            rules: self.rules || other.rules,
        }
    }

    /// Bit 0 is always set, because older releases send 0.
    #[doc(hidden)]
    pub fn to_wire(self) -> i8 {
        1 | i8::from(self.users) << 1 | i8::from(self.rules) << 2
    }

    pub(crate) fn from_wire(bits: i8) -> Option<Self> {
        (bits & 1 != 0).then_some(Self {
            users: bits & 2 != 0,
            rules: bits & 4 != 0,
        })
    }

    /// The files that the node of this data directory has ever loaded. A list that cannot be read
    /// counts as both.
    pub(in crate::node) fn loaded_in(dir: &Path) -> Self {
        let text = match fs::read_to_string(dir.join(LOADED_NAME)) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Self::default(),
            text => text.unwrap_or_default(),
        };
        let named = [1, 3, 5].into_iter().filter_map(Self::from_wire);
        let mut named = named.filter(|set| !set.is_empty());
        named.find(|set| set.lines() == text).unwrap_or(Self::BOTH)
    }

    /// The text of [`LOADED_NAME`].
    pub(in crate::node) fn lines(self) -> String {
        let line = |is_in: bool, line| if is_in { line } else { "" };
        [line(self.users, "users\n"), line(self.rules, "rules\n")].concat()
    }
}

/// Whether a node may serve.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::node) enum Standing {
    /// No file is missing, or this is a first set-up.
    #[default]
    Open,
    /// A file is missing, and the other voters have not said yet whether they have it.
    Unsure,
    /// These files are missing. The voter has them; `None`: this node has loaded them before.
    Locked(FileSet, Option<NodeId>),
    /// This node has no authorizer, and this voter has one.
    Unguarded(NodeId),
}

/// What a node knows of its missing files.
#[derive(Debug, Default)]
pub(in crate::node) struct Missing {
    /// Files that the configuration needs, and that are not there.
    pub(in crate::node) absent: FileSet,
    /// Files that this node has ever loaded.
    pub(in crate::node) loaded: FileSet,
    /// The files with entries that other nodes have, and from when on that counts.
    reports: BTreeMap<NodeId, (FileSet, Instant)>,
    /// This node has no authorizer.
    pub(in crate::node) lacks_authorizer: bool,
    /// The nodes with an authorizer, and whether they had it when this node started.
    authorizers: BTreeMap<NodeId, bool>,
    leader: Option<NodeId>,
    /// This node has led since its start.
    has_led: bool,
    /// A majority has elected this node, or its leader has reported.
    has_met_quorum: bool,
    now: Instant,
}

impl Missing {
    /// Another node has entries in these files.
    pub(in crate::node) fn on_report(&mut self, now: Instant, node: NodeId, files: FileSet) {
        self.now = self.now.max(now);
        let known = self.reports.get(&node).map(|(files, _)| *files);
        if known != Some(files) && (known.is_some() || self.reports.len() < REPORTS_MAX) {
            let grace_ms = if self.has_met_quorum { GRACE_MS } else { 0 };
            self.reports.insert(node, (files, now.plus_ms(grace_ms)));
        }
    }

    /// Another node says whether it has an authorizer.
    pub(in crate::node) fn on_authorizer(&mut self, node: NodeId, has_one: bool) {
        if !has_one {
            self.authorizers.remove(&node);
        } else if self.authorizers.len() < REPORTS_MAX {
            self.authorizers.entry(node).or_insert(!self.has_met_quorum);
        }
    }

    /// Whether this node lacks an authorizer, and its leader has one. A follower may not know the
    /// other followers.
    pub(in crate::node) fn has_more_guarded_leader(&self) -> bool {
        let is_guarded = |leader| self.authorizers.contains_key(&leader);
        self.lacks_authorizer && self.leader.is_some_and(is_guarded)
    }

    /// Whether this node lacks an authorizer, and a majority of the voters has one. A node that has
    /// led has met all voters that run, so it fails closed on the others.
    pub(in crate::node) fn is_less_guarded(&self, own: NodeId, voters: &[NodeId]) -> bool {
        let count = |is: &dyn Fn(&NodeId) -> bool| voters.iter().filter(|id| is(id)).count();
        let guarded = count(&|id| self.authorizers.contains_key(id));
        let unknown = count(&|id| self.has_led && *id != own && !self.reports.contains_key(id));
        self.lacks_authorizer && guarded > 0 && 2 * (guarded + unknown) > voters.len()
    }

    /// `leader`: the one that this node follows, or `own` if it leads.
    pub(in crate::node) fn on_tick(&mut self, now: Instant, own: NodeId, leader: Option<NodeId>) {
        (self.now, self.leader) = (self.now.max(now), leader.or(self.leader));
        self.has_led |= leader == Some(own);
        self.has_met_quorum |= leader.is_some_and(|id| id == own || self.reports.contains_key(&id));
    }

    pub(in crate::node) fn standing(&self, voters: &[NodeId]) -> Standing {
        let counts = |node: &NodeId| voters.contains(node) || self.leader == Some(*node);
        let at_start = self.authorizers.iter().filter(|(_, had_it)| **had_it);
        let guarded = at_start.map(|(node, _)| *node).find(counts);
        if let Some(voter) = guarded.filter(|_| self.lacks_authorizer && !self.loaded.rules) {
            return Standing::Unguarded(voter);
        }
        for (node, (files, since)) in &self.reports {
            let lacking = self.absent.and(*files);
            if counts(node) && *since <= self.now && !lacking.is_empty() {
                return Standing::Locked(lacking, Some(*node));
            }
        }
        let lost = self.absent.and(self.loaded);
        if !lost.is_empty() {
            return Standing::Locked(lost, None);
        }
        match self.absent.is_empty() || self.has_met_quorum {
            true => Standing::Open,
            false => Standing::Unsure,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: FileSet = FileSet {
        users: false,
        rules: true,
    };
    const VOTERS: &[NodeId] = &[1, 2, 3];

    fn without_rules() -> Missing {
        Missing {
            absent: RULES,
            ..Missing::default()
        }
    }

    #[test]
    fn new_disk_is_locked_by_the_first_voter_that_has_the_file() {
        let (mut missing, now) = (without_rules(), Instant(5));
        missing.on_tick(now, 1, Some(2));
        missing.on_report(now, 7, FileSet::BOTH);
        assert_eq!(missing.standing(VOTERS), Standing::Unsure);
        missing.on_report(now, 2, FileSet::BOTH);
        assert_eq!(missing.standing(&[]), Standing::Locked(RULES, Some(2)));
    }

    #[test]
    fn first_set_up_serves_and_has_time_for_its_first_rule() {
        let (mut missing, now) = (without_rules(), Instant(5));
        missing.on_report(now, 2, FileSet::default());
        missing.on_tick(now, 1, Some(2));
        missing.on_report(now, 2, RULES);
        assert_eq!(missing.standing(VOTERS), Standing::Open);
        missing.on_report(now.plus_ms(GRACE_MS), 2, RULES);
        assert_eq!(missing.standing(VOTERS), Standing::Locked(RULES, Some(2)));
    }

    #[test]
    fn node_without_an_authorizer_is_locked_only_if_it_starts_beside_one() {
        let started = |loaded| Missing {
            lacks_authorizer: true,
            loaded,
            ..Missing::default()
        };
        let mut new = started(FileSet::default());
        new.on_authorizer(2, true);
        assert_eq!(new.standing(VOTERS), Standing::Unguarded(2));
        new.on_authorizer(2, false);
        new.on_tick(Instant(5), 1, Some(1));
        new.on_authorizer(2, true);
        assert_eq!(new.standing(VOTERS), Standing::Open, "rules are turned on");
        new.on_report(Instant(5), 2, RULES);
        assert!(new.is_less_guarded(1, VOTERS), "voter 3 may have one");
        new.on_report(Instant(5), 3, FileSet::default());
        assert!(!new.is_less_guarded(1, VOTERS));
        new.on_authorizer(3, true);
        assert!(new.is_less_guarded(1, VOTERS));

        let mut former = started(RULES);
        former.on_authorizer(2, true);
        assert_eq!(former.standing(VOTERS), Standing::Open, "turned off");
    }

    #[test]
    fn damaged_list_of_loaded_files_counts_as_both() {
        let dir = tempfile::tempdir().unwrap();
        assert!(FileSet::loaded_in(dir.path()).is_empty());
        for (text, loaded) in [
            ("rules\n", RULES),
            ("", FileSet::BOTH),
            ("us", FileSet::BOTH),
        ] {
            fs::write(dir.path().join(LOADED_NAME), text).unwrap();
            assert_eq!(FileSet::loaded_in(dir.path()), loaded);
        }
    }
}
