//! Tables of situations, with the voter to which leader 1 moves in each.

use super::*;
use crate::speed::report::NodeSpeed;

/// Leader 1 with its rule, which decides once a second.
struct Leadership {
    rule: FastestLeaderRule,
    seconds: u64,
    smoothed: Survey,
    voters: LiveVoters,
    has_highest_priority: bool,
    trust: Trust,
    peak_traffic_bytes: u64,
    /// The rate at which the followers can send to each other.
    burst_bytes_per_ms: u64,
    burst_count: usize,
}

impl Leadership {
    fn of(count: NodeId) -> Self {
        let ids: Vec<NodeId> = (1..=count).collect();
        Self {
            rule: FastestLeaderRule::new(1, Instant::default()),
            seconds: 0,
            smoothed: Survey::default(),
            voters: LiveVoters {
                majority: ids.len() / 2 + 1,
                ids,
            },
            has_highest_priority: false,
            trust: Trust::Full,
            peak_traffic_bytes: 10_000,
            burst_bytes_per_ms: 100_000,
            burst_count: 0,
        }
    }

    fn now(&self) -> Instant {
        Instant::default().plus_ms(self.seconds * 1000)
    }

    /// Measures `latest` for up to `seconds`, and returns the successor if the leader moves.
    fn run(&mut self, seconds: u64, latest: &Survey) -> Option<NodeId> {
        (0..seconds).find_map(|_| self.run_for_a_second(latest))
    }

    fn run_for_a_second(&mut self, latest: &Survey) -> Option<NodeId> {
        self.seconds += 1;
        self.smoothed.smooth_towards(latest);
        let followers = &self.voters.ids[1..];
        let candidates = Vec::from_iter(followers.iter().map(|id| Candidate {
            id: *id,
            has_lower_priority: self.has_highest_priority,
            trust: self.trust,
        }));
        let test = self.rule.wanted_burst();
        let finished_bursts = Vec::from_iter(followers.iter().filter_map(|id| {
            let test = test.filter(|test| test.candidate != *id)?;
            let took_us = u64::from(test.bytes) * 1000 / self.burst_bytes_per_ms;
            Some((*id, (test.number, took_us)))
        }));
        let verdict = self.rule.decide(&Situation {
            now: self.now(),
            period_ms: 1000,
            latest,
            smoothed: &self.smoothed,
            voters: &self.voters,
            candidates: &candidates,
            peak_traffic_bytes: self.peak_traffic_bytes,
            finished_bursts: &finished_bursts,
        });
        let wanted = self.rule.wanted_burst();
        self.burst_count += usize::from(wanted.is_some() && wanted != test);
        match verdict {
            Verdict::MoveTo(successor) => Some(successor),
            Verdict::Stay | Verdict::Prepare => None,
        }
    }
}

fn three() -> Survey {
    Survey::of_equal_voters(3)
}

fn distant_leader(ms: u64) -> Survey {
    three().with_links(1, &[2, 3], (ms, ms))
}

fn lossy_leader() -> Survey {
    three().with_links(1, &[2, 3], (0, 80))
}

fn stall(speed: &mut NodeSpeed) {
    speed.stall_us = 100_000;
}

fn slow_flush(speed: &mut NodeSpeed) {
    speed.flush_us = 200_000;
}

fn assert_successors<const N: usize>(count: NodeId, cases: [(&str, Survey, Option<NodeId>); N]) {
    for (name, survey, successor) in cases {
        assert_eq!(Leadership::of(count).run(600, &survey), successor, "{name}");
    }
}

