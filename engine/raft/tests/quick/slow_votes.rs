//! Tests that elections converge when persisting a vote is slow.
//!
//! This is a discrete-event simulation. Each replica writes its election states one at a time, with
//! a random latency, while messages and log flushes take one millisecond.

use crate::replica::config;
use quorate_raft::*;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, VecDeque};

const MS: u64 = 1_000_000;

/// The one-way network latency between voters, in nanoseconds.
const TRAVEL: u64 = MS;

/// The default of `controller.quorum.election.timeout.ms`, in nanoseconds.
const ELECTION_TIMEOUT: u64 = 1_000 * MS;

struct Chance(u64);

impl Chance {
    fn between(&mut self, low: u64, high: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        low + self.0 % (high - low + 1)
    }
}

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
            let election = ElectionState::default();
            let log = LogState::default();
            let raft = Raft::new(config, election, log, Instant(0), &mut out);
            quorum.nodes.push(Node {
                raft: Some(raft),
                unsaved: VecDeque::new(),
                pending_requests: HashMap::new(),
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
            let takes = self.chance.between(least * MS, most * MS);
            self.schedule(takes, Event::Saved(node, seq));
        }
    }

    fn carry_out(&mut self, node: usize, out: Outputs) {
        for output in out {
            let raft = self.nodes[node].raft.as_ref().expect("it runs");
            let generation = raft.generation();
            match output {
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
                    let end = raft.log_end_offset();
                    self.schedule(MS, Event::Flushed(node, generation, end));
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

    /// Runs until one leader has lasted for ten seconds. Returns the nanoseconds from this call to
    /// that leader's first commit.
    fn time_to_lasting_leader(&mut self) -> u64 {
        const LASTING: u64 = 10_000 * MS;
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
