//! One iteration of a simulated node's event loop.
//!
//! An iteration drains the node's inbox into its `Member`, executes the work that the member emits,
//! checks invariants, and starts disk I/O. Appends, truncations, commits and role changes are
//! reported to the checkers as they are emitted. `messages.rs` carries messages between iterations.

use crate::checkers::{DurableLog, Entry, Violation};
use crate::faults::addresses::check_voter_addresses_reachable;
use crate::faults::voters::node_id_to_index;
use crate::mutant::Mutant;
use crate::world::node::{BackgroundTask, DiskLossState, Input, Node, RunningNode};
use crate::world::queue::{MS, Nanos};
use crate::world::setup::node_index_to_id;
use crate::world::{FaultFollowUp, NEVER, World};
use quorate_format::BatchHeader;
use quorate_raft::{
    Epoch, ErrorCode, Introduction, NodeId, Offset, ReplicaKey, Request, RequestToken, Response,
    Role,
};
use quorate_replica::Work;
use quorate_replica::member::Stage;
use quorate_storage::{LogCommand, LogEvent, StampedBatch, StorageError, voters_in};

impl World {
    pub(crate) fn run_iteration(&mut self, node: usize) -> Result<(), Violation> {
        if self.nodes[node].outage.is_some() {
            return Ok(());
        }
        let place = &self.nodes[node];
        let paused_until = place.paused_until.max(place.slow_parts.runs_at(self.now));
        if paused_until > self.now {
            self.schedule_node_wakeup(node, paused_until);
            return Ok(());
        }
        let Some(mut running) = self.nodes[node].running_state.take() else {
            return Ok(());
        };
        self.run_node_event_loop(node, &mut running)?;
        let is_over = running.member.stage() == Stage::Done;
        running.next_timer_at = self.next_deadline(node, &mut running);
        self.node_wakeup_times[node] = running.next_timer_at.unwrap_or(NEVER).max(self.now);
        if !running.inbox.is_empty() {
            self.runnable_nodes.push(node);
        }
        self.nodes[node].running_state = Some(running);
        if is_over {
            self.stop_node(node);
            self.schedule_node_start(node, 50 * MS, 1_000 * MS);
        }
        Ok(())
    }

    fn run_node_event_loop(
        &mut self,
        node: usize,
        running: &mut RunningNode,
    ) -> Result<(), Violation> {
        let now = self.nodes[node].clocks(self.now);
        self.check_lease(node, running)?;
        running
            .member
            .service
            .set_room(self.random_response_memory_budget());
        let held_until = running.member.write_hold_deadline();
        running.member.begin_loop_iteration();
        while let Some(input) = running.inbox.pop_front() {
            let moves_records = matches!(
                input,
                Input::Request { .. }
                    | Input::Answer(_)
                    | Input::GroupDone { .. }
                    | Input::Produce(_)
                    | Input::Worker(_)
                    | Input::Agent(_)
                    | Input::Consume { .. }
                    | Input::Arriving { .. }
                    | Input::Leaving { .. }
            );
            if !moves_records {
                running.member.replica.request_full_iteration();
            }
            self.handle_input(node, running, input)?;
        }
        self.measure_speed_if_due(node, running);
        self.run_state_machine_agent(node, running)?;
        // These scenarios model a pipeline depth that adapts to the round-trip time.
        if self.scenario.fetch_pipeline_depth == 2 && self.scenario.is_full_run() {
            let round_trip_us = [100, 1_000, 3_000, 900][(self.now / (300 * MS) % 4) as usize];
            running.member.replica.on_round_trip(round_trip_us);
        }
        if !self.scenario.is_full_run() {
            running.member.replica.request_full_iteration();
        }
        if running.member.may_hold_writes() {
            self.execute_pending_work(node, running)?;
        }
        let is_full = running.member.end_loop_iteration(now);
        self.execute_pending_work(node, running)?;
        self.update_group_hold_stats(node, running, held_until);
        if is_full {
            self.check_loaded_key_index(node, running)?;
        }
        if is_full && let Some(write) = running.member.replica.next_history_file_write(now) {
            running
                .background_thread
                .tasks
                .push_back(BackgroundTask::WriteHistory(write));
        }
        // A mutant must be detected by the checkers, not by internal assertions.
        if self.scenario.is_full_run() {
            running.member.replica.raft().check_invariants();
            let is_clone = running.member.replica.raft().clone_evidence().is_some();
            assert!(
                !is_clone || self.is_stray_process(node),
                "a real node is taken for a clone"
            );
        }
        self.check_leadership(node, running)?;
        if is_full {
            self.check_permissions(node, running)?;
        }
        if running.is_alive() {
            self.start_io(node, running);
        }
        Ok(())
    }

