//! Encodes key versions and watch events as list items of a response.

use super::entry::{Entry, EntryFields};
use super::history::Change;
use crate::api::framing::WireFormat;
use crate::api::messages::{Event, KeyValue, event};
use crate::api::reply::{
    EAGER_ENCODING_BYTES_MAX, Field, ItemEncoder, Reply, field_len, write_field_prefix,
};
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
    fn select_fields(self, entry: &Entry) -> EntryFields<'_> {
        let all = entry.fields();
        EntryFields {
            value: if self == Self::All { all.value } else { &[] },
            lease: match self {
                Self::NoValueOrLease => 0,
                _ => all.lease,
            },
            ..all
        }
    }
}

impl ItemEncoder<Entry> for FieldSelection {
    fn encoded_len(&self, entry: &Entry) -> usize {
        self.select_fields(entry).encoded_len()
    }

    fn encode(&self, entry: &Entry, out: &mut Vec<u8>) {
        self.select_fields(entry).encode(out);
    }

    fn to_reply(&self, format: WireFormat, entry: &Entry) -> Reply {
        let fields = self.select_fields(entry);
        let all = entry.to_key_value();
        let mut kv = KeyValue {
            value: all.value.slice(..fields.value.len()),
            lease: fields.lease,
            ..all
        };
        let large = |part: &mut Bytes| (part.len() > EAGER_ENCODING_BYTES_MAX).then(|| take(part));
        let key = large(&mut kv.key);
        let value = large(&mut kv.value);
        Reply::from_message(format, &kv)
            .with_bytes_field(Field::One(1, "key"), key)
            .with_bytes_field(Field::One(5, "value"), value)
    }
}

/// Encodes only an entry's key, as an item of a repeated `bytes` field.
pub struct KeyOnlyEncoder;

impl ItemEncoder<Entry> for KeyOnlyEncoder {
    fn encoded_len(&self, entry: &Entry) -> usize {
        entry.key().len()
    }

    fn encode(&self, entry: &Entry, out: &mut Vec<u8>) {
        out.extend_from_slice(entry.key());
    }

    fn to_reply(&self, format: WireFormat, entry: &Entry) -> Reply {
        Reply::from_bytes_field(format, entry.to_key_value().key)
    }
}

/// Encodes a change as a watch [`Event`].
pub struct WatchEventEncoder;

fn event_without_kvs(change: &Change) -> Event {
    Event {
        kind: if change.new.is_live() {
            event::PUT
        } else {
            event::DELETE
        },
        ..Event::default()
    }
}

fn event_kv_fields(change: &Change) -> impl Iterator<Item = (Field, &Entry)> {
    let old = (change.old.as_ref()).map(|old| (Field::One(3, "prev_kv"), old));
    [(Field::One(2, "kv"), &change.new)].into_iter().chain(old)
}

impl ItemEncoder<Change> for WatchEventEncoder {
    fn encoded_len(&self, change: &Change) -> usize {
        let fields =
            event_kv_fields(change).map(|(_, entry)| field_len(entry.fields().encoded_len()));
        prost::Message::encoded_len(&event_without_kvs(change)) + fields.sum::<usize>()
    }

    fn encode(&self, change: &Change, out: &mut Vec<u8>) {
        prost::Message::encode(&event_without_kvs(change), out).expect("a vector grows");
        for (field, entry) in event_kv_fields(change) {
            let fields = entry.fields();
            write_field_prefix(field, fields.encoded_len(), out);
            fields.encode(out);
        }
    }

    fn to_reply(&self, format: WireFormat, change: &Change) -> Reply {
        event_kv_fields(change).fold(
            Reply::from_message(format, &event_without_kvs(change)),
            |reply, (field, entry)| {
                reply.with_nested_replies(field, vec![FieldSelection::All.to_reply(format, entry)])
            },
        )
    }
}
