//! Batches that got a retriable error on a connection, and no other result since.
//!
//! Such an open batch may be in the log. After a final error, librdkafka and the Java client would
//! send it again with a new epoch, and the log would have it twice.

use super::recent::Recent;
use super::{Numbered, is_before, is_promise, is_retriable};
use crate::client_service::context::LineId;
use quorate_raft::{ErrorCode, Instant};

/// Open batches of one producer on one connection. Clients have at most five in flight.
const OPEN_MAX: usize = 8;

/// Producers retry in order. A refused batch that returns for this long without the open batch
/// before it proves that the open batch has ended, for example at another leader.
const HELD_BACK_MS: u64 = 2_000;

/// A batch that was sent behind an open one arrives within this time, a client's usual timeout.
const BEHIND_MS: u64 = 30_000;

struct Open {
    first_sequence: i32,
    arrived: Instant,
    /// The arrival at which its final error was first held back.
    held_since: Option<Instant>,
}

/// The open batches by connection, producer id and epoch. Followers note them too, because they
/// may lead when the next batch arrives.
#[derive(Default)]
pub(in crate::client_service) struct OpenBatches(Recent<(LineId, i64, i16), Vec<Open>>);

impl OpenBatches {
    /// Whether `batch` was sent behind the first batch of its producer, and that one is open.
    pub(in crate::client_service) fn is_behind_first(
        &mut self,
        now: Instant,
        line: LineId,
        batch: &Numbered,
    ) -> bool {
        let numbers = batch.numbers;
        let key = (line, numbers.producer_id, numbers.producer_epoch);
        let is_first =
            |one: &Open| one.first_sequence == 0 && now.ms_since(one.arrived) < BEHIND_MS;
        let open = self.0.get_mut(&key).filter(|_| numbers.first_sequence != 0);
        open.is_some_and(|open| open.iter().any(is_first))
    }

    /// Notes the result of a batch that `arrived` on a connection. True if `error` is final, and
    /// the batch must get a retriable error instead.
    pub(in crate::client_service) fn holds_back(
        &mut self,
        arrived: Instant,
        line: LineId,
        batch: &Numbered,
        error: ErrorCode,
    ) -> bool {
        let numbers = batch.numbers;
        let key = (line, numbers.producer_id, numbers.producer_epoch);
        let own = numbers.first_sequence;
        let noted = |held_since| Open {
            first_sequence: own,
            arrived,
            held_since,
        };
        let Some(open) = self.0.get_mut(&key) else {
            if is_retriable(error) {
                self.0.insert(key, vec![noted(None)]);
            }
            return false;
        };
        let place = open.iter().position(|one| one.first_sequence == own);
        let held_since = place.and_then(|place| open.remove(place).held_since);
        for later in open.iter_mut() {
            if is_before(own, later.first_sequence) {
                later.held_since = None;
            }
        }
        if held_since.is_some_and(|since| arrived.ms_since(since) >= HELD_BACK_MS) {
            open.retain(|one| !is_before(one.first_sequence, own));
        }
        let is_final = !is_promise(error) && !is_retriable(error);
        let is_held = is_final && open.iter().any(|one| is_before(one.first_sequence, own));
        if is_held || is_retriable(error) {
            if open.len() == OPEN_MAX {
                open.remove(0);
            }
            open.push(noted(is_held.then(|| held_since.unwrap_or(arrived))));
        } else if open.is_empty() {
            self.0.remove(&key);
        }
        is_held
    }
}
