//! A minimal HTTP/1.1 codec for one GET or HEAD request per connection. It performs no I/O and
//! ignores request bodies.

use std::fmt::Write as _;
use std::net::IpAddr;

/// The maximum combined size of the request line and the headers.
pub(super) const REQUEST_HEAD_BYTES_MAX: usize = 8 * 1024;

/// The maximum number of headers in a request.
const HEADERS_MAX: usize = 64;

/// The result of parsing the bytes received so far.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ParseOutcome {
    /// The request is incomplete.
    Partial,
    /// A complete and valid GET or HEAD request.
    Get(Request),
    /// An invalid or unsupported request, with the error response to send.
    Refused(Response),
}

/// A parsed GET or HEAD request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Request {
    /// The request path, without the query string.
    pub path: String,
    /// The raw query string, which is empty if there is none.
    pub query: String,
    pub is_head: bool,
    /// The host in the `Host` header without its port, if the request seems to be from a browser.
    browser_host: Option<String>,
}

/// Returns whether a header is one that browsers send, and that scrapers and probes do not. A page
/// can change the value of `Accept-Language`, but cannot remove it.
fn is_from_browser(header: &httparse::Header<'_>) -> bool {
    let is_named = |name: &&str| header.name.eq_ignore_ascii_case(name);
    ["accept-language", "origin", "referer", "sec-fetch-site"]
        .iter()
        .any(is_named)
        || is_named(&"user-agent") && header.value.starts_with(b"Mozilla/")
}

