//! A raw HTTP/2 client, for sending frame sequences that client libraries do not produce.

use prost::Message;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

pub const DATA: u8 = 0;
pub const HEADERS: u8 = 1;
pub const SETTINGS: u8 = 4;
const RESET: u8 = 3;
const GO_AWAY: u8 = 7;
pub const WINDOW_UPDATE: u8 = 8;
pub const END_STREAM: u8 = 1;
pub const END_HEADERS: u8 = 4;

pub struct Frames(pub TcpStream);

pub fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Encodes a string of fewer than 127 bytes as an HPACK string literal.
pub fn text(text: &str) -> Vec<u8> {
    [&[text.len() as u8], text.as_bytes()].concat()
}

/// Encodes the header block of a gRPC request. `method` has the form `KV/Put`, with an optional
/// package, and `authority` is an already encoded HPACK field.
pub fn headers(method: &str, authority: &[u8]) -> Vec<u8> {
    let post_and_http = [0x83, 0x86];
    let path = [0x04];
    let content_type = [0x0f, 0x10];
    let package = if method.contains('.') {
        ""
    } else {
        "etcdserverpb."
    };
    [
        &post_and_http[..],
        &path,
        &text(&format!("/{package}{method}")),
        authority,
        &content_type,
        &text("application/grpc"),
    ]
    .concat()
}

pub fn data(stream: u32, flags: u8, message: &impl Message) -> Vec<u8> {
    let bytes = message.encode_to_vec();
    let framed = [&[0][..], &(bytes.len() as u32).to_be_bytes(), &bytes].concat();
    frame(DATA, flags, stream, &framed)
}

impl Frames {
    /// Opens an HTTP/2 connection with a flow-control window of 1 GiB, and 64 KiB for each stream.
    pub fn connect(port: u16) -> std::io::Result<Self> {
        let mut own = Self(TcpStream::connect(("127.0.0.1", port))?);
        own.0.set_nodelay(true)?;
        own.0.set_read_timeout(Some(Duration::from_secs(20)))?;
        own.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
        own.send(&frame(SETTINGS, 0, 0, &[]));
        own.send(&frame(WINDOW_UPDATE, 0, 0, &(1_u32 << 30).to_be_bytes()));
        Ok(own)
    }

    pub fn send(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).unwrap();
    }

    pub fn open(&mut self, stream: u32, method: &str) {
        self.send(&frame(HEADERS, END_HEADERS, stream, &headers(method, &[])));
    }

    /// Reads the next frame, and returns its type, stream ID and payload.
    pub fn next(&mut self) -> std::io::Result<(u8, u32, Vec<u8>)> {
        let mut head = [0; 9];
        self.0.read_exact(&mut head)?;
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        self.0.read_exact(&mut payload)?;
        let stream = u32::from_be_bytes([head[5], head[6], head[7], head[8]]);
        Ok((head[3], stream, payload))
    }

    /// Reads the next gRPC message of `stream`, and discards the frames of other streams.
    /// `received` buffers the stream's remaining bytes between calls.
    pub fn message<M: Message + Default>(&mut self, stream: u32, received: &mut Vec<u8>) -> M {
        loop {
            if let Some([_, length @ ..]) = received.first_chunk::<5>()
                && let end = 5 + u32::from_be_bytes(*length) as usize
                && received.len() >= end
            {
                return M::decode(&received.drain(..end).as_slice()[5..]).unwrap();
            }
            match self.next().unwrap() {
                (DATA, own, payload) if own == stream => {
                    let length = (payload.len() as u32).to_be_bytes();
                    self.send(&frame(WINDOW_UPDATE, 0, stream, &length));
                    received.extend(payload);
                }
                (kind, own, payload) => {
                    let has_failed = kind == GO_AWAY || kind == RESET && own == stream;
                    assert!(!has_failed, "frame {kind}: {payload:?}");
                }
            }
        }
    }
}
