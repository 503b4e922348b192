//! The small simulator for the bootstrap scenarios: hosts, a network and an event queue. The event
//! loop of a running node is in `site_iteration.rs`.

use crate::checkers::Violation;
use crate::clients::workload::Batches;
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::trace::Trace;
use crate::world::clocks::Clocks;
use crate::world::disk::{arm_crash, cut_power, disarm};
use crate::world::node::{Node, StartError};
use crate::world::queue::{MS, Nanos, Queue, S};
use crate::world::setup::NodeConfig;
use bytes::Bytes;
use quorate_raft::{
    Introduction, NodeId, OffsetAndEpoch, Raft, Request, RequestFailure, RequestId, Response, Stamp,
};
use quorate_storage::sim_disk::SimDisk;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The offset added to all wall clocks. Simulated clocks start in 2023, but a restore derives its
/// offsets and epochs from the clock only from 2026 on.
const WALL_CLOCK_OFFSET_MS: i64 = 100_000_000_000;

/// A simulated node and its state in a bootstrap scenario.
pub(super) struct Host {
    pub(super) node: Node,
    /// The index of the quorum that the node is meant to belong to.
    pub(super) quorum: usize,
    /// Whether the node is restarted after a crash.
    pub(super) should_run: bool,
    /// Whether all messages to and from the node are dropped.
    pub(super) is_cut_off: bool,
    /// Whether the node has marked its directory as a clone, and so does not start again.
    pub(super) is_clone: bool,
    pub(super) is_disk_busy: bool,
    /// The time of the node's next timer-driven iteration.
    pub(super) wakes_at: Nanos,
    /// The time at which the node appends its next batch, if it is the leader.
    pub(super) append_at: Nanos,
}

/// The return address of a request: the sending process and its request id.
#[derive(Clone, Copy)]
pub(super) struct Requester {
    pub(super) host: usize,
    pub(super) incarnation: u64,
    pub(super) addressed: NodeId,
    pub(super) id: RequestId,
}

/// The identity of a message's sender: the introduction sent on its connection, and the stamp
/// attached to the message.
pub(super) type Sender = (Arc<Introduction>, Option<Stamp>);

/// An event that is delivered to a host.
pub(super) enum Step {
    Start,
    Timer,
    /// The disk completes its next operation.
    Disk,
    Request(Requester, Sender, Box<Request>),
    Response(Requester, Sender, Box<Response>, Bytes),
    Failed(Requester, RequestFailure),
}

pub(super) struct Site<'a> {
    pub(super) scenario: Scenario,
    pub(super) now: Nanos,
    pub(super) rng: Rng,
    pub(super) trace: &'a mut Trace,
    pub(super) hosts: Vec<Host>,
    /// Scheduled events as `(host, incarnation, event)`. An event with an incarnation number is
    /// dropped if the host has restarted since.
    pub(super) queue: Queue<(usize, Option<u64>, Step)>,
    /// The senders of received requests that still await a response, by request token.
    pub(super) pending_senders: BTreeMap<u64, Requester>,
    pub(super) tokens: u64,
    pub(super) batches: Batches,
    /// The end of the committed log of each quorum.
    pub(super) committed: BTreeMap<usize, OffsetAndEpoch>,
    /// The probability, per mille, that an event arms a crash in one of the node's next disk
    /// operations.
    pub(super) crashes_per_mille: u64,
    /// Whether the hosts' wall clocks are skewed, normally by up to 2 s.
    pub(super) has_skew: bool,
    /// Whether to inject the bug that a clone keeps running, and starts again.
    pub(super) ignores_clone_markers: bool,
}

impl<'a> Site<'a> {
    pub(super) fn new(scenario: Scenario, rng: &mut Rng, trace: &'a mut Trace) -> Self {
        Self {
            scenario,
            now: 0,
            trace,
            hosts: Vec::new(),
            queue: Queue::new(),
            pending_senders: BTreeMap::new(),
            tokens: 0,
            batches: Batches::new(rng.fork()),
            committed: BTreeMap::new(),
            crashes_per_mille: 0,
            has_skew: rng.chance(500),
            ignores_clone_markers: false,
            rng: rng.fork(),
        }
    }

