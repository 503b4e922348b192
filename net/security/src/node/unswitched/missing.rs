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

use quorate_types::{Instant, NodeId};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The name of the file in the data directory that lists the node's required security files.
///
/// The users file or ACL file is required once the node has loaded it, or has refused clients
/// because it was missing.
pub(in crate::node) const REQUIRED_FILES_MARKER_NAME: &str = "quorate-security";

/// How long a node keeps serving without a security file that another voter has just acquired.
const MISSING_FILE_GRACE_MS: u64 = 10_000;

/// The maximum number of peers for which a node remembers which security files they have.
const PEER_REPORTS_MAX: usize = 256;

/// The flag, combined with [`SecurityFileSet::to_wire`], that says a node has an authorizer.
pub(in crate::node) const HAS_AUTHORIZER_FLAG: i8 = 1 << 3;

/// A subset of the two security files: the users file and the ACL file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SecurityFileSet {
    pub(in crate::node) has_users_file: bool,
    pub(in crate::node) has_acl_file: bool,
}

impl SecurityFileSet {
    pub(in crate::node) const BOTH: Self = Self {
        has_users_file: true,
        has_acl_file: true,
    };

    pub(in crate::node) fn is_empty(self) -> bool {
        !self.has_users_file && !self.has_acl_file
    }

    pub(in crate::node) fn intersection(self, other: Self) -> Self {
        Self {
            has_users_file: self.has_users_file && other.has_users_file,
            has_acl_file: self.has_acl_file && other.has_acl_file,
        }
    }

    pub(in crate::node) fn union(self, other: Self) -> Self {
        Self {
            has_users_file: self.has_users_file || other.has_users_file,
            has_acl_file: self.has_acl_file || other.has_acl_file,
        }
    }

    /// Encodes the set as bit flags. Bit 0 is always set, because 0 means that nothing is reported.
    pub fn to_wire(self) -> i8 {
        1 | i8::from(self.has_users_file) << 1 | i8::from(self.has_acl_file) << 2
    }

    pub(crate) fn from_wire(bits: i8) -> Option<Self> {
        (bits & 1 != 0).then_some(Self {
            has_users_file: bits & 2 != 0,
            has_acl_file: bits & 4 != 0,
        })
    }

    /// Reads from the data directory `dir` which security files the node has ever loaded. If that
    /// record is unreadable, both the users file and the ACL file count as loaded.
    pub(in crate::node) fn read_from_data_dir(dir: &Path) -> Self {
        let text = match fs::read_to_string(dir.join(REQUIRED_FILES_MARKER_NAME)) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Self::default(),
            text => text.unwrap_or_default(),
        };
        let named = [1, 3, 5].into_iter().filter_map(Self::from_wire);
        let mut named = named.filter(|set| !set.is_empty());
        named
            .find(|set| set.to_file_text() == text)
            .unwrap_or(Self::BOTH)
    }

    /// Formats the set as the contents of [`REQUIRED_FILES_MARKER_NAME`].
    pub(in crate::node) fn to_file_text(self) -> String {
        let line = |is_in: bool, line| if is_in { line } else { "" };
        [
            line(self.has_users_file, "users\n"),
            line(self.has_acl_file, "rules\n"),
        ]
        .concat()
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
    Locked(SecurityFileSet, Option<NodeId>),
    /// The node refuses clients because it has no authorizer, while the voter with the given ID has
    /// one.
    Unguarded(NodeId),
    /// The node would admit anyone where the voter with the given ID requires authentication.
    Unauthenticated(NodeId),
}

/// What a node knows about its own and its peers' security files. It decides whether the node must
/// refuse clients because a file or the authorizer is missing.
#[derive(Debug, Default)]
pub(in crate::node) struct LockoutTracker {
    /// The files that the configuration requires but that do not exist.
    pub(in crate::node) missing_files: SecurityFileSet,
    /// Files that this node has ever loaded.
    pub(in crate::node) ever_loaded_files: SecurityFileSet,
    /// The non-empty security files that each peer has reported, with the time from which this node
    /// must have them too.
    peer_file_reports: BTreeMap<NodeId, (SecurityFileSet, Instant)>,
    /// Whether this node has no authorizer configured.
    pub(in crate::node) lacks_authorizer: bool,
    /// Whether an earlier process has served this log with logins and without an authorizer.
    pub(in crate::node) has_run_without_authorizer: bool,
    /// Whether the operator has allowed this node to give up its authorizer.
    pub(in crate::node) allows_downgrade: bool,
    /// The nodes with an authorizer, and whether they had it when this node started.
    peers_with_authorizer: BTreeMap<NodeId, bool>,
    /// The nodes that require more authentication than this one, and whether they did at its start.
    peers_with_stricter_auth: BTreeMap<NodeId, bool>,
    leader: Option<NodeId>,
    /// Whether this node has been the leader at any time since it started.
    has_been_leader: bool,
    /// Whether this node has been elected leader, or has learned which security files its leader
    /// has.
    has_contacted_quorum: bool,
    now: Instant,
}

