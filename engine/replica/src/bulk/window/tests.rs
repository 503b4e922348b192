//! Floods a modelled quorum through one or more windows, on a simulated clock.

use super::*;

const MS: u64 = 1_000_000;
const SECONDS: u64 = 60;

/// A quorum that transfers one write at a time, and commits it a fixed delay later.
#[derive(Clone, Copy, Debug)]
struct Path {
    mb_per_s: u64,
    delay_ms: u64,
}

/// Floods the quorum from `nodes` nodes for a minute. The path changes after a third of that time.
/// Returns the used percentage of the bandwidth, and the mean time in milliseconds for which a
/// small write would queue, both during the last half minute.
fn flood(nodes: usize, bytes: usize, [first, second]: [Path; 2]) -> (u64, u64) {
    let mut windows = Vec::from_iter((0..nodes).map(|_| BulkWindow::default()));
    if nodes > 1 {
        for window in &mut windows {
            window.on_batch_committed(100, Some(first.delay_ms * MS));
        }
    }
    let mut in_flight = VecDeque::<(u64, usize, i64)>::new();
    let (mut position, mut busy_until, mut committed_bytes, mut queued_ns) = (0, 0, 0, 0);
    for ms in 0..SECONDS * 1000 {
        let now = Instant(ms * MS);
        let path = if ms < SECONDS * 333 { first } else { second };
        let is_measured = u64::from(ms >= SECONDS * 500);
        while let Some((_, node, position)) = in_flight.pop_front_if(|(at, ..)| *at <= now.0) {
            committed_bytes += is_measured * bytes as u64;
            if nodes > 1 {
                (windows.iter_mut()).for_each(|window| window.on_batch_committed(bytes, None));
            }
            let window: &mut BulkWindow = &mut windows[node];
            window.release_up_to(now, position);
        }
        for (node, window) in windows.iter_mut().enumerate() {
            window.on_other_write(100);
            while window.has_room(now, bytes) {
                position += 1;
                window.on_admitted(now, position, bytes);
                busy_until = busy_until.max(now.0) + bytes as u64 * 1000 / path.mb_per_s;
                in_flight.push_back((busy_until + path.delay_ms * MS, node, position));
            }
        }
        queued_ns += is_measured * busy_until.saturating_sub(now.0);
    }
    let capacity_bytes = second.mb_per_s * 1_000_000 * SECONDS / 2;
    let mean_queue_ms = queued_ns / (SECONDS * 500) / MS;
    (100 * committed_bytes / capacity_bytes, mean_queue_ms)
}

#[test]
fn window_doubles_while_there_are_no_small_writes_to_protect() {
    for (small_write_at_s, expected_appends) in [(None, 5), (Some(70), 2), (Some(5), 5)] {
        let mut window = BulkWindow::default();
        let mut now = Instant(0);
        for second in 0..100 {
            if small_write_at_s == Some(second) {
                window.on_other_write(100);
            }
            window.on_admitted(now, second, 900_000);
            window.release_up_to(now.plus_ms(45), second);
            now = now.plus_ms(1000);
        }
        let mut appends = 0;
        while window.has_room(now, 900_000) {
            appends += 1;
            window.on_admitted(now, 100 + appends, 900_000);
        }
        assert_eq!(appends, expected_appends);
    }
}

#[test]
fn flood_keeps_the_quorum_busy_behind_a_short_queue() {
    let path = |mb_per_s, delay_ms| Path { mb_per_s, delay_ms };
    let (slow_disk, fast_disk, distant) = (path(20, 2), path(1000, 1), path(100, 100));
    let cases = [
        ("slow disk", 1, 900_000, [slow_disk; 2], 90),
        ("slow disk, medium appends", 1, 16_000, [slow_disk; 2], 45),
        (
            "slow disk, appends above any window",
            1,
            8_000_000,
            [slow_disk; 2],
            800,
        ),
        ("fast disk", 1, 900_000, [fast_disk; 2], 15),
        ("slow flushes", 1, 900_000, [path(500, 20); 2], 50),
        ("long round trip", 1, 900_000, [distant; 2], 190),
        (
            "long round trip, medium appends",
            1,
            16_000,
            [distant; 2],
            190,
        ),
        (
            "the disk slows down",
            1,
            900_000,
            [fast_disk, slow_disk],
            90,
        ),
        (
            "the round trip grows",
            1,
            900_000,
            [fast_disk, distant],
            190,
        ),
        (
            "the round trip shrinks",
            1,
            900_000,
            [distant, slow_disk],
            90,
        ),
        ("three nodes, slow disk", 3, 900_000, [slow_disk; 2], 135),
        (
            "three nodes, long round trip",
            3,
            900_000,
            [distant; 2],
            190,
        ),
    ];
    for (name, nodes, bytes, paths, queue_ms_max) in cases {
        let (used_percent, queue_ms) = flood(nodes, bytes, paths);
        assert!(
            used_percent >= 95 && queue_ms <= queue_ms_max,
            "{name}: {used_percent} % of the bandwidth, and a queue of {queue_ms} ms"
        );
    }
}
