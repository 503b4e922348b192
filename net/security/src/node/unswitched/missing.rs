//! Decides whether a node may serve clients while its users or ACL file is missing.
//!
//! A missing file is not treated as empty. It is harmless only during initial setup, when this node
//! has never loaded it and no other voter has entries in it. Otherwise the node is *locked*: it
//! serves no clients and does not lead. It never fetches the file automatically, because a peer's
//! copy could revive a deleted user.
//!
//! A node without an authorizer is also locked if a voter has one when it starts. Three exceptions
//! let a running quorum enable or disable ACLs: a node that had already reached the quorum, one
//! with logins that restarts as it ran before, and one that has had rules itself. Such nodes merely
//! do not lead while most voters have an authorizer.
//!
//! A node is locked in the same way if it starts with an empty log and less authentication than a
//! voter has. It then also stops (`enforcing.rs`).

use quorate_raft::{Instant, NodeId};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The name of the file in the data directory that lists the node's required security files.
///
/// The users file or ACL file is required once the node has loaded it, or has refused clients
/// because it was missing.
pub(in crate::node) const LOADED_NAME: &str = "quorate-security";

/// How long a node keeps serving without a security file that another voter has just acquired.
const GRACE_MS: u64 = 10_000;

/// The maximum number of peers for which a node remembers which security files they have.
const REPORTS_MAX: usize = 256;

/// The flag, combined with [`FileSet::to_wire`], that says a node has an authorizer.
pub(in crate::node) const HAS_AUTHORIZER: i8 = 1 << 3;

/// A subset of the two security files: the users file and the ACL file.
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

    /// Encodes the set as bit flags. Bit 0 is always set, because older releases send 0.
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

    /// Reads from the data directory `dir` which security files the node has ever loaded. If that
    /// record is unreadable, both the users file and the ACL file count as loaded.
    pub(in crate::node) fn loaded_in(dir: &Path) -> Self {
        let text = match fs::read_to_string(dir.join(LOADED_NAME)) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Self::default(),
            text => text.unwrap_or_default(),
        };
        let named = [1, 3, 5].into_iter().filter_map(Self::from_wire);
        let mut named = named.filter(|set| !set.is_empty());
        named.find(|set| set.lines() == text).unwrap_or(Self::BOTH)
    }

    /// Formats the set as the contents of [`LOADED_NAME`].
    pub(in crate::node) fn lines(self) -> String {
        let line = |is_in: bool, line| if is_in { line } else { "" };
        [line(self.users, "users\n"), line(self.rules, "rules\n")].concat()
    }
}

/// Whether missing security files or settings prevent a node from serving clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::node) enum LockoutStatus {
    /// The node may serve clients: no security file is missing, or the quorum is being set up for
    /// the first time.
    #[default]
    Open,
    /// A file is missing, and the other voters have not said yet whether they have it.
    Unsure,
    /// The node refuses clients because the given security files are missing.
    ///
    /// The ID is that of a voter that has the files. It is `None` if the files are required only
    /// because this node needed them earlier.
    Locked(FileSet, Option<NodeId>),
    /// The node refuses clients because it has no authorizer, while the voter with the given ID has
    /// one.
    Unguarded(NodeId),
    /// The node would admit anyone where the voter with the given ID requires authentication.
    Unauthenticated(NodeId),
}

