//! Control records: what the quorum itself writes into the log and into snapshots. The LeaderChange
//! batch and both ends of a snapshot are written here; the others are only decoded, for dumps.
//!
//! Key: int16 version 0, int16 type. Value of a LeaderChange, version 0 always (Kafka 4.4 neither
//! writes nor reads its version 1):
//!
//! | bytes | field |
//! |---|---|
//! | 2 | version, 0 |
//! | 4 | leader id |
//! | varint | voters + 1, then per voter: 4 bytes id, tagged fields |
//! | varint | granting voters + 1, then as above |
//! | 1 or 4 | tagged fields: none, or the empty field 10000 (members of groups stay) |

use crate::batch::BatchHeader;
use crate::builder::{BatchBuilder, NewRecord};
use crate::record::{Record, records};
use crate::varint::{put_unsigned, read_unsigned};
use quorate_types::{Epoch, NodeId, Offset};

const LEADER_CHANGE_RECORD_TYPE: i16 = 2;
const SNAPSHOT_HEADER_RECORD_TYPE: i16 = 3;
const SNAPSHOT_FOOTER_RECORD_TYPE: i16 = 4;

/// The type of a control record that only takes up an offset.
pub const NO_OP_RECORD_TYPE: i16 = 10_060;

/// The encoded tagged fields (an empty tag 10000) of a LeaderChange record that preserves consumer
/// group membership.
const KEEP_GROUP_MEMBERS_TAG: [u8; 4] = [1, 0x90, 0x4e, 0];

/// The record that announces an epoch's leader (KIP-595, `LeaderChangeMessage`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderChange {
    /// The leader.
    pub leader_id: NodeId,
    /// All voters.
    pub voters: Vec<NodeId>,
    /// The voters that voted for the leader.
    pub granting_voters: Vec<NodeId>,
}

/// A decoded control record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControlRecord {
    /// An epoch begins.
    LeaderChange(LeaderChange),
    /// A snapshot begins.
    SnapshotHeader {
        /// Timestamp of the last record that the snapshot covers, in ms.
        last_contained_log_timestamp: i64,
    },
    /// A snapshot ends.
    SnapshotFooter,
    /// The `kraft.version` that applies from this record on.
    KRaftVersion(i16),
    /// A new voter set. Only the number of voters is decoded.
    KRaftVoters {
        /// The number of voters.
        count: u64,
    },
    /// A type that this release does not know. Carried through unchanged.
    Unknown(i16),
}

/// Why a control record could not be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ControlError {
    /// The key is too short to hold a version and a type.
    #[error("the control record has a malformed key")]
    Key,
    /// The value of a known type is cut off or too long.
    #[error("the control record of type {0} has a malformed value")]
    Value(i16),
}

/// Builds the LeaderChange batch that starts an epoch. Voters keep the given order, and `timestamp`
/// is in milliseconds.
#[must_use]
pub fn leader_change_batch(
    base_offset: Offset,
    epoch: Epoch,
    timestamp: i64,
    change: &LeaderChange,
) -> Vec<u8> {
    leader_change_batch_with_tags((base_offset, epoch), timestamp, change, &[0])
}

/// Builds a LeaderChange batch that preserves the stored consumer group membership.
#[must_use]
pub fn leader_change_batch_keeping_groups(
    base_offset: Offset,
    epoch: Epoch,
    timestamp: i64,
    change: &LeaderChange,
) -> Vec<u8> {
    leader_change_batch_with_tags(
        (base_offset, epoch),
        timestamp,
        change,
        &KEEP_GROUP_MEMBERS_TAG,
    )
}

fn leader_change_batch_with_tags(
    at: (Offset, Epoch),
    timestamp: i64,
    change: &LeaderChange,
    tags: &[u8],
) -> Vec<u8> {
    let mut value = vec![0, 0];
    value.extend_from_slice(&change.leader_id.to_be_bytes());
    encode_voter_ids(&mut value, &change.voters);
    encode_voter_ids(&mut value, &change.granting_voters);
    value.extend_from_slice(tags);
    control_batch(at, timestamp, LEADER_CHANGE_RECORD_TYPE, &value)
}

