//! Drives the runs that have a replicated state machine.
//!
//! The application on each node makes random proposals and reads. The real agent of `quorate-state`
//! handles them, and forwards requests to the leader over the faulty network. Each state machine
//! executes its agent's orders after a random delay, and occasionally stalls. The results are
//! checked against a reference state machine that applies the committed log without faults.

use crate::checkers::Violation;
use crate::clients::program::{AgentInput, Embedded, Open, Program};
use crate::faults::addresses::ConnectOutcome;
use crate::faults::plan::Phase;
use crate::world::disk::disarm;
use crate::world::network::Delivery;
use crate::world::node::{Input, Running};
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::{id_of, origin};
use crate::world::{Event, World};
use quorate_format::BatchHeader;
use quorate_replica::client_service::{Forward, Lane, Reply};
use quorate_replica::member::Stage;
use quorate_state::driver::{Agent, Limits, Report};
use quorate_state::{Error, Pending};
use quorate_wire::ApiRequest;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// The agent's size limits, kept small so that requests are split and leaders apply backpressure.
const LIMITS: Limits = Limits {
    frame_bytes_max: 2048,
    unflushed_bytes_max: 8 * 1024,
};
/// The probability, per mille, that a state machine stalls before it handles new work.
const STALLS_PER_MILLE: u64 = 1;
/// The probability, per mille, that a stall may last long enough to cause a leadership transfer.
const HANGS_PER_MILLE: u64 = 50;
/// The delay after which later requests use a new connection, and can therefore overtake a request
/// that is still in flight.
const CONNECTION_TIMEOUT: Nanos = S;

fn result_of<T>(pending: &mut Pending<T>) -> Option<Result<T, Error>> {
    match Pin::new(pending).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => Some(result),
        Poll::Pending => None,
    }
}

fn at_node(node: usize) -> impl Fn(String) -> Violation {
    move |text| Violation::State(format!("node {}: {text}", id_of(node)))
}

impl World {
    fn program(&mut self) -> &mut Program {
        self.program.as_mut().expect("the run has a state machine")
    }

    /// Creates the state machine and the agent for a node that has just started.
    pub(crate) fn start_state_machine(&mut self, node: usize) {
        if self.program.is_some() {
            self.choose_program(node);
        }
        let (Some(program), Some(running)) = (&mut self.program, &mut self.nodes[node].running)
        else {
            return;
        };
        let spec = program.subject.spec(node);
        let progress = program.subject.start(node);
        // Applying takes no simulated time. Report a slow apply to shrink the admission window, so
        // that proposals have to wait for it.
        progress.note_apply_time(Duration::from_millis(30));
        let agent = Agent::new(
            &mut running.member.replica,
            spec,
            LIMITS,
            progress.clone(),
            self.rng.next_u64(),
        );
        running.embedded = Some(Embedded {
            agent,
            progress,
            orders: Default::default(),
            senders: Default::default(),
            stalls_until: 0,
        });
    }

    /// Issues a few application calls on a random node, and checks the results of completed calls.
    pub(crate) fn call(&mut self) -> Result<(), Violation> {
        let node = self.rng.index(self.scenario.nodes());
        let pause = self.rng.below(50 * MS);
        self.queue.push(self.now + pause, Event::Call);
        if matches!(self.phase, Phase::Settling { .. }) || self.nodes[node].running.is_none() {
            return self.take_results();
        }
        (0..self.rng.between(1, 3)).for_each(|_| self.propose(node));
        self.maybe_raise_version(node);
        self.maybe_administer(node);
        let kind = self.rng.below(4);
        let program = self.program();
        let known = program.subject.newest_applied();
        let made = match kind {
            0 => program
                .calls
                .ask(&[])
                .map(|(call, open)| (call, Open::Request(known, open))),
            1 => program
                .subject
                .read(node, &program.calls)
                .map(|(call, open)| (call, Open::Read(known, open))),
            _ => return self.take_results(),
        };
        let (call, open) = made.expect("there is no limit");
        program.open.push(open);
        self.deliver(node, Input::Agent(Box::new(AgentInput::Call(call))));
        self.take_results()
    }

