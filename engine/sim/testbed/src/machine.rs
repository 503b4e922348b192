//! What the quorums of one machine share: its CPUs, its disk and its ports.
//!
//! The locks are kernel locks on files. A killed program leaves none behind, and two `cargo test`
//! with different target directories respect each other.

use quorate_storage::FsKind;
use std::error::Error;
use std::fs::{self, File};
use std::io;
use std::net::TcpListener;
use std::num::NonZero;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread::{available_parallelism, sleep};
use std::time::Duration;

/// A voter's port for peers is this much above its port for clients.
pub(crate) const PEER_PORT_DISTANCE: u16 = 100;

/// And that of its admin listener, or of the relay in front of it.
pub(crate) const THIRD_PORT_DISTANCE: u16 = 150;

/// The last ports of a block are for other listeners. A relay there may outlive its test.
pub(crate) const SPARE_PORT_DISTANCE: u16 = 190;

/// Linux takes the ports of outgoing connections from 32768 and up.
const FIRST_PORT: u16 = 20_000;
const BLOCK_PORTS: u16 = 200;
const BLOCKS: u16 = 60;
const NODES_MAX: u16 = 20;

/// How often a quorum that waits for the machine looks again.
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// Held by a quorum that needs much of the machine. There are as many of them at a time as there
/// are processors; more would slow each other down.
pub struct MachineLock {
    _machine: File,
    _place: Option<File>,
}

impl MachineLock {
    /// Waits until fewer quorums of this user hold a lock than there are processors.
    ///
    /// # Errors
    /// There is no directory for temporary files.
    pub fn acquire() -> io::Result<Self> {
        let _next = Self::come_next()?;
        let machine = lock_file("machine")?;
        machine.lock_shared()?;
        let places = available_parallelism().map_or(1, NonZero::get);
        loop {
            for place in 0..places {
                let file = lock_file(&format!("machine-{place}"))?;
                if file.try_lock().is_ok() {
                    return Ok(Self {
                        _machine: machine,
                        _place: Some(file),
                    });
                }
            }
            sleep(LOOK_AGAIN);
        }
    }

    /// Waits until no other quorum of this user holds a lock: for tests that measure.
    ///
    /// # Errors
    /// There is no directory for temporary files.
    pub fn acquire_alone() -> io::Result<Self> {
        let _next = Self::come_next()?;
        let machine = lock_file("machine")?;
        machine.lock()?;
        Ok(Self {
            _machine: machine,
            _place: None,
        })
    }

    /// Keeps others waiting that come later. Otherwise one that must be alone might never be.
    fn come_next() -> io::Result<File> {
        let next = lock_file("machine-next")?;
        next.lock()?;
        Ok(next)
    }
}

/// 200 ports that no other quorum uses as long as this value lives, in the order of `quorate dev`:
/// clients from the first port on, peers 100 higher, admin listeners 150 higher.
pub struct PortBlock {
    base: u16,
    _file: File,
}

impl PortBlock {
    /// Takes a block that nobody holds and nobody listens in. The next call takes another block,
    /// so that forgotten clients of one quorum do not reach the next one.
    ///
    /// # Errors
    /// There is no such block.
    pub fn acquire() -> Result<Self, Box<dyn Error>> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let start = std::process::id() + NEXT.fetch_add(1, Ordering::Relaxed);
        let numbers = (0..u32::from(BLOCKS)).map(|n| ((start + n) % u32::from(BLOCKS)) as u16);
        let free = numbers.filter_map(|number| Self::try_acquire(number).transpose());
        let mut free = free.take(1);
        Ok(free
            .next()
            .ok_or("no free ports between 20000 and 32000")??)
    }

    /// `None` if somebody uses the block.
    fn try_acquire(number: u16) -> io::Result<Option<Self>> {
        let file = lock_file(&format!("ports-{number}"))?;
        if file.try_lock().is_err() {
            return Ok(None);
        }
        let base = FIRST_PORT + number * BLOCK_PORTS;
        let starts = [0, PEER_PORT_DISTANCE, THIRD_PORT_DISTANCE].map(|distance| base + distance);
        let mut ports = starts
            .into_iter()
            .flat_map(|start| start..start + NODES_MAX)
            .chain(base + SPARE_PORT_DISTANCE..base + BLOCK_PORTS);
        let is_free = ports.all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok());
        Ok(is_free.then_some(Self { base, _file: file }))
    }

    /// The first port: what `quorate dev --base-port` takes.
    #[must_use]
    pub fn base(&self) -> u16 {
        self.base
    }
}

/// A base port with all the ports free that `voters` voters on it take, in the distances that
/// `quorate dev` keeps.
///
/// # Errors
/// There is none.
///
/// # Panics
/// If there are more than 20 voters.
pub fn free_base_port(voters: u16) -> Result<u16, Box<dyn Error>> {
    assert!(voters <= NODES_MAX, "{voters} voters on {NODES_MAX} ports");
    PortBlock::acquire().map(|ports| ports.base())
}

/// Whether a node in `dir` may need `log.dirs.any.file.system`. Older releases refuse that key.
#[doc(hidden)]
#[must_use]
pub fn needs_any_file_system(dir: &Path) -> bool {
    !matches!(
        FsKind::of_dir(dir),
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
