//! Memory for direct I/O: whole 4 KiB blocks, aligned to 4 KiB.
//!
//! Never shared: an `AlignedBuf` has one owner, which may be an operation in flight.
//!
//! A virtual disk may have a cost for each physically contiguous range of memory in a request. The
//! large buffers for write groups, zero-filling and reads therefore ask for transparent huge pages.

use rustix::mm::{Advice, MapFlags, ProtFlags, madvise, mmap_anonymous, munmap};
use std::alloc::{Layout, alloc_zeroed, dealloc, handle_alloc_error};
use std::ffi::c_void;
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::ptr::{self, NonNull};

/// Alignment of the memory of every [`AlignedBuf`] and unit of its length, in bytes. Covers the
/// direct-I/O alignment of all common disks (512 and 4096).
pub const BUFFER_ALIGNMENT: usize = 4096;

const HUGE_PAGE_BYTES: usize = 2 << 20;

/// A buffer for `O_DIRECT` I/O, whose address and length are multiples of [`BUFFER_ALIGNMENT`].
pub struct AlignedBuf {
    ptr: NonNull<u8>,
    /// Bytes in use; a multiple of the alignment, never 0, at most `capacity`.
    len: usize,
    /// Bytes allocated and initialised; a multiple of the alignment.
    capacity: usize,
    registration: Option<BufferRegistration>,
    /// The address and length of the backing mmap, or `None` if the memory came from the allocator.
    mmap_region: Option<(*mut c_void, usize)>,
}

/// A buffer's place in an io_uring's table of registered buffers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BufferRegistration {
    /// The id of the ring that the buffer is registered with.
    pub(crate) ring_id: u32,
    pub(crate) index: u16,
}

// SAFETY: the memory is owned by this value alone, like that of a Box<[u8]>.
unsafe impl Send for AlignedBuf {}
// SAFETY: shared access only reads, like that of a Box<[u8]>.
unsafe impl Sync for AlignedBuf {}

impl AlignedBuf {
    /// Allocates a zeroed buffer of `len` bytes, rounded up to one or more whole blocks.
    ///
    /// # Panics
    /// Panics if the rounded length exceeds `isize::MAX`.
    pub fn zeroed(len: usize) -> AlignedBuf {
        let layout = aligned_layout(len);
        // SAFETY: the layout's size is at least one block, so never zero.
        let start = unsafe { alloc_zeroed(layout) };
        match NonNull::new(start) {
            Some(ptr) => AlignedBuf {
                ptr,
                len: layout.size(),
                capacity: layout.size(),
                registration: None,
                mmap_region: None,
            },
            None => handle_alloc_error(layout),
        }
    }

    /// Allocates a zeroed buffer, requesting huge pages if `len` is at least half a huge page.
    ///
    /// A disk receives a transfer as a list of contiguous ranges, and virtual disks may have a cost
    /// per range. The first write to a huge page is slow, so use this for long-lived buffers.
    ///
    /// # Panics
    /// See [`Self::zeroed`].
    pub fn contiguous(len: usize) -> AlignedBuf {
        let size = aligned_layout(len).size();
        if size < HUGE_PAGE_BYTES / 2 {
            return Self::zeroed(len);
        }
        let pages = size.next_multiple_of(HUGE_PAGE_BYTES);
        // Older kernels do not align a mapping. The surplus is never touched.
        let mapped = pages + HUGE_PAGE_BYTES;
        let access = ProtFlags::READ | ProtFlags::WRITE;
        // SAFETY: the kernel chooses the address, so no other memory is replaced.
        let base = unsafe { mmap_anonymous(ptr::null_mut(), mapped, access, MapFlags::PRIVATE) };
        let Ok(base) = base else {
            return Self::zeroed(len);
        };
        let start = base.map_addr(|address| address.next_multiple_of(HUGE_PAGE_BYTES));
        // SAFETY: the range is within the new mapping, and this advice changes no content.
        let _ = unsafe { madvise(start, pages, Advice::LinuxHugepage) };
        AlignedBuf {
            ptr: NonNull::new(start.cast()).expect("no mapping begins at address 0"),
            len: size,
            capacity: size,
            registration: None,
            mmap_region: Some((base, mapped)),
        }
    }

    /// Returns the length in bytes.
    #[allow(clippy::len_without_is_empty)] // never empty
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns the allocated size in bytes.
    pub fn capacity(&self) -> usize {
        self.capacity
    }

