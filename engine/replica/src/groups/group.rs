//! Membership and rebalancing of one consumer group.
//!
//! A rebalance has two phases. First every member sends JoinGroup, and one of them, the assignor
//! (Kafka's "group leader"), receives all subscriptions. The assignor then submits the assignment
//! with SyncGroup, and each member receives its share in its own SyncGroup response.
//!
//! ```text
//! Stable --members change--> Joining --all joined--> Syncing --assignment--> Stable
//! ```
//!
//! Both phases have a timeout, and a membership change while syncing restarts the rebalance. The
//! members always share at least one assignment protocol, because other joins are rejected. Static
//! members (KIP-345) have an instance id, which lets them restart without a rebalance.

mod stored;

use crate::groups::member::{
    MEMBER_OVERHEAD_BYTES, Member, Responses, estimate_member_bytes, join_error, non_negative_ms,
    sync_error,
};
use bytes::Bytes;
use quorate_raft::{ErrorCode, Instant};
use quorate_wire::ApiResponse;
use quorate_wire::describe_groups::DescribedMember;
use quorate_wire::join_group::{JoinGroupMember, JoinGroupRequest, JoinGroupResponse};
use quorate_wire::sync_group::{SyncGroupRequest, SyncGroupResponse};
use std::collections::BTreeMap;

/// Maximum group size, chosen so that the whole assignment fits in a 64 KiB request.
pub(crate) const MEMBERS_MAX: usize = 500;
/// The first JoinGroup version in which a new member must obtain an id before joining (KIP-394).
const MEMBER_ID_REQUIRED_MIN_VERSION: i16 = 4;
/// The first JoinGroup version that can tell the group leader to skip the assignment (KIP-814).
const SKIP_ASSIGNMENT_MIN_VERSION: i16 = 9;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RebalancePhase {
    /// Waiting for every member's JoinGroup request, until the given deadline.
    Joining(Instant),
    /// Waiting for the group leader's assignment, until the given deadline.
    Syncing(Instant),
    Stable,
}

pub(crate) struct Group<T> {
    pub phase: RebalancePhase,
    /// The partition assignment protocol chosen for this generation.
    pub protocol: String,
    generation: i32,
    /// The id of the member that computes the assignment (Kafka's "group leader").
    leader_member_id: String,
    members: BTreeMap<String, Member<T>>,
    /// Member ids that were issued but not yet used to join, with their expiry times.
    pending_member_ids: BTreeMap<String, Instant>,
    /// Whether the group must be written to the log, because it has become empty or has stabilized
    /// with new members or assignments.
    pub needs_persisting: bool,
}

/// Returns whether member id `id` was issued after `other`. Ids end in an epoch and a counter.
fn is_newer_member_id(id: &str, other: &str) -> bool {
    let age = |id: &str| {
        let mut numbers = id.rsplit('-').map(|number| number.parse::<u64>().ok());
        let counter = numbers.next()??;
        Some((numbers.next()??, counter))
    };
    age(id) > age(other)
}

impl<T> Default for Group<T> {
    fn default() -> Self {
        Self {
            phase: RebalancePhase::Stable,
            protocol: String::new(),
            generation: 0,
            leader_member_id: String::new(),
            members: BTreeMap::new(),
            pending_member_ids: BTreeMap::new(),
            needs_persisting: false,
        }
    }
}

impl<T> Group<T> {
    pub(crate) fn has_members(&self) -> bool {
        !self.members.is_empty()
    }

