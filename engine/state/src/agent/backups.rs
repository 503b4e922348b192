//! Serves FetchState on the leader, which streams the newest snapshot and the following log to a
//! backup.

mod chunk_sizes;

use super::context::{
    Context, MAJORITY_WAIT_TIMEOUT_MS, NO_MAJORITY_MESSAGE, NOT_LEADER_MESSAGE, Outbox, Requester,
};
use bytes::Bytes;
use chunk_sizes::ChunkSizes;
use quorate_format::redact_access_batches;
use quorate_net::connection_set::ConnectionId;
use quorate_raft::{ConfirmationRound, ErrorCode, Instant, Offset};
use quorate_replica::client_service::Lane;
use quorate_replica::replica::{CommittedRead, ReadId};
use quorate_wire::ApiKey::FetchState;
use quorate_wire::fetch_state::{FetchStateRequest, FetchStateResponse};
use std::collections::VecDeque;

/// Maximum number of concurrent FetchState requests. Each backup sends one at a time.
const CONCURRENT_REQUESTS_MAX: usize = 4;
/// How long the log is retained for a backup after each of its requests.
const LOG_RETENTION_MS: u64 = 10_000;

#[derive(Default)]
pub(super) struct Backups {
    awaiting_leadership_check: VecDeque<(Requester, ConfirmationRound, Instant)>,
    /// Disk reads in flight. The flag is `true` for a log read and `false` for a snapshot read.
    disk_reads_in_flight: Vec<(ReadId, Requester, bool)>,
    /// The number of responses served from memory in this iteration, which the memory budget does
    /// not reflect yet.
    responses_this_iteration: usize,
    retention_holds: RetentionHolds,
    chunk_sizes: ChunkSizes<(Lane, ConnectionId)>,
}

/// The log offsets that running backups still need, each with the time at which its retention
/// expires. Entries ascend in both offset and time.
#[derive(Default)]
struct RetentionHolds(VecDeque<(Offset, Instant)>);

impl RetentionHolds {
    fn lowest_held_offset(&self, now: Instant) -> Option<Offset> {
        let first = self.0.partition_point(|(_, until)| *until <= now);
        self.0.get(first).map(|(from, _)| *from)
    }

    fn add(&mut self, now: Instant, from: Offset) {
        while self.0.pop_front_if(|(_, until)| *until <= now).is_some() {}
        while self.0.pop_back_if(|(other, _)| *other >= from).is_some() {}
        self.0.push_back((from, now.plus_ms(LOG_RETENTION_MS)));
    }
}

impl Backups {
    /// Returns the lowest offset that a backup still needs, or `i64::MAX` if there is none.
    pub(super) fn lowest_needed_offset(&self, now: Instant) -> Offset {
        self.retention_holds
            .lowest_held_offset(now)
            .unwrap_or(Offset(i64::MAX))
    }

    /// Handles a FetchState request. `has_room` says whether response memory is available.
    pub(super) fn handle_fetch_state(
        &mut self,
        cx: &mut Context,
        to: Requester,
        request: &FetchStateRequest,
        has_room: bool,
    ) {
        let now = cx.now;
        let from = request.offset;
        let Some(committed) = cx.high_watermark_if_leader() else {
            return cx
                .outbox
                .respond_not_leader(to, FetchState, NOT_LEADER_MESSAGE);
        };
        let mut chunk_bytes = || {
            self.chunk_sizes
                .next_chunk_bytes((to.0, to.1.connection), now.instant)
        };
        let read = match u64::try_from(request.position) {
            _ if !has_room
                || self.awaiting_leadership_check.len()
                    + self.disk_reads_in_flight.len()
                    + self.responses_this_iteration
                    >= CONCURRENT_REQUESTS_MAX =>
            {
                CommittedRead::Busy
            }
            _ if from < Offset(0) => {
                let round = cx
                    .replica
                    .begin_confirmation_round(now)
                    .expect("this node leads");
                return self.awaiting_leadership_check.push_back((
                    to,
                    round,
                    now.instant.plus_ms(MAJORITY_WAIT_TIMEOUT_MS),
                ));
            }
            Ok(_) if request.epoch != cx.raft().epoch() => CommittedRead::OutOfRange,
            Ok(position) => cx
                .replica
                .read_snapshot_bytes(now, from, position, chunk_bytes()),
            Err(_) => cx
                .replica
                .read_log_for_state_machine(from, chunk_bytes(), committed),
        };
        match read {
            CommittedRead::Records(batches) => {
                self.responses_this_iteration += 1;
                respond_with_chunk(
                    cx.outbox,
                    to,
                    redact_access_batches(batches.concat().into()),
                );
            }
            CommittedRead::Pending(id) => {
                self.disk_reads_in_flight
                    .push((id, to, request.position < 0))
            }
            CommittedRead::OutOfRange => {
                let text = "the leader has changed, or has removed data that the backup still \
                            needs. Start the backup again";
                return cx.outbox.respond_with_error(
                    to,
                    FetchState,
                    ErrorCode::OFFSET_OUT_OF_RANGE,
                    text,
                );
            }
            _ => {
                return cx.outbox.respond_with_error(
                    to,
                    FetchState,
                    ErrorCode::OFFSET_NOT_AVAILABLE,
                    "the leader is busy",
                );
            }
        }
        self.retention_holds.add(now.instant, from);
    }

