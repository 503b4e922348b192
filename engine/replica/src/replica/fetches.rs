//! Responses to the Fetches of other replicas, with records from memory or from the disk.

use super::catch_up::DiskRead;
use super::paced_responses::CatchUpResponse;
use super::{PendingRead, Replica, batches_end_offset};
use crate::work::Work;
use bytes::Bytes;
use quorate_raft::{
    ErrorCode, FetchResponse, Instant, Offset, ReplicaKey, RequestToken, Response, Role,
};

impl Replica {
    /// See [`Raft::set_withholding_records`](quorate_raft::Raft::set_withholding_records).
    pub fn set_withholding_records(&mut self, should_withhold: bool) {
        self.raft.set_withholding_records(should_withhold);
    }

    /// See [`Raft::set_has_readers`](quorate_raft::Raft::set_has_readers).
    pub fn set_has_readers(&mut self, has_readers: bool) {
        self.raft.set_has_readers(has_readers);
    }

    /// Sends a Fetch response with records from memory, or starts a disk read for them.
    pub(super) fn respond_fetch(
        &mut self,
        now: Instant,
        token: RequestToken,
        mut response: FetchResponse,
        (max_bytes, end): (i32, Offset),
        tell_end: Option<ReplicaKey>,
    ) {
        response.cleanup = self.cleanup_progress();
        let mut records = Vec::new();
        if let Some(from) = response.records_from {
            let bytes_max = usize::try_from(max_bytes).unwrap_or(0);
            let is_lagging = self.catch_up.pace.is_lagging(from);
            let lent_bytes_max = if is_lagging {
                self.catch_up.pace.response_bytes_max(now, bytes_max)
            } else {
                bytes_max
            };
            match self.log_tail.lend(from, lent_bytes_max, end) {
                Some(parts) if is_lagging => {
                    let response = CatchUpResponse::Log(response, tell_end);
                    return self.send_paced(now, token, response, parts);
                }
                Some(parts) => records = parts,
                // An error makes the replica ask again after its backoff.
                None if !self.may_read_segment_files()
                    || !self.disk_reads.has_free_replica_slot(token) =>
                {
                    response.error = ErrorCode::UNKNOWN_SERVER_ERROR;
                }
                None => {
                    let bytes_max = self.catch_up.allowed_read_bytes(now, bytes_max);
                    if let Some(plan) = self.segment_index.plan(from, bytes_max, end) {
                        let id = self.register_pending_read(PendingRead::Replica {
                            token,
                            response,
                            tell_end,
                        });
                        self.start_throttled_read(now, token, id, DiskRead::Log(plan));
                        return;
                    }
                }
            }
            self.report_response_end_offset(token, &mut response, tell_end, &records);
        }
        self.emit_work(Work::Respond(token, Response::Fetch(response), records));
    }

    pub(super) fn respond_from_disk(
        &mut self,
        token: RequestToken,
        response: FetchResponse,
        tell_end: Option<ReplicaKey>,
        records: Result<Bytes, ErrorCode>,
    ) {
        match records {
            Ok(bytes) => {
                self.send_after_disk_read(token, CatchUpResponse::Log(response, tell_end), bytes);
            }
            Err(error) => self.respond_after_wait(token, response, tell_end, Err(error)),
        }
    }

    /// Sends a Fetch response that has waited for the disk or for the pace of catch-up. If this
    /// replica has lost its leadership meanwhile, the response carries an error instead of records.
    pub(super) fn respond_after_wait(
        &mut self,
        token: RequestToken,
        mut response: FetchResponse,
        tell_end: Option<ReplicaKey>,
        records: Result<Vec<Bytes>, ErrorCode>,
    ) {
        let leads = self.raft.role() == Role::Leader && self.raft.epoch() == response.leader.epoch;
        let mut parts = Vec::new();
        match records {
            Ok(records) if leads => parts = records,
            Ok(_) => {
                response.error = ErrorCode::NOT_LEADER_OR_FOLLOWER;
                response.leader = self.raft.leader_info();
            }
            Err(error) => response.error = error,
        }
        self.report_response_end_offset(token, &mut response, tell_end, &parts);
        let response = Response::Fetch(response);
        self.emit_work(Work::Respond(token, response, parts));
    }

    /// Tells the follower and the Raft core where a response's records end, so that a fetch session
    /// continues from there.
    pub(super) fn report_response_end_offset(
        &mut self,
        token: RequestToken,
        response: &mut FetchResponse,
        replica: Option<ReplicaKey>,
        records: &[Bytes],
    ) {
        let Some(replica) = replica else {
            return;
        };
        if let Some(end) = records.last().and_then(|last| batches_end_offset(last)) {
            response.next_offset = Some(end);
        }
        if let Some(end) = response.next_offset {
            self.raft.on_records_sent(replica, token, end);
        }
    }
}
