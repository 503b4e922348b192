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
//! | 10001 | | id of the cluster, UTF-8, after one byte 255 for each log version above 1 |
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
//! | 10070 | 4 each | checksums: header, each part between those batches, footer |
//! | 10071 | 4 | size of the footer's batch. It ends one byte before the file does. |
//!
//! Each checksum is a sum of [`offset_and_epoch_checksum`].
//!
//! The size is found by its position, so its tag must be the last. In older files it is 10002.

use crate::batch::BATCH_HEADER_BYTES;
use crate::builder::{BatchBuilder, NewRecord};
use crate::control::first_control_record_value;
use crate::crc::crc32c;
use crate::machine::StateImageMetadata;
use crate::policy::CleanupPolicy;
use crate::record::records;
use crate::stored_states::{
    join_derived_state_sections, log_versions_needed_for, split_derived_state_sections,
};
use crate::varint::{put_unsigned, read_unsigned};
use crate::voters::{
    KRAFT_VERSION_RECORD_TYPE, KRAFT_VOTERS_RECORD_TYPE, LoggedVoters, decode_voters, encode,
};
use bytes::Buf;
use quorate_types::{Epoch, HistoryId, Offset, OffsetAndEpoch};

const SNAPSHOT_HEADER_RECORD_TYPE: i16 = 3;
const SNAPSHOT_FOOTER_RECORD_TYPE: i16 = 4;

const LOG_RANGE_TAG: u64 = 10_000;
const CLUSTER_ID_TAG: u64 = 10_001;
const PRODUCERS_TAG: u64 = 10_002;
const EARLIER_SNAPSHOTS_TAG: u64 = 10_003;
const GROUP_MEMBERS_TAG: u64 = 10_004;
const FIRST_TOMBSTONE_TAG: u64 = 10_060;
const TOMBSTONES_KEPT_FROM_TAG: u64 = 10_061;
const CLEANUP_POLICY_TAG: u64 = 10_080;

const STATE_IMAGE_TAG: u64 = 10_090;
const HISTORY_ID_TAG: u64 = 10_100;
const ACCESS_CONTROL_FLAGS_TAG: u64 = 10_110;
const OFFSET_INDEX_TAG: u64 = 10_000;
const TIME_INDEX_TAG: u64 = 10_001;
const CHECKSUMS_TAG: u64 = 10_070;
const FOOTER_SIZE_TAG: u64 = 10_071;

/// Invalid UTF-8 bytes that are prefixed to the cluster ID in a snapshot. They make older releases
/// reject the snapshot, instead of silently dropping its settings for keys or its users.
const DOWNGRADE_GUARD_PREFIX: [u8; 4] = [255; 4];

/// The metadata in a snapshot's first batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotHeader {
    /// Timestamp of the last record that the snapshot covers, in ms.
    pub last_timestamp: i64,
    /// The log range that the snapshot covers. `None` for Kafka's snapshots, which have their ID
    /// only in the file name.
    pub log_range: Option<SnapshotLogRange>,
    /// The id of the cluster that made the snapshot.
    pub cluster_id: Option<String>,
    /// The state that was derived from the batches which the snapshot replaces.
    pub encoded_derived_state: Option<Vec<u8>>,
    /// The end offset and creation time (in milliseconds) of earlier snapshots, oldest first.
    pub earlier_snapshots: Vec<(Offset, i64)>,
    /// The offset of the first tombstone that can expire, or `i64::MAX` if there is no such
    /// tombstone. `None` if the header does not record this.
    pub first_tombstone_offset: Option<Offset>,
    /// The offset from which compaction has kept all tombstones, or `None` if unknown.
    pub tombstones_kept_from_offset: Option<Offset>,
    /// The voters at the end of the snapshot, if the log stores them.
    pub voters: Option<LoggedVoters>,
    /// A description of the state machine's image, if the snapshot has one.
    pub state_image: Option<StateImageMetadata>,
    /// The id of the log from which the snapshot was made.
    pub history_id: Option<HistoryId>,
    /// Flags for the access control of a backup's quorum, which `quorate-security` interprets.
    pub access_control_flags: u8,
}

