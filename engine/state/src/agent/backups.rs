//! Serves FetchState on the leader, which streams the newest snapshot and the following log to a
//! backup.

use super::context::{Context, HOLD_MS, NO_MAJORITY, NOT_LEADER, Outbox, Requester};
use bytes::Bytes;
use quorate_format::without_access;
use quorate_raft::{ErrorCode, Instant, Offset, Round};
use quorate_replica::replica::{CommittedRead, ReadId};
use quorate_wire::ApiKey::FetchState;
use quorate_wire::fetch_state::{FetchStateRequest, FetchStateResponse};
use std::collections::VecDeque;

const READ_BYTES: usize = 1024 * 1024;
/// Maximum number of concurrent FetchState requests. Each backup sends one at a time.
const OPEN_MAX: usize = 4;
/// How long the log is retained for a backup after each of its requests.
const LOG_RETENTION_MS: u64 = 10_000;

#[derive(Default)]
pub(super) struct Backups {
    beginning: VecDeque<(Requester, Round, Instant)>,
    /// Disk reads in flight. The flag is `true` for a log read and `false` for a snapshot read.
    reading: Vec<(ReadId, Requester, bool)>,
    /// The number of responses served from memory in this iteration, which the memory budget does
    /// not reflect yet.
    served: usize,
    holds: RetentionHolds,
}

/// The log offsets that running backups still need, each with the time at which its retention
/// expires. Entries ascend in both offset and time.
#[derive(Default)]
struct RetentionHolds(VecDeque<(Offset, Instant)>);

impl RetentionHolds {
    fn lowest(&self, now: Instant) -> Option<Offset> {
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
    pub(super) fn needed_from(&self, now: Instant) -> Offset {
        self.holds.lowest(now).unwrap_or(Offset(i64::MAX))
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
        let Some(committed) = cx.committed_as_leader() else {
            return cx.out.redirect(to, FetchState, NOT_LEADER);
        };
        let read = match u64::try_from(request.position) {
            _ if !has_room
                || self.beginning.len() + self.reading.len() + self.served >= OPEN_MAX =>
            {
                CommittedRead::Busy
            }
            _ if from < Offset(0) => {
                let round = cx.replica.begin_round(now).expect("this node leads");
                return self
                    .beginning
                    .push_back((to, round, now.instant.plus_ms(HOLD_MS)));
            }
            Ok(_) if request.epoch != cx.raft().epoch() => CommittedRead::OutOfRange,
            Ok(position) => cx.replica.lend_snapshot(now, from, position, READ_BYTES),
            Err(_) => cx.replica.lend_log(from, READ_BYTES, committed),
        };
        match read {
            CommittedRead::Records(batches) => {
                self.served += 1;
                respond(cx.out, to, without_access(batches.concat().into()));
            }
            CommittedRead::Pending(id) => self.reading.push((id, to, request.position < 0)),
            CommittedRead::OutOfRange => {
                let text = "the leader has changed, or has removed data that the backup still \
                            needs. Start the backup again";
                return cx
                    .out
                    .refuse(to, FetchState, ErrorCode::OFFSET_OUT_OF_RANGE, text);
            }
            _ => {
                return cx.out.refuse(
                    to,
                    FetchState,
                    ErrorCode::OFFSET_NOT_AVAILABLE,
                    "the leader is busy",
                );
            }
        }
        self.holds.add(now.instant, from);
    }

    pub(super) fn on_read(&mut self, out: &mut Outbox, id: ReadId, read: Result<Bytes, ErrorCode>) {
        let Some((_, to, is_log)) = self.reading.extract_if(.., |(own, ..)| *own == id).next()
        else {
            return;
        };
        match read {
            Ok(bytes) if is_log => respond(out, to, without_access(bytes)),
            Ok(bytes) => respond(out, to, bytes),
            Err(error) => out.refuse(to, FetchState, error, "the leader cannot read its disk"),
        }
    }

    /// Answers the first request of each waiting backup, once a majority has confirmed that this
    /// node is still the leader. If the confirmation times out, the client is told to retry.
    pub(super) fn begin(&mut self, cx: &mut Context) {
        self.served = 0;
        while let Some(&(to, round, deadline)) = self.beginning.front() {
            match cx.raft().is_confirmed(round).then(|| plan(cx)).flatten() {
                Some(plan) => {
                    self.holds.add(cx.now.instant, plan.snapshot_end);
                    cx.out.respond(to, plan);
                }
                None if deadline > cx.now.instant => return,
                None => cx.out.redirect(to, FetchState, NO_MAJORITY),
            }
            self.beginning.pop_front();
        }
    }

    /// Checks the limit on concurrent requests and the order of the retained offsets.
    pub(super) fn check_invariants(&self) {
        assert!(self.beginning.len() + self.reading.len() + self.served <= OPEN_MAX);
        assert!(self.holds.0.iter().is_sorted_by(|a, b| a.0 < b.0));
    }
}

fn respond(out: &mut Outbox, to: Requester, bytes: Bytes) {
    out.respond(
        to,
        FetchStateResponse {
            bytes: Some(bytes),
            ..Default::default()
        },
    );
}

fn plan(cx: &Context) -> Option<FetchStateResponse> {
    let mut plan = FetchStateResponse {
        bytes: Some(cx.replica.derived_state()?.for_backup().into()),
        epoch: cx.raft().epoch(),
        committed: cx.committed_as_leader()?,
        ..Default::default()
    };
    if let Some(info) = cx.replica.snapshot() {
        (plan.snapshot_end, plan.snapshot_bytes) =
            (info.id.offset, info.record_bytes().cast_signed());
        plan.readable_from = info.readable_from.unwrap_or_default();
        info.state
            .inspect(|saved| (plan.state_end, plan.state_version) = (saved.end, saved.version));
    }
    plan.total_bytes =
        plan.snapshot_bytes + cx.replica.bytes_after(plan.snapshot_end).cast_signed();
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
            let lowest = holds.lowest(at(ms + 2_999));
            assert!(lowest.is_some_and(|lowest| lowest <= next), "{step}");
        }
        assert_eq!(holds.lowest(at(57_001 + LOG_RETENTION_MS)), None);
    }
}
