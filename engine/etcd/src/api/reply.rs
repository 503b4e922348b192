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
use super::framing::Format;
use super::messages::Empty;
use super::schema::{Message, write_name};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::{Buf, Bytes};
use std::collections::VecDeque;
use std::mem::take;

/// The size up to which a list, item or value is encoded immediately instead of lazily.
pub const EAGER_ENCODING_BYTES: usize = 2048;

/// A singular or repeated message field, identified by its protobuf tag and JSON name.
#[derive(Clone, Copy)]
pub enum Field {
    One(u8, &'static str),
    Many(u8, &'static str),
}

/// Writes the tag and length prefix of a length-delimited protobuf field.
pub fn begin_field(field: Field, length: usize, out: &mut Vec<u8>) {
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
    fn begin(self, format: Format, index: usize, length: usize, out: &mut Vec<u8>) {
        match format {
            Format::Grpc => begin_field(self, length, out),
            Format::Json => out.extend((index > 0).then_some(b',')),
        }
    }
}

/// Encodes items of type `T` as elements of a list in a response.
pub trait Show<T>: Send + 'static {
    /// Returns the number of bytes that [`Self::encode`] writes for `item`.
    fn encoded_len(&self, item: &T) -> usize;
    /// Appends the complete protobuf encoding of `item` to `out`.
    fn encode(&self, item: &T, out: &mut Vec<u8>);
    /// Converts `item` to a [`Reply`] in the given format, so that it can be sent in chunks.
    fn reply(&self, format: Format, item: &T) -> Reply;
}

/// Encodes list items by converting each to a small message with the wrapped function.
pub struct AsMessage<T, M>(pub fn(&T) -> M);

impl<T: 'static, M: Message> Show<T> for AsMessage<T, M> {
    fn encoded_len(&self, item: &T) -> usize {
        self.0(item).encoded_len()
    }

    fn encode(&self, item: &T, out: &mut Vec<u8>) {
        self.0(item).encode(out).expect("a vector grows");
    }

    fn reply(&self, format: Format, item: &T) -> Reply {
        Reply::of(format, &self.0(item))
    }
}

/// A closure that encodes list items incrementally, with the same contract as [`Piece::write`].
type Writer = Box<dyn FnMut(&mut Vec<u8>, usize) -> bool + Send>;

enum Piece {
    Raw(Bytes),
    Base64(Bytes),
    Items(Writer),
}

impl Piece {
    /// Appends the next bytes of this piece to `out`, and returns whether more remain.
    ///
    /// `out` must be shorter than `goal` on entry, and may exceed it by about
    /// [`EAGER_ENCODING_BYTES`] on return.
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
    format: Format,
    pieces: VecDeque<Piece>,
    /// The number of encoded bytes that `pieces` have yet to produce.
    piece_bytes: usize,
    /// Already encoded bytes that are sent after `pieces`.
    tail: Vec<u8>,
}

impl Reply {
    /// Creates a reply from already encoded bytes.
    pub fn raw(format: Format, tail: Vec<u8>) -> Self {
        Self {
            format,
            pieces: VecDeque::new(),
            piece_bytes: 0,
            tail,
        }
    }

    pub fn of(format: Format, message: &impl Message) -> Self {
        // Leave spare capacity for the frame header and a short list, to avoid reallocating.
        let mut tail = Vec::with_capacity(message.encoded_len() + 32);
        match format {
            Format::Grpc => message.encode(&mut tail).expect("a vector grows"),
            Format::Json => message.write(&[], &mut tail),
        }
        Self::raw(format, tail)
    }

    /// Creates a reply that encodes the content of a `bytes` field: raw in protobuf, or as a base64
    /// string in JSON.
    pub fn of_bytes(format: Format, bytes: Bytes) -> Self {
        let mut reply = Self::raw(format, Vec::new());
        let length = bytes.len();
        match format {
            Format::Grpc => reply.add_pieces([Piece::Raw(bytes)], length),
            Format::Json => {
                reply.tail.push(b'"');
                reply.add_pieces([Piece::Base64(bytes)], length.div_ceil(3) * 4);
                reply.tail.push(b'"');
            }
        }
        reply
    }

    /// Returns the number of bytes that remain to be sent.
    pub fn bytes(&self) -> usize {
        self.piece_bytes + self.tail.len()
    }