/// What a node knows about its own and its peers' security files. It decides whether the node must
/// refuse clients because a file or the authorizer is missing.
#[derive(Debug, Default)]
pub(in crate::node) struct Missing {
    /// The files that the configuration requires but that do not exist.
    pub(in crate::node) missing_files: FileSet,
    /// Files that this node has ever loaded.
    pub(in crate::node) loaded: FileSet,
    /// The non-empty security files that each peer has reported, with the time from which this node
    /// must have them too.
    reports: BTreeMap<NodeId, (FileSet, Instant)>,
    /// Whether this node has no authorizer configured.
    pub(in crate::node) lacks_authorizer: bool,
    /// Whether an earlier process has served this log with logins and without an authorizer.
    pub(in crate::node) has_run_without_rules: bool,
    /// Whether the operator has allowed this node to give up its authorizer.
    pub(in crate::node) allows_downgrade: bool,
    /// The nodes with an authorizer, and whether they had it when this node started.
    authorizers: BTreeMap<NodeId, bool>,
    /// The nodes that require more authentication than this one, and whether they did at its start.
    authenticators: BTreeMap<NodeId, bool>,
    leader: Option<NodeId>,
    /// Whether this node has been the leader at any time since it started.
    has_led: bool,
    /// Whether this node has been elected leader, or has learned which security files its leader
    /// has.
    has_met_quorum: bool,
    now: Instant,
}

/// Keeps `node` in `nodes` while it has a setting, together with whether it was first reported
/// during this node's start.
fn track(nodes: &mut BTreeMap<NodeId, bool>, node: NodeId, has_setting: bool, is_at_start: bool) {
    if !has_setting {
        nodes.remove(&node);
    } else if nodes.len() < REPORTS_MAX {
        nodes.entry(node).or_insert(is_at_start);
    }
}

impl Missing {
    /// Records which security files of a peer have entries.
    pub(in crate::node) fn on_report(&mut self, now: Instant, node: NodeId, files: FileSet) {
        self.now = self.now.max(now);
        let known = self.reports.get(&node).map(|(files, _)| *files);
        if known != Some(files) && (known.is_some() || self.reports.len() < REPORTS_MAX) {
            let grace_ms = if self.has_met_quorum { GRACE_MS } else { 0 };
            self.reports.insert(node, (files, now.plus_ms(grace_ms)));
        }
    }

    /// Records whether a peer has an authorizer.
    pub(in crate::node) fn on_authorizer(&mut self, node: NodeId, has_one: bool) {
        track(&mut self.authorizers, node, has_one, !self.has_met_quorum);
    }

    /// Records whether a peer requires more authentication than this node.
    pub(in crate::node) fn on_authentication(&mut self, node: NodeId, is_on: bool) {
        track(&mut self.authenticators, node, is_on, !self.has_met_quorum);
    }

    /// Returns one of `voters` that has reported an authorizer.
    pub(in crate::node) fn voter_with_authorizer(&self, voters: &[NodeId]) -> Option<NodeId> {
        voters
            .iter()
            .copied()
            .find(|id| self.authorizers.contains_key(id))
    }

    /// Returns whether the leader has an authorizer and this node does not. The leader is used for
    /// comparison because a follower may never hear from other followers.
    pub(in crate::node) fn lacks_authorizer_of_leader(&self) -> bool {
        let is_guarded = |leader| self.authorizers.contains_key(&leader);
        self.lacks_authorizer && self.leader.is_some_and(is_guarded)
    }

    /// Returns whether this node lacks an authorizer while most voters have one.
    ///
    /// A node that has been leader has heard from every running voter. To be safe, it counts the
    /// voters that it has not heard from as having an authorizer, provided that at least one voter
    /// is known to have one.
    pub(in crate::node) fn lacks_authorizer_of_majority(
        &self,
        own: NodeId,
        voters: &[NodeId],
    ) -> bool {
        let count = |is: &dyn Fn(&NodeId) -> bool| voters.iter().filter(|id| is(id)).count();
        let guarded = count(&|id| self.authorizers.contains_key(id));
        let unknown = count(&|id| self.has_led && *id != own && !self.reports.contains_key(id));
        self.lacks_authorizer && guarded > 0 && 2 * (guarded + unknown) > voters.len()
    }

    /// Records the current time and leader. `own` is this node's ID.
    pub(in crate::node) fn on_tick(&mut self, now: Instant, own: NodeId, leader: Option<NodeId>) {
        (self.now, self.leader) = (self.now.max(now), leader.or(self.leader));
        self.has_led |= leader == Some(own);
        self.has_met_quorum |= leader.is_some_and(|id| id == own || self.reports.contains_key(&id));
    }

