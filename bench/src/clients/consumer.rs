//! A minimal consumer that parses only batch headers, so that it takes little CPU time from the
//! voters.

use super::TOPIC;
use quorate_format::{BATCH_HEADER_BYTES, BatchHeader};
use quorate_raft::Offset;
use quorate_wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use quorate_wire::frame::write_frame;
use quorate_wire::{ApiKey, RequestHeader, Writer};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

/// The Fetch version used. In this version, the records start at a fixed position in the response.
const FETCH_VERSION: i16 = 4;
/// The byte position of the partition's error code in a response, without the topic's name.
const ERROR_POSITION: usize = 26;
const RECORDS_POSITION: usize = ERROR_POSITION + 26;

pub(crate) struct Consumer {
    stream: BufReader<TcpStream>,
    fetch_bytes: i32,
    pub(crate) topic: &'static str,
    /// The next offset to read.
    pub(crate) next_offset: Offset,
    /// The maximum time for which the leader holds a Fetch while it has no new records.
    pub(crate) max_wait_ms: i32,
}

impl Consumer {
    /// Connects a consumer that starts reading at offset 0.
    pub(crate) fn connect(address: &str, fetch_bytes: i32) -> io::Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(Duration::from_secs(30)))?;
        let buffer = (fetch_bytes as usize).min(256 << 10);
        Ok(Self {
            stream: BufReader::with_capacity(buffer, stream),
            fetch_bytes,
            topic: TOPIC,
            next_offset: Offset(0),
            max_wait_ms: 500,
        })
    }

    pub(crate) fn socket(&self) -> BorrowedFd<'_> {
        self.stream.get_ref().as_fd()
    }

    /// Sends the next Fetch.
    pub(crate) fn send_fetch(&mut self) -> io::Result<()> {
        let partition = FetchPartition {
            fetch_offset: self.next_offset,
            partition_max_bytes: self.fetch_bytes,
            ..Default::default()
        };
        let topic = FetchTopic {
            topic: self.topic.to_owned(),
            partitions: vec![partition],
            ..Default::default()
        };
        let request = FetchRequest {
            max_wait_ms: self.max_wait_ms,
            min_bytes: 1,
            topics: vec![topic],
            ..Default::default()
        };
        let header = RequestHeader {
            api_key: ApiKey::Fetch.code(),
            api_version: FETCH_VERSION,
            correlation_id: 0,
            client_id: None,
        };
        let mut out = Writer::new();
        let written = write_frame(&mut out, |out| {
            header.encode(ApiKey::Fetch, out)?;
            request.encode(FETCH_VERSION, out)
        });
        written.map_err(io::Error::other)?;
        self.stream.get_mut().write_all(out.as_bytes())
    }

    /// Reads a Fetch response and checks that its offsets are contiguous. Returns the size of its
    /// records in bytes.
    pub(crate) fn read_response(&mut self) -> io::Result<usize> {
        // Nothing before the error code is needed, so these bytes can stand for the name.
        self.skip_bytes(self.topic.len())?;
        let mut start = [0; RECORDS_POSITION];
        self.stream.read_exact(&mut start)?;
        let error = i16::from_be_bytes([start[ERROR_POSITION], start[ERROR_POSITION + 1]]);
        if error != 0 {
            return Err(io::Error::other(format!(
                "a Fetch failed with error {error}"
            )));
        }
        let [.., a, b, c, d] = start;
        let bytes = u32::from_be_bytes([a, b, c, d]) as usize;
        let mut read = 0;
        while read < bytes {
            let mut header = [0; BATCH_HEADER_BYTES];
            self.stream.read_exact(&mut header)?;
            let header = BatchHeader::parse(&header).map_err(io::Error::other)?;
            if header.base_offset != self.next_offset {
                return Err(io::Error::other(format!(
                    "offset {} is missing",
                    self.next_offset
                )));
            }
            self.skip_bytes(header.size - BATCH_HEADER_BYTES)?;
            (self.next_offset, read) = (header.end_offset(), read + header.size);
        }
        Ok(bytes)
    }

    fn skip_bytes(&mut self, mut bytes: usize) -> io::Result<()> {
        while bytes > 0 {
            let there = self.stream.fill_buf()?.len().min(bytes);
            if there == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.stream.consume(there);
            bytes -= there;
        }
        Ok(())
    }
}
