//! The state that is derived from the log: a pure function of its batches, observed in order.
//!
//! Recovery, snapshots and every replica keep the same one. A new part needs a field and a case
//! in `follow_control_batch` here, and its bytes in `derived/stored.rs`.

mod stored;

use crate::log::access_tables::AccessTables;
use crate::log::consumer_groups::bytes::GroupRecordByteCounter;
use crate::log::consumer_groups::members::GroupMembers;
use crate::log::consumer_groups::offsets::GroupOffsets;
use crate::log::producers::{ProducerLimits, Producers};
use crate::log::refusals::LatestRefusedBatches;
use crate::log::saved_ages::SavedAges;
use quorate_format::StateMachineRecord;
use quorate_format::{
    AgesRecord, BatchHeader, ConditionSettings, RefusedBatchRecord, access_edits_in_batch,
    clears_group_memberships, decode_group_members_batch, group_offset_in,
};
use quorate_raft::{Instant, LOG_VERSION_ACCESS_CONTROL, Offset, combine_log_versions};
use std::sync::{Arc, LazyLock};
pub(crate) use stored::PRODUCERS_FILE_BYTES_MAX;
pub use stored::StateAt;

/// The state computed by replaying a log's batches up to some offset. It cannot be rolled back.
#[derive(Clone, Debug)]
pub struct DerivedState {
    /// The idempotent producers.
    pub producers: Producers,
    /// The committed offsets of consumer groups.
    pub group_offsets: GroupOffsets,
    /// The members of consumer groups.
    pub group_members: GroupMembers,
    group_record_bytes: GroupRecordByteCounter,
    /// An exclusive upper bound on the offsets of data records. Only control records follow it.
    pub data_end: Offset,
    /// The settings for conditional appends, or `None` if they were never set. Setting them
    /// requires log format version 2.
    pub condition_settings: Option<ConditionSettings>,
    /// The latest rejected batches, whose retries must be rejected too.
    pub refused_batches: LatestRefusedBatches,
    /// The saved ages of keys with long TTLs, which need log version 5.
    pub saved_ages: SavedAges,
    /// The state machine that the log belongs to, if any. When this is set, `condition_settings` is
    /// set too.
    pub state_machine: Option<StateMachineRecord>,
    /// Users and ACL rules. Edits are copy-on-write, so a caller that has cloned the `Arc` can
    /// detect changes by comparing pointers.
    pub access_tables: Option<Arc<AccessTables>>,
}

/// Returns a conservative end offset for the data records when the log before `start` is unknown.
/// Unless `start` is 0, the record at `start` is assumed to be data, so that readers advance to it.
fn assumed_data_end_offset(start: Offset) -> Offset {
    Offset(start.0.saturating_add(i64::from(start.0 > 0)))
}
impl DerivedState {
    /// Creates the state of an empty log that starts at `log_start`. Earlier records are treated as
    /// unknown.
    ///
    /// # Panics
    /// Panics if `limits` allows no producers.
    #[must_use]
    pub fn new(limits: ProducerLimits, log_start: Offset) -> Self {
        Self {
            producers: Producers::new(limits, log_start),
            group_offsets: GroupOffsets::default(),
            group_members: GroupMembers::default(),
            group_record_bytes: GroupRecordByteCounter::default(),
            data_end: assumed_data_end_offset(log_start),
            condition_settings: None,
            refused_batches: LatestRefusedBatches::default(),
            saved_ages: SavedAges::default(),
            state_machine: None,
            access_tables: None,
        }
    }

    /// Returns the log version that this state requires, ignoring any requirement from voter sets.
    #[must_use]
    pub fn required_log_version(&self) -> u8 {
        let version = self
            .condition_settings
            .map_or(0, ConditionSettings::required_log_version);
        match self.access_tables {
            Some(_) => combine_log_versions(version, LOG_VERSION_ACCESS_CONTROL),
            None => version,
        }
    }

    /// Resets the state to that of an empty log, keeping the producer limits.
    pub fn clear(&mut self, log_start: Offset) {
        *self = Self::new(self.producers.limits(), log_start);
    }

    /// Applies the next batch of the log. `batch` is read only for control batches.
    #[inline]
    pub fn follow(&mut self, now: Instant, header: &BatchHeader, batch: &[u8]) {
        if header.is_control() {
            return self.follow_control_batch(header, batch);
        }
        self.data_end = header.end_offset();
        self.producers.observe_batch(now, header);
    }