#[test]
fn leader_moves_only_to_a_voter_that_is_twice_as_fast_and_20_ms_sooner() {
    let far = distant_leader(100);
    let all_far = far.clone().with_links(2, &[3], (100, 100));
    let all_lossy = lossy_leader().with_links(2, &[3], (0, 80));
    let one_bad_link = three().with_links(1, &[2], (0, 500));
    let cases = [
        ("equal", three(), None),
        ("100 ms away", far.clone(), Some(2)),
        ("25 ms away", distant_leader(25), Some(2)),
        ("15 ms away", distant_leader(15), None),
        ("lossy", lossy_leader(), Some(2)),
        ("throttled", three().with_nodes(&[1], stall), Some(2)),
        ("all far apart", all_far, None),
        ("all lossy", all_lossy, None),
        ("all throttled", three().with_nodes(&[1, 2, 3], stall), None),
        ("two throttled", three().with_nodes(&[1, 2], stall), None),
        ("throttled follower", three().with_nodes(&[2], stall), None),
        ("one bad link", one_bad_link, None),
        ("own slow disk", three().with_nodes(&[1], slow_flush), None),
        ("slow disks", far.with_nodes(&[1, 2, 3], slow_flush), None),
    ];
    assert_successors(3, cases);
}

#[test]
fn leader_stays_if_clients_beside_it_would_lose_more_than_a_tenth() {
    let apart = |ms| distant_leader(80).with_links(2, &[3], (ms, ms));
    let nearer = distant_leader(80).with_links(1, &[2], (150, 150));
    let cases = [
        ("followers 5 ms apart", apart(5), Some(2)),
        ("followers 12 ms apart", apart(12), None),
        ("only one successor is on the way", nearer, Some(3)),
    ];
    assert_successors(3, cases);
}

#[test]
fn five_voters_choose_a_successor_without_a_slow_part_of_its_own() {
    let five = Survey::of_equal_voters(5);
    let throttled = |ids| five.clone().with_nodes(ids, stall);
    let slow_disk = throttled(&[1]).with_nodes(&[2], slow_flush);
    let cases = [
        ("two throttled", throttled(&[1, 2]), Some(3)),
        ("three throttled", throttled(&[1, 2, 3]), None),
        ("a slow disk", slow_disk, Some(3)),
        (
            "an old voter",
            throttled(&[1]).without_report_of(2),
            Some(3),
        ),
    ];
    assert_successors(5, cases);
}

#[test]
fn voter_without_measurements_is_never_a_reason_to_move() {
    let throttled = three().with_nodes(&[1], stall);
    let cases = [
        ("maybe near", distant_leader(100).without_report_of(3), None),
        ("maybe slow", throttled.without_report_of(3), None),
        ("no reports", Survey::default(), None),
    ];
    assert_successors(3, cases);
}

#[test]
fn leader_stays_while_the_voter_that_would_help_its_successor_is_down() {
    let mut leadership = Leadership::of(3);
    leadership.voters.ids.pop();
    assert_eq!(leadership.run(600, &distant_leader(100)), None);
}

#[test]
fn waits_for_a_cpu_count_only_if_they_would_not_follow_the_leadership() {
    // The leader's busy share, used CPU and quota, the followers' quota, and the successor.
    let cases = [
        (30, 30, None, None, Some(2)),
        (950, 160, None, None, None),
        (950, 160, Some(166), Some(166), None),
        (300, 160, Some(166), Some(200), None),
        (950, 160, Some(166), Some(1000), Some(2)),
        (950, 160, Some(166), None, Some(2)),
        // A neighbour in the same control group uses up the quota.
        (100, 20, Some(166), Some(166), Some(2)),
    ];
    for case @ (loop_busy_per_mille, used_millicpus, quota_millicpus, others, successor) in cases {
        let cpu = CpuUsage {
            loop_busy_per_mille,
            used_millicpus,
            quota_millicpus,
        };
        let survey = three()
            .with_nodes(&[1], |speed| (speed.stall_us, speed.cpu) = (40_000, cpu))
            .with_nodes(&[2, 3], |speed| speed.cpu.quota_millicpus = others);
        assert_eq!(Leadership::of(3).run(600, &survey), successor, "{case:?}");
    }
}

