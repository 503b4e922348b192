//! Executes the member's output: sends, responses, log commands and background jobs. Items on the
//! commit path are large, so they are processed in place.

use super::RaftLoop;
use crate::loops::repair::RepairTask;
use quorate_raft::{Gap, Offset};
use quorate_replica::client_service::{Answer, Lane, Reply};
use quorate_replica::{Emitted, Now, Work};
use quorate_storage::LogCommand;
use quorate_wire::ApiResponse;
use quorate_wire::fetch::FetchResponse;
use quorate_wire::frame::LARGE_FRAME_BYTES;
use std::collections::VecDeque;
use std::mem;

/// Reusable buffers that hold the member's output while it is executed.
#[derive(Default)]
pub(super) struct WorkBuffers {
    emitted: VecDeque<Emitted>,
    responses: Vec<Answer>,
}

/// The conflict that the core reports if another node claims the epoch of a known leader.
const SECOND_LEADER: &str = "a second leader in one epoch";

impl RaftLoop {
    /// Executes all of the member's pending output and sends responses to the client loops.
    #[inline]
    pub(super) fn execute_work(&mut self, now: Now, taken: &mut WorkBuffers) {
        while self.member.has_work() {
            self.carry_out_some(now, taken);
        }
        for (lane, responses) in self.client_mailboxes.iter().zip(&mut self.lane_responses) {
            if !responses.is_empty() {
                lane.answers.send_from(responses);
            }
        }
    }

    #[inline(never)]
    fn carry_out_some(&mut self, now: Now, taken: &mut WorkBuffers) {
        if self.member.swap_emitted(&mut taken.emitted) {
            for emitted in taken.emitted.make_contiguous() {
                self.member.on_emitted(now, emitted);
                if let Emitted::Work(work) = emitted {
                    self.carry_out_one(now, work);
                }
            }
            taken.emitted.clear();
        } else if self.member.swap_responses(&mut taken.responses) {
            let mut rest = &mut taken.responses[..];
            while !rest.is_empty() {
                let done = self.send_shared_responses(rest).unwrap_or_else(|| {
                    self.send_response(&mut rest[0]);
                    1
                });
                rest = &mut rest[done..];
            }
            taken.responses.clear();
        } else if let Some(mut work) = self.member.next_work(now) {
            self.carry_out_one(now, &mut work);
        }
    }

    #[inline(always)]
    fn carry_out_one(&mut self, now: Now, work: &mut Work) {
        let at = now.instant;
        match work {
            Work::Send(to, id, request) => {
                self.peers
                    .send(&mut self.ring, at, to.clone(), *id, request.clone())
            }
            Work::Respond(token, response, records) => {
                self.observer.on_refusal(response.error());
                self.raft_service
                    .set_stamp(self.member.replica.raft().stamp());
                self.raft_service
                    .send(at, &mut self.controllers, *token, response, records);
                self.member.replica.recycle(mem::take(records));
            }
            Work::Answer(answer) => self.send_response(answer),
            Work::Log(command) => {
                self.queue_log_command(mem::replace(command, LogCommand::Close(None)))
            }
            Work::Committed(end) => self.observer.on_committed(at, *end),
            rare => self.carry_out_rare(now, mem::replace(rare, Work::Committed(Offset(0)))),
        }
    }

