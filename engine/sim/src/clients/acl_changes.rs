//! Tests access control while permissions change.
//!
//! An administrator moves the ACL rules into the log, and then repeatedly grants and revokes the
//! permissions of a few clients. A write that was sent after a revocation was acknowledged must
//! never commit. Reads must be denied within a bounded time, even on a partitioned node.

use crate::checkers::{Entry, Violation};
use crate::clients::access_control::{ACL_CLIENTS, CLIENTS, host_of};
use crate::clients::administrator::AclRequest;
use crate::clients::produce_request::{PRODUCE_VERSION, produce_request};
use crate::faults::voters::index_of_id;
use crate::world::World;
use crate::world::node::{Input, Loss, Running};
use crate::world::queue::{MS, Nanos, S};
use crate::world::service::{FETCH_VERSION, fetch_request};
use crate::world::setup::{id_of, origin};
use quorate_format::{LoggedVoters, access_edits_in, batches};
use quorate_raft::Role;
use quorate_replica::replica::CAUGHT_UP_WITHIN_MS;
use quorate_security::{Access, Guard, Rule, parse_rules};
use quorate_wire::create_acls::CreateAclsRequest;
use quorate_wire::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use quorate_wire::update_features::{ACCESS_FEATURE, FeatureUpdate, UpdateFeaturesRequest};
use quorate_wire::{ApiRequest, ApiResponse};

/// The probability, per mille, that a step on the leader changes each client's permission.
const CHANGES_PER_MILLE: [u64; CLIENTS] = [150, 50, 6];

/// The index of the client whose permission is revoked during the long network partition.
const PARTITIONED_CLIENT: usize = 0;

impl World {
    /// Schedules a request from an access-controlled client on randomly chosen nodes.
    pub(crate) fn sweep_acl_clients(&mut self) {
        for node in 0..self.scenario.nodes() {
            if self.scenario.has_rules() && !self.are_clients_done() && self.rng.chance(500) {
                self.deliver(node, Input::AclStep);
            }
        }
    }

    /// Decides whether a partition that starts now should outlast the deadline for denying revoked
    /// reads, and if so returns its end time. This happens at most once per run.
    pub(crate) fn begin_long_partition(&mut self) -> Option<Nanos> {
        let until = self.now + self.reads_end_within() + 4 * S;
        let permissions = &mut self.permissions;
        let has_permission = permissions.grants[PARTITIONED_CLIENT] > 0
            && permissions.removed_at[PARTITIONED_CLIENT].is_none();
        let is_due = has_permission && permissions.long_partition_ends.is_none();
        (is_due && until < self.scenario.faults_until)
            .then(|| *permissions.long_partition_ends.insert(until))
    }

    pub(crate) fn is_in_long_partition(&self) -> bool {
        Some(self.now) < self.permissions.long_partition_ends
    }

    /// Returns the time within which every node must deny reads after a revocation. It includes the
    /// time that a leader in a minority partition takes to fail its quorum check.
    fn reads_end_within(&self) -> Nanos {
        (CAUGHT_UP_WITHIN_MS + 3 * self.scenario.fetch_timeout_ms()) * MS + 2 * S
    }