/// The log range that a snapshot covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotLogRange {
    /// The end offset and the last epoch of the range.
    pub snapshot_id: OffsetAndEpoch,
    /// The first offset that consumers can ask for.
    pub first_readable_offset: Offset,
}

/// The indexes and checksums in a snapshot's last batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotFooter {
    /// A sparse index from batch offset to file position, in ascending order.
    pub offset_index: Vec<(Offset, u64)>,
    /// The time index, sorted by offset. Each entry holds an offset and the largest timestamp of
    /// the records before it.
    pub time_index: Vec<(Offset, i64)>,
    /// Checksums of the batches' offsets and epochs, each a wrapping sum of
    /// [`offset_and_epoch_checksum`]. There is one for the header, one per index interval and one
    /// for the footer. Empty in older files.
    pub region_checksums: Vec<u32>,
}

/// Returns a checksum of a batch's base offset and epoch. The batch CRC covers neither field, and a
/// snapshot has offset gaps, so they cannot be verified against the previous batch.
pub fn offset_and_epoch_checksum(base: Offset, epoch: Epoch) -> u32 {
    let mut place = [0; 12];
    place[..8].copy_from_slice(&base.0.to_be_bytes());
    place[8..].copy_from_slice(&epoch.0.to_be_bytes());
    crc32c(&place)
}

fn put_tagged_field(tags: &mut Vec<u8>, tag: u64, value: &[u8]) {
    put_unsigned(tags, tag);
    put_unsigned(tags, value.len() as u64);
    tags.extend_from_slice(value);
}

fn encode_integer_pairs(pairs: impl Iterator<Item = (i64, u64)>) -> Vec<u8> {
    pairs
        .flat_map(|(first, second)| [first.to_be_bytes(), second.to_be_bytes()].concat())
        .collect()
}

fn decode_integer_pairs(mut value: &[u8]) -> Option<Vec<(i64, u64)>> {
    let mut pairs = Vec::with_capacity(value.len() / 16);
    while !value.is_empty() {
        pairs.push((value.try_get_i64().ok()?, value.try_get_u64().ok()?));
    }
    Some(pairs)
}

fn encode_offset_timestamps(times: &[(Offset, i64)]) -> Vec<u8> {
    encode_integer_pairs(
        times
            .iter()
            .map(|(offset, ms)| (offset.0, ms.cast_unsigned())),
    )
}

fn decode_offset_timestamps(value: &[u8]) -> Option<Vec<(Offset, i64)>> {
    let pairs = decode_integer_pairs(value)?.into_iter();
    Some(
        pairs
            .map(|(offset, ms)| (Offset(offset), ms.cast_signed()))
            .collect(),
    )
}

fn push_control_record(builder: &mut BatchBuilder, timestamp: i64, kind: i16, value: &[u8]) {
    let [high, low] = kind.to_be_bytes();
    builder.push(NewRecord {
        timestamp,
        key: Some(&[0, 0, high, low]),
        value: Some(value),
        headers: &[],
    });
}