    /// Occasionally requests a snapshot or the list of peers. The results are ignored, because the
    /// snapshot checks and the agent's assertions cover these calls.
    fn maybe_administer(&mut self, node: usize) {
        let kind = self.rng.below(400);
        let program = self.program();
        let call = match kind {
            0 => program
                .subject
                .snapshot_now(&program.calls)
                .ok()
                .map(|made| made.0),
            1 => program.calls.peers().ok().map(|made| made.0),
            _ => None,
        };
        if let Some(call) = call {
            self.deliver(node, Input::Agent(Box::new(AgentInput::Call(call))));
        }
    }

    pub(crate) fn propose(&mut self, node: usize) {
        let Some(running) = &self.nodes[node].running else {
            return;
        };
        let epoch = running.member.replica.raft().epoch();
        let now_ms = self.wall_ms();
        let program = self.program.as_mut().expect("the run has a state machine");
        let mut proposal = program.subject.command(self.rng.next_u64());
        proposal.only_in_epoch = self.rng.chance(100).then_some(epoch.0.cast_unsigned());
        // Without faults, a proposal must complete without its timeout, or the run does not settle.
        proposal.timeout = Duration::from_millis(match self.phase {
            Phase::Faults => self.rng.pick(&[5, 300, 3_000, 3_600_000, 3_600_000]),
            _ => 3_600_000,
        });
        let time = program
            .proposals
            .on_proposed(node, proposal.only_in_epoch, now_ms);
        let made = program
            .subject
            .propose(node, &program.calls, &proposal, time);
        let (call, open) = made.unwrap_or_else(|error| panic!("a command is invalid: {error}"));
        program.open.push(Open::Proposal(time, open));
        self.deliver(node, Input::Agent(Box::new(AgentInput::Call(call))));
    }

    fn take_results(&mut self) -> Result<(), Violation> {
        self.follow_reference()?;
        for mut open in std::mem::take(&mut self.program().open) {
            let done = match &mut open {
                Open::Proposal(time, open) => result_of(open)
                    .map(|result| self.on_outcome(*time, &result.map(|applied| applied.offset))),
                Open::Read(known, open) => {
                    result_of(open).map(|end| self.on_read(*known, end.ok()))
                }
                Open::Request(known, open) => result_of(open).map(|bytes| {
                    let end = bytes.map(|bytes| bytes.try_into().expect("an offset"));
                    self.on_read(*known, end.ok().map(u64::from_be_bytes))
                }),
                Open::Raise(open) => result_of(open).map(|result| self.on_raised(&result)),
            };
            match done {
                Some(checked) => checked.map_err(Violation::State)?,
                None => self.program().open.push(open),
            }
        }
        Ok(())
    }

    fn on_outcome(&mut self, time: i64, result: &Result<u64, Error>) -> Result<(), String> {
        *match result {
            Ok(_) => &mut self.stats.proposals,
            Err(Error::Unknown(_)) => &mut self.stats.unknown_proposals,
            Err(_) => &mut self.stats.refused_proposals,
        } += 1;
        self.stats.acknowledged = self.stats.proposals;
        if let (Ok(_), Phase::Quiet { since, first }) = (result, self.phase)
            && time > crate::world::clocks::true_wall_ms(since)
        {
            self.newest_acknowledged = Some(first);
        }
        self.program().proposals.on_result(time, result)
    }

    fn on_read(&mut self, known: u64, end: Option<u64>) -> Result<(), String> {
        self.stats.state_reads += u64::from(end.is_some());
        match end.filter(|end| *end < known) {
            Some(end) => Err(format!(
                "a read saw the state at offset {end}, after a node had applied up to {known}"
            )),
            None => Ok(()),
        }
    }

