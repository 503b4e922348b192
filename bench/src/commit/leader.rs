//! Leader discovery with blocking Metadata requests, which runs before a measurement starts.

use super::session::Topic;
use quorate_client::outbound::Outbound;
use quorate_security::ClientSecurity;
use quorate_wire::metadata::{MetadataRequest, MetadataResponse, MetadataTopicRequest};
use quorate_wire::{ApiRequest, ApiResponse};
use std::error::Error;
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

/// The maximum time to wait for the quorum to elect a leader.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The delay before the servers are asked for the leader again.
const PAUSE: Duration = Duration::from_millis(100);

/// The maximum time to wait for one response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The connection details of the leader that receives the load.
pub(crate) struct Leader {
    /// The address of the leader's client listener, as `HOST:PORT`.
    pub(crate) address: String,
    pub(crate) topic: Topic,
    /// The TLS and authentication settings for connections to the leader.
    pub(crate) security: ClientSecurity,
}

/// Polls `servers` until one of them reports the leader of `topic`, or a timeout expires.
pub(crate) fn find(servers: &[String], topic: &str) -> Result<Leader, Box<dyn Error>> {
    let end = Instant::now() + TIMEOUT;
    loop {
        let mut last_error: Box<dyn Error> = "no server is given".into();
        for server in servers {
            match ask(server, topic).and_then(|response| leader_of(&response, topic)) {
                Ok(leader) => return Ok(leader),
                Err(error) => last_error = format!("{server}: {error}").into(),
            }
        }
        if Instant::now() >= end {
            return Err(format!("no leader found: {last_error}").into());
        }
        thread::sleep(PAUSE);
    }
}

fn ask(server: &str, topic: &str) -> Result<MetadataResponse, Box<dyn Error>> {
    let mut stream = TcpStream::connect(server)?;
    stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
    let mut outbound = Outbound::new("quorate-bench");
    let request = MetadataRequest {
        topics: Some(vec![MetadataTopicRequest {
            name: Some(topic.to_owned()),
            ..MetadataTopicRequest::default()
        }]),
        ..MetadataRequest::default()
    };
    let request = ApiRequest::from(request);
    let mut asked = false;
    loop {
        if let Some((_, response)) = outbound.next_response()? {
            return match response {
                ApiResponse::Metadata(response) => Ok(response),
                _ => Err("the response belongs to another API".into()),
            };
        }
        if outbound.is_ready() && !asked {
            outbound.enqueue(&request, 1)?;
            asked = true;
        }
        exchange(&mut stream, &mut outbound)?;
    }
}

/// Writes any pending output to `stream`, then blocks for one read.
fn exchange(stream: &mut TcpStream, outbound: &mut Outbound) -> Result<(), Box<dyn Error>> {
    if let Some(output) = outbound.take_output() {
        stream.write_all(&output)?;
    }
    let mut input = [0; 4096];
    match stream.read(&mut input)? {
        0 => Err(io::Error::from(ErrorKind::UnexpectedEof).into()),
        count => {
            outbound.received(&input[..count]);
            Ok(())
        }
    }
}

fn leader_of(response: &MetadataResponse, topic: &str) -> Result<Leader, Box<dyn Error>> {
    let found = response
        .topics
        .iter()
        .find(|found| found.name.as_deref() == Some(topic));
    let found = found.ok_or("the response does not contain the topic")?;
    let partition = found.partitions.first();
    let partition =
        partition.ok_or_else(|| format!("topic {topic}: error {}", found.error_code))?;
    let leader = response
        .brokers
        .iter()
        .find(|broker| broker.node_id == partition.leader_id);
    let leader = leader.ok_or("no leader is known at the moment")?;
    Ok(Leader {
        address: format!("{}:{}", leader.host, leader.port),
        topic: Topic {
            name: topic.to_owned(),
            id: found.topic_id,
        },
        security: ClientSecurity::default(),
    })
}
