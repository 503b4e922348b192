//! Everything there is in a run, and its clock: takes the next event, lets it happen, and stops
//! when a promise is broken or the run is over.
//!
//! What nodes do in their turns is `turn.rs`, how they start and end `lives.rs`, what they say to
//! each other `messages.rs`, what their disks do `disk_io.rs`, what clients do `clients.rs`, what
//! goes wrong `faults.rs`, and what has to become of it in the end `phases.rs`.

pub(crate) mod clocks;
pub(crate) mod disk;
pub(crate) mod disk_io;
pub(crate) mod lives;
pub(crate) mod messages;
pub(crate) mod network;
pub(crate) mod node;
pub(crate) mod phases;
pub(crate) mod queue;
pub(crate) mod service;
pub(crate) mod setup;
pub(crate) mod snapshots;
pub(crate) mod turn;
pub(crate) mod voter_sets;

use crate::beginnings;
use crate::checkers::{
    Acknowledged, Committed, Contents, DurableLog, History, Kept, Keys, Leaders, Leaderships, OpId,
    Reads, States, Violation, Votes,
};
use crate::clients::administrator::Rights;
use crate::clients::change::Change;
use crate::clients::key_clients::KeyClients;
use crate::clients::program::Program;
use crate::clients::workload::{Batches, Client, Idempotent, Pass, Reader};
use crate::faults::plan::{Phase, Planned};
use crate::mutant::Mutant;
use crate::rng::Rng;
use crate::scenario::{FirstCommand, Scenario};
use crate::stats::Stats;
use crate::trace::Trace;
use crate::world::clocks::Clocks;
use crate::world::network::{ExchangeId, Network};
use crate::world::node::{GroupStep, Input, Node};
use crate::world::queue::{MS, Nanos, Queue, S};
use crate::world::setup::{Claim, first_voters, formatted_disk, id_of};
use crate::world::voter_sets::VoterSets;
use quorate_raft::{ReplicaKey, RequestFailure, Role};
use std::collections::BTreeMap;

/// Something that happens at a time.
pub(crate) enum Event {
    /// A request arrives.
    Request(ExchangeId),
    /// A response arrives.
    Answer(ExchangeId),
    /// A part of a response arrives, and so many bytes of it are still to come.
    Packet(ExchangeId, u64),
    /// Whoever asked learns that no response will come.
    Broken(ExchangeId, RequestFailure),
    /// Something of a client, or of a broken connection, arrives.
    Arrives {
        node: usize,
        life: Option<u64>,
        input: Input,
    },
    /// The group on its way to the disk goes on.
    Group {
        node: usize,
        life: u64,
        step: GroupStep,
    },
    /// The background thread carries its task out, or reports it.
    Background {
        node: usize,
        life: u64,
        is_done: bool,
    },
    /// A node starts.
    Start(usize),
    /// A client's timer.
    Client(usize),
    /// A program makes calls.
    Call,
    /// The state of this node takes its orders, in this life.
    Apply(usize, u64),
    /// A reader's timer.
    Reader(usize),
    /// Somebody looks for clients that wait for ever.
    Sweep,
    /// The stray of this life is stopped.
    EndStray(u64),
    /// A full disk has room again.
    MakeRoom(usize),
    /// The operator looks at a node that lost its disk.
    Operator(usize),
    /// The operator changes the voters.
    Voters,
    /// Something goes wrong.
    Fault(Planned),
    /// The next step of a fault.
    Sequel(Sequel),
    /// Nothing goes wrong any more.
    Heal,
    /// Looks whether the quorum got on since.
    Watch,
}

/// A later step of a fault. Numbers are nodes.
#[derive(Clone, Debug)]
pub(crate) enum Sequel {
    /// A lull begins.
    Lull,
    /// Looks whether the quorum has committed in the lull.
    Probe,
    /// The operator asks for a change.
    Change(Change),
    /// The process hangs.
    Hang(usize),
    /// The node stops, and misses a change of the policy.
    MissPolicy(usize),
    /// Somebody empties the disk and runs the first command again.
    Wipe(usize),
    /// The operator stops a node that was formatted again and has begun no history.
    EndSecondHistory,
    /// The node gets the current release again.
    NewRelease(usize),
    /// The node has stopped in this life, because the log needs the new version of its state.
    NewProgram(usize, u64),
    /// The wall clock is corrected.
    SetClock(usize),
}

