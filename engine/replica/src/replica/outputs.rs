//! Converts the Raft core's outputs into work for the driver, attaching record data where needed.

use super::Replica;
use crate::now::Now;
use crate::work::{Emitted, Work};
use quorate_format::{
    CleanupPolicy, LeaderChange, leader_change_batch, leader_change_batch_keeping_groups,
};
use quorate_raft::{Epoch, NodeId, Offset, Output};
use quorate_storage::LogCommand;

impl Replica {
    /// Converts the Raft core's pending outputs into work for the driver, in order.
    #[inline]
    pub(super) fn process_raft_outputs(&mut self, now: Now) {
        if !self.raft_outputs.is_empty() {
            self.process_outputs_with_policy(now, None);
        }
    }

    /// Converts the Raft core's pending outputs into work, writing `policy` into any new voter set
    /// record.
    pub(super) fn process_outputs_with_policy(&mut self, now: Now, policy: Option<CleanupPolicy>) {
        let mut outputs = std::mem::take(&mut self.raft_outputs);
        for output in outputs.drain(..) {
            match output {
                Output::Send { to, id, request } => self.send_peer_request(now, to, id, request),
                Output::RespondFetch {
                    token,
                    response,
                    max_bytes,
                    records_end,
                    tell_end,
                } => {
                    let bounds = (max_bytes, records_end);
                    self.respond_fetch(now.instant, token, response, bounds, tell_end);
                }
                Output::AppendFetched { count } => self.append_fetched(now, count),
                Output::Commit { high_watermark } => {
                    self.catch_up.pace.on_commit(now.instant, high_watermark);
                    self.derived.replay.on_commit(high_watermark);
                    self.emit_work(Work::Committed(high_watermark));
                }
                rare => self.process_cold_path_output(now, rare, policy),
            }
        }
        self.raft_outputs = outputs;
    }

    #[inline(never)]
    fn process_cold_path_output(
        &mut self,
        now: Now,
        output: Output,
        policy: Option<CleanupPolicy>,
    ) {
        self.is_replication_only = false;
        match output {
            Output::Send { .. }
            | Output::RespondFetch { .. }
            | Output::AppendFetched { .. }
            | Output::Commit { .. } => unreachable!("each commit has these"),
            Output::Respond { token, response } => {
                self.emit_work(Work::Respond(token, response, Vec::new()));
            }
            Output::AppendLeaderChange {
                base_offset,
                epoch,
                voters,
                granting,
            } => {
                self.append_leader_change(now, base_offset, epoch, voters, granting);
            }
            Output::AppendVoters {
                base_offset,
                epoch,
                record,
            } => self.append_voters_record(now, base_offset, epoch, &record, policy),
            Output::Truncate {
                end_offset,
                generation,
            } => {
                self.log_tail.truncate(end_offset);
                self.forget_damage_from(now, end_offset);
                self.derived
                    .on_truncate(self.raft.log_start_offset(), end_offset);
                self.emit_work(Work::Log(LogCommand::Truncate {
                    end_offset,
                    generation,
                }));
            }
            Output::RespondSnapshot {
                token,
                response,
                max_bytes,
            } => self.respond_to_fetch_snapshot(now, token, response, max_bytes),
            Output::StoreSnapshot { id, position, size } => {
                self.store_snapshot_chunk(id, position, size);
            }
            Output::ReplaceLog {
                id,
                generation,
                names_voters,
            } => {
                self.forget_damage_from(now, Offset(0));
                self.replace_log_with_snapshot(now, id, generation, names_voters);
            }
            Output::PersistElection { seq, election } => {
                self.persist_election(seq, election);
            }
            Output::Become {
                role,
                epoch,
                leader_id,
                reason,
            } => {
                self.catch_up.pace.on_role_change();
                self.emit_work(Work::Became(role, epoch, leader_id, reason));
            }
            Output::Conflict { what, from } => self.emit_work(Work::Conflict(what, from)),
            Output::ShutdownComplete => self.emitted.push_back(Emitted::ShutdownComplete),
        }
    }

    fn append_leader_change(
        &mut self,
        now: Now,
        base_offset: Offset,
        epoch: Epoch,
        voters: Vec<NodeId>,
        granting: Vec<NodeId>,
    ) {
        let change = LeaderChange {
            leader_id: self.raft.leader_id().expect("a leader knows itself"),
            voters,
            granting_voters: granting,
        };
        let has_no_members = self
            .derived_state()
            .is_some_and(|known| known.group_members.encoded_bytes() == 0);
        let build = if has_no_members {
            leader_change_batch
        } else {
            leader_change_batch_keeping_groups
        };
        let bytes = build(base_offset, epoch, now.wall_ms, &change).into();
        self.consumer_group_records_end = Offset(base_offset.0 + 1);
        self.append(now, bytes);
    }
}
