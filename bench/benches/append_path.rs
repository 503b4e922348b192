//! Microbenchmarks of the CPU cost of an append: decoding the request, encoding the response, and
//! combining batches into a write group.
//!
//! `cargo bench` measures them. `cargo test` runs each one once and checks its result.

#![allow(missing_docs)] // criterion's macros generate undocumented functions

use bytes::Bytes;
use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use quorate_format::{BatchBuilder, NewRecord};
use quorate_net::{Connection, Limits};
use quorate_raft::{Epoch, Offset};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{Io, LogConfig, LogEvent, LogWriter, StampedBatch, open_log};
use quorate_wire::frame::write_frame;
use quorate_wire::produce::{ProducePartition, ProduceRequest, ProduceResponse, ProduceTopic};
use quorate_wire::{ApiRequest, ListenerKind, RequestHeader, Writer};

const RECORD: [u8; 256] = [7; 256];

fn batch(offset: Offset) -> Bytes {
    let mut builder = BatchBuilder::new(offset, Epoch(1));
    builder.push(NewRecord::value(1_000, &RECORD));
    builder.build().into()
}

const PRODUCE_VERSION: i16 = 11;

/// Encodes a Produce request with one record, as a client would send it.
fn produce_frame() -> Vec<u8> {
    let partition = ProducePartition {
        index: 0,
        records: Some(batch(Offset(0))),
    };
    let request: ApiRequest = ProduceRequest {
        acks: -1,
        timeout_ms: 1000,
        topic_data: [ProduceTopic {
            name: "t".into(),
            partition_data: [partition].into(),
            ..Default::default()
        }]
        .into(),
        ..Default::default()
    }
    .into();
    let header = RequestHeader {
        api_key: request.api().code(),
        api_version: PRODUCE_VERSION,
        correlation_id: 7,
        client_id: Some("a bench".into()),
    };
    let mut out = Writer::new();
    write_frame(&mut out, |out| {
        header.encode(request.api(), out)?;
        request.encode(PRODUCE_VERSION, out)
    })
    .expect("the version can say it");
    out.into_bytes()
}

/// Decodes the request in `frame` and encodes a response. Returns the response's size in bytes.
fn serve(connection: &mut Connection, frame: &[u8]) -> usize {
    connection.received(frame);
    let inbound = connection.next_request().expect("a good frame");
    let inbound = inbound.expect("a whole frame");
    let answer = ProduceResponse::default().into();
    connection
        .respond_with(inbound.slot, &answer)
        .expect("every version can say it");
    let output = connection.take_output().expect("an answer");
    let count = output.len();
    connection.recycle(output);
    count
}

fn connection(criterion: &mut Criterion) {
    let frame = produce_frame();
    let mut connection = Connection::new(ListenerKind::Client, Limits::default());
    assert!(serve(&mut connection, &frame) > 8, "size, id and a body");
    let mut group = criterion.benchmark_group("connection");
    group.throughput(Throughput::Bytes(frame.len() as u64));
    group.bench_function("produce of one record, and its answer", |bencher| {
        bencher.iter(|| serve(&mut connection, &frame));
    });
    group.finish();
}

/// A log on a simulated disk whose I/O completes immediately.
struct Log {
    writer: LogWriter<SimDisk>,
    /// Prebuilt batches to append, already stamped with their offsets and epoch.
    batches: Vec<Bytes>,
}

/// The number of prebuilt batches. The log is recreated when they run out.
const PREBUILT_BATCHES: i64 = 1 << 15;

impl Log {
    fn new() -> Self {
        let mut config = LogConfig::new("/log".into(), [1; 16]);
        config.segment_bytes = 32 << 20;
        let opened = open_log(SimDisk::new(), config, Epoch(1)).expect("an empty disk");
        let batches = (0..PREBUILT_BATCHES).map(|offset| batch(Offset(offset)));
        let mut log = Self {
            writer: opened.writer,
            batches: batches.collect(),
        };
        log.complete_io();
        log
    }

    /// Appends and flushes `count` batches, and returns the new end offset of the log.
    fn write_group(&mut self, count: i64) -> Offset {
        if self.writer.appended_end().0 + count > PREBUILT_BATCHES {
            *self = Self::new();
        }
        for _ in 0..count {
            let base_offset = self.writer.appended_end();
            self.writer.append(StampedBatch {
                bytes: self.batches[base_offset.0 as usize].clone(),
                base_offset,
                end_offset: Offset(base_offset.0 + 1),
                epoch: Epoch(1),
            });
        }
        self.complete_io()
    }

    fn complete_io(&mut self) -> Offset {
        while let Some(io) = self.writer.poll() {
            let event = match io {
                Io::Group(group) => self.writer.on_group_done(group, Ok(())),
                Io::Job(job) => self.writer.on_job_done(job.run()),
            };
            if let LogEvent::DiskFull = event.expect("no disk").unwrap_or(LogEvent::DiskHasRoom) {
                panic!("the disk has no end");
            }
        }
        self.writer.flushed_end()
    }
}

fn log_writer(criterion: &mut Criterion) {
    let mut log = Log::new();
    assert_eq!(log.write_group(3), Offset(3));
    let mut group = criterion.benchmark_group("log writer");
    for count in [1, 16, 128] {
        group.throughput(Throughput::Elements(count as u64));
        group.bench_function(format!("group of {count} batches"), |bencher| {
            bencher.iter(|| log.write_group(count));
        });
    }
    group.finish();
}

criterion_group!(append_path, connection, log_writer);
criterion_main!(append_path);
