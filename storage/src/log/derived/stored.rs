//! The derived state as a snapshot and the file `quorate-producers` have it, so that a start need
//! not read the whole log for it. A pure codec.
//!
//! Kafka's own `.snapshot` holds a producer's last batch only; from it, an earlier one that comes
//! again would not be known. `format/stored_states.rs` joins two parts. The first one, big-endian:
//!
//! ```text
//! uint32 CRC-32C of the rest
//! int16  version, 0
//! int64  end offset of the log (exclusive)
//! int8   1 if any producer was forgotten
//! int32  producers, the one whose last batch is oldest first; of each:
//!        int64 id, int16 epoch, int64 numbers known, int8 batches, oldest first; of each:
//!              int32 first sequence number, int32 last, int64 base offset
//! the committed offset of each consumer group, as in `format/group_offset.rs`, up to the end
//! ```
//!
//! The second part:
//!
//! ```text
//! only in a log with users and rules: uint8 253, uint32 length, edits as in `format/access.rs`
//! only in a log that has had settings for conditions:
//!        uint8 255, and the settings as in `format/condition_settings.rs`
//!        uint32 refusals; of each: int64 offset of its record, and as in `format/refusal.rs`
//!        only with log version 5: the saved ages, as in `format/ttl_ages.rs`
//! only in the log of a state machine: uint8 254, and its record as in `format/machine.rs`
//! int64  end of the last data record (exclusive)
//! uint64 bytes of all records of groups
//! uint16 marks; of each: int64 offset of such a record, uint64 bytes of those before it
//! the members of each consumer group, as in `format/group_members.rs`, up to the end
//! ```
//!
//! Release 0.2.0 ignores a file with both parts, and reads the log instead.

use super::{DerivedState, assumed_data_end_offset};
use crate::log::access_tables::AccessTables;
use crate::log::consumer_groups::bytes::GroupRecordByteCounter;
use crate::log::consumer_groups::members::GroupMembers;
use crate::log::consumer_groups::offsets::GroupOffsets;
use crate::log::producers::{ProducerLimits, Producers};
use crate::log::refusals::LatestRefusedBatches;
use crate::log::saved_ages::SavedAges;
use bytes::{Buf, BufMut};
use quorate_format::StateMachineRecord;
use quorate_format::{
    ACCESS_TABLES_SECTION_TAG, CONDITIONS_SECTION_TAG, ConditionSettings, crc32c,
    join_derived_state_sections, split_derived_state_sections,
};
use quorate_raft::Offset;
use std::sync::Arc;

const VERSION: i16 = 0;

/// The maximum accepted size of the `quorate-producers` file. With the largest `producer.ids.max`,
/// the file reaches 1.7 GB.
pub(crate) const PRODUCERS_FILE_BYTES_MAX: usize = 1 << 31;

/// The maximum number of producers in a snapshot. Each takes 99 bytes of an 8 MiB batch.
const SNAPSHOT_PRODUCERS_MAX: usize = 65_536;

/// A copy of the [`DerivedState`] at one offset, ready to be persisted. Encoding is left to the
/// thread that writes the file, because it is slow with many producers.
#[derive(Clone, Debug)]
pub struct StateAt {
    /// The log end offset (exclusive) at which the state was captured.
    pub(crate) end_offset: Offset,
    state: Arc<DerivedState>,
}

impl StateAt {
    /// Wraps an already shared state, avoiding the clone in [`DerivedState::snapshot`].
    #[must_use]
    pub fn from_shared(state: Arc<DerivedState>, end_offset: Offset) -> Self {
        Self { end_offset, state }
    }

    /// Serializes the state for storage.
    pub(crate) fn encode(&self) -> Vec<u8> {
        self.state.encode(self.end_offset)
    }
}

impl PartialEq for StateAt {
    fn eq(&self, other: &Self) -> bool {
        self.end_offset == other.end_offset && self.state.is_same(&other.state)
    }
}

impl Eq for StateAt {}

impl DerivedState {
    /// Captures the state at log end offset `end` for storage. Producer idle times are not stored.
    #[must_use]
    pub fn snapshot(&self, end: Offset) -> StateAt {
        StateAt::from_shared(Arc::new(self.clone()), end)
    }

    fn encode(&self, end: Offset) -> Vec<u8> {
        self.encode_with_newest_producers(end, usize::MAX)
    }

