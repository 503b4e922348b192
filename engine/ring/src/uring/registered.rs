//! Registered buffers and files, which save the kernel a lookup on each operation.
//!
//! Registration is only an optimization. The kernel holds the pages and the file until the ring is
//! closed or they are replaced.

use crate::buffer::{AlignedBuf, BufferRegistration};
use crate::op::{Op, RegisteredIndexes};
use io_uring::Submitter;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// The next unique ring id.
static NEXT_RING_ID: AtomicU32 = AtomicU32::new(1);

/// The buffers and file registered with one ring.
#[derive(Debug, Default)]
pub(super) struct RegisteredResources {
    /// The ring's id, assigned when it registers buffers. It keeps a buffer's index from being used
    /// with another ring.
    ring_id: Option<u32>,
    file: Option<Arc<OwnedFd>>,
    /// Whether the ring's registered file table has been created.
    has_file_table: bool,
}

impl RegisteredResources {
    /// Returns the registered indexes of the buffer and file that `op` uses.
    #[inline(always)]
    pub(super) fn indexes_for_op(&self, op: &Op) -> RegisteredIndexes {
        let buffer = op.file_write_buffer().and_then(AlignedBuf::registration);
        let ours = buffer.filter(|buffer| Some(buffer.ring_id) == self.ring_id);
        let is_known = |file| self.file.as_ref().is_some_and(|own| Arc::ptr_eq(own, file));
        RegisteredIndexes {
            buffer: ours.map(|buffer| buffer.index),
            file: op.file().is_some_and(is_known).then_some(0),
        }
    }

    pub(super) fn add_buffers(
        &mut self,
        submitter: &Submitter<'_>,
        bufs: &mut [&mut AlignedBuf],
    ) -> io::Result<()> {
        assert_eq!(self.ring_id, None, "a ring registers its buffers once");
        let pages = |buf: &mut &mut AlignedBuf| libc::iovec {
            iov_base: buf.as_mut_ptr().cast(),
            iov_len: buf.capacity(),
        };
        let ranges: Vec<libc::iovec> = bufs.iter_mut().map(pages).collect();
        // SAFETY: the ranges are allocated and initialised. The kernel pins their pages, so they
        // stay valid even if a buffer is freed, and it accesses them only for an operation that
        // owns the buffer.
        unsafe { submitter.register_buffers(&ranges) }?;
        let ring_id = NEXT_RING_ID.fetch_add(1, Ordering::Relaxed);
        self.ring_id = Some(ring_id);
        for (index, buf) in bufs.iter_mut().enumerate() {
            let index = u16::try_from(index).expect("the kernel takes fewer than 65536");
            buf.set_registration(BufferRegistration { ring_id, index });
        }
        Ok(())
    }

    pub(super) fn set_file(
        &mut self,
        submitter: &Submitter<'_>,
        file: &Arc<OwnedFd>,
        idle: bool,
    ) -> io::Result<()> {
        if self.file.as_ref().is_some_and(|own| Arc::ptr_eq(own, file)) {
            return Ok(());
        }
        // Stop using the index, but do not reassign it while in-flight operations may refer to it.
        self.file = None;
        if !idle {
            return Ok(());
        }
        if !self.has_file_table {
            submitter.register_files_sparse(1)?;
            self.has_file_table = true;
        }
        submitter.register_files_update(0, &[file.as_raw_fd()])?;
        self.file = Some(Arc::clone(file));
        Ok(())
    }
}
