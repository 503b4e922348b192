//! Executes the member's output: sends, responses, log commands and background jobs. Items on the
//! commit path are large, so they are processed in place.

use super::RaftLoop;
use crate::loops::repair::RepairTask;
use quorate_raft::{Offset, RestoreGapState};
use quorate_replica::client_service::{Answer, Lane, Reply};
use quorate_replica::{Emitted, Now, Work};
use quorate_storage::LogCommand;
use quorate_wire::ApiResponse;
use quorate_wire::fetch::FetchResponse;
use quorate_wire::frame::LARGE_FRAME_THRESHOLD_BYTES;
use std::collections::VecDeque;
use std::mem;

/// Reusable buffers that hold the member's output while it is executed.
#[derive(Default)]
pub(super) struct WorkBuffers {
    replica_outputs: VecDeque<Emitted>,
    responses: Vec<Answer>,
}

impl RaftLoop {
    /// Executes all of the member's pending output and sends responses to the client loops.
    #[inline]
    pub(super) fn execute_work(&mut self, now: Now, taken: &mut WorkBuffers) {
        while self.quorum_member.has_work() {
            self.execute_work_batch(now, taken);
        }
        for (lane, responses) in self
            .client_mailboxes
            .iter()
            .zip(&mut self.client_loop_responses)
        {
            if !responses.is_empty() {
                lane.answers.send_and_replace(responses);
            }
        }
    }

    #[inline(never)]
    fn execute_work_batch(&mut self, now: Now, taken: &mut WorkBuffers) {
        if self
            .quorum_member
            .swap_replica_outputs(&mut taken.replica_outputs)
        {
            for emitted in taken.replica_outputs.make_contiguous() {
                self.quorum_member.on_replica_output(now, emitted);
                match emitted {
                    Emitted::Work(work) => self.execute_work_item(now, work),
                    Emitted::Appended(count) => self.queue_appended_batches(*count),
                    Emitted::ConsumerRead(..) | Emitted::ShutdownComplete => {}
                }
            }
            taken.replica_outputs.clear();
        } else if self.quorum_member.swap_responses(&mut taken.responses) {
            let mut rest = &mut taken.responses[..];
            while !rest.is_empty() {
                let done = self
                    .send_identical_fetch_responses(rest)
                    .unwrap_or_else(|| {
                        self.send_response(&mut rest[0]);
                        1
                    });
                rest = &mut rest[done..];
            }
            taken.responses.clear();
        } else if let Some(mut work) = self.quorum_member.next_work_except_replica_outputs(now) {
            self.execute_work_item(now, &mut work);
        }
    }

    #[inline(always)]
    fn execute_work_item(&mut self, now: Now, work: &mut Work) {
        let at = now.instant;
        match work {
            Work::Send(to, id, request) => {
                self.peers
                    .send(&mut self.ring, at, to.clone(), *id, request.clone())
            }
            Work::Respond(token, response, records) => {
                self.telemetry.on_refusal(response.error());
                self.raft_service
                    .set_history_stamp(Some(self.quorum_member.replica.raft().sender_metadata()));
                self.raft_service.send(
                    at,
                    &mut self.controller_connections,
                    *token,
                    response,
                    records,
                );
                self.quorum_member
                    .replica
                    .recycle_record_buffer(mem::take(records));
            }
            Work::Answer(answer) => self.send_response(answer),
            Work::Log(command) => {
                self.queue_log_command(mem::replace(command, LogCommand::Close(None)))
            }
            Work::Committed(end) => self.telemetry.on_committed(at, *end),
            rare => {
                self.execute_cold_path_work(now, mem::replace(rare, Work::Committed(Offset(0))))
            }
        }
    }

    #[inline(never)]
    fn execute_cold_path_work(&mut self, now: Now, work: Work) {
        let at = now.instant;
        match work {
            Work::Send(..)
            | Work::Respond(..)
            | Work::Answer(_)
            | Work::Log(_)
            | Work::Committed(_) => unreachable!("each commit has these"),
            Work::Became(role, epoch, leader_id, reason) => {
                self.telemetry.on_became(now, role, leader_id, reason);
                let leader = leader_id.map_or_else(|| "none".to_owned(), |id| id.to_string());
                tracing::info!(?role, %epoch, leader, reason, "state changed");
                let is_unknown = self.quorum_member.replica.raft().is_unknown_to_leader();
                self.peers.announce_voter(is_unknown.then_some(epoch));
                self.was_leader = role == quorate_raft::Role::Leader;
            }
            // Bootstrap diagnostics log the cause once, whereas conflicts would repeat endlessly.
            Work::Conflict(..) if self.quorum_member.replica.raft().is_bootstrapping() => {
                self.telemetry.metrics().raft.conflicts.add(1);
            }
            Work::Conflict(what, from) => {
                self.telemetry.on_conflict(at, what, from);
                self.report_restore_conflict(at, what, from);
                // The core reports a conflict whenever a request proves this node to be a copy.
                self.stop_if_clone(now);
            }
            Work::ReadFault(error) => self.telemetry.on_read_fault(at, &error),
            Work::PersistElection(seq, election) => {
                let are_voters_logged = self.quorum_member.replica.raft().has_voters_in_log();
                self.has_voters_in_quorum_state = !are_voters_logged;
                self.background_jobs
                    .persist_election(seq, election, are_voters_logged);
            }
            Work::StoreHolders(version, own, holders) => {
                self.background_jobs.store_holders(version, own, holders)
            }
            Work::Read(id, plan) => self.background_jobs.read(id, plan),
            Work::ReadSnapshot(id, read) => self.background_jobs.read_snapshot(id, read),
            Work::Snapshot(task) => self.background_jobs.work_on_snapshot(task),
            Work::Repair(segment_repair, other_voters) => self.background_jobs.repair(RepairTask {
                segment_repair,
                other_voters,
                identity: self.raft_service.identity(),
            }),
            Work::Check(check) => self.background_jobs.check(check),
            Work::Forward(forward) => self.forward_to_leader(now, forward),
        }
    }

