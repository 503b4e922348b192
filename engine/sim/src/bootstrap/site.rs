//! The small simulator for the bootstrap scenarios: hosts and an event queue. The event loop of a
//! running node is in `site_iteration.rs`, and the network in `site_network.rs`.

use super::site_application::{Application, ForwardedCall};
use crate::checkers::Violation;
use crate::clients::workload::Batches;
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::trace::Trace;
use crate::world::clocks::Clocks;
use crate::world::disk::{cancel_disk_faults, cut_power, schedule_power_failure};
use crate::world::node::{Node, StartError};
use crate::world::queue::{EventQueue, MS, Nanos, S};
use crate::world::setup::NodeConfig;
use bytes::Bytes;
use quorate_raft::{
    Endpoint, Introduction, NodeId, OffsetAndEpoch, Raft, Request, RequestFailure, RequestId,
    RequestToken, Response, SenderMetadata, Voter,
};
use quorate_storage::sim_disk::SimDisk;
use quorate_wire::renewal::{RenewalRequest, RenewalResponse};
use quorate_wire::{ApiRequest, ApiResponse};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The offset added to all wall clocks. Simulated clocks start in 2023, but a restore derives its
/// offsets and epochs from the clock only from 2026 on.
const WALL_CLOCK_OFFSET_MS: i64 = 100_000_000_000;

/// A simulated node and its state in a bootstrap scenario.
pub(super) struct Host {
    pub(super) node: Node,
    /// The index of the quorum that the node is meant to belong to.
    pub(super) quorum_index: usize,
    /// Whether the node is restarted after a crash.
    pub(super) should_run: bool,
    /// Whether all messages to and from the node are dropped.
    pub(super) is_isolated: bool,
    /// The network that the host is in. No message passes between two networks.
    pub(super) network: u8,
    /// The hosts that have connected to the running process.
    pub(super) callers: BTreeSet<usize>,
    /// The state machine of the running process, in scenarios that have one.
    pub(super) application: Option<Application>,
    /// The address of the last start, as the node has recorded it in its directory.
    pub(super) recorded_address: Option<Endpoint>,
    /// Whether the node has marked its directory as a clone, and so does not start again.
    pub(super) is_clone: bool,
    pub(super) is_disk_busy: bool,
    /// The time of the node's next timer-driven iteration.
    pub(super) next_wakeup_at: Nanos,
    /// The time at which the node appends its next batch, if it is the leader.
    pub(super) next_append_at: Nanos,
}

/// The return address of a request: the sending process and its request id.
#[derive(Clone, Copy)]
pub(super) struct Requester {
    pub(super) host: usize,
    pub(super) incarnation: u64,
    pub(super) destination_id: NodeId,
    pub(super) request_id: RequestId,
}

/// The identity of a message's sender: the introduction sent on its connection, and the stamp
/// attached to the message.
pub(super) type SenderIdentity = (Arc<Introduction>, Option<SenderMetadata>);

/// An event that is delivered to a host.
pub(super) enum HostEvent {
    Start,
    Timer,
    /// The scenario has called the node directly, so its loop has work.
    Wake,
    /// The disk completes its next operation.
    Disk,
    Request(Requester, SenderIdentity, Box<Request>),
    /// A response with its records, and the voters' addresses if it answers a probe.
    Response(Requester, SenderIdentity, Box<Response>, Bytes, Vec<Voter>),
    Failed(Requester, RequestFailure),
    /// A process has exited, which closes its connection and abandons the requests on it.
    Left(Arc<Introduction>, Vec<RequestToken>),
    Forwarded(ForwardedCall, Box<ApiRequest>),
    /// The response to the forwarded call with this id, or `None` if the connection has failed.
    ForwardedResponse(u64, Option<Box<ApiResponse>>),
    /// A client renews keys.
    Renewal(Box<RenewalRequest>),
}