    /// Appends a field that contains `items`, each encoded by `show`.
    pub fn with_items<T: Send + 'static>(
        self,
        field: Field,
        items: Vec<T>,
        show: impl Show<T>,
    ) -> Self {
        let format = self.format;
        let sizes = items.iter().enumerate().map(|(index, item)| match format {
            Format::Grpc => field_len(show.encoded_len(item)),
            Format::Json => usize::from(index > 0) + show.reply(format, item).bytes(),
        });
        let bytes = sizes.sum();
        let mut items = items.into_iter().enumerate();
        let mut begun = None::<Self>;
        let mut write = move |out: &mut Vec<u8>, goal: usize| {
            if let Some(reply) = &mut begun {
                reply.write(out, goal);
                begun.take_if(|reply| reply.pieces.is_empty());
            } else if let Some((index, item)) = items.next() {
                let length = show.encoded_len(&item);
                field.begin(format, index, length, out);
                match format {
                    Format::Grpc
                        if length <= EAGER_ENCODING_BYTES || out.len() + length <= goal =>
                    {
                        show.encode(&item, out);
                    }
                    _ => begun = Some(show.reply(format, &item)),
                }
            }
            begun.is_some() || items.len() > 0
        };
        match bytes {
            0 => self,
            1..=EAGER_ENCODING_BYTES => self.with_field(field, |reply| {
                reply.tail.reserve(bytes);
                while write(&mut reply.tail, usize::MAX) {}
            }),
            _ => self.with_field(field, |reply| {
                reply.add_pieces([Piece::Items(Box::new(write))], bytes);
            }),
        }
    }

    /// Appends a `bytes` field, unless `bytes` is `None`.
    pub fn with_bytes(self, field: Field, bytes: Option<Bytes>) -> Self {
        let Some(bytes) = bytes else { return self };
        let inner = Self::of_bytes(self.format, bytes);
        self.with_replies(field, vec![inner])
    }

    /// Appends a field whose values are the given nested replies.
    pub fn with_replies(self, field: Field, replies: Vec<Self>) -> Self {
        if replies.is_empty() {
            return self;
        }
        self.with_field(field, |outer| {
            for (index, inner) in replies.into_iter().enumerate() {
                field.begin(outer.format, index, inner.bytes(), &mut outer.tail);
                outer.append(inner);
            }
        })
    }

    /// Wraps this reply in an outer message, as that message's only field.
    pub fn wrap_in(self, tag: u8, name: &'static str) -> Self {
        Self::of(self.format, &Empty {}).with_replies(Field::One(tag, name), vec![self])
    }

    /// Adds the framing required in an HTTP body: the gRPC length prefix, or a `result` wrapper and
    /// newline for streamed JSON. Fails if the reply is 2 GiB or larger.
    pub fn framed(mut self, is_in_stream: bool) -> Result<Self> {
        let length = i32::try_from(self.bytes()).map_err(|_| Error::RESPONSE_TOO_LARGE)?;
        match self.format {
            Format::Json if !is_in_stream => {}
            Format::Json => {
                self = self.wrap_in(1, "result");
                self.tail.push(b'\n');
            }
            Format::Grpc => {
                let mut head = [0; 5];
                head[1..].copy_from_slice(&length.to_be_bytes());
                if self.pieces.is_empty() {
                    drop(self.tail.splice(..0, head))
                } else {
                    self.put_first(head.to_vec())
                }
            }
        }
        Ok(self)
    }

    pub fn is_sent(&self) -> bool {
        self.bytes() == 0
    }

    /// Encodes and returns the next `length` bytes, or fewer at the end of the reply.
    pub fn next_chunk(&mut self, length: usize) -> Vec<u8> {
        if self.pieces.is_empty() && self.tail.len() <= length {
            return take(&mut self.tail);
        }
        let mut chunk = Vec::with_capacity(
            self.bytes()
                .min(length.saturating_add(EAGER_ENCODING_BYTES)),
        );
        self.write(&mut chunk, length);
        if chunk.len() > length {
            self.put_first(chunk.split_off(length));
        }
        chunk
    }

    /// Encodes into `out` until it holds at least `goal` bytes or the reply is exhausted. Always
    /// leaves `tail` empty.
    fn write(&mut self, out: &mut Vec<u8>, goal: usize) {
        if !self.tail.is_empty() {
            self.add_pieces([], 0);
        }
        let before = out.len();
        while out.len() < goal && !self.pieces.is_empty() {
            self.pieces.pop_front_if(|piece| !piece.write(out, goal));
        }
        self.piece_bytes -= out.len() - before;
        assert!(!self.pieces.is_empty() || self.piece_bytes == 0);
    }

    fn with_field(mut self, field: Field, write: impl FnOnce(&mut Self)) -> Self {
        let (name, open, close) = match field {
            _ if self.format == Format::Grpc => {
                write(&mut self);
                return self;
            }
            Field::One(_, name) => (name, "", "}"),
            Field::Many(_, name) => (name, "[", "]}"),
        };
        assert_eq!(self.tail.pop(), Some(b'}'));
        write_name(name, &mut self.tail);
        self.tail.extend(open.bytes());
        write(&mut self);
        self.tail.extend(close.bytes());
        self
    }

    fn append(&mut self, other: Self) {
        if !other.pieces.is_empty() {
            self.add_pieces(other.pieces, other.piece_bytes);
        }
        self.tail.extend(other.tail);
    }

    fn put_first(&mut self, bytes: Vec<u8>) {
        self.piece_bytes += bytes.len();
        self.pieces.push_front(Piece::Raw(bytes.into()));
    }

    fn add_pieces(&mut self, pieces: impl IntoIterator<Item = Piece>, bytes: usize) {
        self.piece_bytes += self.tail.len() + bytes;
        if !self.tail.is_empty() {
            self.pieces
                .push_back(Piece::Raw(take(&mut self.tail).into()));
        }
        self.pieces.extend(pieces);
    }
}
