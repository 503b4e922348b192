//! Lazily encoded responses.
//!
//! Encoding a large response up front would let a client that stops reading pin a full copy of it
//! in memory. A [`Reply`] instead keeps long lists and large values as references to the store's
//! data, and encodes them chunk by chunk as they are sent. A large Range thus takes 16 bytes per
//! key. Only as much is encoded as the stream's flow control window accepts, so an unread stream
//! holds no buffer that other streams need. The total length is computed in advance, because the
//! gRPC frame header contains it.
//!
//! Both protobuf and JSON allow fields in any order, so the lazy fields are simply appended after
//! the rest of their message.

use super::error::{Error, Result};
use super::framing::WireFormat;
use super::messages::Empty;
use super::schema::{Message, write_json_key};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::{Buf, Bytes};
use std::collections::VecDeque;
use std::mem::take;

/// The size up to which a list, item or value is encoded immediately instead of lazily.
pub const EAGER_ENCODING_BYTES_MAX: usize = 2048;

/// A singular or repeated message field, identified by its protobuf tag and JSON name.
#[derive(Clone, Copy)]
pub enum Field {
    One(u8, &'static str),
    Many(u8, &'static str),
}

/// Writes the tag and length prefix of a length-delimited protobuf field.
pub fn write_field_prefix(field: Field, length: usize, out: &mut Vec<u8>) {
    let (Field::One(tag, _) | Field::Many(tag, _)) = field;
    out.push(tag << 3 | 2);
    prost::encode_length_delimiter(length, out).expect("a vector grows");
}

/// Returns the encoded size of a protobuf field with `length` bytes of content, including its tag
/// and length prefix.
pub fn field_len(length: usize) -> usize {
    1 + prost::length_delimiter_len(length) + length
}

impl Field {
    /// Writes the prefix of list item `index`: the tag and `length` in protobuf, or a separating
    /// comma in JSON.
    fn write_item_prefix(self, format: WireFormat, index: usize, length: usize, out: &mut Vec<u8>) {
        match format {
            WireFormat::Grpc => write_field_prefix(self, length, out),
            WireFormat::Json => out.extend((index > 0).then_some(b',')),
        }
    }
}

/// Encodes items of type `T` as elements of a list in a response.
pub trait ItemEncoder<T>: Send + 'static {
    /// Returns the number of bytes that [`Self::encode`] writes for `item`.
    fn encoded_len(&self, item: &T) -> usize;
    /// Appends the complete protobuf encoding of `item` to `out`.
    fn encode(&self, item: &T, out: &mut Vec<u8>);
    /// Converts `item` to a [`Reply`] in the given format, so that it can be sent in chunks.
    fn to_reply(&self, format: WireFormat, item: &T) -> Reply;
}

/// Encodes list items by converting each to a small message with the wrapped function.
pub struct MessageItemEncoder<T, M>(pub fn(&T) -> M);

impl<T: 'static, M: Message> ItemEncoder<T> for MessageItemEncoder<T, M> {
    fn encoded_len(&self, item: &T) -> usize {
        self.0(item).encoded_len()
    }

    fn encode(&self, item: &T, out: &mut Vec<u8>) {
        self.0(item).encode(out).expect("a vector grows");
    }

    fn to_reply(&self, format: WireFormat, item: &T) -> Reply {
        Reply::from_message(format, &self.0(item))
    }
}

/// A closure that encodes list items incrementally, with the same contract as
/// [`ReplySegment::write`].
type LazyListEncoder = Box<dyn FnMut(&mut Vec<u8>, usize) -> bool + Send>;

enum ReplySegment {
    Raw(Bytes),
    Base64(Bytes),
    Items(LazyListEncoder),
}

impl ReplySegment {
    /// Appends the next bytes of this piece to `out`, and returns whether more remain.
    ///
    /// `out` must be shorter than `goal` on entry, and may exceed it by about
    /// [`EAGER_ENCODING_BYTES_MAX`] on return.
    fn write(&mut self, out: &mut Vec<u8>, goal: usize) -> bool {
        let room = goal - out.len();
        match self {
            Self::Raw(bytes) => {
                let length = room.min(bytes.len());
                out.extend_from_slice(&bytes[..length]);
                bytes.advance(length);
                !bytes.is_empty()
            }
            Self::Base64(bytes) => {
                let length = (room.div_ceil(4) * 3).min(bytes.len());
                out.extend(BASE64_STANDARD.encode(&bytes[..length]).bytes());
                bytes.advance(length);
                !bytes.is_empty()
            }
            Self::Items(write) => write(out, goal),
        }
    }
}