pub(super) struct BootstrapSim<'a> {
    pub(super) scenario: Scenario,
    pub(super) now: Nanos,
    pub(super) rng: Rng,
    pub(super) trace: &'a mut Trace,
    pub(super) hosts: Vec<Host>,
    /// Scheduled events as `(host, incarnation, event)`. An event with an incarnation number is
    /// dropped if the host has restarted since.
    pub(super) event_queue: EventQueue<(usize, Option<u64>, HostEvent)>,
    /// The receivers and senders of the requests that still await a response, by request token.
    pub(super) pending_requesters: BTreeMap<u64, (usize, Requester)>,
    pub(super) request_token_counter: u64,
    pub(super) batch_generator: Batches,
    /// The end of the committed log of each quorum.
    pub(super) committed_end_by_quorum: BTreeMap<usize, OffsetAndEpoch>,
    /// The probability, per mille, that an event arms a crash in one of the node's next disk
    /// operations.
    pub(super) crashes_per_mille: u64,
    /// Whether the hosts' wall clocks are skewed, normally by up to 2 s.
    pub(super) has_clock_skew: bool,
    /// Whether to inject the bug that a clone keeps running, and starts again.
    pub(super) ignores_clone_markers: bool,
    /// The hosts to which stale names still lead, by the port of the name's address.
    pub(super) stale_names: BTreeMap<u16, usize>,
    /// Whether a leader may send records to another quorum's node. Without quorum names, it cannot
    /// tell an empty node from its own emptied voter, so the scenario checks the receivers instead.
    pub(super) may_send_records_to_other_quorum: bool,
    /// Whether each node runs a state machine. The scenario then makes the writes itself, and
    /// judges the nodes by their answers instead of their logs and messages.
    pub(super) runs_applications: bool,
    /// With applications, the hosts that have taken a leader of another quorum for their own.
    pub(super) mixed_hosts: BTreeSet<usize>,
    /// The response to a [`HostEvent::Renewal`], until the scenario takes it.
    pub(super) renewal_response: Option<RenewalResponse>,
}

impl<'a> BootstrapSim<'a> {
    pub(super) fn new(scenario: Scenario, rng: &mut Rng, trace: &'a mut Trace) -> Self {
        Self {
            scenario,
            now: 0,
            trace,
            hosts: Vec::new(),
            event_queue: EventQueue::new(),
            pending_requesters: BTreeMap::new(),
            request_token_counter: 0,
            batch_generator: Batches::new(rng.fork()),
            committed_end_by_quorum: BTreeMap::new(),
            crashes_per_mille: 0,
            has_clock_skew: rng.chance(500),
            ignores_clone_markers: false,
            stale_names: BTreeMap::new(),
            may_send_records_to_other_quorum: false,
            runs_applications: false,
            mixed_hosts: BTreeSet::new(),
            renewal_response: None,
            rng: rng.fork(),
        }
    }

    /// Adds a stopped host and returns its index. The host takes over its address from any earlier
    /// host.
    pub(super) fn add_host(
        &mut self,
        quorum_index: usize,
        node_config: NodeConfig,
        disk: SimDisk,
    ) -> usize {
        let mut clocks = Clocks::new(&mut self.rng, 0);
        if !self.has_clock_skew {
            clocks.reset_wall_clock();
        }
        clocks.jump_wall_clock(WALL_CLOCK_OFFSET_MS);
        self.hosts.push(Host {
            node: Node::new(node_config, disk, clocks),
            quorum_index,
            should_run: false,
            is_isolated: false,
            network: 0,
            callers: BTreeSet::new(),
            application: None,
            recorded_address: None,
            is_clone: false,
            is_disk_busy: false,
            next_wakeup_at: 0,
            next_append_at: 0,
        });
        self.hosts.len() - 1
    }

    /// Schedules a node to start after a random delay of less than `time`.
    pub(super) fn start_host_after_random_delay(&mut self, host: usize, time: Nanos) {
        self.hosts[host].should_run = true;
        let at = self.now + self.rng.below(time);
        self.event_queue.push(at, (host, None, HostEvent::Start));
    }

    /// Cuts a node's power and does not restart it.
    pub(super) fn power_off_host(&mut self, host: usize) {
        self.hosts[host].should_run = false;
        self.crash(host);
    }

    pub(super) fn crash(&mut self, host: usize) {
        self.trace.record_event(self.now, host, "crashes", 0, 0);
        let Host { node, .. } = &mut self.hosts[host];
        node.running_state = None;
        cut_power(&node.disk, &mut self.rng);
        cancel_disk_faults(&node.disk);
        if self.hosts[host].should_run {
            self.start_host_after_random_delay(host, S);
        }
    }

    /// Kills a node's process and does not restart it. Unlike after a power cut, the disk keeps
    /// unflushed data, and the peers see the connections close.
    pub(super) fn kill(&mut self, host: usize) {
        self.trace.record_event(self.now, host, "stops", 0, 0);
        let own = &mut self.hosts[host];
        (own.node.running_state, own.application) = (None, None);
        own.should_run = false;
        self.close_connections(host);
    }

