//! A real file system on a modelled disk, for simulating power loss and slow devices.
//!
//! Killing a process does not test durability, because its unflushed writes survive in the kernel's
//! and the disk's caches. This module therefore implements the disk itself:
//!
//! ```text
//! node -> ext4 or XFS -> loop device -> FUSE file -> Device (timing) -> Medium (bytes, cache)
//! ```
//!
//! The loop device uses direct I/O, and this process serves its backing file, so the model sees
//! every write and flush. A power cut can discard any sector write that is still in the modelled
//! write cache. Setting up the disk requires root.

mod device;
mod image_file;
mod medium;
mod sparse_bytes;
mod speed;

pub use medium::DiskIoCounts;
pub use speed::DiskSpeed;

use crate::loop_device::{self, run_command, unmount};
use device::Device;
use fuser::BackgroundSession;
use image_file::{IMAGE_NAME, ImageFile};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fs, io, thread};
use tempfile::TempDir;

/// How long to retry unmounting. The kernel closes an io_uring's files some time after its process
/// exits, and the file system is busy until then.
const UNMOUNT_TIMEOUT: Duration = Duration::from_secs(60);

/// The journaling file system to create on a modelled disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileSystem {
    /// The ext4 file system. Requires `mkfs.ext4`.
    Ext4,
    /// The XFS file system. Requires `mkfs.xfs` and a disk of at least 300 MB.
    Xfs,
}

impl FileSystem {
    fn run_mkfs(self, device: &str) -> io::Result<String> {
        // Disable lazy initialization, whose background writes would distort the I/O counters.
        let at_once = "nodiscard,lazy_itable_init=0,lazy_journal_init=0";
        match self {
            Self::Ext4 => {
                run_command(Command::new("mkfs.ext4").args(["-qb4096", "-E", at_once, device]))
            }
            Self::Xfs => run_command(Command::new("mkfs.xfs").args(["-qK", device])),
        }
    }
}

/// The properties of a modelled disk.
#[derive(Clone, Copy, Debug)]
pub struct DiskModel {
    /// The disk's capacity in bytes. Only the written part uses memory.
    pub bytes: usize,
    /// The file system to create on the disk.
    pub file_system: FileSystem,
    /// Whether the disk has a volatile write cache. Without one, every completed write is durable
    /// and the kernel sends no flushes.
    pub has_write_cache: bool,
    /// The disk's latencies and rate limits.
    pub speed: DiskSpeed,
}

/// A modelled disk with a mounted file system. Processes that use the disk must exit before it is
/// dropped.
pub struct ModelDisk {
    model: DiskModel,
    device: Device,
    /// The path of the attached loop device, such as `/dev/loop3`.
    loop_device: Option<String>,
    _fuse_session: BackgroundSession,
    temp_dir: TempDir,
}

impl ModelDisk {
    /// Checks that the devices, privileges and tools needed for a modelled disk are available.
    ///
    /// # Errors
    /// Returns a message that names the missing prerequisite.
    pub fn check_machine() -> Result<(), String> {
        for device in ["/dev/fuse", "/dev/loop-control"] {
            let opened = fs::File::options().write(true).open(device);
            opened.map_err(|error| format!("needs root and {device}: {error}"))?;
        }
        for tool in ["losetup", "mkfs.ext4", "mkfs.xfs"] {
            run_command(Command::new(tool).arg("-V")).map_err(|_| format!("needs {tool}"))?;
        }
        Ok(())
    }

    /// Creates a disk with an empty file system and mounts it in a new directory under `parent`.
    ///
    /// # Errors
    /// Returns an error if any setup step fails. See [`Self::check_machine`] for the prerequisites.
    pub fn new(parent: &Path, model: DiskModel) -> io::Result<Self> {
        let temp_dir = tempfile::tempdir_in(parent)?;
        let served = temp_dir.path().join("fuse");
        fs::create_dir(&served)?;
        let device = Device::start(model.bytes, model.has_write_cache)?;
        let file = ImageFile::new(device.clone(), model.bytes);
        let mut disk = Self {
            model,
            device,
            loop_device: None,
            _fuse_session: fuser::spawn_mount(file, served, &fuser::Config::default())?,
            temp_dir,
        };
        fs::create_dir(disk.path())?;
        let loop_device = disk.attach_loop_device()?;
        model.file_system.run_mkfs(&loop_device)?;
        disk.mount(&loop_device)?;
        Ok(disk)
    }

