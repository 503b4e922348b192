//! Splits a byte stream into frames, for both clients and servers.
//!
//! A frame is an int32 length followed by that many bytes. Small frames share a buffer, while a
//! large frame gets its own. The length is untrusted, so that buffer grows only as bytes arrive. A
//! caller with enough memory budget can instead preallocate it and receive directly into it.

use crate::Writer;
use bytes::{Buf, Bytes, BytesMut};

/// Size of the length before each frame, in bytes.
pub const LENGTH_SIZE: usize = 4;

/// The default frame size limit: an 8 MiB batch plus overhead.
pub const FRAME_BYTES_MAX: usize = 9 << 20;

/// The initial size of the input buffer, which small frames share.
const INPUT_BUFFER_BYTES_MIN: usize = 16 << 10;

/// The size from which a frame gets its own allocation, so that its records can be kept without
/// copying.
pub const LARGE_FRAME_THRESHOLD_BYTES: usize = 64 << 10;

/// An invalid frame length, after which the stream cannot be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FrameError {
    /// The frame's length prefix is negative.
    #[error("the frame has the negative length {length}")]
    Negative {
        /// The length declared in the input.
        length: i32,
    },
    /// The frame exceeds the size limit.
    #[error("{}", frame_too_large_message(*length, *bytes_max))]
    TooLarge {
        /// The length declared in the input.
        length: usize,
        /// The size limit that was exceeded.
        bytes_max: usize,
    },
}

impl FrameError {
    /// Returns whether the supposed length is really the start of a TLS record.
    #[must_use]
    pub fn is_tls(&self) -> bool {
        matches!(self, Self::TooLarge { length, .. } if is_tls_record_start(*length))
    }
}

/// Returns whether a length prefix has the first bytes of a TLS handshake or alert.
fn is_tls_record_start(length: usize) -> bool {
    matches!(length >> 16, 0x1603 | 0x1503)
}

fn frame_too_large_message(length: usize, bytes_max: usize) -> String {
    if is_tls_record_start(length) {
        "the bytes belong to TLS: the other side encrypts this connection, and this side does not. \
         Use the same security.protocol on both"
            .to_owned()
    } else {
        format!("the frame has {length} bytes, but at most {bytes_max} are allowed")
    }
}

/// The information available from the first bytes of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameStart {
    /// The frame size without the length prefix, at least 2.
    pub length: usize,
    /// The first two bytes of the frame, which in a request are the API key.
    pub first_int16: i16,
    /// Whether the entire frame has been received.
    pub is_whole: bool,
}

/// A buffer that reassembles received bytes into frames.
#[derive(Debug)]
pub struct FrameReader {
    /// The next frame, if it is a large one.
    large_frame: Option<LargeFrame>,
    /// The buffered input, following the large frame if there is one.
    input: BytesMut,
    /// Bytes of a discarded frame that are still to come.
    bytes_to_discard: usize,
    /// The size from which a frame gets its own allocation.
    large_frame_bytes_min: usize,
    frame_bytes_max: usize,
}

#[derive(Debug)]
struct LargeFrame {
    length: usize,
    first_int16: i16,
    /// The bytes of the frame received so far. Empty while the caller has taken the buffer to
    /// receive directly into it.
    bytes: Vec<u8>,
    /// Whether the buffer has been preallocated to the full frame length.
    is_preallocated: bool,
    /// How many bytes of the frame had arrived when [`FrameReader::take_large_frame_buffer`] last
    /// handed its buffer to the caller.
    bytes_in_taken_buffer: usize,
}

impl LargeFrame {
    /// Appends the bytes that belong to this frame and returns the rest. Capacity grows to at most
    /// twice the received size.
    fn append_bytes<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        let (own, rest) = bytes.split_at(bytes.len().min(self.length - self.bytes.len()));
        let needed = self.bytes.len() + own.len();
        if needed > self.bytes.capacity() {
            self.bytes
                .reserve_exact(self.length.min(2 * needed) - self.bytes.len());
        }
        self.bytes.extend_from_slice(own);
        rest
    }
}

impl FrameReader {
    /// Raises the frame size limit to at least `frame_bytes_max`.
    pub fn raise_frame_size_limit(&mut self, frame_bytes_max: usize) {
        self.frame_bytes_max = self.frame_bytes_max.max(frame_bytes_max);
    }

    /// Gives frames of at least `bytes_min` their own allocation, even if they are below
    /// [`LARGE_FRAME_THRESHOLD_BYTES`].
    pub fn lower_large_frame_threshold(&mut self, bytes_min: usize) {
        self.large_frame_bytes_min = self.large_frame_bytes_min.min(bytes_min);
    }

