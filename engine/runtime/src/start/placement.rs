//! Assigns the event loops to threads, rings and CPUs.

mod layout;
mod watch;

use crate::loops::background::{Background, Mailbox};
use crate::loops::flush_tuner::FlushTuner;
use crate::loops::log_loop::{COMMANDS_MAX, LogDriver, LogLoop, REPORTS_MAX};
use crate::loops::raft_loop::{Log, tags};
use crate::loops::wait::{PollDeadline, Waiter};
use crate::machine::kernel::may_deadlock_in_fsfreeze;
use crate::machine::mount::may_block_on_write_submit;
use crate::machine::write_cache::sync_writes_flush_cache;
use crate::start::error::ServerError;
use crate::thread_group;
use layout::CpuLayout;
use quorate_config::{IoEngine, ServerConfig, Wait};
use quorate_observe::clock::Clock;
use quorate_observe::metrics::loops::LoopRegistry;
use quorate_observe::metrics::{Histogram, LogMetrics};
use quorate_ring::{Engine, Facility, Ring, RingConfig, RingError, Waker};
use quorate_storage::disk_io::{DiskOps, FlushMethod};
use quorate_storage::{FileDisk, LogWriter};
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

/// Submission queue size of the raft and client loops.
const RING_ENTRIES: u32 = 4096;

/// The result of opening a ring on another thread: its waker, or the error.
pub(super) type RingOpenResult = Result<Waker, RingError>;

/// The thread layout, I/O engine and wait strategy of a node's loops.
#[derive(Clone, Debug)]
pub(super) struct LoopPlacement {
    io_engine: Engine,
    /// Whether a ring may fall back to threads if locked memory runs out (`io.engine=auto`).
    may_fall_back_to_threads: bool,
    disabled_uring_feature: Option<Facility>,
    flush_method: FlushMethod,
    /// Whether the log writer may replace `flush_method` with a faster one.
    should_tune_flush_method: bool,
    sync_writes_flush_cache: bool,
    layout: CpuLayout,
    client_loop_count: usize,
    wait_setting: Wait,
    poll_deadline: PollDeadline,
    loop_registry: Arc<LoopRegistry>,
    /// Whether submitting a write may block on the disk.
    may_block_on_write_submit: bool,
}

impl LoopPlacement {
    /// Derives the placement from the configuration. Each loop will register itself in
    /// `loop_registry`.
    pub(super) fn from_config(
        config: &ServerConfig,
        io_engine: Engine,
        flush_method: Option<FlushMethod>,
        loop_registry: Arc<LoopRegistry>,
    ) -> Self {
        let layout = CpuLayout::from_config(config);
        Self {
            io_engine,
            may_fall_back_to_threads: config.io_engine == IoEngine::Auto,
            disabled_uring_feature: config.io_uring_without,
            flush_method: flush_method.unwrap_or_default(),
            should_tune_flush_method: flush_method.is_none(),
            sync_writes_flush_cache: sync_writes_flush_cache(&config.topic_dir()),
            layout,
            client_loop_count: config.client_loops,
            wait_setting: config.wait,
            poll_deadline: PollDeadline::default(),
            loop_registry,
            may_block_on_write_submit: may_block_on_write_submit(&config.topic_dir()),
        }
    }

    /// Opens the raft loop's ring on the calling thread. The loops that follow use its engine.
    pub(super) fn open_raft_ring(&mut self) -> Result<Ring, RingError> {
        let ring = self.open_ring(&self.raft_ring_config())?;
        self.io_engine = ring.engine();
        Ok(ring)
    }

    fn raft_ring_config(&self) -> RingConfig {
        if self.layout.has_separate_log_thread {
            self.ring_config(RING_ENTRIES)
        } else {
            self.disk_ring_config(RING_ENTRIES)
        }
    }

