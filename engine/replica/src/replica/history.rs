//! Driver entry points for the history checks, which keep the logs of different quorums apart.

use super::Replica;
use crate::now::Now;
use quorate_raft::{HistoryWrite, Introduction, Request, RequestToken, SenderMetadata};

impl Replica {
    /// Handles a peer's request. `sender` identifies the peer process and `stamp` its log history,
    /// if it supplied them.
    pub fn on_stamped_request(
        &mut self,
        now: Now,
        token: RequestToken,
        sender: Option<&Introduction>,
        stamp: Option<SenderMetadata>,
        request: &Request,
    ) {
        self.is_replication_only &= matches!(request, Request::Fetch(_));
        if !self.disk_reads.is_idle() {
            self.prefer_request_if_from_voter(token, request);
        }
        let outputs = &mut self.raft_outputs;
        self.raft
            .on_peer_request(now.instant, token, sender, stamp, request, outputs);
        if matches!(request, Request::Fetch(fetch) if fetch.cleanup.is_some()) {
            self.adopt_reported_retention();
        }
        self.process_raft_outputs(now);
    }

    /// Tells the Raft core to defer to an existing cluster whose voters list this node as a member.
    pub fn defer_to_existing_cluster(&mut self, now: Now) {
        self.raft
            .step_down_for_existing_quorum(now.instant, 0, &mut self.raft_outputs);
        self.process_raft_outputs(now);
    }

    /// Returns the pending write of the history file, if any. Call this after each iteration, and
    /// report the result to
    /// [`Member::on_history_file_written`](crate::member::Member::on_history_file_written).
    pub fn next_history_file_write(&mut self, now: Now) -> Option<HistoryWrite> {
        self.raft.next_history_write(now.instant)
    }

    pub(crate) fn on_history_file_written(&mut self, now: Now, has_succeeded: bool) {
        self.raft.on_history_written(now.instant, has_succeeded);
    }
}
