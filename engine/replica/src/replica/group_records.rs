//! Appends the records of consumer groups: their offsets and their members.
//!
//! They count toward no limit for data. They may take as many bytes again as `log.max.bytes`.
//! Refusals share the first half of that room.

use super::Replica;
use crate::now::Now;
use quorate_format::{CommittedOffset, group_members_batch, group_offset_batch};
use quorate_raft::{ErrorCode, Offset, Role};
use quorate_storage::{GroupMembers, GroupOffsets};

/// Records of groups may take this much of the log, however small `log.max.bytes` is.
const LOG_BYTES_MIN: u64 = 1 << 20;

/// What consumer groups have stored, for monitoring.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct GroupReport {
    /// Their committed offsets.
    pub offsets: GroupOffsets,
    /// The space that their stored members take.
    pub members_bytes: usize,
    /// Their records in the log.
    pub log_bytes: u64,
    /// The bound for those, if there is one.
    pub log_bytes_max: Option<u64>,
    /// The earliest and the latest offset, if this node leads.
    pub range: Option<(Offset, Offset)>,
}

impl Replica {
    /// Appends the record that sets or deletes the offset of `group`.
    ///
    /// # Errors
    /// The error for the client. Nothing was appended.
    pub fn append_group_offset(
        &mut self,
        now: Now,
        group: &str,
        offset: Option<&CommittedOffset>,
    ) -> Result<(), ErrorCode> {
        if self.lacks_room() {
            return Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        }
        if offset.is_some() && self.are_group_records_full() {
            return Err(ErrorCode::POLICY_VIOLATION);
        }
        self.append_for_group(now, &group_offset_batch(group, offset, now.wall_ms))
    }

    /// Stores the members of `group`, unless the log has the same ones. Returns whether there is
    /// room for them. If not, it stores none, so that no later leader takes earlier ones.
    ///
    /// # Errors
    /// This leader appends nothing now, as while it hands over.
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
        // Another voter takes over from a full disk. Without one, groups must go on reading.
        if self.lacks_room() {
            let is_alone = self.raft.voters().voters().len() == 1;
            return is_alone.then_some(false).ok_or(ErrorCode::NOT_COORDINATOR);
        }
        let has_room = members.is_empty()
            || stored.bytes_with(group, members) <= GroupMembers::BYTES_MAX
                && !self.are_group_records_full();
        let members = if has_room { members } else { &[] };
        if stored.get(group) != members {
            self.append_for_group(now, &group_members_batch(group, members, now.wall_ms))?;
        }
        Ok(has_room)
    }

    fn append_for_group(&mut self, now: Now, batch: &[u8]) -> Result<(), ErrorCode> {
        let placed = self.append_as_leader(now, batch, 1);
        self.group_records_end = placed.map_err(|_| ErrorCode::NOT_COORDINATOR)?.end;
        Ok(())
    }

    /// The high watermark at which all records of groups that this leader has appended are
    /// committed.
    pub(crate) fn group_records_end(&self) -> Offset {
        self.group_records_end
    }

    /// Bytes of the records of groups from `start` on. It may say a little less.
    pub(super) fn group_bytes_from(&self, start: Offset) -> u64 {
        self.derived.replay.state().group_bytes_from(start)
    }

    fn group_log_bytes_max(&self) -> Option<u64> {
        self.log_bytes_max.map(|max| max.max(LOG_BYTES_MIN))
    }

    fn are_group_records_full(&self) -> bool {
        let max = self.group_log_bytes_max();
        max.is_some_and(|max| self.group_bytes_from(self.counted_from()) >= max)
    }

    pub(super) fn has_room_for_refusals(&self) -> bool {
        let max = self.group_log_bytes_max();
        max.is_none_or(|max| self.group_bytes_from(self.counted_from()) < max / 2)
    }

    /// What consumer groups have stored.
    #[doc(hidden)]
    #[must_use]
    pub fn group_report(&self) -> GroupReport {
        let states = self.derived.replay.state();
        let latest = self
            .latest_offset()
            .filter(|_| self.raft.role() == Role::Leader);
        GroupReport {
            offsets: states.group_offsets.clone(),
            members_bytes: states.group_members.bytes(),
            log_bytes: self.group_bytes_from(self.counted_from()),
            log_bytes_max: self.group_log_bytes_max(),
            range: latest.map(|latest| (self.listed_earliest_offset(latest), latest)),
        }
    }
}
