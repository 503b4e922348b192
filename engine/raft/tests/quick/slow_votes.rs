//! Tests that elections converge when persisting a vote is slow.
//!
//! This is a discrete-event simulation. Each replica writes its election states one at a time, with
//! a random latency, while messages and log flushes take one millisecond. A slow disk adds its
//! flush time to each log write, and four flushes to each election state and each new epoch in the
//! log.

use crate::common::chance::Chance;
use crate::replica::{FromPeer, config, open, store_identity_files};
use quorate_raft::*;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, VecDeque};

const MS: u64 = 1_000_000;

/// The one-way network latency between voters, in nanoseconds.
const TRAVEL: u64 = MS;

/// The default of `controller.quorum.election.timeout.ms`, in nanoseconds.
const ELECTION_TIMEOUT: u64 = 1_000 * MS;

/// The flushes that it takes to replace a state file on ext4.
const FLUSHES_PER_FILE: u64 = 4;

#[derive(Clone, Debug)]
enum Event {
    Request(usize, usize, RequestId, Request),
    Response(usize, usize, RequestId, Response, Option<BatchMeta>),
    /// A connection was refused because the destination node is down.
    Refused(usize, usize, RequestId),
    Saved(usize, ElectionSeq),
    Flushed(usize, Generation, Offset),
}

struct Node {
    raft: Option<Raft>,
    /// The queue of election state writes. The first entry is being written.
    unsaved: VecDeque<ElectionSeq>,
    pending_requests: HashMap<RequestToken, (usize, RequestId)>,
    /// The extra time of each flush, in nanoseconds.
    flush_delay: u64,
    /// The last epoch in the log that the node has begun to write.
    written_epoch: Epoch,
}

/// A simulated quorum with a shared clock and a queue of scheduled events.
struct Quorum {
    now: u64,
    nodes: Vec<Node>,
    events: Vec<Option<Event>>,
    due: BinaryHeap<Reverse<(u64, usize)>>,
    chance: Chance,
    /// The minimum and maximum time to persist a vote, in milliseconds.
    save_ms: (u64, u64),
    next_token: u64,
}

impl Quorum {
    fn start(voters: i32, save_ms: (u64, u64), seed: u64) -> Self {
        let mut quorum = Self {
            now: 0,
            nodes: Vec::new(),
            events: Vec::new(),
            due: BinaryHeap::new(),
            chance: Chance(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1),
            save_ms,
            next_token: 1,
        };
        let ids: Vec<NodeId> = (1..=voters).collect();
        for id in &ids {
            let config = Config {
                seed,
                ..config(*id, &ids)
            };
            let mut out = Outputs::new();
            let raft = open(config, StoredState::default(), Instant(0), &mut out);
            quorum.nodes.push(Node {
                raft: Some(raft),
                unsaved: VecDeque::new(),
                pending_requests: HashMap::new(),
                flush_delay: 0,
                written_epoch: Epoch(0),
            });
            let index = quorum.nodes.len() - 1;
            quorum.carry_out(index, out);
        }
        quorum
    }

    fn schedule(&mut self, after: u64, event: Event) {
        self.due
            .push(Reverse((self.now + after, self.events.len())));
        self.events.push(Some(event));
    }

    fn save_next(&mut self, node: usize) {
        if let Some(seq) = self.nodes[node].unsaved.front().copied() {
            let (least, most) = self.save_ms;
            let takes = self.chance.between(least * MS, most * MS)
                + FLUSHES_PER_FILE * self.nodes[node].flush_delay;
            self.schedule(takes, Event::Saved(node, seq));
        }
    }

