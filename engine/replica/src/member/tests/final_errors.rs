//! Tests the handling of non-retriable errors for idempotent producers.

use super::*;

const OK: ErrorCode = ErrorCode::NONE;
const RETRIABLE: ErrorCode = ErrorCode::NOT_ENOUGH_REPLICAS;
const TIMED_OUT: ErrorCode = ErrorCode::REQUEST_TIMED_OUT;
const INVALID: ErrorCode = ErrorCode::INVALID_RECORD;
const FULL: ErrorCode = ErrorCode::POLICY_VIOLATION;
const OUT_OF_ORDER: ErrorCode = ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;
const TIMEOUT_MS: i32 = 500;

fn batch(epoch: i16, sequence: i32, value: &[u8]) -> Vec<u8> {
    let mut builder = BatchBuilder::produced().idempotent(7, epoch, sequence);
    builder.push(NewRecord::value(1_000, value));
    builder.build()
}

fn good(sequence: i32) -> Vec<u8> {
    batch(0, sequence, b"good")
}

/// Builds a batch that is invalid because its base offset is not zero.
fn invalid(sequence: i32) -> Vec<u8> {
    let mut batch = batch(0, sequence, b"invalid");
    batch[7] = 1;
    batch
}

impl Harness {
    /// Sends batches on one connection, commits them, and returns all errors since the last call.
    fn produce_and_commit<const N: usize>(
        &mut self,
        connection: u64,
        batches: [Vec<u8>; N],
    ) -> Vec<ErrorCode> {
        self.pipeline(connection, batches);
        if self.flushed < self.appended {
            self.flush();
        }
        std::mem::take(&mut self.results)
    }

    fn pipeline<const N: usize>(&mut self, connection: u64, batches: [Vec<u8>; N]) {
        for batch in batches {
            self.send(connection, TIMEOUT_MS, batch);
        }
    }

    fn set_full(&mut self, is_full: bool) {
        self.member.replica.log_bytes_max = is_full.then_some(0);
    }

    /// Creates a leader on which the producer's first batch was committed after its request timed
    /// out.
    fn with_open_batch() -> Self {
        let mut harness = Self::leader(1);
        harness.pipeline(1, [good(0)]);
        harness.advance_time(1_000);
        assert_eq!(harness.produce_and_commit(1, []), [TIMED_OUT]);
        harness
    }
}

#[test]
fn retry_of_a_rejected_batch_gets_the_same_error_even_after_the_cause_is_fixed() {
    let mut harness = Harness::leader(1);
    let end = harness.appended;
    harness.set_full(true);
    assert_eq!(harness.produce_and_commit(1, [good(0)]), [FULL]);
    harness.set_full(false);
    assert_eq!(harness.produce_and_commit(1, [good(0)]), [FULL]);
    harness.advance_time(60_000);
    assert_eq!(
        harness.produce_and_commit(2, [good(0)]),
        [FULL],
        "a delayed copy"
    );
    assert_eq!(harness.appended, end);
    assert_eq!(
        harness.produce_and_commit(2, [good(0)]),
        [OK],
        "the application's retry"
    );
}

#[test]
fn refused_sequence_number_with_different_content_is_a_new_batch() {
    let mut harness = Harness::leader(1);
    assert_eq!(
        harness.produce_and_commit(1, [invalid(0), good(1)]),
        [INVALID, RETRIABLE]
    );
    assert_eq!(harness.produce_and_commit(1, [good(0), good(1)]), [OK, OK]);
    assert_eq!(harness.produce_and_commit(1, [good(3)]), [OUT_OF_ORDER]);
}

#[test]
fn batch_after_a_refusal_is_accepted_when_resent_on_the_same_connection() {
    let mut harness = Harness::leader(1);
    assert_eq!(harness.produce_and_commit(1, [good(0)]), [OK]);
    let end = harness.appended;
    for _ in 0..2 {
        let results = harness.produce_and_commit(1, [invalid(1), good(2), good(3), good(3)]);
        assert_eq!(results, [INVALID, RETRIABLE, RETRIABLE, RETRIABLE]);
    }
    assert_eq!(harness.produce_and_commit(2, [good(2)]), [RETRIABLE]);
    assert_eq!(harness.appended, end);
    assert_eq!(
        harness.produce_and_commit(2, [good(2), good(3), good(2)]),
        [OK; 3]
    );
    assert_eq!(harness.produce_and_commit(1, [invalid(1)]), [INVALID]);
    assert_eq!(harness.appended, Offset(end.0 + 2));
}

