//! Drives the runs that have a replicated state machine.
//!
//! The application on each node makes random proposals and reads. The real agent of `quorate-state`
//! handles them, and forwards requests to the leader over the faulty network. Each state machine
//! executes its agent's orders after a random delay, and occasionally stalls. The results are
//! checked against a reference state machine that applies the committed log without faults.

use crate::checkers::Violation;
use crate::clients::program::{
    PendingCall, SimulatedApplication, StateMachineAgentInput, StateMachineRuntime,
};
use crate::faults::addresses::ConnectOutcome;
use crate::faults::plan::Phase;
use crate::world::disk::cancel_disk_faults;
use crate::world::network::DeliveryOutcome;
use crate::world::node::{Input, RunningNode};
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::{client_request_origin, node_index_to_id};
use crate::world::{Event, World};
use quorate_format::BatchHeader;
use quorate_replica::client_service::{Forward, Lane, Reply};
use quorate_replica::member::Stage;
use quorate_state::driver::{Agent, ApplierReport, Limits};
use quorate_state::{Error, Pending};
use quorate_wire::ApiRequest;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// The agent's size limits, kept small so that requests are split and leaders apply backpressure.
const AGENT_SIZE_LIMITS: Limits = Limits {
    frame_bytes_max: 2048,
    unflushed_bytes_max: 8 * 1024,
};
/// The probability, per mille, that a state machine stalls before it handles new work.
const APPLY_STALLS_PER_MILLE: u64 = 1;
/// The probability, per mille, that a stall may last long enough to cause a leadership transfer.
const LONG_STALLS_PER_MILLE: u64 = 50;
/// The delay after which later requests use a new connection, and can therefore overtake a request
/// that is still in flight.
const CONNECTION_TIMEOUT: Nanos = S;

fn poll_result<T>(pending: &mut Pending<T>) -> Option<Result<T, Error>> {
    match Pin::new(pending).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => Some(result),
        Poll::Pending => None,
    }
}

fn error_to_node_violation(node: usize) -> impl Fn(String) -> Violation {
    move |text| Violation::State(format!("node {}: {text}", node_index_to_id(node)))
}

impl World {
    fn application_mut(&mut self) -> &mut SimulatedApplication {
        self.application
            .as_mut()
            .expect("the run has a state machine")
    }

    /// Creates the state machine and the agent for a node that has just started.
    pub(crate) fn start_state_machine(&mut self, node: usize) {
        if self.application.is_some() {
            self.choose_application_version(node);
        }
        let (Some(program), Some(running)) =
            (&mut self.application, &mut self.nodes[node].running_state)
        else {
            return;
        };
        let spec = program.state_machine_under_test.spec(node);
        let apply_progress = program.state_machine_under_test.start(node);
        // Applying takes no simulated time. Report a slow apply to shrink the admission window, so
        // that proposals have to wait for it.
        apply_progress.record_apply_time(Duration::from_millis(30));
        let agent = Agent::new(
            &mut running.member.replica,
            spec,
            AGENT_SIZE_LIMITS,
            apply_progress.clone(),
            self.rng.next_u64(),
        );
        running.state_machine_runtime = Some(StateMachineRuntime {
            agent,
            apply_progress,
            apply_queue: Default::default(),
            return_addresses: Default::default(),
            stalled_until: 0,
        });
    }

    /// Issues a few application calls on a random node, and checks the results of completed calls.
    pub(crate) fn issue_application_calls(&mut self) -> Result<(), Violation> {
        let node = self.rng.index(self.scenario.nodes());
        let pause = self.rng.below(50 * MS);
        self.event_queue.push(self.now + pause, Event::Call);
        if matches!(self.phase, Phase::Settling { .. }) || self.nodes[node].running_state.is_none()
        {
            return self.check_completed_calls();
        }
        (0..self.rng.between(1, 3)).for_each(|_| self.propose(node));
        self.maybe_request_version_bump(node);
        self.maybe_issue_admin_call(node);
        let kind = self.rng.below(4);
        let program = self.application_mut();
        let known = program.state_machine_under_test.highest_applied_offset();
        let made = match kind {
            0 => program
                .call_factory
                .ask_leader(&[])
                .map(|(call, open)| (call, PendingCall::Request(known, open))),
            1 => program
                .state_machine_under_test
                .read(node, &program.call_factory)
                .map(|(call, open)| (call, PendingCall::Read(known, open))),
            _ => return self.check_completed_calls(),
        };
        let (call, open) = made.expect("there is no limit");
        program.pending_calls.push(open);
        self.deliver_input(
            node,
            Input::Agent(Box::new(StateMachineAgentInput::Call(call))),
        );
        self.check_completed_calls()
    }