    #[inline(never)]
    fn carry_out_rare(&mut self, now: Now, work: Work) {
        let at = now.instant;
        match work {
            Work::Send(..)
            | Work::Respond(..)
            | Work::Answer(_)
            | Work::Log(_)
            | Work::Committed(_) => unreachable!("each commit has these"),
            Work::Became(role, epoch, leader_id, reason) => {
                self.observer.on_became(now, role, leader_id, reason);
                let leader = leader_id.map_or_else(|| "none".to_owned(), |id| id.to_string());
                tracing::info!(?role, %epoch, leader, reason, "state changed");
                let is_unknown = self.member.replica.raft().is_unknown_to_leader();
                self.peers.announce_voter(is_unknown.then_some(epoch));
                self.stop_if_outgrown(now, leader_id);
                self.was_leader = role == quorate_raft::Role::Leader;
            }
            // Bootstrap diagnostics log the cause once, whereas conflicts would repeat endlessly.
            Work::Conflict(..) if self.member.replica.raft().is_in_founding() => {
                self.observer.metrics().raft.conflicts.add(1);
            }
            Work::Conflict(what, from) => {
                self.observer.on_conflict(at, what, from);
                self.report_conflict(at, what, from);
                let is_rival = [SECOND_LEADER, quorate_raft::OUTGROWN].contains(&what);
                self.stop_if_outgrown(now, from.filter(|_| is_rival));
            }
            Work::ReadFault(error) => self.observer.on_read_fault(at, &error),
            Work::PersistElection(seq, election) => {
                let are_voters_logged = self.member.replica.raft().has_voters_in_log();
                self.background
                    .persist_election(seq, election, are_voters_logged);
            }
            Work::StoreHolders(version, own, holders) => {
                self.background.store_holders(version, own, holders)
            }
            Work::Read(id, plan) => self.background.read(id, plan),
            Work::ReadSnapshot(id, read) => self.background.read_snapshot(id, read),
            Work::Snapshot(task) => self.background.work_on_snapshot(task),
            Work::Repair(repair, others) => self.background.repair(RepairTask {
                repair,
                others,
                identity: self.raft_service.identity(),
            }),
            Work::Check(check) => self.background.check(check),
            Work::Forward(forward) => self.forward(now, forward),
        }
    }

    fn queue_log_command(&mut self, command: LogCommand) {
        match &command {
            LogCommand::Append(batch) => {
                let role = self.member.replica.raft().role();
                self.observer.on_append(role, batch);
                self.background.on_append(batch.bytes.len());
            }
            LogCommand::Truncate { end_offset, .. } => {
                self.observer.on_truncate();
                tracing::warn!(
                    %end_offset,
                    "truncating the log: it diverged from the leader's log"
                );
            }
            LogCommand::Trim { start } => {
                tracing::info!(log_start = %start.offset, "removing old segments of the log");
            }
            // A restored log skips its offset gap this way, which the replica has already logged.
            LogCommand::Replace { .. } if self.member.replica.raft().gap() != Gap::Settled => {}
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
    fn send_shared_responses(&mut self, answers: &mut [Answer]) -> Option<usize> {
        fn fetch(answer: &Answer) -> Option<&FetchResponse> {
            match (answer.lane, answer.response()?) {
                (Lane::Clients, ApiResponse::Fetch(fetch)) => Some(fetch),
                _ => None,
            }
        }
        let first = fetch(&answers[0])?;
        let response = answers[0].response()?;
        let is_small = response.record_bytes() < LARGE_FRAME_BYTES;
        let is_equal = |other: &&Answer| is_small && fetch(other) == Some(first);
        let count = 1 + answers[1..].iter().take_while(is_equal).count();
        let clients = self.clients.as_mut().filter(|_| count > 1)?;
        let origins = answers[..count].iter().map(|answer| answer.origin);
        clients.respond_to_all(origins, answers[0].origin.version, response);
        (0..count).for_each(|_| self.observer.on_answer(response));
        answers[..count]
            .iter_mut()
            .for_each(|answer| self.member.recycle(answer));
        Some(count)
    }

    /// Gives a response to the connection it belongs to.
    pub(super) fn send_response(&mut self, answer: &mut Answer) {
        if let Reply::Response(ApiResponse::DescribeQuorum(response)) = &mut answer.reply {
            self.explain_latency(response);
        }
        match &answer.reply {
            Reply::Response(response) => self.observer.on_answer(response),
            Reply::HangUp(_) if answer.origin.slot.is_answered() => {}
            Reply::HangUp(error) => self.observer.on_refusal(*error),
            Reply::Silence => {}
        }
        match answer.lane {
            Lane::Controllers => answer.show(&mut self.controllers),
            Lane::Clients => {
                let clients = self.clients.as_mut();
                answer.show(clients.expect("its request came from there"));
                self.member.recycle(answer);
            }
            Lane::Loop(index) => {
                if let Some(response) = answer.response() {
                    self.response_budget.charge(response);
                }
                self.lane_responses[index].push(Answer {
                    reply: mem::replace(&mut answer.reply, Reply::Silence),
                    ..*answer
                });
            }
        }
    }
}
