//! A real file system on a modelled disk, whose power can be cut.
//!
//! The kernel sees a loop device with direct I/O. Its file is served by this process through FUSE,
//! so each write and each flush of the device arrives here. This needs root.

mod device;
mod image_file;
mod medium;
mod speed;

pub use medium::DiskCounts;
pub use speed::DiskSpeed;

use device::Device;
use fuser::BackgroundSession;
use image_file::{IMAGE_NAME, ImageFile};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fs, io, thread};
use tempfile::TempDir;

/// The kernel closes the files of a ring some time after its process has ended.
const UNMOUNT_LIMIT: Duration = Duration::from_secs(60);

/// The file system on a modelled disk. Both have a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileSystem {
    /// Needs `mkfs.ext4`.
    Ext4,
    /// Needs `mkfs.xfs`, and at least 300 MB.
    Xfs,
}

impl FileSystem {
    fn make(self, device: &str) -> io::Result<String> {
        // Nothing is left to a kernel thread, whose writes would be counted later.
        let at_once = "nodiscard,lazy_itable_init=0,lazy_journal_init=0";
        match self {
            Self::Ext4 => run(Command::new("mkfs.ext4").args(["-qb4096", "-E", at_once, device])),
            Self::Xfs => run(Command::new("mkfs.xfs").args(["-qK", device])),
        }
    }
}

/// The properties of a modelled disk.
#[derive(Clone, Copy, Debug)]
pub struct DiskModel {
    /// Its size. Only the written part takes memory.
    pub bytes: usize,
    /// The file system to make.
    pub file_system: FileSystem,
    /// Without a write cache, each finished write is durable, and the kernel sends no flushes.
    pub has_write_cache: bool,
    /// The time that requests take.
    pub speed: DiskSpeed,
}

/// A mounted, modelled disk. Its processes must end before it is dropped.
pub struct ModelDisk {
    model: DiskModel,
    device: Device,
    /// Such as `/dev/loop3`, while it is attached.
    loop_device: Option<String>,
    _session: BackgroundSession,
    folder: TempDir,
}

impl ModelDisk {
    /// Whether this process can have modelled disks.
    ///
    /// # Errors
    /// Names what is missing.
    pub fn check_machine() -> Result<(), String> {
        for device in ["/dev/fuse", "/dev/loop-control"] {
            let opened = fs::File::options().write(true).open(device);
            opened.map_err(|error| format!("needs root and {device}: {error}"))?;
        }
        for tool in ["losetup", "mkfs.ext4", "mkfs.xfs"] {
            run(Command::new(tool).arg("-V")).map_err(|_| format!("needs {tool}"))?;
        }
        Ok(())
    }

    /// Makes a disk with an empty file system, and mounts it in a new folder of `parent`.
    ///
    /// # Errors
    /// See [`Self::check_machine`].
    pub fn new(parent: &Path, model: DiskModel) -> io::Result<Self> {
        let folder = tempfile::tempdir_in(parent)?;
        let served = folder.path().join("fuse");
        fs::create_dir(&served)?;
        let device = Device::start(model.bytes, model.has_write_cache)?;
        let file = ImageFile::new(device.clone(), model.bytes);
        let mut disk = Self {
            model,
            device,
            loop_device: None,
            _session: fuser::spawn_mount(file, served, &fuser::Config::default())?,
            folder,
        };
        fs::create_dir(disk.path())?;
        let loop_device = disk.attach()?;
        model.file_system.make(&loop_device)?;
        disk.mount(&loop_device)?;
        Ok(disk)
    }

    /// The root of its file system.
    #[must_use]
    pub fn path(&self) -> PathBuf {
        self.folder.path().join("mounted")
    }

    /// The requests that it has finished so far.
    #[must_use]
    pub fn counts(&self) -> DiskCounts {
        self.device.medium().counts
    }

    /// Until its next power cut, the disk reports flushes as done and keeps the data in its cache.
    pub fn ignore_flushes(&self) {
        self.device.medium().ignores_flushes = true;
    }

    /// Cuts the power: all requests fail from now on. `is_lost` decides on each unflushed write of
    /// each sector. Returns the number of lost ones.
    pub fn cut_power(&self, is_lost: impl FnMut() -> bool) -> u64 {
        self.device.medium().cut_power(is_lost)
    }

    /// Mounts the file system again after a cut, as a boot would. The page cache is gone.
    ///
    /// # Errors
    /// A process still uses the disk, or the file system cannot recover.
    pub fn power_on(&mut self) -> io::Result<()> {
        let end = Instant::now() + UNMOUNT_LIMIT;
        self.device.set_speed(DiskSpeed::UNLIMITED);
        while let Err(error) = run(Command::new("umount").arg(self.path())) {
            if Instant::now() > end {
                return Err(error);
            }
            thread::sleep(Duration::from_millis(20));
        }
        self.detach()?;
        let loop_device = self.attach()?;
        self.mount(&loop_device)
    }

    fn attach(&mut self) -> io::Result<String> {
        let image = self.folder.path().join("fuse").join(IMAGE_NAME);
        let options = ["--find", "--show", "--direct-io=on"];
        let loop_device = run(Command::new("losetup").args(options).arg(image))?;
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
        run(mount.arg(loop_device).arg(self.path()))?;
        self.device.set_speed(self.model.speed);
        Ok(())
    }

    fn detach(&mut self) -> io::Result<()> {
        let Some(loop_device) = self.loop_device.take() else {
            return Ok(());
        };
        // The next user of the loop device inherits this setting.
        set_write_cache(&loop_device, true)?;
        run(Command::new("losetup").args(["--detach", &loop_device])).map(drop)
    }
}

impl Drop for ModelDisk {
    fn drop(&mut self) {
        self.device.set_speed(DiskSpeed::UNLIMITED);
        let unmount = |path| run(Command::new("umount").arg("--lazy").arg(path));
        let _ = unmount(self.path());
        let _ = self.detach();
        let _ = unmount(self.folder.path().join("fuse"));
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

/// The output of a command that succeeds.
fn run(command: &mut Command) -> io::Result<String> {
    let output = command.output()?;
    let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
    match output.status.success() {
        true => Ok(text(&output.stdout)),
        false => Err(io::Error::other(format!(
            "{command:?}: {}",
            text(&output.stderr)
        ))),
    }
}
