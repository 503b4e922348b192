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
use crate::clients::workload::Idempotent;
use crate::faults::plan::Phase;
use crate::scenario::{COMMITS_PER_S_MIN, LEADER_CHANGES_MIN};
use crate::trace::EventSource;
use crate::world::disk::cut_power;
use crate::world::node::{Loss, Node};
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::id_of;
use crate::world::{Event, World};
use quorate_raft::{Epoch, Role};
use quorate_storage::DerivedState;

/// The interval between progress checks after the last fault.
const WATCH_INTERVAL: Nanos = 20 * MS;
/// The maximum duration of a graceful shutdown and the following restart.
const RECOVERY_MAX: Nanos = 10 * S;
/// The number of election timeouts allowed for a leader to commit after the last fault, and again
/// for all nodes to catch up.
const RECOVERY_ELECTION_TIMEOUTS: u64 = 10;
/// The maximum time for which a leader holds an operator's request.
const CHANGE_MAX: Nanos = 10 * S;
/// The extra time allowed for a snapshot repair. A node scrubs a small snapshot every 25 s, and
/// retries a repair every 10 s.
const REPAIR_MAX: Nanos = 40 * S;
/// The maximum time by which a run is extended so that clients reach the required number of
/// commits.
const CALM_MAX: Nanos = 120 * S;

impl World {
    /// Starts the final quiet period, after which all faults heal. Postponed until the run has had
    /// enough leader changes.
    pub(crate) fn end_faults(&mut self) {
        let has_faults = !self.scenario.faults.is_empty() && self.scenario.ends_at > 0;
        if self.phase != Phase::Faults {
            self.queue.push(self.now + 100 * MS, Event::Heal);
            return;
        }
        if has_faults && self.stats.leader_changes <= LEADER_CHANGES_MIN {
            // Force another leader change.
            if let Some(leader) = self.leader() {
                let rng = &mut self.rng.fork();
                self.crash_and_restart(leader, rng);
            }
            let later = self.now + 4 * self.scenario.fetch_timeout_ms() * MS;
            self.queue.push(later, Event::Heal);
            return;
        }
        self.is_last_quiet_period = true;
        self.begin_quiet_period();
    }

    pub(crate) fn heal(&mut self) {
        self.trace
            .note(self.now, EventSource::World, "everything heals", 0, 0);
        self.phase = Phase::Recovering { since: self.now };
        (0..self.scenario.nodes()).for_each(|node| self.install_new_release(node));
        self.end_transient_faults();
        self.queue.push(self.now + WATCH_INTERVAL, Event::Watch);
    }

    pub(crate) fn watch(&mut self) -> Result<(), Violation> {
        self.reset_histories_of_observers();
        match self.phase {
            Phase::Recovering { since } => {
                let now = self.now;
                if self
                    .legitimate_nodes()
                    .iter()
                    .all(|node| is_up_or_awaiting_disk(node) && node.slow_io_ends_at <= now)
                {
                    let acknowledged = self.stats.acknowledged;
                    self.phase = Phase::Healed {
                        since: self.now,
                        acknowledged,
                    };
                } else if self.now > since + RECOVERY_MAX {
                    return Err(self.stuck(since, "not all nodes started again"));
                }
            }
            Phase::Healed {
                since,
                acknowledged,
            } => match self.epoch_of_leader() {
                // A leadership transfer requested earlier may take up to an election timeout.
                Some(_) if self.now <= since + self.scenario.election_timeout_ms * MS => {}
                Some(epoch)
                    if self.stats.acknowledged > acknowledged
                        && self.is_established()
                        && self.are_voters_settled()
                        && !self.has_damaged_snapshot()
                        && !self.legitimate_nodes().iter().any(waits_for_space) =>
                {
                    self.trace
                        .note(self.now, EventSource::World, "all is well", 0, 0);
                    self.phase = Phase::Calm {
                        since: self.now,
                        epoch,
                        is_preferred: self.is_preferred_leading(),
                    };
                }
                _ if self.stats.acknowledged == acknowledged => {
                    self.check_deadline(since, 0, "no batch of any client was committed")?;
                }
                _ if self.has_damaged_snapshot() => {
                    self.changed_at = self.now;
                    let what = "a damaged snapshot was not repaired";
                    self.check_deadline(since, REPAIR_MAX, what)?;
                }
                // Allow one step per node, including a leadership transfer.
                Some(_) if !self.are_voters_settled() => {
                    self.changed_at = self.now;
                    let steps = self.scenario.nodes() as u64;
                    let more = steps * self.progress_timeout() + CHANGE_MAX;
                    self.check_deadline(since, more, "a change of the voters did not end")?;
                }
                _ => {
                    let since = since.max(self.changed_at);
                    self.check_deadline(since, 0, "not all voters follow one leader")?;
                }
            },
            Phase::Calm {
                since,
                epoch,
                is_preferred: true,
            } if !self.is_preferred_waiting() && !self.has_just_found_damage() => {
                self.check_stable_phase(since, epoch)?
            }
            Phase::Calm { since, .. } => {
                let epoch = self.epoch_of_leader().unwrap_or_default();
                self.phase = Phase::Calm {
                    since,
                    epoch,
                    is_preferred: self.is_preferred_leading(),
                };
                self.check_stable_phase(since, self.newest_epoch())?;
            }
            Phase::Settling { since } => {
                if self.is_settled() {
                    self.phase = Phase::Over;
                } else {
                    self.check_deadline(since, 0, "not all nodes caught up")?;
                }
            }
            Phase::Faults | Phase::Quiet { .. } | Phase::Over => {}
        }
        self.queue.push(self.now + WATCH_INTERVAL, Event::Watch);
        Ok(())
    }

