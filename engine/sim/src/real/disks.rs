//! Reads, copies and rolls back the logs of stopped voters.

use quorate_raft::NodeId;
use quorate_sim::internal::{LogCopy, Violation, entries_in};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The files in a log directory that are not part of the log: the election state and the
/// preallocated segment.
const NON_LOG_FILES: [&str; 2] = ["quorum-state", "segment.spare"];

/// Reads all complete batches from the segments in `dir`.
///
/// # Errors
/// The outer error means that a file is unreadable, and the inner one that the batches are not
/// contiguous.
pub(super) fn read_log(node: NodeId, dir: &Path) -> io::Result<Result<LogCopy, Violation>> {
    let mut log = LogCopy::default();
    for segment in list_segments(dir)? {
        let bytes = quorate_format::with_batches_placed(&fs::read(segment)?);
        // The last batch is followed by zeros or by an incomplete write group.
        for entry in entries_in(&bytes).map_while(Result::ok) {
            if let Err(violation) = log.push(node, entry) {
                return Ok(Err(violation));
            }
        }
    }
    Ok(Ok(log))
}

fn list_segments(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let is_segment = |path: &PathBuf| {
        let name = path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        name.len() == 24 && name.ends_with(".log")
    };
    let mut found = list_log_files(dir)?;
    found.retain(is_segment);
    found.sort();
    Ok(found)
}

/// Copies the log files from one directory to another.
pub(super) fn copy_log(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for file in list_log_files(from)? {
        fs::copy(&file, to.join(file.file_name().unwrap_or_default()))?;
    }
    Ok(())
}

/// Lists the files in `dir` that belong to the log.
fn list_log_files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = fs::read_dir(dir)?.collect::<io::Result<Vec<_>>>()?;
    let is_of_log = |entry: &&fs::DirEntry| {
        let name = entry.file_name();
        !NON_LOG_FILES.iter().any(|other| name == **other)
    };
    Ok(entries
        .iter()
        .filter(is_of_log)
        .map(fs::DirEntry::path)
        .collect())
}

/// Replaces a log with an older copy, as if the disk had lost flushed data.
pub(super) fn roll_back_log(dir: &Path, copy: &Path) -> io::Result<()> {
    for file in list_log_files(dir)? {
        fs::remove_file(file)?;
    }
    copy_log(copy, dir)
}
