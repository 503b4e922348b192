//! A minimal blocking HTTP/1.1 client, for admin listeners and the tools that tests run.

use crate::WAIT_TIMEOUT;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// An HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpResponse {
    /// The status code, or 0 if the response was not HTTP.
    pub status: u16,
    /// The response body.
    pub body: String,
}

/// Sends a GET request for `path` to `HOST:PORT`.
///
/// # Errors
/// See [`exchange`].
pub fn get(address: &str, path: &str) -> io::Result<HttpResponse> {
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\n\r\n");
    exchange(address, request.as_bytes())
}

/// Sends raw bytes to `HOST:PORT`, and reads until the response is complete or the peer
/// disconnects.
///
/// # Errors
/// Returns an error if the connection fails, or the peer is silent for [`WAIT_TIMEOUT`].
pub fn exchange(address: &str, bytes: &[u8]) -> io::Result<HttpResponse> {
    let text = exchange_raw(address, bytes, WAIT_TIMEOUT)?;
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
    Ok(HttpResponse {
        status: status.unwrap_or(0),
        body: body.to_owned(),
    })
}

/// Works like [`exchange`], but returns the whole response.
///
/// # Errors
/// Returns an error if the connection fails, or the peer is silent for `timeout`.
pub fn exchange_raw(address: &str, bytes: &[u8], timeout: Duration) -> io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    stream.write_all(bytes)?;
    Ok(String::from_utf8_lossy(&read_response(&mut stream)?).into_owned())
}

/// Reads one response. It honors `Content-Length`, because some servers keep the connection open.
fn read_response(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    let mut bytes = [0; 16 * 1024];
    loop {
        let count = match stream.read(&mut bytes) {
            // The kernel does not restart a read that has a timeout.
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            result => result?,
        };
        text.extend_from_slice(&bytes[..count]);
        if count == 0 || response_length(&text).is_some_and(|length| text.len() >= length) {
            return Ok(text);
        }
    }
}

/// Returns the total length of a response, once its headers have arrived.
fn response_length(bytes: &[u8]) -> Option<usize> {
    let text = String::from_utf8_lossy(bytes);
    let (head, _) = text.split_once("\r\n\r\n")?;
    let body = head.lines().find_map(|line| {
        let (name, value) = line.split_once(':')?;
        let is_length = name.eq_ignore_ascii_case("content-length");
        is_length.then(|| value.trim().parse::<usize>().ok())?
    });
    Some(head.len() + 4 + body?)
}
