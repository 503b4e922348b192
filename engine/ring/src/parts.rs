//! Vectored sends of shared buffers, without copying in user space.

use bytes::Bytes;

/// The buffers of a vectored send and the `msghdr` that describes them.
pub(crate) struct VectoredSend {
    pub(crate) buffers: Vec<Bytes>,
    iovecs: Vec<libc::iovec>,
    msghdr: libc::msghdr,
}

// SAFETY: the pointers lead only to memory that this value owns, and nobody writes through them.
unsafe impl Send for VectoredSend {}

impl VectoredSend {
    pub(crate) fn new(buffers: Vec<Bytes>) -> Box<Self> {
        // SAFETY: an all-zero `msghdr` is a valid empty message.
        let msghdr = unsafe { std::mem::zeroed() };
        Box::new(Self {
            buffers,
            iovecs: Vec::new(),
            msghdr,
        })
    }

    /// Builds the `msghdr` and returns a pointer that is valid while this value stays in its box.
    pub(crate) fn build_msghdr(&mut self) -> *const libc::msghdr {
        let vector = |part: &Bytes| libc::iovec {
            iov_base: part.as_ptr().cast_mut().cast(),
            iov_len: part.len(),
        };
        self.iovecs = self.buffers.iter().map(vector).collect();
        self.msghdr.msg_iov = self.iovecs.as_mut_ptr();
        self.msghdr.msg_iovlen = self.iovecs.len() as _;
        &raw const self.msghdr
    }
}
