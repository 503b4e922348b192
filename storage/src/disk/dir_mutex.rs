//! A mutex keyed by directory, so that one hung disk does not block other nodes in the same
//! process.

use std::path::{Path, PathBuf};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

pub(crate) struct DirMutex {
    locked_dirs: Mutex<Vec<PathBuf>>,
    lock_released: Condvar,
}

pub(crate) struct DirGuard<'a>(&'a DirMutex, &'a Path);

impl DirMutex {
    pub(crate) const fn new() -> Self {
        Self {
            locked_dirs: Mutex::new(Vec::new()),
            lock_released: Condvar::new(),
        }
    }

    pub(crate) fn lock<'a>(&'a self, dir: &'a Path) -> DirGuard<'a> {
        let free = self
            .lock_released
            .wait_while(self.locked_dirs(), |held| held.iter().any(|one| one == dir));
        free.unwrap_or_else(PoisonError::into_inner)
            .push(dir.to_owned());
        DirGuard(self, dir)
    }

    fn locked_dirs(&self) -> MutexGuard<'_, Vec<PathBuf>> {
        self.locked_dirs
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for DirGuard<'_> {
    fn drop(&mut self) {
        self.0.locked_dirs().retain(|one| one != self.1);
        self.0.lock_released.notify_all();
    }
}
