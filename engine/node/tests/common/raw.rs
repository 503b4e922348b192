//! A minimal Kafka client without retries or metadata requests. It exposes the responses that
//! librdkafka would hide.
//!
//! Requests are encoded by hand from Kafka's protocol tables, so that a bug in Quorate's codecs
//! cannot cancel itself out. Methods return an error if the socket fails or times out, or if they
//! detect a malformed response.

use super::TOPIC;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

const PRODUCE: i16 = 0;
const FETCH: i16 = 1;
const LIST_OFFSETS: i16 = 2;
const INIT_PRODUCER_ID: i16 = 22;
const OFFSET_FOR_LEADER_EPOCH: i16 = 23;

/// The value that marks a probe's records, so that readers can skip them.
pub const PROBE_VALUE: &[u8] = b"probe";

/// The result of a Produce request for one batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Produced {
    /// Kafka's error code, 0 for success.
    pub error: i16,
    /// The base offset of the batch, or -1 on failure.
    pub offset: i64,
}

/// The result of a Fetch request, without its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fetched {
    /// Kafka's error code, 0 for success.
    pub error: i16,
    /// The first uncommitted offset, or -1 on failure.
    pub high_watermark: i64,
}

/// The result of an InitProducerId request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerId {
    /// Kafka's error code, 0 for success.
    pub error: i16,
    /// The producer id, or -1 on failure.
    pub id: i64,
    /// The producer epoch.
    pub epoch: i16,
}

/// The result of an OffsetForLeaderEpoch request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    /// Kafka's error code, 0 for success.
    pub error: i16,
    /// The highest epoch that does not exceed the requested one, or -1 if there is none.
    pub epoch: i32,
    /// The end offset of the returned epoch, or -1 if there is none.
    pub end: i64,
}

/// A blocking connection to one node, which receives responses in request order.
pub struct RawClient {
    stream: TcpStream,
    topic: &'static str,
    correlation_sent: i32,
    correlation_received: i32,
}

impl RawClient {
    /// Connects to a client listener. Reads time out after 5 s, so that a fault test can move on
    /// from a stalled node.
    pub fn connect(address: &str) -> io::Result<Self> {
        Self::connect_for(TOPIC, address)
    }

