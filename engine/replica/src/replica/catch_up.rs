//! Rate-limits the disk reads that serve lagging replicas.
//!
//! On an idle quorum, a replica catches up as fast as it can. While clients are appending, catch-up
//! is throttled, because its reads, writes and flushes would delay commits, each of which waits for
//! one small write. The allowed rate is always higher than the append rate, so the limit never
//! keeps a replica from catching up.
//!
//! With [`Pacer::RATE_BY_DISK`], a local disk leaves the pace to the disk budget. A network volume
//! keeps the default rate, because the budget alone let the p99 of its commits rise by a quarter.
//! One fast flush identifies a local disk, because load can only make flushes slower.

use super::{ReadId, Replica};
use crate::work::Work;
use quorate_raft::{Instant, Pacer};
use quorate_storage::{ReadPlan, Reader, SnapshotRead};
use std::collections::VecDeque;

/// The read size that is always allowed while throttled. It is small because the replica flushes
/// each response in one go, which delays commits.
const THROTTLED_READ_BYTES: usize = 128 * 1024;

/// Extra catch-up bytes allowed per byte that clients append, on top of the base rate.
const BYTES_PER_APPENDED_BYTE: u64 = 2;

/// A write and fsync within this time is too fast for a network volume with limited bandwidth.
const LOCAL_FLUSH_NS: u64 = 500_000;

/// The number of slower flushes in a row after which the disk no longer counts as local.
const SLOW_FLUSHES_MAX: u32 = 100_000;

/// The base rate on a local disk, where the disk budget is the effective limit.
const LOCAL_BYTES_PER_S: u64 = 1 << 30;

/// A disk read on behalf of a lagging replica.
#[derive(Debug)]
pub(crate) enum DiskRead {
    /// A read of log records.
    Log(ReadPlan),
    /// A read of a snapshot chunk.
    Snapshot(SnapshotRead),
}

/// A rate-limited queue of disk reads for lagging replicas.
#[derive(Debug)]
pub(crate) struct CatchUp<R = (ReadId, DiskRead)> {
    pacer: Pacer,
    throttled_reads: VecDeque<R>,
    /// The number of flushes since the last fast one, if the base rate follows the disk.
    slow_flushes: Option<u32>,
}

impl<R> CatchUp<R> {
    pub(crate) fn new(bytes_per_s: u64) -> Self {
        Self {
            pacer: Pacer::new(bytes_per_s, BYTES_PER_APPENDED_BYTE),
            throttled_reads: VecDeque::new(),
            slow_flushes: (bytes_per_s == Pacer::RATE_BY_DISK).then_some(u32::MAX),
        }
    }

    pub(crate) fn set_rate(&mut self, bytes_per_s: u64) {
        self.pacer = Pacer::new(bytes_per_s, BYTES_PER_APPENDED_BYTE);
        self.slow_flushes = None;
    }

    fn on_flush_time(&mut self, nanos: u64) {
        if let Some(slow) = &mut self.slow_flushes {
            *slow = if nanos < LOCAL_FLUSH_NS {
                0
            } else {
                slow.saturating_add(1)
            };
            self.pacer.set_rate(if *slow < SLOW_FLUSHES_MAX {
                LOCAL_BYTES_PER_S
            } else {
                Pacer::BYTES_PER_S
            });
        }
    }

    /// Records that clients have appended `bytes` bytes.
    pub(super) fn on_append(&mut self, now: Instant, bytes: usize) {
        self.pacer.on_append(now, bytes as u64);
    }

    /// Caps the requested read size at what the rate limit currently allows.
    pub(super) fn bytes_max(&mut self, now: Instant, bytes_max: usize) -> usize {
        let budget = self.pacer.budget(now).unwrap_or(usize::MAX);
        bytes_max.min(budget.max(THROTTLED_READ_BYTES))
    }

    /// Charges the bytes actually sent to the rate limit. A single batch can exceed the requested
    /// size.
    pub(super) fn on_sent(&mut self, bytes: usize) {
        self.pacer.spend(bytes as u64);
    }

    /// Queues a read until the rate limit allows it.
    fn hold(&mut self, read: R) {
        self.throttled_reads.push_back(read);
    }

    /// Drops the queued reads for which `is_wanted` returns `false`.
    pub(super) fn retain(&mut self, is_wanted: impl FnMut(&R) -> bool) {
        self.throttled_reads.retain(is_wanted);
    }

