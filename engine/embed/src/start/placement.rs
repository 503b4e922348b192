//! Assigns the event loops to threads, rings and CPUs.

mod layout;
mod watch;

use crate::loops::background::{Background, Mailbox};
use crate::loops::flush_tuner::FlushTuner;
use crate::loops::log_loop::{COMMANDS_MAX, LogDriver, LogLoop, REPORTS_MAX};
use crate::loops::raft_loop::{Log, tags};
use crate::loops::wait::WaitKind;
use crate::machine::kernel::may_deadlock_in_freeze;
use crate::machine::mount::may_block_in_writes;
use crate::machine::write_cache::flushes_for_each_write;
use crate::start::error::ServerError;
use crate::thread_group;
use layout::Layout;
use quorate_config::{IoEngine, ServerConfig};
use quorate_observe::clock::Clock;
use quorate_observe::metrics::loops::Loops;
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
pub(super) type RingOpenResult = Result<Waker, RingError>;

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
    layout: Layout,
    client_loops: usize,
    pub(super) wait: WaitKind,
    loops: Arc<Loops>,
    /// Whether submitting a write may block on the disk.
    may_block_in_writes: bool,
}

impl Placement {
    /// Derives the placement from the configuration. Each loop will register itself in `loops`.
    pub(super) fn of(
        config: &ServerConfig,
        engine: Engine,
        flush_method: Option<FlushMethod>,
        loops: Arc<Loops>,
    ) -> Self {
        let layout = Layout::of(config);
        let wait = match config.wait {
            quorate_config::Wait::Block => WaitKind::Block,
            quorate_config::Wait::Adaptive => WaitKind::Adaptive { spin: SPIN },
            quorate_config::Wait::Auto if layout.split && layout.has_spare_cpus => {
                WaitKind::Adaptive { spin: SPIN }
            }
            quorate_config::Wait::Auto => WaitKind::Block,
        };
        Self {
            engine,
            may_fall_back: config.io_engine == IoEngine::Auto,
            without: config.io_uring_without,
            flush_method: flush_method.unwrap_or_default(),
            tunes_flushes: flush_method.is_none(),
            flushes_for_each_write: flushes_for_each_write(&config.topic_dir()),
            layout,
            client_loops: config.client_loops,
            wait,
            loops,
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
        if self.layout.split {
            self.ring(RING_ENTRIES)
        } else {
            self.disk_ring(RING_ENTRIES)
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
        let of_log = if self.layout.split { of_log } else { 0 };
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
    pub(super) fn open_client_ring(&self, made: &SyncSender<RingOpenResult>) -> Option<Ring> {
        self.open_and_report(&self.ring(RING_ENTRIES), made)
    }

    fn open_and_report(
        &self,
        config: &RingConfig,
        made: &SyncSender<RingOpenResult>,
    ) -> Option<Ring> {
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
    pub(super) fn reserved_cpus(&self) -> &[usize] {
        &self.layout.reserved
    }

    /// Watches the pinned loops, if there are any, until the returned sender is dropped.
    pub(super) fn watch(&self, clock: Clock) -> Result<Option<SyncSender<()>>, ServerError> {
        if self.layout.reserved.is_empty() {
            return Ok(None);
        }
        watch::start(Arc::clone(&self.loops), self.layout.reserved.clone(), clock)
            .map(Some)
            .map_err(ServerError::os(
                "start the thread that watches the pinned loops",
            ))
    }

    /// Registers the calling thread as a loop, and pins it if it has a CPU. `index` counts the raft
    /// loop, the log writer and the client loops, in this order.
    pub(super) fn pin(&self, index: usize, clock: Clock) {
        let cpu = self.layout.cpus.get(index).copied().flatten();
        if let Some(cpu) = cpu
            && let Err(error) = quorate_ring::pin_to_cpu(cpu)
        {
            tracing::warn!(
                cpu,
                %error,
                "cannot pin a thread to a CPU of quorate.pin.cpus. Correct the list, or the CPUs \
                 that this process may use"
            );
        }
        let name = match index {
            0 => "raft".to_owned(),
            1 => "log".to_owned(),
            _ => format!("client-{}", index - 2),
        };
        self.loops.register(name, cpu, clock.instant());
    }

    /// Prepares the ring that writes the log for the limits of the host and its kernel.
    fn prepare_disk_ring(&self, ring: &mut Ring) -> Result<(), ServerError> {
        if self.may_block_in_writes && !self.layout.split {
            ring.write_in_workers();
        } else if ring.engine() == Engine::Uring && may_deadlock_in_freeze() {
            tracing::info!(
                "this kernel may deadlock if the file system is frozen during a write \
                 (CVE-2024-53052), so the log's writes take a slower path. Linux 6.1.116, 6.6.60, \
                 6.11.7 and 6.12 have the fix"
            );
            ring.write_in_workers();
        }
        ring.reserve_disk_thread()
            .map_err(ServerError::os("start a disk thread"))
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
        if !self.layout.split {
            self.prepare_disk_ring(ring)?;
            let tag = u64::from(tags::LOG) << 56;
            let ops = DiskOps {
                data: tag | 1,
                mark: tag | 2,
                flush: tag | 3,
            };
            let method = self.flush_method;
            let background = background.clone();
            let driver = LogDriver::new(writer, ring, ops, method, background, metrics);
            return Ok(Log::Fused(Box::new(
                driver.with_latency_histogram(syncs).with_flush_tuner(tuner),
            )));
        }
        let reports = Mailbox::new(REPORTS_MAX, ring.waker());
        let (made, waker) = sync_channel(1);
        let (prepared, preparation) = sync_channel(1);
        let (commands_out, commands_in) = sync_channel(1);
        let to_raft = Arc::clone(&reports);
        let background = background.clone();
        let wait = self.wait;
        let placement = self.clone();
        spawn("log", move || {
            let config = placement.disk_ring(LogLoop::RING_ENTRIES);
            let Some(mut ring) = placement.open_and_report(&config, &made) else {
                return;
            };
            let _ = prepared.send(placement.prepare_disk_ring(&mut ring));
            let Ok(commands) = commands_in.recv() else {
                return;
            };
            let background = background.for_loop(ring.waker());
            placement.pin(1, clock);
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
            .with_latency_histogram(syncs)
            .with_flush_tuner(tuner)
            .run();
        })?;
        let waker = waker.recv().map_err(|_| ServerError::Panicked("log"))??;
        preparation
            .recv()
            .map_err(|_| ServerError::Panicked("log"))??;
        let commands = Mailbox::new(COMMANDS_MAX, waker);
        let _ = commands_out.send(Arc::clone(&commands));
        Ok(Log::Split {
            commands,
            pending: Vec::new(),
            reports,
        })
    }
}

/// Starts a thread that lives as long as the node.
pub(super) fn spawn(
    name: &'static str,
    run: impl FnOnce() + Send + 'static,
) -> Result<(), ServerError> {
    thread_group::spawn(name, run).map_err(ServerError::os("start a thread"))
}
