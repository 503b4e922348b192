//! Writes the file from which Prometheus' textfile collector reads the state of an archive.

use quorate_archive::{Manifest, is_bucket};
use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{self, Path};

/// Replaces the file after a successful run.
pub(super) fn write(path: &Path, archive: &Path, run: &Manifest) -> io::Result<()> {
    let labels = labels(archive)?;
    let mut file = tempfile::NamedTempFile::new_in(path::absolute(path)?.with_file_name("."))?;
    for (name, event, time_ms) in [
        ("quorate_archive_time_seconds", "succeeded", run.ended_ms),
        (
            "quorate_archive_gap_time_seconds",
            "left a gap",
            run.upkeep.gap_ms,
        ),
        (
            "quorate_archive_damage_time_seconds",
            "found damage",
            run.upkeep.damage_ms,
        ),
    ] {
        writeln!(file, "# HELP {name} When a run last {event}, or 0.")?;
        writeln!(file, "# TYPE {name} gauge")?;
        writeln!(file, "{name}{labels} {}", time_ms / 1000)?;
    }
    fs::set_permissions(file.path(), Permissions::from_mode(0o644))?;
    Ok(file.persist(path).map(drop)?)
}

/// Writes zeros after a failed run, unless the file knows the archive. Without a sample, no alert
/// could notice an archive that has never worked.
pub(super) fn write_if_unknown(path: &Path, archive: &Path) -> io::Result<()> {
    let text = match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        text => text?,
    };
    match text.contains(&labels(archive)?) {
        true => Ok(()),
        false => write(path, archive, &Manifest::default()),
    }
}

fn labels(archive: &Path) -> io::Result<String> {
    let location = match is_bucket(archive) {
        true => archive.to_owned(),
        false => path::absolute(archive)?,
    };
    let label = (location.display().to_string())
        .replace('\\', "\\\\")
        .replace('"', "\\\"")
        .replace('\n', "\\n");
    Ok(format!("{{archive=\"{label}\"}}"))
}
