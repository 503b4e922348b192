//! Measures on a bare ring whether a write group should be written while the previous one is being
//! flushed. The storage engine does this only for full groups.
//!
//! Overlapping completes more groups per second, but makes each one slower. A commit first waits
//! for the next group to start and then for that group to become durable. Its expected latency is
//! therefore half the interval between groups plus the latency of one group.

use crate::measure::Outcome;
use crate::systems::bare_ring::zeroed;
use quorate_ring::{AlignedBuf, Completion, CompletionKind, Ring, RingConfig, Wait};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

const BLOCK: u64 = 4096;
const FILE_BYTES: u64 = 64 << 20;
const DATA: u64 = 1;
const MARK: u64 = 2;
const FLUSH: u64 = 3;

/// The results of serial and overlapped writing for one write group size.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Overlap {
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
pub(crate) fn measure(blocks: usize, groups: usize, dir: &Path) -> Outcome<Vec<Overlap>> {
    let sizes = [BLOCK, 16 * BLOCK, 256 * BLOCK];
    sizes
        .into_iter()
        .map(|bytes| measure_group_size(bytes, blocks, groups, dir))
        .collect()
}

fn measure_group_size(bytes: u64, blocks: usize, groups: usize, dir: &Path) -> Outcome<Overlap> {
    let mut disk = Disk::open(bytes, dir)?;
    let groups = groups.min((64 << 20) / bytes as usize).max(16);
    let mut serial = Way::default();
    let mut overlapped = Way::default();
    for _ in 0..blocks {
        disk.block(groups, false, &mut serial)?;
        disk.block(groups, true, &mut overlapped)?;
    }
    Ok(Overlap {
        group_bytes: bytes,
        serial_groups_per_s: serial.per_s(),
        serial_p50_us: serial.p50_us(),
        serial_commit_us: serial.commit_us(),
        overlapped_groups_per_s: overlapped.per_s(),
        overlapped_p50_us: overlapped.p50_us(),
        overlapped_commit_us: overlapped.commit_us(),
    })
}

/// The timings of either the serial or the overlapped runs.
#[derive(Default)]
struct Way {
    times: Vec<Duration>,
    total: Duration,
}

impl Way {
    fn per_s(&self) -> f64 {
        (self.times.len() as f64 / self.total.as_secs_f64()).round()
    }

    fn p50_us(&self) -> f64 {
        let mut times = self.times.clone();
        times.sort_unstable();
        (times[times.len() / 2].as_nanos() as f64 / 100.0).round() / 10.0
    }

    fn commit_us(&self) -> f64 {
        let distance = 1e6 / self.per_s();
        ((distance / 2.0 + self.p50_us()) * 10.0).round() / 10.0
    }
}

struct Disk {
    ring: Ring,
    file: Arc<OwnedFd>,
    /// The data buffer, or `None` while its write is in flight.
    data: Option<AlignedBuf>,
    mark: Option<AlignedBuf>,
    bytes: u64,
    position: u64,
    groups: u64,
    done: Vec<Completion>,
}

impl Disk {
    fn open(bytes: u64, dir: &Path) -> Outcome<Self> {
        let mut ring = Ring::new(&RingConfig {
            entries: 16,
            ..RingConfig::available()
        })?;
        let file: Arc<OwnedFd> = Arc::new(zeroed(&dir.join("overlap"), FILE_BYTES)?.into());
        let mut data = AlignedBuf::contiguous(bytes as usize);
        ring.register_file(&file)?;
        ring.register_buffers(&mut [&mut data])?;
        Ok(Self {
            ring,
            file,
            data: Some(data),
            mark: Some(AlignedBuf::zeroed(BLOCK as usize)),
            bytes,
            position: 0,
            groups: 0,
            done: Vec::new(),
        })
    }

    /// Submits the data write and the mark write of the next write group.
    fn write(&mut self) -> Outcome<()> {
        let data_bytes = FILE_BYTES - 4 * BLOCK;
        if self.position + self.bytes > data_bytes {
            self.position = 0;
        }
        let data = self.data.take().ok_or("two groups are written together")?;
        let mark = self.mark.take().ok_or("two groups are written together")?;
        // Overlapping needs a third slot, because two marks can be unflushed at once.
        let mark_at = data_bytes + self.groups % 3 * BLOCK;
        self.ring
            .write(&self.file, self.position, data, DATA, false);
        self.ring.write(&self.file, mark_at, mark, MARK, false);
        self.position += self.bytes;
        self.groups += 1;
        Ok(())
    }

    /// Writes and flushes `groups` write groups back to back. With `overlaps`, each is written
    /// while the previous one is flushed. At most one group is being written and one flushed at any
    /// time.
    fn block(&mut self, groups: usize, overlaps: bool, way: &mut Way) -> Outcome<()> {
        let begin = Instant::now();
        let mut starts = std::collections::VecDeque::new();
        let mut started = 0;
        let mut ended = 0;
        let mut writing = 0;
        let mut written = false;
        let mut flushing = false;
        while ended < groups {
            if writing == 0 && !written && (overlaps || !flushing) && started < groups {
                starts.push_back(Instant::now());
                self.write()?;
                writing = 2;
                started += 1;
            }
            if written && !flushing {
                self.ring.fdatasync(&self.file, FLUSH);
                (written, flushing) = (false, true);
                if overlaps {
                    continue;
                }
            }
            self.ring
                .turn(Wait::Until { timeout: None }, &mut self.done)?;
            for Completion { user, kind } in std::mem::take(&mut self.done) {
                match kind {
                    CompletionKind::Wrote { buf, result } => {
                        result?;
                        let place = if user == DATA {
                            &mut self.data
                        } else {
                            &mut self.mark
                        };
                        *place = Some(buf);
                        writing -= 1;
                        written = writing == 0;
                    }
                    CompletionKind::Flushed(result) => {
                        result?;
                        flushing = false;
                        ended += 1;
                        let start = starts.pop_front().ok_or("a flush of nothing")?;
                        way.times.push(start.elapsed());
                    }
                    other => return Err(format!("never asked for: {other:?}").into()),
                }
            }
        }
        way.total += begin.elapsed();
        Ok(())
    }
}

impl fmt::Display for Overlap {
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
