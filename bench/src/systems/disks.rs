//! Three volumes, real or modelled.

use super::scratch::{ScratchDir, scratch_dir};
use super::site::Site;
use crate::measure::Outcome;
use quorate_testbed::{DiskModel, DiskSpeed, FileSystem, ModelDisk};
use std::path::{Path, PathBuf};
use std::time::Duration;

const NODES: usize = 3;

/// The capacity of a modelled volume. Only the written part uses memory.
const MODEL_DISK_BYTES: usize = 6 << 30;

/// The model, unless `--volume` names real devices.
#[derive(clap::Args)]
pub(crate) struct VolumeArguments {
    /// Three directories, each on a device of its own. Default: modelled volumes, which need root
    #[arg(long, value_delimiter = ',', value_name = "DIR,DIR,DIR")]
    #[arg(conflicts_with_all = ["request_us", "flush_us", "requests_per_s", "mb_per_s", "xfs"])]
    volume: Vec<PathBuf>,
    /// Time of a read or a write on a modelled volume
    #[arg(long, default_value_t = 700, value_name = "MICROSECONDS")]
    request_us: u64,
    /// Give it a write cache, whose flush takes this time
    #[arg(long, value_name = "MICROSECONDS")]
    flush_us: Option<u64>,
    /// Its limit of requests
    #[arg(long, default_value_t = 3000, value_parser = clap::value_parser!(u32).range(1..))]
    requests_per_s: u32,
    /// Its limit of bytes
    #[arg(long, default_value_t = 125, value_parser = clap::value_parser!(u32).range(1..))]
    mb_per_s: u32,
    /// Give it XFS in place of ext4
    #[arg(long)]
    xfs: bool,
}

impl VolumeArguments {
    fn disk_model(&self) -> DiskModel {
        DiskModel {
            bytes: MODEL_DISK_BYTES,
            file_system: if self.xfs {
                FileSystem::Xfs
            } else {
                FileSystem::Ext4
            },
            has_write_cache: self.flush_us.is_some(),
            speed: DiskSpeed {
                request: Duration::from_micros(self.request_us),
                flush: Duration::from_micros(self.flush_us.unwrap_or(0)),
                requests_per_s: self.requests_per_s.into(),
                bytes_per_s: f64::from(self.mb_per_s) * 1e6,
            },
        }
    }
}

/// A set of three volumes, with a temporary directory on each.
pub(crate) struct Volumes {
    /// The temporary directories. They are declared first so that they are removed before the disks
    /// are unmounted.
    dirs: Vec<ScratchDir>,
    model_disks: Vec<ModelDisk>,
    /// The limit of each modelled volume.
    bytes_per_s: f64,
    _mounts_dir: ScratchDir,
}

impl Volumes {
    /// Prepares the volumes that `choice` selects. Modelled volumes are mounted under `parent`.
    pub(crate) fn new(choice: &VolumeArguments, parent: &Path) -> Outcome<Self> {
        let mounts_dir = scratch_dir(parent)?;
        let mut roots = choice.volume.clone();
        let mut modelled = Vec::new();
        if roots.is_empty() {
            ModelDisk::check_machine().map_err(|lack| {
                format!("a modelled volume {lack}. Or name real ones with --volume")
            })?;
            for _ in 0..NODES {
                modelled.push(ModelDisk::new(mounts_dir.path(), choice.disk_model())?);
            }
            roots = modelled.iter().map(ModelDisk::path).collect();
        }
        if roots.len() != NODES {
            return Err(format!("--volume needs three directories, not {}", roots.len()).into());
        }
        let make =
            |root: &PathBuf| ScratchDir::new(root).map_err(|error| format!("--volume {error}"));
        Ok(Self {
            dirs: roots.iter().map(make).collect::<Result<_, _>>()?,
            model_disks: modelled,
            bytes_per_s: choice.disk_model().speed.bytes_per_s,
            _mounts_dir: mounts_dir,
        })
    }

    /// Prepares fast modelled volumes with write caches, for [`Self::set_flush_time`].
    pub(crate) fn with_write_caches(parent: &Path) -> Outcome<Self> {
        Self::with_bandwidth(parent, 1000)
    }

    /// Prepares modelled volumes with write caches, which are fast except for their bandwidth.
    pub(crate) fn with_bandwidth(parent: &Path, mb_per_s: u32) -> Outcome<Self> {
        ModelDisk::check_machine().map_err(|lack| format!("a modelled volume {lack}"))?;
        let choice = VolumeArguments {
            volume: Vec::new(),
            request_us: 100,
            flush_us: Some(1000),
            requests_per_s: 100_000,
            mb_per_s,
            xfs: false,
        };
        Self::new(&choice, parent)
    }

    /// Changes the time of a flush on the modelled volume of node `index`.
    pub(crate) fn set_flush_time(&self, index: usize, flush: Duration) {
        self.model_disks[index].set_flush_time(flush);
    }

    /// Gives each modelled volume the memory for `extra_bytes`, and for what it can write in
    /// `time`. The first access to a page is slow in a virtual machine, and would count as the
    /// disk's time.
    pub(crate) fn touch_memory(&self, time: Duration, extra_bytes: u64) {
        let bytes = (time.as_secs_f64() * self.bytes_per_s) as u64 + extra_bytes;
        for disk in &self.model_disks {
            disk.reserve_memory(bytes as usize);
        }
    }

    /// Returns a site on these volumes, with a round trip of `round_trip_us` between the nodes.
    pub(crate) fn site(&self, parent: &Path, round_trip_us: u64) -> Site {
        Site {
            base_dir: parent.to_owned(),
            volumes: self.dirs.iter().map(|dir| dir.path().into()).collect(),
            peer_delay: Duration::from_micros(round_trip_us) / 2,
        }
    }
}

impl Drop for Volumes {
    fn drop(&mut self) {
        // A slow disk would delay the removal of its directory.
        for disk in &self.model_disks {
            disk.set_speed(DiskSpeed::UNLIMITED);
        }
    }
}
