//! The state of a run and its discrete-event loop.
//!
//! [`World`] owns the nodes, the network, the clients and the checkers. Each step advances
//! simulated time to the next queued [`Event`] or node deadline. Events put input into a node's
//! inbox. The node then runs one iteration of its event loop, whose output is reported to the
//! checkers and becomes new events. The run ends at the first violation, or when all nodes have
//! converged.
//!
//! Each start of a node begins a new *incarnation*. Events for a particular process carry its
//! incarnation number, and are dropped if the node has restarted since.
//!
//! The methods of `World` are grouped by subject:
//!
//! - `iteration.rs`: one iteration of a node's event loop
//! - `lifecycle.rs`: starts, crashes and disk replacement
//! - `messages.rs`: messages between nodes
//! - `disk_io.rs`: disk I/O
//! - `group_hold.rs`: the leader's hold of a write group
//! - `key_index.rs`: faults and checks of the saved key index
//! - `phases.rs`: the phases of a run and the final checks
//! - `clients.rs` and `faults.rs`: the workload and fault injection

pub(crate) mod clocks;
pub(crate) mod defects;
pub(crate) mod disk;
pub(crate) mod disk_io;
pub(crate) mod group_hold;
pub(crate) mod iteration;
pub(crate) mod key_index;
pub(crate) mod lifecycle;
pub(crate) mod messages;
pub(crate) mod network;
pub(crate) mod node;
pub(crate) mod phases;
pub(crate) mod queue;
pub(crate) mod service;
pub(crate) mod setup;
pub(crate) mod snapshots;
pub(crate) mod speed_message;
pub(crate) mod speed_probes;
pub(crate) mod voluntary_transfers;
pub(crate) mod voter_sets;

use crate::bootstrap;
use crate::checkers::expiry::Expiries;
use crate::checkers::{
    Acknowledged, Committed, Contents, DurableLog, History, Kept, Keys, Leaders, Leaderships, OpId,
    Reads, States, Violation, Votes,
};
use crate::clients::administrator::Permissions;
use crate::clients::change::OperatorChange;
use crate::clients::fleet::Fleet;
use crate::clients::key_clients::KeyClients;
use crate::clients::program::SimulatedApplication;
use crate::clients::workload::{
    Batches, IdempotentProducer, NonIdempotentProducer, Reader, SlowReaderScan,
};
use crate::faults::plan::{Phase, Planned};
use crate::mutant::needs_bootstrap_scenario;
use crate::rng::Rng;
use crate::scenario::{FirstCommand, Scenario};
use crate::stats::Stats;
use crate::trace::Trace;
use crate::world::clocks::Clocks;
use crate::world::network::{ExchangeId, Network};
use crate::world::node::{Input, Node, WriteGroupStep};
use crate::world::queue::{EventQueue, MS, Nanos, S};
use crate::world::setup::{NodeConfig, formatted_disk, initial_voters, node_index_to_id};
use crate::world::voluntary_transfers::VoluntaryTransfers;
use crate::world::voter_sets::VoterSets;
use quorate_raft::{Offset, ReplicaKey, RequestFailure, Role};
use std::collections::BTreeMap;

/// An event scheduled in simulated time.
pub(crate) enum Event {
    /// A request arrives.
    Request(ExchangeId),
    /// A response arrives.
    Answer(ExchangeId),
    /// A packet of a throttled response arrives. Holds the number of bytes outstanding before it.
    Packet(ExchangeId, u64),
    /// A request fails, and its sender is notified.
    Broken(ExchangeId, RequestFailure),
    /// A delayed input reaches a node's inbox.
    Arrives {
        node: usize,
        incarnation: Option<u64>,
        input: Input,
    },
    /// An in-flight write group performs its next I/O step.
    Group {
        node: usize,
        incarnation: u64,
        id: u64,
        step: WriteGroupStep,
    },
    /// A node's background thread executes its task, or reports the result if `is_done` is set.
    Background {
        node: usize,
        incarnation: u64,
        is_done: bool,
    },
    /// A node starts.
    Start(usize),
    /// A producer's send timer fires.
    Client(usize),
    /// The application on a random node issues state machine calls.
    Call,
    /// A state machine executes its queued work. Holds the node's index and incarnation.
    Apply(usize, u64),
    /// A reader's fetch timer fires.
    Reader(usize),
    /// A worker's timer fires.
    Worker(usize),
    /// The periodic check for timed-out client requests runs.
    Sweep,
    /// The stray process with this incarnation number is stopped.
    EndStray(u64),
    /// A node's full disk regains free space.
    FreeDiskSpace(usize),
    /// The operator takes the next step in replacing a node's lost disk.
    Operator(usize),
    /// The operator changes the voters.
    Voters,
    /// A planned fault fires.
    Fault(Planned),
    /// The next step of a fault.
    FollowUp(FaultFollowUp),
    /// Fault injection ends.
    Heal,
    /// The periodic check of the quorum's recovery runs.
    Watch,
}

