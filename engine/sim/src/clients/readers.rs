//! Drives the consumers. Each one reads sequentially, and occasionally seeks to a random offset.
//! Everything it receives must be committed.
//!
//! Every second reader reads only from the node that it believes to be the leader. The others also
//! accept followers and observers, and often move to a random node. They therefore reach nodes that
//! are behind their position, or that have compacted the log differently.

use crate::checkers::{Violation, entries_of};
use crate::clients::slow_reader::SLOW_READER_INDEX;
use crate::clients::workload::{FetchOutcome, Reader};
use crate::world::node::Input;
use crate::world::queue::{MS, Nanos};
use crate::world::service::CONSUMER_CONNECTION_LANE;
use crate::world::setup::node_index_to_id;
use crate::world::{Event, World};
use bytes::Bytes;
use quorate_format::batches;
use quorate_raft::Offset;

/// The request timeout after which a reader tries another node.
const REQUEST_TIMEOUT: Nanos = 800 * MS;
/// The minimum and maximum delay between a reader's requests.
const READ_INTERVAL_RANGE: (Nanos, Nanos) = (20 * MS, 200 * MS);
/// The probability, per mille, that a reader which accepts replicas moves before a request.
const MOVES_PER_MILLE: u64 = 100;

impl World {
    /// Returns whether `reader` asks followers and observers to serve it.
    pub(crate) fn accepts_replicas(&self, reader: usize) -> bool {
        // Other choices depend on the seed's lowest bits, and must not be tied to this one.
        (self.scenario.seed / 3 + reader as u64).is_multiple_of(2)
    }

    pub(crate) fn start_readers(&mut self) {
        for reader in 0..self.scenario.readers {
            let at = self.rng.between(MS, 500 * MS);
            let target_node = self.rng.index(self.scenario.nodes());
            self.readers.push(Reader {
                target_node,
                position: Offset(0),
                request_id: 0,
                sent_at: None,
            });
            self.event_queue.push(at, Event::Reader(reader));
        }
    }

    pub(crate) fn time_out_reader_requests(&mut self) {
        for reader in 0..self.readers.len() {
            let Reader {
                target_node,
                request_id,
                sent_at,
                ..
            } = self.readers[reader];
            if sent_at.is_some_and(|at| self.now >= at + REQUEST_TIMEOUT) {
                let lane = CONSUMER_CONNECTION_LANE;
                let number = request_id;
                self.deliver_input(target_node, Input::HangUp { lane, number });
                self.deliver_fetch_outcome(reader, request_id, FetchOutcome::NotLeader(None));
            }
        }
    }

    pub(crate) fn on_reader_timer(&mut self, reader: usize) {
        if reader != SLOW_READER_INDEX && self.rng.chance(3) {
            self.seek_randomly(reader);
        }
        if self.accepts_replicas(reader) && self.rng.chance(MOVES_PER_MILLE) {
            self.readers[reader].target_node = self.choose_target_node(None);
        }
        self.last_request_id += 1;
        let request_id = self.last_request_id;
        self.readers[reader].request_id = request_id;
        self.readers[reader].sent_at = Some(self.now);
        let Reader {
            target_node,
            position,
            ..
        } = self.readers[reader];
        if self.nodes[target_node].running_state.is_some() {
            let reader = (reader, request_id);
            let from = position;
            self.deliver_input(target_node, Input::Consume { reader, from });
        } else {
            self.deliver_fetch_outcome(reader, request_id, FetchOutcome::NotLeader(None));
        }
    }

    /// Moves a reader to a random committed offset.
    fn seek_randomly(&mut self, reader: usize) {
        let end = self.checkers.committed_log.log().end().0.unsigned_abs();
        let offset = i64::try_from(self.rng.below(end)).unwrap_or(0);
        self.readers[reader].position = Offset(offset);
    }

    /// Returns whether a reader is still waiting for the response to request number `request_id`.
    pub(crate) fn is_reader_awaiting_response(&self, reader: usize, request_id: u64) -> bool {
        self.readers[reader].request_id == request_id && self.readers[reader].sent_at.is_some()
    }

