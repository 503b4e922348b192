//! A server that immediately acknowledges each Produce request with the next offset.

use crate::measure::Outcome;
use quorate_net::connection::{Connection, Limits};
use quorate_raft::{ErrorCode, Offset};
use quorate_ring::{Completion, CompletionKind, Ring, RingConfig, Wait};
use quorate_wire::apis::api_versions_response;
use quorate_wire::produce::{
    ProducePartitionResponse, ProduceRequest, ProduceResponse, ProduceTopicResponse,
};
use quorate_wire::{ApiRequest, ListenerKind};
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;

/// The size of each connection's receive buffer.
const RECEIVE_BYTES: usize = 64 << 10;

/// The completion tag of the accept operation. Connections use their index as the tag.
const ACCEPT_TAG: u64 = u64::MAX;

struct Client {
    socket: Arc<OwnedFd>,
    connection: Connection,
    is_sending: bool,
}

struct Server {
    ring: Ring,
    clients: Vec<Client>,
    next_offset: i64,
}

/// Prints the listening address, then serves requests until the process is killed.
pub(crate) fn serve() -> Outcome<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    println!("{}", listener.local_addr()?);
    let mut server = Server {
        ring: Ring::new(&RingConfig::available())?,
        clients: Vec::new(),
        next_offset: 0,
    };
    server.ring.accept(&Arc::new(listener.into()), ACCEPT_TAG);
    let mut done = Vec::new();
    loop {
        server.ring.turn(Wait::Until { timeout: None }, &mut done)?;
        for completion in done.drain(..) {
            server.on_completion(completion)?;
        }
    }
}

impl Server {
    fn on_completion(&mut self, done: Completion) -> Outcome<()> {
        let index = done.user as usize;
        match done.kind {
            CompletionKind::Accepted { socket } => self.accept(socket)?,
            CompletionKind::Received {
                mut buf,
                result: Ok(1..),
            } => {
                self.clients[index].connection.received(&buf);
                buf.clear();
                self.ring.recv(&self.clients[index].socket, buf, done.user);
                self.answer_requests(index)?;
                self.send(index);
            }
            // The end of the stream or an error: the client is gone.
            CompletionKind::Received { .. } => {}
            CompletionKind::Sent { buf, .. } => {
                // Responses are short, so the send is assumed to be complete.
                self.clients[index].connection.recycle(buf);
                self.clients[index].is_sending = false;
                self.send(index);
            }
            other => return Err(format!("never asked for: {other:?}").into()),
        }
        Ok(())
    }

    fn accept(&mut self, socket: OwnedFd) -> Outcome<()> {
        let stream = TcpStream::from(socket);
        stream.set_nodelay(true)?;
        let socket = Arc::new(OwnedFd::from(stream));
        let user = self.clients.len() as u64;
        let buf = Vec::with_capacity(RECEIVE_BYTES);
        self.ring.recv(&socket, buf, user);
        self.clients.push(Client {
            socket,
            connection: Connection::new(ListenerKind::Client, Limits::default()),
            is_sending: false,
        });
        Ok(())
    }

    fn answer_requests(&mut self, index: usize) -> Outcome<()> {
        let connection = &mut self.clients[index].connection;
        while let Some(inbound) = connection.next_request()? {
            let response = match inbound.request {
                ApiRequest::Produce(request) => {
                    self.next_offset += 1;
                    produce_response(request, ErrorCode::NONE, Offset(self.next_offset)).into()
                }
                ApiRequest::ApiVersions(request) => {
                    let version = inbound.header.api_version;
                    api_versions_response(ListenerKind::Client, version, &request).into()
                }
                other => return Err(format!("only produces are answered, not {other:?}").into()),
            };
            connection.respond_with(inbound.slot, &response)?;
        }
        Ok(())
    }

    fn send(&mut self, index: usize) {
        let client = &mut self.clients[index];
        if !client.is_sending
            && let Some(output) = client.connection.take_output()
        {
            client.is_sending = true;
            self.ring.send(&client.socket, output, 0, index as u64);
        }
    }
}

/// Builds the response to `request`, with the same result for each topic.
pub(crate) fn produce_response(
    request: ProduceRequest,
    error_code: ErrorCode,
    base_offset: Offset,
) -> ProduceResponse {
    let topics = request.topic_data.into_iter();
    let responses = topics.map(|topic| ProduceTopicResponse {
        name: topic.name,
        topic_id: topic.topic_id,
        partition_responses: [ProducePartitionResponse {
            error_code,
            base_offset,
            ..ProducePartitionResponse::default()
        }]
        .into(),
    });
    ProduceResponse {
        responses: responses.collect(),
        ..ProduceResponse::default()
    }
}