    /// Creates a reader that rejects frames larger than `frame_bytes_max`, excluding the length
    /// prefix.
    #[must_use]
    pub fn new(frame_bytes_max: usize) -> Self {
        Self {
            large_frame: None,
            input: BytesMut::new(),
            bytes_to_discard: 0,
            large_frame_bytes_min: LARGE_FRAME_THRESHOLD_BYTES,
            frame_bytes_max,
        }
    }

    /// Buffers bytes received from the stream.
    pub fn received(&mut self, bytes: &[u8]) {
        let (discarded, bytes) = bytes.split_at(self.bytes_to_discard.min(bytes.len()));
        self.bytes_to_discard -= discarded.len();
        let bytes = if let Some(large) = &mut self.large_frame {
            large.append_bytes(bytes)
        } else if self.input.is_empty()
            && let Some(large) = self.large_frame_starting_in(bytes)
        {
            // Passing through the shared buffer would copy these bytes twice.
            let large = self.large_frame.insert(large);
            large.append_bytes(&bytes[LENGTH_SIZE..])
        } else {
            bytes
        };
        if bytes.len() > self.input.capacity() - self.input.len() {
            self.input.reserve(
                bytes
                    .len()
                    .max(INPUT_BUFFER_BYTES_MIN.saturating_sub(self.input.len())),
            );
        }
        self.input.extend_from_slice(bytes);
        self.detach_large_frame();
    }

    /// Moves the next frame to memory of its own, if it is large.
    #[inline]
    fn detach_large_frame(&mut self) {
        if self.large_frame.is_none()
            && let Some(large) = self.large_frame_starting_in(&self.input)
        {
            let large = self.large_frame.insert(large);
            let rest = large.append_bytes(&self.input[LENGTH_SIZE..]).len();
            self.input.advance(self.input.len() - rest);
        }
    }

    /// Returns an empty large frame if `bytes` begins with a valid length for one.
    #[inline]
    fn large_frame_starting_in(&self, bytes: &[u8]) -> Option<LargeFrame> {
        let (length, rest) = bytes.split_first_chunk()?;
        let length = usize::try_from(i32::from_be_bytes(*length)).ok()?;
        if !(self.large_frame_bytes_min..=self.frame_bytes_max).contains(&length) {
            return None;
        }
        Some(LargeFrame {
            length,
            first_int16: i16::from_be_bytes(*rest.first_chunk()?),
            bytes: Vec::new(),
            is_preallocated: false,
            bytes_in_taken_buffer: 0,
        })
    }

    /// Lends out the buffer of an incomplete large frame, preallocated to its full size. Receive
    /// into it, then call [`Self::return_large_frame_buffer`].
    ///
    /// `may_reserve(received, length)` decides whether preallocation is allowed.
    #[inline]
    pub fn take_large_frame_buffer(
        &mut self,
        may_reserve: impl FnOnce(usize, usize) -> bool,
    ) -> Option<Vec<u8>> {
        let large = self.large_frame.as_mut()?;
        let arrived = large.bytes.len();
        let length = large.length;
        (arrived < length && (large.is_preallocated || may_reserve(arrived, length))).then(|| {
            (large.is_preallocated, large.bytes_in_taken_buffer) = (true, arrived);
            large.bytes.reserve_exact(length - arrived);
            std::mem::take(&mut large.bytes)
        })
    }

    /// Accepts the buffer that [`Self::take_large_frame_buffer`] handed out, with the newly
    /// received bytes.
    ///
    /// # Panics
    /// Panics if no buffer is lent out.
    pub fn return_large_frame_buffer(&mut self, mut bytes: Vec<u8>) {
        let large = self
            .large_frame
            .as_mut()
            .filter(|large| large.bytes.is_empty())
            .expect("a frame is lent");
        // An allocator may give more room than it was asked for.
        self.input
            .extend_from_slice(bytes.get(large.length..).unwrap_or_default());
        bytes.truncate(large.length);
        large.bytes = bytes;
    }

    /// Returns the next complete frame without its length prefix.
    ///
    /// # Errors
    /// Fails as soon as an invalid length is received.
    pub fn next_frame(&mut self) -> Result<Option<Bytes>, FrameError> {
        let frame = if self.large_frame.is_some() {
            self.large_frame
                .take_if(|large| large.bytes.len() == large.length)
                .map(|large| large.bytes.into())
        } else {
            self.peek_length_prefix()?
                .filter(|length| self.input.len() >= LENGTH_SIZE + length)
                .map(|length| {
                    self.input.advance(LENGTH_SIZE);
                    self.input.split_to(length).freeze()
                })
        };
        self.detach_large_frame();
        Ok(frame)
    }