    /// Checks that a leader does not consider its lease valid after a later epoch has committed.
    fn check_lease(&self, node: usize, running: &RunningNode) -> Result<(), Violation> {
        if self.is_stray_process(node) {
            return Ok(());
        }
        let raft = running.member.replica.raft();
        let now = self.nodes[node].clocks(self.now).instant;
        let newest = self.checkers.committed_log.log().entries().last();
        let newest = newest.map_or(Epoch(0), |batch| batch.epoch);
        if raft.role() == Role::Leader
            && newest > raft.epoch()
            && self.are_leases_reliable()
            && raft.leads_for_sure(now)
        {
            return Err(Violation::SureButReplaced {
                node: node_index_to_id(node),
                epoch: raft.epoch(),
                newest,
            });
        }
        Ok(())
    }

    fn check_leadership(&mut self, node: usize, running: &RunningNode) -> Result<(), Violation> {
        let raft = running.member.replica.raft();
        let others_needed = raft.voters().majority() - 1;
        // No voter can know of a leader that is still storing its election.
        let has_taken_office = raft.role() == Role::Leader && raft.last_epoch() == raft.epoch();
        if !has_taken_office || others_needed == 0 || self.is_stray_process(node) {
            return Ok(());
        }
        let now = self.nodes[node].clocks(self.now).instant;
        let timeout_ms = self.scenario.fetch_timeout_ms() * 3 / 2;
        let leader = node_index_to_id(node);
        let epoch = raft.epoch();
        self.checkers
            .leader_step_down
            .on_leads(now, leader, epoch, others_needed, timeout_ms)
    }

    fn next_deadline(&self, node: usize, running: &mut RunningNode) -> Option<Nanos> {
        let agent = running
            .state_machine_runtime
            .as_ref()
            .and_then(|own| own.agent.deadline(&running.member.replica));
        let member =
            quorate_raft::Instant::earliest([running.member.schedule_next_iteration(), agent]);
        // An expired deadline was just handled, so do not wake again at the same instant.
        let member = member.map(|at| self.nodes[node].instant_to_sim_time(at).max(self.now + 1));
        // A disk that failed is not tried again, and the log writer does not run during a hold.
        let may_write = running.is_alive() && running.member.write_hold_deadline().is_none();
        let room = running.full_disk_retry_at.filter(|_| may_write);
        let settle = running.settle_at.filter(|_| may_write);
        [member, room, settle].into_iter().flatten().min()
    }