    fn follow_reference(&mut self) -> Result<(), Violation> {
        let Program {
            subject,
            proposals,
            batches,
            reference_offset,
            ..
        } = self.program.as_mut().expect("the run has a state machine");
        for entry in self.checkers.committed.log().from(*reference_offset) {
            let batch = &batches[&(entry.epoch, entry.base)];
            let header = BatchHeader::parse(batch).expect("it was appended");
            if !entry.is_control {
                let offset = entry.base.0.cast_unsigned();
                let epoch = entry.epoch.0.cast_unsigned();
                proposals
                    .on_committed(header.max_timestamp, offset, epoch)
                    .map_err(Violation::State)?;
            }
            subject.follow(&header, batch).map_err(Violation::State)?;
            *reference_offset = entry.end;
        }
        Ok(())
    }

    pub(crate) fn take_agent_input(
        &mut self,
        node: usize,
        running: &mut Running,
        input: AgentInput,
    ) {
        // A stray process has no agent.
        let Some(Embedded { agent, senders, .. }) = &mut running.embedded else {
            return;
        };
        if matches!(input, AgentInput::Request(_, ApiRequest::Propose(_))) {
            running.member.on_forwarded_proposal();
        }
        let now = self.nodes[node].clocks(self.now);
        let replica = &mut running.member.replica;
        match input {
            AgentInput::Call(call) => agent.on_call(now, replica, call),
            AgentInput::Request(sender, request) => {
                self.last_request_id += 1;
                senders.insert(self.last_request_id, sender);
                let origin = origin(self.last_request_id, request.api(), 0, now);
                agent.on_request(now, replica, (Lane::Controllers, origin), request, true);
            }
            AgentInput::Response(id, response) => agent.on_response(now, replica, id, response),
            AgentInput::Reports(all) => all
                .into_iter()
                .for_each(|one| agent.on_report(now, replica, one)),
        }
    }

    /// Runs one iteration of a node's state machine agent and dispatches its output.
    pub(crate) fn run_agent(
        &mut self,
        node: usize,
        running: &mut Running,
    ) -> Result<(), Violation> {
        let Some(Embedded {
            agent,
            orders,
            senders,
            stalls_until,
            ..
        }) = &mut running.embedded
        else {
            return Ok(());
        };
        let is_leaving = running.member.stage() != Stage::Running;
        agent.turn(
            self.nodes[node].clocks(self.now),
            &mut running.member.replica,
            is_leaving,
        );
        agent.check_invariants();
        if let Some(reason) = agent.closed() {
            self.on_agent_closed(node, reason)?;
        }
        if orders.is_empty() && !agent.out.orders.is_empty() {
            if self.phase == Phase::Faults && self.rng.chance(STALLS_PER_MILLE) {
                let hangs = self.rng.chance(HANGS_PER_MILLE);
                *stalls_until = self.now + self.rng.below(if hangs { 16 * S } else { 2 * S });
            }
            let delay = self.scenario.turn.next(&mut self.rng);
            self.queue.push(
                self.now + delay,
                Event::Apply(node, self.nodes[node].incarnation),
            );
        }
        orders.extend(agent.out.orders.drain(..));
        agent
            .out
            .forwards
            .drain(..)
            .for_each(|(forward, _)| self.forward(node, forward));
        for answer in agent.out.answers.drain(..) {
            let (to, incarnation, id) = senders
                .remove(&answer.origin.connection.number())
                .expect("a request has one response");
            let Reply::Response(response) = answer.reply else {
                unreachable!("an agent responds")
            };
            match self.network.transmit_back(self.now, node, to) {
                Delivery::Arrives(at) => self.arrive(
                    at,
                    (to, incarnation),
                    AgentInput::Response(id, Some(response)),
                ),
                Delivery::Breaks(at) => {
                    self.arrive(at, (to, incarnation), AgentInput::Response(id, None))
                }
                Delivery::Vanishes => {}
            }
        }
        Ok(())
    }

