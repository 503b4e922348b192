//! Keeps the small files of a bucket in memory, so that a restore asks for each of them once.
//!
//! Reading a manifest gets all of a small file, and a restore then makes up to two more passes.
//! Most pieces are small, so the number of requests decides how long a restore takes.

use crate::store::Tail;
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard};

const BYTES_MAX: usize = 128 << 20;

#[derive(Debug, Default)]
pub(crate) struct SmallFiles(Mutex<Kept>);

#[derive(Debug, Default)]
struct Kept {
    content_by_name: HashMap<String, Vec<u8>>,
    bytes: usize,
}

impl SmallFiles {
    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.0.lock().expect("no thread has panicked")
    }

    pub(crate) fn get(&self, name: &str) -> Option<Tail> {
        let bytes = self.kept().content_by_name.get(name)?.clone();
        Some(Tail { offset: 0, bytes })
    }

    /// Keeps `tail` if it is the whole file, and there is room for it.
    pub(crate) fn keep(&self, name: &str, tail: &Tail) {
        let mut kept = self.kept();
        if tail.offset == 0 && kept.bytes + tail.bytes.len() <= BYTES_MAX {
            kept.bytes += tail.bytes.len();
            (kept.content_by_name).insert(name.to_owned(), tail.bytes.clone());
        }
    }
}
