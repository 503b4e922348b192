//! Small private file systems on loop devices, which a test can fill, freeze or break without
//! affecting other tests. Creating them needs root.

use super::wait_for;
use quorate_testbed::loop_device;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

/// A kind of file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Ext4,
    Xfs,
    Btrfs,
}

impl Kind {
    /// Returns the `mkfs` command for this file system, and its arguments.
    fn maker(self) -> (&'static str, &'static [&'static str]) {
        match self {
            // Reserve no blocks for root, because the nodes run as root.
            Self::Ext4 => ("mkfs.ext4", &["-q", "-b", "4096", "-m", "0"]),
            Self::Xfs => ("mkfs.xfs", &["-q"]),
            Self::Btrfs => ("mkfs.btrfs", &["-q"]),
        }
    }

    /// Returns an image size that is a little above the minimum for this file system.
    fn bytes(self) -> u64 {
        match self {
            Self::Ext4 => 96 << 20,
            Self::Xfs => 320 << 20,
            Self::Btrfs => 160 << 20,
        }
    }
}

/// A file system on a loop device, which is unmounted and detached when dropped.
pub struct LoopDisk {
    kind: Kind,
    device: String,
    at: PathBuf,
}

/// Runs a command. Returns its standard output on success, and its standard error on failure.
pub fn succeeds(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|error| {
        let program = command.get_program().to_string_lossy();
        format!("{program}: {error}")
    })?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).trim().to_owned())
    }
}

impl LoopDisk {
    /// Creates a file system with 512-byte sectors and mounts it at `dir/name`.
    pub fn new(dir: &Path, name: &str, kind: Kind) -> Result<Self, String> {
        Self::with_sectors(dir, name, kind, 512)
    }

    /// Creates a file system that is large enough for the default-sized segments of `quorate dev`.
    pub fn for_dev(dir: &Path, name: &str, kind: Kind) -> Result<Self, String> {
        Self::make(dir, name, kind, 512, 640 << 20)
    }

    /// Creates a file system like [`Self::new`], with a custom sector size.
    pub fn with_sectors(
        dir: &Path,
        name: &str,
        kind: Kind,
        sector_bytes: u32,
    ) -> Result<Self, String> {
        Self::make(dir, name, kind, sector_bytes, kind.bytes())
    }

    fn make(
        dir: &Path,
        name: &str,
        kind: Kind,
        sector_bytes: u32,
        bytes: u64,
    ) -> Result<Self, String> {
        let image = dir.join(format!("{name}.image"));
        let file = File::create(&image).map_err(|error| error.to_string())?;
        file.set_len(bytes).map_err(|error| error.to_string())?;
        let sector = sector_bytes.to_string();
        let device = loop_device::attach(&image, &["--sector-size", &sector])
            .map_err(|error| error.to_string())?;
        let at = dir.join(name);
        fs::create_dir(&at).map_err(|error| error.to_string())?;
        let disk = Self { kind, device, at };
        let (maker, arguments) = kind.maker();
        succeeds(Command::new(maker).args(arguments).arg(&disk.device))?;
        disk.mount()?;
        Ok(disk)
    }

    fn mount(&self) -> Result<String, String> {
        let mut mount = Command::new("mount");
        if self.kind == Kind::Ext4 {
            mount.args(["-o", "errors=remount-ro"]);
        }
        succeeds(mount.arg(&self.device).arg(&self.at))
    }

    /// Unmounts the file system and mounts it again, which clears an injected failure.
    pub fn mount_again(&self) {
        // The kernel closes the files of a ring a moment after the process has ended.
        wait_for("a file system that is not used", || {
            succeeds(Command::new("umount").arg(&self.at)).ok()
        });
        self.mount().expect("a file system to mount");
    }

    /// Returns the mount point.
    pub fn at(&self) -> &Path {
        &self.at
    }

    /// Creates a directory on this file system that a node accepts as its data directory.
    pub fn data_dir(&self) -> PathBuf {
        let dir = self.at.join("data");
        fs::create_dir(&dir).expect("a data directory");
        // btrfs needs copy-on-write disabled. Other file systems reject the attribute.
        let _ = Command::new("chattr").arg("+C").arg(&dir).output();
        dir
    }

    fn ballast(&self) -> PathBuf {
        self.at.join("ballast")
    }

    /// Fills the file system until about `left` bytes remain free.
    pub fn fill(&self, left: u64) {
        let file = File::options()
            .create(true)
            .append(true)
            .open(self.ballast())
            .expect("a file that takes room");
        let kept = (left > 0).then(|| {
            let kept = File::create(self.at.join("kept")).expect("a file that keeps room");
            allocate(&kept, left).expect("so much room");
            kept
        });
        let mut step = 64 << 20;
        while step >= 4096 {
            if allocate(&file, step).is_err() {
                step /= 2;
            }
        }
        drop(kept);
        let _ = fs::remove_file(self.at.join("kept"));
        file.sync_all().expect("a flush");
    }

    /// Frees the space that [`Self::fill`] has allocated.
    pub fn free_space(&self) {
        fs::remove_file(self.ballast()).expect("a file to remove");
    }

    /// Triggers an ext4 error, which makes the file system read-only.
    pub fn become_read_only(&self) {
        let device = self.device.trim_start_matches("/dev/");
        let trigger = format!("/sys/fs/ext4/{device}/trigger_fs_error");
        fs::write(trigger, "1").expect("a trigger");
    }

    /// Blocks all writes until the guard is dropped. A blocked process cannot be killed.
    pub fn freeze(&self) -> Frozen<'_> {
        succeeds(Command::new("fsfreeze").arg("--freeze").arg(&self.at)).expect("a frozen disk");
        Frozen(&self.at)
    }

    /// Checks that `xfs_io` from xfsprogs is installed, which [`Self::break_down`] needs.
    pub fn can_break_down() -> Result<(), String> {
        succeeds(Command::new("xfs_io").arg("-V")).map(|_| ())
    }

    /// Shuts the file system down, so that every operation fails as if the device had disappeared.
    pub fn break_down(&self) {
        let mut shutdown = Command::new("xfs_io");
        shutdown.args(["-x", "-c", "shutdown"]).arg(&self.at);
        succeeds(&mut shutdown).expect("a shut down file system");
    }
}

/// Extends `file` by `bytes` of allocated space.
fn allocate(file: &File, bytes: u64) -> Result<(), rustix::io::Errno> {
    let end = file.metadata().expect("an open file").len();
    let flags = rustix::fs::FallocateFlags::empty();
    rustix::fs::fallocate(file, flags, end, bytes)
}

/// A guard that thaws a frozen file system when it is dropped.
pub struct Frozen<'a>(&'a Path);

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        let _ = succeeds(Command::new("fsfreeze").arg("--unfreeze").arg(self.0));
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        let _ = loop_device::unmount(&self.at);
        let _ = loop_device::detach(&self.device);
    }
}
