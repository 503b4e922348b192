//! A proxy in front of an S3 store, which lets a test decide the fate of each request.
//!
//! It handles one request at a time, and one for each connection. It passes the headers on
//! unchanged, so their signature stays valid.

use super::S3Endpoint;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;

/// What the proxy does with a request.
#[derive(Clone, Copy, Debug)]
pub enum Fate {
    /// The store executes the request, and the client gets the response.
    Forward,
    /// The store executes the request, but the connection breaks before the response.
    LoseResponse,
    /// The connection breaks after this many bytes of the response's body.
    BreakAfter(usize),
    /// The proxy responds itself, with this status and body.
    Respond(u16, &'static str),
}

impl Fate {
    /// The refusal of a login that lacks a permission.
    pub const DENIED: Self = Self::Respond(403, "<Error><Code>AccessDenied</Code></Error>");
}

/// The listener of a proxy.
pub struct S3Proxy {
    listener: TcpListener,
    endpoint: S3Endpoint,
    store: S3Endpoint,
    is_over: AtomicBool,
}

impl S3Proxy {
    pub(super) fn bind(store: S3Endpoint) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        Ok(Self {
            endpoint: S3Endpoint(listener.local_addr()?.port()),
            listener,
            store,
            is_over: AtomicBool::new(false),
        })
    }

    /// Runs `client` with the endpoint of a proxy for `store`. `fate` gets the header of each
    /// request in lower case.
    ///
    /// # Errors
    /// Fails if the proxy cannot listen.
    pub fn run<T: Send>(
        store: &S3Endpoint,
        fate: impl FnMut(&str) -> Fate,
        client: impl FnOnce(&S3Endpoint) -> T + Send,
    ) -> io::Result<T> {
        /// Ends the proxy even if the client panics.
        struct Stop<'a>(&'a S3Proxy);
        impl Drop for Stop<'_> {
            fn drop(&mut self) {
                self.0.stop();
            }
        }
        let proxy = Self::bind(*store)?;
        thread::scope(|scope| {
            let client = scope.spawn(|| client(Stop(&proxy).0));
            proxy.serve(fate);
            Ok((client.join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        })
    }

    pub(super) fn stop(&self) {
        self.is_over.store(true, SeqCst);
        let _ = TcpStream::connect(self.address());
    }

    pub(super) fn serve(&self, mut fate: impl FnMut(&str) -> Fate) {
        let streams = self.listener.incoming();
        for mut stream in streams.take_while(|_| !self.is_over.load(SeqCst)).flatten() {
            // A killed client leaves half a request.
            let Ok((header, body)) = read_request(&stream) else {
                continue;
            };
            let response = match fate(&header.to_lowercase()) {
                Fate::Respond(status, body) => format!(
                    "HTTP/1.1 {status} X\r\netag: \"1\"\r\nconnection: close\r\n\
                     content-length: {}\r\n\r\n{body}",
                    body.len()
                )
                .into_bytes(),
                Fate::Forward => self.forward(&header, &body, u64::MAX),
                Fate::BreakAfter(count) => self.forward(&header, &body, count as u64),
                Fate::LoseResponse => {
                    self.forward(&header, &body, u64::MAX);
                    continue;
                }
            };
            // The client may keep a download open while it sends other requests.
            thread::spawn(move || stream.write_all(&response));
        }
    }

    /// Returns the store's response with up to `body_bytes_max` of its body.
    fn forward(&self, header: &str, body: &[u8], body_bytes_max: u64) -> Vec<u8> {
        let mut stream = TcpStream::connect(self.store.address()).expect("the store listens");
        // A store may refuse a request and close the connection before it has read the body.
        let _ = stream.write_all(&[header.as_bytes(), b"connection: close\r\n\r\n", body].concat());
        let mut reader = BufReader::new(stream);
        let header = read_header(&mut reader).map(|header| header + "\r\n");
        let mut response = header.unwrap_or_default().into_bytes();
        let _ = reader.take(body_bytes_max).read_to_end(&mut response);
        response
    }
}

impl Deref for S3Proxy {
    type Target = S3Endpoint;

    fn deref(&self) -> &S3Endpoint {
        &self.endpoint
    }
}

/// Returns the header of a request or a response, without its empty line.
fn read_header(reader: &mut impl BufRead) -> io::Result<String> {
    let mut header = String::new();
    while !header.ends_with("\r\n\r\n") {
        if reader.read_line(&mut header)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    header.truncate(header.len() - 2);
    Ok(header)
}

fn read_request(stream: &TcpStream) -> io::Result<(String, Vec<u8>)> {
    let mut reader = BufReader::new(stream);
    let header = read_header(&mut reader)?;
    let lower = header.to_lowercase();
    let size = (lower.lines()).find_map(|line| line.strip_prefix("content-length:"));
    let size = size.map_or(Ok(0), |text| text.trim().parse());
    let mut body = vec![0; size.map_err(io::Error::other)?];
    reader.read_exact(&mut body)?;
    Ok((header, body))
}
