//! Lists every component that holds pending requests, and broadcasts events to all of them. A new
//! component needs one entry here.

use super::access_changes::AccessChanges;
use super::appends::ProducePipeline;
use super::broker::Broker;
use super::changes::Reconfigurations;
use super::confirmations::LeadershipConfirmations;
use super::context::{PendingRequests, Requester};
use super::forwards::RequestForwarder;
use super::groups::ConsumerGroups;
use super::idle_admins::IdleAdminConnections;
use super::key_reads::KeyReads;
use super::list_offsets::TimestampSearches;
use super::rack_redirects::RackRedirects;
use super::reads::ConsumerFetches;
use super::renewals::Renewals;
use crate::replica::Replica;
use crate::work::response::Answer;
use quorate_raft::Instant;

macro_rules! waiting {
    ($($(#[$doc:meta])* $name:ident: $part:ty,)*) => {
        #[derive(Default)]
        pub(super) struct Waiting {
            $($(#[$doc])* pub $name: $part,)*
        }

        impl PendingRequests for Waiting {
            fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
                $(self.$name.forget(is_gone);)*
            }

            fn deadline(&self) -> Option<Instant> {
                Instant::earliest([$(self.$name.deadline(),)*])
            }

            fn needs_polling(&self) -> bool {
                $(self.$name.needs_polling())||*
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
    /// Produce requests waiting for validation, a leader or a commit.
    appends: ProducePipeline,
    /// Fetch requests waiting for records, a disk read or a key filter.
    readers: ConsumerFetches,
    /// Consumers that name a rack, waiting to be sent to a replica there.
    redirects: RackRedirects,
    /// GetKey requests waiting for the key index, a commit or a disk read.
    key_reads: KeyReads,
    /// Voter and policy changes waiting to be accepted or committed.
    changes: Reconfigurations,
    /// User and ACL changes waiting to be committed.
    access: AccessChanges,
    /// Requests waiting for a majority to confirm this node's leadership.
    confirmations: LeadershipConfirmations,
    /// Renewals of keys waiting for a majority to confirm this node's leadership.
    renewals: Renewals,
    /// Consumer group requests waiting for other members or a commit.
    groups: ConsumerGroups,
    /// ListOffsets requests waiting for a timestamp search.
    searches: TimestampSearches,
    /// Forwarded requests waiting for the leader's response.
    forwards: RequestForwarder,
    /// Idle admin connections that must be closed if their controller goes away.
    admins: IdleAdminConnections,
}