/// All checkers.
pub(crate) struct Checkers {
    pub(crate) leaders: Leaders,
    pub(crate) votes: Votes,
    pub(crate) contents: Contents,
    pub(crate) committed: Committed,
    pub(crate) acknowledged: Acknowledged,
    pub(crate) history: History,
    pub(crate) leaderships: Leaderships,
    pub(crate) states: States,
    pub(crate) reads: Reads,
    pub(crate) kept: Kept,
    pub(crate) keys: Keys,
    /// By node.
    pub(crate) logs: Vec<DurableLog>,
    /// Of disks that were lost and replaced. What a voter had acknowledged counts until it is
    /// removed: its loss is one of the failures that the quorum survives.
    pub(crate) lost: BTreeMap<ReplicaKey, DurableLog>,
}

/// A run under way.
pub(crate) struct World {
    pub(crate) scenario: Scenario,
    /// It takes the place of Kafka's clients.
    pub(crate) program: Option<Program>,
    pub(crate) now: Nanos,
    pub(crate) rng: Rng,
    pub(crate) queue: Queue<Event>,
    /// When each node looks at its inbox and its deadlines, [`NEVER`] for not at all. Beside the
    /// queue, since most of these times are put off before they come.
    pub(crate) turns: Vec<Nanos>,
    /// Nodes whose turn it is now.
    pub(crate) ready: Vec<usize>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) network: Network,
    pub(crate) batches: Batches,
    pub(crate) clients: Vec<Client>,
    pub(crate) idempotent: Vec<Idempotent>,
    pub(crate) readers: Vec<Reader>,
    /// The slow reader's way through the log, once the log is compacted.
    pub(crate) pass: Option<Pass>,
    /// Requests of readers and of the operator so far.
    pub(crate) questions: u64,
    pub(crate) key_clients: KeyClients,
    pub(crate) rights: Rights,
    pub(crate) member: crate::clients::member::GroupMember,
    /// The newest batch that a client knows to be committed.
    pub(crate) newest_acknowledged: Option<OpId>,
    /// The leader is to hang when it has added this node to the voters.
    pub(crate) joining: Option<usize>,
    /// The stray is a node that was formatted again and leads a quorum of its own.
    pub(crate) has_second_history: bool,
    /// When a node last found damage in its log.
    pub(crate) read_fault_at: Option<Nanos>,
    /// When a change of the voters or a repair was last seen under way after the faults.
    pub(crate) changed_at: Nanos,
    /// Everything heals at the end of this lull.
    pub(crate) is_last_lull: bool,
    /// Until then a leader may not know that another was elected.
    pub(crate) leases_hold_from: Nanos,
    pub(crate) checkers: Checkers,
    pub(crate) voters: VoterSets,
    pub(crate) phase: Phase,
    pub(crate) stats: Stats,
    pub(crate) trace: Trace,
}

/// A run has some million events; one with so many goes round in circles.
const EVENTS_MAX: u64 = 10_000_000;
/// The same, for each second that was asked for: three voters at full load make a third of it.
const EVENTS_PER_S_MAX: u64 = 40_000;
/// Of 1000 inputs, those that find a node's loop at work.
const BUSY_PER_MILLE: u64 = 250;

/// A time that does not come.
pub(crate) const NEVER: Nanos = Nanos::MAX;

