//! Splits an HTTP body into gRPC or JSON messages and decodes them.

use super::checks::TXN_ITEMS_MAX;
use super::error::{Error, INTERNAL, INVALID_ARGUMENT, RESOURCE_EXHAUSTED, Result};
use super::schema::Message;
use bytes::{Buf, Bytes, BytesMut};
use std::io::Read;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// gRPC framing: each protobuf message is prefixed with a compression flag and its length.
    Grpc,
    /// A sequence of concatenated JSON objects.
    Json,
}

impl Format {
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
pub fn timeout_of(value: &[u8]) -> Result<Duration> {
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
    format: Format,
    bytes_max: usize,
    buffer: BytesMut,
    scan: Scan,
}

/// The state of an incremental scan for the end of a JSON object, kept so that each byte is read
/// only once.
#[derive(Default)]
struct Scan {
    at: usize,
    depth: usize,
    parts: usize,
    is_in_text: bool,
}

impl Framer {
    /// Creates a framer that accepts messages of up to `bytes_max` bytes. The limit is 50% higher
    /// for JSON, to allow for base64 encoding.
    pub fn new(format: Format, bytes_max: usize) -> Self {
        let bytes_max = bytes_max
            + if format == Format::Json {
                bytes_max / 2
            } else {
                0
            };
        Self {
            format,
            bytes_max,
            buffer: BytesMut::new(),
            scan: Scan::default(),
        }
    }

    pub fn push(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    pub fn buffered(&self) -> usize {
        self.buffer.len()
    }

    /// Removes and returns the next message, or `None` if it has not fully arrived.
    pub fn pop(&mut self) -> Result<Option<Bytes>> {
        let is_compressed = self.format == Format::Grpc && self.buffer.first() != Some(&0);
        let length = match self.format {
            Format::Grpc => self.grpc_length()?,
            Format::Json => self.json_length()?,
        };
        let message = length.map(|length| self.buffer.split_to(length).freeze());
        if length > Some(self.buffer.len()) {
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
            .take(self.bytes_max as u64 + 1)
            .read_to_end(&mut plain);
        read.map_err(|error| {
            Error::new(
                INTERNAL,
                format!("grpc: the message is not valid gzip: {error}"),
            )
        })?;
        self.check(plain.len()).map(|()| plain.into())
    }

    /// Checks that no partial message remains at the end of the body.
    pub fn finish(&self) -> Result<()> {
        match (self.buffered(), self.format) {
            (0, _) => Ok(()),
            (_, Format::Grpc) => Err(Error::new(INTERNAL, "unexpected EOF")),
            (_, Format::Json) => Err(Error::new(INVALID_ARGUMENT, "unexpected EOF")),
        }
    }

    fn check(&self, length: usize) -> Result<()> {
        match self.bytes_max {
            max if length <= max => Ok(()),
            max => Err(Error::new(
                RESOURCE_EXHAUSTED,
                format!("grpc: received message larger than max ({length} vs. {max})"),
            )),
        }
    }

    fn grpc_length(&mut self) -> Result<Option<usize>> {
        let Some(&[_, ref length @ ..]) = self.buffer.first_chunk::<5>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*length) as usize;
        self.check(length)?;
        Ok((self.buffer.len() >= 5 + length)
            .then_some(length)
            .inspect(|_| self.buffer.advance(5)))
    }

    fn json_length(&mut self) -> Result<Option<usize>> {
        self.buffer
            .advance(self.buffer.len() - self.buffer.trim_ascii_start().len());
        if self.buffer.first().is_some_and(|first| *first != b'{') {
            return Err(Error::new(
                INVALID_ARGUMENT,
                "the request must be a JSON object",
            ));
        }
        while let Some(byte) = self.buffer.get(self.scan.at) {
            self.check(self.scan.at + 1)?;
            let scan = &mut self.scan;
            scan.at += 1;
            match (scan.is_in_text, byte) {
                (true, b'\\') => scan.at += 1,
                (_, b'"') => scan.is_in_text ^= true,
                (false, b'{' | b'[') => (scan.depth, scan.parts) = (scan.depth + 1, scan.parts + 1),
                (false, b'}' | b']') => scan.depth -= 1,
                (false, b',') => scan.parts += 1,
                _ => {}
            }
            if scan.depth == 0 {
                Error::TOO_MANY_OPS.unless(scan.parts <= 2 * TXN_ITEMS_MAX)?;
                return Ok(Some(std::mem::take(scan).at));
            }
        }
        Ok(None)
    }
}