/// A response message whose large fields are encoded lazily while it is sent.
pub struct Reply {
    format: WireFormat,
    segments: VecDeque<ReplySegment>,
    /// The number of encoded bytes that `segments` have yet to produce.
    segment_bytes_left: usize,
    /// Already encoded bytes that are sent after `segments`.
    encoded_tail: Vec<u8>,
}

impl Reply {
    /// Creates a reply from already encoded bytes.
    pub fn from_encoded(format: WireFormat, encoded_tail: Vec<u8>) -> Self {
        Self {
            format,
            segments: VecDeque::new(),
            segment_bytes_left: 0,
            encoded_tail,
        }
    }

    pub fn from_message(format: WireFormat, message: &impl Message) -> Self {
        // Leave spare capacity for the frame header and a short list, to avoid reallocating.
        let mut tail = Vec::with_capacity(message.encoded_len() + 32);
        match format {
            WireFormat::Grpc => message.encode(&mut tail).expect("a vector grows"),
            WireFormat::Json => message.write(&[], &mut tail),
        }
        Self::from_encoded(format, tail)
    }

    /// Creates a reply that encodes the content of a `bytes` field: raw in protobuf, or as a base64
    /// string in JSON.
    pub fn from_bytes_field(format: WireFormat, bytes: Bytes) -> Self {
        let mut reply = Self::from_encoded(format, Vec::new());
        let length = bytes.len();
        match format {
            WireFormat::Grpc => reply.add_segments([ReplySegment::Raw(bytes)], length),
            WireFormat::Json => {
                reply.encoded_tail.push(b'"');
                reply.add_segments([ReplySegment::Base64(bytes)], length.div_ceil(3) * 4);
                reply.encoded_tail.push(b'"');
            }
        }
        reply
    }

    /// Returns the number of bytes that remain to be sent.
    pub fn remaining_bytes(&self) -> usize {
        self.segment_bytes_left + self.encoded_tail.len()
    }

