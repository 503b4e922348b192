//! Assigns the event loops to threads, rings and CPUs.

use crate::loops::background::{Background, Mailbox};
use crate::loops::flush_tuner::FlushTuner;
use crate::loops::log_loop::{COMMANDS_MAX, LogDriver, LogLoop, REPORTS_MAX};
use crate::loops::raft_loop::{Log, tags};
use crate::loops::wait::WaitKind;
use crate::machine::mount::may_block_in_writes;
use crate::machine::topology::dedicated_cores;
use crate::machine::write_cache::flushes_for_each_write;
use crate::start::error::ServerError;
use crate::thread_group;
use quorate_config::{Cores, IoEngine, ServerConfig};
use quorate_observe::clock::Clock;
use quorate_observe::metrics::{Histogram, LogMetrics};
use quorate_ring::{Engine, Facility, Ring, RingConfig, RingError, Waker};
use quorate_storage::disk_io::{DiskOps, FlushMethod};
use quorate_storage::{FileDisk, LogWriter};
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

/// The longest an adaptive wait spins. Longer spins were measured to turn a disk write of 90 us
/// into 4 ms when they share a CPU with the disk's interrupts.
const SPIN: Duration = Duration::from_micros(30);

/// Submission queue size of the raft and client loops.
const RING_ENTRIES: u32 = 4096;

/// The result of opening a ring on another thread: its waker, or the error.
pub(super) type MadeRing = Result<Waker, RingError>;

/// The thread layout, I/O engine and wait strategy of a node's loops.
#[derive(Clone, Debug)]
pub(super) struct Placement {
    engine: Engine,
    /// Whether a ring may fall back to threads if locked memory runs out (`io.engine=auto`).
    may_fall_back: bool,
    without: Option<Facility>,
    flush_method: FlushMethod,
    /// Whether the log writer may replace `flush_method` with a faster one.
    tunes_flushes: bool,
    flushes_for_each_write: bool,
    split: bool,
    client_loops: usize,
    pub(super) wait: WaitKind,
    /// The CPUs reserved for the raft loop, the log writer and each client loop. A loop runs on the
    /// first of its CPUs, and the others are hardware threads of the same core.
    cpus: Vec<Vec<usize>>,
    /// Whether submitting a write may block on the disk.
    may_block_in_writes: bool,
}

impl Placement {
    /// Derives the layout from the configuration. With `auto`, the log gets its own thread only on
    /// four or more cores.
    pub(super) fn of(
        config: &ServerConfig,
        engine: Engine,
        flush_method: Option<FlushMethod>,
    ) -> Self {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let split = match config.cores {
            Cores::Fused => false,
            Cores::Split => true,
            Cores::Auto => cores >= 4,
        };
        let wait = match config.wait {
            quorate_config::Wait::Block => WaitKind::Block,
            quorate_config::Wait::Adaptive => WaitKind::Adaptive { spin: SPIN },
            quorate_config::Wait::Auto if split && cores >= 4 => WaitKind::Adaptive { spin: SPIN },
            quorate_config::Wait::Auto => WaitKind::Block,
        };
        Self {
            engine,
            may_fall_back: config.io_engine == IoEngine::Auto,
            without: config.io_uring_without,
            flush_method: flush_method.unwrap_or_default(),
            tunes_flushes: flush_method.is_none(),
            flushes_for_each_write: flushes_for_each_write(&config.topic_dir()),
            split,
            client_loops: config.client_loops,
            wait,
            cpus: cpus_of_loops(config, split),
            may_block_in_writes: may_block_in_writes(&config.topic_dir()),
        }
    }

    /// Opens the raft loop's ring on the calling thread. The loops that follow use its engine.
    pub(super) fn open_raft_ring(&mut self) -> Result<Ring, RingError> {
        let ring = self.open(&self.raft_ring())?;
        self.engine = ring.engine();
        Ok(ring)
    }

    fn raft_ring(&self) -> RingConfig {
        match self.split {
            true => self.ring(RING_ENTRIES),
            false => self.disk_ring(RING_ENTRIES),
        }
    }

    /// Opens a ring for the calling thread.
    fn open(&self, config: &RingConfig) -> Result<Ring, RingError> {
        match Ring::new(config) {
            Err(source @ RingError::LockedMemory { .. }) if self.may_fall_back => {
                let thread = thread::current();
                tracing::warn!(
                    thread = thread.name(),
                    "{source}. This thread continues with io.engine=threads, which is as durable \
                     but slower. All rings of this node together need {} bytes",
                    self.locked_bytes()
                );
                Ring::new(&RingConfig {
                    engine: Engine::Threads,
                    ..config.clone()
                })
            }
            opened => opened,
        }
    }

    /// Returns the locked memory that all of the node's rings need on io_uring.
    fn locked_bytes(&self) -> u64 {
        let of_log = self.disk_ring(LogLoop::RING_ENTRIES).locked_bytes();
        let of_log = if self.split { of_log } else { 0 };
        let of_clients = self.ring(RING_ENTRIES).locked_bytes() * self.client_loops as u64;
        self.raft_ring().locked_bytes() + of_log + of_clients
    }

    fn ring(&self, entries: u32) -> RingConfig {
        RingConfig {
            engine: self.engine,
            entries,
            disk_threads: false,
            without: self.without,
        }
    }

    /// Returns the ring configuration for the loop that writes the log.
    fn disk_ring(&self, entries: u32) -> RingConfig {
        RingConfig {
            disk_threads: self.flush_method.needs_disk_threads(),
            ..self.ring(entries)
        }
    }

