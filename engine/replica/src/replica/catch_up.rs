//! Rate-limits the disk reads that serve lagging replicas.
//!
//! On an idle quorum, a replica catches up as fast as it can. While clients are appending, catch-up
//! is throttled, because its reads, writes and flushes would delay commits, each of which waits for
//! one small write. The allowed rate is always higher than the append rate, so the limit never
//! keeps a replica from catching up. All replicas share that rate, so voters go before observers.
//! `catch_up_pace.rs` lowers the rate while commits are late, and also covers records in memory.
//!
//! With [`Pacer::RATE_FROM_DISK_SPEED`], a local disk leaves the pace to the disk budget. A network
//! volume keeps the default rate, because the budget alone let the p99 of its commits rise by a
//! quarter. One fast flush identifies a local disk, because load can only make flushes slower.

use super::catch_up_pace::CatchUpPace;
use super::{ReadId, Replica};
use crate::work::Work;
use quorate_raft::{Instant, Pacer, Request, RequestToken};
use quorate_storage::{ReadPlan, ReadRequester, SnapshotRead};
use std::collections::VecDeque;

/// The read size that is always allowed while throttled. It is small because the replica flushes
/// each response in one go, which delays commits.
const THROTTLED_READ_BYTES: usize = 128 * 1024;

/// Extra catch-up bytes allowed per byte that clients append, on top of the base rate.
const CREDIT_PER_APPENDED_BYTE: u64 = 2;

/// A write and fsync within this time is too fast for a network volume with limited bandwidth.
const LOCAL_DISK_FLUSH_THRESHOLD_NS: u64 = 500_000;

/// The number of slower flushes in a row after which the disk no longer counts as local.
const CONSECUTIVE_SLOW_FLUSHES_MAX: u32 = 100_000;

/// The base rate on a local disk, where the disk budget is the effective limit.
const LOCAL_DISK_BYTES_PER_S: u64 = 1 << 30;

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
pub(crate) struct CatchUpThrottle<R = (ReadId, DiskRead)> {
    rate_limiter: Pacer,
    pub(super) pace: CatchUpPace,
    throttled_reads: VecDeque<R>,
    /// The queued reads that go before `throttled_reads`.
    voter_reads: VecDeque<R>,
    /// The number of flushes since the last fast one, if the base rate follows the disk.
    consecutive_slow_flushes: Option<u32>,
}

impl<R> CatchUpThrottle<R> {
    pub(crate) fn new(bytes_per_s: u64) -> Self {
        Self {
            rate_limiter: Pacer::new(bytes_per_s, CREDIT_PER_APPENDED_BYTE),
            pace: CatchUpPace::new(match bytes_per_s {
                Pacer::RATE_FROM_DISK_SPEED => Pacer::DEFAULT_BYTES_PER_S,
                configured => configured,
            }),
            throttled_reads: VecDeque::new(),
            voter_reads: VecDeque::new(),
            consecutive_slow_flushes: (bytes_per_s == Pacer::RATE_FROM_DISK_SPEED)
                .then_some(u32::MAX),
        }
    }

    fn record_flush_duration(&mut self, nanos: u64) {
        if let Some(slow) = &mut self.consecutive_slow_flushes {
            *slow = if nanos < LOCAL_DISK_FLUSH_THRESHOLD_NS {
                0
            } else {
                slow.saturating_add(1)
            };
            let bytes_per_s = if *slow < CONSECUTIVE_SLOW_FLUSHES_MAX {
                LOCAL_DISK_BYTES_PER_S
            } else {
                Pacer::DEFAULT_BYTES_PER_S
            };
            self.rate_limiter.set_rate(bytes_per_s);
            self.pace.set_rate_max(bytes_per_s);
        }
    }

    /// Records that clients have appended `bytes` bytes.
    pub(super) fn on_append(&mut self, now: Instant, bytes: usize) {
        self.rate_limiter.on_append(now, bytes as u64);
    }

    /// Caps the requested read size at what the rate limit currently allows.
    pub(super) fn allowed_read_bytes(&mut self, now: Instant, bytes_max: usize) -> usize {
        let budget = self.rate_limiter.budget(now).unwrap_or(usize::MAX);
        let bytes_max = bytes_max.min(budget.max(THROTTLED_READ_BYTES));
        if self.pace.is_lowered() {
            self.pace.response_bytes_max(now, bytes_max)
        } else {
            bytes_max
        }
    }

    /// Charges the bytes actually sent to the rate limit. A single batch can exceed the requested
    /// size.
    pub(super) fn on_bytes_sent(&mut self, bytes: usize) {
        self.rate_limiter.spend(bytes as u64);
    }

    /// Queues a read until the rate limit allows it.
    fn enqueue_read(&mut self, read: R) {
        self.throttled_reads.push_back(read);
    }

    fn enqueue_voter_read(&mut self, read: R) {
        self.voter_reads.push_back(read);
    }

    /// Drops the queued reads for which `is_wanted` returns `false`.
    pub(super) fn retain(&mut self, mut is_wanted: impl FnMut(&R) -> bool) {
        self.voter_reads.retain(&mut is_wanted);
        self.throttled_reads.retain(is_wanted);
    }

    /// Returns the next queued read if the rate limit allows it.
    fn next_allowed_read(&mut self, now: Instant) -> Option<R> {
        if self.next_deadline()? > now {
            return None;
        }
        self.rate_limiter.refill_budget(now);
        let of_voter = self.voter_reads.pop_front();
        of_voter.or_else(|| self.throttled_reads.pop_front())
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let is_waiting = !self.throttled_reads.is_empty() || !self.voter_reads.is_empty();
        is_waiting.then(|| self.rate_limiter.next_step_at())
    }
}