impl World {
    pub(crate) fn new(scenario: Scenario, program: Option<Program>, tell: bool) -> Self {
        let mut rng = Rng::new(scenario.seed ^ 0x5176_0000);
        let mut nodes: Vec<Node> = (0..scenario.nodes())
            .map(|index| new_node(index, &scenario, &mut rng))
            .collect();
        let network = Network::new(rng.fork(), &scenario);
        // The place of a stray, which is there now and then.
        nodes.push(new_node(scenario.nodes(), &scenario, &mut rng.clone()));
        let checkers = Checkers {
            leaders: Leaders::default(),
            votes: Votes::default(),
            contents: Contents::default(),
            committed: Committed::default(),
            acknowledged: Acknowledged::default(),
            history: History::default(),
            leaderships: Leaderships::default(),
            states: States::default(),
            reads: Reads::default(),
            kept: Kept::default(),
            keys: Keys::default(),
            lost: BTreeMap::new(),
            logs: (0..=scenario.nodes())
                .map(|index| DurableLog::new(id_of(index)))
                .collect(),
        };
        let mut world = Self {
            program,
            now: 0,
            queue: Queue::new(),
            turns: vec![NEVER; scenario.nodes() + 1],
            ready: Vec::new(),
            nodes,
            network,
            batches: Batches::new(rng.fork()),
            clients: Vec::new(),
            idempotent: Vec::new(),
            readers: Vec::new(),
            questions: 0,
            member: Default::default(),
            key_clients: KeyClients::default(),
            rights: Rights::default(),
            pass: None,
            newest_acknowledged: None,
            joining: None,
            changed_at: 0,
            has_second_history: false,
            read_fault_at: None,
            is_last_lull: false,
            leases_hold_from: 0,
            checkers,
            voters: VoterSets::default(),
            phase: Phase::Faults,
            stats: Stats {
                seeds: 1,
                ..Stats::default()
            },
            trace: Trace::new(tell),
            scenario,
            rng,
        };
        world.begin();
        world
    }

    fn begin(&mut self) {
        self.voters.first = first_voters(&self.scenario);
        self.voters.are_logged = matches!(
            self.scenario.first_command(),
            FirstCommand::Standalone | FirstCommand::InitialControllers
        );
        for node in 0..self.scenario.nodes() {
            if self.scenario.lone_voter() != Some(node) {
                self.start_later(node, 0, 20 * MS);
            }
        }
        self.start_lone_voter();
        match self.program {
            Some(_) => self.queue.push(0, Event::Call),
            None => self.begin_workload(),
        }
        for planned in &self.scenario.faults {
            self.queue.push(planned.at, Event::Fault(*planned));
        }
        self.queue.push(self.scenario.faults_until, Event::Heal);
        if let Some(at) = self.scenario.voters_change_at() {
            self.queue.push(at, Event::Voters);
        }
    }

    /// Lets everything happen until the run is over.
    ///
    /// # Errors
    /// The first broken promise.
    pub(crate) fn run(&mut self) -> Result<(), Violation> {
        if self.scenario.mutant.is_some_and(Mutant::is_of_beginnings) {
            return beginnings::run(&self.scenario, &mut self.stats, &mut self.trace);
        }
        let events_max = EVENTS_MAX + self.scenario.ends_at / S * EVENTS_PER_S_MAX;
        while self.phase != Phase::Over && self.step()? {
            self.stats.events += 1;
            assert!(self.stats.events < events_max, "the run does not end");
            self.turn_ready_nodes()?;
            self.disturb_founding()?;
        }
        self.stats.simulated = self.now;
        self.check_final_logs()?;
        self.empty_all_but_one()?;
        let has_faults = self.scenario.mutant.is_none() && !self.scenario.faults.is_empty();
        match has_faults && self.program.is_none() {
            true => beginnings::run(&self.scenario, &mut self.stats, &mut self.trace),
            false => Ok(()),
        }
    }

    fn turn_ready_nodes(&mut self) -> Result<(), Violation> {
        while let Some(node) = self.ready.pop() {
            self.turn(node)?;
        }
        Ok(())
    }

    /// Lets everything happen for a while, and calls `check` after each event.
    pub(crate) fn run_for(
        &mut self,
        time: Nanos,
        check: impl Fn(&Self) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        let end = self.now + time;
        while self.now < end && self.step()? {
            self.turn_ready_nodes()?;
            check(self)?;
        }
        Ok(())
    }

    /// Goes on to the next event or turn and lets it happen. `false`: there is none.
    fn step(&mut self) -> Result<bool, Violation> {
        let turns = self.turns.iter().copied().enumerate();
        let next = turns.min_by_key(|(_, at)| *at);
        let (node, turn_at) = next.expect("there is a node");
        let at = self.queue.next_at().map_or(turn_at, |at| at.min(turn_at));
        assert!(at >= self.now, "time went back from {} to {at}", self.now);
        if at == NEVER {
            return Ok(false);
        }
        self.now = at;
        if at == turn_at {
            self.turns[node] = NEVER;
            self.ready.push(node);
        } else if let Some(event) = self.queue.pop() {
            self.happen(event)?;
        }
        Ok(true)
    }