    fn handle_input(
        &mut self,
        node: usize,
        running: &mut RunningNode,
        input: Input,
    ) -> Result<(), Violation> {
        let now = self.nodes[node].clocks(self.now);
        let replica = &mut running.member.replica;
        match input {
            Input::Request {
                token,
                sender,
                stamp,
                request,
            } => {
                // A Fetch with epoch 0 is only a discovery probe.
                if let Request::Fetch(fetch) = &request
                    && fetch.current_leader_epoch > Epoch(0)
                {
                    let leaderships = &mut self.checkers.leader_step_down;
                    leaderships.on_fetch(now.instant, node_index_to_id(node), fetch.replica.id);
                }
                let fetching = match &request {
                    Request::Fetch(fetch) if request.continues_session() => Some(fetch.replica.id),
                    _ => None,
                };
                let before = fetching.and_then(|id| replica.raft().acknowledged_by(id));
                let sender = sender.as_deref();
                replica.on_stamped_request(now, RequestToken(token), sender, stamp, &request);
                if let Some(id) = fetching {
                    return self.check_acked_offset_is_flushed(node, running, (id, sender), before);
                }
            }
            Input::Forget { token } => replica.forget_request(RequestToken(token)),
            Input::Left(process) => replica.on_sender_left(now, &process),
            Input::Answer(exchange) => {
                if let Some((response, records)) = &exchange.response {
                    let from = exchange.destination_id;
                    let id = exchange.request_id;
                    // The voter has accepted the leader, but cannot fetch until its disk is done.
                    if matches!(response, Response::BeginQuorumEpoch(_))
                        && response.error() == ErrorCode::REQUEST_TIMED_OUT
                    {
                        let leaderships = &mut self.checkers.leader_step_down;
                        leaderships.on_fetch(now.instant, node_index_to_id(node), from);
                    }
                    if let Some(process) = &exchange.responder_identity {
                        replica.on_introduced(now, from, process);
                    }
                    replica.on_stamped_response(
                        now,
                        (from, id),
                        exchange.sender_metadata,
                        response,
                        records,
                    );
                }
            }
            Input::Arriving { from, bytes } => replica.on_response_arriving(now, from, bytes),
            Input::Leaving {
                to,
                connection,
                bytes,
            } => {
                let leaderships = &mut self.checkers.leader_step_down;
                leaderships.on_fetch(now.instant, node_index_to_id(node), node_index_to_id(to));
                replica.on_response_leaving(now, connection, bytes);
            }
            Input::Failed { from, id, failure } => {
                replica.on_request_failed(now, from, id, failure);
            }
            Input::GroupDone { group, result } => {
                let is_commit = group.io.batch_bytes() > 0;
                let outcome = running.log_writer.on_group_done(group.io, result);
                if is_commit && let Ok(Some(LogEvent::Flushed(_))) = outcome {
                    running
                        .member
                        .record_flush_duration(self.now - group.started_at);
                }
                if outcome.is_ok() {
                    running.notify_if_groups_written();
                }
                self.on_log_io_result(node, running, outcome);
            }
            Input::JobDone(done) => {
                let outcome = running.log_writer.on_job_done(*done);
                self.on_log_io_result(node, running, outcome);
            }
            Input::Persisted { seq, result } => {
                running.member.on_election_persisted(now, seq, result).ok();
            }
            Input::HistoryWritten(result) => {
                running.member.on_history_file_written(now, result).ok();
            }
            Input::HoldersStored { version, result } => {
                running.member.on_holders_stored(now, version, result).ok();
            }
            Input::ReadDone { id, result } => replica.on_read(id, result),
            Input::Repaired(done) => {
                let (repair, result) = *done;
                replica.on_repaired(now, &repair, result);
            }
            Input::SnapshotDone(done) => replica.on_snapshot_done(now, *done),
            Input::Produce(produced) => {
                return self.deliver_produce_request(node, running, produced);
            }
            Input::Consume { reader, from } => {
                return self.deliver_consumer_fetch(node, running, reader, from);
            }
            Input::UncheckedBatch(produced) => {
                // This fails unless the node is the leader.
                let _ = replica.append_proposal(now, &produced.batch, produced.records);
            }
            Input::Worker(request) => self.deliver_worker_request(node, running, *request),
            Input::AclStep => self.send_acl_client_request(node, running),
            Input::Latest(request_id) => {
                self.list_latest(node, running, request_id);
                self.send_key_request(node, running);
            }
            Input::Change(number) => self.deliver_operator_request(node, running, number),
            Input::HangUp { lane, number } => Self::disconnect_client(running, lane, number),
            Input::Agent(input) => self.handle_agent_input(node, running, *input),
            Input::Speed(message) => self.handle_speed_message(node, running, *message),
            Input::Shutdown => {
                if running.member.stage() == Stage::Running {
                    self.trace
                        .record_event(self.now, node, "is asked to stop", 0, 0);
                }
                running.member.stop(now);
            }
        }
        Ok(())
    }

