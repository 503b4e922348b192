//! Tests for validating and locking a real data directory. `engine/node/tests/machine` covers
//! specific file systems.

use quorate_storage::{LockError, check_data_dir, lock_dir};
use std::path::Path;

/// Creates a temporary directory under cargo's target directory, because `/tmp` may be a tmpfs.
fn real_dir() -> tempfile::TempDir {
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap()
}

#[test]
fn missing_directory_is_named_in_the_error() {
    let error = check_data_dir(Path::new("/no/such/dir")).unwrap_err();
    assert!(error.to_string().contains("/no/such/dir"), "{error}");
}

#[test]
fn second_lock_is_refused_regardless_of_the_lock_files_content() {
    let dir = real_dir();
    std::fs::write(dir.path().join(".lock"), "garbage of another process").unwrap();
    let lock = lock_dir(dir.path()).unwrap();
    assert!(matches!(lock_dir(dir.path()), Err(LockError::InUse { .. })));
    drop(lock);
    lock_dir(dir.path()).unwrap();
}