    /// Returns Kafka's name for the state of a non-empty group.
    pub(crate) fn state(&self) -> &'static str {
        match self.phase {
            RebalancePhase::Joining(_) => "PreparingRebalance",
            RebalancePhase::Syncing(_) => "CompletingRebalance",
            RebalancePhase::Stable => "Stable",
        }
    }

    pub(crate) fn protocol_type(&self) -> Option<&str> {
        Some(&self.members.values().next()?.join_request.protocol_type)
    }

    /// Returns the group's approximate memory use in bytes, or 0 if the group can be dropped.
    pub(crate) fn memory_bytes(&self) -> usize {
        let members = self
            .members
            .values()
            .map(|one| estimate_member_bytes(&one.join_request) + one.assignment.len());
        members.sum::<usize>() + self.pending_member_ids.len() * MEMBER_OVERHEAD_BYTES
    }

    /// Returns the earliest time at which [`Self::on_tick`] has work to do.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let phase = match self.phase {
            RebalancePhase::Joining(until) | RebalancePhase::Syncing(until) => Some(until),
            RebalancePhase::Stable => None,
        };
        let sessions = self.members.values().filter_map(Member::expires_at);
        sessions
            .chain(self.pending_member_ids.values().copied())
            .chain(phase)
            .min()
    }

    fn static_member_id(&self, instance: Option<&str>) -> Option<&String> {
        instance?;
        let (id, _) = self
            .members
            .iter()
            .find(|(_, one)| one.group_instance_id() == instance)?;
        Some(id)
    }

    fn check_member_id(&self, id: &str, instance: Option<&str>) -> Result<(), ErrorCode> {
        let is_it = |one: &Member<T>| instance.is_none() || one.group_instance_id() == instance;
        // An earlier leader may have given the instance a newer id without storing it.
        let is_replaced = |known: &String| !is_newer_member_id(id, known);
        if self.members.get(id).is_some_and(is_it) {
            Ok(())
        } else if self.static_member_id(instance).is_some_and(is_replaced) {
            Err(ErrorCode::FENCED_INSTANCE_ID)
        } else {
            Err(ErrorCode::UNKNOWN_MEMBER_ID)
        }
    }

    /// Validates a member's id and generation, and extends its session.
    pub(crate) fn refresh_session(
        &mut self,
        now: Instant,
        id: &str,
        instance: Option<&str>,
        generation: i32,
    ) -> Result<(), ErrorCode> {
        self.check_member_id(id, instance)?;
        if generation != self.generation {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        self.members
            .get_mut(id)
            .expect("it was checked")
            .last_seen_at = now;
        Ok(())
    }

    /// Handles a JoinGroup request. `new_id` is used if the sender has no member id yet, and
    /// `free_bytes` limits how much the group may grow.
    pub(crate) fn handle_join_group(
        &mut self,
        now: Instant,
        (token, version): (T, i16),
        mut request: JoinGroupRequest,
        (new_id, free_bytes): (String, usize),
        out: &mut Responses<T>,
    ) {
        let old_id = match self.validate_join(&request, free_bytes) {
            Ok(old_id) => old_id,
            Err(error) => return out.push((token, join_error(error, &request.member_id))),
        };
        let is_new = request.member_id.is_empty();
        if is_new
            && request.group_instance_id.is_none()
            && version >= MEMBER_ID_REQUIRED_MIN_VERSION
        {
            out.push((token, join_error(ErrorCode::MEMBER_ID_REQUIRED, &new_id)));
            self.pending_member_ids.insert(
                new_id,
                now.plus_ms(non_negative_ms(request.session_timeout_ms)),
            );
            return;
        }
        if is_new {
            request.member_id = new_id;
        }
        let id = request.member_id.clone();
        self.pending_member_ids.remove(&id);
        let old = self.members.remove(&old_id);
        let assignment = old.as_ref().map(|old| old.assignment.clone());
        let member = Member::new(now, request, assignment.unwrap_or_default());
        let assigns = old_id == self.leader_member_id;
        let changes_nothing = old.as_ref().is_some_and(|old| {
            let is_same = old.join_request.protocols == member.join_request.protocols;
            match self.phase {
                // A restarted static member gets its partitions back (KIP-345).
                RebalancePhase::Stable if is_new => {
                    member.protocol_metadata(&self.protocol).is_some()
                }
                RebalancePhase::Stable => is_same && !assigns,
                RebalancePhase::Syncing(_) => is_same && !is_new,
                RebalancePhase::Joining(_) => false,
            }
        });
        if let Some(old) = old {
            let error = if is_new {
                ErrorCode::FENCED_INSTANCE_ID
            } else {
                ErrorCode::REBALANCE_IN_PROGRESS
            };
            old.fail_pending_requests(error, out);
        }
        if assigns {
            self.leader_member_id.clone_from(&id);
        }
        let member = self.members.entry(id.clone()).or_insert(member);
        if !changes_nothing {
            member.pending_join = Some(token);
            return self.rebalance(now, out);
        }
        self.needs_persisting |= is_new;
        let mut response = self.join_response(&id);
        if assigns && is_new && version >= SKIP_ASSIGNMENT_MIN_VERSION {
            response.skip_assignment = true;
        } else if assigns && is_new {
            // An older client skips the assignment only if another member appears to lead the
            // group.
            (response.leader, response.members) = (old_id, Vec::new());
        }
        out.push((token, response.into()));
    }

    /// Validates a JoinGroup request. Returns the sender's existing member id, or an empty string.
    fn validate_join(
        &self,
        request: &JoinGroupRequest,
        free_bytes: usize,
    ) -> Result<String, ErrorCode> {
        let instance = request.group_instance_id.as_deref();
        let mut id = &request.member_id;
        if id.is_empty() {
            id = self.static_member_id(instance).unwrap_or(id);
        } else if instance.is_some() || !self.pending_member_ids.contains_key(id) {
            self.check_member_id(id, instance)?;
        }
        let others = self.members.iter().filter(|(other, _)| *other != id);
        let is_common = |name: &str| {
            others.clone().all(|(_, other)| {
                other.join_request.protocol_type == request.protocol_type
                    && other.protocol_metadata(name).is_some()
            })
        };
        if !request.protocols.iter().any(|one| is_common(&one.name)) {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        let own_bytes = self
            .members
            .get(id)
            .map_or(0, |old| estimate_member_bytes(&old.join_request));
        let is_full =
            id.is_empty() && self.members.len() + self.pending_member_ids.len() >= MEMBERS_MAX;
        if is_full || estimate_member_bytes(request) > own_bytes + free_bytes {
            return Err(ErrorCode::GROUP_MAX_SIZE_REACHED);
        }
        Ok(id.clone())
    }

    fn join_response(&self, id: &str) -> JoinGroupResponse {
        let shown = if id == self.leader_member_id {
            self.members.len()
        } else {
            0
        };
        let members = self
            .members
            .iter()
            .take(shown)
            .map(|(id, member)| JoinGroupMember {
                member_id: id.clone(),
                group_instance_id: member.join_request.group_instance_id.clone(),
                metadata: member.protocol_metadata(&self.protocol).cloned(),
            });
        JoinGroupResponse {
            generation_id: self.generation,
            protocol_type: self.protocol_type().map(str::to_owned),
            protocol_name: Some(self.protocol.clone()),
            leader: self.leader_member_id.clone(),
            member_id: id.to_owned(),
            members: members.collect(),
            ..Default::default()
        }
    }

    fn phase_deadline(&self, now: Instant) -> Instant {
        let longest = self
            .members
            .values()
            .map(Member::rebalance_timeout_ms)
            .max();
        now.plus_ms(longest.unwrap_or(0))
    }

    /// Starts a rebalance, or advances the current one after a membership change.
    fn rebalance(&mut self, now: Instant, out: &mut Responses<T>) {
        if !matches!(self.phase, RebalancePhase::Joining(_)) {
            self.phase = RebalancePhase::Joining(self.phase_deadline(now));
            for member in self.members.values_mut() {
                member.complete_pending_sync(
                    now,
                    sync_error(ErrorCode::REBALANCE_IN_PROGRESS),
                    out,
                );
            }
        }
        let have_joined = self.members.values().all(|one| one.pending_join.is_some());
        if self.members.is_empty() || have_joined && self.pending_member_ids.is_empty() {
            self.begin_generation(now, out);
        }
    }

    /// Ends the join phase and removes members that did not rejoin. Static members stay until their
    /// session expires.
    fn begin_generation(&mut self, now: Instant, out: &mut Responses<T>) {
        self.members
            .retain(|_, one| one.pending_join.is_some() || one.group_instance_id().is_some());
        let present = self
            .members
            .iter()
            .filter(|(_, one)| one.pending_join.is_some());
        let Some((assignor, _)) = present.min_by_key(|(id, _)| **id != self.leader_member_id)
        else {
            self.phase = if self.has_members() {
                RebalancePhase::Joining(self.phase_deadline(now))
            } else {
                RebalancePhase::Stable
            };
            self.needs_persisting = !self.has_members();
            return;
        };
        self.leader_member_id = assignor.clone();
        self.protocol = self.choose_protocol();
        self.generation = self.generation % i32::MAX + 1;
        self.phase = RebalancePhase::Syncing(self.phase_deadline(now));
        let mut waiting = Vec::new();
        for (id, member) in &mut self.members {
            member.assignment = Bytes::new();
            if let Some(token) = member.pending_join.take() {
                member.last_seen_at = now;
                waiting.push((token, id.clone()));
            }
        }
        out.extend(
            waiting
                .into_iter()
                .map(|(token, id)| (token, self.join_response(&id).into())),
        );
    }

    /// Chooses the assignment protocol by vote. Each member votes for its first choice among the
    /// protocols that all members support.
    fn choose_protocol(&self) -> String {
        let known = self.members[&self.leader_member_id]
            .join_request
            .protocols
            .iter();
        let common = known.filter(|one| {
            self.members
                .values()
                .all(|member| member.protocol_metadata(&one.name).is_some())
        });
        let mut votes: Vec<(&String, usize)> = common.map(|one| (&one.name, 0)).collect();
        for member in self.members.values() {
            let mut preferences = member.join_request.protocols.iter();
            let first = preferences.find_map(|preference| {
                votes.iter().position(|(name, _)| **name == preference.name)
            });
            votes[first.expect("only members with a common protocol are admitted")].1 += 1;
        }
        let winner = votes.into_iter().rev().max_by_key(|(_, count)| *count);
        winner.expect("the assigning member has voted").0.clone()
    }

    pub(crate) fn handle_sync_group(
        &mut self,
        now: Instant,
        token: T,
        request: &SyncGroupRequest,
        out: &mut Responses<T>,
    ) {
        if let Err(error) = self.validate_sync_request(now, request) {
            return out.push((token, sync_error(error)));
        }
        let member = self
            .members
            .get_mut(&request.member_id)
            .expect("it was checked");
        member.complete_pending_sync(now, sync_error(ErrorCode::REBALANCE_IN_PROGRESS), out);
        member.pending_sync = Some(token);
        if self.phase != RebalancePhase::Stable {
            if request.member_id != self.leader_member_id {
                return;
            }
            (self.phase, self.needs_persisting) = (RebalancePhase::Stable, true);
            for part in &request.assignments {
                if let Some(member) = self.members.get_mut(&part.member_id) {
                    member.assignment =
                        Bytes::copy_from_slice(part.assignment.as_deref().unwrap_or_default());
                }
            }
        }
        for member in self
            .members
            .values_mut()
            .filter(|one| one.pending_sync.is_some())
        {
            let response = ApiResponse::SyncGroup(SyncGroupResponse {
                protocol_type: Some(member.join_request.protocol_type.clone()),
                protocol_name: Some(self.protocol.clone()),
                assignment: Some(member.assignment.clone()),
                ..Default::default()
            });
            member.complete_pending_sync(now, response, out);
        }
    }

    fn validate_sync_request(
        &mut self,
        now: Instant,
        request: &SyncGroupRequest,
    ) -> Result<(), ErrorCode> {
        let instance = request.group_instance_id.as_deref();
        self.refresh_session(now, &request.member_id, instance, request.generation_id)?;
        let differs = |named: &Option<String>, own| named.is_some() && named.as_deref() != own;
        if let RebalancePhase::Joining(_) = self.phase {
            Err(ErrorCode::REBALANCE_IN_PROGRESS)
        } else if differs(&request.protocol_type, self.protocol_type())
            || differs(&request.protocol_name, Some(&self.protocol))
        {
            Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL)
        } else {
            Ok(())
        }
    }

    /// Removes a member and starts a rebalance. An administrator can remove a static member by
    /// passing only `instance`, with an empty `id`.
    pub(crate) fn leave(
        &mut self,
        now: Instant,
        id: &str,
        instance: Option<&str>,
        out: &mut Responses<T>,
    ) -> Result<(), ErrorCode> {
        if self.pending_member_ids.remove(id).is_some() {
            self.on_tick(now, out);
            return Ok(());
        }
        let named = self.static_member_id(instance).filter(|_| id.is_empty());
        let id = named.map_or(id, String::as_str).to_owned();
        self.check_member_id(&id, instance)?;
        let member = self.members.remove(&id).expect("it was checked");
        member.fail_pending_requests(ErrorCode::UNKNOWN_MEMBER_ID, out);
        self.rebalance(now, out);
        Ok(())
    }

    /// Removes members whose session has ended, or that hold up a rebalance for too long.
    pub(crate) fn on_tick(&mut self, now: Instant, out: &mut Responses<T>) {
        self.pending_member_ids.retain(|_, until| now < *until);
        let is_sync_late = matches!(self.phase, RebalancePhase::Syncing(until) if until <= now);
        let before = self.members.len();
        self.members
            .retain(|_, one| one.expires_at().is_none_or(|at| now < at && !is_sync_late));
        match self.phase {
            RebalancePhase::Joining(until) if until <= now => self.begin_generation(now, out),
            RebalancePhase::Joining(_) => self.rebalance(now, out),
            _ if self.members.len() < before => self.rebalance(now, out),
            _ => {}
        }
    }

    /// Drops the pending requests of closed connections, so that those members' sessions can expire
    /// again. Returns whether any were dropped.
    pub(crate) fn drop_disconnected_requests(&mut self, is_gone: &impl Fn(&T) -> bool) -> bool {
        let waiting = self
            .members
            .values_mut()
            .flat_map(|one| [&mut one.pending_join, &mut one.pending_sync]);
        waiting
            .filter_map(|token| token.take_if(|token| is_gone(token)))
            .count()
            > 0
    }

    pub(crate) fn close(self, out: &mut Responses<T>) {
        for member in self.members.into_values() {
            member.fail_pending_requests(ErrorCode::NOT_COORDINATOR, out);
        }
    }

    /// Describes the members. As in Kafka, subscriptions and assignments are omitted during a
    /// rebalance.
    pub(crate) fn describe_members(&self) -> Vec<DescribedMember> {
        let shown = |bytes: Option<&Bytes>| {
            Some(
                bytes
                    .filter(|_| self.phase == RebalancePhase::Stable)
                    .cloned()
                    .unwrap_or_default(),
            )
        };
        let members = self.members.iter().map(|(id, member)| DescribedMember {
            member_id: id.clone(),
            group_instance_id: member.join_request.group_instance_id.clone(),
            client_id: member.join_request.client_id.clone(),
            client_host: member.join_request.client_host.clone(),
            member_metadata: shown(member.protocol_metadata(&self.protocol)),
            member_assignment: shown(Some(&member.assignment)),
        });
        members.collect()
    }
}