/// A follow-up step of a multi-step fault. The `usize` fields are node indices.
#[derive(Clone, Debug)]
pub(crate) enum FaultFollowUp {
    /// A quiet period begins, in which transient faults pause until the quorum commits.
    QuietPeriod,
    /// The simulator checks whether the quorum has committed during the quiet period.
    Probe,
    /// The operator asks for a change.
    Change(OperatorChange),
    /// The process hangs.
    Hang(usize),
    /// The node crashes and misses a change of the cleanup policy.
    MissPolicy(usize),
    /// The node's disk is wiped and reformatted with the original command.
    Wipe(usize),
    /// The operator stops a wiped node that became a follower instead of forming its own quorum.
    EndSecondHistory,
    /// A downgraded node returns to the current release.
    NewRelease(usize),
    /// A node that stopped because its application is outdated restarts with the new version. Holds
    /// its index and incarnation.
    NewProgram(usize, u64),
    /// The wall clock is corrected.
    SetClock(usize),
}

/// All checkers.
pub(crate) struct Checkers {
    pub(crate) election_safety: Leaders,
    pub(crate) votes: Votes,
    pub(crate) log_matching: Contents,
    pub(crate) committed_log: Committed,
    pub(crate) acknowledgements: Acknowledged,
    pub(crate) linearizability: History,
    pub(crate) leader_step_down: Leaderships,
    pub(crate) key_values: States,
    pub(crate) stale_reads: Reads,
    pub(crate) retention_checker: Kept,
    pub(crate) conditional_writes: Keys,
    pub(crate) expiries: Expiries,
    /// The durability model of each node's log, by node index.
    pub(crate) durability_by_node: Vec<DurableLog>,
    /// The logs of lost and replaced disks. A voter's acknowledgements count until it is removed,
    /// because a disk loss is a failure that the quorum must tolerate.
    pub(crate) lost_disk_logs: BTreeMap<ReplicaKey, DurableLog>,
}

/// The complete state of a simulation run.
pub(crate) struct World {
    pub(crate) scenario: Scenario,
    /// The simulated application in a state machine run, where it replaces the Kafka clients.
    pub(crate) application: Option<SimulatedApplication>,
    pub(crate) now: Nanos,
    pub(crate) rng: Rng,
    pub(crate) event_queue: EventQueue<Event>,
    /// The time of each node's next iteration, or [`NEVER`]. Kept outside the event queue because
    /// most of these deadlines are postponed before they expire.
    pub(crate) node_wakeup_times: Vec<Nanos>,
    /// The nodes that must run an iteration at the current time.
    pub(crate) runnable_nodes: Vec<usize>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) network: Network,
    pub(crate) batch_generator: Batches,
    pub(crate) non_idempotent_producers: Vec<NonIdempotentProducer>,
    pub(crate) idempotent_producers: Vec<IdempotentProducer>,
    pub(crate) readers: Vec<Reader>,
    /// The slow reader's current pass through the log, once the log is compacted.
    pub(crate) slow_reader_scan: Option<SlowReaderScan>,
    /// The counter from which requests get unique numbers.
    pub(crate) last_request_id: u64,
    pub(crate) key_clients: KeyClients,
    pub(crate) fleet: Fleet,
    pub(crate) permissions: Permissions,
    pub(crate) consumer_group_member: crate::clients::member::GroupMember,
    /// The newest batch that a client knows to be committed.
    pub(crate) newest_acknowledged_batch: Option<OpId>,
    /// The node whose addition to the voter set will make the leader hang.
    pub(crate) hang_leader_on_adding_node: Option<usize>,
    /// Whether a wiped and reformatted node is running as a quorum of its own.
    pub(crate) has_split_brain_quorum: bool,
    /// When a node last found damage in its log.
    pub(crate) last_corruption_found_at: Option<Nanos>,
    /// The last time during recovery at which a voter change or a snapshot repair was in progress.
    pub(crate) last_voter_change_or_repair_at: Nanos,
    /// Whether fault injection ends for good after the current quiet period.
    pub(crate) is_last_fault_free_period: bool,
    /// Whether nodes have the defects that last through the final liveness check.
    pub(crate) has_slow_parts: bool,
    /// The most extra time that those defects have earned the quorum in the current quiet period.
    pub(crate) quiet_period_extension: Nanos,
    /// The end of the longest log when the current quiet period began.
    pub(crate) quiet_period_log_end: Offset,
    /// The time from which leader leases are reliable again after a fault that invalidated them.
    pub(crate) lease_checks_resume_at: Nanos,
    pub(crate) checkers: Checkers,
    pub(crate) voter_sets: VoterSets,
    pub(crate) voluntary_transfers: VoluntaryTransfers,
    pub(crate) phase: Phase,
    pub(crate) stats: Stats,
    /// The key index files that nodes have had at their earlier starts.
    pub(crate) saved_key_indexes: Vec<Vec<u8>>,
    pub(crate) trace: Trace,
}

