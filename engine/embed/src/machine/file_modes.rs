//! Warns about world-readable record files, which older releases created.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

const OTHERS_READ: u32 = 0o004;
const OTHERS_ENTER: u32 = 0o001;

/// Name suffixes of files that contain or will contain records.
const WITH_RECORDS: [&str; 3] = [".log", ".checkpoint", "segment.spare"];

/// Warns if the log directory `log`, inside the data directory `dir`, has world-readable records.
pub(crate) fn warn_of_readable_records(dir: &Path, log: &Path) {
    if let Some(file) = readable_file(log).filter(|_| allows(dir, OTHERS_ENTER)) {
        tracing::warn!(
            "each user of this machine can read the records in {}. Run: chmod -R o-rwx {}",
            file.display(),
            dir.display()
        );
    }
}

fn allows(path: &Path, right: u32) -> bool {
    fs::metadata(path).is_ok_and(|found| found.permissions().mode() & right != 0)
}

/// Finds a world-readable record file. The search is recursive because `quorate recover` keeps the
/// old log in a subdirectory.
fn readable_file(folder: &Path) -> Option<PathBuf> {
    let entries = fs::read_dir(folder).ok();
    let entries = entries.filter(|_| allows(folder, OTHERS_ENTER))?;
    entries.flatten().find_map(|entry| {
        let path = entry.path();
        let name = entry.file_name();
        if entry.file_type().ok()?.is_dir() {
            return readable_file(&path);
        }
        let has_records = |end| name.to_string_lossy().ends_with(end);
        (WITH_RECORDS.into_iter().any(has_records) && allows(&path, OTHERS_READ)).then_some(path)
    })
}