    /// Returns the next queued read if the rate limit allows it.
    fn next(&mut self, now: Instant) -> Option<R> {
        if self.next_deadline()? > now {
            return None;
        }
        self.pacer.on_step(now);
        self.throttled_reads.pop_front()
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        (!self.throttled_reads.is_empty()).then(|| self.pacer.due())
    }
}

impl Replica {
    /// Reports how long the write and the fsync of a group took.
    #[doc(hidden)]
    #[inline]
    pub fn on_flush_time(&mut self, nanos: u64) {
        self.catch_up.on_flush_time(nanos);
    }

    /// Starts a read for a lagging replica, or queues it if the rate limit is exceeded.
    pub(super) fn start_paced_read(&mut self, now: Instant, id: ReadId, read: DiskRead) {
        self.catch_up.hold((id, read));
        self.begin_held_reads(now);
    }

    /// Starts as many queued reads as the rate limit allows.
    pub(super) fn begin_held_reads(&mut self, now: Instant) {
        while let Some((id, read)) = self.catch_up.next(now) {
            self.emit(match read {
                DiskRead::Log(plan) => Work::Read(id, plan.by(Reader::Replica)),
                DiskRead::Snapshot(read) => Work::ReadSnapshot(id, read.by(Reader::Replica)),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES_PER_S: u64 = Pacer::BYTES_PER_S;

    const MIB: usize = 1 << 20;

    /// Returns how many bytes a continuously fetching replica receives in one second, while clients
    /// append `appended` bytes per millisecond.
    fn sent_in_a_second(appended: usize) -> usize {
        sent_by(CatchUp::new(BYTES_PER_S), appended)
    }

    fn sent_by(mut catch_up: CatchUp<()>, appended: usize) -> usize {
        let mut sent = 0;
        catch_up.hold(());
        for ms in 0..1000 {
            let now = Instant(0).plus_ms(ms);
            if appended > 0 {
                catch_up.on_append(now, appended);
            }
            while let Some(()) = catch_up.next(now) {
                let bytes = catch_up.bytes_max(now, MIB);
                catch_up.on_sent(bytes);
                sent += bytes;
                catch_up.hold(());
                if appended == 0 {
                    break;
                }
            }
        }
        sent
    }

    #[test]
    fn lagging_replica_is_throttled_for_clients_and_still_catches_up() {
        let beside_few = sent_in_a_second(100) / MIB;
        assert!((31..=34).contains(&beside_few), "{beside_few} MiB");
        let beside_many = sent_in_a_second(100_000) / MIB;
        assert!((200..=240).contains(&beside_many), "{beside_many} MiB");
        assert_eq!(sent_in_a_second(0) / MIB, 1000, "as much as it asks for");
    }

    #[test]
    fn adaptive_catch_up_rate_rises_only_on_a_fast_disk() {
        let mib_per_s = |rate, flushes_us: [u64; 2]| {
            let mut catch_up = CatchUp::new(rate);
            for micros in flushes_us {
                catch_up.on_flush_time(micros * 1000);
            }
            sent_by(catch_up, 100) / MIB
        };
        assert!(mib_per_s(Pacer::RATE_BY_DISK, [100, 9000]) > 900);
        assert_eq!(mib_per_s(Pacer::RATE_BY_DISK, [800, 9000]), 32);
        assert_eq!(mib_per_s(BYTES_PER_S, [100, 100]), 32);
    }

    #[test]
    fn high_latency_replica_gets_the_full_catch_up_rate() {
        let mut catch_up = CatchUp::<()>::new(BYTES_PER_S);
        let mut sent = 0;
        for ms in 0..1000 {
            let now = Instant(0).plus_ms(ms);
            catch_up.on_append(now, 100);
            // It asks again after a round trip of 30 ms.
            if ms % 30 == 0 {
                let bytes = catch_up.bytes_max(now, MIB);
                catch_up.on_sent(bytes);
                sent += bytes;
            }
        }
        assert!((28..=33).contains(&(sent / MIB)), "{sent} bytes");
    }

    #[test]
    fn bytes_sent_before_clients_were_active_do_not_count_against_the_rate_limit() {
        let mut catch_up = CatchUp::new(BYTES_PER_S);
        catch_up.on_sent(1000 * MIB);
        let now = Instant(0).plus_ms(1000);
        catch_up.on_append(now, 100);
        catch_up.hold(());
        assert_eq!(catch_up.next(now), Some(()));
    }
}