/// The base limit on the events in a run, which detects a livelock. A normal run has a few million.
const EVENTS_MAX: u64 = 10_000_000;
/// The additional events allowed per second of requested duration. Three voters at full load use a
/// third of this.
const EVENTS_PER_S_MAX: u64 = 40_000;
/// The probability, per mille, that an input finds the node's event loop busy and is delayed.
const BUSY_EVENT_LOOP_PER_MILLE: u64 = 250;

/// A sentinel time that is never reached.
pub(crate) const NEVER: Nanos = Nanos::MAX;

impl World {
    pub(crate) fn new(
        scenario: Scenario,
        application: Option<SimulatedApplication>,
        tell: bool,
    ) -> Self {
        let mut rng = Rng::new(scenario.seed ^ 0x5176_0000);
        let mut nodes: Vec<Node> = (0..scenario.nodes())
            .map(|index| new_node(index, &scenario, &mut rng))
            .collect();
        let network = Network::new(rng.fork(), &scenario);
        // Reserve the last slot for a stray process.
        nodes.push(new_node(scenario.nodes(), &scenario, &mut rng.clone()));
        for node in &mut nodes {
            node.measures_speed = true;
        }
        let checkers = Checkers {
            election_safety: Leaders::default(),
            votes: Votes::default(),
            log_matching: Contents::default(),
            committed_log: Committed::default(),
            acknowledgements: Acknowledged::default(),
            linearizability: History::default(),
            leader_step_down: Leaderships::default(),
            key_values: States::default(),
            stale_reads: Reads::default(),
            retention_checker: Kept::default(),
            conditional_writes: Keys::default(),
            expiries: Expiries::new(scenario.clock_drift_max),
            lost_disk_logs: BTreeMap::new(),
            durability_by_node: (0..=scenario.nodes())
                .map(|index| DurableLog::new(node_index_to_id(index)))
                .collect(),
        };
        let mut world = Self {
            application,
            now: 0,
            event_queue: EventQueue::new(),
            node_wakeup_times: vec![NEVER; scenario.nodes() + 1],
            runnable_nodes: Vec::new(),
            nodes,
            network,
            batch_generator: Batches::new(rng.fork()),
            non_idempotent_producers: Vec::new(),
            idempotent_producers: Vec::new(),
            readers: Vec::new(),
            last_request_id: 0,
            consumer_group_member: Default::default(),
            key_clients: KeyClients::default(),
            fleet: Fleet::new(scenario.seed),
            permissions: Permissions::default(),
            slow_reader_scan: None,
            newest_acknowledged_batch: None,
            hang_leader_on_adding_node: None,
            last_voter_change_or_repair_at: 0,
            has_split_brain_quorum: false,
            last_corruption_found_at: None,
            is_last_fault_free_period: false,
            has_slow_parts: false,
            quiet_period_extension: 0,
            quiet_period_log_end: Offset(0),
            lease_checks_resume_at: 0,
            checkers,
            voter_sets: VoterSets::default(),
            voluntary_transfers: VoluntaryTransfers::default(),
            phase: Phase::Faults,
            stats: Stats {
                seeds: 1,
                ..Stats::default()
            },
            saved_key_indexes: Vec::new(),
            trace: Trace::new(tell),
            scenario,
            rng,
        };
        world.schedule_initial_events();
        world
    }

