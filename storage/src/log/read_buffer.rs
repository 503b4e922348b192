//! The memory for the result of a read. Large reads that follow each other reuse it, because new
//! pages cost more than the copy into them.

use bytes::Bytes;
use std::cell::RefCell;
use std::sync::{Arc, Mutex, Weak};

const RECYCLED_BUFFER_BYTES_MIN: usize = 4 << 20;

type RecycledBufferSlot = Mutex<Vec<u8>>;

thread_local! {
    /// This thread's recycled buffer. The reference is weak, so an idle node frees the memory.
    static SPARE: RefCell<Weak<RecycledBufferSlot>> = const { RefCell::new(Weak::new()) };
}

pub(super) struct ReadBuffer {
    pub(super) bytes: Vec<u8>,
    recycle_slot: Option<Arc<RecycledBufferSlot>>,
}

impl ReadBuffer {
    pub(super) fn new(capacity: usize) -> Self {
        let recycle_slot = (capacity >= RECYCLED_BUFFER_BYTES_MIN).then(|| {
            let spare = SPARE.with_borrow(Weak::upgrade).unwrap_or_default();
            SPARE.set(Arc::downgrade(&spare));
            spare
        });
        let kept = recycle_slot
            .as_ref()
            .and_then(|spare| Some(std::mem::take(&mut *spare.lock().ok()?)));
        // The budget for responses counts lengths, so a buffer must not be much larger.
        let fits = |kept: &Vec<u8>| kept.capacity() / 4 <= capacity;
        let mut bytes = kept.filter(fits).unwrap_or_default();
        bytes.clear();
        bytes.reserve_exact(capacity);
        Self {
            bytes,
            recycle_slot,
        }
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
        if let Some(Ok(mut spare)) = self.recycle_slot.as_ref().map(|spare| spare.try_lock()) {
            std::mem::swap(&mut *spare, &mut self.bytes);
        }
    }
}