    /// Occasionally requests a snapshot or the list of peers. The results are ignored, because the
    /// snapshot checks and the agent's assertions cover these calls.
    fn maybe_issue_admin_call(&mut self, node: usize) {
        let kind = self.rng.below(400);
        let program = self.application_mut();
        let call = match kind {
            0 => program
                .state_machine_under_test
                .snapshot_now(&program.call_factory)
                .ok()
                .map(|made| made.0),
            1 => program
                .call_factory
                .describe_peers()
                .ok()
                .map(|made| made.0),
            _ => None,
        };
        if let Some(call) = call {
            self.deliver_input(
                node,
                Input::Agent(Box::new(StateMachineAgentInput::Call(call))),
            );
        }
    }

    pub(crate) fn propose(&mut self, node: usize) {
        let Some(running) = &self.nodes[node].running_state else {
            return;
        };
        let epoch = running.member.replica.raft().epoch();
        let process = (node, self.nodes[node].incarnation);
        let now_ms = self.wall_ms();
        let program = self
            .application
            .as_mut()
            .expect("the run has a state machine");
        let mut proposal = program
            .state_machine_under_test
            .random_proposal(self.rng.next_u64());
        proposal.only_in_epoch = self.rng.chance(100).then_some(epoch.0.cast_unsigned());
        // Without faults, a proposal must complete without its timeout, or the run does not settle.
        proposal.timeout = Duration::from_millis(match self.phase {
            Phase::Faults => self.rng.pick(&[5, 300, 3_000, 3_600_000, 3_600_000]),
            _ => 3_600_000,
        });
        let time = program
            .proposal_checker
            .on_proposed(process, proposal.only_in_epoch, now_ms);
        let made =
            program
                .state_machine_under_test
                .propose(node, &program.call_factory, &proposal, time);
        let (call, open) = made.unwrap_or_else(|error| panic!("a command is invalid: {error}"));
        program
            .pending_calls
            .push(PendingCall::Proposal(time, open));
        self.deliver_input(
            node,
            Input::Agent(Box::new(StateMachineAgentInput::Call(call))),
        );
    }

    fn check_completed_calls(&mut self) -> Result<(), Violation> {
        self.advance_reference_state_machine()?;
        for mut open in std::mem::take(&mut self.application_mut().pending_calls) {
            let done = match &mut open {
                PendingCall::Proposal(time, open) => poll_result(open).map(|result| {
                    self.on_proposal_result(*time, &result.map(|applied| applied.offset))
                }),
                PendingCall::Read(known, open) => {
                    poll_result(open).map(|end| self.check_read_result(*known, end.ok()))
                }
                PendingCall::Request(known, open) => poll_result(open).map(|bytes| {
                    let end = bytes.map(|bytes| bytes.try_into().expect("an offset"));
                    self.check_read_result(*known, end.ok().map(u64::from_be_bytes))
                }),
                PendingCall::Raise(open) => {
                    poll_result(open).map(|result| self.on_version_bump_result(&result))
                }
            };
            match done {
                Some(checked) => checked.map_err(Violation::State)?,
                None => self.application_mut().pending_calls.push(open),
            }
        }
        Ok(())
    }

    fn on_proposal_result(&mut self, time: i64, result: &Result<u64, Error>) -> Result<(), String> {
        *match result {
            Ok(_) => &mut self.stats.proposals,
            Err(Error::Unknown(_)) => &mut self.stats.unknown_proposals,
            Err(_) => &mut self.stats.refused_proposals,
        } += 1;
        self.stats.acknowledged = self.stats.proposals;
        if let (Ok(_), Phase::Quiet { since, first }) = (result, self.phase)
            && time > crate::world::clocks::true_wall_ms(since)
        {
            self.newest_acknowledged_batch = Some(first);
        }
        self.application_mut()
            .proposal_checker
            .on_result(time, result)
    }

    fn check_read_result(&mut self, known: u64, end: Option<u64>) -> Result<(), String> {
        self.stats.state_reads += u64::from(end.is_some());
        match end.filter(|end| *end < known) {
            Some(end) => Err(format!(
                "a read saw the state at offset {end}, after a node had applied up to {known}"
            )),
            None => Ok(()),
        }
    }