    fn schedule_initial_events(&mut self) {
        self.voter_sets.initial_voters = initial_voters(&self.scenario);
        self.voter_sets.has_voters_in_log = matches!(
            self.scenario.effective_format_mode(),
            FirstCommand::Standalone | FirstCommand::InitialControllers
        );
        for node in 0..self.scenario.nodes() {
            if self.scenario.misconfigured_sole_voter() != Some(node) {
                self.schedule_node_start(node, 0, 20 * MS);
            }
        }
        self.start_misconfigured_sole_voter();
        match self.application {
            Some(_) => self.event_queue.push(0, Event::Call),
            None => self.begin_workload(),
        }
        for planned in &self.scenario.faults {
            self.event_queue.push(planned.at, Event::Fault(*planned));
        }
        self.event_queue
            .push(self.scenario.faults_until, Event::Heal);
        if let Some(at) = self.scenario.voters_change_at() {
            self.event_queue.push(at, Event::Voters);
        }
    }

    /// Runs the simulation to completion, including the final checks.
    ///
    /// # Errors
    /// Returns the first violation.
    pub(crate) fn run(&mut self) -> Result<(), Violation> {
        if self.scenario.mutant.is_some_and(needs_bootstrap_scenario) {
            return bootstrap::run(&self.scenario, &mut self.stats, &mut self.trace);
        }
        self.start_workers();
        let events_max = EVENTS_MAX + self.scenario.ends_at / S * EVENTS_PER_S_MAX;
        while self.phase != Phase::Over && self.step()? {
            self.stats.events += 1;
            assert!(self.stats.events < events_max, "the run does not end");
            self.run_ready_nodes()?;
            self.inject_bootstrap_faults()?;
        }
        self.stats.simulated = self.now;
        self.check_final_logs()?;
        self.wipe_all_but_one()?;
        let has_faults = self.scenario.is_full_run() && !self.scenario.faults.is_empty();
        if has_faults && self.application.is_none() {
            bootstrap::run(&self.scenario, &mut self.stats, &mut self.trace)
        } else {
            Ok(())
        }
    }

    fn run_ready_nodes(&mut self) -> Result<(), Violation> {
        while let Some(node) = self.runnable_nodes.pop() {
            self.run_iteration(node)?;
        }
        Ok(())
    }

    /// Advances the simulation by `time`, calling `check` after each event.
    pub(crate) fn run_for(
        &mut self,
        time: Nanos,
        check: impl Fn(&Self) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        let end = self.now + time;
        while self.now < end && self.step()? {
            self.run_ready_nodes()?;
            check(self)?;
        }
        Ok(())
    }

    /// Advances time to the next event or node deadline and handles it. Returns false if nothing is
    /// scheduled.
    fn step(&mut self) -> Result<bool, Violation> {
        let wakeups = self.node_wakeup_times.iter().copied().enumerate();
        let next = wakeups.min_by_key(|(_, at)| *at);
        let (node, wakeup_at) = next.expect("there is a node");
        let at = self
            .event_queue
            .next_event_time()
            .map_or(wakeup_at, |at| at.min(wakeup_at));
        assert!(at >= self.now, "time went back from {} to {at}", self.now);
        if at == NEVER {
            return Ok(false);
        }
        self.now = at;
        if at == wakeup_at {
            self.node_wakeup_times[node] = NEVER;
            self.runnable_nodes.push(node);
        } else if let Some(event) = self.event_queue.pop() {
            self.handle_event(event)?;
        }
        Ok(true)
    }

