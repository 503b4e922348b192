//! A reader of Quorate that sends the Fetches of `quorate-client`, but decodes no values.
//!
//! One thread of these must keep a leader busy. So all readers share one buffer and one decoded
//! response, which stay in the processor's cache.

use super::{Receipts, Spec, monotonic_ns, own_prefix};
use crate::clients::TOPIC;
use crate::measure::Outcome;
use quorate_format::{BATCH_HEADER_BYTES, BatchHeader, batches, keyed_records};
use quorate_net::outbound::{LastResponse, Outbound};
use quorate_raft::{ErrorCode, Offset};
use quorate_wire::fetch::{FetchPartition, FetchPartitionResponse, FetchRequest, FetchTopic};
use quorate_wire::metadata::MetadataRequest;
use quorate_wire::{ApiRequest, ApiResponse, Uuid};
use std::cell::RefCell;
use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::ready;
use tokio::io::{AsyncRead, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;

/// The time for which `quorate-client` lets a node hold a Fetch.
const LONG_POLL_MS: usize = 500;
const FETCH_BYTES: i32 = 1 << 20;
const READ_BUFFER_BYTES: usize = 64 << 10;

thread_local! {
    static READ_BUFFER: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_BUFFER_BYTES]);
    static LAST_RESPONSE: RefCell<LastResponse> = RefCell::default();
}

/// Runs reader `number` until it fails.
pub(super) async fn follow(
    spec: &Spec,
    number: usize,
    receipts: &RefCell<Receipts>,
) -> Outcome<Infallible> {
    let mut connection = Connection::open(spec.server_of(number)).await?;
    let topic_id = connection.topic_id().await?;
    let mut request = ApiRequest::from(first_fetch(spec, number, topic_id));
    // Readers that start together would all poll again at the same moment, and an idle node would
    // work in bursts. A first wait of a different length for each reader spreads that work evenly.
    let mut wait_ms = LONG_POLL_MS * (number + 1) / spec.count;
    loop {
        connection.call(&request).await?;
        let ApiRequest::Fetch(fetch) = &mut request else {
            unreachable!("the request was made from a Fetch");
        };
        fetch.max_wait_ms = i32::try_from(std::mem::replace(&mut wait_ms, LONG_POLL_MS))?;
        let next = &mut fetch.topics[0].partitions[0];
        LAST_RESPONSE
            .with_borrow(|last| note_records(&last.response, &mut receipts.borrow_mut(), next))?;
        if spec.has_own_prefixes {
            next.tombstones_from = next.fetch_offset;
        }
    }
}

/// Adds the records of `response` to `receipts`, and moves the `next` Fetch past them.
fn note_records(
    response: &ApiResponse,
    receipts: &mut Receipts,
    next: &mut FetchPartition,
) -> Outcome<()> {
    let (now, response) = (monotonic_ns(), fetched_partition(response)?);
    receipts.is_connected = true;
    for part in &response.records {
        for batch in batches(part) {
            let (header, range) = batch?;
            next.fetch_offset = header.end_offset();
            add_batch(receipts, &header, &part[range], now)?;
        }
    }
    next.fetch_offset = next.fetch_offset.max(response.next_offset);
    Ok(())
}

fn add_batch(receipts: &mut Receipts, header: &BatchHeader, batch: &[u8], now: u64) -> Outcome<()> {
    if header.is_control() {
        return Ok(());
    }
    if header.count - 1 == header.last_offset_delta {
        receipts.add(header.base_offset.0..header.end_offset().0, now);
        return Ok(());
    }
    // A key filter has removed some records, so the header does not tell which ones are left.
    for record in keyed_records(header, &batch[BATCH_HEADER_BYTES..]) {
        let offset = record?.offset.0;
        receipts.add(offset..offset + 1, now);
    }
    Ok(())
}

/// Returns a Fetch that does not wait, so that its response shows that the node serves the reader.
fn first_fetch(spec: &Spec, number: usize, topic_id: Uuid) -> FetchRequest {
    let mut partition = FetchPartition {
        fetch_offset: Offset(spec.first_version),
        partition_max_bytes: FETCH_BYTES,
        ..Default::default()
    };
    partition.options.key_filter.prefix = spec.has_own_prefixes.then(|| own_prefix(number).into());
    let topic = FetchTopic {
        topic: TOPIC.to_owned(),
        topic_id,
        partitions: vec![partition],
    };
    let mut request = FetchRequest {
        min_bytes: 1,
        topics: vec![topic],
        ..Default::default()
    };
    if spec.reads_from_replicas {
        // A replica serves only consumers that ask for it, for example by naming any rack.
        request.rack_id = "bench".to_owned();
    }
    request
}

fn fetched_partition(response: &ApiResponse) -> Outcome<&FetchPartitionResponse> {
    let ApiResponse::Fetch(response) = response else {
        return Err("the response to a Fetch belongs to another API".into());
    };
    let mut partitions = response.responses.iter().flat_map(|one| &one.partitions);
    let partition = partitions.next().ok_or("a response has no partition")?;
    match partition.error_code {
        // A replica may not know yet that the reader's offset is committed.
        ErrorCode::NONE | ErrorCode::OFFSET_NOT_AVAILABLE => Ok(partition),
        error => Err(format!("a Fetch failed with error {error}").into()),
    }
}

struct Connection {
    stream: TcpStream,
    outbound: Outbound,
}

impl Connection {
    async fn open(address: &str) -> Outcome<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let mut connection = Self {
            stream,
            outbound: Outbound::new("quorate-bench"),
        };
        while connection.outbound.next_response()?.is_none() && !connection.outbound.is_ready() {
            connection.write_and_read().await?;
        }
        Ok(connection)
    }

    async fn topic_id(&mut self) -> Outcome<Uuid> {
        let all_topics = MetadataRequest {
            topics: None,
            ..Default::default()
        };
        self.call(&all_topics.into()).await?;
        let ApiResponse::Metadata(response) = LAST_RESPONSE.take().response else {
            return Err("the response to a Metadata request belongs to another API".into());
        };
        let mut topics = response.topics.iter();
        let topic = topics.find(|topic| topic.name.as_deref() == Some(TOPIC));
        Ok(topic.ok_or("the node does not list its topic")?.topic_id)
    }

    /// Leaves the response in [`LAST_RESPONSE`], where it stays until this task waits again.
    async fn call(&mut self, request: &ApiRequest) -> Outcome<()> {
        self.outbound.enqueue(request, 0)?;
        loop {
            self.write_and_read().await?;
            let read = LAST_RESPONSE.with_borrow_mut(|last| self.outbound.read_response(last));
            if read?.is_some() {
                return Ok(());
            }
        }
    }

    async fn write_and_read(&mut self) -> Outcome<()> {
        if let Some(output) = self.outbound.take_output() {
            self.stream.write_all(&output).await?;
            self.outbound.recycle(output);
        }
        let read = poll_fn(|cx| {
            READ_BUFFER.with_borrow_mut(|buffer| {
                let mut buffer = ReadBuf::new(buffer);
                let result = ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buffer));
                self.outbound.received(buffer.filled());
                result.map(|()| buffer.filled().len()).into()
            })
        });
        if read.await? == 0 {
            return Err("the node has closed the connection".into());
        }
        Ok(())
    }
}
