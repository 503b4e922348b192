//! Clients whose rights come and go, and the administrator who moves the rules into the log and
//! changes them. No write may commit under a right whose removal was acknowledged before it was
//! sent, and reads must end in time.

use crate::checkers::{Entry, Violation};
use crate::clients::administrator::Asked;
use crate::clients::door::{CLIENTS, GUARDED, host_of};
use crate::clients::produce_request::{PRODUCE_VERSION, produce_request};
use crate::world::World;
use crate::world::node::{Input, Running};
use crate::world::queue::{MS, Nanos, S};
use crate::world::service::{FETCH_VERSION, fetch_request};
use crate::world::setup::{id_of, origin};
use quorate_format::{access_edits_in, batches};
use quorate_raft::Role;
use quorate_replica::replica::CAUGHT_UP_WITHIN_MS;
use quorate_security::{Access, Guard, Rule, parse_rules};
use quorate_wire::create_acls::CreateAclsRequest;
use quorate_wire::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use quorate_wire::update_features::{ACCESS_FEATURE, FeatureUpdate, UpdateFeaturesRequest};
use quorate_wire::{ApiRequest, ApiResponse};

/// For each client, of 1000 steps at a leader, those that change its right.
const CHANGES_PER_MILLE: [u64; CLIENTS] = [150, 50, 6];

/// The client that loses its right in the long partition.
const PARTED: usize = 0;

impl World {
    /// Gives some nodes a step of these clients.
    pub(crate) fn sweep_rights(&mut self) {
        for node in 0..self.scenario.nodes() {
            if self.scenario.has_rules() && !self.are_clients_done() && self.rng.chance(500) {
                self.give(node, Input::Rights);
            }
        }
    }

    /// The end of a partition that begins now, if it is to outlast the time in which reads must
    /// end. A run has at most one of these.
    pub(crate) fn begin_long_partition(&mut self) -> Option<Nanos> {
        let until = self.now + self.reads_end_within() + 4 * S;
        let rights = &mut self.rights;
        let has_right = rights.grants[PARTED] > 0 && rights.removed_at[PARTED].is_none();
        let is_due = has_right && rights.long_partition_ends.is_none();
        (is_due && until < self.scenario.faults_until)
            .then(|| *rights.long_partition_ends.insert(until))
    }

    pub(crate) fn is_in_long_partition(&self) -> bool {
        Some(self.now) < self.rights.long_partition_ends
    }

    /// A leader that is cut off with a node goes on until its check of the quorum.
    fn reads_end_within(&self) -> Nanos {
        (CAUGHT_UP_WITHIN_MS + 3 * self.scenario.fetch_timeout_ms()) * MS + 2 * S
    }

    pub(crate) fn step_rights(&mut self, node: usize, running: &mut Running) {
        let now = self.nodes[node].clocks(self.now);
        let door = running.door.as_mut().expect("the scenario has rules");
        let client = self.rng.index(CLIENTS);
        let removed_at = self.rights.removed_at[client];
        self.questions += 1;
        let (request, version) = if self.rng.chance(700) {
            let produced = self.batches.next(self.nobody(), self.wall_ms());
            self.on_sent(&produced);
            let forbidden = removed_at.map(|_| produced.content);
            self.rights.forbidden[client].extend(forbidden);
            (produce_request(produced.batch), PRODUCE_VERSION)
        } else {
            let late = removed_at.filter(|at| self.now > at + CAUGHT_UP_WITHIN_MS * MS);
            let late = late.map(|at| (self.questions, Asked::LateRead(client, at)));
            self.rights.asked.extend(late);
            let from = running.member.replica.earliest_offset();
            (fetch_request(from, 4096), FETCH_VERSION)
        };
        let mut from = origin(self.questions, request.api(), version, now);
        match door.check(client, from, &request) {
            Ok(access) => {
                self.stats.allowed_requests += 1;
                from.slot = from.slot.with_access(access);
                let delay = self.rng.pick(&[0, 0, 0, 300 * MS, 3 * S]);
                door.queued.push((self.now + delay, from, request));
            }
            Err(true) => self.stats.closed_connections += 1,
            Err(false) => self.stats.denied_requests += 1,
        }
        for (_, from, request) in door.queued.extract_if(.., |(at, ..)| *at <= self.now) {
            running
                .member
                .on_client_request(now, GUARDED, from, request);
        }
        if running.member.replica.raft().role() == Role::Leader
            && self.nodes[node].older_release.is_none()
            && let Some(request) = self.next_change_of_rights(&door.guard)
        {
            let mut from = origin(self.questions, request.api(), 2, now);
            from.slot = from.slot.with_access(Access {
                generation: u32::MAX,
                ..Access::default()
            });
            running
                .member
                .on_client_request(now, GUARDED, from, request);
        }
    }

