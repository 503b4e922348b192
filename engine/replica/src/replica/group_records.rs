//! Appends the offset and membership records of consumer groups.
//!
//! These records do not count toward the data quota. They have a separate quota, which is as large
//! as `log.max.bytes`. Records of rejected batches may use the first half of it.

use super::Replica;
use crate::groups::OFFSET_RETENTION_MS;
use crate::now::Now;
use quorate_format::{CommittedOffset, group_members_batch, group_offset_batch};
use quorate_raft::{ErrorCode, Offset, Role};
use quorate_storage::{GroupMembers, GroupOffsets};

/// Minimum quota for consumer group records, however small `log.max.bytes` is.
const GROUP_QUOTA_BYTES_MIN: u64 = 1 << 20;

/// Consumer group offsets and storage usage, for monitoring.
#[derive(Clone, Debug, Default)]
pub struct ConsumerGroupReport {
    /// The committed offset of each group.
    pub offsets: GroupOffsets,
    /// The size of the offsets that are so old that new groups may take their space, in bytes.
    pub expired_offset_bytes: usize,
    /// The size of the stored group memberships, in bytes.
    pub membership_bytes: usize,
    /// The size of all consumer group records in the log, in bytes.
    pub log_bytes: u64,
    /// The quota for consumer group records, if there is one.
    pub log_bytes_max: Option<u64>,
    /// The log's earliest and latest offsets. Reported only by the leader.
    pub log_offset_range: Option<(Offset, Offset)>,
}

impl Replica {
    /// Appends a record that sets the offset of `group`, or deletes it if `offset` is `None`.
    ///
    /// # Errors
    /// Returns the error code to send to the client. Nothing is appended in that case.
    pub fn append_group_offset(
        &mut self,
        now: Now,
        group: &str,
        offset: Option<&CommittedOffset>,
    ) -> Result<(), ErrorCode> {
        if self.lacks_disk_space() {
            return Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        }
        if offset.is_some() && self.is_group_quota_exhausted() {
            return Err(ErrorCode::POLICY_VIOLATION);
        }
        self.append_consumer_group_batch(now, &group_offset_batch(group, offset, now.wall_ms))
    }

    /// Appends the membership of `group` if it has changed. Returns whether it could be stored.
    ///
    /// If it exceeds a quota, an empty membership is stored instead, so that the next leader does
    /// not load a stale one.
    ///
    /// # Errors
    /// Fails if this leader cannot append now, for example during a leadership transfer.
    pub(crate) fn store_group_members(
        &mut self,
        now: Now,
        group: &str,
        members: &[u8],
    ) -> Result<bool, ErrorCode> {
        let stored = &self.derived.replay.state().group_members;
        let is_stored = stored.get(group) == members;
        if is_stored {
            return Ok(true);
        }
        // With a full disk, another voter takes over. If there is none, groups must still be able
        // to consume.
        if self.lacks_disk_space() {
            let is_alone = self.raft.voters().voters().len() == 1;
            return is_alone.then_some(false).ok_or(ErrorCode::NOT_COORDINATOR);
        }
        let has_room = members.is_empty()
            || stored.encoded_bytes_after_update(group, members) <= GroupMembers::ENCODED_BYTES_MAX
                && !self.is_group_quota_exhausted();
        let members = if has_room { members } else { &[] };
        if stored.get(group) != members {
            self.append_consumer_group_batch(
                now,
                &group_members_batch(group, members, now.wall_ms),
            )?;
        }
        Ok(has_room)
    }

    fn append_consumer_group_batch(&mut self, now: Now, batch: &[u8]) -> Result<(), ErrorCode> {
        let placed = self.append_as_leader(now, batch, 1);
        self.consumer_group_records_end = placed.map_err(|_| ErrorCode::NOT_COORDINATOR)?.end;
        Ok(())
    }

    /// Returns the high watermark needed to commit all group records that this leader has appended.
    pub(crate) fn consumer_group_records_end(&self) -> Offset {
        self.consumer_group_records_end
    }

    /// Returns the size of the consumer group records from `start` on. May slightly underestimate.
    pub(super) fn group_record_bytes_from_offset(&self, start: Offset) -> u64 {
        self.derived.replay.state().group_bytes_from(start)
    }

    fn group_records_quota_bytes(&self) -> Option<u64> {
        self.log_bytes_max.map(|max| max.max(GROUP_QUOTA_BYTES_MIN))
    }

    fn is_group_quota_exhausted(&self) -> bool {
        let max = self.group_records_quota_bytes();
        max.is_some_and(|max| self.group_record_bytes_from_offset(self.quota_start_offset()) >= max)
    }

    pub(super) fn has_space_for_refusal_records(&self) -> bool {
        let max = self.group_records_quota_bytes();
        max.is_none_or(|max| {
            self.group_record_bytes_from_offset(self.quota_start_offset()) < max / 2
        })
    }

    /// Returns consumer group offsets and storage usage, for monitoring.
    #[must_use]
    pub fn consumer_group_report(&self, wall_ms: i64) -> ConsumerGroupReport {
        let states = self.derived.replay.state();
        let latest = self
            .latest_offset()
            .filter(|_| self.raft.role() == Role::Leader);
        let is_expired = |group: &str, offset: &CommittedOffset| {
            offset.time_ms < wall_ms - OFFSET_RETENTION_MS
                && states.group_members.get(group).is_empty()
        };
        ConsumerGroupReport {
            offsets: states.group_offsets.clone(),
            expired_offset_bytes: states.group_offsets.encoded_bytes_of(is_expired),
            membership_bytes: states.group_members.encoded_bytes(),
            log_bytes: self.group_record_bytes_from_offset(self.quota_start_offset()),
            log_bytes_max: self.group_records_quota_bytes(),
            log_offset_range: latest.map(|latest| (self.earliest_for_list_offsets(latest), latest)),
        }
    }
}
