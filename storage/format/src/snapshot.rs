//! The first and the last batch of a snapshot file (KIP-630). Both are control batches. Between
//! them stand batches of the log with their own offsets and epochs.
//!
//! The first record is Kafka's SnapshotHeader. If the log names the voters, a KRaftVersion and a
//! Voters record follow in the same batch. The last batch has a SnapshotFooter. Kafka's nodes pass
//! over our tagged fields. Integers are big-endian.
//!
//! | tag of the header | bytes | field |
//! |---|---|---|
//! | 10000 | 8, 4 | end offset (exclusive), epoch of the last record |
//! | | 8 | first offset that consumers can ask for |
//! | 10001 | | id of the cluster, UTF-8, after one byte 255 for log version 2 and two for 3 |
//! | 10002 | | producers and offsets of consumer groups, the first part of `stored_states.rs` |
//! | 10003 | 8, 8 each | ends of earlier snapshots, and when they were made, in ms |
//! | 10004 | | members of consumer groups and the end of the data, the second part |
//! | 10060 | 8 | offset of the first tombstone that can expire, or the largest number |
//! | 10061 | 8 | no tombstone at or after this offset was removed |
//! | 10080 | 25 | the policy (`policy.rs`), if no Voters record follows |
//! | 10090 | 8, 2 | end offset and version of the state whose pieces follow (`machine.rs`) |
//! | 10100 | 8, 8 | origin and id of the history, if its maker knew the id |
//! | 10110 | 1 | in a backup, the kinds of access control that its quorum enforced |
//!
//! | tag of the footer | bytes | field |
//! |---|---|---|
//! | 10000 | 8, 8 each | offsets of some batches, ascending, and their positions in the file |
//! | 10001 | 8, 8 each | offsets, ascending, and the largest timestamp before each |
//! | 10070 | 4 each | sums of [`place_sum`]: header, each part between those batches, footer |
//! | 10071 | 4 | size of the footer's batch. It ends one byte before the file does. |
//!
//! The size is found by its position, so its tag must be the last. In older files it is 10002.

use crate::batch::BATCH_HEADER_BYTES;
use crate::builder::{BatchBuilder, NewRecord};
use crate::control::first_value;
use crate::crc::crc32c;
use crate::machine::SavedState;
use crate::policy::CleanupPolicy;
use crate::record::records;
use crate::stored_states::{HAS_ACCESS, HAS_CONDITIONS, join_states, split_states};
use crate::varint::{put_unsigned, take_unsigned};
use crate::voters::{KRAFT_VERSION, KRAFT_VOTERS, LoggedVoters, decode_voters, encode};
use bytes::Buf;
use quorate_raft::{Epoch, HistoryId, Offset, OffsetAndEpoch};

const SNAPSHOT_HEADER: i16 = 3;
const SNAPSHOT_FOOTER: i16 = 4;

const PLACE_TAG: u64 = 10_000;
const CLUSTER_TAG: u64 = 10_001;
const PRODUCERS_TAG: u64 = 10_002;
const EARLIER_TAG: u64 = 10_003;
const MEMBERS_TAG: u64 = 10_004;
const TOMBSTONE_TAG: u64 = 10_060;
const TOMBSTONES_FROM_TAG: u64 = 10_061;
const POLICY_TAG: u64 = 10_080;

const STATE_TAG: u64 = 10_090;
const HISTORY_TAG: u64 = 10_100;
const PROTECTION_TAG: u64 = 10_110;
const INDEX_TAG: u64 = 10_000;
const TIMES_TAG: u64 = 10_001;
const SUMS_TAG: u64 = 10_070;
const SIZE_TAG: u64 = 10_071;

/// Invalid UTF-8 bytes that are prefixed to the cluster ID in a snapshot. They make older releases
/// reject the snapshot, instead of silently dropping its conditional-append settings or users.
const INVALID_UTF8_PREFIX: [u8; 2] = [255; 2];

