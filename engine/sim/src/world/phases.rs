//! Advances a run through its phases and enforces their liveness deadlines.
//!
//! ```text
//! Faults <--> Quiet --> Recovering --> Healed --> Calm --> Settling --> Over
//! ```
//!
//! After the last quiet period, all nodes must restart, a leader must commit and stay in office,
//! and all nodes must converge on the same log. A missed deadline is a liveness violation. Finally
//! every node is power-cycled, and its recovered log is compared with the committed log.

use crate::checkers::{LogCopy, Violation};
use crate::clients::worker_steps::LAST_EXPIRY_DURATION_MAX;
use crate::clients::workload::IdempotentProducer;
use crate::faults::plan::Phase;
use crate::scenario::{COMMITS_PER_S_MIN, LEADER_CHANGES_MIN};
use crate::trace::EventSource;
use crate::world::disk::cut_power;
use crate::world::node::{DiskLossState, Node};
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::node_index_to_id;
use crate::world::{Event, World};
use quorate_raft::{Epoch, Role};
use quorate_storage::DerivedState;

/// The interval between progress checks after the last fault.
const PROGRESS_CHECK_INTERVAL: Nanos = 20 * MS;
/// The maximum duration of a graceful shutdown and the following restart.
const RESTART_DURATION_MAX: Nanos = 10 * S;
/// The number of election timeouts allowed for a leader to commit after the last fault, and again
/// for all nodes to catch up.
const ELECTION_TIMEOUTS_TO_RECOVER_MAX: u64 = 10;
/// The maximum time for which a leader holds an operator's request.
const OPERATOR_REQUEST_DURATION_MAX: Nanos = 10 * S;
/// The extra time allowed for a snapshot repair. A node scrubs a small snapshot every 25 s, and
/// retries a repair every 10 s.
const SNAPSHOT_REPAIR_DURATION_MAX: Nanos = 40 * S;
/// The maximum time by which a run is extended so that clients reach the required number of
/// commits.
const RUN_EXTENSION_MAX: Nanos = 120 * S;

impl World {
    /// Starts the final quiet period, after which all faults heal. Postponed until the run has had
    /// enough leader changes.
    pub(crate) fn end_faults(&mut self) {
        let has_faults = !self.scenario.faults.is_empty() && self.scenario.ends_at > 0;
        if self.phase != Phase::Faults {
            self.event_queue.push(self.now + 100 * MS, Event::Heal);
            return;
        }
        if has_faults && self.stats.leader_changes <= LEADER_CHANGES_MIN {
            // Force another leader change.
            if let Some(leader) = self.leader() {
                let rng = &mut self.rng.fork();
                self.crash_and_restart(leader, rng);
            }
            let later = self.now + 4 * self.scenario.fetch_timeout_ms() * MS;
            self.event_queue.push(later, Event::Heal);
            return;
        }
        if let Some(duration) = self.begin_slow_parts() {
            self.event_queue.push(self.now + duration, Event::Heal);
            return;
        }
        self.fail_leader_among_slow_parts();
        self.is_last_fault_free_period = true;
        self.begin_fault_free_period();
    }

    pub(crate) fn heal_all_faults(&mut self) {
        self.trace
            .record_event(self.now, EventSource::World, "everything heals", 0, 0);
        self.phase = Phase::Recovering { since: self.now };
        (0..self.scenario.nodes()).for_each(|node| self.install_new_release(node));
        self.end_slow_parts();
        self.end_transient_faults();
        self.event_queue
            .push(self.now + PROGRESS_CHECK_INTERVAL, Event::Watch);
    }