    /// Connects like [`Self::connect`], to a log with a custom topic name.
    pub fn connect_for(topic: &'static str, address: &str) -> io::Result<Self> {
        let address = address.parse().map_err(io::Error::other)?;
        let stream = TcpStream::connect_timeout(&address, Duration::from_secs(1))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(Duration::from_secs(5)))?;
        Ok(Self {
            stream,
            topic,
            correlation_sent: 0,
            correlation_received: 0,
        })
    }

    /// Sets the timeout for reading a response.
    pub fn wait_for_responses(&self, limit: Duration) -> io::Result<()> {
        self.stream.set_read_timeout(Some(limit))
    }

    /// Appends `batch` with `acks=all` and waits for the response.
    pub fn produce(&mut self, batch: &[u8]) -> io::Result<Produced> {
        self.send_produce(batch)?;
        self.receive_produce()
    }

    /// Sends `batch` with `acks=all`, without waiting for the response.
    pub fn send_produce(&mut self, batch: &[u8]) -> io::Result<()> {
        self.send_produce_with(-1, batch)
    }

    /// Sends `batch` without waiting. `acks` is -1 for all, 1 for the leader, or 0 for no response.
    pub fn send_produce_with(&mut self, acks: i16, batch: &[u8]) -> io::Result<()> {
        let mut body = Vec::new();
        put_i16(&mut body, -1); // transactional id: none
        put_i16(&mut body, acks);
        put_i32(&mut body, 5_000); // timeout in ms
        self.put_topic(&mut body);
        put_i32(&mut body, batch.len() as i32);
        body.extend_from_slice(batch);
        self.send(PRODUCE, 4, &body)
    }

    /// Sends several batches in one Produce request, each as a separate entry for partition 0.
    pub fn send_produce_all(&mut self, batches: &[Vec<u8>]) -> io::Result<()> {
        let mut body = Vec::new();
        put_i16(&mut body, -1); // transactional id: none
        put_i16(&mut body, -1); // acks: all
        put_i32(&mut body, 5_000); // timeout in ms
        put_i32(&mut body, 1);
        put_string(&mut body, self.topic);
        put_i32(&mut body, batches.len() as i32);
        for batch in batches {
            put_i32(&mut body, 0);
            put_i32(&mut body, batch.len() as i32);
            body.extend_from_slice(batch);
        }
        self.send(PRODUCE, 4, &body)
    }

    /// Reads the next Produce response and returns the result of each batch.
    pub fn receive_produce_all(&mut self) -> io::Result<Vec<Produced>> {
        let frame = self.receive()?;
        let mut answer = Fields(&frame);
        answer.take(4 + 2 + self.topic.len())?;
        let count = answer.i32()?;
        let one = |_| {
            answer.i32()?; // partition
            let error = answer.i16()?;
            let offset = answer.i64()?;
            answer.i64()?; // append time
            Ok(Produced { error, offset })
        };
        (0..count).map(one).collect()
    }

    /// Reads the next Produce response, which must cover a single batch.
    pub fn receive_produce(&mut self) -> io::Result<Produced> {
        let frame = self.receive()?;
        let mut answer = Fields::of_one_topic(&frame)?;
        Ok(Produced {
            error: answer.i16()?,
            offset: answer.i64()?,
        })
    }

    /// Requests a producer id.
    pub fn init_producer_id(&mut self, transactional_id: Option<&str>) -> io::Result<ProducerId> {
        let mut body = Vec::new();
        match transactional_id {
            Some(id) => put_string(&mut body, id),
            None => put_i16(&mut body, -1),
        }
        put_i32(&mut body, 60_000); // transaction timeout in ms
        self.send(INIT_PRODUCER_ID, 0, &body)?;
        let frame = self.receive()?;
        let throttle = 4;
        let mut answer = Fields(frame.get(throttle..).unwrap_or_default());
        Ok(ProducerId {
            error: answer.i16()?,
            id: answer.i64()?,
            epoch: answer.i16()?,
        })
    }

    /// Fetches one committed batch at `offset`. The node waits up to `max_wait_ms` for it.
    pub fn fetch(&mut self, offset: i64, max_wait_ms: i32) -> io::Result<Fetched> {
        let mut body = Vec::new();
        put_i32(&mut body, -1); // replica id: a consumer
        put_i32(&mut body, max_wait_ms);
        put_i32(&mut body, 1); // least bytes
        put_i32(&mut body, 1); // most bytes: one batch comes in any case
        body.push(0); // isolation: read uncommitted
        self.put_topic(&mut body);
        body.extend_from_slice(&offset.to_be_bytes());
        put_i32(&mut body, 1);
        self.send(FETCH, 4, &body)?;
        let frame = self.receive()?;
        let throttle = 4;
        let mut answer = Fields::of_one_topic(frame.get(throttle..).unwrap_or_default())?;
        Ok(Fetched {
            error: answer.i16()?,
            high_watermark: answer.i64()?,
        })
    }

    /// Sends a Fetch of version 12 to a node that rejects it. Returns the error code and the number
    /// of tagged fields in the partition's response.
    pub fn refused_fetch_12(&mut self) -> io::Result<(i16, u8)> {
        let mut body = vec![0]; // tagged fields of the header
        put_i32(&mut body, -1); // replica id: a consumer
        body.extend_from_slice(&[0; 17]); // wait, limits, isolation, session id
        put_i32(&mut body, -1); // session epoch: no session
        body.extend_from_slice(&[2, self.topic.len() as u8 + 1]);
        body.extend_from_slice(self.topic.as_bytes());
        body.extend_from_slice(&[2, 0, 0, 0, 0]); // partition 0
        put_i32(&mut body, -1); // leader epoch
        body.extend_from_slice(&[0; 8]); // offset
        body.extend_from_slice(&[0xff; 12]); // last fetched epoch, log start
        put_i32(&mut body, 1); // most bytes
        body.extend_from_slice(&[0, 0, 1, 1, 0]); // no tagged fields, forgotten topics or rack
        self.send(FETCH, 12, &body)?;
        let frame = self.receive()?;
        let partition = &frame[18 + self.topic.len()..];
        Ok((
            i16::from_be_bytes([partition[0], partition[1]]),
            partition[32],
        ))
    }

    /// Returns the offset and its leader epoch for `timestamp`, or `None` after an error code.
    pub fn list_offset(&mut self, timestamp: i64) -> io::Result<Option<(i64, i32)>> {
        let mut body = Vec::new();
        put_i32(&mut body, -1); // The replica id of a consumer.
        body.push(0); // The isolation level.
        self.put_topic(&mut body);
        put_i32(&mut body, -1); // No expected leader epoch.
        body.extend(timestamp.to_be_bytes());
        self.send(LIST_OFFSETS, 4, &body)?;
        let frame = self.receive()?;
        // The throttle time precedes the topic.
        let mut answer = Fields::of_one_topic(frame.get(4..).unwrap_or_default())?;
        let (error, _timestamp) = (answer.i16()?, answer.i64()?);
        let position = (answer.i64()?, answer.i32()?);
        Ok((error == 0).then_some(position))
    }

    /// Requests the end offset of `epoch`, with `current` as the expected leader epoch.
    pub fn epoch_end(&mut self, current: i32, epoch: i32) -> io::Result<EpochEnd> {
        let mut body = Vec::new();
        self.put_topic(&mut body);
        put_i32(&mut body, current);
        put_i32(&mut body, epoch);
        self.send(OFFSET_FOR_LEADER_EPOCH, 2, &body)?;
        let frame = self.receive()?;
        // In this response the error code precedes the partition index. Skip the throttle time, the
        // topic and the partition count.
        let partition = 4 + 4 + 2 + self.topic.len() + 4;
        let mut answer = Fields(frame.get(partition..).unwrap_or_default());
        let error = answer.i16()?;
        answer.i32()?;
        Ok(EpochEnd {
            error,
            epoch: answer.i32()?,
            end: answer.i64()?,
        })
    }

    /// Returns whether the node sends nothing for the duration `length`.
    pub fn is_silent_for(&mut self, length: Duration) -> io::Result<bool> {
        let previous = self.stream.read_timeout()?;
        self.stream.set_read_timeout(Some(length))?;
        let peeked = self.stream.peek(&mut [0]);
        self.stream.set_read_timeout(previous)?;
        match peeked {
            Ok(_) => Ok(false),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Encodes a topic array up to the index of partition 0. The caller adds the remaining fields.
    fn put_topic(&self, out: &mut Vec<u8>) {
        put_i32(out, 1);
        put_string(out, self.topic);
        put_i32(out, 1);
        put_i32(out, 0);
    }

    fn send(&mut self, api: i16, version: i16, body: &[u8]) -> io::Result<()> {
        self.correlation_sent += 1;
        let mut frame = vec![0; 4];
        put_i16(&mut frame, api);
        put_i16(&mut frame, version);
        put_i32(&mut frame, self.correlation_sent);
        put_string(&mut frame, "raw");
        frame.extend_from_slice(body);
        let length = frame.len() as i32 - 4;
        frame[..4].copy_from_slice(&length.to_be_bytes());
        self.stream.write_all(&frame)
    }

    /// Reads the next response, and strips its length and correlation id.
    fn receive(&mut self) -> io::Result<Vec<u8>> {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length)?;
        let mut frame = vec![0; i32::from_be_bytes(length) as usize];
        self.stream.read_exact(&mut frame)?;
        self.correlation_received += 1;
        let mut fields = Fields(&frame);
        if fields.i32()? != self.correlation_received {
            return Err(io::Error::other("the answer to another request"));
        }
        Ok(fields.0.to_vec())
    }
}

