//! Drives [`GroupCommitPlanner`] with scripted arrivals, a modelled quorum and a simulated clock.

use super::*;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The time that the modelled quorum takes to commit a group. It commits one at a time.
const COMMIT_US: u64 = 1_000;

/// The number of groups in a run.
const GROUPS: usize = 2_000;

#[derive(Clone)]
struct Script {
    /// The number of clients that append again after each response.
    clients: u64,
    /// The time from a commit until the first of its clients appends again.
    return_us: u64,
    /// The time between the appends of two returning clients.
    spacing_us: u64,
    /// The times of appends that depend on no response.
    independent_us: Vec<u64>,
    /// The number of groups after which one client stops.
    one_leaves_after: Option<usize>,
    is_forwarded: bool,
    batch_bytes: usize,
    flush_us: u64,
}

struct Group {
    batches: usize,
    /// The time for which the group waited although the quorum was idle.
    held_us: u64,
}

fn clients(clients: u64) -> Script {
    Script {
        clients,
        return_us: 100,
        spacing_us: 3,
        independent_us: Vec::new(),
        one_leaves_after: None,
        is_forwarded: false,
        batch_bytes: 300,
        flush_us: 800,
    }
}

/// Returns the arrival times of a seeded Poisson process.
fn random_arrivals(mean_us: f64) -> Vec<u64> {
    let mut state = 7_u32;
    let mut at_us = 0.0;
    let next = |_| {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        at_us -= mean_us * (f64::from(state.max(1)) / f64::from(u32::MAX)).ln();
        at_us as u64
    };
    (0..50 * GROUPS).map(next).collect()
}

fn run(script: &Script) -> Vec<Group> {
    let first = (0..script.clients).map(|client| (client * script.spacing_us, true));
    let independent = script.independent_us.iter().map(|at| (*at, false));
    let mut arrivals = BinaryHeap::from_iter(first.chain(independent).map(Reverse));
    let mut gathering = GroupCommitPlanner::default();
    let mut groups = Vec::new();
    // Each batch is represented by whether its client returns.
    let mut waiting = Vec::<bool>::new();
    let mut flushing = Vec::<bool>::new();
    let mut log_end = Offset(0);
    let mut high_watermark = Offset(0);
    let mut commit_at = None;
    let mut ready_since = None;
    while groups.len() < GROUPS {
        let arrival = arrivals.peek().map(|Reverse((at, _))| *at);
        let hold_end = gathering.hold_deadline().map(|at| at.0.div_ceil(1_000));
        let events = [arrival, commit_at, hold_end].into_iter().flatten();
        let now = events.min().expect("a hold has a deadline");
        if commit_at.take_if(|at| *at == now).is_some() {
            high_watermark.0 += flushing.len() as i64;
            gathering.on_flushed(script.flush_us * 1_000);
            let leaving = usize::from(script.one_leaves_after == Some(groups.len()));
            let returning = flushing.drain(..).filter(|returns| *returns).count() - leaving;
            let delays = (0..returning as u64).map(|place| place * script.spacing_us);
            arrivals.extend(delays.map(|delay| Reverse((now + script.return_us + delay, true))));
        }
        if arrival == Some(now) {
            waiting.extend(arrivals.pop().map(|Reverse((_, returns))| returns));
            if script.is_forwarded {
                gathering.on_forwarded_proposal();
            }
            log_end.0 += 1;
            gathering.on_append(log_end, script.batch_bytes);
        }
        let holds = gathering.update_write_hold(Instant(now * 1_000), high_watermark);
        if commit_at.is_none() && !waiting.is_empty() {
            let held_us = now - *ready_since.get_or_insert(now);
            if !holds {
                let batches = waiting.len();
                groups.push(Group { batches, held_us });
                flushing.append(&mut waiting);
                (commit_at, ready_since) = (Some(now + COMMIT_US), None);
            }
        }
    }
    groups
}

fn held_groups(script: &Script) -> usize {
    run(script).iter().filter(|group| group.held_us > 0).count()
}

#[test]
fn two_alternating_write_groups_merge_into_one_group_commit() {
    for count in [2, 16, 64, 128] {
        let groups = run(&clients(count));
        let sizes = [4, 5].map(|index| groups[index].batches as u64);
        assert_eq!(sizes, [1, count - 1]);
        for group in &groups[30..] {
            assert_eq!(group.batches as u64, count);
            assert_eq!(group.held_us, 3 * (count - 1));
        }
    }
}

#[test]
fn single_clients_writes_are_never_delayed_even_after_another_client_writes() {
    let mut script = clients(1);
    assert_eq!(held_groups(&script), 0);
    script.independent_us = (1..20).map(|turn| turn * 100_137).collect();
    assert_eq!(held_groups(&script), 0);
}

#[test]
fn open_loop_appends_are_rarely_delayed_for_group_commit() {
    for mean_us in [25_u32, 100, 300, 700, 1_100, 5_000] {
        let regular = (0..50 * GROUPS as u64).map(|turn| turn * u64::from(mean_us));
        for independent_us in [regular.collect(), random_arrivals(mean_us.into())] {
            let script = Script {
                independent_us,
                ..clients(0)
            };
            let groups = run(&script);
            let held_us: u64 = groups[1_000..].iter().map(|group| group.held_us).sum();
            // These 1,000 groups lose less than half a percent of their time.
            assert!(
                held_us < 5 * COMMIT_US,
                "{held_us} us with an append every {mean_us} us"
            );
        }
    }
}

#[test]
fn disconnected_client_delays_one_group_commit_by_less_than_the_flush_time() {
    let groups = run(&Script {
        one_leaves_after: Some(100),
        ..clients(16)
    });
    let delayed = groups[30..].iter().filter(|group| group.held_us > 45);
    assert_eq!(Vec::from_iter(delayed.map(|group| group.held_us)), [600]);
    assert!(groups[100..].iter().all(|group| group.batches == 15));
}

#[test]
fn writes_stay_pipelined_with_slow_clients_or_heavy_load() {
    let slow = Script {
        return_us: 900,
        ..clients(16)
    };
    let large = Script {
        batch_bytes: 64 * 1024,
        ..clients(4)
    };
    assert_eq!([&slow, &large, &clients(129)].map(held_groups), [0; 3]);
}

#[test]
fn group_commit_delay_backs_off_if_it_expires_before_clients_append_again() {
    let fast_disk = Script {
        flush_us: 80,
        ..clients(4)
    };
    let groups = run(&fast_disk);
    let held = groups[1_000..].iter().filter(|group| group.held_us > 0);
    assert!((1..10).contains(&held.count()));
    assert!(groups.iter().all(|group| group.held_us <= 60));
}

#[test]
fn forwarded_proposals_are_never_delayed_for_group_commit() {
    let script = Script {
        is_forwarded: true,
        ..clients(16)
    };
    assert_eq!(held_groups(&script), 0);
}
