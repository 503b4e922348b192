//! `--from-archive`, with which an empty member runs `extract` and `restore` by itself.

use super::extract::{ExtractArgs, extract};
use super::restore::read_backup;
use crate::start::flags::Flags;
use clap::{Args, FromArgMatches};
use quorate_archive::ChainCheck;
use quorate_engine::internal::BackupWriter;
use std::error::Error;
use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::sync::Arc;

/// The flags of `extract` that select a moment. A member has flags of the same names.
const MOMENT_FLAGS: [&str; 3] = ["time", "revision", "before-offset"];
/// The other flags of `extract` that take a value.
const CHOICE_FLAGS: [&str; 3] = ["archive-id", "chain", "users-of-chain"];

/// Returns the function that writes the backup of `--from-archive`, if that flag is set.
///
/// Only that function checks the values, so that they cannot stop a member that has data.
pub fn archive_backup_writer(flags: &Flags) -> Result<Option<Arc<BackupWriter>>, String> {
    let value = |name: &str| Some(flags.get_str(name).to_owned()).filter(|text| !text.is_empty());
    let word = |name: &&str| Some(format!("--{name}={}", value(name)?));
    let Some(archive) = value("from-archive") else {
        return Ok(None);
    };
    let mut words = Vec::from_iter(MOMENT_FLAGS.iter().filter_map(word));
    if words.len() != 1 {
        return Err(
            "--from-archive needs one of --time, --revision and --before-offset, so that all \
             members restore the same moment"
                .to_owned(),
        );
    }
    words.extend(CHOICE_FLAGS.iter().filter_map(word));
    if flags.get_bool("old-users")? == Some(true) {
        words.push("--old-users".to_owned());
    }
    let (own_archive, replaceable) = (value("own-archive"), value("replace-cluster"));
    Ok(Some(Arc::new(move |path: &Path| {
        let own_archive = own_archive.as_deref().map(Path::new);
        let check: ChainCheck<'_> = &|catalog, chain| {
            catalog.check_not_replaced(chain, own_archive, replaceable.as_deref())
        };
        write_backup(&archive, &words, check, path).map_err(|error| error.to_string())
    })))
}

fn write_backup(
    archive: &str,
    flags: &[String],
    check: ChainCheck<'_>,
    path: &Path,
) -> Result<(), Box<dyn Error>> {
    let snapshot = path.with_extension("db");
    let places = ["--".into(), archive.into(), snapshot.as_os_str().to_owned()];
    let command = ExtractArgs::augment_args(clap::Command::new("extract").no_binary_name(true));
    let matches = command
        .try_get_matches_from(flags.iter().map(OsString::from).chain(places))
        .map_err(|error| {
            let text = error.to_string();
            let first_line = text.lines().next().unwrap_or_default();
            first_line.trim_start_matches("error: ").to_owned()
        })?;
    extract(&ExtractArgs::from_arg_matches(&matches)?, check)?;
    let backup = read_backup(&snapshot, None, true)?;
    fs::remove_file(snapshot)?;
    Ok(backup.write_in_engine_format(path)?)
}