    pub(crate) fn check_recovery_progress(&mut self) -> Result<(), Violation> {
        self.check_dead_keys_expire()?;
        match self.phase {
            Phase::Recovering { since } => {
                let now = self.now;
                if self
                    .nodes_without_stray_process()
                    .iter()
                    .all(|node| is_up_or_awaiting_disk(node) && node.slow_io_ends_at <= now)
                {
                    let acknowledged = self.stats.acknowledged;
                    self.phase = Phase::Healed {
                        since: self.now,
                        acknowledged,
                    };
                } else if self.now > since.max(self.slow_io_ends_at()) + RESTART_DURATION_MAX {
                    return Err(self.liveness_violation(since, "not all nodes started again"));
                }
            }
            Phase::Healed {
                since,
                acknowledged,
            } => match self.leader_epoch() {
                // A leadership transfer requested earlier may take up to an election timeout.
                Some(_) if self.now <= since + self.scenario.election_timeout_ms * MS => {}
                Some(epoch)
                    if self.stats.acknowledged > acknowledged
                        && self.is_leader_established()
                        && self.is_voter_set_stable()
                        && !self.has_damaged_snapshot()
                        && !self
                            .nodes_without_stray_process()
                            .iter()
                            .any(is_waiting_for_disk_space) =>
                {
                    self.trace
                        .record_event(self.now, EventSource::World, "all is well", 0, 0);
                    self.phase = Phase::Calm {
                        since: self.now,
                        epoch,
                        is_preferred: self.has_preferred_leader(),
                    };
                }
                _ if self.stats.acknowledged == acknowledged => {
                    self.check_liveness_deadline(since, 0, "no batch of any client was committed")?;
                }
                _ if self.has_damaged_snapshot() => {
                    self.last_voter_change_or_repair_at = self.now;
                    let what = "a damaged snapshot was not repaired";
                    self.check_liveness_deadline(since, SNAPSHOT_REPAIR_DURATION_MAX, what)?;
                }
                // Allow one step per node, including a leadership transfer.
                Some(_) if !self.is_voter_set_stable() => {
                    self.last_voter_change_or_repair_at = self.now;
                    let steps = self.scenario.nodes() as u64;
                    let more = steps * self.progress_timeout() + OPERATOR_REQUEST_DURATION_MAX;
                    self.check_liveness_deadline(
                        since,
                        more,
                        "a change of the voters did not end",
                    )?;
                }
                _ => {
                    let since = since.max(self.last_voter_change_or_repair_at);
                    self.check_liveness_deadline(since, 0, "not all voters follow one leader")?;
                }
            },
            Phase::Calm {
                since,
                epoch,
                is_preferred: true,
            } if !self.is_priority_transfer_pending() && !self.has_recently_found_corruption() => {
                self.check_epoch_stays_stable(since, epoch)?
            }
            Phase::Calm { since, .. } => {
                let epoch = self.leader_epoch().unwrap_or_default();
                self.phase = Phase::Calm {
                    since,
                    epoch,
                    is_preferred: self.has_preferred_leader(),
                };
                self.check_epoch_stays_stable(since, self.newest_epoch())?;
            }
            Phase::Settling { since } => {
                if self.has_expiring_keys() {
                    let what = "not all keys expired";
                    self.check_liveness_deadline(since, LAST_EXPIRY_DURATION_MAX, what)?;
                    self.fleet.had_expiring_keys_at = self.now;
                } else if self.are_all_nodes_caught_up() {
                    self.phase = Phase::Over;
                } else {
                    let since = since.max(self.fleet.had_expiring_keys_at);
                    self.check_liveness_deadline(since, 0, "not all nodes caught up")?;
                }
            }
            Phase::Faults | Phase::Quiet { .. } | Phase::Over => {}
        }
        self.event_queue
            .push(self.now + PROGRESS_CHECK_INTERVAL, Event::Watch);
        Ok(())
    }

    fn slow_io_ends_at(&self) -> Nanos {
        let ends = self.nodes.iter().map(|node| node.slow_io_ends_at);
        ends.max().unwrap_or(0)
    }

    /// Returns whether a node has recently detected corruption. A leader then transfers leadership,
    /// possibly long after the fault was injected.
    fn has_recently_found_corruption(&self) -> bool {
        (self.last_corruption_found_at).is_some_and(|at| self.now < at + self.progress_timeout())
    }

    /// Checks that the epoch is stable, and stops the producers once the run is long enough and has
    /// enough commits.
    fn check_epoch_stays_stable(&mut self, since: Nanos, epoch: Epoch) -> Result<(), Violation> {
        let to = self.newest_epoch();
        if to > epoch {
            return Err(Violation::Restless { from: epoch, to });
        }
        let commits_wanted = COMMITS_PER_S_MIN * self.now / S;
        let is_short = self.now < self.scenario.ends_at;
        // Only a shortened run may end before conditional writes have been exercised. The exception
        // is a sole node with corruption, which cannot repair it and so cannot build its key index.
        let lacks_keys = self.application.is_none()
            && self.scenario.ends_at >= 60 * S
            && !matches!(self.nodes_without_stray_process(), [only] if only.is_damaged())
            && self.stats.conditions_failed.min(self.stats.conditions_met) == 0;
        let is_idle =
            self.scenario.ends_at > 0 && (self.stats.acknowledged < commits_wanted || lacks_keys);
        if is_short || is_idle {
            if self.now > since.max(self.scenario.ends_at) + RUN_EXTENSION_MAX {
                return Err(self.liveness_violation(since, "clients make too little progress"));
            }
            return Ok(());
        }
        if self
            .nodes_without_stray_process()
            .iter()
            .any(|node| node.disk_loss_state != DiskLossState::Nothing)
        {
            // A leader accepts a new directory only after the old one has been silent for a while.
            // Each leader waits again, and priorities can make each voter lead in turn.
            let silence = self.scenario.nodes() as u64 * self.progress_timeout();
            return self.check_liveness_deadline(
                since,
                silence,
                "a lost disk could not be replaced",
            );
        }
        self.stop_clients();
        self.phase = Phase::Settling { since: self.now };
        Ok(())
    }

