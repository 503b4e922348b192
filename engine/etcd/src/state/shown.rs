//! Encodes key versions and watch events as list items of a response.

use super::entry::{Entry, Fields};
use super::history::Change;
use crate::api::framing::Format;
use crate::api::messages::{Event, KeyValue, event};
use crate::api::reply::{EAGER_ENCODING_BYTES, Field, Reply, Show, begin_field, field_len};
use bytes::Bytes;
use std::mem::take;

/// Selects which fields of a key-value pair are included in a response.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum FieldSelection {
    #[default]
    All,
    NoValue,
    NoValueOrLease,
}

impl FieldSelection {
    fn fields(self, entry: &Entry) -> Fields<'_> {
        let all = entry.fields();
        Fields {
            value: if self == Self::All { all.value } else { &[] },
            lease: match self {
                Self::NoValueOrLease => 0,
                _ => all.lease,
            },
            ..all
        }
    }
}

impl Show<Entry> for FieldSelection {
    fn encoded_len(&self, entry: &Entry) -> usize {
        self.fields(entry).encoded_len()
    }

    fn encode(&self, entry: &Entry, out: &mut Vec<u8>) {
        self.fields(entry).encode(out);
    }

    fn reply(&self, format: Format, entry: &Entry) -> Reply {
        let fields = self.fields(entry);
        let all = entry.kv();
        let mut kv = KeyValue {
            value: all.value.slice(..fields.value.len()),
            lease: fields.lease,
            ..all
        };
        let large = |part: &mut Bytes| (part.len() > EAGER_ENCODING_BYTES).then(|| take(part));
        let key = large(&mut kv.key);
        let value = large(&mut kv.value);
        Reply::of(format, &kv)
            .with_bytes(Field::One(1, "key"), key)
            .with_bytes(Field::One(5, "value"), value)
    }
}

/// Encodes only an entry's key, as an item of a repeated `bytes` field.
pub struct AsKey;

impl Show<Entry> for AsKey {
    fn encoded_len(&self, entry: &Entry) -> usize {
        entry.key().len()
    }

    fn encode(&self, entry: &Entry, out: &mut Vec<u8>) {
        out.extend_from_slice(entry.key());
    }

    fn reply(&self, format: Format, entry: &Entry) -> Reply {
        Reply::of_bytes(format, entry.kv().key)
    }
}

/// Encodes a change as a watch [`Event`].
pub struct AsEvent;

fn head(change: &Change) -> Event {
    Event {
        kind: if change.new.is_live() {
            event::PUT
        } else {
            event::DELETE
        },
        ..Event::default()
    }
}

fn entries(change: &Change) -> impl Iterator<Item = (Field, &Entry)> {
    let old = (change.old.as_ref()).map(|old| (Field::One(3, "prev_kv"), old));
    [(Field::One(2, "kv"), &change.new)].into_iter().chain(old)
}

impl Show<Change> for AsEvent {
    fn encoded_len(&self, change: &Change) -> usize {
        let fields = entries(change).map(|(_, entry)| field_len(entry.fields().encoded_len()));
        prost::Message::encoded_len(&head(change)) + fields.sum::<usize>()
    }

    fn encode(&self, change: &Change, out: &mut Vec<u8>) {
        prost::Message::encode(&head(change), out).expect("a vector grows");
        for (field, entry) in entries(change) {
            let fields = entry.fields();
            begin_field(field, fields.encoded_len(), out);
            fields.encode(out);
        }
    }

    fn reply(&self, format: Format, change: &Change) -> Reply {
        entries(change).fold(Reply::of(format, &head(change)), |reply, (field, entry)| {
            reply.with_replies(field, vec![FieldSelection::All.reply(format, entry)])
        })
    }
}