/// The metadata in a snapshot's first batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct SnapshotHeader {
    /// Timestamp of the last record that the snapshot covers, in ms.
    pub last_timestamp: i64,
    /// The log range that the snapshot covers. `None` for Kafka's snapshots, which have their ID
    /// only in the file name.
    pub place: Option<SnapshotPlace>,
    pub cluster_id: Option<String>,
    pub producers: Option<Vec<u8>>,
    /// The end offset and creation time (in milliseconds) of earlier snapshots, oldest first.
    pub earlier: Vec<(Offset, i64)>,
    /// The offset of the first tombstone that can expire, or `i64::MAX` if there is no such
    /// tombstone. `None` if the header does not record this.
    pub first_tombstone: Option<Offset>,
    /// The offset from which compaction has kept all tombstones, or `None` if unknown.
    pub tombstones_from: Option<Offset>,
    pub voters: Option<LoggedVoters>,
    pub state: Option<SavedState>,
    pub history: Option<HistoryId>,
    /// Flags for the access control of a backup's quorum, which `quorate-security` interprets.
    pub protection: u8,
}

/// The log range that a snapshot covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct SnapshotPlace {
    pub id: OffsetAndEpoch,
    /// The first offset that consumers can ask for.
    pub readable_from: Offset,
}

/// The indexes and checksums in a snapshot's last batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct SnapshotFooter {
    /// A sparse index from batch offset to file position, in ascending order.
    pub index: Vec<(Offset, u64)>,
    /// The time index, sorted by offset. Each entry holds an offset and the largest timestamp of
    /// the records before it.
    pub times: Vec<(Offset, i64)>,
    /// Checksums of the batches' offsets and epochs, each a wrapping sum of [`place_sum`]. There is
    /// one for the header, one per index interval and one for the footer. Empty in older files.
    pub sums: Vec<u32>,
}

/// Returns a checksum of a batch's base offset and epoch. The batch CRC covers neither field, and a
/// snapshot has offset gaps, so they cannot be verified against the previous batch.
#[doc(hidden)]
pub fn place_sum(base: Offset, epoch: Epoch) -> u32 {
    let mut place = [0; 12];
    place[..8].copy_from_slice(&base.0.to_be_bytes());
    place[8..].copy_from_slice(&epoch.0.to_be_bytes());
    crc32c(&place)
}

fn put_tag(tags: &mut Vec<u8>, tag: u64, value: &[u8]) {
    put_unsigned(tags, tag);
    put_unsigned(tags, value.len() as u64);
    tags.extend_from_slice(value);
}

fn put_pairs(pairs: impl Iterator<Item = (i64, u64)>) -> Vec<u8> {
    pairs
        .flat_map(|(first, second)| [first.to_be_bytes(), second.to_be_bytes()].concat())
        .collect()
}

fn take_pairs(mut value: &[u8]) -> Option<Vec<(i64, u64)>> {
    let mut pairs = Vec::with_capacity(value.len() / 16);
    while !value.is_empty() {
        pairs.push((value.try_get_i64().ok()?, value.try_get_u64().ok()?));
    }
    Some(pairs)
}

fn put_times(times: &[(Offset, i64)]) -> Vec<u8> {
    put_pairs(
        times
            .iter()
            .map(|(offset, ms)| (offset.0, ms.cast_unsigned())),
    )
}

fn take_times(value: &[u8]) -> Option<Vec<(Offset, i64)>> {
    let pairs = take_pairs(value)?.into_iter();
    Some(
        pairs
            .map(|(offset, ms)| (Offset(offset), ms.cast_signed()))
            .collect(),
    )
}

fn push(builder: &mut BatchBuilder, timestamp: i64, kind: i16, value: &[u8]) {
    let [high, low] = kind.to_be_bytes();
    builder.push(NewRecord {
        timestamp,
        key: Some(&[0, 0, high, low]),
        value: Some(value),
        headers: &[],
    });
}

