//! Expands `~` in the paths that people write.

use std::path::{Path, PathBuf};

/// Expands a leading `~` in `path` to `$HOME`, as a shell does.
///
/// A path that exists literally is left unchanged, because release 0.2.0 stored data in a directory
/// named `~`.
#[must_use]
pub fn with_home(path: &Path) -> PathBuf {
    let home = std::env::var_os("HOME").filter(|home| !home.is_empty());
    match (path.strip_prefix("~"), home) {
        (Ok(rest), Some(home)) if !path.exists() => Path::new(&home).join(rest),
        _ => path.to_owned(),
    }
}
