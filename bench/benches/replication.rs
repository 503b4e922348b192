//! Microbenchmarks of the replication path: the in-memory log tail, the Fetch codec, and socket I/O
//! on the ring. `cargo test` runs each one once and checks its result.

#![allow(missing_docs)] // criterion's macros generate undocumented functions

use bytes::Bytes;
use criterion::{Criterion, criterion_group, criterion_main};
use quorate_raft::{Epoch, Offset};
use quorate_ring::{CompletionKind, Ring, RingConfig, Wait};
use quorate_storage::StampedBatch;
use quorate_storage::tail::Tail;
use quorate_wire::fetch::{FetchRequest, FetchResponse};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, Reader, Writer};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

const BATCH: [u8; 326] = [7; 326];
const VERSION: i16 = 18;

fn bench_tail(criterion: &mut Criterion) {
    let (mut tail, mut end_offset, epoch) = (Tail::new(Offset(0), 32 << 20), Offset(0), Epoch(1));
    criterion.bench_function("tail: append, read and evict one batch", |bencher| {
        bencher.iter(|| {
            let base_offset = end_offset;
            end_offset.0 += 1;
            let bytes = tail.stamp(&BATCH, base_offset, epoch);
            tail.push(StampedBatch {
                bytes,
                base_offset,
                end_offset,
                epoch,
            });
            let read = tail.lend(base_offset, 1 << 20, end_offset).unwrap();
            assert_eq!(read.len(), 1);
            tail.recycle(read);
            tail.on_flushed(end_offset);
        })
    });
}

fn sole_entry<T: Default>(list: &mut Vec<T>) -> &mut T {
    list.push(T::default());
    &mut list[0]
}

fn bench_fetch(criterion: &mut Criterion) {
    let (mut request, mut response) = (FetchRequest::default(), FetchResponse::default());
    sole_entry(&mut sole_entry(&mut request.topics).partitions).high_watermark = Offset(1);
    sole_entry(&mut sole_entry(&mut response.responses).partitions).records =
        vec![Bytes::from_static(&BATCH)];
    let (request, response) = (ApiRequest::from(request), ApiResponse::from(response));
    let encode = |mut bytes: Vec<u8>| {
        bytes.clear();
        let mut out = Writer::appending_to(bytes);
        request.encode(VERSION, &mut out).unwrap();
        response.encode(VERSION, &mut out).unwrap();
        out.into_bytes()
    };
    let (bytes, mut buffer) = (Bytes::from(encode(Vec::new())), Vec::new());
    criterion.bench_function("fetch: encode request and response", |bencher| {
        bencher.iter(|| buffer = encode(std::mem::take(&mut buffer)))
    });
    criterion.bench_function("fetch: decode request and response", |bencher| {
        let mut read = (
            ApiRequest::empty(ApiKey::Fetch),
            ApiResponse::empty(ApiKey::Fetch),
        );
        bencher.iter(|| {
            let mut reader = Reader::new(&bytes);
            read.0
                .decode_into(ApiKey::Fetch, VERSION, &mut reader)
                .unwrap();
            read.1
                .decode_into(ApiKey::Fetch, VERSION, &mut reader)
                .unwrap();
        });
        assert_eq!((&read.0, &read.1), (&request, &response));
    });
}

fn bench_ring(criterion: &mut Criterion) {
    let mut ring = Ring::new(&RingConfig::available()).unwrap();
    let [near, far] =
        <[_; 2]>::from(UnixStream::pair().unwrap()).map(|end| Arc::new(OwnedFd::from(end)));
    let (mut output, mut input, mut done) = (BATCH.to_vec(), Vec::with_capacity(4096), Vec::new());
    criterion.bench_function("ring: send and receive one batch", |bencher| {
        bencher.iter(|| {
            input.clear();
            ring.send_quietly(&near, std::mem::take(&mut output), 0);
            ring.recv(&far, std::mem::take(&mut input), 1);
            while done.len() < 2 {
                ring.turn(Wait::Until { timeout: None }, &mut done).unwrap();
            }
            for completion in done.drain(..) {
                match completion.kind {
                    CompletionKind::Sent { buf, .. } => output = buf,
                    CompletionKind::Received { buf, .. } => input = buf,
                    other => panic!("{other:?}"),
                }
            }
            assert_eq!(input, BATCH);
        })
    });
}

criterion_group!(replication, bench_tail, bench_fetch, bench_ring);
criterion_main!(replication);
