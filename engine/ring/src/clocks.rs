//! Clock readings as plain integers. Loops read the time several times per iteration, and
//! `std::time` arithmetic costs more than the reading itself.

#[inline]
fn read_clock(clock: libc::clockid_t) -> libc::timespec {
    let mut time = libc::timespec::default();
    // SAFETY: `time` is valid for a write. Both clocks always exist.
    unsafe { libc::clock_gettime(clock, &raw mut time) };
    time
}

/// Returns the monotonic clock in nanoseconds.
#[inline]
pub fn monotonic_ns() -> u64 {
    let time = read_clock(libc::CLOCK_MONOTONIC);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

/// Returns the Unix time in milliseconds, which is never negative.
#[inline]
pub fn wall_ms() -> i64 {
    let time = read_clock(libc::CLOCK_REALTIME);
    (time.tv_sec.max(0) as u64 * 1_000 + time.tv_nsec as u64 / 1_000_000).cast_signed()
}
