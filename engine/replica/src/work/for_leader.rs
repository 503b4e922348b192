//! What a node that does not lead asks the leader for its clients.

use quorate_raft::Endpoint;
use quorate_wire::ApiRequest;
use std::time::Duration;

/// A request for the leader, for a thread that may wait.
#[derive(Debug)]
#[non_exhaustive]
pub struct Forward {
    /// Comes back with the response.
    pub id: u64,
    #[doc(hidden)]
    pub endpoint: Endpoint,
    #[doc(hidden)]
    pub request: ApiRequest,
}

impl Forward {
    /// A leader holds a change for as long as 20 seconds.
    #[doc(hidden)]
    pub const PATIENCE: Duration = Duration::from_secs(25);
}

/// A question to the leader, for a thread that may wait.
#[derive(Debug)]
#[non_exhaustive]
pub struct LeaderQuestion {
    #[doc(hidden)]
    pub endpoint: Endpoint,
    #[doc(hidden)]
    pub topic: String,
}

impl LeaderQuestion {
    /// How long each step of asking may take: connecting, and each response.
    #[doc(hidden)]
    pub const PATIENCE: Duration = Duration::from_millis(700);
}