    /// Sets the length, rounded up to one or more whole blocks. Growing exposes the previous
    /// contents.
    ///
    /// # Panics
    /// Panics if the length exceeds the capacity.
    pub fn set_len(&mut self, len: usize) {
        let size = aligned_layout(len).size();
        let capacity = self.capacity;
        assert!(size <= capacity, "a length of {len} in {capacity} bytes");
        self.len = size;
    }

    pub(crate) fn registration(&self) -> Option<BufferRegistration> {
        self.registration
    }

    pub(crate) fn set_registration(&mut self, registration: BufferRegistration) {
        self.registration = Some(registration);
    }
}

fn aligned_layout(len: usize) -> Layout {
    let blocks = len.div_ceil(BUFFER_ALIGNMENT).max(1);
    let size = blocks.checked_mul(BUFFER_ALIGNMENT);
    size.and_then(|size| Layout::from_size_align(size, BUFFER_ALIGNMENT).ok())
        .unwrap_or_else(|| panic!("a buffer of {len} bytes is more than memory can hold"))
}

impl Deref for AlignedBuf {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        // SAFETY: `ptr` points to `capacity` initialised bytes, at least `len`, that live as long
        // as `self`.
        unsafe { std::slice::from_raw_parts(self.ptr.as_ptr(), self.len) }
    }
}

impl DerefMut for AlignedBuf {
    fn deref_mut(&mut self) -> &mut [u8] {
        // SAFETY: as in `deref`; `&mut self` makes this the only access.
        unsafe { std::slice::from_raw_parts_mut(self.ptr.as_ptr(), self.len) }
    }
}

impl Drop for AlignedBuf {
    fn drop(&mut self) {
        if let Some((base, mapped)) = self.mmap_region {
            // SAFETY: mapped in `contiguous` with this length and unmapped only here.
            let _ = unsafe { munmap(base, mapped) };
            return;
        }
        let layout = aligned_layout(self.capacity);
        // SAFETY: allocated in `zeroed` with this same layout and freed only here.
        unsafe { dealloc(self.ptr.as_ptr(), layout) }
    }
}

impl fmt::Debug for AlignedBuf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AlignedBuf({} bytes)", self.len)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn buffers_are_whole_aligned_zeroed_blocks() {
        for (asked, got) in [
            (0, 4096),
            (1, 4096),
            (4096, 4096),
            (4097, 8192),
            (1 << 20, 1 << 20),
        ] {
            let mut buf = AlignedBuf::zeroed(asked);
            assert_eq!(buf.len(), got);
            assert_eq!(buf.as_ptr() as usize % BUFFER_ALIGNMENT, 0);
            assert!(buf.iter().all(|&byte| byte == 0));
            buf[got - 1] = 7;
            assert_eq!(buf[got - 1], 7);
        }
    }

    fn large_contiguous_buffers_are_zeroed_and_begin_at_a_huge_page() {
        for len in [1 << 20, 2 << 20, (2 << 20) + 1] {
            let mut buf = AlignedBuf::contiguous(len);
            assert!(*buf == *AlignedBuf::zeroed(len));
            assert_eq!(buf.as_ptr() as usize % HUGE_PAGE_BYTES, 0);
            buf.fill(7);
        }
        assert_eq!(AlignedBuf::contiguous(64 << 10).mmap_region, None);
    }

    fn shrinking_keeps_the_bytes_beyond_the_length() {
        let mut buf = AlignedBuf::zeroed(3 * BUFFER_ALIGNMENT);
        buf.fill(7);
        buf.set_len(1);
        assert_eq!((buf.len(), buf.capacity()), (4096, 12288));
        buf.fill(1);
        buf.set_len(4097);
        assert_eq!(buf.len(), 8192);
        assert!(buf[..4096].iter().all(|&byte| byte == 1));
        assert!(buf[4096..].iter().all(|&byte| byte == 7));
    }

    fn a_length_beyond_the_capacity_is_refused() {
        crate::harness::assert_panics("a length of 8193 in 8192 bytes", || {
            AlignedBuf::zeroed(8192).set_len(8193);
        });
    }

    fn impossible_length_is_refused_with_a_message() {
        crate::harness::assert_panics("more than memory can hold", || {
            AlignedBuf::zeroed(usize::MAX);
        });
    }

    pub(crate) fn all() -> Vec<crate::harness::Trial> {
        tests![NOTHING:
            buffers_are_whole_aligned_zeroed_blocks,
            large_contiguous_buffers_are_zeroed_and_begin_at_a_huge_page,
            shrinking_keeps_the_bytes_beyond_the_length,
            a_length_beyond_the_capacity_is_refused,
            impossible_length_is_refused_with_a_message,
        ]
    }
}