/// Encodes a snapshot's header batch, at offset 0.
#[doc(hidden)]
pub fn snapshot_header(header: &SnapshotHeader, epoch: Epoch) -> Vec<u8> {
    let mut tags = Vec::new();
    let mut count = 0;
    let mut put = |tag, value: &[u8]| {
        put_tag(&mut tags, tag, value);
        count += 1;
    };
    if let Some(place) = &header.place {
        let mut value = place.id.offset.0.to_be_bytes().to_vec();
        value.extend_from_slice(&place.id.epoch.0.to_be_bytes());
        value.extend_from_slice(&place.readable_from.0.to_be_bytes());
        put(PLACE_TAG, &value);
    }
    let (producers, members) = header.producers.as_deref().map(split_states).unzip();
    let id = header.cluster_id.as_deref().map(str::as_bytes);
    let barrier = match members.flatten().and_then(<[u8]>::first) {
        Some(&HAS_ACCESS) => &INVALID_UTF8_PREFIX[..],
        Some(&HAS_CONDITIONS) => &INVALID_UTF8_PREFIX[..1],
        _ => &[],
    };
    if id.is_some() || !barrier.is_empty() {
        put(CLUSTER_TAG, &[barrier, id.unwrap_or_default()].concat());
    }
    if let Some(producers) = producers {
        put(PRODUCERS_TAG, producers);
    }
    if !header.earlier.is_empty() {
        put(EARLIER_TAG, &put_times(&header.earlier));
    }
    if let Some(members) = members.flatten() {
        put(MEMBERS_TAG, members);
    }
    if let Some(offset) = header.first_tombstone {
        put(TOMBSTONE_TAG, &offset.0.to_be_bytes());
    }
    if let Some(offset) = header.tombstones_from {
        put(TOMBSTONES_FROM_TAG, &offset.0.to_be_bytes());
    }
    let (fixed, voters) = match &header.voters {
        Some(voters) if voters.is_only_policy() => (voters.policy, None),
        voters => (None, voters.as_ref()),
    };
    if let Some(policy) = fixed {
        put(POLICY_TAG, &policy.encode());
    }
    if let Some(SavedState { end, version }) = header.state {
        put(
            STATE_TAG,
            &[&end.0.to_be_bytes()[..], &version.to_be_bytes()].concat(),
        );
    }
    if let Some(HistoryId { origin, id }) = header.history {
        put(
            HISTORY_TAG,
            &[origin.to_be_bytes(), id.to_be_bytes()].concat(),
        );
    }
    if header.protection != 0 {
        put(PROTECTION_TAG, &[header.protection]);
    }
    let mut value = vec![0, 0];
    value.extend_from_slice(&header.last_timestamp.to_be_bytes());
    put_unsigned(&mut value, count);
    value.extend_from_slice(&tags);
    let mut builder = BatchBuilder::control(Offset(0), epoch);
    push(&mut builder, header.last_timestamp, SNAPSHOT_HEADER, &value);
    if let Some(voters) = voters {
        let version = [0, 0, 0, 1, 0];
        push(&mut builder, header.last_timestamp, KRAFT_VERSION, &version);
        push(
            &mut builder,
            header.last_timestamp,
            KRAFT_VOTERS,
            &encode(voters),
        );
    }
    builder.build()
}

/// Encodes a snapshot's footer batch, at offset `base`.
#[doc(hidden)]
pub fn snapshot_footer(
    footer: &SnapshotFooter,
    base: Offset,
    epoch: Epoch,
    timestamp: i64,
) -> Vec<u8> {
    let index = footer.index.iter();
    let index = put_pairs(index.map(|(offset, position)| (offset.0, *position)));
    let times = put_times(&footer.times);
    let sums = footer.sums.iter();
    let sums: Vec<u8> = sums.flat_map(|sum| sum.to_be_bytes()).collect();
    let build = |size: u32| {
        let mut value = vec![0, 0];
        put_unsigned(&mut value, 4);
        put_tag(&mut value, INDEX_TAG, &index);
        put_tag(&mut value, TIMES_TAG, &times);
        put_tag(&mut value, SUMS_TAG, &sums);
        put_tag(&mut value, SIZE_TAG, &size.to_be_bytes());
        let mut builder = BatchBuilder::control(base, epoch);
        push(&mut builder, timestamp, SNAPSHOT_FOOTER, &value);
        builder.build()
    };
    let size = u32::try_from(build(0).len()).expect("the index is bounded");
    build(size)
}

