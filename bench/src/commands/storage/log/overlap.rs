//! Measures on a bare ring whether a write group should be written while the previous one is being
//! flushed. The storage engine does this only for full groups.
//!
//! Overlapping completes more groups per second, but makes each one slower. A commit first waits
//! for the next group to start and then for that group to become durable. Its expected latency is
//! therefore half the interval between groups plus the latency of one group.

use crate::measure::Outcome;
use crate::measure::machine::new_ring;
use crate::measure::statistics::median_us;
use crate::systems::bare_ring::{BLOCK_BYTES, BareRing, WriteMode};
use quorate_ring::AlignedBuf;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::Path;
use std::time::{Duration, Instant};

const FILE_BYTES: u64 = 64 << 20;

/// The results of serial and overlapped writing for one write group size.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct OverlapResult {
    pub(crate) group_bytes: u64,
    pub(crate) serial_groups_per_s: f64,
    pub(crate) serial_p50_us: f64,
    /// The estimated commit latency without overlap: half the interval between write groups plus
    /// the latency of one group.
    pub(crate) serial_commit_us: f64,
    pub(crate) overlapped_groups_per_s: f64,
    pub(crate) overlapped_p50_us: f64,
    pub(crate) overlapped_commit_us: f64,
}

/// Compares serial and overlapped writing for write groups of 4 KiB, 64 KiB and 1 MiB.
pub(crate) fn measure(blocks: usize, groups: usize, dir: &Path) -> Outcome<Vec<OverlapResult>> {
    let sizes = [BLOCK_BYTES, 16 * BLOCK_BYTES, 256 * BLOCK_BYTES];
    sizes
        .into_iter()
        .map(|bytes| measure_group_size(bytes, blocks, groups, dir))
        .collect()
}

fn measure_group_size(
    bytes: u64,
    blocks: usize,
    groups: usize,
    dir: &Path,
) -> Outcome<OverlapResult> {
    let data = AlignedBuf::contiguous(bytes as usize);
    let bare = BareRing::open(new_ring(16)?, &dir.join("overlap"), FILE_BYTES, data)?;
    let mut disk = GroupWriter {
        ring: bare.with_registered_io()?,
        group_bytes: bytes,
        group_count: 0,
    };
    let groups = groups.min((64 << 20) / bytes as usize).max(16);
    let mut serial = GroupTimings::default();
    let mut overlapped = GroupTimings::default();
    for _ in 0..blocks {
        disk.time_groups(groups, false, &mut serial)?;
        disk.time_groups(groups, true, &mut overlapped)?;
    }
    Ok(OverlapResult {
        group_bytes: bytes,
        serial_groups_per_s: serial.groups_per_s(),
        serial_p50_us: median_us(&serial.latencies),
        serial_commit_us: serial.commit_us(),
        overlapped_groups_per_s: overlapped.groups_per_s(),
        overlapped_p50_us: median_us(&overlapped.latencies),
        overlapped_commit_us: overlapped.commit_us(),
    })
}

/// The timings of either the serial or the overlapped runs.
#[derive(Default)]
struct GroupTimings {
    latencies: Vec<Duration>,
    total_time: Duration,
}

impl GroupTimings {
    fn groups_per_s(&self) -> f64 {
        (self.latencies.len() as f64 / self.total_time.as_secs_f64()).round()
    }

    fn commit_us(&self) -> f64 {
        let distance = 1e6 / self.groups_per_s();
        ((distance / 2.0 + median_us(&self.latencies)) * 10.0).round() / 10.0
    }
}

struct GroupWriter {
    ring: BareRing,
    group_bytes: u64,
    group_count: u64,
}

impl GroupWriter {
    /// Submits the data write and the mark write of the next write group.
    fn queue_group(&mut self) {
        let data_bytes = FILE_BYTES - 4 * BLOCK_BYTES;
        let data_at = self.group_count % (data_bytes / self.group_bytes) * self.group_bytes;
        // Overlapping needs a third slot, because two marks can be unflushed at once.
        let mark_at = Some(data_bytes + self.group_count % 3 * BLOCK_BYTES);
        self.ring.queue_writes(data_at, mark_at, WriteMode::Plain);
        self.group_count += 1;
    }

    /// Writes and flushes `groups` write groups back to back. With `overlaps`, each is written
    /// while the previous one is flushed. At most one group is being written and one flushed at any
    /// time.
    fn time_groups(
        &mut self,
        groups: usize,
        overlaps: bool,
        way: &mut GroupTimings,
    ) -> Outcome<()> {
        let begin = Instant::now();
        // The start times of the group that awaits its flush, and of the one that is being flushed.
        let mut writing = None;
        let mut flushing = None;
        let end = self.group_count + groups as u64;
        while self.group_count < end || writing.or(flushing).is_some() {
            if flushing.is_none() && writing.is_some() && !self.ring.is_writing() {
                self.ring.queue_flush();
                flushing = writing.take();
            }
            if writing.is_none() && (overlaps || flushing.is_none()) && self.group_count < end {
                writing = Some(Instant::now());
                self.queue_group();
            }
            self.ring.wait_for_completions()?;
            if let Some(start) = flushing.take_if(|_| !self.ring.is_flushing) {
                way.latencies.push(start.elapsed());
            }
        }
        way.total_time += begin.elapsed();
        Ok(())
    }
}

impl fmt::Display for OverlapResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "overlap, {:8} bytes: serial {:6} groups/s, commit {:7.1} us; overlapped {:6} \
             groups/s, commit {:7.1} us",
            self.group_bytes,
            self.serial_groups_per_s,
            self.serial_commit_us,
            self.overlapped_groups_per_s,
            self.overlapped_commit_us
        )
    }
}
