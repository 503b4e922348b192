//! Tests of leadership transfers under load, with voters that are slow or far away.

use crate::replica::*;
use quorate_raft::*;

pub const STEP_MS: u64 = 10;
const TERM_MIN_MS: u64 = 5_000;

/// The disk and the link of a voter, in ms.
#[derive(Clone, Copy)]
pub struct Pace {
    flush_ms: u64,
    round_trip_ms: u64,
}

const HEALTHY: Pace = disk(STEP_MS);
const STALLED: Pace = disk(3_600_000);

const fn disk(flush_ms: u64) -> Pace {
    Pace {
        flush_ms,
        round_trip_ms: 0,
    }
}

pub const fn distance(round_trip_ms: u64) -> Pace {
    Pace {
        flush_ms: STEP_MS,
        round_trip_ms,
    }
}

/// A voter that writes what the leader has at one moment, and reports it after its own time.
struct Writer {
    pace: Pace,
    flushed: Offset,
    /// The end of the records being written, and when the leader learns that they are flushed.
    writing: Option<(Offset, Instant)>,
    last_report_at: Instant,
}

/// Leader 1 and its followers 2 and 3, with a client that appends in each step.
pub struct Load {
    pub leader: Replica,
    /// The writers of voters 1 to 3.
    writers: [Writer; 3],
    /// The BeginQuorumEpoch requests in flight, with the times of their responses.
    announcements: Vec<(NodeId, RequestId, Instant)>,
    /// The EndQuorumEpoch requests in flight.
    resignation_requests: Vec<(NodeId, RequestId)>,
    /// The time for which appends have been refused, in ms.
    paused_ms: u64,
}

impl Load {
    pub fn new(priorities: &[(NodeId, i32)], paces: [Pace; 3]) -> Self {
        let mut config = config(1, &[1, 2, 3]);
        config.hand_over.priorities = priorities.to_vec();
        config.hand_over.term_min_ms = TERM_MIN_MS;
        let leader = Replica::start(config, 1, None, log_state(&[(1, 0)], 3)).elected();
        let writers = paces.map(|pace| Writer {
            pace,
            flushed: Offset(4),
            writing: None,
            last_report_at: leader.now,
        });
        Self {
            leader,
            writers,
            announcements: Vec::new(),
            resignation_requests: Vec::new(),
            paused_ms: 0,
        }
    }

    /// Runs for up to `ms`. Returns the first successor that the leader names if it resigns.
    pub fn run(&mut self, ms: u64) -> Option<NodeId> {
        (0..ms / STEP_MS).find_map(|_| self.step())
    }

    fn step(&mut self) -> Option<NodeId> {
        self.leader.elapse(STEP_MS);
        let now = self.leader.now;
        self.paused_ms += STEP_MS * u64::from(self.leader.raft.append(now, 1).is_err());
        for (id, writer) in (1..).zip(&mut self.writers) {
            writer.step(id, &mut self.leader);
        }
        let mut successor = None;
        for (to, id, request) in self.leader.take_sent() {
            match request {
                Request::EndQuorumEpoch(end) => {
                    self.resignation_requests.push((to, id));
                    successor = Some(end.preferred_candidates[0].id);
                }
                Request::BeginQuorumEpoch(_) => {
                    let pace = self.writers[usize::try_from(to - 1).unwrap()].pace;
                    let answered_at = now.plus_ms(pace.round_trip_ms);
                    self.announcements.push((to, id, answered_at));
                }
                _ => {}
            }
        }
        let accepted = Response::BeginQuorumEpoch(EpochResponse {
            error: ErrorCode::NONE,
            leader: self.leader.raft.leader_info(),
        });
        for (from, id, _) in self.announcements.extract_if(.., |(.., at)| *at <= now) {
            let leader = &mut self.leader;
            leader.act(|raft, now, out| raft.on_response(now, from, id, &accepted, &[], out));
        }
        self.leader.done.clear();
        successor
    }