/// Encodes a snapshot's header batch, at offset 0.
pub fn encode_snapshot_header(header: &SnapshotHeader, epoch: Epoch) -> Vec<u8> {
    let mut tags = Vec::new();
    let mut count = 0;
    let mut put = |tag, value: &[u8]| {
        put_tagged_field(&mut tags, tag, value);
        count += 1;
    };
    if let Some(place) = &header.log_range {
        let mut value = place.snapshot_id.offset.0.to_be_bytes().to_vec();
        value.extend_from_slice(&place.snapshot_id.epoch.0.to_be_bytes());
        value.extend_from_slice(&place.first_readable_offset.0.to_be_bytes());
        put(LOG_RANGE_TAG, &value);
    }
    let (producers, members) = header
        .encoded_derived_state
        .as_deref()
        .map(split_derived_state_sections)
        .unzip();
    let id = header.cluster_id.as_deref().map(str::as_bytes);
    let barrier = &DOWNGRADE_GUARD_PREFIX[..members.flatten().map_or(0, log_versions_needed_for)];
    if id.is_some() || !barrier.is_empty() {
        put(CLUSTER_ID_TAG, &[barrier, id.unwrap_or_default()].concat());
    }
    if let Some(producers) = producers {
        put(PRODUCERS_TAG, producers);
    }
    if !header.earlier_snapshots.is_empty() {
        put(
            EARLIER_SNAPSHOTS_TAG,
            &encode_offset_timestamps(&header.earlier_snapshots),
        );
    }
    if let Some(members) = members.flatten() {
        put(GROUP_MEMBERS_TAG, members);
    }
    if let Some(offset) = header.first_tombstone_offset {
        put(FIRST_TOMBSTONE_TAG, &offset.0.to_be_bytes());
    }
    if let Some(offset) = header.tombstones_kept_from_offset {
        put(TOMBSTONES_KEPT_FROM_TAG, &offset.0.to_be_bytes());
    }
    let (fixed, voters) = match &header.voters {
        Some(voters) if voters.has_only_cleanup_policy() => (voters.policy, None),
        voters => (None, voters.as_ref()),
    };
    if let Some(policy) = fixed {
        put(CLEANUP_POLICY_TAG, &policy.encode());
    }
    if let Some(StateImageMetadata {
        applied_end_offset,
        version,
    }) = header.state_image
    {
        put(
            STATE_IMAGE_TAG,
            &[
                &applied_end_offset.0.to_be_bytes()[..],
                &version.to_be_bytes(),
            ]
            .concat(),
        );
    }
    if let Some(HistoryId {
        restore_origin_id,
        id,
    }) = header.history_id
    {
        put(
            HISTORY_ID_TAG,
            &[restore_origin_id.to_be_bytes(), id.to_be_bytes()].concat(),
        );
    }
    if header.access_control_flags != 0 {
        put(ACCESS_CONTROL_FLAGS_TAG, &[header.access_control_flags]);
    }
    let mut value = vec![0, 0];
    value.extend_from_slice(&header.last_timestamp.to_be_bytes());
    put_unsigned(&mut value, count);
    value.extend_from_slice(&tags);
    let mut builder = BatchBuilder::control(Offset(0), epoch);
    push_control_record(
        &mut builder,
        header.last_timestamp,
        SNAPSHOT_HEADER_RECORD_TYPE,
        &value,
    );
    if let Some(voters) = voters {
        let version = [0, 0, 0, 1, 0];
        push_control_record(
            &mut builder,
            header.last_timestamp,
            KRAFT_VERSION_RECORD_TYPE,
            &version,
        );
        push_control_record(
            &mut builder,
            header.last_timestamp,
            KRAFT_VOTERS_RECORD_TYPE,
            &encode(voters),
        );
    }
    builder.build()
}

