//! The operator's requests for other voters. The leader takes one only after its round of
//! confirmation, so the request is repeated, as the client service does it.

use crate::queue::{MS, Nanos};
use crate::voter_sets::{Pending, Wish};
use crate::world::{Event, World};
use quorate_raft::VoterChangeError;

const RETRY: Nanos = 20 * MS;
const RETRIES_MAX: u32 = 100;

impl World {
    /// Sends a request, unless another one is still pending.
    pub(crate) fn request_voters(&mut self, leader: usize, what: &'static str, wish: Wish) {
        let needs_calm = self.is_calm_for_voters();
        if self.voters.pending.is_none()
            && let Some(running) = &mut self.nodes[leader].running
        {
            running.member.replica.on_change_requested();
            self.voters.pending = Some(Pending {
                leader,
                what,
                wish,
                retries: 0,
                needs_calm,
            });
            self.retry_voters();
        }
    }

    pub(crate) fn retry_voters(&mut self) {
        let is_calm = self.is_calm_for_voters();
        let pending = self.voters.pending.take();
        let Some(mut pending) = pending.filter(|pending| is_calm || !pending.needs_calm) else {
            return;
        };
        let leader = pending.leader;
        let now = self.nodes[leader].clocks(self.now);
        let Some(running) = &mut self.nodes[leader].running else {
            return;
        };
        let replica = &mut running.member.replica;
        let written = match &pending.wish {
            Wish::Change(change) => replica.change_voters(now, change),
            Wish::Reassign(target) => replica.reassign_voters(now, target),
            Wish::Cancel => replica.cancel_reassignment(now),
        };
        // The leader also checks the address of a new voter first.
        let may_pass = matches!(
            written,
            Err(VoterChangeError::NotReady | VoterChangeError::NotCaughtUp)
        );
        if !may_pass || pending.retries == RETRIES_MAX {
            return self.on_voters_asked(leader, pending.what, written);
        }
        pending.retries += 1;
        self.voters.pending = Some(pending);
        self.wake(leader, self.now);
        self.queue.push(self.now + RETRY, Event::VotersAgain);
    }
}