    /// Appends a field that contains `items`, each encoded by `show`.
    pub fn with_list_field<T: Send + 'static>(
        self,
        field: Field,
        items: Vec<T>,
        show: impl ItemEncoder<T>,
    ) -> Self {
        let format = self.format;
        let sizes = items.iter().enumerate().map(|(index, item)| match format {
            WireFormat::Grpc => field_len(show.encoded_len(item)),
            WireFormat::Json => {
                usize::from(index > 0) + show.to_reply(format, item).remaining_bytes()
            }
        });
        let bytes = sizes.sum();
        let mut items = items.into_iter().enumerate();
        let mut begun = None::<Self>;
        let mut write = move |out: &mut Vec<u8>, goal: usize| {
            if let Some(reply) = &mut begun {
                reply.write(out, goal);
                begun.take_if(|reply| reply.segments.is_empty());
            } else if let Some((index, item)) = items.next() {
                let length = show.encoded_len(&item);
                field.write_item_prefix(format, index, length, out);
                match format {
                    WireFormat::Grpc
                        if length <= EAGER_ENCODING_BYTES_MAX || out.len() + length <= goal =>
                    {
                        show.encode(&item, out);
                    }
                    _ => begun = Some(show.to_reply(format, &item)),
                }
            }
            begun.is_some() || items.len() > 0
        };
        match bytes {
            0 => self,
            1..=EAGER_ENCODING_BYTES_MAX => self.with_field(field, |reply| {
                reply.encoded_tail.reserve(bytes);
                while write(&mut reply.encoded_tail, usize::MAX) {}
            }),
            _ => self.with_field(field, |reply| {
                reply.add_segments([ReplySegment::Items(Box::new(write))], bytes);
            }),
        }
    }

    /// Appends a `bytes` field, unless `bytes` is `None`.
    pub fn with_bytes_field(self, field: Field, bytes: Option<Bytes>) -> Self {
        let Some(bytes) = bytes else { return self };
        let inner = Self::from_bytes_field(self.format, bytes);
        self.with_nested_replies(field, vec![inner])
    }

    /// Appends a field whose values are the given nested replies.
    pub fn with_nested_replies(self, field: Field, replies: Vec<Self>) -> Self {
        if replies.is_empty() {
            return self;
        }
        self.with_field(field, |outer| {
            for (index, inner) in replies.into_iter().enumerate() {
                field.write_item_prefix(
                    outer.format,
                    index,
                    inner.remaining_bytes(),
                    &mut outer.encoded_tail,
                );
                outer.append(inner);
            }
        })
    }

    /// Wraps this reply in an outer message, as that message's only field.
    pub fn wrap_in_message(self, tag: u8, name: &'static str) -> Self {
        Self::from_message(self.format, &Empty {})
            .with_nested_replies(Field::One(tag, name), vec![self])
    }

    /// Adds the framing required in an HTTP body: the gRPC length prefix, or a `result` wrapper and
    /// newline for streamed JSON. Fails if the reply is 2 GiB or larger.
    pub fn with_framing(mut self, is_in_stream: bool) -> Result<Self> {
        let length =
            i32::try_from(self.remaining_bytes()).map_err(|_| Error::RESPONSE_TOO_LARGE)?;
        match self.format {
            WireFormat::Json if !is_in_stream => {}
            WireFormat::Json => {
                self = self.wrap_in_message(1, "result");
                self.encoded_tail.push(b'\n');
            }
            WireFormat::Grpc => {
                let mut head = [0; 5];
                head[1..].copy_from_slice(&length.to_be_bytes());
                if self.segments.is_empty() {
                    drop(self.encoded_tail.splice(..0, head))
                } else {
                    self.prepend_bytes(head.to_vec())
                }
            }
        }
        Ok(self)
    }

    pub fn is_sent(&self) -> bool {
        self.remaining_bytes() == 0
    }

    /// Encodes and returns the next `length` bytes, or fewer at the end of the reply.
    pub fn next_chunk(&mut self, length: usize) -> Vec<u8> {
        if self.segments.is_empty() && self.encoded_tail.len() <= length {
            return take(&mut self.encoded_tail);
        }
        let mut chunk = Vec::with_capacity(
            self.remaining_bytes()
                .min(length.saturating_add(EAGER_ENCODING_BYTES_MAX)),
        );
        self.write(&mut chunk, length);
        if chunk.len() > length {
            self.prepend_bytes(chunk.split_off(length));
        }
        chunk
    }

    /// Encodes into `out` until it holds at least `goal` bytes or the reply is exhausted. Always
    /// leaves `encoded_tail` empty.
    fn write(&mut self, out: &mut Vec<u8>, goal: usize) {
        if !self.encoded_tail.is_empty() {
            self.add_segments([], 0);
        }
        let before = out.len();
        while out.len() < goal && !self.segments.is_empty() {
            self.segments.pop_front_if(|piece| !piece.write(out, goal));
        }
        self.segment_bytes_left -= out.len() - before;
        assert!(!self.segments.is_empty() || self.segment_bytes_left == 0);
    }

    fn with_field(mut self, field: Field, write: impl FnOnce(&mut Self)) -> Self {
        let (name, open, close) = match field {
            _ if self.format == WireFormat::Grpc => {
                write(&mut self);
                return self;
            }
            Field::One(_, name) => (name, "", "}"),
            Field::Many(_, name) => (name, "[", "]}"),
        };
        assert_eq!(self.encoded_tail.pop(), Some(b'}'));
        write_json_key(name, &mut self.encoded_tail);
        self.encoded_tail.extend(open.bytes());
        write(&mut self);
        self.encoded_tail.extend(close.bytes());
        self
    }

    fn append(&mut self, other: Self) {
        if !other.segments.is_empty() {
            self.add_segments(other.segments, other.segment_bytes_left);
        }
        self.encoded_tail.extend(other.encoded_tail);
    }

    fn prepend_bytes(&mut self, bytes: Vec<u8>) {
        self.segment_bytes_left += bytes.len();
        self.segments.push_front(ReplySegment::Raw(bytes.into()));
    }

    fn add_segments(&mut self, pieces: impl IntoIterator<Item = ReplySegment>, bytes: usize) {
        self.segment_bytes_left += self.encoded_tail.len() + bytes;
        if !self.encoded_tail.is_empty() {
            self.segments
                .push_back(ReplySegment::Raw(take(&mut self.encoded_tail).into()));
        }
        self.segments.extend(pieces);
    }
}