    /// Returns the next frame's length and first two bytes once they have arrived.
    ///
    /// # Errors
    /// See [`FrameReader::next_frame`].
    #[inline]
    pub fn peek(&self) -> Result<Option<FrameStart>, FrameError> {
        if let Some(large) = &self.large_frame {
            return Ok(Some(FrameStart {
                length: large.length,
                first_int16: large.first_int16,
                is_whole: large.bytes.len() == large.length,
            }));
        }
        let Some(length) = self.peek_length_prefix()? else {
            return Ok(None);
        };
        let head = self.input.get(LENGTH_SIZE..LENGTH_SIZE + 2);
        let head = head.filter(|_| length >= 2);
        Ok(head.map(|head| FrameStart {
            length,
            first_int16: i16::from_be_bytes([head[0], head[1]]),
            is_whole: self.input.len() >= LENGTH_SIZE + length,
        }))
    }

    /// Returns the number of received bytes not yet returned as frames.
    #[must_use]
    pub fn buffered(&self) -> usize {
        let arrived =
            |large: &LargeFrame| LENGTH_SIZE + large.bytes.len().max(large.bytes_in_taken_buffer);
        self.large_frame.as_ref().map_or(0, arrived) + self.input.len()
    }

    /// Like [`Self::buffered`], but counts a preallocated frame at its full size.
    #[must_use]
    pub fn memory_usage_bytes(&self) -> usize {
        match &self.large_frame {
            Some(large) if large.is_preallocated => LENGTH_SIZE + large.length + self.input.len(),
            _ => self.buffered(),
        }
    }

    /// Returns whether the reader is at a frame boundary with nothing buffered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.large_frame.is_none() && self.input.is_empty() && !self.is_discarding()
    }

    /// Returns the bytes received so far of an oversized frame, without its length prefix.
    pub fn oversized_frame_prefix(&self) -> &[u8] {
        self.input.get(LENGTH_SIZE..).unwrap_or_default()
    }

    /// Discards the next frame of `length` bytes, including bytes that have yet to arrive.
    pub fn discard_frame(&mut self, length: usize) {
        let there = self.input.len().min(LENGTH_SIZE + length);
        self.input.advance(there);
        self.bytes_to_discard = LENGTH_SIZE + length - there;
        self.detach_large_frame();
    }

    /// Returns whether the reader is skipping the rest of a frame.
    pub fn is_discarding(&self) -> bool {
        self.bytes_to_discard > 0
    }

    /// Returns the validated length prefix of the next frame, if it has arrived.
    fn peek_length_prefix(&self) -> Result<Option<usize>, FrameError> {
        let Some(length) = self.input.first_chunk::<LENGTH_SIZE>() else {
            return Ok(None);
        };
        let length = i32::from_be_bytes(*length);
        let Ok(length_bytes) = usize::try_from(length) else {
            return Err(FrameError::Negative { length });
        };
        let bytes_max = self.frame_bytes_max;
        if length_bytes > bytes_max {
            return Err(FrameError::TooLarge {
                length: length_bytes,
                bytes_max,
            });
        }
        Ok(Some(length_bytes))
    }
}