    fn carry_out(&mut self, node: usize, out: Outputs) {
        for output in out {
            let raft = self.nodes[node].raft.as_ref().expect("it runs");
            let generation = raft.generation();
            match output {
                // No voter moves, so discovery has nothing to find.
                Output::Send { to, .. } if is_probe_peer_id(to.id) => {}
                Output::Send { to, id, request } => {
                    let other = usize::try_from(to.id - 1).expect("voters only");
                    self.schedule(TRAVEL, Event::Request(node, other, id, request));
                }
                Output::Respond { token, response } => self.respond(node, token, response, None),
                Output::RespondFetch {
                    token, response, ..
                } => {
                    // Send all remaining records as a single batch.
                    let end_offset = raft.log_end_offset();
                    let batch = response.records_from.map(|base_offset| BatchMeta {
                        base_offset,
                        end_offset,
                        epoch: raft.last_epoch(),
                    });
                    self.respond(node, token, Response::Fetch(response), batch);
                }
                Output::AppendLeaderChange { .. } | Output::AppendFetched { .. } => {
                    let (end, epoch) = (raft.log_end_offset(), raft.last_epoch());
                    let disk = &mut self.nodes[node];
                    let is_new_epoch = std::mem::replace(&mut disk.written_epoch, epoch) != epoch;
                    let flushes = 1 + u64::from(is_new_epoch) * FLUSHES_PER_FILE;
                    let takes = MS + flushes * disk.flush_delay;
                    self.schedule(takes, Event::Flushed(node, generation, end));
                }
                Output::Truncate {
                    end_offset,
                    generation,
                } => self.schedule(MS, Event::Flushed(node, generation, end_offset)),
                Output::PersistElection { seq, .. } => {
                    let unsaved = &mut self.nodes[node].unsaved;
                    // The new election state supersedes a queued write that has not started.
                    unsaved.truncate(1);
                    unsaved.push_back(seq);
                    if unsaved.len() == 1 {
                        self.save_next(node);
                    }
                }
                _ => {}
            }
        }
    }

    fn respond(
        &mut self,
        node: usize,
        token: RequestToken,
        response: Response,
        batch: Option<BatchMeta>,
    ) {
        let asked = self.nodes[node].pending_requests.remove(&token);
        let (requester, id) = asked.expect("one response for each request");
        self.schedule(
            TRAVEL,
            Event::Response(node, requester, id, response, batch),
        );
    }

