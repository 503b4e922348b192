//! The file `quorate-clone`, which keeps a clone from starting while its original is down.
//!
//! The file is in the log directory, so both ways out remove it: emptying the data directory, and a
//! recovery, which replaces the log. Only its existence counts, because a full disk may have no
//! space for the text.

use quorate_config::meta_properties::sync_dir;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

const MARKER_FILE_NAME: &str = "quorate-clone";

/// Marks the log in `dir` as a clone because of `evidence`, and returns the refusal to report.
pub(crate) fn write(dir: &Path, evidence: &str) -> String {
    let written = File::create(dir.join(MARKER_FILE_NAME)).and_then(|mut file| {
        let _ = writeln!(file, "{evidence}").and_then(|()| file.sync_all());
        sync_dir(dir)
    });
    if let Err(error) = written {
        tracing::error!(%error, "cannot write {MARKER_FILE_NAME}. Do not start this node again");
    }
    refusal_message(dir, evidence)
}

/// Returns the refusal to report if the log in `dir` is marked as a clone.
pub(crate) fn read(dir: &Path) -> io::Result<Option<String>> {
    let path = dir.join(MARKER_FILE_NAME);
    let is_marked = path.try_exists()?;
    Ok(
        is_marked
            .then(|| refusal_message(dir, fs::read_to_string(path).unwrap_or_default().trim())),
    )
}

fn refusal_message(dir: &Path, evidence: &str) -> String {
    format!(
        "{} marks this data directory as a clone, because another process ran with a copy of it \
         ({evidence}). Keep this directory until you know that no record exists only here. To \
         move the node, stop that process and copy it to an empty directory. To rejoin as a new \
         disk, move this directory aside. To use the data as a separate quorum, recover it \
         alone (see \"Copies of a data directory\" in docs/backup.md)",
        dir.join(MARKER_FILE_NAME).display()
    )
}