    /// Adds a stopped host and returns its index. The host takes over its address from any earlier
    /// host.
    pub(super) fn add(&mut self, quorum: usize, node_config: NodeConfig, disk: SimDisk) -> usize {
        let mut clocks = Clocks::new(&mut self.rng, 0);
        if !self.has_skew {
            clocks.set_wall();
        }
        clocks.jump_wall(WALL_CLOCK_OFFSET_MS);
        self.hosts.push(Host {
            node: Node::new(node_config, disk, clocks),
            quorum,
            should_run: false,
            is_cut_off: false,
            is_clone: false,
            is_disk_busy: false,
            wakes_at: 0,
            append_at: 0,
        });
        self.hosts.len() - 1
    }

    /// Schedules a node to start after a random delay of less than `time`.
    pub(super) fn start_within(&mut self, host: usize, time: Nanos) {
        self.hosts[host].should_run = true;
        let at = self.now + self.rng.below(time);
        self.queue.push(at, (host, None, Step::Start));
    }

    /// Cuts a node's power and does not restart it.
    pub(super) fn switch_off(&mut self, host: usize) {
        self.hosts[host].should_run = false;
        self.crash(host);
    }

    pub(super) fn crash(&mut self, host: usize) {
        self.trace.note(self.now, host, "crashes", 0, 0);
        let Host { node, .. } = &mut self.hosts[host];
        node.running = None;
        cut_power(&node.disk, &mut self.rng);
        disarm(&node.disk);
        if self.hosts[host].should_run {
            self.start_within(host, S);
        }
    }

    /// Stops injecting crashes and message loss.
    pub(super) fn stop_faults(&mut self) {
        self.crashes_per_mille = 0;
        self.hosts.iter().for_each(|host| disarm(&host.node.disk));
    }

    pub(super) fn raft(&self, host: usize) -> Option<&Raft> {
        let running = self.hosts[host].node.running.as_ref()?;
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
        while let Some(at) = self.queue.next_at().filter(|at| *at <= end) {
            self.now = at;
            let (host, incarnation, step) = self.queue.pop().expect("a step is due");
            if incarnation
                .is_none_or(|incarnation| incarnation == self.hosts[host].node.incarnation)
            {
                self.take_step(host, step)?;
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
        let quorum = self.hosts[hosts[0]].quorum;
        let before = self.committed.get(&quorum).map(|end| end.offset);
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

    fn take_step(&mut self, host: usize, step: Step) -> Result<(), Violation> {
        let is_running = self.hosts[host].node.running.is_some();
        match step {
            Step::Start if is_running || !self.hosts[host].should_run => Ok(()),
            Step::Start if self.hosts[host].is_clone && !self.ignores_clone_markers => Ok(()),
            Step::Start => self.start(host),
            Step::Request(requester, ..) if !is_running => {
                self.send_back(
                    host,
                    requester,
                    Step::Failed(requester, RequestFailure::Refused),
                );
                Ok(())
            }
            _ if !is_running => Ok(()),
            step => {
                if self.rng.chance(self.crashes_per_mille) {
                    arm_crash(&self.hosts[host].node.disk, self.rng.between(1, 20));
                }
                self.run_iteration(host, step)
            }
        }
    }

    fn start(&mut self, host: usize) -> Result<(), Violation> {
        let seed = self.rng.next_u64();
        let own = &mut self.hosts[host];
        (own.is_disk_busy, own.wakes_at) = (false, 0);
        match own
            .node
            .start_without_read_back(self.now, &self.scenario, seed)
        {
            Ok(()) => self.run_iteration(host, Step::Timer),
            Err(StartError::Crashed) => {
                self.crash(host);
                Ok(())
            }
            Err(error) => Err(error.into_violation(own.node.id)),
        }
    }

    /// Schedules the delivery of a message, unless it is randomly lost or either host is isolated.
    pub(super) fn send(
        &mut self,
        from: usize,
        (to, incarnation): (usize, Option<u64>),
        step: Step,
    ) {
        let is_lost = self.crashes_per_mille > 0 && self.rng.chance(20);
        if !is_lost && !self.hosts[from].is_cut_off && !self.hosts[to].is_cut_off {
            let at = self.now + self.scenario.network.healthy().next(&mut self.rng);
            self.queue.push(at, (to, incarnation, step));
        }
    }

    pub(super) fn send_back(&mut self, from: usize, requester: Requester, step: Step) {
        self.send(from, (requester.host, Some(requester.incarnation)), step);
    }
}