    fn step(&mut self, node: usize, act: impl FnOnce(&mut Raft, Instant, &mut Outputs)) {
        let now = Instant(self.now);
        let mut out = Outputs::new();
        if let Some(raft) = &mut self.nodes[node].raft {
            act(raft, now, &mut out);
            store_identity_files(raft, now);
            raft.finish_turn(now, &mut out);
            self.carry_out(node, out);
        }
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Request(from, to, id, _) if self.nodes[to].raft.is_none() => {
                self.schedule(TRAVEL, Event::Refused(to, from, id));
            }
            Event::Request(from, to, id, request) => {
                let token = RequestToken(self.next_token);
                self.next_token += 1;
                self.nodes[to].pending_requests.insert(token, (from, id));
                self.step(to, |raft, now, out| {
                    raft.on_request(now, token, &request, out);
                });
            }
            Event::Response(from, to, id, response, batch) => {
                let from = i32::try_from(from).expect("few") + 1;
                self.step(to, |raft, now, out| {
                    raft.on_response(now, from, id, &response, batch.as_slice(), out);
                });
            }
            Event::Refused(from, to, id) => {
                let from = i32::try_from(from).expect("few") + 1;
                let failure = RequestFailure::Refused;
                self.step(to, |raft, now, out| {
                    raft.on_request_failed(now, from, id, failure, out);
                });
            }
            Event::Saved(node, _) if self.nodes[node].raft.is_none() => {}
            Event::Saved(node, seq) => {
                self.nodes[node].unsaved.pop_front();
                self.save_next(node);
                self.step(node, |raft, now, out| {
                    raft.on_election_persisted(now, seq, out);
                });
            }
            Event::Flushed(node, generation, end) => self.step(node, |raft, now, out| {
                raft.on_flushed(now, generation, end, out);
            }),
        }
    }

    /// Advances the clock to the next timer or event and processes it. Stops at `until` if nothing
    /// is due by then.
    fn go_on(&mut self, until: u64) {
        let deadline = |node: &Node| Some(node.raft.as_ref()?.next_deadline()?.0);
        let timers = self.nodes.iter().map(deadline).enumerate();
        let timer = timers.filter_map(|(node, at)| Some((at?, node))).min();
        let event = self.due.peek().map_or(u64::MAX, |Reverse((at, _))| *at);
        let next = timer.map_or(event, |(at, _)| at.min(event)).max(self.now);
        self.now = next.min(until);
        if next > until {
            return;
        }
        match timer {
            Some((at, node)) if at < event => self.step(node, |raft, now, out| {
                raft.on_tick(now, out);
            }),
            _ => {
                let Reverse((_, index)) = self.due.pop().expect("it is due");
                let event = self.events[index].take().expect("it happens once");
                self.happen(event);
            }
        }
    }

    /// Returns the node index and epoch of the newest leader that has committed a record in its
    /// epoch.
    fn leader(&self) -> Option<(usize, Epoch)> {
        let leads = |(index, node): (usize, &Node)| {
            let raft = node.raft.as_ref()?;
            let leads = raft.role() == Role::Leader && raft.high_watermark().is_some();
            leads.then(|| (index, raft.epoch()))
        };
        let leaders = self.nodes.iter().enumerate().filter_map(leads);
        leaders.max_by_key(|(_, epoch)| *epoch)
    }

    /// Runs until one leader has lasted for 30 seconds. Returns the nanoseconds from this call to
    /// that leader's first commit.
    fn time_to_lasting_leader(&mut self) -> u64 {
        const LASTING: u64 = 30_000 * MS;
        let begin = self.now;
        let mut leader = None;
        let mut since = begin;
        while self.now < begin + 300_000 * MS {
            self.go_on(u64::MAX);
            let now = self.leader();
            if now != leader || now.is_none() {
                (leader, since) = (now, self.now);
            }
            if self.now >= since + LASTING {
                return since - begin;
            }
        }
        panic!("no leader stayed within five minutes");
    }

    /// Starts a healthy quorum, waits for its leader, and then gives the followers the flush times
    /// in `flush_ms`. A follower with `None` is killed.
    fn with_slow_followers(flush_ms: &[Option<u64>], seed: u64) -> Self {
        let voters = i32::try_from(flush_ms.len() + 1).expect("few");
        let mut quorum = Self::start(voters, (1, 2), seed);
        quorum.time_to_lasting_leader();
        let (leader, _) = quorum.leader().expect("it lasted");
        let followers = (0..quorum.nodes.len()).filter(|node| *node != leader);
        for (node, flush_ms) in followers.zip(flush_ms) {
            match flush_ms {
                Some(ms) => quorum.nodes[node].flush_delay = ms * MS,
                None => quorum.kill(node),
            }
        }
        quorum
    }

    /// Ends a node's process, which fails the requests that it has not answered.
    fn kill(&mut self, node: usize) {
        self.nodes[node].raft = None;
        let mut pending = Vec::from_iter(self.nodes[node].pending_requests.drain());
        pending.sort_by_key(|(token, _)| token.0);
        for (_, (requester, id)) in pending {
            self.schedule(TRAVEL, Event::Refused(node, requester, id));
        }
    }

    /// Kills the leader. Returns the ms until a lasting leader commits, and the epochs that it
    /// took.
    fn fail_over(&mut self) -> (u64, i32) {
        let (leader, before) = self.leader().expect("there is a leader");
        self.kill(leader);
        let time = self.time_to_lasting_leader();
        let (_, after) = self.leader().expect("it lasted");
        (time / MS, after.0 - before.0)
    }
}

/// The number of elections measured per configuration: half in new quorums, and half after a leader
/// crash.
const ELECTIONS: u64 = 100;

/// Simulates elections and returns their 90th percentile and maximum duration, both rounded up to
/// whole election timeouts.
fn elections(voters: i32, save_ms: (u64, u64)) -> (u64, u64) {
    let mut times = Vec::new();
    for seed in 1..=ELECTIONS / 2 {
        let mut quorum = Quorum::start(voters, save_ms, seed);
        times.push(quorum.time_to_lasting_leader());
        let (leader, _) = quorum.leader().expect("it lasted");
        quorum.nodes[leader].raft = None;
        times.push(quorum.time_to_lasting_leader());
    }
    times.sort_unstable();
    println!("{voters} voters that save a vote in {save_ms:?} ms:");
    for share in [50, 90, 99, 100] {
        let time = times[(times.len() - 1) * share / 100];
        println!("  {share} % of the elections within {} ms", time / MS);
    }
    let timeouts = |time: u64| time.div_ceil(ELECTION_TIMEOUT);
    (
        timeouts(times[times.len() * 9 / 10]),
        timeouts(times[times.len() - 1]),
    )
}

