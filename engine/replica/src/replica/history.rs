//! The calls by which a driver passes stamps to the core, and stores the history for it.

use super::Replica;
use crate::now::Now;
use quorate_raft::{HistoryWrite, Introduction, Request, RequestToken, Stamp};

#[doc(hidden)]
impl Replica {
    /// A peer's request came in with `stamp`, from a process that may have introduced itself.
    pub fn on_stamped_request(
        &mut self,
        now: Now,
        token: RequestToken,
        sender: Option<&Introduction>,
        stamp: Option<Stamp>,
        request: &Request,
    ) {
        self.is_routine &= matches!(request, Request::Fetch(_));
        let outputs = &mut self.outputs;
        self.raft
            .on_stamped_request(now.instant, token, sender, stamp, request, outputs);
        self.carry_out(now);
    }

    /// Voters of another cluster count this node among them.
    pub fn yield_to_older_quorum(&mut self, now: Now) {
        self.raft
            .yield_to_quorum_of(now.instant, 0, &mut self.outputs);
        self.carry_out(now);
    }

    /// The write of the history that is due. Ask after each turn, and report its end to
    /// [`Member::on_history_written`](crate::member::Member::on_history_written).
    pub fn next_history_write(&mut self, now: Now) -> Option<HistoryWrite> {
        self.raft.next_history_write(now.instant)
    }

    pub(crate) fn on_history_written(&mut self, now: Now, has_succeeded: bool) {
        self.raft.on_history_written(now.instant, has_succeeded);
    }
}
