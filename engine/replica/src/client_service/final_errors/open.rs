//! Tracks open (unresolved) batches, whose latest result on a connection was a retriable error.
//!
//! An open batch may already be in the log. If a later batch got a final error, librdkafka and the
//! Java client would resend the open batch with a new epoch, and it would be stored twice.

use super::recent::Recent;
use super::{BatchIdentity, is_acknowledgement, is_before, is_retriable};
use crate::client_service::context::ConnectionKey;
use quorate_raft::{ErrorCode, Instant};

/// Maximum unresolved batches tracked per producer and connection. Clients have at most five in
/// flight.
const OPEN_MAX: usize = 8;

/// How long a non-retriable error is withheld while an earlier batch is unresolved.
///
/// Producers retry in order. If only the later batch is resent for this long, the earlier one must
/// have been resolved, for example by another leader.
const WITHHOLD_ERROR_MS: u64 = 2_000;

/// Maximum expected delay between two pipelined batches, equal to the usual client timeout.
const PIPELINED_DELAY_MAX_MS: u64 = 30_000;

struct Open {
    first_sequence: i32,
    arrived: Instant,
    /// When a non-retriable error for this batch was first withheld.
    held_since: Option<Instant>,
}

/// Batches awaiting a retry, by connection, producer id and epoch. Followers track them too,
/// because they may be the leader when the next batch arrives.
#[derive(Default)]
pub(in crate::client_service) struct OpenBatches(Recent<(ConnectionKey, i64, i16), Vec<Open>>);

impl OpenBatches {
    /// Returns whether `batch` was pipelined behind its producer's first batch, which still awaits
    /// a retry.
    pub(in crate::client_service) fn is_behind_first(
        &mut self,
        now: Instant,
        connection: ConnectionKey,
        batch: &BatchIdentity,
    ) -> bool {
        let numbers = batch.numbers;
        let key = (connection, numbers.producer_id, numbers.producer_epoch);
        let is_first = |one: &Open| {
            one.first_sequence == 0 && now.ms_since(one.arrived) < PIPELINED_DELAY_MAX_MS
        };
        let open = self.0.get_mut(&key).filter(|_| numbers.first_sequence != 0);
        open.is_some_and(|open| open.iter().any(is_first))
    }

    /// Records a batch's result. Returns `true` if `error` must be replaced by a retriable error
    /// because an earlier batch is unresolved.
    pub(in crate::client_service) fn must_withhold_error(
        &mut self,
        arrived: Instant,
        connection: ConnectionKey,
        batch: &BatchIdentity,
        error: ErrorCode,
    ) -> bool {
        let numbers = batch.numbers;
        let key = (connection, numbers.producer_id, numbers.producer_epoch);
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
        if held_since.is_some_and(|since| arrived.ms_since(since) >= WITHHOLD_ERROR_MS) {
            open.retain(|one| !is_before(one.first_sequence, own));
        }
        let is_final = !is_acknowledgement(error) && !is_retriable(error);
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
