//! Quorate's options in a Fetch request: which records a consumer needs, and how they are read.
//!
//! All options travel in one tagged field, whose layout is [`EncodedOptions`]. The codec sorts them
//! into [`FetchOptions`].

use crate::codec::field::{Field, WireFormat};
use crate::codec::message::message;
use crate::{DecodeError, EncodeError, Reader, Writer};
use bytes::Bytes;
use quorate_types::{Epoch, Offset};

/// The maximum length of each key in a [`KeyFilter`]. Longer keys fail with INVALID_REQUEST.
pub const KEY_PREFIX_BYTES_MAX: usize = 32 << 10;

/// The options of one partition in a Fetch request. Kafka's nodes ignore them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FetchOptions {
    /// The records that a consumer needs.
    pub key_filter: KeyFilter,
    /// How a consumer wants the log to be read, and what it wants to know about it.
    pub read: ReadOptions,
    /// Whether a replica fetches on behalf of readers, which wait for it to learn of commits.
    pub has_readers: bool,
}

/// A hint that lets the server skip records that the consumer does not need.
///
/// The response's `next_offset` says how far the server has scanned. The server may still return
/// records that do not match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyFilter {
    /// The key prefix to match. If it is `None`, the other fields have no effect.
    pub prefix: Option<Bytes>,
    /// The key up to which the consumer needs no record, if any.
    pub after_key: Option<Bytes>,
    /// The key from which the consumer needs no record, if any.
    pub end_key: Option<Bytes>,
    /// The offset that the consumer wants to reach. Once the server has scanned this far, it
    /// responds even if no record has matched.
    pub wanted_end: Offset,
    /// Whether values before `wanted_end` may be skipped if a later record supersedes them. A
    /// server that skips all of those also skips the tombstones before `wanted_end`.
    pub skips_replaced: bool,
    /// Whether values may be replaced with empty ones, and headers may be left out.
    pub omits_values: bool,
    /// The number of lowest keys that the consumer keeps, if it is limited. With `skips_replaced`,
    /// a key may be left out if the response has values of that many lower keys, and no tombstone
    /// before them. The response then reports it.
    pub key_limit: Option<u32>,
}

impl Default for KeyFilter {
    /// Returns the filter that lets all records pass.
    fn default() -> Self {
        Self {
            prefix: None,
            after_key: None,
            end_key: None,
            wanted_end: Offset(i64::MAX),
            skips_replaced: false,
            omits_values: false,
            key_limit: None,
        }
    }
}

/// Which node may serve a consumer's Fetch, what it checks, and what it reports in its
/// [`ConsumerReport`](super::ConsumerReport).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadOptions {
    /// The offset of a record whose age the consumer wants. Only the leader knows it.
    pub age_of: Option<Offset>,
    /// Whether a consumer wants the batches as they were appended, for as long as the leader has
    /// them, although a compaction has hidden them. The first round of a list cannot ask for that.
    pub prefers_uncompacted: bool,
    /// The time within which a follower or an observer must have had all committed records to serve
    /// the Fetch, or `None` if only the leader may.
    pub replica_lag_max_ms: Option<u32>,
    /// The committed end of an earlier response. The Fetch fails with OFFSET_OUT_OF_RANGE if a
    /// rollback has undone records before that end.
    pub seen_end: Option<CommittedEnd>,
    /// Whether the Fetch also fails if the log is too compacted to rule such a rollback out.
    pub requires_seen_end: bool,
    /// Whether the response should report the committed end. With a key prefix, it always does.
    pub wants_committed_end: bool,
}