    fn has_damaged_snapshot(&self) -> bool {
        self.nodes_without_stray_process()
            .iter()
            .any(Node::has_damaged_snapshot)
    }

    fn newest_epoch(&self) -> Epoch {
        let epochs = self
            .nodes_without_stray_process()
            .iter()
            .filter_map(node_epoch);
        epochs.max().unwrap_or_default()
    }

    /// Returns whether all voters follow the leader and no other voter is preferred as leader.
    fn has_preferred_leader(&self) -> bool {
        !self.is_priority_transfer_pending() && self.is_leader_established()
    }

    /// Returns whether the preferred leader is a voter but another node leads, or a last resort
    /// leads other voters. The preferred node may only just have become a voter.
    fn is_priority_transfer_pending(&self) -> bool {
        let voters = self.leader_voter_ids();
        let preferred = self.scenario.preferred_leader();
        let preferred = preferred.filter(|id| voters.contains(id));
        let leader = self.leader().map(node_index_to_id);
        leader.is_some_and(|leader| {
            preferred.is_some_and(|preferred| preferred != leader)
                || self.scenario.is_last_resort(leader) && voters.len() > 1
        })
    }

    /// Returns whether the leader has committed in its epoch and every voter has fetched from it.
    /// Until then, a voter that is unaware of the leader may start an election.
    fn is_leader_established(&self) -> bool {
        let has_joined = |node: &Node| {
            let running = node.running_state.as_ref();
            node.disk_loss_state != DiskLossState::Nothing
                || running.is_some_and(|running| {
                    let raft = running.member.replica.raft();
                    let follows = raft.following().is_some_and(|leader| leader.has_fetched);
                    follows || raft.role() == Role::Leader && raft.high_watermark().is_some()
                })
        };
        let voters = self.leader_voter_ids();
        let mut voters = self
            .nodes_without_stray_process()
            .iter()
            .filter(|node| voters.contains(&node.id));
        // A removed voter may have campaigned alone, and is ahead until the leader starts a newer
        // epoch.
        let is_newest = self.leader_epoch() == Some(self.newest_epoch());
        is_newest && voters.all(has_joined)
    }

    fn leader_epoch(&self) -> Option<Epoch> {
        node_epoch(&self.nodes[self.leader()?])
    }

    fn progress_timeout(&self) -> Nanos {
        ELECTION_TIMEOUTS_TO_RECOVER_MAX * self.scenario.election_timeout_ms * MS
    }

    /// Reports a liveness violation if the standard timeout plus `more` has elapsed after `since`.
    fn check_liveness_deadline(
        &self,
        since: Nanos,
        more: Nanos,
        what: &str,
    ) -> Result<(), Violation> {
        if self.now <= since + self.progress_timeout() + more {
            Ok(())
        } else {
            Err(self.liveness_violation(since, what))
        }
    }

    pub(crate) fn liveness_violation(&self, since: Nanos, what: &str) -> Violation {
        let waited_ms = self.now.saturating_sub(since) / MS;
        Violation::Stuck {
            waited_ms,
            what: format!("{what}; {}", self.describe_nodes()),
        }
    }

    pub(crate) fn describe_nodes(&self) -> String {
        let nodes: Vec<String> = self
            .nodes_without_stray_process()
            .iter()
            .map(describe_node)
            .collect();
        nodes.join("; ")
    }