    fn advance_reference_state_machine(&mut self) -> Result<(), Violation> {
        let SimulatedApplication {
            state_machine_under_test,
            proposal_checker,
            appended_batches,
            reference_applied_offset,
            ..
        } = self
            .application
            .as_mut()
            .expect("the run has a state machine");
        for entry in self
            .checkers
            .committed_log
            .log()
            .from(*reference_applied_offset)
        {
            let batch = &appended_batches[&(entry.epoch, entry.base)];
            let header = BatchHeader::parse(batch).expect("it was appended");
            if !entry.is_control {
                let offset = entry.base.0.cast_unsigned();
                let epoch = entry.epoch.0.cast_unsigned();
                proposal_checker
                    .on_committed(header.max_timestamp, offset, epoch)
                    .map_err(Violation::State)?;
            }
            state_machine_under_test
                .apply_to_reference(&header, batch)
                .map_err(Violation::State)?;
            *reference_applied_offset = entry.end;
        }
        Ok(())
    }

    pub(crate) fn handle_agent_input(
        &mut self,
        node: usize,
        running: &mut RunningNode,
        input: StateMachineAgentInput,
    ) {
        // A stray process has no agent.
        let Some(StateMachineRuntime {
            agent,
            return_addresses,
            ..
        }) = &mut running.state_machine_runtime
        else {
            return;
        };
        if matches!(
            input,
            StateMachineAgentInput::Request(_, ApiRequest::Propose(_))
        ) {
            running.member.on_forwarded_proposal();
        }
        let now = self.nodes[node].clocks(self.now);
        let replica = &mut running.member.replica;
        match input {
            StateMachineAgentInput::Call(call) => agent.on_application_call(now, replica, call),
            StateMachineAgentInput::Request(sender, request) => {
                self.last_request_id += 1;
                return_addresses.insert(self.last_request_id, sender);
                let origin = client_request_origin(self.last_request_id, request.api(), 0, now);
                agent.on_request(now, replica, (Lane::Controllers, origin), request, true);
            }
            StateMachineAgentInput::Response(id, response) => {
                agent.on_response(now, replica, id, response)
            }
            StateMachineAgentInput::Reports(all) => all
                .into_iter()
                .for_each(|one| agent.on_applier_report(now, replica, one)),
        }
    }

    /// Runs one iteration of a node's state machine agent and dispatches its output.
    pub(crate) fn run_state_machine_agent(
        &mut self,
        node: usize,
        running: &mut RunningNode,
    ) -> Result<(), Violation> {
        let Some(StateMachineRuntime {
            agent,
            apply_queue,
            return_addresses,
            stalled_until,
            ..
        }) = &mut running.state_machine_runtime
        else {
            return Ok(());
        };
        let is_leaving = running.member.stage() != Stage::Running;
        agent.run_iteration(
            self.nodes[node].clocks(self.now),
            &mut running.member.replica,
            is_leaving,
        );
        agent.check_invariants();
        if let Some(reason) = agent.stop_reason() {
            self.on_state_machine_stopped(node, reason)?;
        }
        if apply_queue.is_empty() && !agent.outbox.applier_tasks.is_empty() {
            if self.phase == Phase::Faults && self.rng.chance(APPLY_STALLS_PER_MILLE) {
                let hangs = self.rng.chance(LONG_STALLS_PER_MILLE);
                *stalled_until = self.now + self.rng.below(if hangs { 16 * S } else { 2 * S });
            }
            let delay = self.scenario.turn.next(&mut self.rng);
            self.event_queue.push(
                self.now + delay,
                Event::Apply(node, self.nodes[node].incarnation),
            );
        }
        apply_queue.extend(agent.outbox.applier_tasks.drain(..));
        agent
            .outbox
            .requests_to_leader
            .drain(..)
            .for_each(|(forward, _)| self.forward_call_to_peer(node, forward));
        for answer in agent.outbox.responses.drain(..) {
            let (to, incarnation, id) = return_addresses
                .remove(&answer.origin.connection.number())
                .expect("a request has one response");
            let Reply::Response(response) = answer.reply else {
                unreachable!("an agent responds")
            };
            match self.network.transmit_response(self.now, node, to) {
                DeliveryOutcome::Arrives(at) => self.schedule_agent_input(
                    at,
                    (to, incarnation),
                    StateMachineAgentInput::Response(id, Some(response)),
                ),
                DeliveryOutcome::Breaks(at) => self.schedule_agent_input(
                    at,
                    (to, incarnation),
                    StateMachineAgentInput::Response(id, None),
                ),
                DeliveryOutcome::Vanishes => {}
            }
        }
        Ok(())
    }