message! {
    /// The end of a node's committed log, by which a consumer notices a rollback.
    pub struct CommittedEnd {
        /// The offset after the last committed record.
        offset: Offset [12 +] [default Offset(-1)];
        /// The epoch of that record.
        epoch: Epoch [12 +];
        /// The checksum of the first batch of that epoch, or -1 if it is unknown.
        checksum: i64 [12 +];
    }

    /// The layout of [`FetchOptions`] on the wire. A negative number stands for `None`.
    pub struct EncodedOptions {
        prefix: Option<Bytes> [12 +] [nullable 12];
        wanted_end: Offset [12 +] [default Offset(i64::MAX)];
        skips_replaced: bool [12 +];
        age_of: Offset [12 +] [tag 0] [default Offset(-1)];
        after_key: Option<Bytes> [12 +] [nullable 12] [tag 1];
        end_key: Option<Bytes> [12 +] [nullable 12] [tag 2];
        omits_values: bool [12 +] [tag 3];
        prefers_uncompacted: bool [12 +] [tag 4];
        replica_lag_max_ms: i32 [12 +] [tag 5] [default -1];
        seen_end: CommittedEnd [12 +] [tag 6];
        requires_seen_end: bool [12 +] [tag 7];
        wants_committed_end: bool [12 +] [tag 8];
        has_readers: bool [12 +] [tag 9];
        key_limit: i32 [12 +] [tag 10] [default -1];
    }
}

impl From<EncodedOptions> for FetchOptions {
    fn from(encoded: EncodedOptions) -> Self {
        Self {
            key_filter: KeyFilter {
                prefix: encoded.prefix,
                after_key: encoded.after_key,
                end_key: encoded.end_key,
                wanted_end: encoded.wanted_end,
                skips_replaced: encoded.skips_replaced,
                omits_values: encoded.omits_values,
                key_limit: encoded.key_limit.try_into().ok(),
            },
            read: ReadOptions {
                age_of: Some(encoded.age_of).filter(|offset| *offset >= Offset(0)),
                prefers_uncompacted: encoded.prefers_uncompacted,
                replica_lag_max_ms: encoded.replica_lag_max_ms.try_into().ok(),
                seen_end: Some(encoded.seen_end).filter(|end| end.offset >= Offset(0)),
                requires_seen_end: encoded.requires_seen_end,
                wants_committed_end: encoded.wants_committed_end,
            },
            has_readers: encoded.has_readers,
        }
    }
}

impl From<&FetchOptions> for EncodedOptions {
    fn from(options: &FetchOptions) -> Self {
        let (filter, read) = (&options.key_filter, &options.read);
        let saturate = |number: u32| number.try_into().unwrap_or(i32::MAX);
        Self {
            prefix: filter.prefix.clone(),
            wanted_end: filter.wanted_end,
            skips_replaced: filter.skips_replaced,
            age_of: read.age_of.unwrap_or(Offset(-1)),
            after_key: filter.after_key.clone(),
            end_key: filter.end_key.clone(),
            omits_values: filter.omits_values,
            prefers_uncompacted: read.prefers_uncompacted,
            replica_lag_max_ms: read.replica_lag_max_ms.map_or(-1, saturate),
            seen_end: read.seen_end.clone().unwrap_or_default(),
            requires_seen_end: read.requires_seen_end,
            wants_committed_end: read.wants_committed_end,
            has_readers: options.has_readers,
            key_limit: filter.key_limit.map_or(-1, saturate),
        }
    }
}

impl Field for FetchOptions {
    fn encoded_size_min(layout: WireFormat) -> usize {
        EncodedOptions::encoded_size_min(layout)
    }

    fn read_into(
        &mut self,
        reader: &mut Reader<'_>,
        layout: WireFormat,
        at: &'static str,
    ) -> Result<(), DecodeError> {
        *self = EncodedOptions::read(reader, layout, at)?.into();
        Ok(())
    }

    fn write(
        &self,
        writer: &mut Writer,
        layout: WireFormat,
        at: &'static str,
    ) -> Result<(), EncodeError> {
        EncodedOptions::from(self).write(writer, layout, at)
    }
}

#[cfg(test)]
impl crate::tests::sample::Sample for FetchOptions {
    fn sample(source: &mut crate::tests::sample::Source<'_>, layout: WireFormat) -> Self {
        EncodedOptions::sample(source, layout).into()
    }
}
