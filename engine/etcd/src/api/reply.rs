//! A message whose long lists are encoded only while they are sent.
//!
//! Both formats allow fields in any order, so each list follows the rest of its message.

use super::error::{Error, Result};
use super::framing::Format;
use super::messages::Empty;
use super::schema::{Message, write_name};
use std::borrow::Cow;
use std::collections::VecDeque;
use std::mem::take;

/// Shorter lists are encoded at once.
const EAGER_BYTES: usize = 1024;

/// The tag and the name of a field.
#[derive(Clone, Copy)]
pub enum Field {
    One(u8, &'static str),
    Many(u8, &'static str),
}

impl Field {
    /// Begins its item `index`, which has `length` bytes.
    fn begin(self, format: Format, index: usize, length: usize, out: &mut Vec<u8>) {
        let (Self::One(tag, _) | Self::Many(tag, _)) = self;
        if format == Format::Json {
            return out.extend((index > 0).then_some(b','));
        }
        out.push(tag << 3 | 2);
        prost::encode_length_delimiter(length, out).expect("a vector grows");
    }
}

/// Writes its next part, and returns whether it has more.
type Piece = Box<dyn FnMut(&mut Vec<u8>) -> bool + Send>;

pub struct Reply {
    format: Format,
    pieces: VecDeque<Piece>,
    /// The bytes of all pieces, and of their largest part. For JSON they are upper bounds.
    piece_bytes: usize,
    part_bytes: usize,
    /// It follows the pieces.
    tail: Vec<u8>,
}

fn encode(format: Format, message: &impl Message, out: &mut Vec<u8>) {
    match format {
        Format::Grpc => message.encode(out).expect("a vector grows"),
        Format::Json => message.write(&[], out),
    }
}

impl Reply {
    pub fn of(format: Format, message: &impl Message) -> Self {
        let mut tail = Vec::with_capacity(message.encoded_len());
        encode(format, message, &mut tail);
        Self {
            format,
            pieces: VecDeque::new(),
            piece_bytes: 0,
            part_bytes: 0,
            tail,
        }
    }

    pub fn bytes(&self) -> usize {
        self.piece_bytes + self.tail.len()
    }

    /// Adds a field with the message that `view` makes of each item.
    pub fn with_items<T: Send + 'static, M: Message>(
        self,
        field: Field,
        items: Vec<T>,
        view: impl Fn(&T) -> Cow<'_, M> + Send + 'static,
    ) -> Self {
        let format = self.format;
        let sizes = items
            .iter()
            .map(|item| match (format, view(item).encoded_len()) {
                (Format::Grpc, length) => 1 + prost::length_delimiter_len(length) + length,
                (Format::Json, length) => length / 3 * 4 + 400,
            });
        let (bytes, largest) = sizes.fold((0, 0), |(sum, max), size| (sum + size, size.max(max)));
        let mut items = items.into_iter().enumerate();
        let mut piece = move |out: &mut Vec<u8>| {
            if let Some((index, item)) = items.next() {
                let message = view(&item);
                field.begin(format, index, message.encoded_len(), out);
                encode(format, &*message, out);
            }
            items.len() > 0
        };
        match bytes {
            0 => self,
            1..=EAGER_BYTES => self.with_field(field, |reply| {
                reply.tail.reserve(bytes);
                while piece(&mut reply.tail) {}
            }),
            _ => self.with_field(field, |reply| {
                reply.add_pieces([Box::new(piece) as Piece], bytes, largest)
            }),
        }
    }

    /// Adds a field with other replies.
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

    /// A message that has this one as its only field.
    pub fn inside(self, tag: u8, name: &'static str) -> Self {
        Self::of(self.format, &Empty {}).with_replies(Field::One(tag, name), vec![self])
    }

    /// As it stands in a body.
    pub fn framed(self, is_in_stream: bool) -> Result<Self> {
        let length = i32::try_from(self.bytes()).map_err(|_| Error::RESPONSE_TOO_LARGE)?;
        let mut framed;
        match self.format {
            Format::Json if !is_in_stream => framed = self,
            Format::Json => {
                framed = self.inside(1, "result");
                framed.tail.push(b'\n');
            }
            Format::Grpc => {
                framed = Self::of(self.format, &Empty {});
                framed.tail.reserve(5 + self.tail.len());
                framed
                    .tail
                    .extend([0].into_iter().chain(length.to_be_bytes()));
                framed.append(self);
            }
        }
        Ok(framed)
    }

    /// Some clients of the gateway take each chunk of HTTP as one message.
    fn chunk_bytes(&self) -> usize {
        match self.format {
            Format::Grpc => 64 << 10,
            Format::Json => 1 << 20,
        }
    }

    /// No chunk is larger.
    pub fn chunk_bytes_max(&self) -> usize {
        self.piece_bytes.min(self.chunk_bytes() + self.part_bytes) + self.tail.len()
    }

    pub fn is_sent(&self) -> bool {
        self.pieces.is_empty() && self.tail.is_empty()
    }

    pub fn next_chunk(&mut self) -> Vec<u8> {
        if self.pieces.is_empty() {
            return take(&mut self.tail);
        }
        let mut chunk = Vec::with_capacity(self.chunk_bytes_max());
        while chunk.len() < self.chunk_bytes() && !self.pieces.is_empty() {
            self.pieces.pop_front_if(|piece| !piece(&mut chunk));
        }
        if self.pieces.is_empty() {
            chunk.append(&mut self.tail);
        }
        chunk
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
            self.add_pieces(other.pieces, other.piece_bytes, other.part_bytes);
        }
        self.tail.extend(other.tail);
    }

    fn add_pieces(
        &mut self,
        pieces: impl IntoIterator<Item = Piece>,
        bytes: usize,
        largest: usize,
    ) {
        let before = take(&mut self.tail);
        self.piece_bytes += before.len() + bytes;
        self.part_bytes = self.part_bytes.max(before.len()).max(largest);
        self.pieces.push_back(Box::new(move |out| {
            out.extend(&before);
            false
        }));
        self.pieces.extend(pieces);
    }
}