fn browser_host(headers: &[httparse::Header<'_>]) -> Option<String> {
    let host = (headers.iter()).find(|header| header.name.eq_ignore_ascii_case("host"));
    let host = host.filter(|_| headers.iter().any(is_from_browser))?;
    let host = String::from_utf8_lossy(host.value).to_lowercase();
    let name = match host.strip_prefix('[') {
        Some(bracketed) => bracketed.split(']').next(),
        None => host.split(':').next(),
    };
    name.map(|name| name.trim_end_matches('.').to_owned())
}

impl Request {
    /// Returns whether a browser has sent the request to a name that is not one of `own_names`.
    ///
    /// The owner of that name may have pointed it at this node (DNS rebinding), so that the browser
    /// would show the response to the owner's page.
    pub(super) fn may_come_from_foreign_page(&self, own_names: &[String]) -> bool {
        self.browser_host.as_deref().is_some_and(|host| {
            let is_own = |name: &String| name.trim_end_matches('.').eq_ignore_ascii_case(host);
            let is_local = host == "localhost" || host.ends_with(".localhost");
            !is_local && host.parse::<IpAddr>().is_err() && !own_names.iter().any(is_own)
        })
    }

    /// Returns whether the query string has a parameter called `name`.
    pub(super) fn has_query_param(&self, name: &str) -> bool {
        self.query_param(name).is_some()
    }

    /// Returns the value of the query parameter `name`.
    pub(super) fn query_param(&self, name: &str) -> Option<&str> {
        self.query.split('&').find_map(|item| {
            let (key, value) = item.split_once('=').unwrap_or((item, ""));
            (key == name).then_some(value)
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Response {
    pub status: u16,
    pub content_type: &'static str,
    pub body: String,
}

pub(super) const CONTENT_TYPE_TEXT: &str = "text/plain; charset=utf-8";
pub(super) const CONTENT_TYPE_HTML: &str = "text/html; charset=utf-8";
pub(super) const CONTENT_TYPE_JSON: &str = "application/json";
/// The content type of the Prometheus text format.
pub(super) const CONTENT_TYPE_METRICS: &str = "text/plain; version=0.0.4; charset=utf-8";

impl Response {
    /// Creates a plain-text response.
    pub(super) fn text(status: u16, body: impl Into<String>) -> Self {
        Self::new(status, CONTENT_TYPE_TEXT, body)
    }

    pub(super) fn new(status: u16, content_type: &'static str, body: impl Into<String>) -> Self {
        let body = body.into();
        Self {
            status,
            content_type,
            body,
        }
    }

    /// Serializes the response, omitting the body for a HEAD request. The content security policy
    /// allows only inline resources and requests to this listener.
    pub(super) fn into_bytes(self, is_head: bool) -> Vec<u8> {
        let mut head = String::with_capacity(512 + self.body.len());
        let allow = if self.status == 405 {
            "Allow: GET, HEAD\r\n"
        } else {
            ""
        };
        write!(
            head,
            "HTTP/1.1 {} {}\r\nContent-Type: {}\r\nContent-Length: {}\r\n{allow}\
             Connection: close\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n\
             Content-Security-Policy: default-src 'none'; style-src 'unsafe-inline'; \
             script-src 'unsafe-inline'; img-src data:; connect-src 'self'; \
             frame-ancestors 'none'\r\n\r\n",
            self.status,
            reason_phrase(self.status),
            self.content_type,
            self.body.len()
        )
        .expect("a String takes everything");
        if !is_head {
            head.push_str(&self.body);
        }
        head.into_bytes()
    }
}

fn reason_phrase(status: u16) -> &'static str {
    match status {
        200 => "OK",
        400 => "Bad Request",
        403 => "Forbidden",
        404 => "Not Found",
        405 => "Method Not Allowed",
        431 => "Request Header Fields Too Large",
        503 => "Service Unavailable",
        _ => "Error",
    }
}

/// Parses the bytes that a connection has received so far.
pub(super) fn parse(bytes: &[u8]) -> ParseOutcome {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut request = httparse::Request::new(&mut headers);
    let refused = |status, words: &str| ParseOutcome::Refused(Response::text(status, words));
    match request.parse(bytes) {
        Ok(httparse::Status::Partial) if bytes.len() >= REQUEST_HEAD_BYTES_MAX => {
            refused(431, "the request's headers are too long\n")
        }
        Ok(httparse::Status::Partial) => ParseOutcome::Partial,
        Err(httparse::Error::TooManyHeaders) => refused(431, "the request has too many headers\n"),
        Err(_) => refused(400, "this is not an HTTP request\n"),
        Ok(httparse::Status::Complete(_)) => match (request.method, request.path) {
            (Some(method @ ("GET" | "HEAD")), Some(target)) if target.starts_with('/') => {
                let (path, query) = target.split_once('?').unwrap_or((target, ""));
                ParseOutcome::Get(Request {
                    path: path.to_owned(),
                    query: query.to_owned(),
                    is_head: method == "HEAD",
                    browser_host: browser_host(request.headers),
                })
            }
            (Some("GET" | "HEAD"), _) => refused(400, "the target of the request is not a path\n"),
            _ => refused(405, "only GET and HEAD are supported\n"),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status_of(bytes: &[u8]) -> u16 {
        match parse(bytes) {
            ParseOutcome::Refused(response) => response.status,
            ParseOutcome::Partial => 0,
            ParseOutcome::Get(_) => 200,
        }
    }

    #[test]
    fn get_request_is_parsed_only_when_complete() {
        let whole = b"GET /readyz?verbose&after=17 HTTP/1.1\r\nHost: h\r\n\r\n";
        for end in 0..whole.len() {
            assert_eq!(parse(&whole[..end]), ParseOutcome::Partial, "{end}");
        }
        let ParseOutcome::Get(request) = parse(whole) else {
            panic!("not a request")
        };
        assert_eq!(request.path, "/readyz");
        assert!(request.has_query_param("verbose") && !request.has_query_param("verb"));
        assert_eq!(request.query_param("after"), Some("17"));
        assert_eq!(request.query_param("none"), None);
    }

    #[test]
    fn only_a_browser_with_a_foreign_host_name_is_suspect() {
        let is_suspect = |host: &str, header: &str| {
            let text = format!("GET / HTTP/1.1\r\nHost: {host}\r\n{header}\r\n\r\n");
            let ParseOutcome::Get(request) = parse(text.as_bytes()) else {
                panic!("not a request")
            };
            request.may_come_from_foreign_page(&["one.example".to_owned()])
        };
        for header in [
            "Accept-Language:",
            "User-Agent: Mozilla/5.0",
            "Sec-Fetch-Site: none",
        ] {
            for host in [
                "page.test:9644",
                "localhost.page.test",
                "127.0.0.1.page.test",
            ] {
                assert!(is_suspect(host, header), "{host} {header}");
                assert!(!is_suspect(host, "User-Agent: Prometheus/3.5"), "{host}");
            }
            for host in [
                "localhost",
                "10.0.0.1:9644",
                "[::1]:9644",
                "[::1]",
                "One.Example.:80",
            ] {
                assert!(!is_suspect(host, header), "{host} {header}");
            }
        }
    }

    #[test]
    fn unsupported_requests_are_refused_with_a_reason() {
        let many = format!("GET / HTTP/1.1\r\n{}\r\n", "a: b\r\n".repeat(65));
        let long = format!(
            "GET / HTTP/1.1\r\na: {}",
            "b".repeat(REQUEST_HEAD_BYTES_MAX)
        );
        for (bytes, status) in [
            (&b"POST / HTTP/1.1\r\n\r\n"[..], 405),
            (b"HEAD / HTTP/1.1\r\n\r\n", 200),
            (b"GET * HTTP/1.1\r\n\r\n", 400),
            (b"GET http://h/ HTTP/1.1\r\n\r\n", 400),
            (b"\x16\x03\x01\x02\x00\x01\x00", 400),
            (b"\x00\x00\x00\x14\x00\x12\x00\x03", 400),
            (b"GET / HTTP/9.9\r\n\r\n", 400),
            (many.as_bytes(), 431),
            (long.as_bytes(), 431),
        ] {
            assert_eq!(
                status_of(bytes),
                status,
                "{}",
                String::from_utf8_lossy(bytes)
            );
        }
    }

    #[test]
    fn arbitrary_input_neither_panics_nor_stalls_the_parser() {
        let good = b"GET /metrics?a=b HTTP/1.1\r\nHost: h\r\nAccept: */*\r\n\r\n";
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..20_000 {
            let mut bytes = good.to_vec();
            for _ in 0..random.u8(..4) {
                let at = random.usize(..bytes.len());
                bytes[at] = random.u8(..);
            }
            bytes.truncate(1 + random.usize(..bytes.len()));
            let _ = parse(&bytes);
            bytes.resize(REQUEST_HEAD_BYTES_MAX, random.u8(..));
            assert_ne!(parse(&bytes), ParseOutcome::Partial);
        }
    }

    #[test]
    fn response_has_a_content_length() {
        let bytes = Response::text(405, "no\n").into_bytes(false);
        let text = String::from_utf8(bytes).unwrap();
        assert!(
            text.starts_with("HTTP/1.1 405 Method Not Allowed\r\n"),
            "{text}"
        );
        assert!(
            text.contains("\r\nContent-Length: 3\r\n") && text.contains("\r\nAllow: GET, HEAD\r\n")
        );
        assert!(text.ends_with("\r\n\r\nno\n"), "{text}");
    }
}
