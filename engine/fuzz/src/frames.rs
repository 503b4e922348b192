//! Fuzzes framing. A connection's output must not depend on how its input stream is split into
//! chunks.

use crate::source::FuzzInput;
use quorate_net::outbound::Outbound;
use quorate_net::{Connection, Inbound, Limits};
use quorate_security::Channel;
use quorate_wire::{ApiKey, ApiResponse, ListenerKind};

/// The frame size limit, kept small so that fuzz inputs can exceed it.
const FRAME_BYTES_MAX: usize = 4096;

/// Compares whole and chunked delivery of a stream. The input consists of a byte that selects the
/// client or server side, the listener kind, the number of chunk sizes, the chunk sizes, and the
/// stream.
pub fn frames(data: &[u8]) {
    let mut source = FuzzInput::new(data);
    let is_peer = source.take_byte() & 2 != 0;
    let kind = *source.choose(&[ListenerKind::Client, ListenerKind::Controller]);
    let cuts = usize::from(source.take_byte() % 16);
    let cuts = source.take(cuts).to_vec();
    let stream = source.take_remaining();
    if is_peer {
        assert_eq!(
            decode_response_stream(stream, &[]),
            decode_response_stream(stream, &cuts)
        );
    } else {
        assert_eq!(
            decode_request_stream(kind, stream, &[]),
            decode_request_stream(kind, stream, &cuts)
        );
    }
}

/// Splits `stream` into chunks of `cut + 1` bytes, cycling through `cuts`. Does not split it if
/// `cuts` is empty.
pub(crate) fn split_into_chunks<'s>(mut stream: &'s [u8], cuts: &[u8]) -> Vec<&'s [u8]> {
    let mut pieces = Vec::new();
    let mut lengths = cuts.iter().cycle();
    while !stream.is_empty() {
        let length = lengths
            .next()
            .map_or(stream.len(), |cut| usize::from(*cut) + 1);
        let (piece, rest) = stream.split_at(length.min(stream.len()));
        pieces.push(piece);
        stream = rest;
    }
    pieces
}

/// Feeds `stream` to a server connection. Returns the decoded requests, the response bytes and the
/// final connection state.
pub(crate) fn decode_request_stream(
    kind: ListenerKind,
    stream: &[u8],
    cuts: &[u8],
) -> (Vec<String>, Vec<u8>, String) {
    decode_requests_via_channel(kind, stream, cuts, &mut Channel::default())
}

/// Like [`decode_request_stream`], but through `channel`, which may use TLS.
pub(crate) fn decode_requests_via_channel(
    kind: ListenerKind,
    stream: &[u8],
    cuts: &[u8],
    channel: &mut Channel,
) -> (Vec<String>, Vec<u8>, String) {
    let limits = Limits {
        frame_bytes_max: FRAME_BYTES_MAX,
        ..Limits::default()
    };
    let mut connection = Connection::new(kind, limits);
    let mut heard = Vec::new();
    let mut said = Vec::new();
    let mut end = None;
    for piece in split_into_chunks(stream, cuts) {
        let taken = channel.received(piece, &mut connection);
        assert_eq!(taken, Ok(()), "the sender is honest");
        end = handle_requests(&mut connection, &mut heard);
        if let Some(output) = connection.take_output() {
            said.extend_from_slice(&output);
            connection.recycle(output);
        }
        if end.is_some() {
            break;
        }
    }
    let end = end.unwrap_or_else(|| format!("open {}", connection.is_between_requests()));
    (heard, said, end)
}

/// Handles all complete requests. Returns the error if the connection must be closed.
fn handle_requests(connection: &mut Connection, heard: &mut Vec<String>) -> Option<String> {
    loop {
        match connection.next_request() {
            Ok(Some(inbound)) => record_and_maybe_respond(connection, inbound, heard),
            Ok(None) => return None,
            Err(error) => return Some(error.to_string()),
        }
    }
}

/// Records a request. Responds only to even-numbered requests that are ApiVersions, and skips the
/// rest.
fn record_and_maybe_respond(
    connection: &mut Connection,
    inbound: Inbound,
    heard: &mut Vec<String>,
) {
    let Inbound {
        slot,
        header,
        request,
        ..
    } = inbound;
    heard.push(format!("{header:?} {request:?}"));
    match slot.api() {
        ApiKey::ApiVersions if heard.len().is_multiple_of(2) => {
            let response = ApiResponse::ApiVersions(Default::default());
            let answered = connection.respond_with(slot, &response);
            assert_eq!(answered, Ok(()));
        }
        _ => connection.skip(slot),
    }
}

/// Feeds `stream` to a client connection. Returns the decoded responses, whether the connection
/// became ready, and its final state.
fn decode_response_stream(stream: &[u8], cuts: &[u8]) -> (Vec<String>, bool, String) {
    let mut outbound = Outbound::new("fuzz");
    let mut heard = Vec::new();
    for piece in split_into_chunks(stream, cuts) {
        outbound.received(piece);
        loop {
            match outbound.next_response() {
                Ok(Some(response)) => heard.push(format!("{response:?}")),
                Ok(None) => break,
                Err(error) => return (heard, outbound.is_ready(), error.to_string()),
            }
        }
    }
    (heard, outbound.is_ready(), "open".to_owned())
}