    pub(crate) fn step_acl_clients(&mut self, node: usize, running: &mut Running) {
        let now = self.nodes[node].clocks(self.now);
        let access_control = running
            .access_control
            .as_mut()
            .expect("the scenario has rules");
        let client = self.rng.index(CLIENTS);
        let removed_at = self.permissions.removed_at[client];
        self.last_request_id += 1;
        let (request, version) = if self.rng.chance(700) {
            let produced = self.batches.next(self.placeholder_client(), self.wall_ms());
            self.on_sent(&produced);
            let forbidden = removed_at.map(|_| produced.content);
            self.permissions.forbidden[client].extend(forbidden);
            (produce_request(produced.batch), PRODUCE_VERSION)
        } else {
            let late = removed_at.filter(|at| self.now > at + CAUGHT_UP_WITHIN_MS * MS);
            let late = late.map(|at| (self.last_request_id, AclRequest::LateRead(client, at)));
            self.permissions.pending_requests.extend(late);
            let from = running.member.replica.earliest_offset();
            (fetch_request(from, 4096), FETCH_VERSION)
        };
        let mut from = origin(self.last_request_id, request.api(), version, now);
        match access_control.check(client, from, &request) {
            Ok(access) => {
                self.stats.allowed_requests += 1;
                from.slot = from.slot.with_access(access);
                let delay = self.rng.pick(&[0, 0, 0, 300 * MS, 3 * S]);
                access_control
                    .queued
                    .push((self.now + delay, from, request));
            }
            Err(true) => self.stats.closed_connections += 1,
            Err(false) => self.stats.denied_requests += 1,
        }
        for (_, from, request) in access_control
            .queued
            .extract_if(.., |(at, ..)| *at <= self.now)
        {
            running
                .member
                .on_client_request(now, ACL_CLIENTS, from, request);
        }
        if running.member.replica.raft().role() == Role::Leader
            && self.nodes[node].older_release.is_none()
            && let Some(request) = self.next_acl_change(&access_control.guard)
        {
            let mut from = origin(self.last_request_id, request.api(), 2, now);
            from.slot = from.slot.with_access(Access {
                generation: u32::MAX,
                ..Access::default()
            });
            running
                .member
                .on_client_request(now, ACL_CLIENTS, from, request);
        }
    }

    fn next_acl_change(&mut self, guard: &Guard) -> Option<ApiRequest> {
        self.last_request_id += 1;
        let is_partitioned = self.is_in_long_partition();
        let permissions = &mut self.permissions;
        if !permissions.is_switched {
            permissions
                .pending_requests
                .insert(self.last_request_id, AclRequest::Switch);
            let update = FeatureUpdate {
                feature: format!("{ACCESS_FEATURE}@{}", guard.switch_checksum()),
                max_version_level: 1,
                ..Default::default()
            };
            let request = UpdateFeaturesRequest {
                feature_updates: vec![update],
                ..Default::default()
            };
            return self.rng.chance(100).then(|| request.into());
        }
        let client = (0..CLIENTS).find(|&client| {
            if is_partitioned && client == PARTITIONED_CLIENT {
                permissions.removed_at[client].is_none()
            } else {
                self.rng.chance(CHANGES_PER_MILLE[client])
            }
        })?;
        let line = format!("allow READ,WRITE topic {} User:ANONYMOUS", host_of(client));
        let rules = parse_rules(&line).expect("it is a rule");
        if permissions.removed_at[client].take().is_some() || permissions.grants[client] == 0 {
            permissions.grants[client] += 1;
            permissions.forbidden[client].clear();
            let request = CreateAclsRequest {
                creations: rules.iter().map(Rule::to_wire).collect(),
                ..Default::default()
            };
            return Some(request.into());
        }
        let removal = AclRequest::Removal(client, permissions.grants[client]);
        permissions
            .pending_requests
            .insert(self.last_request_id, removal);
        const ANY: i8 = 1;
        let filter = DeleteAclsFilter {
            resource_type_filter: ANY,
            pattern_type_filter: ANY,
            host_filter: Some(host_of(client).to_string()),
            operation: ANY,
            permission_type: ANY,
            ..Default::default()
        };
        let request = DeleteAclsRequest {
            filters: vec![filter],
            ..Default::default()
        };
        Some(request.into())
    }

    pub(crate) fn on_acl_response(
        &mut self,
        node: usize,
        number: u64,
        response: Option<&ApiResponse>,
    ) -> Result<(), Violation> {
        let permissions = &mut self.permissions;
        match (permissions.pending_requests.remove(&number), response) {
            (Some(AclRequest::Switch), Some(ApiResponse::UpdateFeatures(response))) => {
                permissions.is_switched |= response.error_code.is_none();
            }
            (
                Some(AclRequest::Removal(client, grants)),
                Some(ApiResponse::DeleteAcls(response)),
            ) if response.filter_results[0].error_code.is_none()
                && grants == permissions.grants[client] =>
            {
                self.stats.removed_rights += 1;
                permissions.removed_at[client].get_or_insert(self.now);
                let what = "acknowledges that client {a} has lost its right";
                self.trace.note(self.now, node, what, client as u64, 0);
            }
            (Some(AclRequest::LateRead(client, at)), Some(ApiResponse::Fetch(response)))
                if permissions.removed_at[client] == Some(at)
                    && !response.responses[0].partitions[0].records.is_empty() =>
            {
                return Err(late_read(node, self.now - at));
            }
            _ => {}
        }
        Ok(())
    }