/// Checks that a leader is elected within a few election timeouts when each fsync takes 100 to 300
/// ms.
///
/// Persisting a vote takes two fsyncs, one for the file and one for its directory, so each write
/// takes 200 to 600 ms.
#[test]
fn leader_is_elected_within_a_few_timeouts_although_fsyncs_take_100_to_300_ms() {
    for voters in [3, 5] {
        let (most, longest) = elections(voters, (200, 600));
        assert!(most <= 6 && longest <= 12, "{most} and {longest} timeouts");
    }
}

/// The number of seeds for each combination of disks.
const SEEDS: u64 = 30;

/// Returns the longest time in ms and the most epochs of several failovers with these followers.
fn worst_failover(flush_ms: &[Option<u64>]) -> (u64, i32) {
    let failovers = (1..=SEEDS).map(|seed| Quorum::with_slow_followers(flush_ms, seed).fail_over());
    failovers.fold((0, 0), |worst, one| {
        (worst.0.max(one.0), worst.1.max(one.1))
    })
}

#[test]
fn election_that_needs_a_slow_disk_finishes_at_its_pace() {
    for flush_ms in [200, 500, 800, 1_500, 7_000] {
        let (ms, epochs) = worst_failover(&[Some(0), Some(flush_ms)]);
        assert!(ms <= 2_000 + 20 * flush_ms, "{ms} ms at {flush_ms} ms");
        assert!(epochs <= 2, "{epochs} epochs at {flush_ms} ms");
    }
}

/// A voter that learns of an epoch just before the request for its vote writes twice. These two
/// writes outlast a candidate's patience of 60 s, so the election may need several epochs.
#[test]
fn election_finishes_even_if_two_writes_outlast_the_candidates_patience() {
    let (ms, epochs) = worst_failover(&[Some(0), Some(8_000)]);
    assert!(epochs <= 3, "{epochs} epochs in {ms} ms");
}

#[test]
fn election_finishes_with_any_mixture_of_slow_disks() {
    let mixtures: [&[Option<u64>]; 6] = [
        &[Some(1_500), Some(1_500)],
        &[Some(300), Some(1_500)],
        &[None, Some(0), Some(0), Some(1_500)],
        &[Some(0), Some(0), Some(1_500), Some(1_500)],
        &[Some(120), Some(120), Some(1_500), Some(1_500)],
        &[Some(1_500); 4],
    ];
    for flush_ms in mixtures {
        let (ms, epochs) = worst_failover(flush_ms);
        assert!(ms <= 60 * 1_500, "{ms} ms with {flush_ms:?}");
        assert!(epochs <= 4, "{epochs} epochs with {flush_ms:?}");
    }
}

#[test]
fn election_does_not_wait_for_a_slow_disk_that_it_does_not_need() {
    let (ms, _) = worst_failover(&[Some(0), Some(0), Some(0), Some(30_000)]);
    assert!(ms <= 2_500, "{ms} ms");
}

#[test]
fn slow_election_does_not_delay_the_next_failover_on_healthy_disks() {
    for seed in 1..=SEEDS {
        let slow = [Some(0), Some(0), Some(1_500), Some(1_500)];
        let mut quorum = Quorum::with_slow_followers(&slow, seed);
        let (slow_ms, _) = quorum.fail_over();
        assert!(slow_ms > 6_000, "the election needed a slow disk");
        for node in &mut quorum.nodes {
            node.flush_delay = 0;
        }
        let (ms, epochs) = quorum.fail_over();
        assert!(ms <= 200, "seed {seed}: {ms} ms and {epochs} epochs");
    }
}

/// The former leader's vote elects the successor at once, and the first commit then needs a voter
/// that is still storing the epoch.
#[test]
fn successor_of_a_stopped_leader_waits_for_the_slow_voter_without_another_election() {
    for seed in 1..=SEEDS {
        let mut quorum = Quorum::with_slow_followers(&[Some(0), Some(1_500)], seed);
        let (old, before) = quorum.leader().expect("there is a leader");
        quorum.step(old, |raft, now, out| raft.shutdown(now, out));
        let leads = |node: &Node| node.raft.as_ref().is_some_and(|r| r.role() == Role::Leader);
        while !quorum.nodes.iter().any(leads) {
            quorum.go_on(u64::MAX);
        }
        quorum.kill(old);
        quorum.time_to_lasting_leader();
        let (_, after) = quorum.leader().expect("it lasted");
        assert_eq!(after.0, before.0 + 1, "seed {seed}");
    }
}
