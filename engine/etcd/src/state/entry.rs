//! One version of a key, packed into a single allocation.

use crate::api::messages::KeyValue;
use bytes::Bytes;
use std::sync::Arc;

/// The fixed overhead charged against the storage quota for each key version and lease. It affects
/// the outcome of commands, so it must be the same on all members.
pub const ITEM_OVERHEAD_BYTES: i64 = 256;

// Layout of an entry: fixed fields at these offsets, then the key, the value and an optional lease
// ID.
const MOD_REVISION_OFFSET: usize = 0;
const CREATE_REVISION_OFFSET: usize = 8;
const VERSION_OFFSET: usize = 16;
const HISTORY_POSITION_OFFSET: usize = 24;
/// The offset of the field that holds the key length shifted left by one. Its lowest bit is set if
/// the entry has a lease.
const KEY_LENGTH_OFFSET: usize = 28;
const KEY_OFFSET: usize = 32;

/// The borrowed fields of a key version. A tombstone sets only `key` and `mod_revision`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct EntryFields<'a> {
    pub key: &'a [u8],
    pub value: &'a [u8],
    pub create_revision: i64,
    pub mod_revision: i64,
    pub version: i64,
    pub lease: i64,
}

impl<'a> From<&'a KeyValue> for EntryFields<'a> {
    fn from(kv: &'a KeyValue) -> Self {
        Self {
            key: &kv.key,
            value: &kv.value,
            create_revision: kv.create_revision,
            mod_revision: kv.mod_revision,
            version: kv.version,
            lease: kv.lease,
        }
    }
}

/// An immutable version of a key, with its value and metadata. Clones share the allocation.
#[derive(Clone)]
pub struct Entry(Arc<[u8]>);

impl Entry {
    /// Packs `fields` into a new entry. `number` is the low 32 bits of the entry's position in the
    /// history.
    pub fn new(fields: EntryFields<'_>, number: u32) -> Self {
        let has_lease = fields.lease != 0;
        let key_length = u32::try_from(fields.key.len() << 1).expect("a key is below 2 GiB");
        let parts: [&[u8]; 8] = [
            &fields.mod_revision.to_ne_bytes(),
            &fields.create_revision.to_ne_bytes(),
            &fields.version.to_ne_bytes(),
            &number.to_ne_bytes(),
            &(key_length | u32::from(has_lease)).to_ne_bytes(),
            fields.key,
            fields.value,
            &fields.lease.to_ne_bytes()[..8 * usize::from(has_lease)],
        ];
        let length = parts.iter().map(|part| part.len()).sum();
        let mut bytes: Arc<[u8]> = std::iter::repeat_n(0, length).collect();
        let mut rest = Arc::get_mut(&mut bytes).expect("it is new");
        for part in parts {
            let place = rest.split_off_mut(..part.len()).expect("it was counted");
            place.copy_from_slice(part);
        }
        Self(bytes)
    }

    fn read_field_bytes<const N: usize>(&self, at: usize) -> [u8; N] {
        *self.0[at..].first_chunk().expect("the layout has it")
    }

    fn key_end(&self) -> usize {
        KEY_OFFSET + (u32::from_ne_bytes(self.read_field_bytes(KEY_LENGTH_OFFSET)) >> 1) as usize
    }

    fn value_end(&self) -> usize {
        self.0.len()
            - 8 * (u32::from_ne_bytes(self.read_field_bytes(KEY_LENGTH_OFFSET)) & 1) as usize
    }

    pub fn key(&self) -> &[u8] {
        &self.0[KEY_OFFSET..self.key_end()]
    }

    pub fn value(&self) -> &[u8] {
        &self.0[self.key_end()..self.value_end()]
    }

    pub fn mod_revision(&self) -> i64 {
        i64::from_ne_bytes(self.read_field_bytes(MOD_REVISION_OFFSET))
    }

    pub fn create_revision(&self) -> i64 {
        i64::from_ne_bytes(self.read_field_bytes(CREATE_REVISION_OFFSET))
    }

    pub fn version(&self) -> i64 {
        i64::from_ne_bytes(self.read_field_bytes(VERSION_OFFSET))
    }

    pub fn lease(&self) -> i64 {
        let lease = self.0[self.value_end()..].first_chunk();
        lease.map_or(0, |bytes| i64::from_ne_bytes(*bytes))
    }

    pub fn history_position_low_bits(&self) -> u32 {
        u32::from_ne_bytes(self.read_field_bytes(HISTORY_POSITION_OFFSET))
    }

    pub fn is_live(&self) -> bool {
        self.version() != 0
    }

    /// Returns whether both entries point to the same allocation.
    pub fn ptr_eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub fn size_bytes(&self) -> i64 {
        (self.value_end() - KEY_OFFSET) as i64 + ITEM_OVERHEAD_BYTES
    }

    /// Returns the size charged against the storage quota. Tombstones are free, because compaction
    /// retains the most recent ones, which could otherwise keep a store full forever.
    pub fn quota_bytes(&self) -> i64 {
        self.size_bytes() * i64::from(self.is_live())
    }

    pub fn fields(&self) -> EntryFields<'_> {
        EntryFields {
            key: self.key(),
            value: self.value(),
            create_revision: self.create_revision(),
            mod_revision: self.mod_revision(),
            version: self.version(),
            lease: self.lease(),
        }
    }

    /// Converts the entry to a `KeyValue` message without copying the key or value.
    pub fn to_key_value(&self) -> KeyValue {
        let bytes = Bytes::from_owner(Arc::clone(&self.0));
        KeyValue {
            key: bytes.slice(KEY_OFFSET..self.key_end()),
            value: bytes.slice(self.key_end()..self.value_end()),
            create_revision: self.create_revision(),
            mod_revision: self.mod_revision(),
            version: self.version(),
            lease: self.lease(),
        }
    }
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.fields() == other.fields()
    }
}

impl std::fmt::Debug for Entry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.to_key_value().fmt(f)
    }
}

impl EntryFields<'_> {
    fn integer_fields(&self) -> [i64; 4] {
        [
            self.create_revision,
            self.mod_revision,
            self.version,
            self.lease,
        ]
    }

    /// Returns the number of bytes that [`Self::encode`] writes.
    pub fn encoded_len(&self) -> usize {
        let number = |value: u64| match value {
            0 => 0,
            _ => 1 + prost::encoding::encoded_len_varint(value),
        };
        let bytes = [self.key, self.value].map(|part| number(part.len() as u64) + part.len());
        let numbers = self
            .integer_fields()
            .map(|value| number(value.cast_unsigned()));
        bytes.iter().chain(&numbers).sum()
    }

    /// Encodes the fields as a protobuf [`KeyValue`], without constructing that message.
    pub fn encode(&self, out: &mut Vec<u8>) {
        const BYTES: u8 = 2;
        let mut field = |tag: u8, wire_type: u8, value: i64, bytes: &[u8]| {
            if value != 0 {
                out.push(tag << 3 | wire_type);
                prost::encoding::encode_varint(value.cast_unsigned(), out);
                out.extend_from_slice(bytes);
            }
        };
        field(1, BYTES, self.key.len() as i64, self.key);
        field(2, 0, self.create_revision, &[]);
        field(3, 0, self.mod_revision, &[]);
        field(4, 0, self.version, &[]);
        field(5, BYTES, self.value.len() as i64, self.value);
        field(6, 0, self.lease, &[]);
    }
}
