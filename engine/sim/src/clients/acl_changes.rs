//! Tests access control while permissions change.
//!
//! An administrator moves the ACL rules into the log, and then repeatedly grants and revokes the
//! permissions of a few clients. A write that was sent after a revocation was acknowledged must
//! never commit. Reads must be denied within a bounded time, even on a partitioned node, and no
//! node may ever return a record that was committed after the revocation.

use crate::checkers::{Entry, Violation};
use crate::clients::access_control::{ACL_CLIENT_COUNT, ACL_CLIENT_LOOP, client_ip_address};
use crate::clients::administrator::AclRequest;
use crate::clients::produce_request::{PRODUCE_VERSION, produce_request};
use crate::faults::voters::node_id_to_index;
use crate::world::World;
use crate::world::node::{DiskLossState, Input, RunningNode};
use crate::world::queue::{MS, Nanos, S};
use crate::world::service::{FETCH_VERSION, fetch_request};
use crate::world::setup::{client_request_origin, node_index_to_id};
use quorate_format::{LoggedVoters, access_edits_in_batch, batches};
use quorate_raft::Role;
use quorate_replica::replica::CAUGHT_UP_LAG_MAX_MS;
use quorate_security::{ConnectionAccess, Guard, Rule, parse_rules};
use quorate_wire::create_acls::CreateAclsRequest;
use quorate_wire::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use quorate_wire::update_features::UpdateFeaturesRequest;
use quorate_wire::{ApiRequest, ApiResponse};

/// The probability, per mille, that a step on the leader changes each client's permission.
const ACL_CHANGES_PER_MILLE: [u64; ACL_CLIENT_COUNT] = [150, 50, 6];

/// The index of the client whose permission is revoked during the long network partition.
const PARTITIONED_CLIENT: usize = 0;

impl World {
    /// Schedules a request from an access-controlled client on randomly chosen nodes.
    pub(crate) fn schedule_acl_client_requests(&mut self) {
        for node in 0..self.scenario.nodes() {
            if self.scenario.uses_access_control()
                && !self.are_clients_done()
                && self.rng.chance(500)
            {
                self.deliver_input(node, Input::AclStep);
            }
        }
    }

    /// Decides whether a partition that starts now should outlast the deadline for denying revoked
    /// reads, and if so returns its end time. This happens at most once per run.
    pub(crate) fn begin_long_partition(&mut self) -> Option<Nanos> {
        let until = self.now + self.read_revocation_timeout() + 4 * S;
        let permissions = &mut self.permissions;
        let has_permission = permissions.grant_counts[PARTITIONED_CLIENT] > 0
            && permissions.revoked_at[PARTITIONED_CLIENT].is_none();
        let is_due = has_permission && permissions.long_partition_ends_at.is_none();
        (is_due && until < self.scenario.faults_until)
            .then(|| *permissions.long_partition_ends_at.insert(until))
    }

    pub(crate) fn is_in_long_partition(&self) -> bool {
        Some(self.now) < self.permissions.long_partition_ends_at
    }

    /// Returns the time within which every node must deny reads after a revocation. It includes the
    /// time that a leader in a minority partition takes to fail its quorum check.
    fn read_revocation_timeout(&self) -> Nanos {
        (CAUGHT_UP_LAG_MAX_MS + 3 * self.scenario.fetch_timeout_ms()) * MS + 2 * S
    }

