//! The memory for the result of a read. Large reads that follow each other reuse it, because new
//! pages cost more than the copy into them.

use bytes::Bytes;
use std::cell::RefCell;
use std::sync::{Arc, Mutex, Weak};

const LARGE_BYTES: usize = 4 << 20;

type Spare = Mutex<Vec<u8>>;

thread_local! {
    /// This thread's recycled buffer. The reference is weak, so an idle node frees the memory.
    static SPARE: RefCell<Weak<Spare>> = const { RefCell::new(Weak::new()) };
}

pub(super) struct ReadBuffer {
    pub(super) bytes: Vec<u8>,
    spare: Option<Arc<Spare>>,
}

impl ReadBuffer {
    pub(super) fn new(capacity: usize) -> Self {
        let spare = (capacity >= LARGE_BYTES).then(|| {
            let spare = SPARE.with_borrow(Weak::upgrade).unwrap_or_default();
            SPARE.set(Arc::downgrade(&spare));
            spare
        });
        let kept = spare
            .as_ref()
            .and_then(|spare| Some(std::mem::take(&mut *spare.lock().ok()?)));
        // The budget for responses counts lengths, so a buffer must not be much larger.
        let fits = |kept: &Vec<u8>| kept.capacity() / 4 <= capacity;
        let mut bytes = kept.filter(fits).unwrap_or_default();
        bytes.clear();
        bytes.reserve_exact(capacity);
        Self { bytes, spare }
    }

    pub(super) fn freeze(self) -> Bytes {
        Bytes::from_owner(self)
    }
}

impl AsRef<[u8]> for ReadBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for ReadBuffer {
    fn drop(&mut self) {
        // A loop drops it, and must not wait for a lock.
        if let Some(Ok(mut spare)) = self.spare.as_ref().map(|spare| spare.try_lock()) {
            std::mem::swap(&mut *spare, &mut self.bytes);
        }
    }
}
