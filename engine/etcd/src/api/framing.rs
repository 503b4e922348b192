//! Splits an HTTP body into gRPC or JSON messages and decodes them.

use super::checks::TXN_ITEMS_MAX;
use super::error::{Error, INTERNAL, INVALID_ARGUMENT, RESOURCE_EXHAUSTED, Result};
use super::schema::Message;
use bytes::{Buf, Bytes, BytesMut};
use std::io::Read;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WireFormat {
    /// gRPC framing: each protobuf message is prefixed with a compression flag and its length.
    Grpc,
    /// A sequence of concatenated JSON objects.
    Json,
}

impl WireFormat {
    /// Decodes one message in this format. Empty input yields the default message.
    pub fn decode<M: Message>(self, bytes: Bytes) -> Result<M> {
        if self == Self::Grpc || bytes.is_empty() {
            return Ok(M::decode(bytes)?);
        }
        (serde_json::from_slice(&bytes).map_err(|error| error.to_string()))
            .and_then(|value| M::read(&value, &[]))
            .map_err(|cause| Error::new(INVALID_ARGUMENT, cause))
    }
}

/// Parses the `grpc-timeout` header, which consists of up to eight digits and a unit.
pub fn parse_grpc_timeout(value: &[u8]) -> Result<Duration> {
    let parse = || {
        let (unit, digits) = value.split_last()?;
        let is_number = digits.len() <= 8 && digits.iter().all(u8::is_ascii_digit);
        let count = str::from_utf8(digits)
            .ok()
            .filter(|_| is_number)?
            .parse()
            .ok()?;
        let of_unit = match unit {
            b'H' => Duration::from_hours,
            b'M' => Duration::from_mins,
            b'S' => Duration::from_secs,
            b'm' => Duration::from_millis,
            b'u' => Duration::from_micros,
            b'n' => Duration::from_nanos,
            _ => return None,
        };
        Some(of_unit(count))
    };
    parse().ok_or_else(|| {
        let text = String::from_utf8_lossy(value);
        Error::new(
            INTERNAL,
            format!("malformed grpc-timeout: {text:.20}. Use a number and a unit, such as 5S"),
        )
    })
}

pub struct Framer {
    format: WireFormat,
    message_bytes_max: usize,
    buffer: BytesMut,
    json_scan: JsonScanState,
}

/// The state of an incremental scan for the end of a JSON object, kept so that each byte is read
/// only once.
#[derive(Default)]
struct JsonScanState {
    position: usize,
    depth: usize,
    item_count: usize,
    is_in_string: bool,
}

impl Framer {
    /// Creates a framer that accepts messages of up to `bytes_max` bytes. The limit is 50% higher
    /// for JSON, to allow for base64 encoding.
    pub fn new(format: WireFormat, bytes_max: usize) -> Self {
        let message_bytes_max = bytes_max
            + if format == WireFormat::Json {
                bytes_max / 2
            } else {
                0
            };
        Self {
            format,
            message_bytes_max,
            buffer: BytesMut::new(),
            json_scan: JsonScanState::default(),
        }
    }

    pub fn push(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    pub fn buffered_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Removes and returns the next message, or `None` if it has not fully arrived.
    pub fn pop(&mut self) -> Result<Option<Bytes>> {
        let is_compressed = self.format == WireFormat::Grpc && self.buffer.first() != Some(&0);
        let length = match self.format {
            WireFormat::Grpc => self.grpc_message_length()?,
            WireFormat::Json => self.json_message_length()?,
        };
        let message = length.map(|length| self.buffer.split_to(length).freeze());
        if length > Some(self.buffer.len()) || self.buffer.is_empty() {
            // Reallocate, so that an idle stream does not retain the buffer of a large message.
            self.buffer = BytesMut::from(&self.buffer[..]);
        }
        match message {
            Some(message) if is_compressed => self.decompress(&message).map(Some),
            _ => Ok(message),
        }
    }

    fn decompress(&self, message: &[u8]) -> Result<Bytes> {
        let mut plain = Vec::new();
        let read = flate2::bufread::GzDecoder::new(message)
            .take(self.message_bytes_max as u64 + 1)
            .read_to_end(&mut plain);
        read.map_err(|error| {
            Error::new(
                INTERNAL,
                format!("grpc: the message is not valid gzip: {error}"),
            )
        })?;
        self.check_message_size(plain.len()).map(|()| plain.into())
    }

    /// Checks that no partial message remains at the end of the body.
    pub fn check_no_partial_message(&self) -> Result<()> {
        match (self.buffered_bytes(), self.format) {
            (0, _) => Ok(()),
            (_, WireFormat::Grpc) => Err(Error::new(INTERNAL, "unexpected EOF")),
            (_, WireFormat::Json) => Err(Error::new(INVALID_ARGUMENT, "unexpected EOF")),
        }
    }

    fn check_message_size(&self, length: usize) -> Result<()> {
        match self.message_bytes_max {
            max if length <= max => Ok(()),
            max => Err(Error::new(
                RESOURCE_EXHAUSTED,
                format!("grpc: received message larger than max ({length} vs. {max})"),
            )),
        }
    }

    fn grpc_message_length(&mut self) -> Result<Option<usize>> {
        let Some(&[_, ref length @ ..]) = self.buffer.first_chunk::<5>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*length) as usize;
        self.check_message_size(length)?;
        Ok((self.buffer.len() >= 5 + length)
            .then_some(length)
            .inspect(|_| self.buffer.advance(5)))
    }

    fn json_message_length(&mut self) -> Result<Option<usize>> {
        self.buffer
            .advance(self.buffer.len() - self.buffer.trim_ascii_start().len());
        if self.buffer.first().is_some_and(|first| *first != b'{') {
            return Err(Error::new(
                INVALID_ARGUMENT,
                "the request must be a JSON object",
            ));
        }
        while let Some(byte) = self.buffer.get(self.json_scan.position) {
            self.check_message_size(self.json_scan.position + 1)?;
            let scan = &mut self.json_scan;
            scan.position += 1;
            match (scan.is_in_string, byte) {
                (true, b'\\') => scan.position += 1,
                (_, b'"') => scan.is_in_string ^= true,
                (false, b'{' | b'[') => {
                    (scan.depth, scan.item_count) = (scan.depth + 1, scan.item_count + 1)
                }
                (false, b'}' | b']') => scan.depth -= 1,
                (false, b',') => scan.item_count += 1,
                _ => {}
            }
            if scan.depth == 0 {
                Error::TOO_MANY_OPS.unless(scan.item_count <= 2 * TXN_ITEMS_MAX)?;
                return Ok(Some(std::mem::take(scan).position));
            }
        }
        Ok(None)
    }
}
