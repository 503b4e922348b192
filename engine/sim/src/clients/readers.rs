//! Lets consumers act: each reads on from where it was, from whom it believes to lead, and goes
//! back to a random place now and then. What it is shown must be committed.

use crate::checkers::{Violation, entries_of};
use crate::clients::slow_reader::SLOW_READER;
use crate::clients::workload::{Reader, ReaderTold};
use crate::world::node::Input;
use crate::world::queue::{MS, Nanos};
use crate::world::service::CONSUMERS;
use crate::world::setup::id_of;
use crate::world::{Event, World};
use bytes::Bytes;
use quorate_format::batches;
use quorate_raft::Offset;

/// A reader that hears nothing for so long asks somebody else.
const PATIENCE: Nanos = 800 * MS;
/// Between two questions of a reader.
const READ_PAUSE: (Nanos, Nanos) = (20 * MS, 200 * MS);

impl World {
    pub(crate) fn begin_readers(&mut self) {
        for reader in 0..self.scenario.readers {
            let at = self.rng.between(MS, 500 * MS);
            let target = self.rng.index(self.scenario.nodes());
            self.readers.push(Reader {
                target,
                position: Offset(0),
                question: 0,
                asked_at: None,
            });
            self.queue.push(at, Event::Reader(reader));
        }
    }

    pub(crate) fn sweep_readers(&mut self) {
        for reader in 0..self.readers.len() {
            let Reader {
                target,
                question,
                asked_at,
                ..
            } = self.readers[reader];
            if asked_at.is_some_and(|at| self.now >= at + PATIENCE) {
                let (lane, number) = (CONSUMERS, question);
                self.give(target, Input::HangUp { lane, number });
                self.tell_reader(reader, question, ReaderTold::NotLeader(None));
            }
        }
    }

    pub(crate) fn on_reader_timer(&mut self, reader: usize) {
        if reader != SLOW_READER && self.rng.chance(3) {
            self.jump(reader);
        }
        self.questions += 1;
        let question = self.questions;
        self.readers[reader].question = question;
        self.readers[reader].asked_at = Some(self.now);
        let Reader {
            target, position, ..
        } = self.readers[reader];
        if self.nodes[target].running.is_some() {
            let (reader, from) = ((reader, question), position);
            self.give(target, Input::Consume { reader, from });
        } else {
            self.tell_reader(reader, question, ReaderTold::NotLeader(None));
        }
    }

    /// Lets a reader go on at a random committed offset.
    fn jump(&mut self, reader: usize) {
        let end = self.checkers.committed.log().end().0.unsigned_abs();
        let offset = i64::try_from(self.rng.below(end)).unwrap_or(0);
        self.readers[reader].position = Offset(offset);
    }

    /// Whether a reader still waits for the response to this question.
    pub(crate) fn is_waiting(&self, reader: usize, question: u64) -> bool {
        self.readers[reader].question == question && self.readers[reader].asked_at.is_some()
    }

    /// A node says that its log begins at `start`, behind the offset `from` of a reader. The reader
    /// begins again there.
    pub(crate) fn throw_out(
        &mut self,
        node: usize,
        (reader, question): (usize, u64),
        from: Offset,
        start: Offset,
    ) -> Result<(), Violation> {
        let kept = self.checkers.committed.log();
        let mut kept = kept.from(self.checkers.kept.removable()).iter();
        let first_kept = kept.find(|entry| !entry.is_control);
        if from >= start || first_kept.is_some_and(|entry| entry.base < start) {
            let node = id_of(node);
            return Err(Violation::ReaderThrownOut { node, offset: from });
        }
        if reader == SLOW_READER && self.is_waiting(reader, question) {
            self.begin_pass(start);
        }
        self.tell_reader(reader, question, ReaderTold::Records(start, None));
        Ok(())
    }

    /// A reader gets a response, unless it has given up waiting.
    pub(crate) fn tell_reader(&mut self, reader: usize, question: u64, told: ReaderTold) {
        if !self.is_waiting(reader, question) {
            return;
        }
        self.readers[reader].asked_at = None;
        let mut pause = self.rng.between(READ_PAUSE.0, READ_PAUSE.1);
        match told {
            ReaderTold::Records(end, other) => {
                self.readers[reader].position = end;
                pause = other.unwrap_or(pause);
            }
            ReaderTold::Nothing => {}
            ReaderTold::NotLeader(leader) => {
                self.readers[reader].target = self.next_target(leader);
            }
        }
        self.queue.push(self.now + pause, Event::Reader(reader));
    }

    /// Shows records to a reader: they must be committed, and begin where it asked.
    pub(crate) fn show(
        &mut self,
        node: usize,
        (reader, question): (usize, u64),
        from: Offset,
        records: &Bytes,
    ) -> Result<(), Violation> {
        let id = id_of(node);
        let mut entries = entries_of(records).unwrap_or_default();
        if self.scenario.has_rules() {
            self.see_through_fillers(&mut entries, records);
        }
        let mut end = from;
        self.checkers.states.follow(self.checkers.committed.log());
        for (entry, found) in entries.iter().zip(batches(records)) {
            let whole = self.checkers.committed.log().at(entry.base);
            if entry.end > end
                && (entry.base > end || whole != Some(*entry))
                && let Ok((header, range)) = found
                && self.checkers.kept.is_compacted()
            {
                // Out of a snapshot, or the first behind one.
                let states = &self.checkers.states;
                end = match entry.is_control {
                    true => {
                        states.check_gap(id, end, entry.base)?;
                        entry.end
                    }
                    false => states.check_shown(id, end, &header, &records[range])?,
                };
                self.on_known(entry.base, entry.end);
                continue;
            }
            // Retention may have removed control records right after the reader's offset.
            let skipped = self.checkers.committed.log().from(end).iter();
            let mut skipped = skipped.take_while(|skipped| skipped.base < entry.base);
            let has_expired = entry.base <= self.checkers.kept.removable();
            let is_next = entry.base <= end || has_expired && skipped.all(|one| one.is_control);
            let continues = is_next && entry.end > end;
            if !continues {
                return Err(Violation::NotContiguous {
                    node: id,
                    end,
                    batch: *entry,
                });
            }
            self.checkers.committed.on_shown(id, *entry)?;
            self.on_known(entry.base, entry.end);
            end = entry.end;
        }
        self.stats.shown += entries.len() as u64;
        let numbers = (from.0.unsigned_abs(), end.0.unsigned_abs());
        self.trace.note(
            self.now,
            node,
            "shows records {a} to {b}",
            numbers.0,
            numbers.1,
        );
        let is_slow = reader == SLOW_READER && self.is_waiting(reader, question);
        let pause = is_slow.then(|| self.apply(from, end, records)).flatten();
        self.tell_reader(reader, question, ReaderTold::Records(end, pause));
        Ok(())
    }
}