    fn handle_event(&mut self, event: Event) -> Result<(), Violation> {
        match event {
            Event::Request(id) => self.on_request_arrives(id),
            Event::Answer(id) => self.on_response_arrives(id),
            Event::Packet(id, left) => self.deliver_throttled_packet(id, left),
            Event::Broken(id, failure) => self.on_connection_broken(id, failure),
            Event::Arrives {
                node,
                incarnation,
                input,
            } => {
                if incarnation.is_none_or(|incarnation| incarnation == self.nodes[node].incarnation)
                {
                    self.deliver_input(node, input);
                }
            }
            Event::Group {
                node,
                incarnation,
                id,
                step,
            } => return self.on_write_group_step(node, incarnation, id, step),
            Event::Background {
                node,
                incarnation,
                is_done,
            } => {
                return self.on_background_task_event(node, incarnation, is_done);
            }
            Event::Start(node) => return self.start_node(node),
            Event::Client(client) => self.on_client_timer(client),
            Event::Reader(reader) => self.on_reader_timer(reader),
            Event::Worker(worker) => self.on_worker_timer(worker),
            Event::Sweep => self.run_periodic_client_tasks(),
            Event::Call => return self.issue_application_calls(),
            Event::Apply(node, incarnation) => return self.run_state_machine(node, incarnation),
            Event::EndStray(incarnation) => self.stop_stray_if_same_incarnation(incarnation),
            Event::FreeDiskSpace(node) => self.nodes[node].disk.limit_room(None),
            Event::Operator(node) => return self.advance_disk_loss_recovery(node),
            Event::Voters => self.request_random_change(),
            Event::Fault(planned) => self.run_planned_fault(planned),
            Event::FollowUp(follow_up) => return self.run_fault_follow_up(follow_up),
            Event::Heal => self.end_faults(),
            Event::Watch => return self.check_recovery_progress(),
        }
        Ok(())
    }

    /// Puts an input into a node's inbox and schedules an iteration. Drops the input if the node is
    /// down.
    pub(crate) fn deliver_input(&mut self, node: usize, input: Input) {
        if let Some(running) = &mut self.nodes[node].running_state {
            running.inbox.push_back(input);
            if running.inbox.len() > 1 {
                // An iteration is already scheduled.
                return;
            }
            // Model a busy loop, which handles several inputs in one iteration.
            if self.rng.chance(BUSY_EVENT_LOOP_PER_MILLE) {
                let delay = self.scenario.turn.next(&mut self.rng);
                self.schedule_node_wakeup(node, self.now + delay);
            } else {
                self.runnable_nodes.push(node);
            }
        }
    }

    /// Schedules an iteration of a running node for no later than `at`.
    pub(crate) fn schedule_node_wakeup(&mut self, node: usize, at: Nanos) {
        if self.nodes[node].running_state.is_some() {
            self.node_wakeup_times[node] = self.node_wakeup_times[node].min(at);
        }
    }

    /// Suspends the lease checks for one fetch timeout. Used when a voter may elect a new leader
    /// early, for example because a restart or a clock jump made it lose track of its last contact
    /// with the leader.
    pub(crate) fn suspend_lease_checks(&mut self) {
        let lease = self.scenario.fetch_timeout_ms() * MS;
        self.lease_checks_resume_at = self.lease_checks_resume_at.max(self.now + lease);
    }

    /// Returns whether leader leases are currently guaranteed.
    ///
    /// They never are if a voter lacks pre-vote support, because it grants votes while still in
    /// contact with the leader, or if voters detect a silent leader before the fetch timeout.
    pub(crate) fn are_leases_reliable(&self) -> bool {
        self.now >= self.lease_checks_resume_at
            && self.scenario.without_pre_vote.is_none()
            && !self.scenario.has_fast_failure_detection()
    }

    /// Returns the index of the leader with the highest epoch, if any.
    pub(crate) fn leader(&self) -> Option<usize> {
        let leads = |node: &Node| {
            let raft = node.running_state.as_ref()?.member.replica.raft();
            (raft.role() == Role::Leader).then_some(raft.epoch())
        };
        let nodes = &self.nodes[..self.scenario.nodes()];
        let epochs = nodes.iter().map(leads).enumerate();
        let leaders = epochs.filter_map(|(node, epoch)| Some((epoch?, node)));
        leaders.max().map(|(_, node)| node)
    }
}

fn new_node(index: usize, scenario: &Scenario, rng: &mut Rng) -> Node {
    let node_config = NodeConfig::new(scenario, node_index_to_id(index), 0);
    let disk = formatted_disk(scenario, &node_config);
    Node::new(
        node_config,
        disk,
        Clocks::new(rng, scenario.clock_drift_max),
    )
}