    pub(super) fn on_disk_read(
        &mut self,
        out: &mut Outbox,
        id: ReadId,
        read: Result<Bytes, ErrorCode>,
    ) {
        let Some((_, to, is_log)) = self
            .disk_reads_in_flight
            .extract_if(.., |(own, ..)| *own == id)
            .next()
        else {
            return;
        };
        match read {
            Ok(bytes) if is_log => respond_with_chunk(out, to, redact_access_batches(bytes)),
            Ok(bytes) => respond_with_chunk(out, to, bytes),
            Err(error) => {
                out.respond_with_error(to, FetchState, error, "the leader cannot read its disk")
            }
        }
    }

    /// Answers the first request of each waiting backup, once a majority has confirmed that this
    /// node is still the leader. If the confirmation times out, the client is told to retry.
    pub(super) fn start_confirmed_backups(&mut self, cx: &mut Context) {
        self.responses_this_iteration = 0;
        while let Some(&(to, round, deadline)) = self.awaiting_leadership_check.front() {
            match cx
                .raft()
                .is_leadership_confirmed(round)
                .then(|| backup_start_response(cx))
                .flatten()
            {
                Some(plan) => {
                    self.retention_holds.add(cx.now.instant, plan.snapshot_end);
                    cx.outbox.respond(to, plan);
                }
                None if deadline > cx.now.instant => return,
                None => cx
                    .outbox
                    .respond_not_leader(to, FetchState, NO_MAJORITY_MESSAGE),
            }
            self.awaiting_leadership_check.pop_front();
        }
    }

    /// Checks the limit on concurrent requests and the order of the retained offsets.
    pub(super) fn check_invariants(&self) {
        assert!(
            self.awaiting_leadership_check.len()
                + self.disk_reads_in_flight.len()
                + self.responses_this_iteration
                <= CONCURRENT_REQUESTS_MAX
        );
        assert!(self.retention_holds.0.iter().is_sorted_by(|a, b| a.0 < b.0));
    }
}

fn respond_with_chunk(out: &mut Outbox, to: Requester, bytes: Bytes) {
    out.respond(
        to,
        FetchStateResponse {
            bytes: Some(bytes),
            ..Default::default()
        },
    );
}

fn backup_start_response(cx: &Context) -> Option<FetchStateResponse> {
    let mut plan = FetchStateResponse {
        bytes: Some(cx.replica.derived_state()?.encode_for_backup().into()),
        epoch: cx.raft().epoch(),
        committed: cx.high_watermark_if_leader()?,
        ..Default::default()
    };
    if let Some(info) = cx.replica.snapshot() {
        (plan.snapshot_end, plan.snapshot_bytes) =
            (info.id.offset, info.record_bytes().cast_signed());
        plan.readable_from = info.readable_from.unwrap_or_default();
        info.state.inspect(|saved| {
            (plan.state_end, plan.state_version) = (saved.applied_end_offset, saved.version)
        });
    }
    plan.total_bytes = plan.snapshot_bytes
        + cx.replica
            .log_bytes_from_offset(plan.snapshot_end)
            .cast_signed();
    Some(plan)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn running_backup_keeps_its_log_range_retained_throughout() {
        let mut holds = RetentionHolds::default();
        let at = |ms| Instant(0).plus_ms(ms);
        for step in 0..20_u64 {
            let ms = step * 3_000;
            let next = Offset(step.cast_signed() * 100);
            holds.add(at(ms), next);
            // A second, faster backup is further ahead.
            holds.add(at(ms + 1), Offset(next.0 + 5_000));
            let lowest = holds.lowest_held_offset(at(ms + 2_999));
            assert!(lowest.is_some_and(|lowest| lowest <= next), "{step}");
        }
        assert_eq!(
            holds.lowest_held_offset(at(57_001 + LOG_RETENTION_MS)),
            None
        );
    }
}
