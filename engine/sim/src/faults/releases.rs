//! A node goes back to an older release for a while.
//!
//! An older release knows no histories and no gate for formats. It refuses a directory of a log
//! version that it cannot read. The oldest one reads only logs with fixed voters.

use crate::checkers::Violation;
use crate::clients::change::Change;
use crate::faults::voters::place_of_id;
use crate::rng::Rng;
use crate::world::node::{Loss, Node};
use crate::world::queue::{MS, S};
use crate::world::setup::{id_of, log_dir};
use crate::world::{Sequel, World};
use quorate_format::LoggedVoters;
use quorate_storage::{Disk, read_history, read_log_version};

/// The log version of a release that knows only fixed voters.
pub(crate) const FIXED_VOTERS_ONLY: u8 = 0;
/// The log version in which the log names the voters.
const VOTERS_IN_LOG: u8 = 1;

impl World {
    /// A node restarts with the oldest release that could have written its log. The operator may
    /// ask for the next format at once.
    pub(crate) fn roll_back(&mut self, node: usize, rng: &mut Rng) -> bool {
        // No older release has state machines.
        if self.program.is_some() {
            return true;
        }
        // An older release has no defence against emptied disks.
        let is_usual = |other: &Node| other.older_release.is_none() && other.loss == Loss::Nothing;
        if !self.own_nodes().iter().all(is_usual) || !self.nodes[node].is_up() {
            return false;
        }
        let version = match self.are_voters_moving() {
            true => VOTERS_IN_LOG,
            false => FIXED_VOTERS_ONLY,
        };
        self.nodes[node].older_release = Some(version);
        self.crash(node);
        self.start_later(node, 20 * MS, 100 * MS);
        if version == FIXED_VOTERS_ONLY && self.may_change_voters() {
            let upgrade = Sequel::Change(Change::Upgrade);
            self.later(rng.below(S), upgrade);
        }
        self.later(rng.between(2 * S, 8 * S), Sequel::NewRelease(node));
        true
    }

    /// Before a start: an older release refuses a newer directory, so the operator gives it up.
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

    /// This release takes the first batch of an older one for committed, and an empty voter beside
    /// it for an emptied one. So the operator waits for a first commit on all voters
    /// (docs/upgrade.md).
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
                .map(place_of_id)
                .all(has_commit)
    }

    /// A node that runs an older release restarts with this one.
    pub(crate) fn install_new_release(&mut self, node: usize) {
        if self.nodes[node].older_release.take().is_some() {
            self.trace.note(self.now, node, "gets this release", 0, 0);
            self.crash(node);
            self.start_later(node, 20 * MS, 100 * MS);
        }
    }

    /// All voters may have run an older release for as long as the history had an id. They then
    /// draw another one, and the operator removes `quorate-history` of each observer that has the
    /// first one (docs/repair.md, "Two histories").
    pub(crate) fn reset_histories_of_observers(&mut self) {
        let Some(leader) = self
            .leading_core()
            .filter(|_| self.stats.older_releases > 0)
        else {
            return;
        };
        let (id, voters) = (leader.history().id, self.voters_of_leader());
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

    /// `node` appends a set of voters. A release that knows only fixed voters would go on counting
    /// those, so neither this node nor a voter may run one.
    pub(crate) fn check_releases(&self, node: usize, set: &LoggedVoters) -> Result<(), Violation> {
        let voters = set.voters.iter().map(|voter| place_of_id(voter.key.id));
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
