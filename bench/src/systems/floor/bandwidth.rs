//! The hardware baseline for large batches: data flows through sockets into three `O_DIRECT` files,
//! with one fsync per batch.
//!
//! Each socket and each file has its own thread. Nothing is copied or checked in user space, and
//! the files are overwritten cyclically. A batch counts as committed once it is durable in two
//! files.

use crate::measure::pacing::Schedule;
use crate::measure::{Latencies, Outcome, Plan};
use crate::systems::bare_ring::create_zeroed_file;
use crate::systems::site::Site;
use quorate_ring::AlignedBuf;
use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, channel, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

const FILE_BYTES: u64 = 256 << 20;

/// The maximum number of batches queued for one socket or file.
const QUEUE_DEPTH: usize = 8;

type Batch = Arc<AlignedBuf>;

/// Measures the baseline with a closed-loop load, writing to the disks of `site`.
pub(crate) fn run(site: &Site, plan: &Plan) -> Outcome<Latencies> {
    let (done, flushes) = channel();
    let size = plan.record_size;
    let disk = |node: usize| -> Outcome<_> {
        let name = format!("quorate-bench-{}-floor-{node}", std::process::id());
        let file = create_zeroed_file(&site.node_dir(node, &site.base_dir).join(name), FILE_BYTES)?;
        let done = done.clone();
        let mut at = 0;
        Ok(spawn_worker(move |batch| {
            at = if at + 2 * batch.len() as u64 > FILE_BYTES {
                0
            } else {
                at + batch.len() as u64
            };
            let flushed = file.write_all_at(batch, at).and_then(|()| file.sync_data());
            done.send(flushed.map(|()| node)).is_ok()
        }))
    };
    // Acknowledgements bypass the sockets, so their network delay is added to the batches instead.
    let there_and_back = Site {
        peer_delay: 2 * site.peer_delay,
        ..Site::shared_disk(&site.base_dir)
    };
    let followers = [
        spawn_link(size, &there_and_back, vec![disk(1)?])?,
        spawn_link(size, &there_and_back, vec![disk(2)?])?,
    ];
    let leader = spawn_link(
        size,
        &Site::shared_disk(&site.base_dir),
        followers.into_iter().chain([disk(0)?]).collect(),
    )?;
    let mut batch = AlignedBuf::contiguous(size);
    batch
        .iter_mut()
        .enumerate()
        .for_each(|(at, byte)| *byte = at as u8);
    let batch = Arc::new(batch);
    let mut schedule = Schedule::start(plan);
    let mut begun = VecDeque::new();
    let mut flushed = [0_u64; 3];
    let mut committed = 0;
    let mut latencies = Latencies::default();
    loop {
        while begun.len() < plan.clients
            && let Some(start) = schedule.take_due_commit(Instant::now())
        {
            begun.push_back(start);
            leader.send(Arc::clone(&batch))?;
        }
        let Some(at) = begun.pop_front() else {
            return Ok(latencies);
        };
        committed += 1;
        while flushed.iter().filter(|count| **count >= committed).count() < 2 {
            flushed[flushes.recv_timeout(Duration::from_secs(30))??] += 1;
        }
        if schedule.is_measured(at) {
            latencies.record(at.elapsed());
        }
    }
}

/// Spawns a thread that calls `work` for each batch, until `work` returns false or the returned
/// sender is dropped.
fn spawn_worker(mut work: impl FnMut(&AlignedBuf) -> bool + Send + 'static) -> SyncSender<Batch> {
    let (sender, batches) = sync_channel::<Batch>(QUEUE_DEPTH);
    thread::spawn(move || batches.iter().all(|batch| work(&batch)));
    sender
}

/// Opens a loopback connection whose receiving end forwards each batch to every stage in `next`.
fn spawn_link(
    size: usize,
    site: &Site,
    next: Vec<SyncSender<Batch>>,
) -> io::Result<SyncSender<Batch>> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut near = TcpStream::connect(site.peer_address(listener.local_addr()?.port())?)?;
    near.set_nodelay(true)?;
    let (mut far, _) = listener.accept()?;
    thread::spawn(move || -> Option<()> {
        let mut pool: Vec<Batch> = Vec::new();
        loop {
            let free = pool.iter().rposition(|batch| Arc::strong_count(batch) == 1);
            let mut batch = free.map_or_else(
                || Arc::new(AlignedBuf::contiguous(size.max(1 << 20))),
                |at| pool.remove(at),
            );
            let buffer = Arc::get_mut(&mut batch)?;
            buffer.set_len(size);
            far.read_exact(&mut buffer[..size]).ok()?;
            next.iter()
                .try_for_each(|one| one.send(Arc::clone(&batch)))
                .ok()?;
            pool.push(batch);
        }
    });
    Ok(spawn_worker(move |batch| {
        near.write_all(&batch[..size]).is_ok()
    }))
}
