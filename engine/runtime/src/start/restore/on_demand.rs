//! Writes the backup of `--from-archive` in the background, so that a start can abandon it.

use crate::start::directory;
use crate::start::error::ServerError;
use std::panic::RefUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use std::{fs, io, thread};

/// The directory in which a [`BackupWriter`] works, inside the data directory. Its name must not
/// end with `.tmp`, which is the restore marker's name while that is written.
const SCRATCH_DIR_NAME: &str = "quorate-restoring.dir";
/// The pause between two checks of whether the backup is still needed.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A function that writes a backup to the given path. It may leave other files next to that one.
pub type BackupWriter = dyn Fn(&Path) -> Result<(), String> + Send + Sync + RefUnwindSafe;

/// A directory that is removed when this value is dropped.
pub(super) struct ScratchDir(PathBuf);

impl ScratchDir {
    /// Removes what a killed start has left, but does not create the directory yet.
    pub(super) fn cleared(data_dir: &Path) -> Self {
        let path = data_dir.join(SCRATCH_DIR_NAME);
        let _ = fs::remove_dir_all(&path);
        Self(path)
    }

    /// Runs `write` and returns the path of its backup, or `None` if `is_unneeded` holds first.
    ///
    /// A writer cannot be interrupted. An abandoned one runs until the archive times out, or until
    /// it finds that its directory is gone.
    pub(super) fn write_backup_unless(
        &self,
        write: &Arc<BackupWriter>,
        is_unneeded: impl Fn() -> Result<bool, ServerError>,
    ) -> Result<Option<PathBuf>, ServerError> {
        let cannot_restore = |error| ServerError::wrap_io_error("restore the archive")(error);
        directory::create(&self.0)?;
        // A process can start its node again, so an abandoned writer must not know the next path.
        let own_dir = tempfile::tempdir_in(&self.0).map_err(cannot_restore)?;
        let path = own_dir.keep().join("backup");
        let (sender, outcome) = channel();
        let write = Arc::clone(write);
        thread::Builder::new()
            .name("restore".into())
            .spawn(move || _ = sender.send(write(&path).map(|()| path)))
            .map_err(cannot_restore)?;
        let cause = loop {
            match outcome.recv_timeout(CHECK_INTERVAL) {
                Ok(Ok(path)) => return Ok(Some(path)),
                Ok(Err(cause)) => break cause,
                Err(RecvTimeoutError::Timeout) if is_unneeded()? => return Ok(None),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break "its reader panicked".to_owned(),
            }
        };
        Err(cannot_restore(io::Error::other(format!(
            "{cause}. The data directory is empty, and no other voter with a log responds"
        ))))
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
