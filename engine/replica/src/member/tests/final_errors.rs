//! The rules for final errors of idempotent producers.

use super::*;

const OK: ErrorCode = ErrorCode::NONE;
const AGAIN: ErrorCode = ErrorCode::NOT_ENOUGH_REPLICAS;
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

/// A batch with base offset 1, which no producer may set.
fn invalid(sequence: i32) -> Vec<u8> {
    let mut batch = batch(0, sequence, b"invalid");
    batch[7] = 1;
    batch
}

impl Driven {
    /// Sends batches on one connection, commits them, and returns all errors since the last call.
    fn ask<const N: usize>(&mut self, connection: u64, batches: [Vec<u8>; N]) -> Vec<ErrorCode> {
        self.pipeline(connection, batches);
        if self.flushed < self.appended {
            self.flush();
        }
        std::mem::take(&mut self.told)
    }

    fn pipeline<const N: usize>(&mut self, connection: u64, batches: [Vec<u8>; N]) {
        for batch in batches {
            self.send(connection, TIMEOUT_MS, batch);
        }
    }

    fn set_full(&mut self, is_full: bool) {
        self.member.replica.log_bytes_max = is_full.then_some(0);
    }

    /// A leader at which the batch with sequence number 0 is committed, but has timed out.
    fn with_open_batch() -> Self {
        let mut driven = Self::leader(1);
        driven.pipeline(1, [good(0)]);
        driven.pass(1_000);
        assert_eq!(driven.ask(1, []), [TIMED_OUT]);
        driven
    }
}

#[test]
fn retry_of_a_refused_batch_gets_the_same_refusal_after_its_cause_has_ended() {
    let mut driven = Driven::leader(1);
    let end = driven.appended;
    driven.set_full(true);
    assert_eq!(driven.ask(1, [good(0)]), [FULL]);
    driven.set_full(false);
    assert_eq!(driven.ask(1, [good(0)]), [FULL]);
    driven.pass(60_000);
    assert_eq!(driven.ask(2, [good(0)]), [FULL], "a delayed copy");
    assert_eq!(driven.appended, end);
    assert_eq!(driven.ask(2, [good(0)]), [OK], "the application's retry");
}

#[test]
fn refused_sequence_with_other_content_is_a_new_batch() {
    let mut driven = Driven::leader(1);
    assert_eq!(driven.ask(1, [invalid(0), good(1)]), [INVALID, AGAIN]);
    assert_eq!(driven.ask(1, [good(0), good(1)]), [OK, OK]);
    assert_eq!(driven.ask(1, [good(3)]), [OUT_OF_ORDER]);
}

#[test]
fn next_batch_is_accepted_at_its_second_arrival_on_one_connection() {
    let mut driven = Driven::leader(1);
    assert_eq!(driven.ask(1, [good(0)]), [OK]);
    let end = driven.appended;
    for _ in 0..2 {
        let told = driven.ask(1, [invalid(1), good(2), good(3), good(3)]);
        assert_eq!(told, [INVALID, AGAIN, AGAIN, AGAIN]);
    }
    assert_eq!(driven.ask(2, [good(2)]), [AGAIN]);
    assert_eq!(driven.appended, end);
    assert_eq!(driven.ask(2, [good(2), good(3), good(2)]), [OK; 3]);
    assert_eq!(driven.ask(1, [invalid(1)]), [INVALID]);
    assert_eq!(driven.appended, Offset(end.0 + 2));
}

#[test]
fn producer_skips_several_refused_batches_and_their_copies_stay_refused() {
    let mut driven = Driven::leader(1);
    driven.set_full(true);
    assert_eq!(driven.ask(1, [good(0)]), [FULL]);
    for sequence in 1..3 {
        let told = driven.ask(1, [good(sequence), good(sequence)]);
        assert_eq!(told, [AGAIN, FULL]);
    }
    driven.set_full(false);
    assert_eq!(driven.ask(2, [good(0), good(1), good(2)]), [FULL; 3]);
    assert_eq!(driven.ask(1, [good(3), good(3)]), [AGAIN, OK]);
}

#[test]
fn producer_continues_with_a_new_epoch_after_a_refusal() {
    let mut driven = Driven::leader(1);
    assert_eq!(driven.ask(1, [invalid(0), good(1)]), [INVALID, AGAIN]);
    let renumbered = [batch(1, 0, b"good"), batch(1, 1, b"more")];
    assert_eq!(driven.ask(1, renumbered), [OK, OK]);
}

#[test]
fn batch_in_the_log_is_a_duplicate_although_new_batches_are_refused() {
    let mut driven = Driven::with_open_batch();
    driven.set_full(true);
    assert_eq!(driven.ask(1, [good(0), good(1)]), [OK, FULL]);
}

#[test]
fn final_error_waits_for_the_commit_of_an_earlier_batch() {
    let mut driven = Driven::leader(1);
    driven.pipeline(1, [good(0), invalid(1)]);
    assert_eq!(driven.told, []);
    assert_eq!(driven.ask(1, []), [OK, INVALID]);
}

#[test]
fn final_error_is_held_back_if_an_earlier_batch_times_out() {
    for refused_timeout_ms in [TIMEOUT_MS, 60_000] {
        let mut driven = Driven::leader(1);
        driven.pipeline(1, [good(0)]);
        driven.send(1, refused_timeout_ms, invalid(1));
        driven.pass(1_000);
        assert_eq!(driven.ask(1, []), [TIMED_OUT, AGAIN]);
        assert_eq!(driven.ask(1, [good(0), invalid(1)]), [OK, INVALID]);
    }
}

#[test]
fn final_error_is_held_back_if_the_leader_resigns_before_an_earlier_commit() {
    let mut driven = Driven::leader(3);
    driven.pipeline(1, [good(0), invalid(1)]);
    driven.member.fail(driven.now);
    driven.turn();
    assert_eq!(driven.told, [ErrorCode::NOT_LEADER_OR_FOLLOWER, AGAIN]);
}

#[test]
fn success_of_a_later_batch_does_not_close_an_open_batch() {
    let mut driven = Driven::with_open_batch();
    assert_eq!(driven.ask(1, [good(1), invalid(2)]), [OK, AGAIN]);
    assert_eq!(driven.ask(1, [invalid(2)]), [AGAIN]);
    assert_eq!(driven.ask(1, [good(0), invalid(2)]), [OK, INVALID]);
}

#[test]
fn sequence_error_does_not_overtake_an_open_batch() {
    let mut driven = Driven::with_open_batch();
    assert_eq!(driven.ask(1, [good(2)]), [AGAIN]);
    assert_eq!(driven.ask(1, [good(0), good(2)]), [OK, OUT_OF_ORDER]);
}

#[test]
fn open_batch_that_ended_elsewhere_holds_a_final_error_back_only_for_a_time() {
    let mut driven = Driven::with_open_batch();
    assert_eq!(driven.ask(2, [good(0)]), [OK]);
    driven.pass(10_000);
    assert_eq!(driven.ask(1, [invalid(1)]), [AGAIN]);
    driven.pass(2_000);
    assert_eq!(driven.ask(1, [invalid(1)]), [INVALID]);
}

#[test]
fn open_batch_that_keeps_failing_holds_a_final_error_back_for_good() {
    let mut driven = Driven::leader(1);
    for _ in 0..5 {
        driven.pipeline(1, [good(0)]);
        driven.pass(3_000);
        driven.pipeline(1, [invalid(1)]);
        assert_eq!(std::mem::take(&mut driven.told), [TIMED_OUT, AGAIN]);
    }
}
