//! Single requests between nodes that have not started, secured like their Raft traffic.
//!
//! An application may have to agree with its peers before any of them can open its log. It then
//! listens on the peer port itself, and uses this module for the certificates and permissions of
//! that port. A message is framed like one of Kafka, so the first request of a running node can be
//! read too. A listener that needs a SASL login accepts no such request.

use crate::Config;
use quorate_config::parse_remote;
use quorate_security::{Channel, ConnectionSecurity, Guard, Speaker};
use quorate_wire::ListenerKind;
use quorate_wire::problems::Problems;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const MESSAGE_BYTES_MAX: usize = 256 << 10;

/// The security settings of a peer port. The caller limits the duration of each call.
pub struct PeerExchange(Arc<Guard>);

impl PeerExchange {
    /// Loads the certificates that `config` names.
    ///
    /// # Errors
    /// Fails if the configuration or one of its files is invalid.
    pub fn new(config: &Config) -> Result<Self, String> {
        let setup = config
            .clone()
            .into_validated()
            .map_err(|error| error.to_string())?;
        let guard = Guard::load(setup.server_config.security, Problems::default(), None);
        guard.map(Self).map_err(|error| error.to_string())
    }

    /// Sends `request` to the peer at `address`, and returns its response.
    ///
    /// # Errors
    /// Fails if the peer is unreachable or untrusted, or does not respond.
    pub async fn send_request(&self, address: &str, request: &[u8]) -> io::Result<Vec<u8>> {
        let peer = parse_remote(address).map_err(|fault| io::Error::other(fault.to_string()))?;
        let channel = self.0.peers().channel(&peer.host);
        let mut channel = channel.map_err(io::Error::other)?;
        let mut stream = TcpStream::connect(address).await?;
        let mut buffers = PlaintextBuffers::with_outgoing_message(request);
        buffers.receive(&mut stream, &mut channel).await
    }

    /// Reads one request of a trusted peer, and sends the result of `respond`, if there is one.
    ///
    /// # Errors
    /// Fails if the connection breaks, or if the caller may not act as a node.
    pub async fn serve_one_request(
        &self,
        mut stream: TcpStream,
        respond: impl FnOnce(&[u8]) -> Option<Vec<u8>>,
    ) -> io::Result<()> {
        let gates = self.0.gates(ListenerKind::Controller);
        let gate = gates.first().ok_or(io::ErrorKind::Unsupported)?;
        let entered = ConnectionSecurity::enter(gate, stream.peer_addr()?.ip());
        let (mut security, None) = entered.map_err(io::Error::other)? else {
            return Err(io::ErrorKind::Unsupported.into());
        };
        let mut buffers = PlaintextBuffers::default();
        let request = buffers.receive(&mut stream, &mut security.channel).await?;
        security.revalidate(None).map_err(io::Error::other)?;
        if !security.speaks_for_node() {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        if let Some(response) = respond(&request) {
            let mut buffers = PlaintextBuffers::with_outgoing_message(&response);
            buffers.flush(&mut stream, &mut security.channel).await?;
        }
        Ok(())
    }
}

/// The plaintext of one connection.
#[derive(Default)]
struct PlaintextBuffers {
    input: Vec<u8>,
    output: Option<Vec<u8>>,
}

impl PlaintextBuffers {
    fn with_outgoing_message(message: &[u8]) -> Self {
        let length = u32::try_from(message.len()).unwrap_or(u32::MAX);
        Self {
            input: Vec::new(),
            output: Some([&length.to_be_bytes()[..], message].concat()),
        }
    }

    async fn flush(&mut self, stream: &mut TcpStream, channel: &mut Channel) -> io::Result<()> {
        while let Some(bytes) = channel.take_output(self) {
            stream.write_all(&bytes).await?;
        }
        Ok(())
    }

    /// Sends the pending output, and reads one message.
    async fn receive(
        &mut self,
        stream: &mut TcpStream,
        channel: &mut Channel,
    ) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; 4096];
        loop {
            self.flush(stream, channel).await?;
            if let Some((length, rest)) = self.input.split_first_chunk() {
                let length = u32::from_be_bytes(*length) as usize;
                if length > MESSAGE_BYTES_MAX {
                    return Err(io::ErrorKind::InvalidData.into());
                }
                if let Some(message) = rest.get(..length) {
                    return Ok(message.to_vec());
                }
            }
            let count = stream.read(&mut bytes).await?;
            if count == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let received = channel.received(&bytes[..count], self);
            received.map_err(io::Error::other)?;
        }
    }
}

impl Speaker for PlaintextBuffers {
    fn received(&mut self, bytes: &[u8]) {
        self.input.extend_from_slice(bytes);
    }

    fn take_output(&mut self) -> Option<Vec<u8>> {
        self.output.take()
    }

    fn recycle(&mut self, _: Vec<u8>) {}
}
