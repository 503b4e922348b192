//! Some hosts and the network between them. `site_turn.rs` is what a running node does there.

use crate::checkers::Violation;
use crate::clients::workload::Batches;
use crate::rng::Rng;
use crate::scenario::Scenario;
use crate::trace::Trace;
use crate::world::clocks::Clocks;
use crate::world::disk::{arm_crash, cut_power, disarm};
use crate::world::node::{Node, StartError};
use crate::world::queue::{MS, Nanos, Queue, S};
use crate::world::setup::Claim;
use bytes::Bytes;
use quorate_raft::{
    Introduction, NodeId, OffsetAndEpoch, Raft, Request, RequestFailure, RequestId, Response, Stamp,
};
use quorate_storage::sim_disk::SimDisk;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The clocks of a run are in 2023. The numbers of restores follow the clock from 2026 on.
const LATER_MS: i64 = 100_000_000_000;

/// A node with its place in the story.
pub(super) struct Host {
    pub(super) node: Node,
    /// The quorum that it is meant for.
    pub(super) quorum: usize,
    /// It is started again after a crash.
    pub(super) is_wanted: bool,
    /// No message leaves it or reaches it.
    pub(super) is_cut_off: bool,
    pub(super) is_disk_busy: bool,
    /// Its next turn without any input.
    pub(super) wakes_at: Nanos,
    /// When it appends next, if it leads.
    pub(super) append_at: Nanos,
}

/// Who waits for a response.
#[derive(Clone, Copy)]
pub(super) struct Asker {
    pub(super) host: usize,
    pub(super) life: u64,
    pub(super) addressed: NodeId,
    pub(super) id: RequestId,
}

/// The sender of a message, as its connection and its stamp describe it.
pub(super) type Sender = (Arc<Introduction>, Option<Stamp>);

/// Something that happens to a host.
pub(super) enum Step {
    Start,
    Turn,
    /// The disk has done its next piece of work.
    Disk,
    Request(Asker, Sender, Box<Request>),
    Response(Asker, Sender, Box<Response>, Bytes),
    Failed(Asker, RequestFailure),
}

pub(super) struct Site<'a> {
    pub(super) scenario: Scenario,
    pub(super) now: Nanos,
    pub(super) rng: Rng,
    pub(super) trace: &'a mut Trace,
    pub(super) hosts: Vec<Host>,
    /// The host, the life that the step belongs to if only one, and the step.
    pub(super) queue: Queue<(usize, Option<u64>, Step)>,
    /// The requests that hosts have taken, by token.
    pub(super) taken: BTreeMap<u64, Asker>,
    pub(super) tokens: u64,
    pub(super) batches: Batches,
    /// The end of the committed log of each quorum.
    pub(super) committed: BTreeMap<usize, OffsetAndEpoch>,
    /// Of 1000 steps, those before which a node crashes.
    pub(super) crashes_per_mille: u64,
    /// Clocks differ by up to 2 s.
    pub(super) has_skew: bool,
}

impl<'a> Site<'a> {
    pub(super) fn new(scenario: Scenario, rng: &mut Rng, trace: &'a mut Trace) -> Self {
        Self {
            scenario,
            now: 0,
            trace,
            hosts: Vec::new(),
            queue: Queue::new(),
            taken: BTreeMap::new(),
            tokens: 0,
            batches: Batches::new(rng.fork()),
            committed: BTreeMap::new(),
            crashes_per_mille: 0,
            has_skew: rng.chance(500),
            rng: rng.fork(),
        }
    }

    /// Adds a host that is down. It gets the messages for its address from now on.
    pub(super) fn add(&mut self, quorum: usize, claim: Claim, disk: SimDisk) -> usize {
        let mut clocks = Clocks::new(&mut self.rng, 0);
        if !self.has_skew {
            clocks.set_wall();
        }
        clocks.jump_wall(LATER_MS);
        self.hosts.push(Host {
            node: Node::new(claim, disk, clocks),
            quorum,
            is_wanted: false,
            is_cut_off: false,
            is_disk_busy: false,
            wakes_at: 0,
            append_at: 0,
        });
        self.hosts.len() - 1
    }

    /// Starts a node within this time.
    pub(super) fn start_within(&mut self, host: usize, time: Nanos) {
        self.hosts[host].is_wanted = true;
        let at = self.now + self.rng.below(time);
        self.queue.push(at, (host, None, Step::Start));
    }

