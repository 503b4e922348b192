//! Finds the files of an archive by their names. Other files, such as those of a copying tool, are
//! ignored.

use crate::error::ArchiveError;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

/// Returns the number with which the last component of `path` begins.
pub(crate) fn leading_number(path: &str) -> Option<u32> {
    let name = path.rsplit('/').next()?;
    name.split('-').next()?.parse().ok()
}

/// Returns the paths in the archive's directory `parent` whose names are numbered and satisfy
/// `is_wanted`, in the order of their numbers.
fn list(
    root: &Path,
    parent: &str,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<Vec<String>, ArchiveError> {
    let dir = root.join(parent);
    let failed = ArchiveError::io("list", &dir);
    let entries = match fs::read_dir(&dir) {
        // A run may be pruning the chain.
        Err(error) if error.kind() == ErrorKind::NotFound && !parent.is_empty() => {
            return Ok(Vec::new());
        }
        entries => entries.map_err(&failed)?,
    };
    let separator = if parent.is_empty() { "" } else { "/" };
    let mut paths = Vec::new();
    for entry in entries {
        let name = entry.map_err(&failed)?.file_name();
        if let Some(name) = name.to_str().filter(|name| is_wanted(name)) {
            let path = format!("{parent}{separator}{name}");
            paths.extend(leading_number(name).map(|number| (number, path)));
        }
    }
    paths.sort_unstable();
    Ok(paths.into_iter().map(|(_, path)| path).collect())
}

/// Returns the directories of the chains, oldest first.
pub(crate) fn chain_directories(root: &Path) -> Result<Vec<String>, ArchiveError> {
    let is_history = |text: &str| text.len() == 16 && u64::from_str_radix(text, 16).is_ok();
    list(root, "", |name| {
        name.split_once('-').is_some_and(|(_, id)| is_history(id))
    })
}

/// Returns the directories of a chain that have its files, oldest first.
pub(crate) fn file_directories(root: &Path, chain: &str) -> Result<Vec<String>, ArchiveError> {
    list(root, chain, |name| !name.contains('-'))
}

/// Returns the files in one of those directories, oldest first.
pub(crate) fn files(root: &Path, directory: &str) -> Result<Vec<String>, ArchiveError> {
    list(root, directory, |name| {
        name.ends_with(".base") || name.ends_with(".piece")
    })
}