    fn next_change_of_rights(&mut self, guard: &Guard) -> Option<ApiRequest> {
        self.questions += 1;
        let is_parted = self.is_in_long_partition();
        let rights = &mut self.rights;
        if !rights.is_switched {
            rights.asked.insert(self.questions, Asked::Switch);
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
        let client = (0..CLIENTS).find(|&client| match is_parted && client == PARTED {
            true => rights.removed_at[client].is_none(),
            false => self.rng.chance(CHANGES_PER_MILLE[client]),
        })?;
        let line = format!("allow READ,WRITE topic {} User:ANONYMOUS", host_of(client));
        let rules = parse_rules(&line).expect("it is a rule");
        if rights.removed_at[client].take().is_some() || rights.grants[client] == 0 {
            rights.grants[client] += 1;
            rights.forbidden[client].clear();
            let request = CreateAclsRequest {
                creations: rules.iter().map(Rule::to_wire).collect(),
                ..Default::default()
            };
            return Some(request.into());
        }
        let removal = Asked::Removal(client, rights.grants[client]);
        rights.asked.insert(self.questions, removal);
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

    pub(crate) fn on_guarded_response(
        &mut self,
        node: usize,
        number: u64,
        response: Option<&ApiResponse>,
    ) -> Result<(), Violation> {
        let rights = &mut self.rights;
        match (rights.asked.remove(&number), response) {
            (Some(Asked::Switch), Some(ApiResponse::UpdateFeatures(response))) => {
                rights.is_switched |= response.error_code.is_none();
            }
            (Some(Asked::Removal(client, grants)), Some(ApiResponse::DeleteAcls(response)))
                if response.filter_results[0].error_code.is_none()
                    && grants == rights.grants[client] =>
            {
                self.stats.removed_rights += 1;
                rights.removed_at[client].get_or_insert(self.now);
                let what = "acknowledges that client {a} has lost its right";
                self.trace.note(self.now, node, what, client as u64, 0);
            }
            (Some(Asked::LateRead(client, at)), Some(ApiResponse::Fetch(response)))
                if rights.removed_at[client] == Some(at)
                    && !response.responses[0].partitions[0].records.is_empty() =>
            {
                return Err(late_read(node, self.now - at));
            }
            _ => {}
        }
        Ok(())
    }

    /// A reader gets a filler in the place of a record of rules, and never that record.
    pub(crate) fn see_through_fillers(&self, entries: &mut [Entry], records: &[u8]) {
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

    /// After a full turn: no forbidden batch is committed, and the node has stopped to admit reads.
    pub(crate) fn check_rights(
        &mut self,
        node: usize,
        running: &mut Running,
    ) -> Result<(), Violation> {
        let Some(door) = running.door.as_mut().filter(|_| !self.is_stray(node)) else {
            return Ok(());
        };
        if self.now > door.turned_at + S {
            // It cannot know how long the responses in its sockets have waited.
            door.resumed_at = self.now;
        }
        door.turned_at = self.now;
        let limit = self.reads_end_within();
        let now = self.nodes[node].clocks(self.now);
        for client in 0..CLIENTS {
            let committed = self.checkers.committed.log();
            let mut sent = self.rights.forbidden[client].iter();
            if let Some(offset) = sent.find_map(|content| committed.offset_of(*content)) {
                return Err(Violation::WrittenWithoutRight { offset });
            }
            let Some(at) = self.rights.removed_at[client] else {
                continue;
            };
            if self.now > at.max(door.resumed_at) + limit {
                let request = fetch_request(Default::default(), 1);
                let from = origin(0, request.api(), FETCH_VERSION, now);
                if door.check(client, from, &request).is_ok() {
                    return Err(late_read(node, self.now - at));
                }
                let is_stale = door.resumed_at < at && door.guard.closed_reason().is_some();
                self.stats.stale_reads_refused += u64::from(is_stale);
            }
        }
        Ok(())
    }
}

fn late_read(node: usize, after: Nanos) -> Violation {
    Violation::ReadWithoutRight {
        node: id_of(node),
        after_ms: after / MS,
    }
}
