//! Reads the numbers and the ids in the paths of an archive's files.

/// Returns the number with which the last component of `path` begins.
pub(crate) fn leading_number(path: &str) -> Option<u32> {
    let name = path.rsplit('/').next()?;
    name.split('-').next()?.parse().ok()
}

/// Returns the id of the archive that has the chain directory `name`, or `None` for another name.
pub(crate) fn archive_id_of(name: &str) -> Option<i64> {
    let is_history = |text: &str| text.len() == 16 && u64::from_str_radix(text, 16).is_ok();
    match name.split('-').collect::<Vec<_>>()[..] {
        [_, history] if is_history(history) => Some(0),
        [_, history, id] if is_history(history) => id.parse().ok(),
        _ => None,
    }
}

/// Returns the chain directory that has the file `path`.
pub(crate) fn chain_directory_of(path: &str) -> &str {
    path.split('/').next().unwrap_or_default()
}

/// Returns whether `name` is that of a base or a piece.
pub(crate) fn is_file_of_run(name: &str) -> bool {
    let is_number = |text: &str| text.parse::<u64>().is_ok();
    let stem = (name.strip_suffix(".base")).or_else(|| name.strip_suffix(".piece"));
    stem.is_some_and(|stem| stem.split('-').map(is_number).eq([true; 3]))
}

/// Returns the id of the archive that has the file `path`.
pub(crate) fn archive_id_of_file(path: &str) -> Option<i64> {
    archive_id_of(chain_directory_of(path))
}

/// Returns whether the file `path` comes from a later run of the same archive than `other`.
pub(crate) fn is_later(path: &str, other: &str) -> bool {
    let numbers = |path: &str| Vec::from_iter(path.split('/').map(leading_number));
    archive_id_of_file(path) == archive_id_of_file(other) && numbers(path) > numbers(other)
}
