//! Shares the CPUs, disk and ports of one machine among concurrent test clusters.
//!
//! All locks are kernel file locks in a per-user temporary directory. A killed process therefore
//! leaves no stale lock, and `cargo test` runs with different target directories still coordinate.

use quorate_storage::FsKind;
use std::cell::RefCell;
use std::error::Error;
use std::fs::{self, File};
use std::io;
use std::net::TcpListener;
use std::num::NonZero;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Weak};
use std::thread::{available_parallelism, sleep};
use std::time::Duration;

/// The offset from a node's client port to the port of its HTTP API, if it has one.
pub(crate) const HTTP_PORT_OFFSET: u16 = 50;

/// The offset from a node's client port to its controller port.
pub(crate) const PEER_PORT_OFFSET: u16 = 100;

/// The offset from a node's client port to its admin port, or to its relay's port if it has one.
pub(crate) const ADMIN_OR_RELAY_PORT_OFFSET: u16 = 150;

/// The offset of the spare ports at the end of a block, which tests use for additional listeners. A
/// relay on such a port may outlive its test.
pub(crate) const SPARE_PORT_OFFSET: u16 = 190;

/// The start of the first port block. All blocks lie below 32768, where Linux's ephemeral ports
/// begin.
const FIRST_PORT: u16 = 20_000;
const PORTS_PER_BLOCK: u16 = 200;
const PORT_BLOCK_COUNT: u16 = 60;
const NODES_MAX: u16 = 20;

/// The polling interval while waiting for a free share of the machine.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Clusters spend most of their time waiting, so several of them can share a CPU.
const CLUSTERS_PER_CPU: usize = 3;

/// The limit on shares for a machine with many CPUs. A test can hold several port blocks with one
/// share, and some clusters take no share, so most blocks must stay free.
const SHARES_MAX: usize = PORT_BLOCK_COUNT as usize / 5;

thread_local! {
    /// The lock that the test on this thread holds, if any.
    static HELD: RefCell<Weak<Vec<File>>> = const { RefCell::new(Weak::new()) };
}

/// A share of the machine, which limits how many tests run clusters at the same time.
pub struct MachineLock {
    _lock_files: Arc<Vec<File>>,
}

impl MachineLock {
    /// Waits for one of this user's shares of the machine. There are three for each CPU, and at
    /// most twelve.
    ///
    /// A thread that already holds a lock reuses it. Otherwise tests that need two clusters could
    /// deadlock, each with one share.
    ///
    /// # Errors
    /// Returns an error if the lock files cannot be created in the temporary directory.
    pub fn acquire() -> io::Result<Self> {
        if let Some(files) = HELD.with_borrow(Weak::upgrade) {
            return Ok(Self { _lock_files: files });
        }
        let _next = Self::take_fairness_lock()?;
        let machine = lock_file("machine")?;
        machine.lock_shared()?;
        let cpus = available_parallelism().map_or(1, NonZero::get);
        let shares = SHARES_MAX.min(CLUSTERS_PER_CPU * cpus);
        loop {
            for share in 0..shares {
                let file = lock_file(&format!("machine-{share}"))?;
                if file.try_lock().is_ok() {
                    return Ok(Self::from_lock_files(vec![machine, file]));
                }
            }
            sleep(POLL_INTERVAL);
        }
    }

    /// Waits until no other cluster of this user holds a lock. Use this for tests that measure.
    ///
    /// # Errors
    /// Returns an error if the lock files cannot be created in the temporary directory.
    pub fn acquire_alone() -> io::Result<Self> {
        let _next = Self::take_fairness_lock()?;
        let machine = lock_file("machine")?;
        machine.lock()?;
        Ok(Self::from_lock_files(vec![machine]))
    }

    fn from_lock_files(files: Vec<File>) -> Self {
        let files = Arc::new(files);
        HELD.set(Arc::downgrade(&files));
        Self { _lock_files: files }
    }

    /// Takes the lock that blocks later callers while this one waits. Without it, shared locks
    /// could starve a test that needs the machine exclusively.
    fn take_fairness_lock() -> io::Result<File> {
        let next = lock_file("machine-next")?;
        next.lock()?;
        Ok(next)
    }
}

/// A range of 200 ports, reserved for one cluster until this value is dropped.
///
/// The layout matches `quorate dev`: client ports start at the base port, HTTP ports at offset 50,
/// controller ports at offset 100, and admin ports at offset 150.
pub struct PortBlock {
    base: u16,
    _lock_file: File,
}

impl PortBlock {
    /// Reserves a block that is neither locked nor in use by a listener. Each call starts its
    /// search at a different block, so that leftover clients of one cluster do not reach the next.
    ///
    /// # Errors
    /// Returns an error if no block is free or a lock file cannot be opened.
    pub fn acquire() -> Result<Self, Box<dyn Error>> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let start = std::process::id() + NEXT.fetch_add(1, Ordering::Relaxed);
        let numbers = (0..u32::from(PORT_BLOCK_COUNT))
            .map(|n| ((start + n) % u32::from(PORT_BLOCK_COUNT)) as u16);
        let free = numbers.filter_map(|number| Self::try_acquire(number).transpose());
        let mut free = free.take(1);
        Ok(free
            .next()
            .ok_or("no free ports between 20000 and 32000")??)
    }

    /// Waits for the block that the nodes of all stored fixtures use, because their logs have their
    /// addresses. [`Self::acquire`] never chooses this block.
    ///
    /// # Errors
    /// Returns an error if the lock file cannot be opened.
    pub fn of_fixtures() -> io::Result<Self> {
        let file = lock_file("ports-of-fixtures")?;
        file.lock()?;
        Ok(Self {
            base: FIRST_PORT + PORT_BLOCK_COUNT * PORTS_PER_BLOCK,
            _lock_file: file,
        })
    }

    /// Reserves block `number`, or returns `None` if it is in use.
    fn try_acquire(number: u16) -> io::Result<Option<Self>> {
        let file = lock_file(&format!("ports-{number}"))?;
        if file.try_lock().is_err() {
            return Ok(None);
        }
        let base = FIRST_PORT + number * PORTS_PER_BLOCK;
        let starts = [
            0,
            HTTP_PORT_OFFSET,
            PEER_PORT_OFFSET,
            ADMIN_OR_RELAY_PORT_OFFSET,
        ]
        .map(|distance| base + distance);
        let mut ports = starts
            .into_iter()
            .flat_map(|start| start..start + NODES_MAX)
            .chain(base + SPARE_PORT_OFFSET..base + PORTS_PER_BLOCK);
        let is_free = ports.all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok());
        Ok(is_free.then_some(Self {
            base,
            _lock_file: file,
        }))
    }

    /// Returns the first port of the block, suitable for `quorate dev --base-port`.
    #[must_use]
    pub fn base(&self) -> u16 {
        self.base
    }
}

/// Returns whether a node in `dir` may need `log.dirs.any.file.system`.
#[must_use]
pub fn needs_file_system_override(dir: &Path) -> bool {
    !matches!(
        FsKind::detect_for_dir(dir),
        Ok(FsKind::Ext4 | FsKind::Xfs | FsKind::F2fs)
    )
}

fn lock_file(name: &str) -> io::Result<File> {
    let user = rustix::process::getuid().as_raw();
    let dir = std::env::temp_dir().join(format!("quorate-tests-{user}"));
    fs::create_dir_all(&dir)?;
    let mut options = File::options();
    options.create(true).truncate(false).write(true);
    options.open(dir.join(name))
}