    /// Acknowledges the resignation for five seconds, while no voter starts an election. Returns
    /// the notices that voter 2 gets after the first: the time in ms, and the successors named.
    fn later_notices(&mut self) -> Vec<(u64, Vec<NodeId>)> {
        let leader = &mut self.leader;
        let (resigned_at, info) = (leader.now, leader.raft.leader_info());
        let accepted = Response::EndQuorumEpoch(EpochResponse {
            error: ErrorCode::NONE,
            leader: info.clone(),
        });
        let not_leader = Response::Fetch(FetchResponse {
            error: ErrorCode::NOT_LEADER_OR_FOLLOWER,
            ..fetch_response(1, info.epoch.0, None)
        });
        for (from, id) in self.resignation_requests.drain(..) {
            leader.act(|raft, now, out| raft.on_response(now, from, id, &accepted, &[], out));
        }
        let mut notices = Vec::new();
        for _ in 0..5_000 / STEP_MS {
            leader.elapse(STEP_MS);
            for (from, id, request) in leader.take_sent() {
                let response = match request {
                    Request::EndQuorumEpoch(end) => {
                        let named = end.preferred_candidates.iter().map(|key| key.id);
                        if from == 2 {
                            notices.push((leader.now.ms_since(resigned_at), named.collect()));
                        }
                        &accepted
                    }
                    Request::Fetch(_) => &not_leader,
                    _ => continue,
                };
                leader.act(|raft, now, out| raft.on_response(now, from, id, response, &[], out));
            }
        }
        notices
    }

    pub fn request_transfer(&mut self, to: NodeId) {
        let request = Request::EndQuorumEpoch(EndQuorumEpochRequest {
            leader_id: 1,
            epoch: Epoch(2),
            preferred_candidates: vec![ReplicaKey::of(to)],
            endpoint: None,
            has_slow_disk: false,
        });
        self.leader.request(request);
    }
}

impl Writer {
    fn step(&mut self, id: NodeId, leader: &mut Replica) {
        let now = leader.now;
        if let Some((end, _)) = self.writing.take_if(|(_, at)| *at <= now) {
            self.flushed = end;
        }
        let is_free = self.writing.is_none();
        // A follower that waits for its disk repeats its position.
        if !is_free && now.ms_since(self.last_report_at) < 500 {
            return;
        }
        self.last_report_at = now;
        if id == 1 {
            leader.act(|raft, now, out| raft.on_flushed(now, raft.generation(), self.flushed, out));
        } else {
            leader.fetch(FetchRequest {
                max_wait_ms: 0,
                ..fetch_request(id, 2, at(self.flushed.0, 2))
            });
        }
        if is_free {
            let done_at = now.plus_ms(self.pace.flush_ms + self.pace.round_trip_ms);
            self.writing = Some((leader.raft.log_end_offset(), done_at));
        }
    }
}

#[test]
fn transfer_under_load_reaches_a_distant_voter() {
    for round_trip_ms in [80, 300] {
        let mut load = Load::new(&[], [HEALTHY, HEALTHY, distance(round_trip_ms)]);
        assert_eq!(load.run(1_000), None);
        load.request_transfer(3);
        assert_eq!(load.run(2_000), Some(3), "{round_trip_ms} ms");
        assert!(load.paused_ms <= round_trip_ms + 3 * STEP_MS);
    }
}

#[test]
fn near_voter_is_held_back_while_a_distant_successor_may_be_campaigning() {
    let mut load = Load::new(&[], [HEALTHY, HEALTHY, distance(300)]);
    assert_eq!(load.run(1_000), None);
    load.request_transfer(3);
    assert_eq!(load.run(2_000), Some(3));
    let mut notices = load.later_notices();
    let (ended_ms, ranking) = notices.pop().unwrap();
    assert_eq!(ranking, [3, 2], "the successor may have died");
    assert!((1_500..2_300).contains(&ended_ms), "{ended_ms} ms");
    let mut previous_ms = 0;
    for (at_ms, named) in notices {
        assert_eq!(named, [3]);
        assert!(at_ms - previous_ms < 700, "{previous_ms} to {at_ms} ms");
        previous_ms = at_ms;
    }
    assert!(ended_ms - previous_ms < 700);
}

#[test]
fn near_successor_gets_no_head_start() {
    let mut load = Load::new(&[], [HEALTHY; 3]);
    assert_eq!(load.run(1_000), None);
    load.request_transfer(3);
    assert_eq!(load.run(2_000), Some(3));
    assert_eq!(load.later_notices(), []);
}