    pub(in crate::node) fn lockout_status(&self, voters: &[NodeId]) -> LockoutStatus {
        let counts = |node: &NodeId| voters.contains(node) || self.leader == Some(*node);
        let voter_at_start = |nodes: &BTreeMap<NodeId, bool>| {
            let at_start = nodes.iter().filter(|(_, had_it)| **had_it);
            at_start
                .map(|(node, _)| *node)
                .find(counts)
                .filter(|_| !self.allows_downgrade)
        };
        if self.lacks_authorizer
            && !self.loaded.rules
            && !self.has_run_without_rules
            && let Some(voter) = voter_at_start(&self.authorizers)
        {
            return LockoutStatus::Unguarded(voter);
        }
        if let Some(voter) = voter_at_start(&self.authenticators) {
            return LockoutStatus::Unauthenticated(voter);
        }
        for (node, (files, since)) in &self.reports {
            let lacking = self.missing_files.and(*files);
            if counts(node) && *since <= self.now && !lacking.is_empty() {
                return LockoutStatus::Locked(lacking, Some(*node));
            }
        }
        let lost = self.missing_files.and(self.loaded);
        if !lost.is_empty() {
            return LockoutStatus::Locked(lost, None);
        }
        if self.missing_files.is_empty() || self.has_met_quorum {
            LockoutStatus::Open
        } else {
            LockoutStatus::Unsure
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
            missing_files: RULES,
            ..Missing::default()
        }
    }

    #[test]
    fn new_disk_is_locked_once_a_voter_reports_the_missing_security_file() {
        let mut missing = without_rules();
        let now = Instant(5);
        missing.on_tick(now, 1, Some(2));
        missing.on_report(now, 7, FileSet::BOTH);
        assert_eq!(missing.lockout_status(VOTERS), LockoutStatus::Unsure);
        missing.on_report(now, 2, FileSet::BOTH);
        assert_eq!(
            missing.lockout_status(&[]),
            LockoutStatus::Locked(RULES, Some(2))
        );
    }

    #[test]
    fn new_quorum_serves_during_the_grace_period_for_its_first_acl() {
        let mut missing = without_rules();
        let now = Instant(5);
        missing.on_report(now, 2, FileSet::default());
        missing.on_tick(now, 1, Some(2));
        missing.on_report(now, 2, RULES);
        assert_eq!(missing.lockout_status(VOTERS), LockoutStatus::Open);
        missing.on_report(now.plus_ms(GRACE_MS), 2, RULES);
        assert_eq!(
            missing.lockout_status(VOTERS),
            LockoutStatus::Locked(RULES, Some(2))
        );
    }

    #[test]
    fn node_without_an_authorizer_is_locked_only_if_a_voter_has_one_at_its_start() {
        let started = |loaded| Missing {
            lacks_authorizer: true,
            loaded,
            ..Missing::default()
        };
        let mut new = started(FileSet::default());
        new.on_authorizer(2, true);
        assert_eq!(new.lockout_status(VOTERS), LockoutStatus::Unguarded(2));
        new.on_authorizer(2, false);
        new.on_tick(Instant(5), 1, Some(1));
        new.on_authorizer(2, true);
        assert_eq!(
            new.lockout_status(VOTERS),
            LockoutStatus::Open,
            "rules are turned on"
        );
        new.on_report(Instant(5), 2, RULES);
        assert!(
            new.lacks_authorizer_of_majority(1, VOTERS),
            "voter 3 may have one"
        );
        new.on_report(Instant(5), 3, FileSet::default());
        assert!(!new.lacks_authorizer_of_majority(1, VOTERS));
        new.on_authorizer(3, true);
        assert!(new.lacks_authorizer_of_majority(1, VOTERS));

        let mut former = started(RULES);
        former.on_authorizer(2, true);
        assert_eq!(
            former.lockout_status(VOTERS),
            LockoutStatus::Open,
            "turned off"
        );
    }

    #[test]
    fn damaged_list_of_loaded_files_requires_both_users_and_acls() {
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
