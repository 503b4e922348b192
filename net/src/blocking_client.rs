//! A synchronous client that sends one request at a time to a single node.
//!
//! It is meant for threads that may block, such as supervisors and tests. It neither follows the
//! leader nor retries requests.

use crate::outbound::Outbound;
use quorate_security::{Channel, ClientSecurity};
use quorate_wire::describe_quorum::{DescribeQuorumPartitionResponse, DescribeQuorumRequest};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse};
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

/// Connects to the first address of `host` that accepts the connection.
fn connect(host: &str, port: u16, patience: Duration) -> io::Result<TcpStream> {
    let mut failure = io::Error::from(io::ErrorKind::NotFound);
    for address in (host, port).to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, patience) {
            Ok(stream) => return Ok(stream),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// A connection to one node.
pub struct BlockingClient {
    stream: TcpStream,
    host: String,
    security: ClientSecurity,
    tls_channel: Channel,
    protocol: Outbound,
    last_correlation_id: i32,
}

impl BlockingClient {
    /// Connects with the client id `name` and negotiates API versions. `patience` is the timeout
    /// for each connect, read and write.
    ///
    /// # Errors
    /// Fails if the node is unreachable, rejects this client or does not respond.
    pub fn connect(
        host: &str,
        port: u16,
        name: &str,
        patience: Duration,
        security: &ClientSecurity,
    ) -> io::Result<Self> {
        let opened = Self::connect_once(host, port, name, patience, security);
        match (opened, security.plain()) {
            (Err(_), Some(plain)) => Self::connect_once(host, port, name, patience, &plain),
            (opened, _) => opened,
        }
    }

    fn connect_once(
        host: &str,
        port: u16,
        name: &str,
        patience: Duration,
        security: &ClientSecurity,
    ) -> io::Result<Self> {
        let tls_channel = security.channel(host).map_err(io::Error::other)?;
        let stream = connect(host, port, patience)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(patience))?;
        stream.set_write_timeout(Some(patience))?;
        let mut client = Self {
            stream,
            host: host.to_owned(),
            security: security.clone(),
            tls_channel,
            protocol: Outbound::new(name).with_login(security.login()),
            last_correlation_id: 0,
        };
        while !client.protocol.is_ready() {
            // Only negotiation responses can arrive at this point.
            client.send_and_receive_once()?;
        }
        Ok(client)
    }

    /// Returns whether the node has advertised the feature `name`.
    #[must_use]
    pub fn has_feature(&self, name: &str) -> bool {
        self.protocol.peer_has_feature(name)
    }

    /// Returns whether the node serves `api` in a version that this client supports.
    #[must_use]
    pub fn serves(&self, api: ApiKey) -> bool {
        self.protocol.version_of(api).is_some()
    }

    /// Sends `request` and waits for the response. The connection is unusable after an error.
    ///
    /// # Errors
    /// Fails if the node does not respond or violates the protocol.
    pub fn ask(&mut self, request: &ApiRequest) -> io::Result<ApiResponse> {
        self.last_correlation_id = self.last_correlation_id.wrapping_add(1);
        let enqueued = self.protocol.enqueue(request, self.last_correlation_id);
        enqueued.map_err(io::Error::other)?;
        loop {
            if let Some(response) = self.send_and_receive_once()? {
                return Ok(response);
            }
        }
    }

    /// Returns the quorum's state, or `None` if the response has no view from the leader.
    ///
    /// # Errors
    /// See [`Self::ask`].
    pub fn describe_quorum(
        &mut self,
        topic: &str,
    ) -> io::Result<Option<DescribeQuorumPartitionResponse>> {
        Ok(
            match self.ask(&DescribeQuorumRequest::for_topic(topic).into())? {
                ApiResponse::DescribeQuorum(response) => response.partition_with_leader().cloned(),
                _ => None,
            },
        )
    }

    /// Writes pending output, reads once, and returns a response if one is complete.
    fn send_and_receive_once(&mut self) -> io::Result<Option<ApiResponse>> {
        self.check_server_trusted()?;
        self.write()?;
        self.read()?;
        self.check_server_trusted()?;
        let response = self.protocol.next_response().map_err(io::Error::other)?;
        Ok(response.map(|(_, response)| response))
    }

    /// Checks that the server is still trusted, since a node can reload its trust store.
    fn check_server_trusted(&mut self) -> io::Result<()> {
        (self
            .security
            .revalidate_server(&mut self.tls_channel, &self.host))
        .map_err(io::Error::other)
    }

    fn write(&mut self) -> io::Result<()> {
        if let Some(output) = self.tls_channel.take_output(&mut self.protocol) {
            self.stream.write_all(&output)?;
            self.tls_channel.recycle(output, &mut self.protocol);
        }
        Ok(())
    }

    fn read(&mut self) -> io::Result<()> {
        let mut bytes = [0; 16 << 10];
        // A socket with a timeout does not restart a read after a signal.
        let count = loop {
            match self.stream.read(&mut bytes) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                read => break read?,
            }
        };
        match count {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            count => {
                let taken = self
                    .tls_channel
                    .received(&bytes[..count], &mut self.protocol);
                taken.map_err(io::Error::other)
            }
        }
    }
}
