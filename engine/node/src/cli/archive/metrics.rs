//! Writes the file from which Prometheus' textfile collector reads the state of an archive.

use crate::cli::args::UpdateArgs;
use quorate_archive::{Manifest, is_bucket};
use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{self, Path};

const SUCCESS_METRIC: &str = "quorate_archive_time_seconds";

/// Replaces the file after a run that has archived the new records.
pub(super) fn write(path: &Path, archive: &Path, run: &Manifest) -> io::Result<()> {
    let labels = labels(archive)?;
    let mut file = tempfile::NamedTempFile::new_in(path::absolute(path)?.with_file_name("."))?;
    for (name, event, time_ms) in [
        (SUCCESS_METRIC, "succeeded", run.ended_ms),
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
    let name = "quorate_archive_lacks_users";
    writeln!(
        file,
        "# HELP {name} 1 if the last run lacked the users and ACLs."
    )?;
    writeln!(file, "# TYPE {name} gauge")?;
    writeln!(file, "{name}{labels} {}", u8::from(run.upkeep.lacks_users))?;
    fs::set_permissions(file.path(), Permissions::from_mode(0o644))?;
    Ok(file.persist(path).map(drop)?)
}

/// Writes zeros after a failed run, unless the file knows the archive. Without a sample, no alert
/// could notice an archive that has never worked.
pub(in crate::cli) fn record_failure(args: &UpdateArgs) {
    if let Some(path) = &args.metrics_file
        && last_success_seconds(args).is_none()
        && let Err(error) = write(path, &args.dir, &Manifest::default())
    {
        tracing::warn!("cannot write {}: {error}", path.display());
    }
}

/// Returns the time of the archive's last success, if the metrics file has a sample for it.
pub(super) fn last_success_seconds(args: &UpdateArgs) -> Option<i64> {
    let text = fs::read_to_string(args.metrics_file.as_ref()?).ok()?;
    let start = format!("{SUCCESS_METRIC}{} ", labels(&args.dir).ok()?);
    let value = text.lines().find_map(|line| line.strip_prefix(&start))?;
    value.parse().ok()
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
