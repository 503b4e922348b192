//! Finds the files of an archive by their names. Other files, such as those of a copying tool, are
//! ignored.

use crate::archive::Archive;
use crate::error::ArchiveError;
use crate::names::{archive_id_of, is_file_of_run, leading_number};

/// Returns the paths in the archive's directory `parent` whose names are numbered and satisfy
/// `is_wanted`, in the order of their numbers.
fn list(
    root: &Archive,
    parent: &str,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<Vec<String>, ArchiveError> {
    let separator = if parent.is_empty() { "" } else { "/" };
    let mut paths = Vec::new();
    for name in root.store.list(parent)? {
        if is_wanted(&name) {
            let path = format!("{parent}{separator}{name}");
            paths.extend(leading_number(&name).map(|number| (number, path)));
        }
    }
    paths.sort_unstable();
    Ok(paths.into_iter().map(|(_, path)| path).collect())
}

/// Returns the chain directories of the newest archive in `root`, and those of any earlier ones.
/// Both lists begin with the lowest number.
pub(crate) fn partition_chain_directories(
    root: &Archive,
) -> Result<(Vec<String>, Vec<String>), ArchiveError> {
    let all = list(root, "", |name| archive_id_of(name).is_some())?;
    let newest = all.iter().filter_map(|name| archive_id_of(name)).max();
    Ok(all
        .into_iter()
        .partition(|name| archive_id_of(name) == newest))
}

/// Returns the directories of the chains, oldest first.
pub(crate) fn chain_directories(root: &Archive) -> Result<Vec<String>, ArchiveError> {
    Ok(partition_chain_directories(root)?.0)
}

/// Returns the directories of a chain that have its files, oldest first.
pub(crate) fn file_directories(root: &Archive, chain: &str) -> Result<Vec<String>, ArchiveError> {
    list(root, chain, |name| !name.contains('-'))
}

/// Returns the files in one of those directories, oldest first.
pub(crate) fn files(root: &Archive, directory: &str) -> Result<Vec<String>, ArchiveError> {
    list(root, directory, is_file_of_run)
}

/// Returns all files of a chain, oldest first.
pub(crate) fn chain_files(root: &Archive, chain: &str) -> Result<Vec<String>, ArchiveError> {
    let mut names = Vec::new();
    for directory in file_directories(root, chain)? {
        names.extend(files(root, &directory)?);
    }
    Ok(names)
}

/// Returns the oldest file of a chain, if it has any.
pub(crate) fn first_file(root: &Archive, chain: &str) -> Result<Option<String>, ArchiveError> {
    for directory in file_directories(root, chain)? {
        if let Some(first) = files(root, &directory)?.into_iter().next() {
            return Ok(Some(first));
        }
    }
    Ok(None)
}