/// Keeps `node` in `nodes` while it has a setting, together with whether it was first reported
/// during this node's start.
fn record_peer_setting(
    nodes: &mut BTreeMap<NodeId, bool>,
    node: NodeId,
    has_setting: bool,
    is_at_start: bool,
) {
    if !has_setting {
        nodes.remove(&node);
    } else if nodes.len() < PEER_REPORTS_MAX {
        nodes.entry(node).or_insert(is_at_start);
    }
}

impl LockoutTracker {
    /// Records which security files of a peer have entries.
    pub(in crate::node) fn record_peer_files(
        &mut self,
        now: Instant,
        node: NodeId,
        files: SecurityFileSet,
    ) {
        self.now = self.now.max(now);
        let known = self.peer_file_reports.get(&node).map(|(files, _)| *files);
        if known != Some(files)
            && (known.is_some() || self.peer_file_reports.len() < PEER_REPORTS_MAX)
        {
            let grace_ms = if self.has_contacted_quorum {
                MISSING_FILE_GRACE_MS
            } else {
                0
            };
            self.peer_file_reports
                .insert(node, (files, now.plus_ms(grace_ms)));
        }
    }

    /// Records whether a peer has an authorizer.
    pub(in crate::node) fn record_peer_authorizer(&mut self, node: NodeId, has_one: bool) {
        record_peer_setting(
            &mut self.peers_with_authorizer,
            node,
            has_one,
            !self.has_contacted_quorum,
        );
    }

    /// Records whether a peer requires more authentication than this node.
    pub(in crate::node) fn record_peer_authentication(&mut self, node: NodeId, is_on: bool) {
        record_peer_setting(
            &mut self.peers_with_stricter_auth,
            node,
            is_on,
            !self.has_contacted_quorum,
        );
    }

    /// Forgets the reports of all nodes except the last leader and those that `is_kept` selects.
    pub(in crate::node) fn retain_nodes(&mut self, is_kept: impl Fn(NodeId) -> bool) {
        let leader = self.leader;
        let is_kept = |id: &NodeId| is_kept(*id) || leader == Some(*id);
        self.peer_file_reports.retain(|id, _| is_kept(id));
        self.peers_with_authorizer.retain(|id, _| is_kept(id));
        self.peers_with_stricter_auth.retain(|id, _| is_kept(id));
    }

    /// Returns one of `voters` that has reported an authorizer.
    pub(in crate::node) fn voter_with_authorizer(&self, voters: &[NodeId]) -> Option<NodeId> {
        voters
            .iter()
            .copied()
            .find(|id| self.peers_with_authorizer.contains_key(id))
    }

    /// Returns whether the leader has an authorizer and this node does not. The leader is used for
    /// comparison because a follower may never hear from other followers.
    pub(in crate::node) fn lacks_authorizer_unlike_leader(&self) -> bool {
        let is_guarded = |leader| self.peers_with_authorizer.contains_key(&leader);
        self.lacks_authorizer && self.leader.is_some_and(is_guarded)
    }

    /// Returns whether this node lacks an authorizer while most voters have one.
    ///
    /// A node that has been leader has heard from every running voter. To be safe, it counts the
    /// voters that it has not heard from as having an authorizer, provided that at least one voter
    /// is known to have one.
    pub(in crate::node) fn lacks_authorizer_unlike_majority(
        &self,
        own: NodeId,
        voters: &[NodeId],
    ) -> bool {
        let count = |is: &dyn Fn(&NodeId) -> bool| voters.iter().filter(|id| is(id)).count();
        let guarded = count(&|id| self.peers_with_authorizer.contains_key(id));
        let unknown = count(&|id| {
            self.has_been_leader && *id != own && !self.peer_file_reports.contains_key(id)
        });
        self.lacks_authorizer && guarded > 0 && 2 * (guarded + unknown) > voters.len()
    }

