//! Tests the stream of batches that the commands share, against a scripted leader.

use super::client_loops::connect;
use super::scripted::{Port, fetched_bytes, metadata};
use bytes::Bytes;
use quorate_client::internal::{BatchSource, BatchStream, BatchStreamError};
use quorate_client::{BatchBuilder, NewRecord, run};
use quorate_types::{Epoch, Offset};
use quorate_wire::{ApiRequest, ListenerKind};

/// Builds a batch with two records from `base` on.
fn batch_at(base: i64) -> Bytes {
    let mut builder = BatchBuilder::control(Offset(base), Epoch(1));
    builder.push(NewRecord::value(0, b"one"));
    builder.push(NewRecord::value(0, b"two"));
    builder.build().into()
}

/// Reads from offset 3 to `end` at a leader that sends these `responses`, and then empty ones.
/// Returns the base offsets of the batches.
fn read_to(end: i64, responses: Vec<Vec<Bytes>>) -> Result<Vec<i64>, BatchStreamError> {
    let port = Port::open();
    let (ports, bootstrap) = ([port.number()], [port.address()]);
    let mut responses = responses.into_iter();
    port.serve(ListenerKind::Client, move |request| match request {
        ApiRequest::Fetch(_) => fetched_bytes(responses.next().unwrap_or_default()),
        _ => metadata(&ports, 1),
    });
    let read = async {
        let mut client = connect(&bootstrap).await;
        let mut stream = BatchStream::new(Offset(3), BatchSource::Leader);
        let mut offsets = Vec::new();
        while stream.fetch_before(&mut client, Offset(end)).await? {
            while let Some(batch) = stream.next_batch()? {
                offsets.push(batch.header.base_offset.0);
            }
        }
        Ok(offsets)
    };
    run(read).expect("a loop")
}

#[test]
fn stream_skips_earlier_and_cut_batches_and_keeps_those_beyond_its_end() {
    let responses = vec![
        vec![batch_at(0), batch_at(2), batch_at(4).slice(..20)],
        vec![],
        vec![batch_at(4), batch_at(20)],
    ];
    assert_eq!(read_to(6, responses).expect("batches"), [2, 4, 20]);
}

#[test]
fn stream_fails_only_after_many_consecutive_empty_responses() {
    let pause = vec![Vec::new(); 29];
    let responses = [
        pause.clone(),
        vec![vec![batch_at(2)]],
        pause,
        vec![vec![batch_at(4)]],
    ];
    assert_eq!(read_to(6, responses.concat()).expect("batches"), [2, 4]);
    let error = read_to(8, responses.concat()).expect_err("a batch is missing");
    assert!(error.to_string().contains("from offset 6 to 8"), "{error}");
}