/// Calls `see` for each tagged field in `value`.
fn visit_tagged_fields(
    mut value: &[u8],
    mut see: impl FnMut(u64, &[u8]) -> Option<()>,
) -> Option<()> {
    for _ in 0..take_unsigned(&mut value)? {
        let tag = take_unsigned(&mut value)?;
        let size = usize::try_from(take_unsigned(&mut value)?).ok()?;
        let (field, rest) = value.split_at_checked(size)?;
        see(tag, field)?;
        value = rest;
    }
    Some(())
}

impl SnapshotHeader {
    /// Decodes a snapshot header. Returns `None` for any other batch.
    #[doc(hidden)]
    pub fn decode(batch: &[u8]) -> Option<Self> {
        let value = first_value(batch, SNAPSHOT_HEADER)?;
        let mut header = Self {
            last_timestamp: value.get(2..)?.try_get_i64().ok()?,
            ..Self::default()
        };
        visit_tagged_fields(value.get(10..)?, |tag, field| {
            match tag {
                PLACE_TAG => header.place = Some(take_place(field)?),
                CLUSTER_TAG => {
                    let mut ids =
                        [2, 1].map(|count| field.strip_prefix(&INVALID_UTF8_PREFIX[..count]));
                    let id = ids.iter_mut().find_map(Option::take).unwrap_or(field);
                    if !id.is_empty() || field.is_empty() {
                        header.cluster_id = Some(str::from_utf8(id).ok()?.to_owned());
                    }
                }
                PRODUCERS_TAG => header.producers = Some(field.to_vec()),
                EARLIER_TAG => header.earlier = take_times(field)?,
                MEMBERS_TAG => {
                    let first = header.producers.as_deref()?;
                    header.producers = Some(join_states(first, field));
                }
                TOMBSTONE_TAG => {
                    let offset = i64::from_be_bytes(field.try_into().ok()?);
                    header.first_tombstone = Some(Offset(offset));
                }
                TOMBSTONES_FROM_TAG => {
                    let offset = i64::from_be_bytes(field.try_into().ok()?);
                    header.tombstones_from = Some(Offset(offset));
                }
                STATE_TAG => {
                    let mut field = field.get(..10)?;
                    header.state = Some(SavedState {
                        end: Offset(field.get_i64()),
                        version: field.get_u16(),
                    });
                }
                HISTORY_TAG => {
                    let mut field = field.get(..16)?;
                    let origin = field.get_u64();
                    let id = field.get_u64();
                    header.history = Some(HistoryId { origin, id });
                }
                PROTECTION_TAG => header.protection = *field.first()?,
                POLICY_TAG => {
                    header.voters = Some(LoggedVoters::only_policy(CleanupPolicy::decode(field)?));
                }
                _ => {}
            }
            Some(())
        })?;
        header.voters = records(batch)
            .ok()?
            .filter_map(|record| decode_voters(&record.ok()?))
            .last()
            .or(header.voters);
        Some(header)
    }
}

fn take_place(mut field: &[u8]) -> Option<SnapshotPlace> {
    let id = OffsetAndEpoch::new(
        Offset(field.try_get_i64().ok()?),
        Epoch(field.try_get_i32().ok()?),
    );
    Some(SnapshotPlace {
        id,
        readable_from: Offset(field.try_get_i64().ok()?),
    })
}

