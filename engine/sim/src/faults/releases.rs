//! Temporarily downgrades a node to an older release.
//!
//! An older release is modelled as the current code without history ids and without the log version
//! gate. It refuses a directory whose log version it cannot read. The oldest release supports only
//! a static voter set.

use crate::checkers::Violation;
use crate::clients::change::Change;
use crate::faults::voters::index_of_id;
use crate::rng::Rng;
use crate::world::node::{Loss, Node};
use crate::world::queue::{MS, S};
use crate::world::setup::{id_of, log_dir};
use crate::world::{FollowUp, World};
use quorate_format::LoggedVoters;
use quorate_storage::{Disk, read_history, read_log_version};

/// The log version that supports only a static voter set.
pub(crate) const FIXED_VOTERS_ONLY: u8 = 0;
/// The log version that stores the voter set in the log.
const VOTERS_IN_LOG: u8 = 1;

impl World {
    /// Restarts a node with the oldest release that could have written its log, and may request a
    /// format upgrade right afterwards. Returns false if the fault must be postponed.
    pub(crate) fn roll_back(&mut self, node: usize, rng: &mut Rng) -> bool {
        // No older release has state machines.
        if self.program.is_some() {
            return true;
        }
        // An older release has no protection against wiped disks.
        let is_usual = |other: &Node| other.older_release.is_none() && other.loss == Loss::Nothing;
        if !self.legitimate_nodes().iter().all(is_usual) || !self.nodes[node].is_up() {
            return false;
        }
        let version = if self.has_dynamic_voters() {
            VOTERS_IN_LOG
        } else {
            FIXED_VOTERS_ONLY
        };
        self.nodes[node].older_release = Some(version);
        self.crash(node);
        self.start_later(node, 20 * MS, 100 * MS);
        if version == FIXED_VOTERS_ONLY && self.may_change_voters() {
            let upgrade = FollowUp::Change(Change::Upgrade);
            self.schedule_follow_up(rng.below(S), upgrade);
        }
        self.schedule_follow_up(rng.between(2 * S, 8 * S), FollowUp::NewRelease(node));
        true
    }

    /// Cancels a node's downgrade before it starts if the older release cannot read its log
    /// version.
    pub(crate) fn check_release(&mut self, node: usize) {
        let place = &mut self.nodes[node];
        let Some(readable) = place.older_release else {
            return;
        };
        let image = place.disk.duplicate();
        image.revive();
        if read_log_version(&image, &log_dir()).is_ok_and(|version| version > readable) {
            place.older_release = None;
            return;
        }
        let what = "runs an older release, of log version {a}";
        self.trace.note(self.now, node, what, readable.into(), 0);
        self.stats.older_releases += 1;
    }

    /// Returns whether `node` can safely return to the current release.
    ///
    /// The current release treats the first batch written by an older release as committed, and
    /// then mistakes a voter with an empty log for a wiped one. Unless the node has a stored
    /// history, the operator therefore waits until all voters have seen a commit (docs/upgrade.md).
    pub(crate) fn may_upgrade(&self, node: usize) -> bool {
        let has_commit = |place: usize| {
            let running = self.nodes[place].running.as_ref();
            running.is_some_and(|running| running.member.replica.raft().known_committed().0 > 0)
        };
        let stored = read_history(&self.nodes[node].disk.durable_only(), &log_dir());
        stored.is_ok_and(|stored| stored != Default::default())
            || self
                .voters_of_leader()
                .into_iter()
                .map(index_of_id)
                .all(has_commit)
    }

    /// Restarts a downgraded node with the current release.
    pub(crate) fn install_new_release(&mut self, node: usize) {
        if self.nodes[node].older_release.take().is_some() {
            self.trace.note(self.now, node, "gets this release", 0, 0);
            self.crash(node);
            self.start_later(node, 20 * MS, 100 * MS);
        }
    }

    /// Deletes `quorate-history` on each observer whose history id differs from the leader's
    /// (docs/repair.md, "Two histories").
    ///
    /// The ids can differ if all voters ran an older release for as long as the first id was in
    /// use, and then generated a new one.
    pub(crate) fn reset_histories_of_observers(&mut self) {
        let Some(leader) = self
            .leading_core()
            .filter(|_| self.stats.older_releases > 0)
        else {
            return;
        };
        let id = leader.history().id;
        let voters = self.voters_of_leader();
        for node in 0..self.scenario.nodes() {
            let running = self.nodes[node].running.as_ref();
            let own = running.map_or(0, |running| running.member.replica.raft().history().id);
            if id == 0 || own == 0 || own == id || voters.contains(&id_of(node)) {
                continue;
            }
            self.trace.note(self.now, node, "loses its history", 0, 0);
            self.crash(node);
            let disk = &self.nodes[node].disk;
            disk.revive();
            let removed = disk.remove(&log_dir().join("quorate-history"));
            let _ = removed.and_then(|()| disk.sync_dir(&log_dir()));
            self.start_later(node, MS, 20 * MS);
        }
    }

    /// Checks that, when `node` appends a voter set, neither it nor any voter runs a release that
    /// supports only static voters. Such a release would keep using its configured voters.
    pub(crate) fn check_releases(&self, node: usize, set: &LoggedVoters) -> Result<(), Violation> {
        let voters = set.voters.iter().map(|voter| index_of_id(voter.key.id));
        let is_too_old = |place: &usize| {
            let other = &self.nodes[*place];
            other.older_release == Some(FIXED_VOTERS_ONLY)
                && (*place == node || other.running.is_some())
        };
        match voters.chain([node]).find(is_too_old) {
            Some(older) => Err(Violation::FormatTooNew {
                node: id_of(node),
                older: id_of(older),
            }),
            None => Ok(()),
        }
    }
}
