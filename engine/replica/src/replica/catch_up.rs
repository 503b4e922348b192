//! A replica that was away gets what it missed from the disk, as fast as it can take it. While
//! clients append this gives way to them: its reads, its writes and its flushes would hold up
//! commits, which wait for one small write each.
//!
//! It still is faster than the log grows, so it comes to an end under any load.

use super::{ReadId, Replica};
use crate::work::Work;
use quorate_raft::Instant;
use quorate_storage::{ReadPlan, SnapshotRead};
use std::collections::VecDeque;

/// Clients are at it if one appended so short a time ago.
const BUSY_MS: u64 = 50;

/// What goes out at once beside them: the replica flushes as much at once, and commits wait for it.
const BYTES_AT_ONCE: usize = 128 * 1024;

/// What may go out at most after a pause. A distant replica asks again only after a round trip, and
/// gets in one piece what that time has earned.
const BURST_BYTES: i64 = 1024 * 1024;

/// What a replica gets from the disk.
#[derive(Debug)]
pub(crate) enum DiskRead {
    /// Records of the log.
    Log(ReadPlan),
    /// A piece of a snapshot.
    Snapshot(SnapshotRead),
}

/// When which read may begin.
#[derive(Debug)]
pub(crate) struct CatchUp<R = (ReadId, DiskRead)> {
    pub(crate) bytes_per_s: u64,
    busy_until: Instant,
    /// Bytes that may go out beside clients' appends; below 0 if the last were more.
    budget: i64,
    /// When that was.
    at: Instant,
    held: VecDeque<R>,
}

impl<R> CatchUp<R> {
    pub(super) fn new(bytes_per_s: u64) -> Self {
        Self {
            bytes_per_s: bytes_per_s.max(1),
            busy_until: Instant(0),
            budget: 0,
            at: Instant(0),
            held: VecDeque::new(),
        }
    }

    /// Clients append so many bytes.
    pub(super) fn on_append(&mut self, now: Instant, bytes: usize) {
        if now >= self.busy_until {
            // What went out before was in nobody's way.
            (self.budget, self.at) = (0, now);
        }
        self.busy_until = now.plus_ms(BUSY_MS);
        self.earn(2 * bytes as i64);
    }

    fn earn(&mut self, bytes: i64) {
        self.budget = self.budget.saturating_add(bytes).min(BURST_BYTES);
    }

    /// Adds what the time brought. Only when a read waits: appends are many.
    fn earn_by_time(&mut self, now: Instant) {
        let nanos = u128::from(now.0.saturating_sub(self.at.0));
        let bytes = nanos * u128::from(self.bytes_per_s) / 1_000_000_000;
        self.earn(i64::try_from(bytes).unwrap_or(BURST_BYTES));
        self.at = now;
    }

    /// How much a read should be for, of the `bytes_max` that are asked for.
    pub(super) fn bytes_max(&mut self, now: Instant, bytes_max: usize) -> usize {
        if now >= self.busy_until {
            return bytes_max;
        }
        self.earn_by_time(now);
        let earned = usize::try_from(self.budget).unwrap_or(0);
        bytes_max.min(earned.max(BYTES_AT_ONCE))
    }

    /// A replica was given so many. A single batch may be more than was asked for.
    pub(super) fn on_sent(&mut self, bytes: usize) {
        self.budget -= bytes as i64;
    }

    /// Takes a read in, until it is its turn.
    fn hold(&mut self, read: R) {
        self.held.push_back(read);
    }

    /// Forgets reads that nobody waits for any more.
    pub(super) fn retain(&mut self, is_wanted: impl FnMut(&R) -> bool) {
        self.held.retain(is_wanted);
    }

    /// The next read, if it is its turn.
    fn next(&mut self, now: Instant) -> Option<R> {
        if self.next_deadline()? > now {
            return None;
        }
        self.earn_by_time(now);
        self.held.pop_front()
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        if self.held.is_empty() {
            return None;
        }
        let owed = u128::from(self.budget.min(0).unsigned_abs());
        let nanos = owed * 1_000_000_000 / u128::from(self.bytes_per_s);
        let paid_at = Instant(self.at.0.saturating_add(nanos as u64));
        Some(paid_at.min(self.busy_until))
    }
}

impl Replica {
    /// Begins the read for a replica, or holds it until it is its turn.
    pub(super) fn read_in_turn(&mut self, now: Instant, id: ReadId, read: DiskRead) {
        self.catch_up.hold((id, read));
        self.begin_held_reads(now);
    }

    /// Begins the reads whose turn it is.
    pub(super) fn begin_held_reads(&mut self, now: Instant) {
        while let Some((id, read)) = self.catch_up.next(now) {
            self.emit(match read {
                DiskRead::Log(plan) => Work::Read(id, plan),
                DiskRead::Snapshot(read) => Work::ReadSnapshot(id, read),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES_PER_S: u64 = 32 << 20;

    const MIB: usize = 1 << 20;

    /// Bytes that a replica gets in a second that asks again at once, while `appended` bytes are
    /// appended each millisecond.
    fn sent_in_a_second(appended: usize) -> usize {
        let mut catch_up = CatchUp::new(BYTES_PER_S);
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
    fn a_replica_gives_way_to_clients_and_still_catches_up() {
        let beside_few = sent_in_a_second(100) / MIB;
        assert!((31..=34).contains(&beside_few), "{beside_few} MiB");
        let beside_many = sent_in_a_second(100_000) / MIB;
        assert!((200..=240).contains(&beside_many), "{beside_many} MiB");
        assert_eq!(sent_in_a_second(0) / MIB, 1000, "as much as it asks for");
    }

    #[test]
    fn a_distant_replica_gets_as_much() {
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
    fn what_a_replica_got_before_clients_came_is_not_held_against_it() {
        let mut catch_up = CatchUp::new(BYTES_PER_S);
        catch_up.on_sent(1000 * MIB);
        let now = Instant(0).plus_ms(1000);
        catch_up.on_append(now, 100);
        catch_up.hold(());
        assert_eq!(catch_up.next(now), Some(()));
    }
}