fn put_i16(out: &mut Vec<u8>, value: i16) {
    out.extend_from_slice(&value.to_be_bytes());
}

fn put_i32(out: &mut Vec<u8>, value: i32) {
    out.extend_from_slice(&value.to_be_bytes());
}

fn put_string(out: &mut Vec<u8>, text: &str) {
    put_i16(out, text.len() as i16);
    out.extend_from_slice(text.as_bytes());
}

/// A cursor that reads big-endian fields.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    /// Creates a cursor at the fields of a response's only partition.
    fn of_one_topic(frame: &'a [u8]) -> io::Result<Self> {
        let mut fields = Fields(frame);
        let topics = fields.i32()?;
        let name = fields.i16()?;
        fields.take(name as usize)?;
        let partitions = fields.i32()?;
        let partition = fields.i32()?;
        match (topics, partitions, partition) {
            (1, 1, 0) => Ok(fields),
            other => Err(io::Error::other(format!(
                "topics, partitions, partition: {other:?}"
            ))),
        }
    }

    fn take(&mut self, size: usize) -> io::Result<&'a [u8]> {
        let cut = self.0.split_at_checked(size);
        let (taken, rest) = cut.ok_or(io::ErrorKind::UnexpectedEof)?;
        self.0 = rest;
        Ok(taken)
    }

    fn i16(&mut self) -> io::Result<i16> {
        let bytes = self.take(2)?.try_into().expect("2 bytes");
        Ok(i16::from_be_bytes(bytes))
    }

    fn i32(&mut self) -> io::Result<i32> {
        let bytes = self.take(4)?.try_into().expect("4 bytes");
        Ok(i32::from_be_bytes(bytes))
    }

    fn i64(&mut self) -> io::Result<i64> {
        let bytes = self.take(8)?.try_into().expect("8 bytes");
        Ok(i64::from_be_bytes(bytes))
    }
}