    /// Opens a client loop's ring on the calling thread, and sends the waker to the thread that
    /// waits for it.
    pub(super) fn open_client_ring(&self, made: &SyncSender<MadeRing>) -> Option<Ring> {
        self.open_and_report(&self.ring(RING_ENTRIES), made)
    }

    fn open_and_report(&self, config: &RingConfig, made: &SyncSender<MadeRing>) -> Option<Ring> {
        match self.open(config) {
            Ok(ring) => {
                let waker = ring.waker();
                thread_group::wake_at_end(move || waker.wake());
                let _ = made.send(Ok(ring.waker()));
                Some(ring)
            }
            Err(error) => {
                let _ = made.send(Err(error));
                None
            }
        }
    }

    /// Returns the CPUs that all threads other than the pinned loops must avoid.
    pub(super) fn reserved_cpus(&self) -> Vec<usize> {
        let is_used = |index: &usize| *index < 2 + self.client_loops && (*index != 1 || self.split);
        let used = (0..self.cpus.len()).filter(is_used);
        used.flat_map(|index| self.cpus[index].clone()).collect()
    }

    /// Pins the calling thread to the `index`-th of the configured CPUs: raft loop, log writer,
    /// client loops, in this order.
    pub(super) fn pin(&self, index: usize) {
        if let Some(&cpu) = self.cpus.get(index).and_then(|cpus| cpus.first())
            && let Err(error) = quorate_ring::pin_to_cpu(cpu)
        {
            tracing::warn!(
                cpu,
                %error,
                "cannot pin a thread to a CPU of quorate.pin.cpus. Correct the list, or the CPUs \
                 that this process may use"
            );
        }
    }

    pub(super) fn start_log(
        &self,
        writer: LogWriter<FileDisk>,
        clock: Clock,
        ring: &mut Ring,
        background: &Background,
        metrics: Arc<LogMetrics>,
        syncs: Arc<Histogram>,
    ) -> Result<Log, ServerError> {
        let tuner = self
            .tunes_flushes
            .then(|| FlushTuner::new(self.flushes_for_each_write));
        if !self.split {
            if self.may_block_in_writes {
                ring.write_in_workers();
            }
            let tag = u64::from(tags::LOG) << 56;
            let ops = DiskOps {
                data: tag | 1,
                mark: tag | 2,
                flush: tag | 3,
            };
            let (method, background) = (self.flush_method, background.clone());
            let driver = LogDriver::new(writer, ring, ops, method, background, metrics);
            return Ok(Log::Fused(Box::new(driver.timed_in(syncs).tuned(tuner))));
        }
        let reports = Mailbox::new(REPORTS_MAX, ring.waker());
        let (made, waker) = sync_channel(1);
        let (commands_out, commands_in) = sync_channel(1);
        let to_raft = Arc::clone(&reports);
        let (background, wait) = (background.clone(), self.wait);
        let placement = self.clone();
        spawn("log", move || {
            let config = placement.disk_ring(LogLoop::RING_ENTRIES);
            let Some(ring) = placement.open_and_report(&config, &made) else {
                return;
            };
            let Ok(commands) = commands_in.recv() else {
                return;
            };
            let background = background.for_loop(ring.waker());
            placement.pin(1);
            LogLoop::new(
                ring,
                clock,
                writer,
                placement.flush_method,
                background,
                metrics,
                commands,
                to_raft,
                wait,
            )
            .timed_in(syncs)
            .tuned(tuner)
            .run();
        })?;
        let waker = waker.recv().map_err(|_| ServerError::Panicked("log"))??;
        let commands = Mailbox::new(COMMANDS_MAX, waker);
        let _ = commands_out.send(Arc::clone(&commands));
        Ok(Log::Split {
            commands,
            pending: Vec::new(),
            reports,
        })
    }
}

/// Returns the CPUs that `quorate.pin.cpus` assigns to each loop.
fn cpus_of_loops(config: &ServerConfig, split: bool) -> Vec<Vec<usize>> {
    if !config.pins_automatically() {
        return config.pin_cpus.iter().map(|cpu| vec![*cpu]).collect();
    }
    let loops = 1 + usize::from(split) + config.client_loops;
    let mut cores = match dedicated_cores(loops) {
        Ok(cores) => cores,
        Err(error) => {
            tracing::warn!(
                %error,
                "quorate.pin.cpus=auto cannot read the CPU topology, so no loop is pinned. Mount \
                 /sys, or list the CPUs in the setting"
            );
            return Vec::new();
        }
    };
    let cpus = Vec::from_iter(cores.iter().map(|cpus| cpus[0]));
    if cpus.len() < loops {
        tracing::warn!(
            ?cpus,
            "quorate.pin.cpus=auto pins only {} of {loops} loops. Each loop needs a physical core \
             on the same NUMA node, and the other threads need one more. Allow more CPUs",
            cpus.len()
        );
    } else {
        tracing::info!(
            ?cpus,
            "quorate.pin.cpus=auto pins each loop to its own core"
        );
    }
    if !split && !cores.is_empty() {
        // The second place belongs to the log writer, which has no thread of its own.
        cores.insert(1, Vec::new());
    }
    cores
}

/// Starts a thread that lives as long as the node.
pub(super) fn spawn(
    name: &'static str,
    run: impl FnOnce() + Send + 'static,
) -> Result<(), ServerError> {
    thread_group::spawn(name, run).map_err(ServerError::os("start a thread"))
}
