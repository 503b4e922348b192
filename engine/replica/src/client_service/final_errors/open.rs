//! Tracks open (unresolved) batches, whose latest result on a connection was a retriable error.
//!
//! An open batch may already be in the log. If a later batch got a final error, librdkafka and the
//! Java client would resend the open batch with a new epoch, and it would be stored twice.

use super::recent::RecentEntriesMap;
use super::{BatchIdentity, is_earlier_sequence, is_retriable, is_success_for_producer};
use crate::client_service::context::ConnectionKey;
use quorate_raft::{ErrorCode, Instant};

/// Maximum unresolved batches tracked per producer and connection. Clients have at most five in
/// flight.
const UNRESOLVED_BATCHES_MAX: usize = 8;

/// How long a non-retriable error is withheld while an earlier batch is unresolved.
///
/// Producers retry in order. If only the later batch is resent for this long, the earlier one must
/// have been resolved, for example by another leader.
const ERROR_WITHHOLD_TIMEOUT_MS: u64 = 2_000;

/// Maximum expected delay between two pipelined batches, equal to the usual client timeout.
const PIPELINED_BATCH_GAP_MAX_MS: u64 = 30_000;

struct UnresolvedBatch {
    first_sequence: i32,
    arrived_at: Instant,
    /// When a non-retriable error for this batch was first withheld.
    error_withheld_since: Option<Instant>,
}

/// Batches awaiting a retry, by connection, producer id and epoch. Followers track them too,
/// because they may be the leader when the next batch arrives.
#[derive(Default)]
pub(in crate::client_service) struct UnresolvedBatches(
    RecentEntriesMap<(ConnectionKey, i64, i16), Vec<UnresolvedBatch>>,
);

impl UnresolvedBatches {
    /// Returns whether `batch` was pipelined behind its producer's first batch, which still awaits
    /// a retry.
    pub(in crate::client_service) fn follows_unresolved_first_batch(
        &mut self,
        now: Instant,
        connection: ConnectionKey,
        batch: &BatchIdentity,
    ) -> bool {
        let numbers = batch.producer_sequences;
        let key = (connection, numbers.producer_id, numbers.producer_epoch);
        let is_first = |one: &UnresolvedBatch| {
            one.first_sequence == 0 && now.ms_since(one.arrived_at) < PIPELINED_BATCH_GAP_MAX_MS
        };
        let open = self.0.get_mut(&key).filter(|_| numbers.first_sequence != 0);
        open.is_some_and(|open| open.iter().any(is_first))
    }

    /// Records a batch's result. Returns `true` if `error` must be replaced by a retriable error
    /// because an earlier batch is unresolved.
    pub(in crate::client_service) fn must_withhold_error(
        &mut self,
        arrived_at: Instant,
        connection: ConnectionKey,
        batch: &BatchIdentity,
        error: ErrorCode,
    ) -> bool {
        let numbers = batch.producer_sequences;
        let key = (connection, numbers.producer_id, numbers.producer_epoch);
        let own = numbers.first_sequence;
        let noted = |error_withheld_since| UnresolvedBatch {
            first_sequence: own,
            arrived_at,
            error_withheld_since,
        };
        let Some(open) = self.0.get_mut(&key) else {
            if is_retriable(error) {
                self.0.insert(key, vec![noted(None)]);
            }
            return false;
        };
        let place = open.iter().position(|one| one.first_sequence == own);
        let held_since = place.and_then(|place| open.remove(place).error_withheld_since);
        for later in open.iter_mut() {
            if is_earlier_sequence(own, later.first_sequence) {
                later.error_withheld_since = None;
            }
        }
        if held_since.is_some_and(|since| arrived_at.ms_since(since) >= ERROR_WITHHOLD_TIMEOUT_MS) {
            open.retain(|one| !is_earlier_sequence(one.first_sequence, own));
        }
        let is_final = !is_success_for_producer(error) && !is_retriable(error);
        let is_held = is_final
            && open
                .iter()
                .any(|one| is_earlier_sequence(one.first_sequence, own));
        if is_held || is_retriable(error) {
            if open.len() == UNRESOLVED_BATCHES_MAX {
                open.remove(0);
            }
            open.push(noted(is_held.then(|| held_since.unwrap_or(arrived_at))));
        } else if open.is_empty() {
            self.0.remove(&key);
        }
        is_held
    }
}