#[test]
fn leader_that_fills_its_link_moves_only_to_a_voter_with_a_faster_one() {
    for (traffic_bytes, bytes_per_ms, successor) in [
        (50_000, 500, None),
        (50_000, 5_000, Some(2)),
        (100_000_000, 1_000_000, None),
    ] {
        let mut leadership = Leadership::of(3);
        leadership.peak_traffic_bytes = traffic_bytes;
        leadership.burst_bytes_per_ms = bytes_per_ms;
        assert_eq!(leadership.run(3600, &lossy_leader()), successor);
        assert!(leadership.burst_count < 20, "each burst loads the links");
    }
}

#[test]
fn voter_on_probation_takes_over_only_after_it_and_if_it_is_five_times_as_fast() {
    // The followers commit in 20 ms.
    let leader_at = |ms| distant_leader(ms).with_nodes(&[1, 2, 3], |speed| speed.flush_us = 20_000);
    for (trust, distance_ms, successor) in [
        (Trust::Full, 70, Some(2)),
        (Trust::PassedProbation, 70, None),
        (Trust::PassedProbation, 90, Some(2)),
        (Trust::OnProbation, 900, None),
    ] {
        let mut leadership = Leadership::of(3);
        leadership.trust = trust;
        assert_eq!(leadership.run(600, &leader_at(distance_ms)), successor);
    }
}

#[test]
fn bursts_that_slow_the_candidate_down_are_repeated_rarely() {
    let mut leadership = Leadership::of(3);
    let all_slow = lossy_leader().with_links(2, &[3], (0, 500));
    for _ in 0..3600 {
        let survey = match leadership.rule.wanted_burst() {
            Some(_) => &all_slow,
            None => &lossy_leader(),
        };
        assert_eq!(leadership.run(1, survey), None);
    }
    assert!((5..25).contains(&leadership.burst_count));
}

#[test]
fn difference_must_last_and_the_shortest_term_must_be_over() {
    let sick = distant_leader(500);
    // The seconds with and without the fault, which repeat, and the second of the transfer.
    for (sick_s, healthy_s, moved_at) in [
        (600, 0, Some(12)),
        (11, 6, None),
        (2, 1, None),
        (8, 1, Some(15)),
    ] {
        let mut leadership = Leadership::of(3);
        let round =
            |_| (leadership.run(sick_s, &sick)).or_else(|| leadership.run(healthy_s, &three()));
        let successor = (0..50).find_map(round);
        assert_eq!(successor.map(|_| leadership.seconds), moved_at, "{sick_s}");
    }
    let mut leadership = Leadership::of(3);
    leadership.rule = FastestLeaderRule::new(1, Instant::default().plus_ms(60_000));
    assert_eq!(
        (leadership.run(600, &sick), leadership.seconds),
        (Some(2), 60)
    );
}

#[test]
fn failed_transfer_is_repeated_after_growing_pauses() {
    let mut leadership = Leadership::of(3);
    let attempts = (0..3600).filter_map(|_| leadership.run(1, &lossy_leader()));
    assert!((10..25).contains(&attempts.count()));
}

#[test]
fn priority_outranks_distance_but_not_lost_packets_or_waits_for_a_cpu() {
    for (survey, successor) in [
        (distant_leader(100), None),
        (lossy_leader(), Some(2)),
        (distant_leader(100).with_nodes(&[1], stall), Some(2)),
    ] {
        let mut leadership = Leadership::of(3);
        leadership.has_highest_priority = true;
        assert_eq!(leadership.run(600, &survey), successor);
    }
}

#[test]
fn transfer_by_hand_accepts_the_distance_of_that_moment_only() {
    for (then_ms, later_ms, successor) in [
        (100, 100, None),
        (100, 110, None),
        (1, 100, Some(2)),
        (100, 200, Some(2)),
    ] {
        let mut leadership = Leadership::of(3);
        leadership.rule.on_chosen_by_operator(leadership.now());
        assert_eq!(leadership.run(5, &distant_leader(then_ms)), None);
        assert_eq!(leadership.run(600, &distant_leader(later_ms)), successor);
    }
}
