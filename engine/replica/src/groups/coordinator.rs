//! Routes consumer group requests to their group, and limits the memory that all groups use.

mod listing;
pub(crate) mod offsets;
#[cfg(test)]
mod tests;

use crate::groups::group::{Group, RebalancePhase};
use crate::groups::member::{Responses, join_error, sync_error};
use quorate_raft::{Epoch, ErrorCode, Instant};
use quorate_storage::GroupMembers;
use quorate_wire::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use quorate_wire::join_group::JoinGroupRequest;
use quorate_wire::leave_group::{LeaveGroupRequest, LeaveGroupResponse, LeftMember};
use quorate_wire::problems::throttle::Throttle;
use quorate_wire::sync_group::SyncGroupRequest;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Memory limit for the members of all groups, in bytes.
const MEMORY_BYTES_MAX: usize = 32 << 20;
const GROUP_NAME_LENGTH_RANGE: RangeInclusive<usize> = 1..=512;
/// Accepted session timeouts. The upper limit is the same as Kafka's.
const SESSION_TIMEOUT_RANGE_MS: RangeInclusive<i32> = 100..=1_800_000;
const PROTOCOL_COUNT_RANGE: RangeInclusive<usize> = 1..=16;
/// Maximum number of characters of `client.id` used as the prefix of a member id.
const CLIENT_ID_PREFIX_CHARS_MAX: usize = 64;
/// Minimum interval between scans for expired sessions.
const SESSION_SWEEP_INTERVAL_MS: u64 = 50;
/// Minimum interval between logged warnings.
const WARNING_INTERVAL_MS: u64 = 60_000;

/// The consumer group coordinator for one leader epoch.
///
/// `T` is a token, chosen by the caller, that matches a deferred response to its request.
pub struct Coordinator<T> {
    epoch: Epoch,
    topic: String,
    groups: BTreeMap<String, Group<T>>,
    memory_bytes: usize,
    join_count: u64,
    next_session_sweep_at: Option<Instant>,
    warning_throttle: Throttle,
    /// Encoded memberships that have changed and must be appended to the log, by group name.
    membership_changes: BTreeMap<String, Vec<u8>>,
}

fn check_group_name(group: &str) -> Result<(), ErrorCode> {
    if GROUP_NAME_LENGTH_RANGE.contains(&group.len()) {
        Ok(())
    } else {
        Err(ErrorCode::INVALID_GROUP_ID)
    }
}

fn validate_join_request(request: &JoinGroupRequest) -> Result<(), ErrorCode> {
    check_group_name(&request.group_id)?;
    if !SESSION_TIMEOUT_RANGE_MS.contains(&request.session_timeout_ms) {
        return Err(ErrorCode::INVALID_SESSION_TIMEOUT);
    }
    if request.protocol_type.is_empty() || !PROTOCOL_COUNT_RANGE.contains(&request.protocols.len())
    {
        return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    }
    Ok(())
}

fn to_error_code(result: Result<(), ErrorCode>) -> ErrorCode {
    result.err().unwrap_or_default()
}

impl<T> Coordinator<T> {
    /// Creates a coordinator with no groups. `topic` is the topic name of the log.
    #[must_use]
    pub fn new(epoch: Epoch, topic: &str) -> Self {
        Self {
            epoch,
            topic: topic.to_owned(),
            groups: BTreeMap::new(),
            memory_bytes: 0,
            join_count: 0,
            next_session_sweep_at: None,
            warning_throttle: Throttle::new(1, WARNING_INTERVAL_MS),
            membership_changes: BTreeMap::new(),
        }
    }

    /// Restores the groups stored in the log. Their members' session timers start at `now`.
    pub fn load_stored_groups(&mut self, now: Instant, stored: &GroupMembers) {
        for (name, members) in stored.iter() {
            self.update_group(name, |group| match Group::decode(now, members) {
                Some(loaded) => *group = loaded,
                None => group.needs_persisting = true,
            });
        }
    }

    /// Takes the encoded memberships that must be appended to the log, by group name. An empty
    /// value means that the group has no members.
    ///
    /// The caller must commit them before it sends any JoinGroup, SyncGroup or LeaveGroup response.
    pub fn take_membership_changes(&mut self) -> BTreeMap<String, Vec<u8>> {
        std::mem::take(&mut self.membership_changes)
    }

