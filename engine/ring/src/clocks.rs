//! The clocks as plain numbers. A loop reads them several times in each turn, and the arithmetic of
//! `std::time` costs more than the reading.

#[inline]
fn read(clock: libc::clockid_t) -> libc::timespec {
    let mut time = libc::timespec::default();
    // SAFETY: `time` is valid for a write. Both clocks always exist.
    unsafe { libc::clock_gettime(clock, &raw mut time) };
    time
}

/// Nanoseconds since some moment before this process started.
#[inline]
pub fn monotonic_ns() -> u64 {
    let time = read(libc::CLOCK_MONOTONIC);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

/// Milliseconds since 1970, and 0 before.
#[inline]
pub fn wall_ms() -> i64 {
    let time = read(libc::CLOCK_REALTIME);
    (time.tv_sec.max(0) as u64 * 1_000 + time.tv_nsec as u64 / 1_000_000).cast_signed()
}
