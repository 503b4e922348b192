//! Tests how a leader under load acts on the measured speed of its voters. The rule itself has
//! table tests in `speed::rule`.

use crate::slow_transfers::{Load, STEP_MS, distance};
use quorate_raft::*;

/// The round trips in ms between voters 1 and 2, 1 and 3, and 2 and 3.
type RoundTrips = [u64; 3];

const FAR_LEADER: RoundTrips = [100, 100, 0];

/// Leader 1, whose probes get the reports that its followers would send.
struct MeasuredLoad {
    load: Load,
    round_trips: RoundTrips,
    /// The voters that respond to probes. The others are Kafka nodes.
    reporting_voters: &'static [NodeId],
    demoted_voters: &'static [NodeId],
    probation_doublings: ProbationDoublings,
    /// The time for which the followers wait for a CPU.
    stall_us: u64,
    /// The probes in flight, with the times of their responses.
    probes: Vec<(OutgoingProbe, Instant)>,
}

impl MeasuredLoad {
    fn new(priorities: &[(NodeId, i32)], round_trips: RoundTrips, prefers_fastest: bool) -> Self {
        let mut load = Load::new(
            priorities,
            [0, round_trips[0], round_trips[1]].map(distance),
        );
        let leader = &mut load.leader;
        leader
            .raft
            .start_measuring_speed(leader.now, prefers_fastest);
        Self {
            load,
            round_trips,
            reporting_voters: &[2, 3],
            demoted_voters: &[],
            probation_doublings: ProbationDoublings::default(),
            stall_us: 0,
            probes: Vec::new(),
        }
    }

    fn round_trip_ms(&self, one: NodeId, other: NodeId) -> u64 {
        self.round_trips[usize::try_from(one + other - 3).unwrap()]
    }

    fn report_of(&mut self, node: NodeId) -> Option<SpeedReport> {
        let probe = SpeedProbe {
            sender: node,
            ..SpeedProbe::default()
        };
        let leader = &mut self.load.leader;
        let of_leader = leader.raft.on_speed_probe(leader.now, &probe)?;
        let round_trip = |other| {
            let mean_us = 1000 * self.round_trip_ms(node, other);
            let shortest_us = mean_us;
            (
                other,
                RoundTrip {
                    mean_us,
                    shortest_us,
                },
            )
        };
        let others = [1].iter().chain(self.reporting_voters).copied();
        let report = SpeedReport {
            node,
            history_id: of_leader.history_id,
            round_trips: others.filter(|id| *id != node).map(round_trip).collect(),
            finished_burst: of_leader.wanted_burst.map(|test| (test.number, 0)),
            is_demoted: self.demoted_voters.contains(&node),
            probation_doublings: self.probation_doublings,
            speed: NodeSpeed {
                stall_us: self.stall_us,
                ..NodeSpeed::default()
            },
            ..SpeedReport::default()
        };
        self.reporting_voters.contains(&node).then_some(report)
    }

    /// Runs for up to `seconds`. Returns the first successor that the leader names if it resigns.
    fn run(&mut self, seconds: u64) -> Option<NodeId> {
        (0..seconds * 1000 / STEP_MS).find_map(|_| {
            self.exchange_probes();
            self.load.run(STEP_MS)
        })
    }

    fn exchange_probes(&mut self) {
        let (now, mut probes) = (self.load.leader.now, Vec::new());
        if self.load.leader.raft.is_speed_measurement_due(now) {
            let load = HostLoad::default();
            (self.load.leader).act(|raft, now, out| probes = raft.measure_speed(now, load, out));
        }
        for probe in probes {
            let answered_at = now.plus_ms(self.round_trip_ms(1, probe.to.id));
            self.probes.push((probe, answered_at));
        }
        for (probe, _) in Vec::from_iter(self.probes.extract_if(.., |(_, at)| *at <= now)) {
            let report = self.report_of(probe.to.id);
            let raft = &mut self.load.leader.raft;
            raft.on_speed_report(now, probe.number, report);
        }
    }
}

#[test]
fn distant_leader_hands_over_after_ten_seconds() {
    let mut quorum = MeasuredLoad::new(&[], FAR_LEADER, true);
    assert_eq!(quorum.run(10), None);
    assert!(quorum.run(10).is_some());
}

#[test]
fn distant_leader_stays_if_the_rule_is_off_or_it_has_the_higher_priority() {
    assert_eq!(MeasuredLoad::new(&[], FAR_LEADER, false).run(60), None);
    assert_eq!(MeasuredLoad::new(&[(1, 1)], FAR_LEADER, true).run(60), None);
}

