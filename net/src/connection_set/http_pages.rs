//! Serves a few JSON documents over HTTP on a listener of the Kafka protocol, because installers
//! of etcd poll its peer port. A listener without documents responds that the port is wrong.
//!
//! The first four bytes of a GET request read as a frame length far above any limit. Such a request
//! is therefore recognized only after the frame has been rejected, at no cost to other traffic.

use super::ConnectionSet;
use crate::ConnectionError;
use quorate_security::Verdict;
use quorate_wire::frame::FrameError;
use quorate_wire::{ApiKey, ApiRequest};
use std::fmt::Display;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const HTTP_GET_AS_FRAME_LENGTH: usize = u32::from_be_bytes(*b"GET ") as usize;
const REQUEST_HEAD_BYTES_MAX: usize = 8 << 10;

/// The first four bytes of the common HTTP requests.
const HTTP_METHOD_PREFIXES: [[u8; 4]; 5] = [*b"GET ", *b"HEAD", *b"POST", *b"PUT ", *b"PRI "];
const WRONG_PORT_MESSAGE: &str = "the request is HTTP, but this port speaks the Kafka protocol. \
    The status page, /metrics and /readyz are on admin.listener, whose default port is 9644";

/// The documents that a listener serves, as pairs of a path and its JSON. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct HttpPages(Arc<Mutex<Vec<(&'static str, String)>>>);

impl HttpPages {
    /// Replaces all documents.
    pub fn publish(&self, pages: Vec<(&'static str, String)>) {
        *self.lock() = pages;
    }

    fn lock(&self) -> MutexGuard<'_, Vec<(&'static str, String)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the response to a request whose text after the method is `head`.
    fn build_response(&self, head: &[u8]) -> String {
        let path = head.split(|byte| b" ?".contains(byte)).next();
        let pages = self.lock();
        let (status, body) = match pages.iter().find(|page| Some(page.0.as_bytes()) == path) {
            Some((_, json)) => ("200 OK", json.as_str()),
            None => ("404 Not Found", ""),
        };
        format!(
            "HTTP/1.1 {status}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\
             Connection: close\r\n\r\n{body}",
            body.len()
        )
    }
}

impl ConnectionSet {
    /// Returns the handle through which another thread publishes documents on this listener.
    #[must_use]
    pub fn http_pages(&self) -> HttpPages {
        self.http_pages.clone()
    }

    /// Sends an HTTP error if an HTTP request has caused `error`. Returns the reason to log for
    /// closing the connection.
    pub(super) fn refuse_http<'a>(
        &mut self,
        index: u32,
        error: &'a ConnectionError,
    ) -> &'a dyn Display {
        let ConnectionError::Frame(FrameError::TooLarge { length, .. }) = error else {
            return error;
        };
        let is_http = u32::try_from(*length)
            .is_ok_and(|start| HTTP_METHOD_PREFIXES.contains(&start.to_be_bytes()));
        if !is_http || !self.http_pages.lock().is_empty() {
            return error;
        }
        if let Some(open) = self.connections[index as usize].connection.as_mut()
            && open.memory_usage().response_bytes == 0
        {
            let response = format!(
                "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nContent-Length: {}\r\n\
                 Connection: close\r\n\r\n{WRONG_PORT_MESSAGE}\n",
                WRONG_PORT_MESSAGE.len() + 1
            );
            open.protocol_state.send_raw(response.as_bytes());
            open.flush_before_close();
        }
        &WRONG_PORT_MESSAGE
    }

    /// Serves the HTTP request that has caused `error`, or waits for the rest of it. Returns
    /// `false` if the input is no such request, or if its sender could not be a peer.
    pub(super) fn serve_http(&mut self, index: u32, error: &ConnectionError) -> bool {
        let Some(open) = self.connections[index as usize].connection.as_mut() else {
            return false;
        };
        if !matches!(
            error,
            ConnectionError::Frame(FrameError::TooLarge {
                length: HTTP_GET_AS_FRAME_LENGTH,
                ..
            })
        ) || open.is_authenticating()
            || self.http_pages.lock().is_empty()
        {
            return false;
        }
        // A connection gets its permissions when its first request is authorized.
        let greeting = ApiRequest::empty(ApiKey::ApiVersions);
        let verdict = open
            .security
            .authorize(self.now, open.protocol_state.login(), &greeting, 0);
        let head = open.protocol_state.input.oversized_frame_prefix();
        if !matches!(verdict, Verdict::Pass)
            || !open.security.speaks_for_node()
            || head.len() > REQUEST_HEAD_BYTES_MAX
        {
            return false;
        }
        if head.windows(4).any(|bytes| bytes == b"\r\n\r\n") {
            let response = self.http_pages.build_response(head);
            open.protocol_state.send_raw(response.as_bytes());
            open.flush_before_close();
            self.close(index);
        } else {
            self.charge_memory_and_mark_dirty(index);
        }
        true
    }
}