    /// Serializes the state with only the `count` most recently active producers.
    fn encode_with_newest_producers(&self, end: Offset, count: usize) -> Vec<u8> {
        let mut content = vec![0; 4];
        content.put_i16(VERSION);
        content.put_i64(end.0);
        self.producers.encode(&mut content, count);
        self.group_offsets.encode(&mut content);
        let sum = crc32c(&content[4..]);
        content[..4].copy_from_slice(&sum.to_be_bytes());
        let mut second = Vec::new();
        if let Some(tables) = &self.access_tables {
            second.put_u8(ACCESS_TABLES_SECTION_TAG);
            second.put_u32(u32::try_from(tables.encoded_bytes()).expect("the tables are bounded"));
            second.extend(tables.encode());
        }
        if let Some(settings) = self.condition_settings {
            second.put_u8(CONDITIONS_SECTION_TAG);
            settings.encode_into(&mut second);
            self.refused_batches.encode(&mut second);
            if settings.has_log_version_5 {
                second.extend(self.saved_ages.to_record().encode());
            }
        }
        if let Some(machine) = &self.state_machine {
            second.put_u8(StateMachineRecord::SECTION_TAG);
            machine.encode_into(&mut second);
        }
        second.put_i64(self.data_end.0);
        self.group_record_bytes.encode(&mut second);
        self.group_members.encode(&mut second);
        join_derived_state_sections(&content, &second)
    }

    /// Serializes the state for a snapshot, keeping only as many of the most recently active
    /// producers as fit. Each stored batch rejection takes the space of one producer, and so do
    /// four ranges of saved ages.
    pub(crate) fn encode_for_snapshot(&self, end: Offset) -> Vec<u8> {
        let taken = self.refused_batches.count() + self.saved_ages.table.range_count() / 4;
        self.encode_with_newest_producers(end, SNAPSHOT_PRODUCERS_MAX - taken)
    }

    /// Serializes, for a backup, the parts of the state that any reader of the log may see.
    #[must_use]
    pub fn encode_for_backup(&self) -> Vec<u8> {
        let kept = Self {
            group_offsets: self.group_offsets.clone(),
            condition_settings: self.condition_settings,
            state_machine: self.state_machine.clone(),
            ..Self::new(self.producers.limits(), Offset(i64::MAX))
        };
        Self {
            data_end: Offset(0),
            ..kept
        }
        .encode(Offset(0))
    }

    /// Decodes a state that was serialized by [`Self::encode_for_backup`].
    #[must_use]
    pub fn decode_from_backup(content: &[u8]) -> Option<Self> {
        Self::decode(ProducerLimits::default(), Offset(0), content)
    }

    /// Deserializes like [`Self::decode`], but rejects files from release 0.2.0, which lack group
    /// members.
    pub(crate) fn decode_if_has_group_members(
        limits: ProducerLimits,
        end: Offset,
        content: &[u8],
    ) -> Option<Self> {
        split_derived_state_sections(content)
            .1
            .and(Self::decode(limits, end, content))
    }

    /// Deserializes a state. Returns `None` if it is corrupt or was not captured at `end`.
    pub(crate) fn decode(limits: ProducerLimits, end: Offset, content: &[u8]) -> Option<Self> {
        let (mut rest, second) = split_derived_state_sections(content);
        if rest.try_get_u32().ok()? != crc32c(rest)
            || rest.try_get_i16().ok()? != VERSION
            || rest.try_get_i64().ok()? != end.0
        {
            return None;
        }
        let mut states = Self::new(limits, Offset(0));
        states.producers = Producers::decode(limits, end, &mut rest)?;
        states.group_offsets = GroupOffsets::decode(rest)?;
        states.data_end = assumed_data_end_offset(end);
        if let Some(mut rest) = second {
            if let Some(after) = rest.strip_prefix(&[ACCESS_TABLES_SECTION_TAG]) {
                rest = after;
                let length = usize::try_from(rest.try_get_u32().ok()?).ok()?;
                states.access_tables =
                    Some(AccessTables::decode(rest.split_off(..length)?)?.into());
            }
            if let Some(after) = rest.strip_prefix(&[CONDITIONS_SECTION_TAG]) {
                rest = after;
                let settings = ConditionSettings::decode_from(&mut rest)?;
                states.condition_settings = Some(settings);
                states.refused_batches = LatestRefusedBatches::decode(&mut rest)?;
                if settings.has_log_version_5 {
                    states.saved_ages = SavedAges::decode_from(&mut rest)?;
                }
            }
            if let Some(after) = rest.strip_prefix(&[StateMachineRecord::SECTION_TAG]) {
                rest = after;
                states.state_machine = Some(StateMachineRecord::decode_from(&mut rest)?);
            }
            states.data_end = Offset(rest.try_get_i64().ok()?);
            states.group_record_bytes = GroupRecordByteCounter::decode(&mut rest)?;
            states.group_members = GroupMembers::decode(rest)?;
        }
        Some(states)
    }
}