/// Encodes a snapshot's footer batch, at offset `base`.
pub fn encode_snapshot_footer(
    footer: &SnapshotFooter,
    base: Offset,
    epoch: Epoch,
    timestamp: i64,
) -> Vec<u8> {
    let index = footer.offset_index.iter();
    let index = encode_integer_pairs(index.map(|(offset, position)| (offset.0, *position)));
    let times = encode_offset_timestamps(&footer.time_index);
    let sums = footer.region_checksums.iter();
    let sums: Vec<u8> = sums.flat_map(|sum| sum.to_be_bytes()).collect();
    let build = |size: u32| {
        let mut value = vec![0, 0];
        put_unsigned(&mut value, 4);
        put_tagged_field(&mut value, OFFSET_INDEX_TAG, &index);
        put_tagged_field(&mut value, TIME_INDEX_TAG, &times);
        put_tagged_field(&mut value, CHECKSUMS_TAG, &sums);
        put_tagged_field(&mut value, FOOTER_SIZE_TAG, &size.to_be_bytes());
        let mut builder = BatchBuilder::control(base, epoch);
        push_control_record(&mut builder, timestamp, SNAPSHOT_FOOTER_RECORD_TYPE, &value);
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
    for _ in 0..read_unsigned(&mut value)? {
        let tag = read_unsigned(&mut value)?;
        let size = usize::try_from(read_unsigned(&mut value)?).ok()?;
        let (field, rest) = value.split_at_checked(size)?;
        see(tag, field)?;
        value = rest;
    }
    Some(())
}

impl SnapshotHeader {
    /// Decodes a snapshot header. Returns `None` for any other batch.
    pub fn decode(batch: &[u8]) -> Option<Self> {
        let value = first_control_record_value(batch, SNAPSHOT_HEADER_RECORD_TYPE)?;
        let mut header = Self {
            last_timestamp: value.get(2..)?.try_get_i64().ok()?,
            ..Self::default()
        };
        visit_tagged_fields(value.get(10..)?, |tag, field| {
            match tag {
                LOG_RANGE_TAG => header.log_range = Some(decode_log_range(field)?),
                CLUSTER_ID_TAG => {
                    let mut ids = [4, 3, 2, 1]
                        .map(|count| field.strip_prefix(&DOWNGRADE_GUARD_PREFIX[..count]));
                    let id = ids.iter_mut().find_map(Option::take).unwrap_or(field);
                    if !id.is_empty() || field.is_empty() {
                        header.cluster_id = Some(str::from_utf8(id).ok()?.to_owned());
                    }
                }
                PRODUCERS_TAG => header.encoded_derived_state = Some(field.to_vec()),
                EARLIER_SNAPSHOTS_TAG => {
                    header.earlier_snapshots = decode_offset_timestamps(field)?
                }
                GROUP_MEMBERS_TAG => {
                    let first = header.encoded_derived_state.as_deref()?;
                    header.encoded_derived_state = Some(join_derived_state_sections(first, field));
                }
                FIRST_TOMBSTONE_TAG => {
                    let offset = i64::from_be_bytes(field.try_into().ok()?);
                    header.first_tombstone_offset = Some(Offset(offset));
                }
                TOMBSTONES_KEPT_FROM_TAG => {
                    let offset = i64::from_be_bytes(field.try_into().ok()?);
                    header.tombstones_kept_from_offset = Some(Offset(offset));
                }
                STATE_IMAGE_TAG => {
                    let mut field = field.get(..10)?;
                    header.state_image = Some(StateImageMetadata {
                        applied_end_offset: Offset(field.get_i64()),
                        version: field.get_u16(),
                    });
                }
                HISTORY_ID_TAG => {
                    let mut field = field.get(..16)?;
                    let restore_origin_id = field.get_u64();
                    let id = field.get_u64();
                    header.history_id = Some(HistoryId {
                        restore_origin_id,
                        id,
                    });
                }
                ACCESS_CONTROL_FLAGS_TAG => header.access_control_flags = *field.first()?,
                CLEANUP_POLICY_TAG => {
                    header.voters = Some(LoggedVoters::with_only_cleanup_policy(
                        CleanupPolicy::decode(field)?,
                    ));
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

fn decode_log_range(mut field: &[u8]) -> Option<SnapshotLogRange> {
    let snapshot_id = OffsetAndEpoch::new(
        Offset(field.try_get_i64().ok()?),
        Epoch(field.try_get_i32().ok()?),
    );
    Some(SnapshotLogRange {
        snapshot_id,
        first_readable_offset: Offset(field.try_get_i64().ok()?),
    })
}

impl SnapshotFooter {
    /// Decodes a snapshot footer, whose index is empty in Kafka's files. Returns `None` for any
    /// other batch.
    pub fn decode(batch: &[u8]) -> Option<Self> {
        let value = first_control_record_value(batch, SNAPSHOT_FOOTER_RECORD_TYPE)?;
        let mut footer = Self::default();
        visit_tagged_fields(value.get(2..)?, |tag, field| {
            if tag == OFFSET_INDEX_TAG {
                let pairs = decode_integer_pairs(field)?.into_iter();
                footer.offset_index = pairs.map(|(offset, at)| (Offset(offset), at)).collect();
            } else if tag == TIME_INDEX_TAG {
                footer.time_index = decode_offset_timestamps(field)?;
            } else if tag == CHECKSUMS_TAG {
                let (sums, _) = field.as_chunks();
                footer.region_checksums = sums.iter().copied().map(u32::from_be_bytes).collect();
            }
            Some(())
        })?;
        Some(footer)
    }

    /// Returns the footer's size from the last five bytes of a snapshot, if they encode one.
    pub fn size_from_trailing_bytes(last_bytes: [u8; 5]) -> Option<u64> {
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
            state_image: None,
            history_id: Some(HistoryId {
                restore_origin_id: 3,
                id: 5,
            }),
            last_timestamp: 77,
            log_range: Some(SnapshotLogRange {
                snapshot_id: OffsetAndEpoch::new(Offset(243), Epoch(4)),
                first_readable_offset: Offset(9),
            }),
            cluster_id: Some("a cluster".into()),
            access_control_flags: 8,
            encoded_derived_state: Some(vec![1, 2, 3]),
            earlier_snapshots: vec![(Offset(5), 7), (Offset(9), 11)],
            first_tombstone_offset: Some(Offset(11)),
            tombstones_kept_from_offset: Some(Offset(7)),
            voters: Some(LoggedVoters::default()),
        }
    }

    /// Conformance 299. A snapshot header round-trips with its voters. A header without Quorate's
    /// extra fields has Kafka's format.
    #[test]
    fn header_round_trips_and_kafkas_header_is_decoded() {
        let batch = encode_snapshot_header(&header(), Epoch(4));
        assert_eq!(SnapshotHeader::decode(&batch), Some(header()));
        let record = records(&batch).unwrap().next().unwrap().unwrap();
        let kind = decode_control_record(&record);
        assert!(matches!(kind, Ok(ControlRecord::SnapshotHeader { .. })));
        let kafkas = SnapshotHeader::decode(&snapshot_header_batch(5)).unwrap();
        assert_eq!((kafkas.last_timestamp, kafkas.log_range), (5, None));
        let plain = SnapshotHeader {
            last_timestamp: 5,
            ..SnapshotHeader::default()
        };
        assert_eq!(
            encode_snapshot_header(&plain, Epoch(0)),
            snapshot_header_batch(5),
            "without fields of our own it is Kafka's, byte for byte"
        );
    }

    #[test]
    fn footer_is_found_from_the_end_of_the_file() {
        let footer = SnapshotFooter {
            time_index: vec![(Offset(9), -1), (Offset(70), 5)],
            offset_index: vec![(Offset(3), 100), (Offset(400), 70_000)],
            region_checksums: vec![1, 2, 3, 4],
        };
        let batch = encode_snapshot_footer(&footer, Offset(9), Epoch(4), 77);
        assert_eq!(SnapshotFooter::decode(&batch), Some(footer));
        let last_bytes = batch.last_chunk().unwrap();
        let size = SnapshotFooter::size_from_trailing_bytes(*last_bytes);
        assert_eq!(size, Some(batch.len() as u64));
    }

    #[test]
    fn truncated_batches_are_not_decoded() {
        let batch = encode_snapshot_header(&header(), Epoch(4));
        for end in 0..batch.len() {
            assert_eq!(SnapshotHeader::decode(&batch[..end]), None);
        }
    }
}
