//! Decides whether a node may keep its log in a directory, and names what it risks there.
//!
//! A file system that keeps data after an fsync has no risk. The layer of a container is accepted
//! with a warning, because it is as durable as the disk below it. All others need
//! `log.dirs.any.file.system`.

use super::mount;
use quorate_config::ServerConfig;
use quorate_storage::{DataDirError, FsKind, check_data_dir};
use std::io;
use std::path::{Path, PathBuf};

/// A way in which a file system may lose acknowledged records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DurabilityRisk {
    Container,
    Memory,
    FsyncIgnored,
    FsyncUnverified,
    CopyOnWrite,
}

impl DurabilityRisk {
    fn metric_label(self) -> &'static str {
        match self {
            Self::Container => "lost_with_container",
            Self::Memory => "lost_at_reboot",
            Self::FsyncIgnored => "fsync_ignored",
            Self::FsyncUnverified => "fsync_unverified",
            Self::CopyOnWrite => "copy_on_write",
        }
    }

    fn description(self) -> &'static str {
        match self {
            Self::Container => {
                "the data is lost when the container is removed. To keep acknowledged records, \
                 mount a volume there"
            }
            Self::Memory => {
                "the data is in memory, so a reboot loses acknowledged records. To keep them, use \
                 a directory on ext4, xfs or f2fs"
            }
            Self::FsyncIgnored => {
                "the mount is volatile and ignores each fsync, so a crash of this machine loses \
                 acknowledged records. To keep them, mount a volume there"
            }
            Self::FsyncUnverified => {
                "this file system is not known to keep data after an fsync, so a crash of this \
                 machine may lose acknowledged records. To keep them, use a directory on ext4, \
                 xfs or f2fs"
            }
            Self::CopyOnWrite => {
                "with copy-on-write, a full disk stops the node, and a power cut may damage the \
                 end of the log. Run `chattr +C` on an empty directory, and use that one"
            }
        }
    }
}

/// The file system that holds the log of a node.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FileSystem {
    /// The file system type, such as `ext4` or `overlayfs`.
    pub name: String,
    /// The way acknowledged records may be lost, or `None` if they are durable. One of
    /// `lost_with_container`, `lost_at_reboot`, `fsync_ignored`, `fsync_unverified` and
    /// `copy_on_write`.
    pub risk: Option<&'static str>,
    warning: Option<String>,
}

impl FileSystem {
    /// Rejects an unsuitable file system before `dir` is created, by checking its nearest existing
    /// ancestor.
    pub(crate) fn check_nearest_ancestor(dir: &Path, takes_any: bool) -> Result<(), DataDirError> {
        let Some(parent) = nearest_existing_ancestor(dir) else {
            return Ok(());
        };
        match FsKind::detect_for_dir(&parent) {
            Ok(kind) if !takes_any && needs_override_setting(durability_risk(kind, &parent)) => {
                let dir = dir.to_owned();
                Err(DataDirError::NotDurable { dir, kind })
            }
            _ => Ok(()),
        }
    }

    fn detect(dir: &Path, takes_any: bool) -> Result<Self, DataDirError> {
        let refusal = match check_data_dir(dir) {
            Ok(checked) => return Ok(Self::new(dir, checked.fs_kind, None)),
            Err(refusal) => refusal,
        };
        let (kind, risk) = match &refusal {
            DataDirError::NotDurable { kind, .. } => (*kind, durability_risk(*kind, dir)),
            DataDirError::CopyOnWrite { .. } => (FsKind::Btrfs, Some(DurabilityRisk::CopyOnWrite)),
            DataDirError::NoDirectIo { .. } | DataDirError::Alignment { .. } => {
                let kind = FsKind::detect_for_dir(dir).map_err(unreadable_dir_error(dir))?;
                let dir = dir.display();
                tracing::info!("{dir} has no direct I/O, so the log uses the page cache and fsync");
                (kind, None)
            }
            DataDirError::Io { .. } => return Err(refusal),
        };
        if needs_override_setting(risk) && !takes_any {
            Err(refusal)
        } else {
            Ok(Self::new(dir, kind, risk))
        }
    }

    fn new(dir: &Path, kind: FsKind, risk: Option<DurabilityRisk>) -> Self {
        let warn = |risk: DurabilityRisk| {
            format!("{} is on {kind}: {}", dir.display(), risk.description())
        };
        Self {
            name: kind.to_string(),
            risk: risk.map(DurabilityRisk::metric_label),
            warning: risk.map(warn),
        }
    }
}

/// Checks the file systems of the data directory and its log subdirectory, which may be
/// different mounts. Returns the one with a durability risk, if any.
///
/// # Errors
/// Fails if a directory is not writable, or has a risk that requires `takes_any`.
pub fn check_data_dirs(config: &ServerConfig, takes_any: bool) -> Result<FileSystem, DataDirError> {
    let of_dir = || FileSystem::detect(&config.log_dir, takes_any);
    let log = config.topic_dir();
    if !log.is_dir() || mount::is_same_mount(&log, &config.log_dir) {
        return of_dir();
    }
    let of_log = FileSystem::detect(&log, takes_any)?;
    let of_dir = of_dir()?;
    Ok(if of_log.risk.is_none() && of_dir.risk.is_some() {
        of_dir
    } else {
        of_log
    })
}

/// Logs a warning if the file system has a durability risk.
pub fn warn_of_durability_risk(file_system: &FileSystem) {
    if let Some(warning) = &file_system.warning {
        tracing::warn!("{warning}");
    }
}

fn needs_override_setting(risk: Option<DurabilityRisk>) -> bool {
    risk.is_some_and(|risk| risk != DurabilityRisk::Container)
}

/// Returns the durability risk implied by the file system type and mount options.
fn durability_risk(kind: FsKind, dir: &Path) -> Option<DurabilityRisk> {
    Some(match kind {
        FsKind::Ext4 | FsKind::Xfs | FsKind::F2fs | FsKind::Btrfs => return None,
        FsKind::Tmpfs | FsKind::Ramfs => DurabilityRisk::Memory,
        FsKind::Overlay => match mount::is_volatile_overlay(dir) {
            Some(false) => DurabilityRisk::Container,
            Some(true) => DurabilityRisk::FsyncIgnored,
            None => DurabilityRisk::FsyncUnverified,
        },
        _ => DurabilityRisk::FsyncUnverified,
    })
}

/// Returns `dir` or its nearest ancestor that exists.
fn nearest_existing_ancestor(dir: &Path) -> Option<PathBuf> {
    let dir = std::path::absolute(dir).ok()?;
    dir.ancestors()
        .find(|part| part.exists())
        .map(Path::to_owned)
}

fn unreadable_dir_error(dir: &Path) -> impl FnOnce(io::Error) -> DataDirError {
    let dir = dir.to_owned();
    let what = "read the kind of file system";
    move |source| DataDirError::Io { dir, what, source }
}
