//! Warns about world-readable record files, which Kafka or an old release of Quorate has created.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

const WORLD_READ_BIT: u32 = 0o004;
const WORLD_EXECUTE_BIT: u32 = 0o001;

/// Name suffixes of files that contain or will contain records.
const RECORD_FILE_SUFFIXES: [&str; 3] = [".log", ".checkpoint", "segment.spare"];

/// Warns if the log directory `log`, inside the data directory `dir`, has world-readable records.
pub(crate) fn warn_if_log_world_readable(dir: &Path, log: &Path) {
    if let Some(file) =
        find_world_readable_file(log).filter(|_| has_mode_bit(dir, WORLD_EXECUTE_BIT))
    {
        tracing::warn!(
            "each user of this machine can read the records in {}. Run: chmod -R o-rwx {}",
            file.display(),
            dir.display()
        );
    }
}

fn has_mode_bit(path: &Path, right: u32) -> bool {
    fs::metadata(path).is_ok_and(|found| found.permissions().mode() & right != 0)
}

/// Finds a world-readable record file. The search is recursive because `quorate recover` keeps the
/// old log in a subdirectory.
fn find_world_readable_file(folder: &Path) -> Option<PathBuf> {
    let entries = fs::read_dir(folder).ok();
    let entries = entries.filter(|_| has_mode_bit(folder, WORLD_EXECUTE_BIT))?;
    entries.flatten().find_map(|entry| {
        let path = entry.path();
        let name = entry.file_name();
        if entry.file_type().ok()?.is_dir() {
            return find_world_readable_file(&path);
        }
        let has_records = |end| name.to_string_lossy().ends_with(end);
        (RECORD_FILE_SUFFIXES.into_iter().any(has_records) && has_mode_bit(&path, WORLD_READ_BIT))
            .then_some(path)
    })
}