    /// Power fails at a node, and nobody starts it.
    pub(super) fn switch_off(&mut self, host: usize) {
        self.hosts[host].is_wanted = false;
        self.crash(host);
    }

    pub(super) fn crash(&mut self, host: usize) {
        self.trace.note(self.now, host, "crashes", 0, 0);
        let Host { node, .. } = &mut self.hosts[host];
        node.running = None;
        cut_power(&node.disk, &mut self.rng);
        disarm(&node.disk);
        if self.hosts[host].is_wanted {
            self.start_within(host, S);
        }
    }

    /// No more crashes happen.
    pub(super) fn calm_down(&mut self) {
        self.crashes_per_mille = 0;
        self.hosts.iter().for_each(|host| disarm(&host.node.disk));
    }

    pub(super) fn raft(&self, host: usize) -> Option<&Raft> {
        let running = self.hosts[host].node.running.as_ref()?;
        Some(running.member.replica.raft())
    }

    /// Lets this time pass.
    pub(super) fn run_for(&mut self, time: Nanos) -> Result<(), Violation> {
        self.run_until(time, |_| Ok(false)).map(drop)
    }

    /// Runs until `is_done` says so, or this time has passed. Whether it is done.
    pub(super) fn run_until(
        &mut self,
        time: Nanos,
        mut is_done: impl FnMut(&Self) -> Result<bool, Violation>,
    ) -> Result<bool, Violation> {
        let end = self.now + time;
        while let Some(at) = self.queue.next_at().filter(|at| *at <= end) {
            self.now = at;
            let (host, life, step) = self.queue.pop().expect("a step is due");
            if life.is_none_or(|life| life == self.hosts[host].node.life) {
                self.take_step(host, step)?;
            }
            if is_done(self)? {
                return Ok(true);
            }
        }
        self.now = end;
        Ok(false)
    }

    /// Runs until each of these hosts knows of a commit after all earlier ones of its quorum.
    pub(super) fn await_commit(&mut self, hosts: &[usize]) -> Result<(), Violation> {
        let quorum = self.hosts[hosts[0]].quorum;
        let before = self.committed.get(&quorum).map(|end| end.offset);
        let patience = 20 * self.scenario.fetch_timeout_ms() * MS + 15 * S;
        let has_committed = |site: &Self| {
            let known = |host: &usize| site.raft(*host).and_then(Raft::high_watermark);
            Ok(hosts.iter().all(|host| known(host) > before))
        };
        match self.run_until(patience, has_committed)? {
            true => Ok(()),
            false => Err(Violation::Stuck {
                waited_ms: patience / MS,
                what: format!("the hosts {hosts:?} of a new quorum commit nothing"),
            }),
        }
    }

    fn take_step(&mut self, host: usize, step: Step) -> Result<(), Violation> {
        let is_running = self.hosts[host].node.running.is_some();
        match step {
            Step::Start if is_running || !self.hosts[host].is_wanted => Ok(()),
            Step::Start => self.start(host),
            Step::Request(asker, ..) if !is_running => {
                self.send_back(host, asker, Step::Failed(asker, RequestFailure::Refused));
                Ok(())
            }
            _ if !is_running => Ok(()),
            step => {
                if self.rng.chance(self.crashes_per_mille) {
                    arm_crash(&self.hosts[host].node.disk, self.rng.between(1, 20));
                }
                self.turn(host, step)
            }
        }
    }

    fn start(&mut self, host: usize) -> Result<(), Violation> {
        let (seed, own) = (self.rng.next_u64(), &mut self.hosts[host]);
        (own.is_disk_busy, own.wakes_at) = (false, 0);
        match own.node.start_unread(self.now, &self.scenario, seed) {
            Ok(()) => self.turn(host, Step::Turn),
            Err(StartError::Crashed) => {
                self.crash(host);
                Ok(())
            }
            Err(error) => Err(error.into_violation(own.node.id)),
        }
    }

    /// Has a message travel, unless it is lost.
    pub(super) fn send(&mut self, from: usize, (to, life): (usize, Option<u64>), step: Step) {
        let is_lost = self.crashes_per_mille > 0 && self.rng.chance(20);
        if !is_lost && !self.hosts[from].is_cut_off && !self.hosts[to].is_cut_off {
            let at = self.now + self.scenario.network.healthy().next(&mut self.rng);
            self.queue.push(at, (to, life, step));
        }
    }

    pub(super) fn send_back(&mut self, from: usize, asker: Asker, step: Step) {
        self.send(from, (asker.host, Some(asker.life)), step);
    }
}
