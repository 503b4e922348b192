//! The calls that a bootstrap scenario makes to its nodes, as an operator or as an application. It
//! also runs the applications, and carries their calls to the leader and back.

use super::site::{BootstrapSim, HostEvent};
use super::site_application::{Application, ForwardedCall};
use crate::checkers::Violation;
use crate::world::node::RunningNode;
use crate::world::queue::MS;
use quorate_raft::{EndQuorumEpochRequest, Request, RequestToken};
use quorate_replica::Now;
use quorate_replica::client_service::Reply;
use quorate_replica::replica::Replica;
use quorate_state::driver::Call;
use quorate_wire::ApiResponse;

impl BootstrapSim<'_> {
    /// Calls the replica of a running node, as a command of the operator does.
    pub(super) fn call_replica<T>(
        &mut self,
        host: usize,
        call: impl FnOnce(&mut Replica, Now) -> T,
    ) -> Result<(), Violation> {
        let node = &mut self.hosts[host].node;
        let now = node.clocks(self.now);
        let running = node.running_state.as_mut().expect("it runs");
        call(&mut running.member.replica, now);
        self.run_iteration(host, HostEvent::Wake)
    }

    /// Asks `leader` to hand over to the host `successor`, and gives them time for that.
    pub(super) fn transfer_leadership(
        &mut self,
        leader: usize,
        successor: usize,
    ) -> Result<(), Violation> {
        let successor = self.hosts[successor].node.node_config.replica;
        self.call_replica(leader, |replica, now| {
            let request = Request::EndQuorumEpoch(EndQuorumEpochRequest {
                leader_id: replica.raft().node_id(),
                epoch: replica.raft().epoch(),
                preferred_candidates: vec![successor],
                endpoint: None,
                has_slow_disk: false,
            });
            replica.on_stamped_request(now, RequestToken(0), None, None, &request);
        })?;
        self.run_for(300 * MS)
    }

    /// Passes a call of the application to a running node.
    pub(super) fn call(&mut self, host: usize, call: Call) -> Result<(), Violation> {
        let own = &mut self.hosts[host];
        let now = own.node.clocks(self.now);
        let running = own.node.running_state.as_mut().expect("it runs");
        let agent = &mut own.application.as_mut().expect("it has one").agent;
        agent.on_application_call(now, &mut running.member.replica, call);
        self.run_iteration(host, HostEvent::Wake)
    }

    /// Runs a node's agent and its state machine until both are idle, and sends their messages.
    pub(super) fn run_application(
        &mut self,
        host: usize,
        running: &mut RunningNode,
        now: Now,
    ) -> Result<(), Violation> {
        let own = &mut self.hosts[host];
        let Some(Application {
            agent,
            applier,
            received_calls,
        }) = &mut own.application
        else {
            return Ok(());
        };
        let replica = &mut running.member.replica;
        agent.run_iteration(now, replica, false);
        while !agent.outbox.applier_tasks.is_empty() {
            for task in std::mem::take(&mut agent.outbox.applier_tasks) {
                if let Some(report) = applier.execute_task(task, &own.node.disk) {
                    agent.on_applier_report(now, replica, report);
                }
            }
            agent.run_iteration(now, replica, false);
        }
        agent.check_invariants();
        if let Some(reason) = agent.stop_reason() {
            return Err(Violation::State(format!("node {}: {reason}", own.node.id)));
        }
        let incarnation = own.node.incarnation;
        let requests = std::mem::take(&mut agent.outbox.requests_to_leader);
        let responses = Vec::from_iter(agent.outbox.responses.drain(..).map(|answer| {
            let Reply::Response(response) = answer.reply else {
                unreachable!("an agent responds")
            };
            let index = answer.origin.connection.number() as usize;
            (received_calls[index], response)
        }));
        for (call, response) in responses {
            self.respond_to_forwarded_call(host, call, Some(response));
        }
        for (forward, _) in requests {
            let call = ForwardedCall {
                host,
                incarnation,
                id: forward.id,
            };
            match self.resolve(&forward.leader.endpoint) {
                Some(leader) => {
                    let step = HostEvent::Forwarded(call, Box::new(forward.request));
                    self.send(host, (leader, None), step);
                }
                None => self.respond_to_forwarded_call(host, call, None),
            }
        }
        Ok(())
    }

    pub(super) fn respond_to_forwarded_call(
        &mut self,
        from: usize,
        call: ForwardedCall,
        response: Option<ApiResponse>,
    ) {
        let step = HostEvent::ForwardedResponse(call.id, response.map(Box::new));
        self.send(from, (call.host, Some(call.incarnation)), step);
    }
}
