//! A replica that was away gets what it missed from the disk, as fast as it can take it. While
//! clients append this gives way to them: its reads, its writes and its flushes would hold up
//! commits, which wait for one small write each.
//!
//! It still is faster than the log grows, so it comes to an end under any load.

use super::{ReadId, Replica};
use crate::work::Work;
use quorate_raft::{Instant, Pacer};
use quorate_storage::{ReadPlan, Reader, SnapshotRead};
use std::collections::VecDeque;

/// What goes out at once beside them: the replica flushes as much at once, and commits wait for it.
const BYTES_AT_ONCE: usize = 128 * 1024;

/// A replica catches up by so many times the bytes that clients append, besides its rate.
const TIMES_APPENDED: u64 = 2;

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
    pacer: Pacer,
    held: VecDeque<R>,
}

impl<R> CatchUp<R> {
    pub(crate) fn new(bytes_per_s: u64) -> Self {
        Self {
            pacer: Pacer::new(bytes_per_s, TIMES_APPENDED),
            held: VecDeque::new(),
        }
    }

    pub(crate) fn set_rate(&mut self, bytes_per_s: u64) {
        self.pacer = Pacer::new(bytes_per_s, TIMES_APPENDED);
    }

    /// Clients append so many bytes.
    pub(super) fn on_append(&mut self, now: Instant, bytes: usize) {
        self.pacer.on_append(now, bytes as u64);
    }

    /// How much a read should be for, of the `bytes_max` that are asked for.
    pub(super) fn bytes_max(&mut self, now: Instant, bytes_max: usize) -> usize {
        let budget = self.pacer.budget(now).unwrap_or(usize::MAX);
        bytes_max.min(budget.max(BYTES_AT_ONCE))
    }

    /// A replica was given so many. A single batch may be more than was asked for.
    pub(super) fn on_sent(&mut self, bytes: usize) {
        self.pacer.spend(bytes as u64);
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
        self.pacer.on_step(now);
        self.held.pop_front()
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        (!self.held.is_empty()).then(|| self.pacer.due())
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