    /// Checks that a pipelined Fetch does not make the leader credit a replica with more than it
    /// has flushed.
    ///
    /// Two cases are exempt because they may describe a lost disk: a late Fetch from an earlier
    /// process, and an offset that the leader had already credited (`before`). The leader accepts a
    /// new disk only once that is safe.
    fn check_acked_offset_is_flushed(
        &self,
        node: usize,
        running: &RunningNode,
        (id, sender): (NodeId, Option<&Introduction>),
        before: Option<Offset>,
    ) -> Result<(), Violation> {
        let raft = running.member.replica.raft();
        let Some(acknowledged) = raft.acknowledged_by(id) else {
            return Ok(());
        };
        let follower = self.nodes.iter().position(|other| other.id == id);
        let Some(follower) = follower else {
            return Ok(());
        };
        let follows = self.nodes[follower]
            .running_state
            .as_ref()
            .is_some_and(|running| running.member.replica.raft().epoch() == raft.epoch());
        let durable = self.checkers.durability_by_node[follower].flushed().end();
        let Node {
            disk_loss_state,
            process_identity,
            ..
        } = &self.nodes[follower];
        let is_of_lost_disk = *disk_loss_state != DiskLossState::Nothing
            && sender.is_some_and(|sender| sender.start != process_identity.start);
        if !follows || is_of_lost_disk || acknowledged <= durable || before > Some(durable) {
            return Ok(());
        }
        Err(Violation::CreditedTooMuch {
            leader: node_index_to_id(node),
            replica: id,
            acknowledged,
            durable,
        })
    }

    fn on_log_io_result(
        &mut self,
        node: usize,
        running: &mut RunningNode,
        outcome: Result<Option<LogEvent>, StorageError>,
    ) {
        let now = self.nodes[node].clocks(self.now);
        match outcome {
            Ok(Some(event)) => {
                if event == LogEvent::Closed {
                    self.trace.record_event(self.now, node, "stops", 0, 0);
                    self.stats.shutdowns += 1;
                }
                if let LogEvent::Truncated { generation, .. } = event
                    && generation == running.member.replica.raft().generation()
                {
                    self.checkers.durability_by_node[node].on_cut_done();
                }
                match event {
                    LogEvent::Replaced { .. } => {
                        self.checkers.durability_by_node[node].on_replaced()
                    }
                    LogEvent::Trimmed { start } => {
                        let start = start.offset.0.unsigned_abs();
                        self.trace
                            .record_event(self.now, node, "has a log from {a} on", start, 0);
                        self.stats.trims += 1;
                    }
                    _ => {}
                }
                running.member.on_log_event(now, &event);
            }
            Ok(None) => {}
            Err(error) => {
                self.trace
                    .print_line(self.now, node, format_args!("the disk failed: {error}"));
                running.member.fail(now);
            }
        }
    }

    fn execute_pending_work(
        &mut self,
        node: usize,
        running: &mut RunningNode,
    ) -> Result<(), Violation> {
        let now = self.nodes[node].clocks(self.now);
        while let Some(work) = running.member.next_work(now) {
            self.execute_work(node, running, work)?;
        }
        Ok(())
    }