    fn arrive(&mut self, at: Nanos, (node, incarnation): (usize, u64), input: AgentInput) {
        self.queue.push(
            at,
            Event::Arrives {
                node,
                incarnation: Some(incarnation),
                input: Input::Agent(Box::new(input)),
            },
        );
    }

    fn forward(&mut self, node: usize, forward: Forward) {
        let to = self.index_of_endpoint(&forward.leader.endpoint);
        let incarnation = self.nodes[node].incarnation;
        let id = forward.id;
        let is_there = self.connect_outcome(to, &forward.leader.endpoint) == ConnectOutcome::Node
            && self.nodes[to].running.is_some()
            && self.nodes[to].refuses_until <= self.now;
        match self.network.transmit(self.now, node, to) {
            Delivery::Arrives(at) if is_there => {
                let given_up_at = self.now + CONNECTION_TIMEOUT;
                let last = self.program().arrivals.entry((node, to)).or_default();
                let in_order = at.max(*last + 1);
                *last = in_order.min(given_up_at);
                // A duplicate models a request on a connection that the sender has abandoned.
                for at in [Some(in_order), self.network.copy_of_session(at)]
                    .into_iter()
                    .flatten()
                {
                    self.arrive(
                        at,
                        (to, self.nodes[to].incarnation),
                        AgentInput::Request((node, incarnation, id), forward.request.clone()),
                    );
                }
            }
            Delivery::Arrives(at) | Delivery::Breaks(at) => {
                self.arrive(at, (node, incarnation), AgentInput::Response(id, None))
            }
            Delivery::Vanishes => {}
        }
    }

    /// Executes the work that is queued for a node's state machine, unless it is stalled.
    pub(crate) fn run_state(&mut self, node: usize, incarnation: u64) -> Result<(), Violation> {
        self.follow_reference()?;
        let place = &mut self.nodes[node];
        let running = place
            .running
            .as_mut()
            .filter(|_| place.incarnation == incarnation);
        let Some(embedded) = running.and_then(|running| running.embedded.as_mut()) else {
            return Ok(());
        };
        if self.now < embedded.stalls_until && self.phase == Phase::Faults {
            self.queue
                .push(self.now + 50 * MS, Event::Apply(node, incarnation));
            return Ok(());
        }
        let subject = &mut self.program.as_mut().expect("it has a state").subject;
        let mut reports = Vec::new();
        for order in embedded.orders.drain(..) {
            // Restore from a fault-free copy of the disk, because a disk failure would look like a
            // bug in the state machine.
            let image = order.is_load().then(|| place.disk.duplicate());
            image.iter().for_each(|image| {
                image.revive();
                disarm(image);
            });
            let report = subject
                .carry_out(node, order, image.as_ref().unwrap_or(&place.disk))
                .map_err(at_node(node))?;
            self.stats.state_restores += u64::from(matches!(report, Some(Report::Loaded(_))));
            reports.extend(report);
        }
        if !reports.is_empty() {
            self.deliver(node, Input::Agent(Box::new(AgentInput::Reports(reports))));
        }
        Ok(())
    }

    /// Returns whether all proposals have completed and all running state machines have applied the
    /// whole committed log.
    pub(crate) fn are_states_settled(&self) -> bool {
        let Some(program) = &self.program else {
            return true;
        };
        let end = self.checkers.committed.log().end().0.cast_unsigned();
        let mut all = self
            .legitimate_nodes()
            .iter()
            .flat_map(|node| &node.running)
            .flat_map(|running| &running.embedded);
        !program
            .open
            .iter()
            .any(|open| matches!(open, Open::Proposal(..)))
            && all.all(|one| one.progress.status().applied == end)
    }

    pub(crate) fn check_final_states(&mut self) -> Result<(), Violation> {
        self.take_results()?;
        let end = self.checkers.committed.log().end();
        (0..self.scenario.nodes()).try_for_each(|node| {
            self.program()
                .subject
                .check_final(node, end)
                .map_err(at_node(node))
        })
    }
}