impl SnapshotFooter {
    /// Decodes a snapshot footer, whose index is empty in Kafka's files. Returns `None` for any
    /// other batch.
    #[doc(hidden)]
    pub fn decode(batch: &[u8]) -> Option<Self> {
        let value = first_value(batch, SNAPSHOT_FOOTER)?;
        let mut footer = Self::default();
        visit_tagged_fields(value.get(2..)?, |tag, field| {
            if tag == INDEX_TAG {
                let pairs = take_pairs(field)?.into_iter();
                footer.index = pairs.map(|(offset, at)| (Offset(offset), at)).collect();
            } else if tag == TIMES_TAG {
                footer.times = take_times(field)?;
            } else if tag == SUMS_TAG {
                let (sums, _) = field.as_chunks();
                footer.sums = sums.iter().copied().map(u32::from_be_bytes).collect();
            }
            Some(())
        })?;
        Some(footer)
    }

    /// Returns the footer's size from the last five bytes of a snapshot, if they encode one.
    #[doc(hidden)]
    pub fn size_at_end(last_bytes: [u8; 5]) -> Option<u64> {
        let [a, b, c, d, headers] = last_bytes;
        let size = u32::from_be_bytes([a, b, c, d]);
        (headers == 0 && size as usize > BATCH_HEADER_BYTES).then_some(size.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ControlRecord, decode_control_record, snapshot_header_batch};

    fn header() -> SnapshotHeader {
        SnapshotHeader {
            state: None,
            history: Some(HistoryId { origin: 3, id: 5 }),
            last_timestamp: 77,
            place: Some(SnapshotPlace {
                id: OffsetAndEpoch::new(Offset(243), Epoch(4)),
                readable_from: Offset(9),
            }),
            cluster_id: Some("a cluster".into()),
            protection: 8,
            producers: Some(vec![1, 2, 3]),
            earlier: vec![(Offset(5), 7), (Offset(9), 11)],
            first_tombstone: Some(Offset(11)),
            tombstones_from: Some(Offset(7)),
            voters: Some(LoggedVoters::default()),
        }
    }

    /// Conformance 299. A snapshot header round-trips with its voters. A header without Quorate's
    /// extra fields has Kafka's format.
    #[test]
    fn header_round_trips_and_kafkas_header_is_decoded() {
        let batch = snapshot_header(&header(), Epoch(4));
        assert_eq!(SnapshotHeader::decode(&batch), Some(header()));
        let record = records(&batch).unwrap().next().unwrap().unwrap();
        let kind = decode_control_record(&record);
        assert!(matches!(kind, Ok(ControlRecord::SnapshotHeader { .. })));
        let kafkas = SnapshotHeader::decode(&snapshot_header_batch(5)).unwrap();
        assert_eq!((kafkas.last_timestamp, kafkas.place), (5, None));
        let plain = SnapshotHeader {
            last_timestamp: 5,
            ..SnapshotHeader::default()
        };
        assert_eq!(
            snapshot_header(&plain, Epoch(0)),
            snapshot_header_batch(5),
            "without fields of our own it is Kafka's, byte for byte"
        );
    }

    #[test]
    fn footer_is_found_from_the_end_of_the_file() {
        let footer = SnapshotFooter {
            times: vec![(Offset(9), -1), (Offset(70), 5)],
            index: vec![(Offset(3), 100), (Offset(400), 70_000)],
            sums: vec![1, 2, 3, 4],
        };
        let batch = snapshot_footer(&footer, Offset(9), Epoch(4), 77);
        assert_eq!(SnapshotFooter::decode(&batch), Some(footer));
        let last_bytes = batch.last_chunk().unwrap();
        let size = SnapshotFooter::size_at_end(*last_bytes);
        assert_eq!(size, Some(batch.len() as u64));
    }

    #[test]
    fn truncated_batches_are_not_decoded() {
        let batch = snapshot_header(&header(), Epoch(4));
        for end in 0..batch.len() {
            assert_eq!(SnapshotHeader::decode(&batch[..end]), None);
        }
    }
}
