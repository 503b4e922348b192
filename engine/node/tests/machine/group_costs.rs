//! Tests that a durable append through io_uring allocates no memory, and that a write group of any
//! size needs at most two writes and a flush.

use crate::common::scratch_dir;
use allocation_counter::measure;
use quorate_format::{BatchBuilder, NewRecord, stamp};
use quorate_raft::{Epoch, Offset};
use quorate_ring::Engine;
use quorate_runtime::loops::lone_log::LoneLog;
use quorate_storage::LogConfig;
use quorate_storage::disk_io::FlushMethod;

const WARM_UP: usize = 200;
const GROUPS: usize = 300;

/// Builds `count` single-record batches whose offsets start at `first`.
fn batches(first: Offset, count: usize) -> Vec<bytes::Bytes> {
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord::value(1_000, &[7; 256]));
    let template = builder.build();
    let stamped = |index| {
        let mut batch = template.clone();
        stamp(&mut batch, Offset(first.0 + index as i64), Epoch(1));
        batch.into()
    };
    (0..count).map(stamped).collect()
}

/// Appends and flushes `batches` in groups of size `of`. Returns the number of allocations.
fn write(log: &mut LoneLog, batches: Vec<bytes::Bytes>, of: usize) -> u64 {
    let mut left = batches.into_iter();
    let allocated = measure(|| {
        while left.len() > 0 {
            for batch in left.by_ref().take(of) {
                log.append_stamped(batch);
            }
            log.flush().expect("a disk that works");
        }
    });
    allocated.count_total
}

fn a_group_allocates_nothing_and_takes_one_write() {
    for method in [FlushMethod::Parallel, FlushMethod::Dsync] {
        for of in [1, 16] {
            let dir = scratch_dir();
            let mut config = LogConfig::new(dir.path().join("log-0"), [1; 16]);
            config.segment_bytes = 8 << 20;
            let mut log = LoneLog::open(config, Engine::Uring, method).expect("a log");
            log.prepare().expect("a spare");
            let warm_up = batches(log.appended_end(), WARM_UP * of);
            write(&mut log, warm_up, of);

            let measured = batches(log.appended_end(), GROUPS * of);
            let before = log.counters();
            let placements_before = log.stats().placements;
            let allocations = write(&mut log, measured, of);
            let after = log.counters();
            assert_eq!(allocations, 0, "{method}, groups of {of}");

            // Each request is a write, and a flush unless the write is synchronous.
            let operations = if method == FlushMethod::Dsync { 1 } else { 2 };
            let submissions = (after.submissions - before.submissions) as usize;
            let placed = log.stats().placements - placements_before;
            // Each placement may need an entry that records it, and one may span either end.
            let requests_max = GROUPS + 2 * (placed as usize + 2);
            assert!(
                (operations * GROUPS..=operations * requests_max).contains(&submissions),
                "{submissions} operations, {method}, groups of {of}"
            );
            // In the worst case, each completion needs its own system call.
            let enters = (after.enters - before.enters) as usize;
            assert!(
                enters <= operations * requests_max,
                "{enters} system calls, {method}"
            );
            log.close().expect("a clean end");
        }
    }
}

pub fn all() -> Vec<crate::harness::Trial> {
    tests![IO_URING:
        a_group_allocates_nothing_and_takes_one_write,
    ]
}