impl Replica {
    /// Reports how long the write and the fsync of a group took.
    #[inline]
    pub fn record_flush_duration(&mut self, nanos: u64) {
        self.catch_up.record_flush_duration(nanos);
        self.raft.record_flush_duration(nanos);
    }

    /// Lets the disk read for `request` go before those of observers, if a voter has sent it. A
    /// voter that has lost its disk counts too, because the quorum is waiting for it.
    #[inline(never)]
    pub(super) fn prefer_request_if_from_voter(&mut self, token: RequestToken, request: &Request) {
        let id = match request {
            Request::Fetch(fetch) => fetch.replica.id,
            Request::FetchSnapshot(fetch) => fetch.replica.id,
            _ => return,
        };
        if self.raft.voters().get(id).is_some() {
            self.disk_reads.note_voter_request(token);
        }
    }

    /// Starts a read for a lagging replica, or queues it if the rate limit is exceeded.
    pub(super) fn start_throttled_read(
        &mut self,
        now: Instant,
        token: RequestToken,
        id: ReadId,
        read: DiskRead,
    ) {
        if self.disk_reads.is_voter_request(token) {
            self.catch_up.enqueue_voter_read((id, read));
        } else {
            self.catch_up.enqueue_read((id, read));
        }
        self.start_queued_reads(now);
    }

    /// Starts as many queued reads as the rate limit allows.
    pub(super) fn start_queued_reads(&mut self, now: Instant) {
        while let Some((id, read)) = self.catch_up.next_allowed_read(now) {
            self.emit_work(match read {
                DiskRead::Log(plan) => Work::Read(id, plan.with_requester(ReadRequester::Replica)),
                DiskRead::Snapshot(read) => {
                    Work::ReadSnapshot(id, read.with_requester(ReadRequester::Replica))
                }
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES_PER_S: u64 = Pacer::DEFAULT_BYTES_PER_S;

    const MIB: usize = 1 << 20;

    /// Returns how many bytes a continuously fetching replica receives in one second, while clients
    /// append `appended` bytes per millisecond.
    fn sent_in_a_second(appended: usize) -> usize {
        sent_by(CatchUpThrottle::new(BYTES_PER_S), appended)
    }

    fn sent_by(mut catch_up: CatchUpThrottle<()>, appended: usize) -> usize {
        let mut sent = 0;
        catch_up.enqueue_read(());
        for ms in 0..1000 {
            let now = Instant(0).plus_ms(ms);
            if appended > 0 {
                catch_up.on_append(now, appended);
            }
            while let Some(()) = catch_up.next_allowed_read(now) {
                let bytes = catch_up.allowed_read_bytes(now, MIB);
                catch_up.on_bytes_sent(bytes);
                sent += bytes;
                catch_up.enqueue_read(());
                if appended == 0 {
                    break;
                }
            }
        }
        sent
    }

    #[test]
    fn lagging_replica_is_throttled_under_client_load_and_still_catches_up() {
        let beside_few = sent_in_a_second(100) / MIB;
        assert!((31..=34).contains(&beside_few), "{beside_few} MiB");
        let beside_many = sent_in_a_second(100_000) / MIB;
        assert!((200..=240).contains(&beside_many), "{beside_many} MiB");
        assert_eq!(sent_in_a_second(0) / MIB, 1000, "as much as it asks for");
    }

    #[test]
    fn reads_of_voters_go_before_those_of_observers_in_their_order_of_arrival() {
        let mut catch_up = CatchUpThrottle::new(BYTES_PER_S);
        catch_up.enqueue_read(100);
        catch_up.enqueue_voter_read(2);
        catch_up.enqueue_voter_read(3);
        let started = std::iter::from_fn(|| catch_up.next_allowed_read(Instant(0).plus_ms(1_000)));
        assert_eq!(Vec::from_iter(started), [2, 3, 100]);
    }

    #[test]
    fn adaptive_catch_up_rate_rises_only_on_a_fast_disk() {
        let mib_per_s = |rate, flushes_us: [u64; 2]| {
            let mut catch_up = CatchUpThrottle::new(rate);
            for micros in flushes_us {
                catch_up.record_flush_duration(micros * 1000);
            }
            sent_by(catch_up, 100) / MIB
        };
        assert!(mib_per_s(Pacer::RATE_FROM_DISK_SPEED, [100, 9000]) > 900);
        assert_eq!(mib_per_s(Pacer::RATE_FROM_DISK_SPEED, [800, 9000]), 32);
        assert_eq!(mib_per_s(BYTES_PER_S, [100, 100]), 32);
    }

    #[test]
    fn high_latency_replica_gets_the_full_catch_up_rate() {
        let mut catch_up = CatchUpThrottle::<()>::new(BYTES_PER_S);
        let mut sent = 0;
        for ms in 0..1000 {
            let now = Instant(0).plus_ms(ms);
            catch_up.on_append(now, 100);
            // It asks again after a round trip of 30 ms.
            if ms % 30 == 0 {
                let bytes = catch_up.allowed_read_bytes(now, MIB);
                catch_up.on_bytes_sent(bytes);
                sent += bytes;
            }
        }
        assert!((28..=33).contains(&(sent / MIB)), "{sent} bytes");
    }

    #[test]
    fn bytes_sent_before_clients_were_active_do_not_count_against_the_rate_limit() {
        let mut catch_up = CatchUpThrottle::new(BYTES_PER_S);
        catch_up.on_bytes_sent(1000 * MIB);
        let now = Instant(0).plus_ms(1000);
        catch_up.on_append(now, 100);
        catch_up.enqueue_read(());
        assert_eq!(catch_up.next_allowed_read(now), Some(()));
    }
}