    /// Stops injecting crashes and message loss.
    pub(super) fn stop_faults(&mut self) {
        self.crashes_per_mille = 0;
        self.hosts
            .iter()
            .for_each(|host| cancel_disk_faults(&host.node.disk));
    }

    pub(super) fn raft(&self, host: usize) -> Option<&Raft> {
        let running = self.hosts[host].node.running_state.as_ref()?;
        Some(running.member.replica.raft())
    }

    /// Advances the simulation by `time`.
    pub(super) fn run_for(&mut self, time: Nanos) -> Result<(), Violation> {
        self.run_until(time, |_| Ok(false)).map(drop)
    }

    /// Runs until `is_done` returns true or `time` has passed. Returns false on timeout.
    pub(super) fn run_until(
        &mut self,
        time: Nanos,
        mut is_done: impl FnMut(&Self) -> Result<bool, Violation>,
    ) -> Result<bool, Violation> {
        let end = self.now + time;
        while let Some(at) = self.event_queue.next_event_time().filter(|at| *at <= end) {
            self.now = at;
            let (host, incarnation, step) = self.event_queue.pop().expect("a step is due");
            if incarnation
                .is_none_or(|incarnation| incarnation == self.hosts[host].node.incarnation)
            {
                self.handle_host_event(host, step)?;
            }
            if is_done(self)? {
                return Ok(true);
            }
        }
        self.now = end;
        Ok(false)
    }

    /// Runs until the high watermark of each of `hosts` exceeds everything that their quorum had
    /// committed before the call.
    pub(super) fn await_commit(&mut self, hosts: &[usize]) -> Result<(), Violation> {
        let quorum = self.hosts[hosts[0]].quorum_index;
        let before = self
            .committed_end_by_quorum
            .get(&quorum)
            .map(|end| end.offset);
        let progress_timeout = 20 * self.scenario.fetch_timeout_ms() * MS + 15 * S;
        let has_committed = |site: &Self| {
            let known = |host: &usize| site.raft(*host).and_then(Raft::high_watermark);
            Ok(hosts.iter().all(|host| known(host) > before))
        };
        if self.run_until(progress_timeout, has_committed)? {
            Ok(())
        } else {
            Err(Violation::Stuck {
                waited_ms: progress_timeout / MS,
                what: format!("the hosts {hosts:?} of a new quorum commit nothing"),
            })
        }
    }

    fn handle_host_event(&mut self, host: usize, step: HostEvent) -> Result<(), Violation> {
        let is_running = self.hosts[host].node.running_state.is_some();
        match step {
            HostEvent::Start if is_running || !self.hosts[host].should_run => Ok(()),
            HostEvent::Start => self.start_host(host),
            HostEvent::Request(requester, ..) if !is_running => {
                self.send_to_requester(
                    host,
                    requester,
                    HostEvent::Failed(requester, RequestFailure::Refused),
                );
                Ok(())
            }
            HostEvent::Forwarded(call, _) if !is_running => {
                self.respond_to_forwarded_call(host, call, None);
                Ok(())
            }
            _ if !is_running => Ok(()),
            step => {
                if self.rng.chance(self.crashes_per_mille) {
                    schedule_power_failure(&self.hosts[host].node.disk, self.rng.between(1, 20));
                }
                self.run_iteration(host, step)
            }
        }
    }

    /// Starts a node's process now, unless it finds that it is a clone.
    pub(super) fn start_host(&mut self, host: usize) -> Result<(), Violation> {
        if self.hosts[host].is_clone && !self.ignores_clone_markers {
            return Ok(());
        }
        let seed = self.rng.next_u64();
        let own = &mut self.hosts[host];
        (own.is_disk_busy, own.next_wakeup_at) = (false, 0);
        own.callers.clear();
        match own
            .node
            .start_without_reading_log(self.now, &self.scenario, seed)
        {
            Ok(()) if self.finds_original_at_old_address(host) => {
                self.trace
                    .record_event(self.now, host, "finds its original", 0, 0);
                let own = &mut self.hosts[host];
                (own.is_clone, own.node.running_state) = (true, None);
                Ok(())
            }
            Ok(()) => {
                let own = &mut self.hosts[host];
                own.recorded_address = Some(own.node.address.clone());
                if self.runs_applications {
                    own.application = Some(Application::attach(&mut own.node, seed));
                }
                self.run_iteration(host, HostEvent::Timer)
            }
            Err(StartError::Crashed) => {
                self.crash(host);
                Ok(())
            }
            Err(error) => Err(error.into_violation(self.hosts[host].node.id)),
        }
    }
}