    /// Asserts that fetched records contain no ACL records. Readers receive filler batches instead,
    /// which this function maps back to the committed entries.
    pub(crate) fn resolve_fillers(&self, entries: &mut [Entry], records: &[u8]) {
        for (entry, (_, range)) in entries.iter_mut().zip(batches(records).flatten()) {
            let is_hidden = access_edits_in(&records[range]).is_none();
            assert!(is_hidden, "a reader sees the rules at {}", entry.base);
            let place = |one: &Entry| (one.end, one.epoch, one.is_control);
            let whole = self.checkers.committed.log().at(entry.base);
            if let Some(whole) = whole.filter(|it| it.is_control && place(it) == place(entry)) {
                *entry = whole;
            }
        }
    }

    /// Checks that `leader` adds a voter only if each voter that stays has stored all committed ACL
    /// rules. A voter without them could refuse the new one in an election.
    pub(crate) fn check_promotion(
        &self,
        leader: usize,
        set: &LoggedVoters,
    ) -> Result<(), Violation> {
        let before = self.voters.of(leader);
        if !self.permissions.is_switched || set.voters.len() <= before.len() {
            return Ok(());
        }
        let committed = self.checkers.committed.log();
        let appended = self.checkers.logs[leader].appended();
        let rules = committed.entries().iter().rfind(|entry| {
            self.permissions.records.contains(&entry.content)
                && appended.at(entry.base) == Some(**entry)
        });
        for voter in before
            .iter()
            .filter(|voter| set.target.is_empty() || set.target.contains(voter))
        {
            let index = index_of_id(voter.id);
            let node = &self.nodes[index];
            let has_its_disk =
                node.loss == Loss::Nothing && voter.matches(node.node_config.replica);
            let end = self.checkers.logs[index].flushed().end();
            if index != leader && has_its_disk && rules.is_some_and(|rules| end < rules.end) {
                let what = format!("a voter was added while voter {} lacks rules", voter.id);
                return Err(self.stuck(self.now, &what));
            }
        }
        Ok(())
    }

    /// Checks, after a full iteration, that no unauthorized batch is committed and that the node
    /// denies revoked reads in time.
    pub(crate) fn check_permissions(
        &mut self,
        node: usize,
        running: &mut Running,
    ) -> Result<(), Violation> {
        let Some(access_control) = running
            .access_control
            .as_mut()
            .filter(|_| !self.is_stray(node))
        else {
            return Ok(());
        };
        if self.now > access_control.last_iteration_at + S {
            // After a pause, the node cannot know how long responses have waited in its sockets.
            access_control.resumed_at = self.now;
        }
        access_control.last_iteration_at = self.now;
        let limit = self.reads_end_within();
        let now = self.nodes[node].clocks(self.now);
        // A batch is forbidden when it is sent, so each committed batch needs only one check.
        let committed = self.checkers.committed.log();
        let unchecked = std::mem::replace(&mut self.permissions.checked_end, committed.end());
        for entry in committed.from(unchecked) {
            let mut by_client = self.permissions.forbidden.iter();
            if by_client.any(|sent| sent.contains(&entry.content)) {
                return Err(Violation::WrittenWithoutRight { offset: entry.base });
            }
        }
        for client in 0..CLIENTS {
            let Some(at) = self.permissions.removed_at[client] else {
                continue;
            };
            if self.now > at.max(access_control.resumed_at) + limit {
                let request = fetch_request(Default::default(), 1);
                let from = origin(0, request.api(), FETCH_VERSION, now);
                if access_control.check(client, from, &request).is_ok() {
                    return Err(late_read(node, self.now - at));
                }
                let is_stale = access_control.resumed_at < at
                    && access_control.guard.closed_reason().is_some();
                self.stats.stale_reads_refused += u64::from(is_stale);
            }
        }
        access_control.guard.check_invariants();
        Ok(())
    }
}

fn late_read(node: usize, after: Nanos) -> Violation {
    Violation::ReadWithoutRight {
        node: id_of(node),
        after_ms: after / MS,
    }
}