    pub(crate) fn send_acl_client_request(&mut self, node: usize, running: &mut RunningNode) {
        let now = self.nodes[node].clocks(self.now);
        let access_control = running
            .access_control
            .as_mut()
            .expect("the scenario has rules");
        let client = self.rng.index(ACL_CLIENT_COUNT);
        let removed_at = self.permissions.revoked_at[client];
        self.last_request_id += 1;
        let (request, version) = if self.rng.chance(700) {
            let produced = self
                .batch_generator
                .next(self.placeholder_client_index(), self.wall_ms());
            self.record_sent_batch(&produced);
            let forbidden = removed_at.map(|_| produced.content);
            self.permissions.unauthorized_batch_hashes[client].extend(forbidden);
            (produce_request(produced.batch), PRODUCE_VERSION)
        } else {
            let late = removed_at.filter(|at| self.now > at + CAUGHT_UP_LAG_MAX_MS * MS);
            let read = AclRequest::Read { client, late };
            (self.permissions.pending_requests).insert(self.last_request_id, read);
            let replica = &running.member.replica;
            // A read at the end of the log is still waiting when the permission changes.
            let end = replica.raft().high_watermark().filter(|_| late.is_none());
            let from = end.unwrap_or(replica.earliest_offset());
            (fetch_request(from, 4096, true), FETCH_VERSION)
        };
        let mut from = client_request_origin(self.last_request_id, request.api(), version, now);
        match access_control.authorize_request(client, from, &request) {
            Ok(access) => {
                self.stats.allowed_requests += 1;
                from.slot = from.slot.with_access(access);
                let delay = self.rng.pick(&[0, 0, 0, 300 * MS, 3 * S]);
                access_control
                    .queued_requests
                    .push((self.now + delay, from, request));
            }
            Err(true) => self.stats.closed_connections += 1,
            Err(false) => self.stats.denied_requests += 1,
        }
        for (_, from, request) in access_control
            .queued_requests
            .extract_if(.., |(at, ..)| *at <= self.now)
        {
            running
                .member
                .on_client_request(now, ACL_CLIENT_LOOP, from, request);
        }
        if running.member.replica.raft().role() == Role::Leader
            && self.nodes[node].emulated_log_version.is_none()
            && let Some(request) = self.next_acl_change(&access_control.authorizer)
        {
            let mut from = client_request_origin(self.last_request_id, request.api(), 2, now);
            from.slot = from.slot.with_access(ConnectionAccess {
                security_generation: u32::MAX,
                ..ConnectionAccess::default()
            });
            running
                .member
                .on_client_request(now, ACL_CLIENT_LOOP, from, request);
        }
    }

