//! Asks a node how the quorum is (DescribeQuorum).
//!
//! For threads that may wait: the supervisor of `quorate dev`, and those of a node that does not
//! lead. It decides nothing.

use crate::blocking_client::BlockingClient;
use quorate_raft::Endpoint;
use quorate_security::ClientSecurity;
use quorate_wire::ApiResponse;
use quorate_wire::describe_quorum::{
    DescribeQuorumPartition, DescribeQuorumPartitionResponse, DescribeQuorumRequest,
    DescribeQuorumTopic,
};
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
        let request = DescribeQuorumRequest {
            topics: vec![DescribeQuorumTopic {
                topic_name: topic.to_owned(),
                partitions: vec![DescribeQuorumPartition::default()],
            }],
        };
        self.0.ask(&request.into()).map(leaders_response)
    }
}

/// Asks whoever leads, and stays connected to it.
#[derive(Default)]
pub struct LeaderClient {
    connection: Option<(Endpoint, DescribeClient)>,
    security: Option<SecuritySource>,
}

/// Gives what counts now for new connections.
type SecuritySource = Box<dyn Fn() -> ClientSecurity + Send + Sync>;

impl LeaderClient {
    /// Its connections are encrypted, or log in, as `security` says when they begin.
    #[must_use]
    pub fn new(security: impl Fn() -> ClientSecurity + Send + Sync + 'static) -> Self {
        Self {
            connection: None,
            security: Some(Box::new(security)),
        }
    }

    /// What the node at `leader` says of the quorum; `None` if it does not respond, or leads no
    /// more. Each step may take as long as `patience`.
    pub fn ask(
        &mut self,
        leader: &Endpoint,
        topic: &str,
        patience: Duration,
    ) -> Option<DescribeQuorumPartitionResponse> {
        let kept = self.connection.take();
        // The other end may have closed it since.
        if let Some((endpoint, mut client)) = kept.filter(|(endpoint, _)| endpoint == leader)
            && let Ok(said) = client.ask(topic)
        {
            self.connection = Some((endpoint, client));
            return said;
        }
        let security = self
            .security
            .as_ref()
            .map(|security| security())
            .unwrap_or_default();
        let mut client = DescribeClient::connect(leader, patience, &security).ok()?;
        let said = client.ask(topic).ok()?;
        self.connection = Some((leader.clone(), client));
        said
    }
}

fn leaders_response(response: ApiResponse) -> Option<DescribeQuorumPartitionResponse> {
    let ApiResponse::DescribeQuorum(mut response) = response else {
        return None;
    };
    let topic = response.topics.first_mut()?;
    let partition = topic.partitions.drain(..).next()?;
    let leads = response.error_code.is_none() && partition.error_code.is_none();
    (leads && partition.leader_id >= 0).then_some(partition)
}