    fn happen(&mut self, event: Event) -> Result<(), Violation> {
        match event {
            Event::Request(id) => self.on_request_arrives(id),
            Event::Answer(id) => self.on_answer_arrives(id),
            Event::Packet(id, left) => self.on_packet(id, left),
            Event::Broken(id, failure) => self.on_broken(id, failure),
            Event::Arrives { node, life, input } => {
                if life.is_none_or(|life| life == self.nodes[node].life) {
                    self.give(node, input);
                }
            }
            Event::Group { node, life, step } => return self.on_group_step(node, life, step),
            Event::Background {
                node,
                life,
                is_done,
            } => {
                return self.on_background(node, life, is_done);
            }
            Event::Start(node) => return self.start(node),
            Event::Client(client) => self.on_client_timer(client),
            Event::Reader(reader) => self.on_reader_timer(reader),
            Event::Sweep => self.sweep(),
            Event::Call => return self.call(),
            Event::Apply(node, life) => return self.run_state(node, life),
            Event::EndStray(life) => self.end_stray(life),
            Event::MakeRoom(node) => self.nodes[node].disk.limit_room(None),
            Event::Operator(node) => return self.operate(node),
            Event::Voters => self.operate_voters(),
            Event::Fault(planned) => self.fault(planned),
            Event::Sequel(sequel) => return self.on_sequel(sequel),
            Event::Heal => self.end_faults(),
            Event::Watch => return self.watch(),
        }
        Ok(())
    }

    /// Puts something into a node's inbox, if it runs.
    pub(crate) fn give(&mut self, node: usize, input: Input) {
        if let Some(running) = &mut self.nodes[node].running {
            running.inbox.push_back(input);
            if running.inbox.len() > 1 {
                // Its turn is on its way.
                return;
            }
            // A loop that is busy takes what comes meanwhile together.
            if self.rng.chance(BUSY_PER_MILLE) {
                let delay = self.scenario.turn.next(&mut self.rng);
                self.wake(node, self.now + delay);
            } else {
                self.ready.push(node);
            }
        }
    }

    /// Gives a node that runs a turn at `at` or earlier.
    pub(crate) fn wake(&mut self, node: usize, at: Nanos) {
        if self.nodes[node].running.is_some() {
            self.turns[node] = self.turns[node].min(at);
        }
    }

    /// A voter has forgotten when it heard its leader, or how long ago that was: it may elect
    /// another one at once.
    pub(crate) fn break_leases(&mut self) {
        let lease = self.scenario.fetch_timeout_ms() * MS;
        self.leases_hold_from = self.leases_hold_from.max(self.now + lease);
    }

    /// Whether a leader must know whether it is replaced. Not where a voter knows no pre-votes: it
    /// votes for another although it hears the leader. Nor where voters notice silence.
    pub(crate) fn do_leases_hold(&self) -> bool {
        self.now >= self.leases_hold_from
            && self.scenario.without_pre_vote.is_none()
            && !self.scenario.notices_silence()
    }

    /// The node that leads the newest epoch, if any does.
    pub(crate) fn leader(&self) -> Option<usize> {
        let leads = |node: &Node| {
            let raft = node.running.as_ref()?.member.replica.raft();
            (raft.role() == Role::Leader).then_some(raft.epoch())
        };
        let nodes = &self.nodes[..self.scenario.nodes()];
        let epochs = nodes.iter().map(leads).enumerate();
        let leaders = epochs.filter_map(|(node, epoch)| Some((epoch?, node)));
        leaders.max().map(|(_, node)| node)
    }
}

fn new_node(index: usize, scenario: &Scenario, rng: &mut Rng) -> Node {
    let claim = Claim::rightful(scenario, id_of(index), 0);
    let disk = formatted_disk(scenario, &claim);
    Node::new(claim, disk, Clocks::new(rng, scenario.clock_drift_max))
}