    /// Returns whether a node has recently detected corruption. A leader then transfers leadership,
    /// possibly long after the fault was injected.
    fn has_just_found_damage(&self) -> bool {
        (self.read_fault_at).is_some_and(|at| self.now < at + self.progress_timeout())
    }

    /// Checks that the epoch is stable, and stops the producers once the run is long enough and has
    /// enough commits.
    fn check_stable_phase(&mut self, since: Nanos, epoch: Epoch) -> Result<(), Violation> {
        let to = self.newest_epoch();
        if to > epoch {
            return Err(Violation::Restless { from: epoch, to });
        }
        let commits_wanted = COMMITS_PER_S_MIN * self.now / S;
        let is_short = self.now < self.scenario.ends_at;
        // Only a shortened run may end before conditional writes have been exercised. The exception
        // is a sole node with corruption, which cannot repair it and so cannot build its key index.
        let lacks_keys = self.program.is_none()
            && self.scenario.ends_at >= 60 * S
            && !matches!(self.legitimate_nodes(), [only] if only.is_damaged())
            && self.stats.conditions_failed.min(self.stats.conditions_met) == 0;
        let is_idle =
            self.scenario.ends_at > 0 && (self.stats.acknowledged < commits_wanted || lacks_keys);
        if is_short || is_idle {
            if self.now > since.max(self.scenario.ends_at) + CALM_MAX {
                return Err(self.stuck(since, "clients make too little progress"));
            }
            return Ok(());
        }
        if self
            .legitimate_nodes()
            .iter()
            .any(|node| node.loss != Loss::Nothing)
        {
            // A new directory is accepted only after the old one has been silent for this long.
            let silence = self.progress_timeout();
            return self.check_deadline(since, silence, "a lost disk could not be replaced");
        }
        self.stop_clients();
        self.phase = Phase::Settling { since: self.now };
        Ok(())
    }

    fn has_damaged_snapshot(&self) -> bool {
        self.legitimate_nodes()
            .iter()
            .any(Node::has_damaged_snapshot)
    }

    fn newest_epoch(&self) -> Epoch {
        let epochs = self.legitimate_nodes().iter().filter_map(epoch_of);
        epochs.max().unwrap_or_default()
    }

    /// Returns whether all voters follow the leader and no other voter is preferred as leader.
    fn is_preferred_leading(&self) -> bool {
        !self.is_preferred_waiting() && self.is_established()
    }

    /// Returns whether the preferred leader is a voter but another node leads. The preferred node
    /// may only just have become a voter.
    fn is_preferred_waiting(&self) -> bool {
        let voters = self.voters_of_leader();
        let preferred = self.scenario.preferred_voter();
        let preferred = preferred.filter(|id| voters.contains(id));
        let leader = self.leader().map(id_of);
        preferred
            .zip(leader)
            .is_some_and(|(preferred, leader)| preferred != leader)
    }

    /// Returns whether the leader has committed in its epoch and every voter has fetched from it.
    /// Until then, a voter that is unaware of the leader may start an election.
    fn is_established(&self) -> bool {
        let has_joined = |node: &Node| {
            let running = node.running.as_ref();
            node.loss != Loss::Nothing
                || running.is_some_and(|running| {
                    let raft = running.member.replica.raft();
                    let follows = raft.following().is_some_and(|leader| leader.has_fetched);
                    follows || raft.role() == Role::Leader && raft.high_watermark().is_some()
                })
        };
        let voters = self.voters_of_leader();
        let mut voters = self
            .legitimate_nodes()
            .iter()
            .filter(|node| voters.contains(&node.id));
        // A removed voter may have campaigned alone, and is ahead until the leader starts a newer
        // epoch.
        let is_newest = self.epoch_of_leader() == Some(self.newest_epoch());
        is_newest && voters.all(has_joined)
    }

