//! A request that a node passes on to the leader.

use quorate_raft::{LeaderInfo, Peer};
use quorate_wire::ApiRequest;

/// A leader holds a change for as long as 20 seconds.
const CHANGE_TIMEOUT_MS: u64 = 25_000;

/// For a new connection and the response to DescribeQuorum.
const DESCRIBE_TIMEOUT_MS: u64 = 1_400;

/// A request for the leader.
#[derive(Debug)]
#[non_exhaustive]
pub struct Forward {
    /// Comes back with the response.
    pub id: u64,
    #[doc(hidden)]
    pub leader: Peer,
    #[doc(hidden)]
    pub request: ApiRequest,
}

#[doc(hidden)]
impl Forward {
    /// `None` if the address of the leader is not known.
    #[must_use]
    pub fn new(id: u64, leader: LeaderInfo, request: ApiRequest) -> Option<Self> {
        let leader = Peer {
            id: leader.leader_id?,
            endpoint: leader.endpoint?,
        };
        Some(Self {
            id,
            leader,
            request,
        })
    }

    /// How long the response may take.
    #[must_use]
    pub fn timeout_ms(&self) -> u64 {
        match self.request {
            ApiRequest::DescribeQuorum(_) => DESCRIBE_TIMEOUT_MS,
            _ => CHANGE_TIMEOUT_MS,
        }
    }
}
