//! Tests that malformed batches are rejected with Kafka's error codes before they are appended, and
//! that they affect neither the other batches of the request nor the quorum.

use crate::common::{
    FailureDetection, RawClient, TestResult, WAIT_TIMEOUT, batch, numbered_batch, read_all, scrape,
    sign, voters, wait_for,
};
use flate2::Compression;
use flate2::write::GzEncoder;
use lz4_flex::frame::FrameEncoder;
use quorate_format::{BatchBuilder, NewRecord};
use std::io::Write;

const CORRUPT_MESSAGE: i16 = 2;
const MESSAGE_TOO_LARGE: i16 = 10;
const UNSUPPORTED_COMPRESSION_TYPE: i16 = 76;
const INVALID_RECORD: i16 = 87;

/// The byte position of the first record in a batch.
const RECORDS_AT: usize = 61;
const ATTRIBUTES_AT: usize = 21;

fn good() -> Vec<u8> {
    batch(b"a neighbour")
}

/// Overwrites a valid batch with `bytes` at position `at`, and recomputes its CRC.
fn patched_batch(at: usize, bytes: &[u8]) -> Vec<u8> {
    let mut batch = good();
    batch[at..at + bytes.len()].copy_from_slice(bytes);
    sign(&mut batch);
    batch
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// Returns `batch` with its records replaced by `stream`, and marked as compressed with `codec`.
fn compressed(batch: &[u8], codec: u8, stream: &[u8]) -> Vec<u8> {
    let mut batch = [&batch[..RECORDS_AT], stream].concat();
    batch[ATTRIBUTES_AT + 1] = codec;
    sign(&mut batch);
    batch
}

/// Builds a valid compressed batch. It uses LZ4, which the tests' build of librdkafka can read.
fn compressed_neighbour() -> Vec<u8> {
    let mut encoder = FrameEncoder::new(Vec::new());
    encoder.write_all(&good()[RECORDS_AT..]).unwrap();
    compressed(&good(), 3, &encoder.finish().unwrap())
}

/// Builds a compressed batch with one record, whose value is `count` zero bytes.
fn zeros(count: usize) -> Vec<u8> {
    let plain = batch(&vec![0; count]);
    compressed(&plain, 1, &gzip(&plain[RECORDS_AT..]))
}

/// Builds a compressed batch of empty records, which is the most expensive kind to validate.
fn small_records(bytes: usize) -> Vec<u8> {
    let mut builder = BatchBuilder::produced();
    while builder.size() < bytes {
        builder.push(NewRecord::default());
    }
    let plain = builder.build();
    compressed(&plain, 1, &gzip(&plain[RECORDS_AT..]))
}

fn poison() -> Vec<(&'static str, Vec<u8>, i16)> {
    let mut broken_crc = good();
    broken_crc[17] ^= 1;
    let mut old_magic = good();
    old_magic[16] = 1;
    let mut cut = good();
    cut.truncate(cut.len() - 1);
    let records = good()[RECORDS_AT..].to_vec();
    let mut long = records.clone();
    long[0] += 2;
    let trailing_record = [&records[..], &records[..]].concat();
    let with = |records: &[u8]| compressed(&good(), 0, records);
    let invalid = INVALID_RECORD;
    vec![
        ("a broken CRC", broken_crc, CORRUPT_MESSAGE),
        ("half a batch", cut, CORRUPT_MESSAGE),
        ("nothing", Vec::new(), CORRUPT_MESSAGE),
        ("magic 1", old_magic, INVALID_RECORD),
        ("two batches", [good(), good()].concat(), invalid),
        (
            "a control batch",
            patched_batch(ATTRIBUTES_AT, &[0, 0x20]),
            invalid,
        ),
        (
            "a transaction",
            patched_batch(ATTRIBUTES_AT, &[0, 0x10]),
            invalid,
        ),
        (
            "a base offset",
            patched_batch(0, &7_i64.to_be_bytes()),
            invalid,
        ),
        (
            "an offset delta too many",
            patched_batch(23, &1_i32.to_be_bytes()),
            invalid,
        ),
        (
            "a record too many",
            patched_batch(57, &2_i32.to_be_bytes()),
            invalid,
        ),
        (
            "no record",
            patched_batch(57, &0_i32.to_be_bytes()),
            invalid,
        ),
        (
            "2^31 - 1 records",
            patched_batch(57, &i32::MAX.to_be_bytes()),
            invalid,
        ),
        (
            "no sequence number",
            patched_batch(43, &7_i64.to_be_bytes()),
            invalid,
        ),
        ("a record that is too long", with(&long), invalid),
        (
            "a record that nobody counts",
            with(&trailing_record),
            invalid,
        ),
        (
            "codec 5",
            patched_batch(ATTRIBUTES_AT, &[0, 5]),
            UNSUPPORTED_COMPRESSION_TYPE,
        ),
        (
            "zstd before its time",
            patched_batch(ATTRIBUTES_AT, &[0, 4]),
            UNSUPPORTED_COMPRESSION_TYPE,
        ),
        (
            "plain text as gzip",
            compressed(&good(), 1, b"plain"),
            invalid,
        ),
        (
            "plain text as snappy",
            compressed(&good(), 2, b"plain"),
            invalid,
        ),
        (
            "plain text as lz4",
            compressed(&good(), 3, b"plain"),
            invalid,
        ),
        (
            "a bad record in gzip",
            compressed(&good(), 1, &gzip(&long)),
            invalid,
        ),
        ("a bomb", zeros(80 << 20), MESSAGE_TOO_LARGE),
        (
            "more than 8 MiB",
            batch(&vec![0; 8 << 20]),
            MESSAGE_TOO_LARGE,
        ),
    ]
}

/// Conformance 120.
#[test]
fn invalid_batch_is_rejected_and_valid_batches_of_the_request_are_appended() -> TestResult {
    let voters = voters(3).start()?;
    let leader = voters.leader()?.leader_id;
    let mut client = RawClient::connect(&voters.address(leader)).expect("a connection");
    let mut neighbours = 0;
    for (what, poison, code) in poison() {
        let alone = client.produce(&poison).expect(what);
        assert_eq!((alone.error, alone.offset), (code, -1), "{what}");
        client
            .send_produce_all(&[good(), poison, compressed_neighbour()])
            .expect(what);
        let answers = client.receive_produce_all().expect(what);
        let errors: Vec<i16> = answers.iter().map(|answer| answer.error).collect();
        assert_eq!(errors, [0, code, 0], "{what}");
        assert_eq!(answers[2].offset, answers[0].offset + 1, "{what}");
        neighbours += 2;
    }
    // librdkafka would stop at any malformed batch that had reached the log.
    assert_eq!(read_all(&voters.bootstrap()).len(), neighbours);
    Ok(())
}

#[test]
fn large_batches_keep_their_order_among_small_ones() -> TestResult {
    let voters = voters(3).start()?;
    let leader = voters.leader()?.leader_id;
    let mut client = RawClient::connect(&voters.address(leader)).expect("a connection");
    let id = client.init_producer_id(None).expect("an answer").id;
    let sequences = 0..40;
    for sequence in sequences.clone() {
        // Every fourth batch is slow to validate.
        let length = if sequence % 4 == 0 { 6 << 20 } else { 10 };
        let plain = numbered_batch(&vec![0; length], id, 0, sequence);
        let batch = compressed(&plain, 1, &gzip(&plain[RECORDS_AT..]));
        client.send_produce(&batch).expect("sent");
    }
    let mut last = -1;
    for sequence in sequences {
        let answer = client.receive_produce().expect("an answer");
        assert_eq!(answer.error, 0, "{sequence}");
        assert!(answer.offset > last, "{sequence}");
        last = answer.offset;
    }
    Ok(())
}

#[test]
fn compression_bombs_delay_no_commit_and_cause_no_election() -> TestResult {
    const BOMBERS: usize = 4;
    let voters = voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    let before = voters.leader()?;
    let address = voters.address(before.leader_id);
    let admin = voters.admin_address(before.leader_id);
    let checks = || scrape(&admin)["quorate_queue_depth{queue=\"background_checks\"}"];
    let bomb = small_records(8 << 20);
    let too_much = zeros(80 << 20);
    let connect = || RawClient::connect(&address).expect("a connection");
    let mut bombers: Vec<RawClient> = (0..BOMBERS).map(|_| connect()).collect();
    let mut client = connect();
    for bomber in &mut bombers {
        for batch in [&bomb, &too_much, &too_much, &bomb, &too_much] {
            bomber.send_produce(batch).expect("sent");
        }
    }
    wait_for("bombs are looked into", || (checks() > 0.0).then_some(()));
    let answer = client
        .produce(&good())
        .expect("an answer while bombs are looked into");
    assert_eq!(answer.error, 0);
    assert!(checks() > 0.0, "the commit waited for the bombs");
    for bomber in &mut bombers {
        bomber.wait_for_responses(WAIT_TIMEOUT)?;
        let refused = MESSAGE_TOO_LARGE;
        for error in [0, refused, refused, 0, refused] {
            assert_eq!(bomber.receive_produce().expect("an answer").error, error);
        }
    }
    let after = voters.leader()?;
    assert_eq!(after.leader_epoch, before.leader_epoch, "no election");
    Ok(())
}
