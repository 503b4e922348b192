//! Registered buffers and files, which save the kernel a lookup on each operation.
//!
//! Registration is only an optimization. The kernel holds the pages and the file until the ring is
//! closed or they are replaced.

use crate::buffer::{AlignedBuf, Registration};
use crate::op::{FixedIndexes, Op};
use io_uring::Submitter;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// The next unique ring id.
static RINGS: AtomicU32 = AtomicU32::new(1);

/// The buffers and file registered with one ring.
#[derive(Debug, Default)]
pub(super) struct Registered {
    /// The ring's id, assigned when it registers buffers. It keeps a buffer's index from being used
    /// with another ring.
    ring: Option<u32>,
    file: Option<Arc<OwnedFd>>,
    /// Whether the ring's registered file table has been created.
    has_table: bool,
}

impl Registered {
    /// Returns the registered indexes of the buffer and file that `op` uses.
    #[inline(always)]
    pub(super) fn fixed_indexes(&self, op: &Op) -> FixedIndexes {
        let buffer = op.written_buffer().and_then(AlignedBuf::registration);
        let ours = buffer.filter(|buffer| Some(buffer.ring) == self.ring);
        let is_known = |file| self.file.as_ref().is_some_and(|own| Arc::ptr_eq(own, file));
        FixedIndexes {
            buffer: ours.map(|buffer| buffer.index),
            file: op.file().is_some_and(is_known).then_some(0),
        }
    }

    pub(super) fn add_buffers(
        &mut self,
        submitter: &Submitter<'_>,
        bufs: &mut [&mut AlignedBuf],
    ) -> io::Result<()> {
        assert_eq!(self.ring, None, "a ring registers its buffers once");
        let pages = |buf: &mut &mut AlignedBuf| libc::iovec {
            iov_base: buf.as_mut_ptr().cast(),
            iov_len: buf.capacity(),
        };
        let ranges: Vec<libc::iovec> = bufs.iter_mut().map(pages).collect();
        // SAFETY: the ranges are allocated and initialised. The kernel pins their pages, so they
        // stay valid even if a buffer is freed, and it accesses them only for an operation that
        // owns the buffer.
        unsafe { submitter.register_buffers(&ranges) }?;
        let ring = RINGS.fetch_add(1, Ordering::Relaxed);
        self.ring = Some(ring);
        for (index, buf) in bufs.iter_mut().enumerate() {
            let index = u16::try_from(index).expect("the kernel takes fewer than 65536");
            buf.set_registration(Registration { ring, index });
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
        if !self.has_table {
            submitter.register_files_sparse(1)?;
            self.has_table = true;
        }
        submitter.register_files_update(0, &[file.as_raw_fd()])?;
        self.file = Some(Arc::clone(file));
        Ok(())
    }
}