    fn epoch_of_leader(&self) -> Option<Epoch> {
        epoch_of(&self.nodes[self.leader()?])
    }

    fn progress_timeout(&self) -> Nanos {
        RECOVERY_ELECTION_TIMEOUTS * self.scenario.election_timeout_ms * MS
    }

    /// Reports a liveness violation if the standard timeout plus `more` has elapsed after `since`.
    fn check_deadline(&self, since: Nanos, more: Nanos, what: &str) -> Result<(), Violation> {
        if self.now <= since + self.progress_timeout() + more {
            Ok(())
        } else {
            Err(self.stuck(since, what))
        }
    }

    pub(crate) fn stuck(&self, since: Nanos, what: &str) -> Violation {
        let waited_ms = self.now.saturating_sub(since) / MS;
        Violation::Stuck {
            waited_ms,
            what: format!("{what}; {}", self.describe_nodes()),
        }
    }

    pub(crate) fn describe_nodes(&self) -> String {
        let nodes: Vec<String> = self.legitimate_nodes().iter().map(describe).collect();
        nodes.join("; ")
    }

    /// Returns whether no writes are pending and all nodes have flushed and committed the whole
    /// log.
    fn is_settled(&self) -> bool {
        let end = self.checkers.committed.log().end();
        self.leader().is_some()
            && self.are_states_settled()
            && self.clients.iter().all(|client| client.in_flight.is_none())
            && self.idempotent.iter().all(Idempotent::is_idle)
            && self.legitimate_nodes().iter().all(|node| {
                let running = node.running.as_ref();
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
        let is_plain = self.program.is_none();
        if !is_plain {
            self.check_final_states()?;
        }
        let checkers = &mut self.checkers;
        checkers.states.follow(checkers.committed.log());
        checkers.keys.on_final(
            checkers.committed.log(),
            &checkers.states,
            checkers.retention_checker.removable(),
        )?;
        for node in 0..self.scenario.nodes() {
            let running = self.nodes[node].running.as_ref();
            let producers =
                running.and_then(|running| running.member.replica.derived_state().cloned());
            self.stop(node);
            cut_power(&self.nodes[node].disk, &mut self.rng);
            let nothing = LogCopy::default();
            let committed = self.checkers.committed.log();
            match self.nodes[node].start(self.now, &self.scenario, 0, nothing, committed) {
                Ok(found) => {
                    if is_plain {
                        self.check_final_state(node)?;
                    }
                    self.check_producers(node, producers.as_ref())?;
                    self.checkers.committed.on_final(id_of(node), &found.log)?;
                    self.checkers.logs[node].on_recovered(found.log)?;
                }
                Err(error) => return Err(error.into_violation(id_of(node))),
            }
        }
        let log = self.checkers.committed.log();
        if is_plain {
            self.checkers.acknowledged.on_final(log)?;
        }
        self.checkers.history.on_final(log)
    }

    /// Checks that the producer state and group offsets that a replica maintained while running,
    /// including across truncations, equal those rebuilt by recovery.
    fn check_producers(&self, node: usize, known: Option<&DerivedState>) -> Result<(), Violation> {
        let running = self.nodes[node].running.as_ref();
        let found = running.and_then(|running| running.member.replica.derived_state());
        let groups = self
            .checkers
            .states
            .groups_of(self.checkers.committed.log());
        match (known, found) {
            (Some(known), Some(found)) if known.is_same(found) && known.group_offsets == groups => {
                Ok(())
            }
            _ => Err(Violation::ProducersDiffer { node: id_of(node) }),
        }
    }
}

/// Returns whether a node is either up or waiting for a replacement disk.
fn is_up_or_awaiting_disk(node: &Node) -> bool {
    node.is_up() || node.loss == Loss::Disk
}

/// Returns whether a node's log writer is still waiting for free disk space.
fn waits_for_space(node: &Node) -> bool {
    let running = node.running.as_ref();
    running.is_some_and(|running| running.writer.waits_for_room())
}

fn epoch_of(node: &Node) -> Option<Epoch> {
    let running = node.running.as_ref();
    running.map(|running| running.member.replica.raft().epoch())
}

fn describe(node: &Node) -> String {
    if let Some(outage) = node.outage {
        return format!("{} is {outage:?}", node.id);
    }
    let Some(running) = &node.running else {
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
