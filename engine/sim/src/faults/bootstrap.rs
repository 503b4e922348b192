//! Faults that target the bootstrap of `quorate start`: crashes during it, and disk losses before
//! and after it.
//!
//! These faults are separate from the fault plan for two reasons. Bootstrap takes only a few
//! milliseconds, so planned faults would rarely hit it. And no planned fault destroys a majority of
//! the disks, because no quorum could continue after that.

use crate::checkers::Violation;
use crate::faults::plan::{Fault, Phase};
use crate::scenario::FirstCommand;
use crate::world::World;
use crate::world::node::DiskLossState;
use crate::world::queue::MS;
use crate::world::setup::node_index_to_id;
use quorate_raft::Role;

/// The maximum number of extra faults injected during bootstrap.
const BOOTSTRAP_FAULTS_MAX: u64 = 6;

impl World {
    fn is_bootstrapping(&self) -> bool {
        self.scenario.effective_format_mode() == FirstCommand::Start
            && !self.voter_sets.has_voters_in_log
    }

    /// Returns whether `fault` must be postponed until bootstrap completes. Many faults need a
    /// working quorum, or last until the other nodes have committed.
    pub(crate) fn must_fault_wait_for_bootstrap(&self, fault: Fault) -> bool {
        use Fault::{
            BreakConnections, Crash, CrashAll, CrashInDiskOperation, CutLink, Pause, Split,
        };
        let passes = [
            Crash,
            CrashAll,
            CrashInDiskOperation,
            BreakConnections,
            CutLink,
            Pause,
            Split,
        ];
        self.is_bootstrapping() && !passes.contains(&fault)
    }

    /// Randomly injects faults during bootstrap. Called after every event.
    ///
    /// Nodes crash between the first candidacy and the commit of the voter set. One node may lose
    /// its disk, but only before any vote has been cast.
    pub(crate) fn inject_bootstrap_faults(&mut self) -> Result<(), Violation> {
        let is_due = self.is_bootstrapping()
            && self.phase == Phase::Faults
            && !self.scenario.faults.is_empty()
            && self.stats.founding_faults < BOOTSTRAP_FAULTS_MAX;
        if !is_due {
            return Ok(());
        }
        let node = self.rng.index(self.scenario.voters);
        let rng = &mut self.rng.fork();
        let is_voting = (0..self.scenario.voters)
            .any(|node| matches!(self.node_role(node), Some(Role::Candidate | Role::Leader)));
        if is_voting && rng.chance(30) {
            self.stats.founding_faults += 1;
            let all = rng.chance(300);
            for other in (0..self.scenario.voters).filter(|other| all || *other == node) {
                self.crash_and_restart(other, rng);
            }
        } else if self.stats.founding_faults == 0 && self.is_before_first_vote() && rng.chance(1) {
            self.stats.founding_faults += 1;
            self.restart_with_empty_disk(node)?;
        }
        Ok(())
    }

    /// Returns whether all voters that knew about the first commit are down. The others cannot
    /// distinguish this from an unfinished bootstrap, so their leader is right to wait for all
    /// voters.
    pub(crate) fn are_first_commit_witnesses_down(&self) -> bool {
        let voters = &self.nodes[..self.scenario.voters];
        let sound = voters.iter().filter(|node| node.outage.is_none());
        let mut running = sound.filter_map(|node| node.running_state.as_ref());
        self.voter_sets.has_voters_in_log
            && self.leader().is_some()
            && voters.iter().any(|node| node.outage.is_some())
            && running.all(|running| {
                let raft = running.member.replica.raft();
                raft.is_bootstrapping() && raft.high_watermark().is_none()
            })
    }

    fn node_role(&self, node: usize) -> Option<Role> {
        let running = self.nodes[node].running_state.as_ref()?;
        Some(running.member.replica.raft().role())
    }

    fn is_before_first_vote(&self) -> bool {
        self.nodes_without_stray_process().iter().all(|node| {
            let running = node.running_state.as_ref();
            running.is_some_and(|running| running.member.replica.raft().epoch().0 == 0)
        })
    }

    /// Restarts a node immediately on an empty disk, without the operator's replacement procedure.
    fn restart_with_empty_disk(&mut self, node: usize) -> Result<(), Violation> {
        self.destroy_disk(node);
        self.replace_disk(node)?;
        self.nodes[node].disk_loss_state = DiskLossState::Nothing;
        Ok(())
    }

    /// Wipes all initial voters but one at the end of a `quorate start` run, and checks that no
    /// wiped node leads without the log. The other nodes stay down at first, and start later.
    pub(crate) fn wipe_all_but_one(&mut self) -> Result<(), Violation> {
        let voters = self.scenario.voters;
        let nodes = self.scenario.nodes();
        if self.scenario.effective_format_mode() != FirstCommand::Start || voters < 2 {
            return Ok(());
        }
        (0..nodes).for_each(|node| self.stop_node(node));
        let survivor = self.rng.index(voters);
        let is_emptied = move |node: &usize| *node < voters && *node != survivor;
        for node in (0..nodes).filter(is_emptied) {
            self.restart_with_empty_disk(node)?;
            // With a majority of the disks lost, the node cannot know which epochs it has voted in.
            self.checkers
                .votes
                .on_directory_reused(node_index_to_id(node));
        }
        self.stats.majorities_emptied += 1;
        // If later voters still form a majority, a wiped node may catch up and regain its vote.
        let committed_end = self.checkers.committed_log.log().end();
        let check = |world: &Self| {
            let leads_without_log = |node: &usize| {
                world.nodes[*node]
                    .running_state
                    .as_ref()
                    .is_some_and(|running| {
                        let raft = running.member.replica.raft();
                        raft.role() == Role::Leader && raft.log_end_offset() <= committed_end
                    })
            };
            match (0..nodes).filter(is_emptied).find(leads_without_log) {
                Some(node) => Err(Violation::SecondQuorum {
                    node: node_index_to_id(node),
                }),
                None => Ok(()),
            }
        };
        let time = 5 * self.scenario.fetch_timeout_ms() * MS;
        self.run_for(time, check)?;
        for node in 0..nodes {
            self.start_node(node)?;
        }
        self.run_for(time, check)
    }
}
