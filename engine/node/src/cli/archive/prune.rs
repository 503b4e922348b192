//! `quorate archive prune`, and the pruning at the end of `quorate archive update`.

use crate::cli::error::{CliError, invalid_request};
use crate::cli::output::{ignore_broken_pipe, print_lines};
use quorate_archive::{ArchiveWriter, Catalog, SHORT_PERIOD};
use quorate_format::wall_clock::unix_ms;
use std::path::Path;
use std::time::Duration;

pub(super) fn describe_short_period(keep: Duration) -> String {
    format!(
        "--keep is only {} seconds. The unit m means minutes, and a month is 30d",
        keep.as_secs_f64()
    )
}

pub(super) fn remove_chains(writer: &ArchiveWriter, chains: &[String]) -> Result<(), CliError> {
    for chain in chains {
        writer.remove_chain(chain)?;
        ignore_broken_pipe(print_lines(&[format!("pruned {chain}")]))?;
    }
    Ok(())
}

pub(super) fn run(archive: &Path, keep: Duration, is_confirmed: bool) -> Result<(), CliError> {
    let (writer, mut last) = ArchiveWriter::open_existing(archive)?;
    let now_ms = unix_ms();
    if keep < SHORT_PERIOD {
        // No run can succeed on a full disk, so the time since the last one must count.
        last = last.moved_to(now_ms);
    }
    let chains = writer.expired_chains(&last, keep, now_ms)?;
    if chains.is_empty() {
        return print_lines(&["nothing to prune: the kept period needs each chain".to_owned()]);
    }
    if !is_confirmed {
        check_newest_chain(archive)?;
    }
    if keep < SHORT_PERIOD && !is_confirmed {
        return Err(invalid_request(format!(
            "{}. If you mean that, add --yes to remove {}",
            describe_short_period(keep),
            chains.join(", ")
        )));
    }
    remove_chains(&writer, &chains)
}

/// Fails if the newest chain has a bad file. No run would start a new chain here, so the older
/// chains may be the best that is left.
fn check_newest_chain(archive: &Path) -> Result<(), CliError> {
    let catalog = Catalog::read(archive, true)?;
    let newest = catalog.chains.last();
    match newest.and_then(|chain| chain.faults.values().next()) {
        None => Ok(()),
        Some(fault) => Err(invalid_request(format!(
            "{fault}, so nothing is pruned. Get that file from another copy of the archive, or \
             add --yes"
        ))),
    }
}
