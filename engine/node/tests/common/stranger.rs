//! A client that sends arbitrary bytes to a node under test, and helpers that measure the node's
//! resource usage.

use super::{Deadline, Door, Socket, pause};
use bytes::Bytes;
use fastrand::Rng;
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, Reader, Writer};
use rustix::net::{Shutdown, shutdown};
use std::fs;
use std::io::{self, Read};
use std::time::Duration;

/// The socket timeout. It is short, so that an idle timeout of the node does not pass for a
/// rejection.
const LIMIT: Duration = Duration::from_secs(10);

/// A connection that can send malformed requests.
pub struct Stranger {
    socket: Socket,
}

impl Stranger {
    /// Connects to a listener. Panics if the connection fails.
    pub fn connect(door: impl Into<Door>) -> Self {
        let door = door.into();
        Self::try_connect(&door).unwrap_or_else(|error| panic!("{}: {error}", door.address))
    }

    /// Connects to a listener, or returns the error of the socket or the handshake.
    pub fn try_connect(door: impl Into<Door>) -> io::Result<Self> {
        let socket = Socket::connect(&door.into(), LIMIT)?;
        Ok(Self { socket })
    }

    /// Sends raw bytes. Errors are ignored, because the node may have closed the connection.
    pub fn send(&mut self, bytes: &[u8]) {
        let _ = self.socket.send(bytes);
    }

    /// Shuts down the sending half of the connection.
    pub fn half_close(&self) {
        let _ = shutdown(&self.socket.stream, Shutdown::Write);
    }

    /// Reads the next response, including its correlation id. Fails with `UnexpectedEof` if the
    /// node has closed the connection.
    pub fn receive(&mut self) -> io::Result<Vec<u8>> {
        let mut length = [0; 4];
        self.socket.read_exact(&mut length)?;
        let length = usize::try_from(i32::from_be_bytes(length)).map_err(io::Error::other)?;
        let mut frame = vec![0; length];
        self.socket.read_exact(&mut frame)?;
        Ok(frame)
    }

    /// Sends a well-formed request and decodes its response.
    pub fn ask(&mut self, version: i16, request: &ApiRequest) -> io::Result<ApiResponse> {
        let api = request.api();
        let mut body = Writer::new();
        request
            .encode(version, &mut body)
            .map_err(io::Error::other)?;
        self.send(&frame(api.code(), version, &body.into_bytes()));
        decode_answer(api, version, self.receive()?)
    }

    /// Returns whether the node closes the connection within [`LIMIT`] without sending anything.
    pub fn is_ended(&mut self) -> bool {
        let mut byte = [0];
        match self.socket.read(&mut byte) {
            Ok(count) => count == 0,
            Err(error) => error.kind() == io::ErrorKind::ConnectionReset,
        }
    }
}

/// Decodes a response frame and returns its body.
pub fn decode_answer(api: ApiKey, version: i16, frame: Vec<u8>) -> io::Result<ApiResponse> {
    let frame = Bytes::from(frame);
    let mut reader = Reader::new(&frame);
    quorate_wire::ResponseHeader::decode(api, version, &mut reader).map_err(io::Error::other)?;
    ApiResponse::decode(api, version, &mut reader).map_err(io::Error::other)
}

/// Builds a request frame with correlation id 7 and client id "s".
pub fn frame(api: i16, version: i16, body: &[u8]) -> Vec<u8> {
    let mut head = Vec::new();
    head.extend_from_slice(&api.to_be_bytes());
    head.extend_from_slice(&version.to_be_bytes());
    head.extend_from_slice(&7_i32.to_be_bytes());
    head.extend_from_slice(&[0, 1, b's']);
    if ApiKey::from_code(api).is_some_and(|api| api.request_header_has_tags(version)) {
        head.push(0);
    }
    framed(&[&head, body].concat())
}

/// Prefixes `bytes` with their length.
pub fn framed(bytes: &[u8]) -> Vec<u8> {
    let length = bytes.len() as i32;
    [&length.to_be_bytes()[..], bytes].concat()
}

/// Applies up to four random truncations, insertions or byte changes to `bytes`.
pub fn damage(rng: &mut Rng, bytes: &mut Vec<u8>) {
    for _ in 0..=rng.usize(..4) {
        let position = rng.usize(..bytes.len().max(1));
        match rng.usize(..5) {
            0 => bytes.truncate(position),
            1 => bytes.insert(position, rng.u8(..)),
            _ if bytes.is_empty() => {}
            2 => bytes[position] = [0, 1, 0x7f, 0x80, 0xff][rng.usize(..5)],
            3 => bytes[position] ^= 1 << rng.usize(..8),
            _ => bytes[position] = rng.u8(..),
        }
    }
}

/// Returns the resident set size of a process in bytes.
pub fn resident_bytes(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("a process");
    let line = status.lines().find(|line| line.starts_with("VmRSS:"));
    let field = line.and_then(|line| line.split_whitespace().nth(1));
    1024 * field
        .and_then(|field| field.parse::<u64>().ok())
        .expect("kB")
}

/// Returns the number of open file descriptors of a process.
pub fn descriptors(pid: u32) -> usize {
    fs::read_dir(format!("/proc/{pid}/fd"))
        .expect("a process")
        .count()
}

/// Returns the CPU time that a process has used.
pub fn processor_time(pid: u32) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).expect("a process");
    let (_, fields) = stat.rsplit_once(") ").expect("a command in parentheses");
    let ticks = fields.split(' ').skip(11).take(2);
    let ticks: u64 = ticks
        .map(|field| field.parse::<u64>().expect("ticks"))
        .sum();
    // USER_HZ is 100 on every Linux.
    Duration::from_millis(ticks * 10)
}

/// Calls `act` repeatedly for the duration `length`, at most `max(rate, 200)` times per second.
pub fn at_pace(length: Duration, rate: u32, mut act: impl FnMut()) {
    let deadline = Deadline::after(length);
    let step = Duration::from_millis(5);
    let per_step = (rate / 200).max(1);
    while deadline.is_in_future() {
        for _ in 0..per_step {
            act();
        }
        pause(step);
    }
}