/// Appends a length-prefixed frame whose contents `write` produces.
///
/// # Errors
/// Returns the error from `write`, leaving `out` unchanged.
///
/// # Panics
/// Panics if the frame exceeds `i32::MAX` bytes, far above the limits that callers enforce.
pub fn write_frame<E>(
    out: &mut Writer,
    write: impl FnOnce(&mut Writer) -> Result<(), E>,
) -> Result<(), E> {
    let start = out.len();
    out.write_int32(0);
    if let Err(error) = write(out) {
        out.truncate(start);
        return Err(error);
    }
    let length = out.len() - start - LENGTH_SIZE;
    out.overwrite_int32(start, i32::try_from(length).expect("frames are bounded"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn length_prefix_allocates_nothing_before_the_bytes_arrive() {
        let mut reader = FrameReader::new(FRAME_BYTES_MAX);
        let frame = vec![7; FRAME_BYTES_MAX];
        reader.received(&i32::try_from(frame.len()).unwrap().to_be_bytes());
        assert_eq!(reader.next_frame(), Ok(None));
        for chunk in frame.chunks(10_000) {
            let bound = INPUT_BUFFER_BYTES_MIN.max(2 * (reader.buffered() + chunk.len()));
            reader.received(chunk);
            assert!(
                reader
                    .large_frame
                    .as_ref()
                    .map_or(0, |large| large.bytes.capacity())
                    <= bound,
                "{} bytes",
                reader
                    .large_frame
                    .as_ref()
                    .map_or(0, |large| large.bytes.capacity())
            );
        }
        assert_eq!(reader.next_frame(), Ok(Some(Bytes::from(frame))));
    }

    #[test]
    fn frame_prefix_is_available_before_the_frame_is_complete() {
        let mut reader = FrameReader::new(FRAME_BYTES_MAX);
        reader.received(&[0, 0, 0, 3, 0]);
        assert_eq!(reader.peek(), Ok(None));
        reader.received(&[7]);
        let start = FrameStart {
            length: 3,
            first_int16: 7,
            is_whole: false,
        };
        assert_eq!(reader.peek(), Ok(Some(start)));
        reader.received(&[9]);
        let whole = FrameStart {
            is_whole: true,
            ..start
        };
        assert_eq!(reader.peek(), Ok(Some(whole)));
        let mut tiny = FrameReader::new(FRAME_BYTES_MAX);
        tiny.received(&[0, 0, 0, 1, 0, 0, 0, 0, 0]);
        assert_eq!(tiny.peek(), Ok(None), "no two bytes in it");
    }

    #[test]
    fn frames_after_a_large_frame_survive_buffer_growth() {
        let mut reader = FrameReader::new(1 << 20);
        let mut stream = Vec::new();
        for length in [0_usize, 100_000, 3, 50_000, 1] {
            stream.extend(i32::try_from(length).unwrap().to_be_bytes());
            stream.extend(vec![length as u8; length]);
        }
        let mut lengths = Vec::new();
        for chunk in stream.chunks(1234) {
            reader.received(chunk);
            while let Some(frame) = reader.next_frame().unwrap() {
                assert!(frame.iter().all(|byte| *byte == frame.len() as u8));
                lengths.push(frame.len());
            }
        }
        assert_eq!(lengths, [0, 100_000, 3, 50_000, 1]);
        assert!(reader.is_empty());
    }

    #[test]
    fn frames_above_a_lowered_threshold_own_their_memory_wherever_the_stream_is_cut() {
        let frames = [100, 3, 99, 150, 100, 2].map(|length| vec![length; length.into()]);
        let with_length =
            |frame: &Vec<u8>| [&(frame.len() as i32).to_be_bytes()[..], frame].concat();
        let stream: Vec<u8> = frames.iter().flat_map(with_length).collect();
        for chunk_bytes in 1..=stream.len() {
            let mut reader = FrameReader::new(150);
            reader.lower_large_frame_threshold(100);
            let mut found = Vec::new();
            for chunk in stream.chunks(chunk_bytes) {
                reader.received(chunk);
                found.extend(std::iter::from_fn(|| reader.next_frame().unwrap()));
            }
            assert_eq!(found, frames, "chunks of {chunk_bytes}");
            for large in found.into_iter().filter(|frame| frame.len() >= 100) {
                let own = large.try_into_mut().expect("no other frame shares it");
                assert_eq!(own.capacity(), own.len(), "chunks of {chunk_bytes}");
            }
        }
    }

    #[test]
    fn failed_frame_encoding_leaves_no_partial_output() {
        let mut out = Writer::new();
        write_frame(&mut out, |out| -> Result<(), ()> {
            out.put(b"good");
            Ok(())
        })
        .unwrap();
        let failed = write_frame(&mut out, |out| {
            out.put(b"half");
            Err("broken")
        });
        assert_eq!(failed, Err("broken"));
        assert_eq!(out.as_bytes(), b"\0\0\0\x04good");
    }

    #[test]
    fn large_frame_is_received_directly_into_its_own_buffer() {
        let body: Vec<u8> = (0..300_000_u32).map(|at| at as u8).collect();
        let mut reader = FrameReader::new(FRAME_BYTES_MAX);
        reader.received(
            &[
                &[0, 0, 0, 1, 7][..],
                &300_000_i32.to_be_bytes(),
                &body[..100],
            ]
            .concat(),
        );
        assert_eq!(reader.next_frame(), Ok(Some(vec![7].into())));
        assert_eq!(
            (
                reader.take_large_frame_buffer(|_, _| false),
                reader.buffered()
            ),
            (None, 104)
        );
        let mut buffer = reader.take_large_frame_buffer(|_, _| true).unwrap();
        assert_eq!(
            (
                reader.next_frame(),
                reader.buffered(),
                reader.memory_usage_bytes()
            ),
            (Ok(None), 104, 300_004)
        );
        let address = buffer.as_ptr();
        buffer.extend_from_slice(&body[100..]);
        reader.return_large_frame_buffer(buffer);
        let frame = reader.next_frame().unwrap().unwrap();
        assert!(
            frame == body && frame.as_ptr() == address && frame.is_unique() && reader.is_empty()
        );
    }
}
