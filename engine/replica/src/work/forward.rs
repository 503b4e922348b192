//! A request that a node forwards to the leader.

use quorate_raft::{LeaderInfo, Peer};
use quorate_wire::ApiRequest;

/// Timeout for a forwarded change, which the leader may hold for up to 20 seconds.
const FORWARDED_CHANGE_TIMEOUT_MS: u64 = 25_000;

/// Timeout for a forwarded DescribeQuorum request, including connection setup.
const DESCRIBE_TIMEOUT_MS: u64 = 1_400;

/// A request to be forwarded to the leader.
#[derive(Debug)]
pub struct Forward {
    /// The id that the driver must pass back with the response.
    pub id: u64,
    /// The node to which the request goes.
    pub leader: Peer,
    /// The client's request.
    pub request: ApiRequest,
}

impl Forward {
    /// Addresses `request` to the leader, or returns `None` if the leader or its endpoint is
    /// unknown.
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

    /// Returns how long to wait for the leader's response.
    #[must_use]
    pub fn timeout_ms(&self) -> u64 {
        match self.request {
            ApiRequest::DescribeQuorum(_) => DESCRIBE_TIMEOUT_MS,
            _ => FORWARDED_CHANGE_TIMEOUT_MS,
        }
    }
}