    /// Handles an out-of-range response to a read at `from`. Checks that retention allows the log
    /// to begin at `start`, and moves the reader there.
    pub(crate) fn on_offset_out_of_range(
        &mut self,
        node: usize,
        (reader, request_id): (usize, u64),
        from: Offset,
        start: Offset,
    ) -> Result<(), Violation> {
        let kept = self.checkers.committed_log.log();
        let mut kept = kept
            .from(self.checkers.retention_checker.removable())
            .iter();
        let first_kept = kept.find(|entry| !entry.is_control);
        if from >= start || first_kept.is_some_and(|entry| entry.base < start) {
            let node = node_index_to_id(node);
            return Err(Violation::ReaderThrownOut { node, offset: from });
        }
        if reader == SLOW_READER_INDEX && self.is_reader_awaiting_response(reader, request_id) {
            self.start_slow_reader_scan(start);
        }
        self.deliver_fetch_outcome(reader, request_id, FetchOutcome::Records(start, None));
        Ok(())
    }

    /// Delivers a response to a reader and schedules its next request, unless the request has timed
    /// out.
    pub(crate) fn deliver_fetch_outcome(
        &mut self,
        reader: usize,
        request_id: u64,
        outcome: FetchOutcome,
    ) {
        if !self.is_reader_awaiting_response(reader, request_id) {
            return;
        }
        self.readers[reader].sent_at = None;
        let mut pause = self
            .rng
            .between(READ_INTERVAL_RANGE.0, READ_INTERVAL_RANGE.1);
        match outcome {
            FetchOutcome::Records(end, other) => {
                self.readers[reader].position = end;
                pause = other.unwrap_or(pause);
            }
            FetchOutcome::Nothing => {}
            FetchOutcome::NotLeader(leader) => {
                self.readers[reader].target_node = self.choose_target_node(leader);
            }
        }
        self.event_queue
            .push(self.now + pause, Event::Reader(reader));
    }

    /// Delivers fetched records to a reader, after checking that they are committed and continue
    /// from the requested offset.
    pub(crate) fn deliver_records(
        &mut self,
        node: usize,
        (reader, request_id): (usize, u64),
        from: Offset,
        records: &Bytes,
    ) -> Result<(), Violation> {
        let id = node_index_to_id(node);
        let mut entries = entries_of(records).unwrap_or_default();
        if self.scenario.uses_access_control() {
            self.map_filler_batches_to_committed(&mut entries, records);
        }
        let mut end = from;
        self.checkers
            .key_values
            .follow(self.checkers.committed_log.log());
        for (entry, found) in entries.iter().zip(batches(records)) {
            let whole = self.checkers.committed_log.log().at(entry.base);
            if entry.end > end
                && (entry.base > end || whole != Some(*entry))
                && let Ok((header, range)) = found
                && self.checkers.retention_checker.is_compacted()
            {
                // The batch comes from a snapshot, or is the first one after a snapshot.
                let states = &self.checkers.key_values;
                end = if entry.is_control {
                    states.check_gap(id, end, entry.base)?;
                    entry.end
                } else {
                    states.check_shown(id, end, &header, &records[range])?
                };
                self.on_commit_observed(entry.base, entry.end);
                continue;
            }
            // Retention may have removed control records right after the reader's offset.
            let skipped = self.checkers.committed_log.log().from(end).iter();
            let mut skipped = skipped.take_while(|skipped| skipped.base < entry.base);
            let has_expired = entry.base <= self.checkers.retention_checker.removable();
            let is_next = entry.base <= end || has_expired && skipped.all(|one| one.is_control);
            let continues = is_next && entry.end > end;
            if !continues {
                return Err(Violation::NotContiguous {
                    node: id,
                    end,
                    batch: *entry,
                });
            }
            self.checkers.committed_log.on_shown(id, *entry)?;
            self.on_commit_observed(entry.base, entry.end);
            end = entry.end;
        }
        self.stats.shown += entries.len() as u64;
        let numbers = (from.0.unsigned_abs(), end.0.unsigned_abs());
        self.trace.record_event(
            self.now,
            node,
            "shows records {a} to {b}",
            numbers.0,
            numbers.1,
        );
        let is_slow =
            reader == SLOW_READER_INDEX && self.is_reader_awaiting_response(reader, request_id);
        let pause = is_slow
            .then(|| self.apply_slow_reader_records(from, end, records))
            .flatten();
        self.deliver_fetch_outcome(reader, request_id, FetchOutcome::Records(end, pause));
        Ok(())
    }
}