    #[inline(never)]
    fn follow_control_batch(&mut self, header: &BatchHeader, batch: &[u8]) {
        if let Some((group, offset)) = group_offset_in(batch) {
            self.group_record_bytes.add(header.base_offset, header.size);
            self.group_offsets.set(group, offset);
        } else if let Some((group, members)) = decode_group_members_batch(batch) {
            self.group_record_bytes.add(header.base_offset, header.size);
            self.group_members.set(group, members);
        } else if let Some(refusal) = RefusedBatchRecord::from_control_batch(batch) {
            self.group_record_bytes.add(header.base_offset, header.size);
            self.refused_batches.add(header.base_offset, refusal);
        } else if let Some(ages) = AgesRecord::from_control_batch(batch) {
            self.group_record_bytes.add(header.base_offset, header.size);
            self.saved_ages.apply(&ages);
        } else if let Some(settings) = ConditionSettings::from_control_batch(batch) {
            self.condition_settings = Some(settings);
        } else if let Some(machine) = StateMachineRecord::from_control_batch(batch) {
            self.condition_settings.get_or_insert_default();
            self.state_machine = Some(machine);
        } else if let Some(edits) = access_edits_in_batch(batch) {
            // A malformed edit ends the record at the same place on each replica.
            let _ = Arc::make_mut(self.access_tables.get_or_insert_default())
                .apply_encoded_edits(edits);
        } else if self.group_members.encoded_bytes() > 0 && clears_group_memberships(batch) {
            self.group_members = GroupMembers::default();
        }
    }

    /// Estimates the log bytes from `start` on that hold consumer group state, batch rejections or
    /// ages of keys. The estimate is never too high.
    #[must_use]
    pub fn group_bytes_from(&self, start: Offset) -> u64 {
        self.group_record_bytes.bytes_since_offset(start)
    }

    /// Returns a copy-on-write clone without producers and consumer group offsets.
    pub(crate) fn without_producers_and_offsets(&self) -> Self {
        // A new one would allocate.
        static NO_OFFSETS: LazyLock<GroupOffsets> = LazyLock::new(GroupOffsets::default);
        Self {
            producers: Producers::new(self.producers.limits(), Offset(0)),
            group_offsets: NO_OFFSETS.clone(),
            group_members: self.group_members.clone(),
            group_record_bytes: self.group_record_bytes.clone(),
            refused_batches: self.refused_batches.clone(),
            saved_ages: self.saved_ages.clone(),
            state_machine: self.state_machine.clone(),
            access_tables: self.access_tables.clone(),
            ..*self
        }
    }

    /// Estimates the memory that this state does not share with the clone `earlier`. Producers and
    /// consumer group offsets are not counted.
    pub(crate) fn unshared_memory_bytes(&self, earlier: &Self) -> usize {
        /// The estimated minimum memory of a map.
        const MAP_BYTES: usize = 1024;
        let of_map = |has_changed: bool, bytes| usize::from(has_changed) * (MAP_BYTES + bytes);
        let members = &self.group_members;
        of_map(*members != earlier.group_members, members.encoded_bytes())
            + of_map(
                self.refused_batches != earlier.refused_batches,
                128 * self.refused_batches.count(),
            )
            + of_map(
                self.saved_ages != earlier.saved_ages,
                64 * self.saved_ages.table.range_count(),
            )
            + self
                .group_record_bytes
                .unshared_memory_bytes(&earlier.group_record_bytes)
            + (self.access_tables.as_ref()).map_or(0, |own| {
                own.unshared_memory_bytes(earlier.access_tables.as_deref())
            })
    }

    /// Returns whether the states are equal, including producer order but ignoring idle times.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        let Self {
            producers,
            group_offsets,
            group_members,
            group_record_bytes,
            data_end,
            condition_settings,
            refused_batches,
            saved_ages,
            state_machine,
            access_tables,
        } = self;
        producers.eq_ignoring_idle_times(&other.producers)
            && *group_offsets == other.group_offsets
            && *group_members == other.group_members
            && *group_record_bytes == other.group_record_bytes
            && *data_end == other.data_end
            && *condition_settings == other.condition_settings
            && *refused_batches == other.refused_batches
            && *saved_ages == other.saved_ages
            && *state_machine == other.state_machine
            && *access_tables == other.access_tables
    }
}
