//! One iteration of a node's event loop in a bootstrap scenario, and the safety checks that all
//! these scenarios share.

use super::site::{BootstrapSim, HostEvent, Requester};
use crate::checkers::Violation;
use crate::clients::produce_request::PRODUCE_VERSION;
use crate::world::node::{BackgroundTask, RunningNode};
use crate::world::queue::{MS, Nanos, S};
use crate::world::setup::{NodeConfig, client_request_origin, log_dir};
use bytes::Bytes;
use quorate_raft::{
    ErrorCode, Instant, Offset, OffsetAndEpoch, Raft, RequestToken, Response, Role,
    is_probe_peer_id,
};
use quorate_replica::client_service::{Lane, Reply};
use quorate_replica::{Now, Work};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    Io, write_history, write_quorum_state, write_quorum_state_without_voters, write_voter_holders,
};
use quorate_wire::{ApiRequest, ApiResponse};
use std::sync::Arc;

/// The time between two appends.
const APPEND_INTERVAL: Nanos = 300 * MS;

impl BootstrapSim<'_> {
    pub(super) fn run_iteration(&mut self, host: usize, step: HostEvent) -> Result<(), Violation> {
        if matches!(step, HostEvent::Timer) && self.hosts[host].next_wakeup_at > self.now {
            return Ok(());
        }
        let node = &mut self.hosts[host].node;
        let now = node.clocks(self.now);
        let incarnation = node.incarnation;
        let mut running = node.running_state.take().expect("it runs");
        self.handle_input(host, &mut running, now, step);
        if let Some(evidence) = running.member.replica.raft().clone_evidence() {
            self.hosts[host].is_clone = true;
            if !self.ignores_clone_markers {
                let text = format_args!("is a clone: {evidence}");
                self.trace.print_line(self.now, host, text);
                self.kill(host);
                return Ok(());
            }
        }
        if self.hosts[host].node.disk.is_crashed() {
            self.crash(host);
            return Ok(());
        }
        self.run_application(host, &mut running, now)?;
        running.member.finish_turn(now);
        while let Some(work) = running.member.next_work(now) {
            self.execute_work(host, &mut running, work)?;
        }
        running.member.replica.raft().check_invariants();
        let write = running.member.replica.next_history_file_write(now);
        let tasks = &mut running.background_thread.tasks;
        tasks.extend(write.map(BackgroundTask::WriteHistory));
        self.schedule_disk_io(host, &mut running);
        let own = &mut self.hosts[host];
        let application = own.application.as_ref();
        let due = Instant::earliest([
            running.member.next_deadline(),
            application.and_then(|one| one.agent.deadline(&running.member.replica)),
        ]);
        let due = due.map_or(Nanos::MAX, |at| {
            own.node.instant_to_sim_time(at).max(self.now + 1)
        });
        let pause_max = if self.runs_applications {
            10 * S
        } else {
            APPEND_INTERVAL
        };
        let due = due.min(self.now + pause_max);
        if due < own.next_wakeup_at || own.next_wakeup_at <= self.now {
            own.next_wakeup_at = due;
            self.event_queue
                .push(due, (host, Some(incarnation), HostEvent::Timer));
        }
        own.node.running_state = Some(running);
        Ok(())
    }

    fn handle_input(&mut self, host: usize, running: &mut RunningNode, now: Now, step: HostEvent) {
        let own = &mut self.hosts[host];
        let replica = &mut running.member.replica;
        match step {
            HostEvent::Start => unreachable!("it runs"),
            // Also propose to a leader that has no high watermark yet. It must either reject the
            // record or keep it.
            HostEvent::Timer
                if !self.runs_applications
                    && replica.raft().role() == Role::Leader
                    && own.next_append_at <= self.now =>
            {
                own.next_append_at = self.now + APPEND_INTERVAL;
                let produced = self.batch_generator.next(0, now.wall_ms);
                let _refused = replica.append_proposal(now, &produced.batch, produced.records);
            }
            HostEvent::Timer | HostEvent::Wake => {}
            HostEvent::Renewal(request) => {
                let request = ApiRequest::Renewal(*request);
                let origin = client_request_origin(0, request.api(), PRODUCE_VERSION, now);
                (running.member).on_client_request(now, Lane::Clients, origin, request);
            }
            HostEvent::Disk => self.run_next_disk_operation(host, running, now),
            HostEvent::Request(requester, (process, stamp), request) => {
                self.request_token_counter += 1;
                self.pending_requesters
                    .insert(self.request_token_counter, (host, requester));
                if !is_probe_peer_id(requester.destination_id) {
                    own.callers.insert(requester.host);
                }
                let token = RequestToken(self.request_token_counter);
                replica.on_stamped_request(now, token, Some(&process), stamp, &request);
            }
            HostEvent::Response(
                Requester {
                    destination_id,
                    request_id,
                    ..
                },
                (process, stamp),
                response,
                records,
                voters,
            ) => {
                replica.on_introduced(now, destination_id, &process);
                for voter in voters {
                    replica.on_address_hint(now, voter.key.id, voter.endpoint);
                }
                replica.on_stamped_response(
                    now,
                    (destination_id, request_id),
                    stamp,
                    &response,
                    &records,
                );
            }
            HostEvent::Failed(requester, failure) => {
                replica.on_request_failed(
                    now,
                    requester.destination_id,
                    requester.request_id,
                    failure,
                );
            }
            HostEvent::Left(process, abandoned) => {
                for token in abandoned {
                    replica.forget_request(token);
                }
                replica.on_sender_left(now, &process);
            }
            HostEvent::Forwarded(call, request) => {
                let application = own.application.as_mut().expect("each node has one");
                application.on_forwarded_call(running, now, call, *request);
            }
            HostEvent::ForwardedResponse(id, response) => {
                let application = own.application.as_mut().expect("it has made the call");
                let response = response.map(|response| *response);
                application.agent.on_response(now, replica, id, response);
            }
        }
    }

    fn execute_work(
        &mut self,
        host: usize,
        running: &mut RunningNode,
        work: Work,
    ) -> Result<(), Violation> {
        let raft = running.member.replica.raft();
        let background = &mut running.background_thread;
        match work {
            Work::Send(to, id, request) => self.send_request(host, raft, &to, id, request),
            Work::Respond(token, response, records) => {
                return self.respond(host, raft, token, response, records.concat().into());
            }
            Work::Log(command) => running.log_writer.on_command(command),
            Work::PersistElection(seq, election) => {
                background.persist_election(seq, election, raft.has_voters_in_log());
            }
            Work::StoreHolders(version, _, holders) => {
                let task = BackgroundTask::StoreHolders { version, holders };
                background.tasks.push_back(task);
            }
            Work::Read(id, plan) => background
                .tasks
                .push_back(BackgroundTask::Read { id, plan }),
            Work::ReadSnapshot(id, read) => {
                background
                    .tasks
                    .push_back(BackgroundTask::ReadSnapshot { id, read });
            }
            Work::Snapshot(task) => background.tasks.push_back(BackgroundTask::Snapshot(task)),
            Work::Committed(_) if self.runs_applications => {}
            Work::Committed(end) => return self.on_commit(host, raft, end),
            Work::Became(role, epoch, _, reason) => {
                let text = format_args!("becomes {role:?} in epoch {epoch}: {reason}");
                self.trace.print_line(self.now, host, text);
                let epoch = epoch.0.unsigned_abs().into();
                (self.trace).record_event(self.now, host, "is in epoch {a}", epoch, role as u64);
            }
            Work::Conflict(what, _) => {
                self.trace
                    .print_line(self.now, host, format_args!("{what}"))
            }
            Work::ReadFault(error) => unreachable!("no file is damaged: {error}"),
            Work::Answer(answer) => {
                let Reply::Response(ApiResponse::Renewal(response)) = answer.reply else {
                    unreachable!("clients only renew keys")
                };
                self.renewal_response = Some(response);
            }
            Work::Repair(..) | Work::Check(_) | Work::Forward(_) => {
                unreachable!("clients only renew keys, and no file is damaged")
            }
        }
        Ok(())
    }

    /// Sends a response, after checking that it gives no vote or record to a node of another
    /// quorum.
    fn respond(
        &mut self,
        host: usize,
        raft: &Raft,
        token: RequestToken,
        mut response: Response,
        records: Bytes,
    ) -> Result<(), Violation> {
        let Some((_, requester)) = self.pending_requesters.remove(&token.0) else {
            return Ok(());
        };
        let own = &self.hosts[host];
        let other = &self.hosts[requester.host];
        let is_granted = matches!(&response, Response::Vote(vote) if vote.granted);
        let gives_records = !records.is_empty() && !self.may_send_records_to_other_quorum;
        let is_foreign = own.quorum_index != other.quorum_index;
        if is_foreign && self.runs_applications {
            let is_served = matches!(
                response.error(),
                ErrorCode::NONE | ErrorCode::DUPLICATE_VOTER
            );
            if is_served && raft.role() == Role::Leader {
                self.mixed_hosts.insert(requester.host);
            }
        } else if is_foreign && (is_granted || gives_records) {
            let text = format_args!("responds to host {}: {response:?}", requester.host + 1);
            self.trace.print_line(self.now, host, text);
            let node = own.node.id;
            let other = other.node.id;
            return Err(Violation::QuorumsMixed { node, other });
        }
        if let Response::FetchSnapshot(answer) = &mut response {
            answer.bytes = records.len() as u64;
        }
        let sender = (
            Arc::clone(&own.node.process_identity),
            Some(raft.sender_metadata()),
        );
        // A probe's connection also asks for the voters, whose addresses count once the response
        // shows that both nodes belong to one quorum.
        let has_hints = is_probe_peer_id(requester.destination_id)
            && response.error() != ErrorCode::INCONSISTENT_VOTER_SET;
        let voters = has_hints.then(|| raft.voters_with_current_addresses().voters().to_vec());
        let voters = voters.unwrap_or_default();
        let step = HostEvent::Response(requester, sender, Box::new(response), records, voters);
        self.send_to_requester(host, requester, step);
        Ok(())
    }

    /// Records a commit, and checks that it extends the committed log of the host's quorum.
    fn on_commit(&mut self, host: usize, raft: &Raft, end: Offset) -> Result<(), Violation> {
        let last = raft.epochs().iter().rfind(|one| one.start_offset < end);
        let own = OffsetAndEpoch::new(end, last.map_or(raft.log_start().epoch, |one| one.epoch));
        let known = self
            .committed_end_by_quorum
            .entry(self.hosts[host].quorum_index)
            .or_insert(own);
        if (own.epoch, own.offset) < (known.epoch, known.offset) {
            return Ok(());
        }
        let kept = raft.end_offset_for_epoch(known.epoch);
        if kept.epoch != known.epoch || kept.offset < known.offset {
            let node = raft.node_id();
            let end = known.offset;
            return Err(Violation::CommitsWithout { node, end });
        }
        *known = own;
        Ok(())
    }

    /// Collects pending I/O from the log writer, and schedules a disk event if the disk is idle.
    fn schedule_disk_io(&mut self, host: usize, running: &mut RunningNode) {
        let own = &mut self.hosts[host];
        while running.groups_in_flight.is_empty()
            && let Some(io) = running.log_writer.poll()
        {
            match io {
                Io::Group(io) => drop(running.groups_in_flight.insert(0, Box::new(io.into()))),
                Io::Job(job) => running
                    .background_thread
                    .tasks
                    .push_back(BackgroundTask::Storage(job)),
            }
        }
        let has_work =
            !running.groups_in_flight.is_empty() || !running.background_thread.tasks.is_empty();
        if has_work && !std::mem::replace(&mut own.is_disk_busy, true) {
            let at = self.now + self.scenario.disk.next(&mut self.rng);
            self.event_queue
                .push(at, (host, Some(own.node.incarnation), HostEvent::Disk));
        }
    }

    /// Performs one pending disk operation. History writes may be reordered, because a real node
    /// runs them on a separate thread.
    fn run_next_disk_operation(&mut self, host: usize, running: &mut RunningNode, now: Now) {
        self.hosts[host].is_disk_busy = false;
        let tasks = &mut running.background_thread.tasks;
        let outcome = if let Some(group) = running.groups_in_flight.remove(&0) {
            let result = group.io.run_blocking();
            running.log_writer.on_group_done(group.io, result)
        } else {
            let is_history =
                |task: &BackgroundTask| matches!(task, BackgroundTask::WriteHistory(_));
            if tasks.front().is_some_and(is_history) && self.rng.chance(700) {
                tasks.rotate_left(1);
            }
            match tasks.pop_front().expect("work was planned") {
                BackgroundTask::Storage(job) => running.log_writer.on_job_done(job.run()),
                task => {
                    let node = &self.hosts[host].node;
                    return run_task(task, &node.disk, &node.node_config, running, now);
                }
            }
        };
        match outcome {
            Ok(Some(event)) => running.member.on_log_event(now, &event),
            Ok(None) => {}
            Err(error) => assert!(self.hosts[host].node.disk.is_crashed(), "{error}"),
        }
    }
}