    /// Passes a run of `count` batches to the log writer.
    fn queue_appended_batches(&mut self, count: usize) {
        let role = self.quorum_member.replica.raft().role();
        let mut bytes = 0;
        for _ in 0..count {
            let batch = self.quorum_member.take_appended_batch();
            self.telemetry.on_append(role, &batch);
            bytes += batch.bytes.len();
            self.log.append(batch);
        }
        self.background_jobs.on_append(bytes);
    }

    #[inline(never)]
    fn queue_log_command(&mut self, command: LogCommand) {
        match &command {
            LogCommand::Append(_) => unreachable!("batches arrive in runs"),
            LogCommand::Truncate { end_offset, .. } => {
                self.telemetry.on_truncate();
                tracing::warn!(
                    %end_offset,
                    "truncating the log: it diverged from the leader's log"
                );
            }
            LogCommand::Trim { start } => {
                tracing::info!(log_start = %start.offset, "removing old segments of the log");
            }
            // A restored log skips its offset gap this way, which the replica has already logged.
            LogCommand::Replace { .. }
                if self.quorum_member.replica.raft().restore_gap() != RestoreGapState::Settled => {}
            LogCommand::Replace { at, .. } => {
                tracing::warn!(
                    log_start = %at.offset,
                    "replacing the log with the leader's snapshot, because the leader has already \
                     removed records that this node lacks"
                );
            }
            LogCommand::Prove(_) | LogCommand::Close(_) => {}
        }
        self.log.on_command(command);
    }

    /// Encodes a leading run of identical Fetch responses once for all their consumers. Returns the
    /// run's length, or `None` if nothing can be shared.
    fn send_identical_fetch_responses(&mut self, answers: &mut [Answer]) -> Option<usize> {
        fn fetch(answer: &Answer) -> Option<&FetchResponse> {
            match (answer.lane, answer.response()?) {
                (Lane::Clients, ApiResponse::Fetch(fetch)) => Some(fetch),
                _ => None,
            }
        }
        let first = fetch(&answers[0])?;
        let response = answers[0].response()?;
        let is_small = response.record_bytes() < LARGE_FRAME_THRESHOLD_BYTES;
        let is_equal = |other: &&Answer| is_small && fetch(other) == Some(first);
        let count = 1 + answers[1..].iter().take_while(is_equal).count();
        let clients = self.client_connections.as_mut().filter(|_| count > 1)?;
        let origins = answers[..count].iter().map(|answer| answer.origin);
        clients.respond_to_all(origins, answers[0].origin.version, response);
        (0..count).for_each(|_| self.telemetry.on_answer(response));
        answers[..count]
            .iter_mut()
            .for_each(|answer| self.quorum_member.recycle_fetch_response(answer));
        Some(count)
    }

    /// Gives a response to the connection it belongs to.
    pub(super) fn send_response(&mut self, answer: &mut Answer) {
        match &mut answer.reply {
            Reply::Response(ApiResponse::DescribeQuorum(response)) => {
                self.attach_latency_report(response);
            }
            Reply::Response(ApiResponse::DescribeCluster(response))
                if answer.lane == Lane::Controllers
                    && self.was_leader
                    && response.error_code.is_none()
                    && self.raft_service.sender(answer.origin.connection).is_some() =>
            {
                response.voter_sources = self.voter_sources();
            }
            _ => {}
        }
        match &answer.reply {
            Reply::Response(response) => self.telemetry.on_answer(response),
            Reply::HangUp(_) if answer.origin.slot.is_answered() => {}
            Reply::HangUp(error) => self.telemetry.on_refusal(*error),
            Reply::Silence => {}
        }
        match answer.lane {
            Lane::Controllers => answer.deliver_by_ref(&mut self.controller_connections),
            Lane::Clients => {
                let clients = self.client_connections.as_mut();
                answer.deliver_by_ref(clients.expect("its request came from there"));
                self.quorum_member.recycle_fetch_response(answer);
            }
            Lane::Loop(index) => {
                if let Some(response) = answer.response() {
                    self.response_budget.charge(response);
                    self.external_load.lane_sent_bytes += response.record_bytes() as u64;
                }
                self.client_loop_responses[index].push(Answer {
                    reply: mem::replace(&mut answer.reply, Reply::Silence),
                    ..*answer
                });
            }
        }
    }
}