#[test]
fn producer_continues_past_rejected_batches_whose_retries_stay_rejected() {
    let mut harness = Harness::leader(1);
    harness.set_full(true);
    assert_eq!(harness.produce_and_commit(1, [good(0)]), [FULL]);
    for sequence in 1..3 {
        let results = harness.produce_and_commit(1, [good(sequence), good(sequence)]);
        assert_eq!(results, [RETRIABLE, FULL]);
    }
    harness.set_full(false);
    assert_eq!(
        harness.produce_and_commit(2, [good(0), good(1), good(2)]),
        [FULL; 3]
    );
    assert_eq!(
        harness.produce_and_commit(1, [good(3), good(3)]),
        [RETRIABLE, OK]
    );
}

#[test]
fn producer_continues_with_a_new_epoch_after_a_refusal() {
    let mut harness = Harness::leader(1);
    assert_eq!(
        harness.produce_and_commit(1, [invalid(0), good(1)]),
        [INVALID, RETRIABLE]
    );
    let renumbered = [batch(1, 0, b"good"), batch(1, 1, b"more")];
    assert_eq!(harness.produce_and_commit(1, renumbered), [OK, OK]);
}

#[test]
fn retry_of_a_stored_batch_succeeds_even_while_new_batches_are_rejected() {
    let mut harness = Harness::with_open_batch();
    harness.set_full(true);
    assert_eq!(
        harness.produce_and_commit(1, [good(0), good(1)]),
        [OK, FULL]
    );
}

#[test]
fn non_retriable_error_waits_for_an_earlier_batch_to_commit() {
    let mut harness = Harness::leader(1);
    harness.pipeline(1, [good(0), invalid(1)]);
    assert_eq!(harness.results, []);
    assert_eq!(harness.produce_and_commit(1, []), [OK, INVALID]);
}

#[test]
fn non_retriable_error_is_withheld_if_an_earlier_batch_times_out() {
    for refused_timeout_ms in [TIMEOUT_MS, 60_000] {
        let mut harness = Harness::leader(1);
        harness.pipeline(1, [good(0)]);
        harness.send(1, refused_timeout_ms, invalid(1));
        harness.advance_time(1_000);
        assert_eq!(harness.produce_and_commit(1, []), [TIMED_OUT, RETRIABLE]);
        assert_eq!(
            harness.produce_and_commit(1, [good(0), invalid(1)]),
            [OK, INVALID]
        );
    }
}

#[test]
fn non_retriable_error_is_withheld_if_the_leader_resigns_before_an_earlier_commit() {
    let mut harness = Harness::leader(3);
    harness.pipeline(1, [good(0), invalid(1)]);
    harness.member.fail(harness.now);
    harness.run_iteration();
    assert_eq!(
        harness.results,
        [ErrorCode::NOT_LEADER_OR_FOLLOWER, RETRIABLE]
    );
}

#[test]
fn earlier_batch_still_awaits_its_retry_after_a_later_batch_succeeds() {
    let mut harness = Harness::with_open_batch();
    assert_eq!(
        harness.produce_and_commit(1, [good(1), invalid(2)]),
        [OK, RETRIABLE]
    );
    assert_eq!(harness.produce_and_commit(1, [invalid(2)]), [RETRIABLE]);
    assert_eq!(
        harness.produce_and_commit(1, [good(0), invalid(2)]),
        [OK, INVALID]
    );
}

#[test]
fn sequence_error_is_withheld_while_an_earlier_batch_awaits_a_retry() {
    let mut harness = Harness::with_open_batch();
    assert_eq!(harness.produce_and_commit(1, [good(2)]), [RETRIABLE]);
    assert_eq!(
        harness.produce_and_commit(1, [good(0), good(2)]),
        [OK, OUT_OF_ORDER]
    );
}

#[test]
fn withheld_error_is_sent_after_a_timeout_if_the_earlier_batch_is_never_retried() {
    let mut harness = Harness::with_open_batch();
    assert_eq!(harness.produce_and_commit(2, [good(0)]), [OK]);
    harness.advance_time(10_000);
    assert_eq!(harness.produce_and_commit(1, [invalid(1)]), [RETRIABLE]);
    harness.advance_time(2_000);
    assert_eq!(harness.produce_and_commit(1, [invalid(1)]), [INVALID]);
}

#[test]
fn non_retriable_error_stays_withheld_while_an_earlier_batch_keeps_failing() {
    let mut harness = Harness::leader(1);
    for _ in 0..5 {
        harness.pipeline(1, [good(0)]);
        harness.advance_time(3_000);
        harness.pipeline(1, [invalid(1)]);
        assert_eq!(std::mem::take(&mut harness.results), [TIMED_OUT, RETRIABLE]);
    }
}