    /// Returns when [`Self::on_tick`] should next be called.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        self.next_session_sweep_at
    }

    fn non_empty_group(&self, name: &str) -> Option<&Group<T>> {
        self.groups.get(name).filter(|group| group.has_members())
    }

    /// Applies `change` to a group, then updates the memory total, the next deadline and the
    /// pending membership records.
    fn update_group<R>(&mut self, name: &str, change: impl FnOnce(&mut Group<T>) -> R) -> R {
        let group = self.groups.entry(name.to_owned()).or_default();
        self.memory_bytes -= group.memory_bytes();
        let result = change(group);
        if std::mem::take(&mut group.needs_persisting) {
            self.membership_changes
                .insert(name.to_owned(), group.encode());
        }
        self.next_session_sweep_at =
            Instant::earliest([self.next_session_sweep_at, group.deadline()]);
        match group.memory_bytes() {
            0 => drop(self.groups.remove(name)),
            bytes => self.memory_bytes += bytes,
        }
        result
    }

    /// Handles a JoinGroup request. If it needs a rebalance, the response is deferred until the
    /// other members have joined.
    pub fn join(
        &mut self,
        now: Instant,
        token: T,
        version: i16,
        request: JoinGroupRequest,
        out: &mut Responses<T>,
    ) {
        if let Err(error) = validate_join_request(&request) {
            return out.push((token, join_error(error, &request.member_id)));
        }
        self.join_count += 1;
        // The epoch avoids collisions with ids from earlier leaders. Assignors sort by id, so the
        // counter lets the oldest member with a given client id keep the partition.
        let client: String = request
            .client_id
            .chars()
            .take(CLIENT_ID_PREFIX_CHARS_MAX)
            .collect();
        let new_id = format!("{client}-{:010}-{:010}", self.epoch.0, self.join_count);
        let free_bytes = MEMORY_BYTES_MAX.saturating_sub(self.memory_bytes);
        self.update_group(&request.group_id.clone(), |group| {
            group.handle_join_group(now, (token, version), request, (new_id, free_bytes), out);
        });
    }

    /// Handles a SyncGroup request. The response is added to `out` once the assignment is known.
    pub fn sync(
        &mut self,
        now: Instant,
        token: T,
        request: &SyncGroupRequest,
        out: &mut Responses<T>,
    ) {
        // Assignments may use twice the limit, so that a full coordinator can still rebalance.
        if self.memory_bytes > 2 * MEMORY_BYTES_MAX && !request.assignments.is_empty() {
            return out.push((token, sync_error(ErrorCode::COORDINATOR_NOT_AVAILABLE)));
        }
        self.update_group(&request.group_id, |group| {
            group.handle_sync_group(now, token, request, out)
        });
    }

    /// Extends a member's session. The response tells the member if it must rejoin for a rebalance.
    pub fn heartbeat(&mut self, now: Instant, request: &HeartbeatRequest) -> HeartbeatResponse {
        let group = self.groups.get_mut(&request.group_id);
        let heard = group.ok_or(ErrorCode::UNKNOWN_MEMBER_ID).and_then(|group| {
            let instance = request.group_instance_id.as_deref();
            group.refresh_session(now, &request.member_id, instance, request.generation_id)?;
            match group.phase {
                RebalancePhase::Joining(_) => Err(ErrorCode::REBALANCE_IN_PROGRESS),
                RebalancePhase::Syncing(_) | RebalancePhase::Stable => Ok(()),
            }
        });
        HeartbeatResponse {
            error_code: to_error_code(heard),
            ..Default::default()
        }
    }

    /// Removes members from their group.
    pub fn leave(
        &mut self,
        now: Instant,
        request: &LeaveGroupRequest,
        out: &mut Responses<T>,
    ) -> LeaveGroupResponse {
        let mut response = LeaveGroupResponse::default();
        self.update_group(&request.group_id, |group| {
            if request.members.is_empty() {
                response.error_code =
                    to_error_code(group.leave(now, &request.member_id, None, out));
            }
            for member in &request.members {
                let instance = member.group_instance_id.as_deref();
                response.members.push(LeftMember {
                    error_code: to_error_code(group.leave(now, &member.member_id, instance, out)),
                    member_id: member.member_id.clone(),
                    group_instance_id: member.group_instance_id.clone(),
                });
            }
        });
        response
    }

    /// Expires sessions and rebalance phases that have timed out.
    pub fn on_tick(&mut self, now: Instant, out: &mut Responses<T>) {
        if self.next_session_sweep_at.is_none_or(|at| now < at) {
            return;
        }
        let is_due = |group: &Group<T>| group.deadline().is_some_and(|at| at <= now);
        let due = self.groups.iter().filter(|(_, group)| is_due(group));
        for name in due.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.update_group(&name, |group| group.on_tick(now, out));
        }
        let next = self.groups.values().filter_map(Group::deadline).min();
        self.next_session_sweep_at = next.map(|at| at.max(now.plus_ms(SESSION_SWEEP_INTERVAL_MS)));
    }

    /// Drops waiting requests whose connection is closed.
    pub fn forget(&mut self, is_gone: impl Fn(&T) -> bool) {
        for group in self
            .groups
            .values_mut()
            .filter(|one| one.phase != RebalancePhase::Stable)
        {
            if group.drop_disconnected_requests(&is_gone) {
                self.next_session_sweep_at =
                    Instant::earliest([self.next_session_sweep_at, group.deadline()]);
            }
        }
    }

    /// Shuts the coordinator down, failing all pending requests with `NOT_COORDINATOR`.
    pub fn close(self, out: &mut Responses<T>) {
        self.groups.into_values().for_each(|group| group.close(out));
    }
}