#[test]
fn distant_leader_stays_if_its_followers_do_not_report() {
    for reporting_voters in [&[][..], &[2]] {
        let mut quorum = MeasuredLoad::new(&[], FAR_LEADER, true);
        quorum.reporting_voters = reporting_voters;
        assert_eq!(quorum.run(60), None);
    }
}

#[test]
fn distant_leader_stays_if_an_operator_has_chosen_it() {
    let mut confirmed = MeasuredLoad::new(&[], FAR_LEADER, true);
    assert_eq!(confirmed.run(5), None);
    confirmed.load.request_transfer(1);
    assert_eq!(confirmed.run(60), None);

    let mut successor = MeasuredLoad::new(&[], FAR_LEADER, true);
    let notice = SpeedProbe {
        sender: 2,
        operator_transfer_epoch: Some(Epoch(1)),
        ..SpeedProbe::default()
    };
    let leader = &mut successor.load.leader;
    leader.raft.on_speed_probe(leader.now, &notice);
    assert_eq!(successor.run(60), None);
    successor.round_trips = [300, 300, 0];
    assert!(successor.run(30).is_some(), "only the distance was chosen");
}

#[test]
fn voter_that_reports_its_demotion_does_not_get_the_leadership_back() {
    let mut quorum = MeasuredLoad::new(&[(2, 1)], [0; 3], true);
    quorum.demoted_voters = &[2];
    assert_eq!(quorum.run(30), None);
    quorum.round_trips = FAR_LEADER;
    assert_eq!(quorum.run(20), Some(3));
}

/// Returns a leader whose followers are both demoted.
fn among_demoted_voters(priorities: &[(NodeId, i32)]) -> MeasuredLoad {
    let mut quorum = MeasuredLoad::new(priorities, [0; 3], true);
    quorum.demoted_voters = &[2, 3];
    quorum
}

#[test]
fn demoted_voter_replaces_a_slow_leader_a_minute_after_it_has_recovered() {
    let mut quorum = among_demoted_voters(&[]);
    quorum.stall_us = 50_000;
    assert_eq!(quorum.run(70), None);
    (quorum.stall_us, quorum.round_trips) = (0, FAR_LEADER);
    assert_eq!(quorum.run(55), None);
    assert!(quorum.run(25).is_some());
    let probe = SpeedProbe::default();
    let leader = &mut quorum.load.leader;
    let report = leader.raft.on_speed_probe(leader.now, &probe).unwrap();
    assert_eq!(report.probation_doublings.count, 1);
}

#[test]
fn small_defect_of_the_demoted_voters_does_not_keep_a_very_slow_leader() {
    let mut quorum = among_demoted_voters(&[]);
    quorum.stall_us = 25_000;
    assert_eq!(quorum.run(30), None);
    quorum.round_trips = [500, 500, 0];
    assert!(quorum.run(90).is_some());
}

#[test]
fn leader_that_was_never_fast_waits_twice_as_long_for_each_useless_transfer() {
    for (count, seconds) in [(0, 60), (1, 120), (2, 240)] {
        let mut quorum = MeasuredLoad::new(&[], FAR_LEADER, true);
        quorum.demoted_voters = &[2];
        let epoch = Epoch(1);
        quorum.probation_doublings = ProbationDoublings { epoch, count };
        assert_eq!(quorum.run(seconds), None);
        assert_eq!(quorum.run(15), Some(3));
    }
}

#[test]
fn slow_leader_waits_for_a_demoted_voter_instead_of_choosing_a_last_resort() {
    let mut quorum = MeasuredLoad::new(&[(3, -1)], [0; 3], true);
    quorum.demoted_voters = &[2];
    assert_eq!(quorum.run(25), None);
    quorum.round_trips = FAR_LEADER;
    assert_eq!(quorum.run(30), None);
    assert_eq!(quorum.run(30), Some(2));
}

#[test]
fn stopping_leader_names_the_voter_that_would_commit_fastest() {
    for (fastest, slower) in [(2, 3), (3, 2)] {
        let mut quorum = MeasuredLoad::new(&[], [0; 3], true);
        // The records reach both at once, so that their logs are equally long.
        quorum.round_trips = [0, 0, 80];
        quorum.round_trips[usize::try_from(slower - 2).unwrap()] = 80;
        assert_eq!(quorum.run(20), None);
        (quorum.load.leader).act(|raft, now, out| raft.shutdown(now, out));
        assert_eq!(quorum.run(5), Some(fastest));
    }
}