/// Returns whether `batch` is a LeaderChange that clears consumer group membership, as those of
/// Kafka and release 0.2.0 do.
pub fn clears_group_memberships(batch: &[u8]) -> bool {
    first_control_record_value(batch, LEADER_CHANGE_RECORD_TYPE).is_some_and(|mut value| {
        decode_value(LEADER_CHANGE_RECORD_TYPE, &mut value).is_none()
            || value != KEEP_GROUP_MEMBERS_TAG
    })
}

/// Builds a snapshot header batch at offset 0 and epoch 0. `timestamp` is that of the last covered
/// record, in milliseconds.
#[must_use]
pub fn snapshot_header_batch(timestamp: i64) -> Vec<u8> {
    let value = [&[0, 0][..], &timestamp.to_be_bytes(), &[0]].concat();
    control_batch(
        (Offset(0), Epoch(0)),
        timestamp,
        SNAPSHOT_HEADER_RECORD_TYPE,
        &value,
    )
}

/// Returns the last batch of a snapshot, at offset 0 of epoch 0.
#[must_use]
pub fn snapshot_footer_batch(timestamp: i64) -> Vec<u8> {
    control_batch(
        (Offset(0), Epoch(0)),
        timestamp,
        SNAPSHOT_FOOTER_RECORD_TYPE,
        &[0; 3],
    )
}

/// Builds a no-op batch that advances the log by one offset, which allows a snapshot with a higher
/// end offset. The batch has no offset assigned yet. `timestamp` is in milliseconds.
#[must_use]
pub fn no_op_batch(timestamp: i64) -> Vec<u8> {
    no_op_batch_at_offset((Offset(0), Epoch(0)), timestamp)
}

pub(super) fn no_op_batch_at_offset(at: (Offset, Epoch), timestamp: i64) -> Vec<u8> {
    control_batch(at, timestamp, NO_OP_RECORD_TYPE, &[0, 0])
}

pub(super) fn control_batch(
    at: (Offset, Epoch),
    timestamp: i64,
    kind: i16,
    value: &[u8],
) -> Vec<u8> {
    let [high, low] = kind.to_be_bytes();
    let mut builder = BatchBuilder::control(at.0, at.1);
    builder.push(NewRecord {
        timestamp,
        key: Some(&[0, 0, high, low]),
        value: Some(value),
        headers: &[],
    });
    builder.build()
}

/// Returns the value of the first record of a control batch, if it is of this kind.
pub(super) fn first_control_record_value(batch: &[u8], kind: i16) -> Option<&[u8]> {
    BatchHeader::parse(batch)
        .ok()
        .filter(BatchHeader::is_control)?;
    let record = records(batch).ok()?.next()?.ok()?;
    let is_it = record.key?.get(2..4)? == kind.to_be_bytes();
    record.value.filter(|_| is_it)
}

fn encode_voter_ids(out: &mut Vec<u8>, voters: &[NodeId]) {
    put_unsigned(out, voters.len() as u64 + 1);
    for id in voters {
        out.extend_from_slice(&id.to_be_bytes());
        out.push(0);
    }
}

/// Decodes a record of a control batch.
///
/// # Errors
/// Fails if the key or value is malformed. An unknown record type is not an error.
pub fn decode_control_record(record: &Record<'_>) -> Result<ControlRecord, ControlError> {
    let key = record.key.unwrap_or_default();
    let Some((&[_, _, high, low], _)) = key.split_first_chunk::<4>() else {
        return Err(ControlError::Key);
    };
    let kind = i16::from_be_bytes([high, low]);
    let mut value = record.value.unwrap_or_default();
    decode_value(kind, &mut value).ok_or(ControlError::Value(kind))
}

fn decode_value(kind: i16, value: &mut &[u8]) -> Option<ControlRecord> {
    if !(2..=6).contains(&kind) {
        return Some(ControlRecord::Unknown(kind));
    }
    let _version = read_i16(value)?;
    Some(match kind {
        LEADER_CHANGE_RECORD_TYPE => ControlRecord::LeaderChange(LeaderChange {
            leader_id: read_node_id(value)?,
            voters: decode_voter_ids(value)?,
            granting_voters: decode_voter_ids(value)?,
        }),
        SNAPSHOT_HEADER_RECORD_TYPE => ControlRecord::SnapshotHeader {
            last_contained_log_timestamp: i64::from_be_bytes(read_byte_array(value)?),
        },
        SNAPSHOT_FOOTER_RECORD_TYPE => ControlRecord::SnapshotFooter,
        5 => ControlRecord::KRaftVersion(read_i16(value)?),
        _ => ControlRecord::KRaftVoters {
            count: read_unsigned(value)?.checked_sub(1)?,
        },
    })
}

