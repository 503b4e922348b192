//! Scratch directories that are removed however the benchmark ends.
//!
//! Ctrl-C and other signals run no destructors, and would leave nodes, mounts and gigabytes of data
//! behind. Each directory therefore has a watchdog process, which cleans up if this process dies.

use quorate_testbed::Process;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use tempfile::TempDir;

/// A uniquely named directory, which is deleted on drop or when this process dies.
pub(crate) struct ScratchDir {
    dir: TempDir,
    watchdog: Option<Process>,
}

impl ScratchDir {
    /// Creates the directory under `parent`, which must exist.
    pub(crate) fn new(parent: &Path) -> Result<Self, String> {
        let dir = TempDir::with_prefix_in("quorate-bench-", parent)
            .map_err(|error| format!("{}: {error}", parent.display()))?;
        let watchdog = spawn_watchdog(dir.path());
        Ok(Self { dir, watchdog })
    }

    pub(crate) fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Lets the directory outlive the benchmark.
    pub(crate) fn keep(&mut self) {
        self.dir.disable_cleanup(true);
        self.watchdog = None;
    }
}

/// Creates a scratch directory under `parent`, and `parent` itself if necessary.
pub(crate) fn scratch_dir(parent: &Path) -> Result<ScratchDir, String> {
    std::fs::create_dir_all(parent).map_err(|error| format!("{}: {error}", parent.display()))?;
    ScratchDir::new(parent)
}

/// Starts the watchdog of a temporary directory. Dropping it cancels the cleanup. Returns `None` if
/// it cannot start, as in a container without a shell, because a benchmark works without it.
pub(super) fn spawn_watchdog(temporary_dir: &Path) -> Option<Process> {
    let mut command = Command::new("sh");
    command
        .args(["-c", include_str!("watchdog.sh"), "watchdog"])
        .arg(temporary_dir.canonicalize().ok()?)
        .process_group(0) // Ctrl-C must not reach it.
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    Process::spawn(&mut command).ok()
}
