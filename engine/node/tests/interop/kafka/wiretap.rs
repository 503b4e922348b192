//! Records the traffic between nodes, and checks that Quorate's codecs decode each frame and
//! re-encode it to the same bytes.

use bytes::Bytes;
use quorate_wire::{
    ApiKey, ApiRequest, ApiResponse, Reader, RequestHeader, ResponseHeader, Writer,
};
use std::collections::{BTreeMap, HashMap};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

/// A summary of the decoded frames.
#[derive(Debug, Default)]
pub struct FrameSummary {
    /// The number of frames by direction (`REQ` or `RSP`), API and version.
    pub counts: BTreeMap<String, usize>,
    /// The longest example of each kind of frame between two Kafka nodes, with its length prefix.
    pub examples: BTreeMap<String, Vec<u8>>,
}

impl FrameSummary {
    fn add(&mut self, kind: String, frame: &Bytes, is_between_kafkas: bool) {
        if is_between_kafkas && frame.len() <= EXAMPLE_BYTES_MAX {
            let example = self.examples.entry(kind.clone()).or_default();
            if frame.len() + 4 > example.len() {
                let length = (frame.len() as u32).to_be_bytes();
                *example = [&length[..], &frame[..]].concat();
            }
        }
        *self.counts.entry(kind).or_default() += 1;
    }
}

/// The size limit for example frames, because longer frames add no coverage.
const EXAMPLE_BYTES_MAX: usize = 2048;

/// The recorded bytes of a connection: first the requests, then the responses.
type Connection = [Arc<Mutex<Vec<u8>>>; 2];

/// A TCP proxy that records all traffic. It runs until the process exits.
pub struct Wiretap(Arc<Mutex<Vec<Connection>>>);

impl Wiretap {
    /// Starts forwarding connections from port `from` to port `to`.
    pub fn start(from: u16, to: u16) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", from)).expect("a free port");
        let connections: Arc<Mutex<Vec<Connection>>> = Arc::default();
        let all = Arc::clone(&connections);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                // If the server is down, the client sees its connection close.
                let Ok(server) = TcpStream::connect(("127.0.0.1", to)) else {
                    continue;
                };
                let recorded = Connection::default();
                forward(&client, &server, &recorded[0]);
                forward(&server, &client, &recorded[1]);
                all.lock().expect("no panic").push(recorded);
            }
        });
        Self(connections)
    }

    /// Decodes all recorded frames and adds them to the summary. `is_kafkas` receives a client id,
    /// and returns whether both ends of that connection are Kafka nodes.
    ///
    /// # Panics
    /// Panics if a frame cannot be decoded, or if re-encoding changes its bytes.
    pub fn check(&self, is_kafkas: impl Fn(Option<&str>) -> bool, recorded: &mut FrameSummary) {
        for [requests, responses] in &*self.0.lock().expect("no panic") {
            let mut asked = HashMap::new();
            for frame in frames(&requests.lock().expect("no panic")) {
                if let Some((header, api)) = check_request(&frame) {
                    let version = header.api_version;
                    let is_kafkas = is_kafkas(header.client_id.as_deref());
                    asked.insert(header.correlation_id, (api, version, is_kafkas));
                    recorded.add(format!("REQ {api} v{version}"), &frame, is_kafkas);
                }
            }
            for frame in frames(&responses.lock().expect("no panic")) {
                let correlation = i32::from_be_bytes(frame[..4].try_into().expect("a header"));
                if let Some((api, version, is_kafkas)) = asked.get(&correlation) {
                    check_response(*api, *version, &frame);
                    recorded.add(format!("RSP {api} v{version}"), &frame, *is_kafkas);
                }
            }
        }
    }
}

/// Spawns a thread that forwards and records bytes until either side closes.
fn forward(from: &TcpStream, to: &TcpStream, recorded: &Arc<Mutex<Vec<u8>>>) {
    let clone = |stream: &TcpStream| stream.try_clone().expect("a second handle");
    let mut from = clone(from);
    let mut to = clone(to);
    let recorded = Arc::clone(recorded);
    let _ = to.set_nodelay(true);
    thread::spawn(move || {
        let mut buffer = vec![0; 64 * 1024];
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            recorded
                .lock()
                .expect("no panic")
                .extend_from_slice(&buffer[..count]);
            if to.write_all(&buffer[..count]).is_err() {
                break;
            }
        }
        let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
    });
}

/// Splits a stream into frames without their length prefixes, ignoring an incomplete last frame.
fn frames(stream: &[u8]) -> Vec<Bytes> {
    let mut rest = stream;
    let mut frames = Vec::new();
    while let Some((length, behind)) = rest.split_first_chunk() {
        let length = i32::from_be_bytes(*length) as usize;
        let Some((frame, next)) = behind.split_at_checked(length) else {
            break;
        };
        frames.push(Bytes::copy_from_slice(frame));
        rest = next;
    }
    frames
}

/// Asserts that a request round-trips. Returns its header and API, or `None` for an unknown API.
fn check_request(frame: &Bytes) -> Option<(RequestHeader, ApiKey)> {
    let mut reader = Reader::new(frame);
    let mut header = RequestHeader::decode_start(&mut reader).expect("a header");
    let api = ApiKey::from_code(header.api_key)?;
    header.decode_rest(api, &mut reader).expect("a header");
    let version = header.api_version;
    let request = ApiRequest::decode(api, version, &mut reader);
    let request = request.unwrap_or_else(|error| panic!("{api} v{version}: {error}"));
    let mut out = Writer::new();
    header.encode(api, &mut out).expect("it was read");
    request.encode(version, &mut out).expect("it was read");
    assert!(
        out.as_bytes() == &frame[..],
        "{api} v{version}: {request:?}"
    );
    Some((header, api))
}

fn check_response(api: ApiKey, version: i16, frame: &Bytes) {
    let mut reader = Reader::new(frame);
    let header = ResponseHeader::decode(api, version, &mut reader).expect("a header");
    let response = ApiResponse::decode(api, version, &mut reader);
    let response = response.unwrap_or_else(|error| panic!("{api} v{version}: {error}"));
    let mut out = Writer::new();
    header.encode(api, version, &mut out);
    response.encode(version, &mut out).expect("it was read");
    assert!(
        out.as_bytes() == &frame[..],
        "{api} v{version}: {response:?}"
    );
}