    fn schedule_agent_input(
        &mut self,
        at: Nanos,
        (node, incarnation): (usize, u64),
        input: StateMachineAgentInput,
    ) {
        self.event_queue.push(
            at,
            Event::Arrives {
                node,
                incarnation: Some(incarnation),
                input: Input::Agent(Box::new(input)),
            },
        );
    }

    fn forward_call_to_peer(&mut self, node: usize, forward: Forward) {
        let to = self.node_index_by_endpoint(&forward.leader.endpoint);
        let incarnation = self.nodes[node].incarnation;
        let id = forward.id;
        let is_there = self.connect_outcome(to, &forward.leader.endpoint) == ConnectOutcome::Node
            && self.nodes[to].running_state.is_some()
            && self.nodes[to].refuses_connections_until <= self.now;
        match self.network.transmit_request(self.now, node, to) {
            DeliveryOutcome::Arrives(at) if is_there => {
                let given_up_at = self.now + CONNECTION_TIMEOUT;
                let last = self
                    .application_mut()
                    .last_arrival_by_link
                    .entry((node, to))
                    .or_default();
                let in_order = at.max(*last + 1);
                *last = in_order.min(given_up_at);
                // A duplicate models a request on a connection that the sender has abandoned.
                for at in [
                    Some(in_order),
                    self.network.maybe_duplicate_with_long_delay(at),
                ]
                .into_iter()
                .flatten()
                {
                    self.schedule_agent_input(
                        at,
                        (to, self.nodes[to].incarnation),
                        StateMachineAgentInput::Request(
                            (node, incarnation, id),
                            forward.request.clone(),
                        ),
                    );
                }
            }
            DeliveryOutcome::Arrives(at) | DeliveryOutcome::Breaks(at) => self
                .schedule_agent_input(
                    at,
                    (node, incarnation),
                    StateMachineAgentInput::Response(id, None),
                ),
            DeliveryOutcome::Vanishes => {}
        }
    }

    /// Executes the work that is queued for a node's state machine, unless it is stalled.
    pub(crate) fn run_state_machine(
        &mut self,
        node: usize,
        incarnation: u64,
    ) -> Result<(), Violation> {
        self.advance_reference_state_machine()?;
        let place = &mut self.nodes[node];
        let running = place
            .running_state
            .as_mut()
            .filter(|_| place.incarnation == incarnation);
        let Some(embedded) = running.and_then(|running| running.state_machine_runtime.as_mut())
        else {
            return Ok(());
        };
        if self.now < embedded.stalled_until && self.phase == Phase::Faults {
            self.event_queue
                .push(self.now + 50 * MS, Event::Apply(node, incarnation));
            return Ok(());
        }
        let subject = &mut self
            .application
            .as_mut()
            .expect("it has a state")
            .state_machine_under_test;
        let mut reports = Vec::new();
        for order in embedded.apply_queue.drain(..) {
            // Restore from a fault-free copy of the disk, because a disk failure would look like a
            // bug in the state machine.
            let image = order.is_snapshot_load().then(|| place.disk.duplicate());
            image.iter().for_each(|image| {
                image.revive();
                cancel_disk_faults(image);
            });
            let report = subject
                .execute_task(node, order, image.as_ref().unwrap_or(&place.disk))
                .map_err(error_to_node_violation(node))?;
            self.stats.state_restores +=
                u64::from(matches!(report, Some(ApplierReport::Loaded(_))));
            reports.extend(report);
        }
        if !reports.is_empty() {
            self.deliver_input(
                node,
                Input::Agent(Box::new(StateMachineAgentInput::Reports(reports))),
            );
        }
        Ok(())
    }

    /// Returns whether all proposals have completed and all running state machines have applied the
    /// whole committed log.
    pub(crate) fn are_state_machines_caught_up(&self) -> bool {
        let Some(program) = &self.application else {
            return true;
        };
        let end = self.checkers.committed_log.log().end().0.cast_unsigned();
        let mut all = self
            .nodes_without_stray_process()
            .iter()
            .flat_map(|node| &node.running_state)
            .flat_map(|running| &running.state_machine_runtime);
        !program
            .pending_calls
            .iter()
            .any(|open| matches!(open, PendingCall::Proposal(..)))
            && all.all(|one| one.apply_progress.status().applied == end)
    }

    pub(crate) fn check_final_state_machines(&mut self) -> Result<(), Violation> {
        self.check_completed_calls()?;
        let end = self.checkers.committed_log.log().end();
        (0..self.scenario.nodes()).try_for_each(|node| {
            self.application_mut()
                .state_machine_under_test
                .check_final(node, end)
                .map_err(error_to_node_violation(node))
        })
    }
}
