//! Lets voters into a controller listener that has reached its connection limit.
//!
//! A new connection does not show who has opened it, so a full listener must not refuse it. It goes
//! into a *reserve* above the limit, and stays there while its requests identify it (`callers.rs`).
//! Voters and tools are served in the reserve. An observer is disconnected at its first Fetch,
//! unless a regular slot has become free.
//!
//! If the reserve is full too, the new connection displaces another one in the reserve. Connections
//! within the limit are never displaced, so admitted observers are not disturbed. The connections
//! in the reserve are grouped by how far they have got, and by whether they come from a voter's
//! address. The oldest connection of the largest group is closed, so a flood of one kind displaces
//! only its own kind.
//!
//! Voters lose a connection only if they hold more than three quarters of the reserve. That takes
//! connections which are left over from crashed hosts, and those go first because they are idle.

use super::callers::Caller;
use super::open::{ConnectionLimitStatus, OpenConnection};
use super::{ConnectionSet, SetLimits, warnings};
use quorate_raft::Instant;
use rustix::net::{RecvFlags, recv};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The size of the smallest reserve. Three quarters of it fit four connections each of nine voters.
pub(super) const RESERVE_CONNECTIONS_MIN: usize = 48;

/// The reserve grows by one connection for this many regular ones, because more observers make more
/// handshakes at the same time.
pub(super) const CONNECTIONS_PER_RESERVED: usize = 8;

/// The idle time after which a connection must give its slot to an observer that was refused.
const CONTENDED_IDLE_TIMEOUT_MS: u64 = 10_000;

/// The number of groups into which [`Reserved::group`] sorts connections.
const GROUP_COUNT: usize = 8;

/// The connections above the limit of a controller listener.
#[derive(Default)]
pub(super) struct Reserve {
    /// The connections that are not closing, oldest first.
    entries: Vec<Reserved>,
    /// Whether an observer was refused since the last scan for idle connections.
    has_refused_observer: bool,
}

struct Reserved {
    index: u32,
    is_from_voter_address: bool,
}

impl Reserve {
    pub(super) fn remove(&mut self, index: u32) {
        self.entries.retain(|entry| entry.index != index);
    }

    /// Returns whether a connection may stay once its caller is identified. An observer in the
    /// reserve may stay only if it can move to a regular slot, and is moved there.
    pub(super) fn try_admit_caller(
        &mut self,
        index: u32,
        open: &mut OpenConnection,
        limits: &SetLimits,
    ) -> bool {
        if open.limit_status == ConnectionLimitStatus::Reserved
            && matches!(open.caller, Caller::Observer(_))
        {
            if !limits.connections.try_add_connection() {
                return false;
            }
            open.limit_status = ConnectionLimitStatus::WithinLimit;
            self.remove(index);
        }
        true
    }
}

impl Reserved {
    /// Returns the group in which the connection competes for the reserve, or `None` for a voter.
    fn group(&self, open: &OpenConnection) -> Option<usize> {
        let stage = match open.caller {
            Caller::Voter(_) => return None,
            Caller::Unidentified if open.last_received_at == open.accepted_at => 0,
            Caller::Unidentified => 1,
            Caller::ClaimedVoter => 2,
            Caller::Tool | Caller::Observer(_) | Caller::Client => 3,
        };
        Some(2 * stage + usize::from(self.is_from_voter_address))
    }
}

impl ConnectionSet {
    /// Adds a new connection to the reserve, and closes another one if the reserve is full.
    pub(super) fn add_to_reserve(&mut self, index: u32) {
        let limit = self.limits.connections.max();
        let capacity = RESERVE_CONNECTIONS_MIN + limit / CONNECTIONS_PER_RESERVED;
        if self.reserve.entries.len() >= capacity
            && let Some(displaced) = self.connection_to_displace()
        {
            self.reject_over_limit(displaced, None);
            // A burst of connections must not hold its descriptors until the end of the iteration.
            self.free_closed_connection(displaced);
        }
        let entry = &mut self.connections[index as usize];
        let open = entry.connection.as_mut().expect("it was just accepted");
        // A burst can displace a connection before its first receive. Without TLS, the bytes that
        // have already arrived show whether it comes from a voter.
        let mut start = [0; 64];
        let flags = RecvFlags::PEEK | RecvFlags::DONTWAIT;
        let length = recv(&open.socket, &mut start, flags).map_or(0, |(length, _)| length);
        if self.known_voters.is_named_in_frame(&start[..length]) {
            open.caller = Caller::ClaimedVoter;
        }
        let address = warnings::peer_ip(&open.socket);
        self.reserve.entries.push(Reserved {
            index,
            is_from_voter_address: self.known_voters.has_address(address),
        });
    }

    fn reserved_connections(&self) -> impl Iterator<Item = (&Reserved, &OpenConnection)> {
        let entries = self.reserve.entries.iter();
        entries.filter_map(|entry| Some((entry, self.connection_by_index(entry.index)?)))
    }

    fn connection_to_displace(&self) -> Option<u32> {
        // The size of each group, and its oldest connection.
        let mut groups = [(0, None); GROUP_COUNT];
        for (entry, open) in self.reserved_connections() {
            if let Some(group) = entry.group(open) {
                let (size, oldest) = &mut groups[group];
                *size += 1;
                oldest.get_or_insert(entry.index);
            }
        }
        let others: usize = groups.iter().map(|(size, _)| size).sum();
        if others < self.reserve.entries.len() / 4 {
            return self.least_needed_voter_connection();
        }
        let largest = groups.into_iter().min_by_key(|(size, _)| Reverse(*size));
        largest.and_then(|(_, oldest)| oldest)
    }

    /// Returns the longest idle connection of the voter that has the most. Nodes that only call
    /// themselves voters come first.
    fn least_needed_voter_connection(&self) -> Option<u32> {
        let voters = || {
            self.reserved_connections()
                .filter_map(|(entry, open)| match open.caller {
                    Caller::Voter(id) => Some((id, open.last_active_at, entry.index)),
                    _ => None,
                })
        };
        let mut counts = BTreeMap::<_, usize>::new();
        for (id, ..) in voters() {
            *counts.entry(id).or_default() += 1;
        }
        let least_needed = voters().min_by_key(|(id, active_at, _)| {
            let is_known = self.known_voters.contains(*id);
            (is_known, Reverse(counts[id]), *active_at)
        });
        least_needed.map(|(.., index)| index)
    }

    /// Disconnects an observer for which there is no regular slot.
    #[cold]
    pub(super) fn refuse_observer(&mut self, index: u32) {
        self.reserve.has_refused_observer = true;
        self.reject_over_limit(index, None);
    }

    /// Closes idle connections while observers are being refused. An observer that is running is
    /// never idle, because it always has a Fetch outstanding at its leader.
    pub(super) fn close_idle_for_refused_observers(&mut self, now: Instant) {
        if std::mem::take(&mut self.reserve.has_refused_observer) {
            self.stats.idle_closed += self.close_matching_connections(|open| {
                !matches!(open.caller, Caller::Voter(_))
                    && open.limit_status == ConnectionLimitStatus::WithinLimit
                    && open.requests_in_flight == 0
                    && now.ms_since(open.last_active_at) > CONTENDED_IDLE_TIMEOUT_MS
            });
        }
    }
}

#[cfg(test)]
mod tests;
