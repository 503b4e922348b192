//! A minimal client for NATS JetStream.

use super::wait_until_readable;
use crate::measure::pacing::{self, Transport};
use crate::measure::tasks::retry;
use crate::measure::{Latencies, Outcome, Plan};
use serde_json::Value;
use std::io::{BufRead, BufReader, BufWriter, Write};
use std::net::TcpStream;
use std::time::Duration;

/// The client ports of the servers. Each server is named after its port.
pub(crate) const PORTS: [u16; 3] = [32_422, 32_423, 32_424];
const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Stream {
    pub(crate) name: &'static str,
    pub(crate) config: &'static str,
}

pub(crate) const LOG_STREAM: Stream = Stream {
    name: "log",
    config: r#"{"name":"log","subjects":["log"],"storage":"file","num_replicas":3}"#,
};

/// Returns the client port of the stream's leader, creating the stream if necessary.
pub(crate) fn leader_port(stream: &Stream) -> Outcome<u16> {
    let create = || -> Outcome<u16> {
        let mut connection = Connection::open(PORTS[0], Duration::from_secs(2))?;
        let subject = format!("$JS.API.STREAM.CREATE.{}", stream.name);
        connection.publish(&subject, 0, stream.config.as_bytes())?;
        let info: Value = serde_json::from_str(&connection.wait_for_reply()?.1)?;
        let name = info["cluster"]["leader"].as_str();
        Ok(name
            .ok_or_else(|| format!("NATS has no leader: {info}"))?
            .parse()?)
    };
    retry(TIMEOUT, Duration::from_millis(200), create)
}

pub(crate) struct Connection {
    input: BufReader<TcpStream>,
    output: BufWriter<TcpStream>,
    /// The subject prefix on which this connection receives replies.
    inbox: String,
}

impl Connection {
    fn open(port: u16, timeout: Duration) -> Outcome<Self> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(timeout))?;
        let inbox = format!("inbox{}", stream.local_addr()?.port());
        let mut output = BufWriter::with_capacity(64 << 10, stream.try_clone()?);
        write!(
            output,
            "CONNECT {{\"verbose\":false,\"headers\":true}}\r\nSUB {inbox}.* 1\r\n"
        )?;
        Ok(Self {
            input: BufReader::new(stream),
            output,
            inbox,
        })
    }

    fn publish(&mut self, subject: &str, client: usize, value: &[u8]) -> Outcome<()> {
        write!(
            self.output,
            "PUB {subject} {}.{client} {}\r\n",
            self.inbox,
            value.len()
        )?;
        self.output.write_all(value)?;
        Ok(self.output.write_all(b"\r\n")?)
    }

    pub(crate) fn publish_with_headers(
        &mut self,
        headers: &str,
        subject: &str,
        client: usize,
        value: &[u8],
    ) -> Outcome<()> {
        write!(
            self.output,
            "HPUB {subject} {}.{client} {} {}\r\n{headers}",
            self.inbox,
            headers.len(),
            headers.len() + value.len()
        )?;
        self.output.write_all(value)?;
        Ok(self.output.write_all(b"\r\n")?)
    }

    pub(crate) fn wait_for_reply(&mut self) -> Outcome<(usize, String)> {
        loop {
            self.output.flush()?;
            if let Some(reply) = self.next_reply()? {
                return Ok(reply);
            }
        }
    }

    fn read_line(&mut self) -> Outcome<String> {
        let mut line = String::new();
        match self.input.read_line(&mut line)? {
            0 => Err("NATS closed the connection".into()),
            _ => Ok(line),
        }
    }

    /// Reads one protocol message. If it is a reply, returns the client index and the payload.
    fn next_reply(&mut self) -> Outcome<Option<(usize, String)>> {
        let line = self.read_line()?;
        let mut words = line.trim_end().split([' ', '.']);
        match (words.next(), words.nth(1)) {
            (Some("MSG"), Some(client)) => return Ok(Some((client.parse()?, self.read_line()?))),
            (Some("PING"), _) => self.output.write_all(b"PONG\r\n")?,
            (Some("-ERR"), _) => return Err(line.into()),
            _ => {}
        }
        Ok(None)
    }
}

/// A workload that defines what each client publishes.
pub(crate) trait Workload {
    fn send(&self, connection: &mut Connection, client: usize) -> Outcome<()>;

    fn on_ack(&mut self, _client: usize, _text: &str) -> Outcome<()> {
        Ok(())
    }
}

/// A workload that repeatedly appends one value to [`LOG_STREAM`].
struct AppendWorkload(Vec<u8>);

impl Workload for AppendWorkload {
    fn send(&self, connection: &mut Connection, client: usize) -> Outcome<()> {
        connection.publish("log", client, &self.0)
    }
}

/// Runs an append load against the leader of [`LOG_STREAM`].
pub(crate) fn run(plan: &Plan) -> Outcome<Latencies> {
    let mut appends = AppendWorkload(vec![b'v'; plan.record_size]);
    publish(
        &mut connect_to_leader(&LOG_STREAM, plan)?,
        plan,
        &mut appends,
    )
}

pub(crate) fn connect_to_leader(stream: &Stream, plan: &Plan) -> Outcome<Vec<Connection>> {
    let port = leader_port(stream)?;
    let count = plan.clients.min(plan.connections);
    (0..count)
        .map(|_| Connection::open(port, TIMEOUT))
        .collect()
}

pub(crate) fn publish(
    connections: &mut [Connection],
    plan: &Plan,
    workload: &mut impl Workload,
) -> Outcome<Latencies> {
    pacing::run(
        &mut Publisher {
            connections,
            workload,
        },
        plan,
    )
}

struct Publisher<'a, M> {
    connections: &'a mut [Connection],
    workload: &'a mut M,
}

impl<M: Workload> Transport for Publisher<'_, M> {
    fn send(&mut self, client: usize) -> Outcome<()> {
        let index = client % self.connections.len();
        self.workload.send(&mut self.connections[index], client)
    }

    fn receive(&mut self, timeout: Duration, done: &mut Vec<usize>) -> Outcome<()> {
        self.connections
            .iter_mut()
            .try_for_each(|one| one.output.flush())?;
        let sockets = self.connections.iter().map(|one| one.input.get_ref());
        let ready = wait_until_readable(sockets, Some(timeout))?;
        for (connection, mut has_more) in self.connections.iter_mut().zip(ready) {
            while has_more {
                let reply = connection.next_reply()?;
                has_more = !connection.input.buffer().is_empty();
                let Some((client, text)) = reply else {
                    continue;
                };
                if text.contains("error") || !text.contains("seq") {
                    return Err(format!("NATS refused a record: {text}").into());
                }
                self.workload.on_ack(client, &text)?;
                done.push(client);
            }
        }
        Ok(())
    }
}
