//! Functions that are kept for API compatibility with release 0.2.0.

use crate::{
    Config, Instant, Introduction, LogState, NodeId, Outputs, Raft, Request, RequestId,
    RequestToken, Response, StoredState, VotersRecord,
};
use alloc::vec::Vec;
use quorate_types::{BatchMeta, ElectionState};

#[doc(hidden)]
impl Raft {
    pub fn new(
        config: Config,
        election: ElectionState,
        log: LogState,
        now: Instant,
        out: &mut Outputs,
    ) -> Self {
        Self::with_voters(config, election, log, Vec::new(), now, out)
    }

    pub fn with_voters(
        config: Config,
        election: ElectionState,
        log: LogState,
        voters: Vec<VotersRecord>,
        now: Instant,
        out: &mut Outputs,
    ) -> Self {
        let stored = StoredState {
            voters,
            ..StoredState::plain(election, log)
        };
        Self::open(config, stored, |_| false, now, out)
    }

    pub fn on_request(
        &mut self,
        now: Instant,
        token: RequestToken,
        request: &Request,
        out: &mut Outputs,
    ) {
        self.dispatch_request(now, token, request, None, None, out);
    }

    pub fn on_request_from(
        &mut self,
        now: Instant,
        token: RequestToken,
        sender: Option<&Introduction>,
        request: &Request,
        out: &mut Outputs,
    ) {
        self.admit_request(now, token, sender, request, None, out);
    }

    pub fn on_response(
        &mut self,
        now: Instant,
        from: NodeId,
        id: RequestId,
        response: &Response,
        batches: &[BatchMeta],
        out: &mut Outputs,
    ) {
        self.on_response_with_voters(now, from, id, response, batches, Vec::new(), out);
    }

    pub fn on_response_with_voters(
        &mut self,
        now: Instant,
        from: NodeId,
        id: RequestId,
        response: &Response,
        batches: &[BatchMeta],
        voters: Vec<VotersRecord>,
        out: &mut Outputs,
    ) {
        self.take_response(now, (from, id), response, batches, &voters, None, out);
    }
}
