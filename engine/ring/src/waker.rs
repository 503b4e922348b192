//! Wakes a loop from another thread, with no system call unless the loop is asleep.
//!
//! The loop and its wakers share an atomic state and an eventfd that the ring waits on:
//!
//! 1. A waker swaps in `NOTIFIED`. It writes to the eventfd only if the old state was `ASLEEP`.
//! 2. Before sleeping, the loop changes `AWAKE` to `ASLEEP`. If it finds `NOTIFIED`, it does not
//!    sleep.
//! 3. Afterwards, the loop swaps in `AWAKE`. This makes everything that a waker did before step 1
//!    visible.
//!
//! No wake-up is lost. A swap before step 2 prevents the sleep, one between steps 2 and 3 ends it
//! through the eventfd, and one after step 3 prevents the next sleep. A delayed eventfd write can
//! end a later sleep early, which is harmless.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, RawFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

const AWAKE: u32 = 0;
const ASLEEP: u32 = 1;
const NOTIFIED: u32 = 2;

/// A cloneable handle that interrupts a ring's current or next wait from any thread.
#[derive(Clone, Debug)]
pub struct Waker {
    shared: Arc<WakeState>,
}

impl Waker {
    /// Interrupts the ring's current wait, or prevents its next sleep. Multiple calls may be
    /// coalesced. Does nothing once the ring is dropped.
    pub fn wake(&self) {
        if self.shared.sleep_state.swap(NOTIFIED, Ordering::AcqRel) == ASLEEP {
            self.shared.signal_eventfd();
        }
    }
}

impl AsFd for WakeState {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.eventfd.as_fd()
    }
}

/// The state shared by a ring and its wakers.
#[derive(Debug)]
pub(crate) struct WakeState {
    sleep_state: AtomicU32,
    /// The wake-up eventfd. It is blocking so that the ring's read waits instead of failing with
    /// `EAGAIN`.
    eventfd: File,
    /// The destination of the eventfd read, whose value is unused.
    eventfd_read_buffer: AtomicU64,
}

impl WakeState {
    pub(crate) fn new() -> io::Result<Arc<WakeState>> {
        // SAFETY: takes no pointers.
        let fd = unsafe { libc::eventfd(0, libc::EFD_CLOEXEC) };
        if fd < 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: `fd` was just opened and belongs to nobody else.
        let eventfd = unsafe { File::from_raw_fd(fd) };
        Ok(Arc::new(WakeState {
            sleep_state: AtomicU32::new(AWAKE),
            eventfd,
            eventfd_read_buffer: AtomicU64::new(0),
        }))
    }

    pub(crate) fn waker(self: &Arc<Self>) -> Waker {
        Waker {
            shared: Arc::clone(self),
        }
    }

    pub(crate) fn raw_fd(&self) -> RawFd {
        self.eventfd.as_raw_fd()
    }

    /// Returns a pointer to the 8-byte read buffer, valid for as long as this state lives.
    pub(crate) fn eventfd_read_buffer_ptr(&self) -> *mut u8 {
        self.eventfd_read_buffer.as_ptr().cast()
    }

    /// Marks the loop as asleep. Returns `false` if a wake-up is pending, in which case the loop
    /// must not sleep.
    pub(crate) fn prepare_to_sleep(&self) -> bool {
        let old =
            self.sleep_state
                .compare_exchange(AWAKE, ASLEEP, Ordering::AcqRel, Ordering::Acquire);
        old.is_ok()
    }

    /// Marks the loop as awake, and returns whether a wake-up was requested.
    pub(crate) fn mark_awake(&self) -> bool {
        self.sleep_state.swap(AWAKE, Ordering::AcqRel) == NOTIFIED
    }

    #[cfg(test)]
    pub(crate) fn is_asleep(&self) -> bool {
        self.sleep_state.load(Ordering::Relaxed) == ASLEEP
    }

    /// Returns whether a wake-up is pending, without consuming it.
    pub(crate) fn is_notified(&self) -> bool {
        self.sleep_state.load(Ordering::Relaxed) == NOTIFIED
    }

    pub(crate) fn signal_eventfd(&self) {
        // A write of 1 fails only if 2^64 - 2 of them were never read; the loop is awake then.
        let _ = (&self.eventfd).write_all(&1u64.to_ne_bytes());
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use std::io::Read;

    fn wake_before_the_sleep_keeps_the_loop_awake() {
        let state = WakeState::new().unwrap();
        state.waker().wake();
        assert!(state.is_notified());
        assert!(!state.prepare_to_sleep());
        assert!(state.mark_awake());
        assert!(
            state.prepare_to_sleep(),
            "one wake-up ends one wait, not two"
        );
        assert!(!state.mark_awake());
    }

    fn wake_writes_the_eventfd_only_if_the_loop_sleeps() {
        let state = WakeState::new().unwrap();
        let waker = state.waker();
        waker.wake();
        state.mark_awake();
        assert!(state.prepare_to_sleep());
        waker.wake();
        waker.wake();
        let mut count = [0; 8];
        (&state.eventfd).read_exact(&mut count).unwrap();
        assert_eq!(u64::from_ne_bytes(count), 1);
    }

    pub(crate) fn all() -> Vec<crate::harness::Trial> {
        tests![NOTHING:
            wake_before_the_sleep_keeps_the_loop_awake,
            wake_writes_the_eventfd_only_if_the_loop_sleeps,
        ]
    }
}