/// Runs a background task and passes its result to the member. Errors are ignored because they only
/// arise from a simulated power failure.
fn run_task(
    task: BackgroundTask,
    disk: &SimDisk,
    node_config: &NodeConfig,
    running: &mut RunningNode,
    now: Now,
) {
    let member = &mut running.member;
    let dir = &log_dir();
    match task {
        BackgroundTask::Read { id, plan } => member.replica.on_read(id, plan.run(disk)),
        BackgroundTask::ReadSnapshot { id, read } => member.replica.on_read(id, read.run(disk)),
        BackgroundTask::Snapshot(task) => {
            (member.replica).on_snapshot_done(now, task.run(disk, &mut |_| true))
        }
        BackgroundTask::WriteHistory(write) => {
            _ = member.on_history_file_written(now, write_history(disk, dir, &write));
        }
        BackgroundTask::StoreHolders { version, holders } => {
            let result = write_voter_holders(disk, dir, node_config.replica.directory_id, &holders);
            _ = member.on_holders_stored(now, version, result);
        }
        BackgroundTask::PersistElection {
            seq,
            election,
            are_voters_logged,
        } => {
            let result = if are_voters_logged {
                write_quorum_state_without_voters(disk, dir, &election)
            } else {
                write_quorum_state(disk, dir, &election, &node_config.voters)
            };
            _ = member.on_election_persisted(now, seq, result);
        }
        BackgroundTask::Storage(_) | BackgroundTask::Repair(_) => {
            unreachable!("it is no task of the replica")
        }
    }
}
