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
//! only in the log of a state machine: uint8 254, and its record as in `format/machine.rs`
//! int64  end of the last data record (exclusive)
//! uint64 bytes of all records of groups
//! uint16 marks; of each: int64 offset of such a record, uint64 bytes of those before it
//! the members of each consumer group, as in `format/group_members.rs`, up to the end
//! ```
//!
//! Release 0.2.0 ignores a file with both parts, and reads the log instead.

use super::{DerivedState, data_end_before};
use crate::log::access_tables::AccessTables;
use crate::log::consumer_groups::bytes::GroupBytes;
use crate::log::consumer_groups::members::GroupMembers;
use crate::log::consumer_groups::offsets::GroupOffsets;
use crate::log::producers::{ProducerLimits, Producers};
use crate::log::refusals::Refusals;
use bytes::{Buf, BufMut};
use quorate_format::LoggedMachine;
use quorate_format::{
    ConditionSettings, HAS_ACCESS, HAS_CONDITIONS, crc32c, join_states, split_states,
};
use quorate_raft::Offset;
use std::sync::Arc;

const VERSION: i16 = 0;

/// The maximum accepted size of the `quorate-producers` file. With the largest `producer.ids.max`,
/// the file reaches 1.7 GB.
pub(crate) const PRODUCERS_FILE_BYTES_MAX: usize = 1 << 31;

/// The maximum number of producers in a snapshot. Each takes 99 bytes of an 8 MiB batch.
const IN_SNAPSHOT_MAX: usize = 65_536;

/// A copy of the [`DerivedState`] at one offset, ready to be persisted. Encoding is left to the
/// thread that writes the file, because it is slow with many producers.
#[derive(Clone, Debug)]
pub struct StateAt {
    /// The log end offset (exclusive) at which the state was captured.
    pub(crate) end: Offset,
    states: Arc<DerivedState>,
}

impl StateAt {
    /// Wraps an already shared state, avoiding the clone in [`DerivedState::snapshot`].
    #[doc(hidden)]
    #[must_use]
    pub fn shared(states: Arc<DerivedState>, end: Offset) -> Self {
        Self { end, states }
    }

    /// Serializes the state for storage.
    pub(crate) fn encode(&self) -> Vec<u8> {
        self.states.encode(self.end)
    }
}

impl PartialEq for StateAt {
    fn eq(&self, other: &Self) -> bool {
        self.end == other.end && self.states.is_same(&other.states)
    }
}

impl Eq for StateAt {}

impl DerivedState {
    /// Captures the state at log end offset `end` for storage. Producer idle times are not stored.
    #[must_use]
    pub fn snapshot(&self, end: Offset) -> StateAt {
        StateAt::shared(Arc::new(self.clone()), end)
    }

    fn encode(&self, end: Offset) -> Vec<u8> {
        self.encode_newest(end, usize::MAX)
    }

    /// Serializes the state with only the `count` most recently active producers.
    fn encode_newest(&self, end: Offset, count: usize) -> Vec<u8> {
        let mut content = vec![0; 4];
        content.put_i16(VERSION);
        content.put_i64(end.0);
        self.producers.encode(&mut content, count);
        self.group_offsets.encode(&mut content);
        let sum = crc32c(&content[4..]);
        content[..4].copy_from_slice(&sum.to_be_bytes());
        let mut second = Vec::new();
        if let Some(tables) = &self.access {
            second.put_u8(HAS_ACCESS);
            second.put_u32(u32::try_from(tables.bytes()).expect("the tables are bounded"));
            second.extend(tables.encode());
        }
        if let Some(settings) = self.conditions {
            second.put_u8(HAS_CONDITIONS);
            settings.put(&mut second);
            self.refusals.encode(&mut second);
        }
        if let Some(machine) = &self.machine {
            second.put_u8(LoggedMachine::MARK);
            machine.put(&mut second);
        }
        second.put_i64(self.data_end.0);
        self.group_bytes.encode(&mut second);
        self.group_members.encode(&mut second);
        join_states(&content, &second)
    }

    /// Serializes the state for a snapshot, keeping only as many of the most recently active
    /// producers as fit. Each stored batch rejection takes the space of one producer.
    pub(crate) fn snapshot_newest(&self, end: Offset) -> Vec<u8> {
        self.encode_newest(end, IN_SNAPSHOT_MAX - self.refusals.count())
    }

    /// Serializes, for a backup, the parts of the state that any reader of the log may see.
    #[doc(hidden)]
    #[must_use]
    pub fn for_backup(&self) -> Vec<u8> {
        let kept = Self {
            group_offsets: self.group_offsets.clone(),
            conditions: self.conditions,
            machine: self.machine.clone(),
            ..Self::new(self.producers.limits(), Offset(i64::MAX))
        };
        Self {
            data_end: Offset(0),
            ..kept
        }
        .encode(Offset(0))
    }

    /// Decodes a state that was serialized by [`Self::for_backup`].
    #[doc(hidden)]
    #[must_use]
    pub fn of_backup(content: &[u8]) -> Option<Self> {
        Self::restore(ProducerLimits::default(), Offset(0), content)
    }

    /// Deserializes like [`Self::restore`], but rejects files from release 0.2.0, which lack group
    /// members.
    pub(crate) fn restore_if_complete(
        limits: ProducerLimits,
        end: Offset,
        content: &[u8],
    ) -> Option<Self> {
        split_states(content)
            .1
            .and(Self::restore(limits, end, content))
    }

    /// Deserializes a state. Returns `None` if it is corrupt or was not captured at `end`.
    pub(crate) fn restore(limits: ProducerLimits, end: Offset, content: &[u8]) -> Option<Self> {
        let (mut rest, second) = split_states(content);
        if rest.try_get_u32().ok()? != crc32c(rest)
            || rest.try_get_i16().ok()? != VERSION
            || rest.try_get_i64().ok()? != end.0
        {
            return None;
        }
        let mut states = Self::new(limits, Offset(0));
        states.producers = Producers::decode(limits, end, &mut rest)?;
        states.group_offsets = GroupOffsets::decode(rest)?;
        states.data_end = data_end_before(end);
        if let Some(mut rest) = second {
            if let Some(after) = rest.strip_prefix(&[HAS_ACCESS]) {
                rest = after;
                let length = usize::try_from(rest.try_get_u32().ok()?).ok()?;
                states.access = Some(AccessTables::decode(rest.split_off(..length)?)?.into());
            }
            if let Some(after) = rest.strip_prefix(&[HAS_CONDITIONS]) {
                rest = after;
                states.conditions = Some(ConditionSettings::take(&mut rest)?);
                states.refusals = Refusals::decode(&mut rest)?;
            }
            if let Some(after) = rest.strip_prefix(&[LoggedMachine::MARK]) {
                rest = after;
                states.machine = Some(LoggedMachine::take(&mut rest)?);
            }
            states.data_end = Offset(rest.try_get_i64().ok()?);
            states.group_bytes = GroupBytes::decode(&mut rest)?;
            states.group_members = GroupMembers::decode(rest)?;
        }
        Some(states)
    }
}