/// Encodes a batch (magic 2) with a single record that has no key and no headers.
pub fn batch(value: &[u8]) -> Vec<u8> {
    numbered_batch(value, -1, -1, -1)
}

/// Encodes a single-record batch with the id, epoch and sequence number of an idempotent producer.
pub fn numbered_batch(value: &[u8], id: i64, epoch: i16, sequence: i32) -> Vec<u8> {
    let mut record = vec![0, 0, 0]; // attributes, timestamp delta, offset delta
    put_varint(&mut record, -1); // no key
    put_varint(&mut record, value.len() as i32);
    record.extend_from_slice(value);
    put_varint(&mut record, 0); // no headers

    let mut checked = Vec::new();
    put_i16(&mut checked, 0); // attributes
    put_i32(&mut checked, 0); // last offset delta
    let time = 1_700_000_000_000_i64.to_be_bytes();
    checked.extend_from_slice(&time); // first timestamp
    checked.extend_from_slice(&time); // greatest timestamp
    checked.extend_from_slice(&id.to_be_bytes());
    put_i16(&mut checked, epoch);
    put_i32(&mut checked, sequence);
    put_i32(&mut checked, 1); // records
    put_varint(&mut checked, record.len() as i32);
    checked.extend_from_slice(&record);

    let mut batch = vec![0; 8]; // base offset
    put_i32(&mut batch, checked.len() as i32 + 9);
    put_i32(&mut batch, -1); // partition leader epoch
    batch.push(2); // magic
    batch.extend_from_slice(&crc32c(&checked).to_be_bytes());
    batch.extend_from_slice(&checked);
    batch
}

/// Appends `value` as a zigzag varint.
pub fn put_varint(out: &mut Vec<u8>, value: i32) {
    let mut rest = ((value << 1) ^ (value >> 31)) as u32;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

/// Recomputes the length and the CRC of a modified batch.
pub fn sign(batch: &mut [u8]) {
    let length = (batch.len() as i32 - 12).to_be_bytes();
    batch[8..12].copy_from_slice(&length);
    let crc = crc32c(&batch[21..]).to_be_bytes();
    batch[17..21].copy_from_slice(&crc);
}

/// Computes the CRC-32C (Castagnoli) of `bytes`, one bit at a time.
fn crc32c(bytes: &[u8]) -> u32 {
    !bytes.iter().fold(!0_u32, |crc, byte| {
        (0..8).fold(crc ^ u32::from(*byte), |crc, _| {
            (crc >> 1) ^ (0x82f6_3b78 & (crc & 1).wrapping_neg())
        })
    })
}
