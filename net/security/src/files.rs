//! Reads certificate, user and ACL files, and remembers their contents to detect changes.

use crate::SecurityError;
use quorate_properties::with_home;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The maximum file size, far above what certificates, users and ACL rules need.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// A file reader that caches the contents of every file it reads.
#[derive(Debug, Default)]
pub struct Files(RefCell<Contents>);

/// A snapshot of file contents by path. Missing or unreadable files map to their error.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents(BTreeMap<PathBuf, Result<Vec<u8>, SecurityError>>);

impl Files {
    /// Returns the contents of a file, from the cache if it was read before.
    ///
    /// # Errors
    /// Fails if the file is unreadable or too large.
    pub fn bytes(&self, path: &Path) -> Result<Vec<u8>, SecurityError> {
        let known = &mut self.0.borrow_mut().0;
        if let Some(Ok(bytes)) = known.get(path) {
            return Ok(bytes.clone());
        }
        let bytes = read_file(path);
        known.insert(path.to_owned(), bytes.clone());
        bytes
    }

    /// Returns a snapshot of all files read so far.
    #[must_use]
    pub fn contents(self) -> Contents {
        self.0.into_inner()
    }
}

impl Contents {
    /// Rereads the same paths and returns a new snapshot.
    #[must_use]
    pub fn again(&self) -> Self {
        let now = |path: &PathBuf| (path.clone(), read_file(path));
        Self(self.0.keys().map(now).collect())
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, SecurityError> {
    let path = &with_home(path);
    let fault = |why: &dyn std::fmt::Display| {
        let path = std::path::absolute(path).unwrap_or_else(|_| path.clone());
        SecurityError::new(format!("cannot read {}: {why}", path.display()))
    };
    let length = fs::metadata(path).map_err(|error| fault(&error))?.len();
    if length > FILE_BYTES_MAX {
        return Err(fault(&format!("it has more than {FILE_BYTES_MAX} bytes")));
    }
    fs::read(path).map_err(|error| fault(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_snapshot_differs_after_the_file_changes() {
        let dir = std::env::temp_dir().join(format!("quorate-files-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        let one = dir.join("one");
        let none = dir.join("none");
        fs::write(&one, "1").unwrap();
        let files = Files::default();
        assert_eq!(files.bytes(&one).unwrap(), b"1");
        assert!(files.bytes(&none).is_err());
        let contents = files.contents();
        assert_eq!(contents.again(), contents);
        fs::write(&one, "2").unwrap();
        let later = contents.again();
        assert_ne!(later, contents);
        fs::write(&none, "").unwrap();
        assert_ne!(contents.again(), later);
        fs::remove_dir_all(&dir).unwrap();
    }
}