fn decode_voter_ids(value: &mut &[u8]) -> Option<Vec<NodeId>> {
    let count = read_unsigned(value)?.checked_sub(1)?;
    let mut voters = Vec::new();
    for _ in 0..count {
        // Each takes bytes, so the value's length bounds the loop.
        voters.push(read_node_id(value)?);
        skip_tagged_fields(value)?;
    }
    Some(voters)
}

pub(super) fn skip_tagged_fields(value: &mut &[u8]) -> Option<()> {
    for _ in 0..read_unsigned(value)? {
        read_unsigned(value)?;
        let size = usize::try_from(read_unsigned(value)?).ok()?;
        *value = value.get(size..)?;
    }
    Some(())
}

fn read_node_id(value: &mut &[u8]) -> Option<NodeId> {
    Some(NodeId::from_be_bytes(read_byte_array(value)?))
}

fn read_i16(value: &mut &[u8]) -> Option<i16> {
    Some(i16::from_be_bytes(read_byte_array(value)?))
}

fn read_byte_array<const N: usize>(value: &mut &[u8]) -> Option<[u8; N]> {
    let (taken, rest) = value.split_first_chunk::<N>()?;
    *value = rest;
    Some(*taken)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::tests::GOLDEN_LOG;
    use crate::{BatchHeader, batches, records, stamp};

    fn golden_change() -> LeaderChange {
        LeaderChange {
            leader_id: 1,
            voters: vec![1],
            granting_voters: vec![1],
        }
    }

    /// Conformance 106, 270. The LeaderChange batch that starts an epoch matches Kafka's bytes.
    #[test]
    fn the_leader_change_batch_matches_kafka_byte_for_byte() {
        let timestamp = BatchHeader::parse(GOLDEN_LOG).unwrap().base_timestamp;
        let batch = leader_change_batch(Offset(0), Epoch(1), timestamp, &golden_change());
        assert_eq!(batch, &GOLDEN_LOG[..91]);
    }

    #[test]
    fn a_leader_change_is_decoded() {
        let record = records(GOLDEN_LOG).unwrap().next().unwrap().unwrap();
        assert_eq!(
            decode_control_record(&record),
            Ok(ControlRecord::LeaderChange(golden_change()))
        );
        let cut = Record {
            value: Some(&record.value.unwrap()[..7]),
            ..record
        };
        assert_eq!(decode_control_record(&cut), Err(ControlError::Value(2)));
    }

    /// Conformance 278. All control records in a snapshot written by Kafka can be decoded.
    #[test]
    fn the_control_records_of_kafkas_bootstrap_snapshot_are_decoded() {
        let snapshot = include_bytes!("../testdata/bootstrap-standalone-0-0.checkpoint");
        let mut kinds = Vec::new();
        for batch in batches(snapshot) {
            let (header, range) = batch.unwrap();
            if header.is_control() {
                for record in records(&snapshot[range]).unwrap() {
                    kinds.push(decode_control_record(&record.unwrap()).unwrap());
                }
            }
        }
        assert_eq!(kinds.len(), 4);
        assert!(matches!(kinds[0], ControlRecord::SnapshotHeader { .. }));
        assert_eq!(kinds[1], ControlRecord::KRaftVersion(1));
        assert_eq!(kinds[2], ControlRecord::KRaftVoters { count: 1 });
        assert_eq!(kinds[3], ControlRecord::SnapshotFooter);
        let (last, range) = batches(snapshot).last().unwrap().unwrap();
        let mut footer = snapshot_footer_batch(last.base_timestamp);
        stamp(&mut footer, last.base_offset, last.epoch);
        assert_eq!(footer, &snapshot[range]);
    }
}