    /// Records the current time and leader. `own` is this node's ID.
    pub(in crate::node) fn on_tick(&mut self, now: Instant, own: NodeId, leader: Option<NodeId>) {
        (self.now, self.leader) = (self.now.max(now), leader.or(self.leader));
        self.has_been_leader |= leader == Some(own);
        self.has_contacted_quorum |=
            leader.is_some_and(|id| id == own || self.peer_file_reports.contains_key(&id));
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
            && !self.ever_loaded_files.has_acl_file
            && !self.has_run_without_authorizer
            && let Some(voter) = voter_at_start(&self.peers_with_authorizer)
        {
            return LockoutStatus::Unguarded(voter);
        }
        if let Some(voter) = voter_at_start(&self.peers_with_stricter_auth) {
            return LockoutStatus::Unauthenticated(voter);
        }
        for (node, (files, since)) in &self.peer_file_reports {
            let lacking = self.missing_files.intersection(*files);
            if counts(node) && *since <= self.now && !lacking.is_empty() {
                return LockoutStatus::Locked(lacking, Some(*node));
            }
        }
        let lost = self.missing_files.intersection(self.ever_loaded_files);
        if !lost.is_empty() {
            return LockoutStatus::Locked(lost, None);
        }
        if self.missing_files.is_empty() || self.has_contacted_quorum {
            LockoutStatus::Open
        } else {
            LockoutStatus::Unsure
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: SecurityFileSet = SecurityFileSet {
        has_users_file: false,
        has_acl_file: true,
    };
    const VOTERS: &[NodeId] = &[1, 2, 3];

    fn without_rules() -> LockoutTracker {
        LockoutTracker {
            missing_files: RULES,
            ..LockoutTracker::default()
        }
    }

    #[test]
    fn node_on_a_new_disk_refuses_clients_if_it_lacks_a_voters_security_file() {
        let mut missing = without_rules();
        let now = Instant(5);
        missing.on_tick(now, 1, Some(2));
        missing.record_peer_files(now, 7, SecurityFileSet::BOTH);
        assert_eq!(missing.lockout_status(VOTERS), LockoutStatus::Unsure);
        missing.record_peer_files(now, 2, SecurityFileSet::BOTH);
        assert_eq!(
            missing.lockout_status(&[]),
            LockoutStatus::Locked(RULES, Some(2))
        );
    }

    #[test]
    fn node_without_the_first_acl_file_keeps_serving_during_the_grace_period() {
        let mut missing = without_rules();
        let now = Instant(5);
        missing.record_peer_files(now, 2, SecurityFileSet::default());
        missing.on_tick(now, 1, Some(2));
        missing.record_peer_files(now, 2, RULES);
        assert_eq!(missing.lockout_status(VOTERS), LockoutStatus::Open);
        missing.record_peer_files(now.plus_ms(MISSING_FILE_GRACE_MS), 2, RULES);
        assert_eq!(
            missing.lockout_status(VOTERS),
            LockoutStatus::Locked(RULES, Some(2))
        );
    }

    #[test]
    fn missing_authorizer_causes_lockout_only_if_a_voter_reports_one_at_startup() {
        let started = |ever_loaded_files| LockoutTracker {
            lacks_authorizer: true,
            ever_loaded_files,
            ..LockoutTracker::default()
        };
        let mut new = started(SecurityFileSet::default());
        new.record_peer_authorizer(2, true);
        assert_eq!(new.lockout_status(VOTERS), LockoutStatus::Unguarded(2));
        new.record_peer_authorizer(2, false);
        new.on_tick(Instant(5), 1, Some(1));
        new.record_peer_authorizer(2, true);
        assert_eq!(
            new.lockout_status(VOTERS),
            LockoutStatus::Open,
            "rules are turned on"
        );
        new.record_peer_files(Instant(5), 2, RULES);
        assert!(
            new.lacks_authorizer_unlike_majority(1, VOTERS),
            "voter 3 may have one"
        );
        new.record_peer_files(Instant(5), 3, SecurityFileSet::default());
        assert!(!new.lacks_authorizer_unlike_majority(1, VOTERS));
        new.record_peer_authorizer(3, true);
        assert!(new.lacks_authorizer_unlike_majority(1, VOTERS));

        let mut former = started(RULES);
        former.record_peer_authorizer(2, true);
        assert_eq!(
            former.lockout_status(VOTERS),
            LockoutStatus::Open,
            "turned off"
        );
    }

    #[test]
    fn corrupt_required_files_list_makes_both_users_and_acl_files_required() {
        let dir = tempfile::tempdir().unwrap();
        assert!(SecurityFileSet::read_from_data_dir(dir.path()).is_empty());
        for (text, loaded) in [
            ("rules\n", RULES),
            ("", SecurityFileSet::BOTH),
            ("us", SecurityFileSet::BOTH),
        ] {
            fs::write(dir.path().join(REQUIRED_FILES_MARKER_NAME), text).unwrap();
            assert_eq!(SecurityFileSet::read_from_data_dir(dir.path()), loaded);
        }
    }
}
