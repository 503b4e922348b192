//! The list of all requests that wait for their responses. A new kind needs one row here.

use super::access_changes::AccessChanges;
use super::appends::Appends;
use super::broker::Broker;
use super::changes::Changes;
use super::confirmations::Confirmations;
use super::context::{Requester, Waits};
use super::forwards::Forwards;
use super::groups::Groups;
use super::idle_admins::IdleAdmins;
use super::key_reads::KeyReads;
use super::list_offsets::Searches;
use super::reads::Readers;
use crate::replica::Replica;
use crate::work::response::Answer;
use quorate_raft::Instant;

macro_rules! waiting {
    ($($(#[$doc:meta])* $name:ident: $part:ty,)*) => {
        #[derive(Default)]
        pub(super) struct Waiting {
            $($(#[$doc])* pub $name: $part,)*
        }

        impl Waits for Waiting {
            fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
                $(self.$name.forget(is_gone);)*
            }

            fn deadline(&self) -> Option<Instant> {
                Instant::earliest([$(self.$name.deadline(),)*])
            }

            fn needs_each_turn(&self) -> bool {
                $(self.$name.needs_each_turn())||*
            }

            fn on_leadership_lost(
                &mut self,
                broker: &Broker,
                replica: &Replica,
                responses: &mut Vec<Answer>,
            ) {
                $(self.$name.on_leadership_lost(broker, replica, responses);)*
            }
        }
    };
}

waiting! {
    /// Produce waits for its check, for a leader, or for its commit.
    appends: Appends,
    /// Fetch waits for records, for the disk or for its filter.
    readers: Readers,
    /// GetKey waits for the index, for a commit or for the disk.
    key_reads: KeyReads,
    /// A change of the voters or of the policy waits for the core and for its commit.
    changes: Changes,
    /// A change of users or rules waits for its commit.
    access: AccessChanges,
    /// A read that must be current waits for a majority.
    confirmations: Confirmations,
    /// A request of a consumer group waits for other members or for a commit.
    groups: Groups,
    /// ListOffsets waits for a search by time.
    searches: Searches,
    /// A request that was passed on waits for the leader.
    forwards: Forwards,
    /// An idle admin client may wait for a controller that is gone.
    admins: IdleAdmins,
}