    fn execute_work(
        &mut self,
        node: usize,
        running: &mut RunningNode,
        work: Work,
    ) -> Result<(), Violation> {
        let raft = running.member.replica.raft();
        match work {
            Work::Send(to, id, request) => {
                let target = &self.nodes[self.node_index_by_endpoint(&to.endpoint)];
                let reached = Some(target.process_identity.replica);
                let stamp = Some(raft.sender_metadata_for(&to, &request, reached));
                self.send(node, to, id, request, stamp)?;
            }
            Work::Respond(token, response, records) => {
                self.respond(
                    node,
                    token.0,
                    response,
                    &records,
                    Some(raft.sender_metadata()),
                )?;
            }
            Work::Answer(answer) => self.dispatch_client_response(node, running, answer)?,
            Work::Log(command) => {
                match &command {
                    LogCommand::Append(batch) => self.on_append(node, running, batch)?,
                    LogCommand::Truncate {
                        end_offset,
                        generation,
                    } => self.on_truncate(node, *end_offset, generation.0)?,
                    LogCommand::Replace { at, generation, .. } => {
                        self.on_log_replaced_by_snapshot(node, at.offset, generation.0);
                    }
                    LogCommand::Trim { .. } | LogCommand::Prove(_) | LogCommand::Close(_) => {}
                }
                running.log_writer.on_command(command);
            }
            Work::PersistElection(seq, election) => {
                let are_logged = running.member.replica.raft().has_voters_in_log();
                running
                    .background_thread
                    .persist_election(seq, election, are_logged);
                if self.scenario.has_planted_bug(Mutant::VoteBeforeFlush) {
                    let result = Ok(());
                    running.inbox.push_back(Input::Persisted { seq, result });
                }
            }
            Work::StoreHolders(version, _, holders) => {
                let task = BackgroundTask::StoreHolders { version, holders };
                running.background_thread.tasks.push_back(task);
            }
            Work::Read(id, plan) => {
                running
                    .background_thread
                    .tasks
                    .push_back(BackgroundTask::Read { id, plan });
            }
            Work::ReadSnapshot(id, read) => {
                let task = BackgroundTask::ReadSnapshot { id, read };
                running.background_thread.tasks.push_back(task);
            }
            Work::Snapshot(task) => {
                self.advance_retention_checker(node);
                running
                    .background_thread
                    .tasks
                    .push_back(BackgroundTask::Snapshot(task));
            }
            Work::Repair(repair, _) => {
                running
                    .background_thread
                    .tasks
                    .push_back(BackgroundTask::Repair(repair));
            }
            Work::Check(_) | Work::Forward(_) => {
                unreachable!("no client needs it")
            }
            Work::ReadFault(error) => {
                self.last_corruption_found_at = Some(self.now);
                // The node may rebuild a damaged snapshot with different contents.
                self.checkers
                    .key_values
                    .forget_files(node_index_to_id(node));
                self.trace
                    .print_line(self.now, node, format_args!("cannot read its log: {error}"));
            }
            Work::Committed(high_watermark) => self.on_commit(node, running, high_watermark)?,
            Work::Became(role, epoch, leader_id, reason) => {
                let text = format_args!(
                    "becomes {role:?} in epoch {epoch} (leader {leader_id:?}): {reason}"
                );
                self.trace.print_line(self.now, node, text);
                let number = u64::from(epoch.0.unsigned_abs());
                self.trace
                    .record_event(self.now, node, "is in epoch {a}", number, role as u64);
                if role == Role::Candidate && !self.is_stray_process(node) {
                    self.checkers.votes.on_candidate(epoch);
                }
                if role == Role::Resigned {
                    self.voluntary_transfers.on_resigned(epoch, reason);
                }
                if role == Role::Leader {
                    self.on_leader_elected(node, epoch)?;
                }
            }
            Work::Conflict(what, from) => {
                self.trace.print_line(
                    self.now,
                    node,
                    format_args!("conflict with {from:?}: {what}"),
                );
                self.stats.conflicts += 1;
            }
        }
        Ok(())
    }

    fn on_truncate(
        &mut self,
        node: usize,
        end_offset: Offset,
        generation: u64,
    ) -> Result<(), Violation> {
        let what = "cuts its log to {a}, generation {b}";
        let end = end_offset.0.unsigned_abs();
        self.trace
            .record_event(self.now, node, what, end, generation);
        self.stats.truncations += 1;
        let cut = self.checkers.durability_by_node[node].on_cut(end_offset);
        self.voter_sets.on_truncated(node, end_offset);
        if self.is_stray_process(node) {
            return Ok(());
        }
        self.checkers
            .committed_log
            .on_cut(node_index_to_id(node), &cut)
    }

    /// Records that a snapshot of the committed log up to `end` replaces a node's log.
    fn on_log_replaced_by_snapshot(&mut self, node: usize, end: Offset, generation: u64) {
        let what = "replaces its log by a snapshot to {a}, generation {b}";
        self.trace
            .record_event(self.now, node, what, end.0.unsigned_abs(), generation);
        let log = self.checkers.committed_log.log().up_to(end);
        self.voter_sets.on_log_recovered(node, log.entries());
        self.checkers.durability_by_node[node].on_replace(log);
    }