    fn next_acl_change(&mut self, guard: &Guard) -> Option<ApiRequest> {
        self.last_request_id += 1;
        let is_partitioned = self.is_in_long_partition();
        let permissions = &mut self.permissions;
        if !permissions.is_access_control_enabled {
            permissions
                .pending_requests
                .insert(self.last_request_id, AclRequest::Switch);
            let request = UpdateFeaturesRequest::for_access_import(guard.migration_checksum());
            return self.rng.chance(100).then(|| request.into());
        }
        let client = (0..ACL_CLIENT_COUNT).find(|&client| {
            if is_partitioned && client == PARTITIONED_CLIENT {
                permissions.revoked_at[client].is_none()
            } else {
                self.rng.chance(ACL_CHANGES_PER_MILLE[client])
            }
        })?;
        let line = format!(
            "allow READ,WRITE topic {} User:ANONYMOUS",
            client_ip_address(client)
        );
        let rules = parse_rules(&line).expect("it is a rule");
        if permissions.revoked_at[client].take().is_some() || permissions.grant_counts[client] == 0
        {
            permissions.grant_counts[client] += 1;
            permissions.unauthorized_batch_hashes[client].clear();
            let request = CreateAclsRequest {
                creations: rules.iter().map(Rule::to_wire).collect(),
                ..Default::default()
            };
            return Some(request.into());
        }
        let removal = AclRequest::Removal(client, permissions.grant_counts[client]);
        permissions
            .pending_requests
            .insert(self.last_request_id, removal);
        const ANY: i8 = 1;
        let filter = DeleteAclsFilter {
            resource_type_filter: ANY,
            pattern_type_filter: ANY,
            host_filter: Some(client_ip_address(client).to_string()),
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
        running: &RunningNode,
        number: u64,
        response: Option<&ApiResponse>,
    ) -> Result<(), Violation> {
        let permissions = &mut self.permissions;
        match (permissions.pending_requests.remove(&number), response) {
            (Some(AclRequest::Switch), Some(ApiResponse::UpdateFeatures(response))) => {
                permissions.is_access_control_enabled |= response.error_code.is_none();
            }
            (
                Some(AclRequest::Removal(client, grants)),
                Some(ApiResponse::DeleteAcls(response)),
            ) if response.filter_results[0].error_code.is_none()
                && grants == permissions.grant_counts[client] =>
            {
                self.stats.removed_rights += 1;
                if permissions.revoked_at[client].is_none() {
                    permissions.revoked_at[client] = Some(self.now);
                    permissions.revoked_below[client] = self.checkers.committed_log.log().end();
                }
                let what = "acknowledges that client {a} has lost its right";
                self.trace
                    .record_event(self.now, node, what, client as u64, 0);
            }
            (Some(AclRequest::Read { client, late }), Some(ApiResponse::Fetch(response))) => {
                let records = response.responses[0].partitions[0].records.concat();
                let last = batches(&records).flatten().last();
                let access_control = running.access_control.as_ref();
                let is_sent = access_control.is_some_and(|it| it.may_receive_records(client));
                let forbidden_from = permissions.revoked_below[client];
                if let (Some(at), Some((last, _))) = (permissions.revoked_at[client], last)
                    && (late == Some(at) || is_sent && last.base_offset >= forbidden_from)
                {
                    return Err(revoked_read_violation(node, self.now - at));
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Asserts that fetched records contain no ACL records. Readers receive filler batches instead,
    /// which this function maps back to the committed entries.
    pub(crate) fn map_filler_batches_to_committed(&self, entries: &mut [Entry], records: &[u8]) {
        for (entry, (_, range)) in entries.iter_mut().zip(batches(records).flatten()) {
            let is_hidden = access_edits_in_batch(&records[range]).is_none();
            assert!(is_hidden, "a reader sees the rules at {}", entry.base);
            let place = |one: &Entry| (one.end, one.epoch, one.is_control);
            let whole = self.checkers.committed_log.log().at(entry.base);
            if let Some(whole) = whole.filter(|it| it.is_control && place(it) == place(entry)) {
                *entry = whole;
            }
        }
    }

    /// Checks that `leader` adds a voter only if each voter that stays has stored all committed ACL
    /// rules. A voter without them could refuse the new one in an election.
    pub(crate) fn check_acls_stored_on_voter_add(
        &self,
        leader: usize,
        set: &LoggedVoters,
    ) -> Result<(), Violation> {
        let before = self.voter_sets.latest_voters(leader);
        if !self.permissions.is_access_control_enabled || set.voters.len() <= before.len() {
            return Ok(());
        }
        let committed = self.checkers.committed_log.log();
        let appended = self.checkers.durability_by_node[leader].appended();
        let rules = committed.entries().iter().rfind(|entry| {
            self.permissions.acl_batch_hashes.contains(&entry.content)
                && appended.at(entry.base) == Some(**entry)
        });
        for voter in before
            .iter()
            .filter(|voter| set.target.is_empty() || set.target.contains(voter))
        {
            let index = node_id_to_index(voter.id);
            let node = &self.nodes[index];
            let has_its_disk = node.disk_loss_state == DiskLossState::Nothing
                && voter.matches(node.node_config.replica);
            let end = self.checkers.durability_by_node[index].flushed().end();
            if index != leader && has_its_disk && rules.is_some_and(|rules| end < rules.end) {
                let what = format!("a voter was added while voter {} lacks rules", voter.id);
                return Err(self.liveness_violation(self.now, &what));
            }
        }
        Ok(())
    }

    /// Checks, after a full iteration, that no unauthorized batch is committed and that the node
    /// denies revoked reads in time.
    pub(crate) fn check_permissions(
        &mut self,
        node: usize,
        running: &mut RunningNode,
    ) -> Result<(), Violation> {
        let Some(access_control) = running
            .access_control
            .as_mut()
            .filter(|_| !self.is_stray_process(node))
        else {
            return Ok(());
        };
        if self.now > access_control.last_iteration_at + S {
            // After a pause, the node cannot know how long responses have waited in its sockets.
            access_control.last_pause_ended_at = self.now;
        }
        access_control.last_iteration_at = self.now;
        let limit = self.read_revocation_timeout();
        let now = self.nodes[node].clocks(self.now);
        // A batch is forbidden when it is sent, so each committed batch needs only one check.
        let committed = self.checkers.committed_log.log();
        let unchecked =
            std::mem::replace(&mut self.permissions.checked_end_offset, committed.end());
        for entry in committed.from(unchecked) {
            let mut by_client = self.permissions.unauthorized_batch_hashes.iter();
            if by_client.any(|sent| sent.contains(&entry.content)) {
                return Err(Violation::WrittenWithoutRight { offset: entry.base });
            }
        }
        for client in 0..ACL_CLIENT_COUNT {
            let Some(at) = self.permissions.revoked_at[client] else {
                continue;
            };
            if self.now > at.max(access_control.last_pause_ended_at) + limit {
                let request = fetch_request(Default::default(), 1, true);
                let from = client_request_origin(0, request.api(), FETCH_VERSION, now);
                if access_control
                    .authorize_request(client, from, &request)
                    .is_ok()
                {
                    return Err(revoked_read_violation(node, self.now - at));
                }
                let is_stale = access_control.last_pause_ended_at < at
                    && access_control
                        .authorizer
                        .restricted_access_reason()
                        .is_some();
                self.stats.stale_reads_refused += u64::from(is_stale);
            }
        }
        access_control.authorizer.check_invariants();
        Ok(())
    }
}

fn revoked_read_violation(node: usize, after: Nanos) -> Violation {
    Violation::ReadWithoutRight {
        node: node_index_to_id(node),
        after_ms: after / MS,
    }
}