#[test]
fn transfer_to_a_voter_that_has_stopped_flushing_pauses_no_append() {
    let mut load = Load::new(&[], [HEALTHY, HEALTHY, STALLED]);
    assert_eq!(load.run(1_000), None);
    load.request_transfer(3);
    assert_eq!(load.run(5_000), None);
    assert_eq!(load.paused_ms, 0);
}

#[test]
fn distance_is_not_taken_for_a_slow_disk() {
    let mut load = Load::new(&[(3, 1)], [HEALTHY, distance(300), distance(300)]);
    assert_eq!(load.run(3 * TERM_MIN_MS), Some(3));
}

#[test]
fn priority_transfer_waits_until_the_preferred_disk_is_quick_again() {
    let mut load = Load::new(&[(3, 1)], [HEALTHY, HEALTHY, disk(400)]);
    assert_eq!(load.run(60_000), None);
    assert_eq!(load.paused_ms, 0);
    load.writers[2].pace = HEALTHY;
    assert_eq!(load.run(3_000), Some(3));
}

#[test]
fn priority_transfer_ignores_a_slow_voter_that_the_election_does_not_need() {
    let mut load = Load::new(&[(3, 1)], [HEALTHY, disk(700), HEALTHY]);
    assert_eq!(load.run(2 * TERM_MIN_MS), Some(3));
}

#[test]
fn priority_transfer_does_not_begin_if_the_election_needs_a_slow_voter() {
    let mut load = Load::new(&[(3, 1)], [disk(700), disk(700), HEALTHY]);
    assert_eq!(load.run(60_000), None);
}

#[test]
fn leader_with_a_slow_disk_hands_over_only_if_the_other_voters_can_vote_quickly() {
    for flush_ms in [1_500, 2_500] {
        let mut load = Load::new(&[], [disk(flush_ms), disk(700), HEALTHY]);
        assert_eq!(load.run(120_000), None, "{flush_ms} ms");
        assert_eq!(load.paused_ms, 0);
        load.writers[1].pace = HEALTHY;
        assert!(load.run(60_000).is_some(), "{flush_ms} ms");
    }
}

#[test]
fn leader_with_a_slow_disk_does_not_choose_a_last_resort() {
    let mut load = Load::new(&[(2, -1), (3, -1)], [disk(200), HEALTHY, HEALTHY]);
    assert_eq!(load.run(30_000), None);
    let mut load = Load::new(&[(2, -1)], [disk(200), HEALTHY, HEALTHY]);
    assert_eq!(load.run(30_000), Some(3));
}

#[test]
fn leader_with_a_damaged_log_waits_for_a_distant_voter_instead_of_choosing_a_last_resort() {
    let mut load = Load::new(&[(2, -1)], [HEALTHY, HEALTHY, distance(80)]);
    assert_eq!(load.run(1_000), None);
    let (first, end) = (Offset(0), Offset(1));
    (load.leader).act(|raft, now, out| raft.on_log_damaged(now, OffsetRange { first, end }, out));
    assert_eq!(load.run(2_000), Some(3));
}

#[test]
fn leader_with_a_stalled_disk_hands_over_although_the_election_is_slow() {
    for flush_ms in [700, 1_500] {
        let mut load = Load::new(&[], [STALLED, disk(flush_ms), HEALTHY]);
        assert_eq!(load.run(30 * flush_ms), Some(3), "{flush_ms} ms");
    }
}

#[test]
fn leader_with_a_damaged_log_hands_over_although_the_other_disks_are_slow() {
    let mut load = Load::new(&[], [HEALTHY, disk(1_700), disk(1_700)]);
    assert_eq!(load.run(9_000), None);
    let range = OffsetRange {
        first: Offset(0),
        end: Offset(1),
    };
    let leader = &mut load.leader;
    leader.act(|raft, now, out| raft.on_log_damaged(now, range, out));
    assert!(load.run(10_000).is_some());
}

#[test]
fn leader_that_stops_or_has_a_full_disk_hands_over_although_the_election_is_slow() {
    let causes: [fn(&mut Raft, Instant, &mut Outputs); 2] = [Raft::shutdown, |raft, now, out| {
        raft.on_disk_room(now, false, out);
    }];
    for cause in causes {
        let mut load = Load::new(&[], [disk(700), disk(700), HEALTHY]);
        assert_eq!(load.run(5_000), None);
        load.leader.act(cause);
        assert_eq!(load.run(5_000), Some(3));
    }
}