    /// Opens a ring for the calling thread.
    fn open_ring(&self, config: &RingConfig) -> Result<Ring, RingError> {
        match Ring::new(config) {
            Err(source @ RingError::LockedMemory { .. }) if self.may_fall_back_to_threads => {
                let thread = thread::current();
                tracing::warn!(
                    thread = thread.name(),
                    "{source}. This thread continues with io.engine=threads, which is as durable \
                     but slower. All rings of this node together need {} bytes",
                    self.required_memlock_bytes()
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
    fn required_memlock_bytes(&self) -> u64 {
        let of_log = self.disk_ring_config(LogLoop::RING_ENTRIES).locked_bytes();
        let of_log = if self.layout.has_separate_log_thread {
            of_log
        } else {
            0
        };
        let of_clients =
            self.ring_config(RING_ENTRIES).locked_bytes() * self.client_loop_count as u64;
        self.raft_ring_config().locked_bytes() + of_log + of_clients
    }

    fn ring_config(&self, entries: u32) -> RingConfig {
        RingConfig {
            engine: self.io_engine,
            entries,
            disk_threads: false,
            without: self.disabled_uring_feature,
        }
    }

    /// Returns the ring configuration for the loop that writes the log.
    fn disk_ring_config(&self, entries: u32) -> RingConfig {
        RingConfig {
            disk_threads: self.flush_method.needs_disk_threads(),
            ..self.ring_config(entries)
        }
    }

    /// Opens a client loop's ring on the calling thread, and sends the waker to the thread that
    /// waits for it.
    pub(super) fn open_client_ring(&self, made: &SyncSender<RingOpenResult>) -> Option<Ring> {
        self.open_ring_and_send_waker(&self.ring_config(RING_ENTRIES), made)
    }

    fn open_ring_and_send_waker(
        &self,
        config: &RingConfig,
        made: &SyncSender<RingOpenResult>,
    ) -> Option<Ring> {
        match self.open_ring(config) {
            Ok(ring) => {
                let waker = ring.waker();
                thread_group::register_shutdown_waker(move || waker.wake());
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
        &self.layout.reserved_cpus
    }

    /// Watches the pinned loops, if there are any, until the returned sender is dropped.
    pub(super) fn start_pinning_watcher(
        &self,
        clock: Clock,
    ) -> Result<Option<SyncSender<()>>, ServerError> {
        if self.layout.reserved_cpus.is_empty() {
            return Ok(None);
        }
        watch::start_pinning_watcher(
            Arc::clone(&self.loop_registry),
            self.layout.reserved_cpus.clone(),
            clock,
        )
        .map(Some)
        .map_err(ServerError::wrap_io_error(
            "start the thread that watches the pinned loops",
        ))
    }

    /// Registers the calling thread as a loop, and pins it if it has a CPU. `index` counts the raft
    /// loop, the log writer and the client loops, in this order.
    pub(super) fn register_and_pin_thread(&self, index: usize, clock: Clock) {
        let cpu = self.layout.loop_cpus.get(index).copied().flatten();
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
        self.loop_registry.register(name, cpu, clock.instant());
    }

    /// Returns the wait strategy of a loop. `index` is as in [`Self::register_and_pin_thread`].
    pub(super) fn waiter(&self, index: usize) -> Waiter {
        let wants_to_poll = match self.wait_setting {
            Wait::Block => false,
            Wait::Adaptive => true,
            Wait::Auto => matches!(self.layout.loop_cpus.get(index), Some(Some(_))),
        };
        // Polling would use up a quota, and the kernel would then suspend the whole node.
        let may_poll = wants_to_poll && !self.layout.has_cpu_quota;
        Waiter::new(may_poll, self.poll_deadline.clone())
    }

    /// Prepares the ring that writes the log for the limits of the host and its kernel.
    fn prepare_disk_ring(&self, ring: &mut Ring) -> Result<(), ServerError> {
        if self.may_block_on_write_submit && !self.layout.has_separate_log_thread {
            ring.offload_writes_to_workers();
        } else if ring.engine() == Engine::Uring && may_deadlock_in_fsfreeze() {
            tracing::info!(
                "this kernel may deadlock if the file system is frozen during a write \
                 (CVE-2024-53052), so the log's writes take a slower path. Linux 6.1.116, 6.6.60, \
                 6.11.7 and 6.12 have the fix"
            );
            ring.offload_writes_to_workers();
        }
        ring.prestart_disk_thread()
            .map_err(ServerError::wrap_io_error("start a disk thread"))
    }

    pub(super) fn start_log_writer(
        &self,
        writer: LogWriter<FileDisk>,
        clock: Clock,
        ring: &mut Ring,
        background: &Background,
        metrics: Arc<LogMetrics>,
        syncs: Arc<Histogram>,
    ) -> Result<Log, ServerError> {
        let tuner = if self.should_tune_flush_method {
            FlushTuner::comparing_methods(self.sync_writes_flush_cache)
        } else {
            FlushTuner::with_fixed_method(self.flush_method)
        };
        if !self.layout.has_separate_log_thread {
            self.prepare_disk_ring(ring)?;
            let tag = u64::from(tags::LOG) << 56;
            let ops = DiskOps { first: tag | 1 };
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
        let waiter = self.waiter(1);
        let placement = self.clone();
        spawn_node_thread("log", move || {
            let config = placement.disk_ring_config(LogLoop::RING_ENTRIES);
            let Some(mut ring) = placement.open_ring_and_send_waker(&config, &made) else {
                return;
            };
            let _ = prepared.send(placement.prepare_disk_ring(&mut ring));
            let Ok(commands) = commands_in.recv() else {
                return;
            };
            let background = background.for_loop(ring.waker());
            placement.register_and_pin_thread(1, clock);
            LogLoop::new(
                ring,
                clock,
                writer,
                placement.flush_method,
                background,
                metrics,
                commands,
                to_raft,
                waiter,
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
pub(super) fn spawn_node_thread(
    name: &'static str,
    run: impl FnOnce() + Send + 'static,
) -> Result<(), ServerError> {
    thread_group::spawn(name, run).map_err(ServerError::wrap_io_error("start a thread"))
}
