//! Slow disks, links and processes that last through the final liveness check.
//!
//! In production, a part is more often slow than dead, and it stays slow while another part fails.
//! So before the last quiet period, random nodes get defects that do not heal until the quorum has
//! committed again. The quorum runs with them for a while, and then usually loses its leader.
//!
//! The deadline for that commit grows with the slowest part that the best majority needs. A slow
//! node outside that majority earns no extra time, so an election must not wait for it.
//!
//! Disks may take several fetch timeouts for one vote. Delays and pauses stay below the fetch
//! timeout, because a node that is silent for longer is dead by definition.
//!
//! A quorum with a voter that lacks pre-votes gets no slow disks. Its candidates raise the epoch
//! without asking, which can keep a slow voter from ever campaigning (docs/maintenance.md).

use crate::faults::plan::Phase;
use crate::faults::voters::node_id_to_index;
use crate::trace::EventSource;
use crate::world::World;
use crate::world::defects::SlowParts;
use crate::world::node::{Input, Outage};
use crate::world::queue::{MS, Nanos};
use quorate_raft::ReplicaKey;

impl World {
    /// Gives random nodes their defects, and returns for how long the quorum should run with them
    /// before its leader fails. Returns `None` if the run has no such defects or has them already.
    pub(crate) fn begin_slow_parts(&mut self) -> Option<Nanos> {
        let is_wanted = self.scenario.is_full_run() && !self.scenario.faults.is_empty();
        if !is_wanted || self.has_slow_parts {
            return None;
        }
        self.has_slow_parts = true;
        let rng = &mut self.rng.fork();
        let election_timeout = self.scenario.election_timeout_ms * MS;
        let per_mille = rng.pick(&[400, 700, 1000]);
        for node in 0..self.scenario.nodes() {
            if rng.chance(per_mille) {
                let mut parts = SlowParts::random(rng, election_timeout);
                if self.scenario.without_pre_vote.is_some() {
                    parts.flush_delay = 0;
                }
                self.set_slow_parts(node, parts);
            }
        }
        Some(rng.between(1, 4 * election_timeout))
    }

    /// Kills, hangs or stops the leader of a quorum with slow parts, or leaves it alone.
    pub(crate) fn fail_leader_among_slow_parts(&mut self) {
        let Some(leader) = self.leader().filter(|_| self.has_slow_parts) else {
            return;
        };
        assert_eq!(self.phase, Phase::Faults, "the quiet period begins later");
        let rng = &mut self.rng.fork();
        match rng.below(6) {
            0..3 => _ = self.begin_outage(leader, Outage::Dead, rng),
            3 => _ = self.begin_outage(leader, Outage::Hung, rng),
            4 => self.deliver_input(leader, Input::Shutdown),
            _ => {}
        }
    }

    pub(crate) fn end_slow_parts(&mut self) {
        if std::mem::take(&mut self.has_slow_parts) {
            self.trace
                .record_event(self.now, EventSource::World, "slow parts heal", 0, 0);
            (0..self.scenario.nodes())
                .for_each(|node| self.set_slow_parts(node, SlowParts::default()));
        }
    }

    pub(super) fn set_slow_parts(&mut self, node: usize, parts: SlowParts) {
        if parts != SlowParts::default() {
            let text = format_args!("stays slow: {parts:?}");
            self.trace.print_line(self.now, node, text);
        }
        self.nodes[node].slow_parts = parts;
        self.network.set_lasting_defect(node, parts.link);
    }

    /// Returns whether a quorum with slow parts has committed a client's batch that was in no log
    /// when the quiet period began. Newer batches may wait much longer, because the clients do not
    /// slow down for a slow disk.
    pub(crate) fn has_slow_quorum_committed(&self) -> bool {
        let entries = self.checkers.committed_log.log().entries().iter().rev();
        let mut new = entries.take_while(|entry| entry.base >= self.quiet_period_log_end);
        self.has_slow_parts && new.any(|entry| !entry.is_control)
    }

    /// Returns the extra time that the slow parts earn the quorum for its next commit.
    ///
    /// A leader with a bad link may keep its office, and all records then cross that link.
    pub(crate) fn time_allowed_for_slow_parts(&self) -> Nanos {
        let disk_use = self.nodes.iter().map(|node| node.disk.used_room()).max();
        let backlog_bytes = disk_use.unwrap_or(0);
        // The first commit of a new quorum can need every voter.
        let needs_all_voters = self.is_nothing_committed();
        let of_best_majority = |voters: &[ReplicaKey]| {
            let usable = voters.iter().filter(|key| self.is_voter_usable(key));
            let nodes = usable.map(|key| &self.nodes[node_id_to_index(key.id)]);
            let mut times = Vec::from_iter(nodes.map(|n| n.slow_parts.time_allowed(backlog_bytes)));
            times.sort_unstable();
            let needed = times.get(voters.len() / 2).filter(|_| !needs_all_voters);
            let needed = needed.or(times.last());
            needed.copied().unwrap_or(0)
        };
        let sets = self.possibly_effective_voter_sets();
        let sets = sets.iter().map(|set| &set.voters[..]);
        let of_voters = sets.map(of_best_majority).max();
        let of_voters =
            of_voters.unwrap_or_else(|| of_best_majority(&self.voter_sets.initial_voters));
        let of_leader = self.leader().map_or(0, |leader| {
            let link_and_process = SlowParts {
                flush_delay: 0,
                ..self.nodes[leader].slow_parts
            };
            link_and_process.time_allowed(backlog_bytes)
        });
        of_voters.max(of_leader)
    }
}
