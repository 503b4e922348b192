//! Holds the finished responses to lagging replicas until `catch_up_pace.rs` lets them go.

use super::Replica;
use crate::work::Work;
use bytes::Bytes;
use quorate_raft::{
    FetchResponse, FetchSnapshotResponse, Instant, ReplicaKey, RequestToken, Response,
};

/// A response that is complete except for its records.
pub(super) enum CatchUpResponse {
    /// A Fetch response, and the replica whose session continues after it.
    Log(FetchResponse, Option<ReplicaKey>),
    Snapshot(FetchSnapshotResponse),
}

/// A response that waits for its send time. There is at most one for each pending request.
pub(super) struct PacedResponse {
    pub token: RequestToken,
    response: CatchUpResponse,
    records: Vec<Bytes>,
    /// The send time. A disk read completes without a clock, so the next iteration assigns it.
    send_at: Option<Instant>,
}

impl Replica {
    /// Sends a response with records from memory, now or when the pace allows.
    #[inline(never)]
    pub(super) fn send_paced(
        &mut self,
        now: Instant,
        token: RequestToken,
        response: CatchUpResponse,
        records: Vec<Bytes>,
    ) {
        let bytes = records.iter().map(Bytes::len).sum();
        let send_at = self.catch_up.pace.schedule_response(now, bytes);
        if send_at <= now {
            return self.send_catch_up_response(token, response, records);
        }
        self.hold_response(token, response, records, Some(send_at));
    }

    /// Sends a response with bytes from the disk. The read has already waited for the configured
    /// rate, so the response waits only if the pace is lower.
    pub(super) fn send_after_disk_read(
        &mut self,
        token: RequestToken,
        response: CatchUpResponse,
        bytes: Bytes,
    ) {
        self.catch_up.on_bytes_sent(bytes.len());
        if self.catch_up.pace.is_lowered() {
            return self.hold_response(token, response, vec![bytes], None);
        }
        self.catch_up.pace.on_unpaced_response();
        self.send_catch_up_response(token, response, vec![bytes]);
    }

    fn hold_response(
        &mut self,
        token: RequestToken,
        response: CatchUpResponse,
        records: Vec<Bytes>,
        send_at: Option<Instant>,
    ) {
        // Only a full iteration looks at the send times.
        self.request_full_iteration();
        self.paced_responses.push(PacedResponse {
            token,
            response,
            records,
            send_at,
        });
    }

    pub(super) fn paced_response_deadline(&self) -> Option<Instant> {
        let held = self.paced_responses.iter();
        held.map(|paced| paced.send_at.unwrap_or_default()).min()
    }

    pub(super) fn send_due_responses(&mut self, now: Instant) {
        let pace = &mut self.catch_up.pace;
        let due = Vec::from_iter(self.paced_responses.extract_if(.., |paced| {
            let bytes = || paced.records.iter().map(Bytes::len).sum();
            *(paced.send_at).get_or_insert_with(|| pace.schedule_response(now, bytes())) <= now
        }));
        for paced in due {
            self.send_catch_up_response(paced.token, paced.response, paced.records);
        }
    }

    fn send_catch_up_response(
        &mut self,
        token: RequestToken,
        response: CatchUpResponse,
        records: Vec<Bytes>,
    ) {
        match response {
            CatchUpResponse::Log(response, tell_end) => {
                self.respond_after_wait(token, response, tell_end, Ok(records));
            }
            CatchUpResponse::Snapshot(response) => {
                let response = Response::FetchSnapshot(response);
                self.emit_work(Work::Respond(token, response, records));
            }
        }
    }
}