    /// Returns whether no writes are pending and all nodes have flushed and committed the whole
    /// log.
    fn are_all_nodes_caught_up(&self) -> bool {
        let end = self.checkers.committed_log.log().end();
        self.leader().is_some()
            && self.are_state_machines_caught_up()
            && self
                .non_idempotent_producers
                .iter()
                .all(|client| client.in_flight.is_none())
            && self
                .idempotent_producers
                .iter()
                .all(IdempotentProducer::is_idle)
            && self.nodes_without_stray_process().iter().all(|node| {
                let running = node.running_state.as_ref();
                running.is_some_and(|running| {
                    let raft = running.member.replica.raft();
                    running.member.replica.derived_state().is_some()
                        && raft.log_end_offset() == end
                        && raft.flushed_offset() == end
                        && raft.high_watermark() == Some(end)
                })
            })
    }

    /// Runs the final checks, which power-cycle every node and compare its recovered state with the
    /// committed log.
    pub(crate) fn check_final_logs(&mut self) -> Result<(), Violation> {
        let is_plain = self.application.is_none();
        if !is_plain {
            self.check_final_state_machines()?;
        }
        let checkers = &mut self.checkers;
        checkers.key_values.follow(checkers.committed_log.log());
        checkers.conditional_writes.on_final(
            checkers.committed_log.log(),
            &checkers.key_values,
            checkers.retention_checker.removable(),
        )?;
        for node in 0..self.scenario.nodes() {
            let running = self.nodes[node].running_state.as_ref();
            let producers =
                running.and_then(|running| running.member.replica.derived_state().cloned());
            self.stop_node(node);
            cut_power(&self.nodes[node].disk, &mut self.rng);
            let nothing = LogCopy::default();
            let committed = self.checkers.committed_log.log();
            match self.nodes[node].start(self.now, &self.scenario, 0, nothing, committed) {
                Ok(found) => {
                    if is_plain {
                        self.check_final_state(node)?;
                    }
                    self.check_recovered_producer_state(node, producers.as_ref())?;
                    self.checkers
                        .committed_log
                        .on_final(node_index_to_id(node), &found.log)?;
                    self.checkers.durability_by_node[node].on_recovered(found.log)?;
                }
                Err(error) => return Err(error.into_violation(node_index_to_id(node))),
            }
        }
        let log = self.checkers.committed_log.log();
        if is_plain {
            self.checkers.acknowledgements.on_final(log)?;
        }
        self.checkers.linearizability.on_final(log)
    }

    /// Checks that the producer state and group offsets that a replica maintained while running,
    /// including across truncations, equal those rebuilt by recovery.
    fn check_recovered_producer_state(
        &self,
        node: usize,
        known: Option<&DerivedState>,
    ) -> Result<(), Violation> {
        let running = self.nodes[node].running_state.as_ref();
        let found = running.and_then(|running| running.member.replica.derived_state());
        let groups = self
            .checkers
            .key_values
            .groups_of(self.checkers.committed_log.log());
        match (known, found) {
            (Some(known), Some(found)) if known.is_same(found) && known.group_offsets == groups => {
                Ok(())
            }
            _ => Err(Violation::ProducersDiffer {
                node: node_index_to_id(node),
            }),
        }
    }
}

/// Returns whether a node is either up or waiting for a replacement disk.
fn is_up_or_awaiting_disk(node: &Node) -> bool {
    node.is_up() || node.disk_loss_state == DiskLossState::Disk
}

/// Returns whether a node's log writer is still waiting for free disk space.
fn is_waiting_for_disk_space(node: &Node) -> bool {
    let running = node.running_state.as_ref();
    running.is_some_and(|running| running.log_writer.waits_for_room())
}

fn node_epoch(node: &Node) -> Option<Epoch> {
    let running = node.running_state.as_ref();
    running.map(|running| running.member.replica.raft().epoch())
}

fn describe_node(node: &Node) -> String {
    if let Some(outage) = node.outage {
        return format!("{} is {outage:?}", node.id);
    }
    let Some(running) = &node.running_state else {
        return format!("{} is down", node.id);
    };
    let raft = running.member.replica.raft();
    let role = raft.role();
    let epoch = raft.epoch();
    let end = raft.log_end_offset();
    let flushed = raft.flushed_offset();
    let known = raft.high_watermark().map_or(-1, |offset| offset.0);
    let voters = raft.voters().voters().iter();
    let voters: Vec<String> = voters.map(|voter| voter.key.id.to_string()).collect();
    format!(
        "{} {role:?} in epoch {epoch}, end {end}, flushed {flushed}, committed {known}, voters {}",
        node.id,
        voters.join(" ")
    )
}
