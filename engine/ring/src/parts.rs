//! Vectored sends of shared buffers, without copying in user space.

use bytes::Bytes;

/// The buffers of a vectored send and the `msghdr` that describes them.
pub(crate) struct Parts {
    pub(crate) bytes: Vec<Bytes>,
    vectors: Vec<libc::iovec>,
    header: libc::msghdr,
}

// SAFETY: the pointers lead only to memory that this value owns, and nobody writes through them.
unsafe impl Send for Parts {}

impl Parts {
    pub(crate) fn new(bytes: Vec<Bytes>) -> Box<Self> {
        // SAFETY: an all-zero `msghdr` is a valid empty message.
        let header = unsafe { std::mem::zeroed() };
        Box::new(Self {
            bytes,
            vectors: Vec::new(),
            header,
        })
    }

    /// Builds the `msghdr` and returns a pointer that is valid while this value stays in its box.
    pub(crate) fn message(&mut self) -> *const libc::msghdr {
        let vector = |part: &Bytes| libc::iovec {
            iov_base: part.as_ptr().cast_mut().cast(),
            iov_len: part.len(),
        };
        self.vectors = self.bytes.iter().map(vector).collect();
        self.header.msg_iov = self.vectors.as_mut_ptr();
        self.header.msg_iovlen = self.vectors.len() as _;
        &raw const self.header
    }
}