    /// Creates an ext4 disk of 320 MiB with a write cache and without delays, like [`Self::new`].
    ///
    /// # Errors
    /// See [`Self::new`].
    pub fn small_ext4(parent: impl AsRef<Path>) -> io::Result<Self> {
        let model = DiskModel {
            bytes: 320 << 20,
            file_system: FileSystem::Ext4,
            has_write_cache: true,
            speed: DiskSpeed::UNLIMITED,
        };
        Self::new(parent.as_ref(), model)
    }

    /// Returns the mount point of the disk's file system.
    #[must_use]
    pub fn path(&self) -> PathBuf {
        self.temp_dir.path().join("mounted")
    }

    /// Returns the counters of the I/O requests completed so far.
    #[must_use]
    pub fn io_counts(&self) -> DiskIoCounts {
        self.device.lock_contents().io_counts
    }

    /// Touches the memory for `bytes` of future writes, so that they cause no page faults.
    pub fn reserve_memory(&self, bytes: usize) {
        // The lock is taken for each chunk, so that the disk keeps serving requests.
        let contents = || self.device.lock_contents();
        let unwritten_chunks = contents().bytes.unwritten_chunk_count();
        while contents()
            .bytes
            .grow_reserve_towards(bytes, unwritten_chunks)
        {}
    }

    /// Changes the disk's speed until the next power cut.
    pub fn set_speed(&self, speed: DiskSpeed) {
        self.device.set_speed(speed);
    }

    /// Gives the disk the speed of its model, except that each flush takes `flush`. The change
    /// lasts until the next power cut.
    pub fn set_flush_time(&self, flush: Duration) {
        self.set_speed(DiskSpeed {
            flush,
            ..self.model.speed
        });
    }

    /// Makes the disk acknowledge flushes without persisting any data, until the next power cut.
    pub fn ignore_flushes(&self) {
        self.device.lock_contents().ignores_flushes = true;
    }

    /// Cuts the power, so that all requests fail until [`Self::power_on`]. `is_lost` decides
    /// whether an unflushed sector write is discarded. Returns the number of discarded sector
    /// writes.
    pub fn cut_power(&self, is_lost: impl FnMut() -> bool) -> u64 {
        self.device.lock_contents().cut_power(is_lost)
    }

    /// Remounts the file system after a power cut. Like a reboot, this discards its page cache.
    ///
    /// # Errors
    /// Returns an error if a process still uses the disk or the file system cannot recover.
    pub fn power_on(&mut self) -> io::Result<()> {
        let end = Instant::now() + UNMOUNT_TIMEOUT;
        self.device.set_speed(DiskSpeed::UNLIMITED);
        while let Err(error) = run_command(Command::new("umount").arg(self.path())) {
            if Instant::now() > end {
                return Err(error);
            }
            thread::sleep(Duration::from_millis(20));
        }
        self.unmount_and_detach()?;
        let loop_device = self.attach_loop_device()?;
        self.mount(&loop_device)
    }

    fn attach_loop_device(&mut self) -> io::Result<String> {
        let image = self.temp_dir.path().join("fuse").join(IMAGE_NAME);
        let loop_device = loop_device::attach(&image, &["--direct-io=on"])?;
        self.loop_device = Some(loop_device.clone());
        set_write_cache(&loop_device, self.model.has_write_cache)?;
        Ok(loop_device)
    }

    fn mount(&self, loop_device: &str) -> io::Result<()> {
        let mut mount = Command::new("mount");
        if self.model.file_system == FileSystem::Xfs {
            // Another mount namespace may still hold the dead mount from before a cut.
            mount.args(["-o", "nouuid"]);
        }
        run_command(mount.arg(loop_device).arg(self.path()))?;
        self.device.set_speed(self.model.speed);
        Ok(())
    }

    fn unmount_and_detach(&mut self) -> io::Result<()> {
        let Some(loop_device) = self.loop_device.take() else {
            return Ok(());
        };
        // The next user of the loop device inherits this setting.
        set_write_cache(&loop_device, true)?;
        loop_device::detach(&loop_device)
    }
}

impl Drop for ModelDisk {
    fn drop(&mut self) {
        self.device.set_speed(DiskSpeed::UNLIMITED);
        let _ = unmount(&self.path());
        let _ = self.unmount_and_detach();
        let _ = unmount(&self.temp_dir.path().join("fuse"));
    }
}

fn set_write_cache(loop_device: &str, has_cache: bool) -> io::Result<()> {
    let name = loop_device.trim_start_matches("/dev/");
    let mode = if has_cache {
        "write back"
    } else {
        "write through"
    };
    fs::write(format!("/sys/block/{name}/queue/write_cache"), mode)
}