    fn on_append(
        &mut self,
        node: usize,
        running: &mut RunningNode,
        batch: &StampedBatch,
    ) -> Result<(), Violation> {
        let header = BatchHeader::parse(&batch.bytes).expect("a replica appends good batches");
        let entry = Entry {
            base: batch.base_offset,
            end: batch.end_offset,
            epoch: batch.epoch,
            ..Entry::of(&header)
        };
        self.trace.record_event(
            self.now,
            node,
            "appends at {a}",
            entry.base.0.unsigned_abs(),
            entry.content,
        );
        if !self.is_stray_process(node) {
            self.checkers
                .log_matching
                .on_batch(node_index_to_id(node), entry)?;
            if let Some(program) = &mut self.application {
                program
                    .appended_batches
                    .entry((entry.epoch, entry.base))
                    .or_insert_with(|| batch.bytes.to_vec().into());
            }
        } else if self.has_split_brain_quorum
            && running.member.replica.raft().role() != Role::Leader
        {
            // The wiped node stepped down before its first commit. Stop it before it can be
            // accepted as a voter.
            self.schedule_fault_follow_up(0, FaultFollowUp::EndSecondHistory);
        }
        self.report_append_to_expiry_checker(entry, &batch.bytes);
        if quorate_format::access_edits_in_batch(&batch.bytes).is_some() {
            self.permissions.acl_batch_hashes.insert(entry.content);
        }
        let set = voters_in(&batch.bytes).map(|set| set.voters);
        self.report_to_retention_checker(entry, &header, set.as_ref().and_then(|set| set.policy));
        if let Some(set) = set.filter(|_| !self.is_stray_process(node)) {
            check_voter_addresses_reachable(node, &set)?;
            self.check_dynamic_voter_support(node, &set)?;
            if running.member.replica.raft().role() == Role::Leader {
                self.check_acls_stored_on_voter_add(node, &set)?;
            }
            self.voter_sets.on_append(node, entry, &set);
            if running.member.replica.raft().role() == Role::Leader {
                self.on_voters_written(node);
            }
        }
        if entry.is_control {
            self.checkers
                .key_values
                .on_control(entry.content, &batch.bytes);
            self.check_version_bump(running.member.replica.raft(), &batch.bytes)?;
        }
        self.checkers.durability_by_node[node].on_append(entry, batch.bytes.clone())?;
        let mut asked = running.pending_produces.values_mut();
        if let Some(asked) = asked.find(|asked| asked.content_hash == entry.content) {
            asked.is_appended = true;
        }
        Ok(())
    }

    fn on_commit(
        &mut self,
        node: usize,
        running: &RunningNode,
        high_watermark: Offset,
    ) -> Result<(), Violation> {
        if self.is_stray_process(node) {
            return Ok(());
        }
        let raft = running.member.replica.raft();
        let number = high_watermark.0.unsigned_abs();
        self.trace
            .record_event(self.now, node, "knows {a} to be committed", number, 0);
        let record = raft.voters_record();
        self.voter_sets.has_voters_in_log |=
            record.is_some_and(|record| record.offset < high_watermark);
        let checkers = &mut self.checkers;
        let nothing = DurableLog::new(0);
        let disk_of = |key: &ReplicaKey| {
            let place = node_id_to_index(key.id);
            // The key of a static voter has no directory id, so it can match several disks.
            let lost = checkers
                .lost_disk_logs
                .iter()
                .filter(|(lost, _)| key.matches(**lost));
            let lost = lost
                .map(|(_, log)| log)
                .max_by_key(|log| log.flushed().end());
            let own = &checkers.durability_by_node[place];
            match key.matches(self.nodes[place].node_config.replica) {
                // A wiped disk may have the directory id of the lost one.
                true if own.flushed().end() < high_watermark => lost.unwrap_or(own),
                true => own,
                false => lost.unwrap_or(&nothing),
            }
        };
        // Use the voter set from the log, because the Raft core may be one change ahead.
        let voters = self.voter_sets.latest_voters(node);
        checkers.committed_log.on_commit(
            node_index_to_id(node),
            raft.epoch(),
            high_watermark,
            checkers.durability_by_node[node].appended(),
            voters.iter().map(disk_of),
        )?;
        let committed = checkers.committed_log.log();
        checkers.expiries.follow(self.now, committed)?;
        if raft.role() == Role::Leader {
            let last = checkers.durability_by_node[node]
                .appended()
                .at(Offset(high_watermark.0 - 1));
            checkers
                .election_safety
                .on_commit(node_index_to_id(node), raft.epoch(), last)?;
            self.advance_retention_checker(node);
        }
        Ok(())
    }

    fn on_leader_elected(&mut self, node: usize, epoch: Epoch) -> Result<(), Violation> {
        if self.is_stray_process(node) {
            return self.check_stray_leader(node, epoch);
        }
        let is_new = self
            .checkers
            .election_safety
            .on_leader(node_index_to_id(node), epoch)?;
        self.stats.leader_changes += u64::from(is_new);
        self.voluntary_transfers.on_elected(epoch);
        Ok(())
    }
}
