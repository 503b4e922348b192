//! Asks a node how the quorum is (DescribeQuorum).
//!
//! For threads that may wait, such as the supervisor of `quorate dev`.

use crate::blocking_client::BlockingClient;
#[doc(hidden)]
pub use crate::released::LeaderClient;
use quorate_raft::Endpoint;
use quorate_security::ClientSecurity;
use quorate_wire::ApiResponse;
use quorate_wire::describe_quorum::{DescribeQuorumPartitionResponse, DescribeQuorumRequest};
use std::io;
use std::time::Duration;

/// A connection to one node.
pub struct DescribeClient(BlockingClient);

impl DescribeClient {
    /// Connects and learns what the node speaks. Each step may take as long as `patience`.
    ///
    /// # Errors
    /// It cannot be found or reached, refuses this client, or does not respond.
    pub fn connect(
        address: &Endpoint,
        patience: Duration,
        security: &ClientSecurity,
    ) -> io::Result<Self> {
        let (host, port) = (&address.host, address.port);
        let name = "quorate-describe";
        BlockingClient::connect(host, port, name, patience, security).map(Self)
    }

    /// What the node at the other end says of the quorum; `None` if it does not lead it.
    ///
    /// # Errors
    /// It does not respond, or not with what was asked for.
    pub fn ask(&mut self, topic: &str) -> io::Result<Option<DescribeQuorumPartitionResponse>> {
        Ok(
            match self.0.ask(&DescribeQuorumRequest::of(topic).into())? {
                ApiResponse::DescribeQuorum(response) => response.leaders_view().cloned(),
                _ => None,
            },
        )
    }
}
