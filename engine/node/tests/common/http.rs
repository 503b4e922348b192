//! A minimal HTTP client, and a strict parser for the Prometheus text format.

use super::WAIT_TIMEOUT;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::net::TcpStream;

/// An HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpResponse {
    /// The status code, or 0 if the response was not HTTP.
    pub status: u16,
    /// The response body.
    pub body: String,
}

/// Sends raw bytes to `HOST:PORT`, and reads until the response is complete or the peer
/// disconnects.
pub fn exchange(address: &str, bytes: &[u8]) -> io::Result<HttpResponse> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
    stream.set_write_timeout(Some(WAIT_TIMEOUT))?;
    stream.write_all(bytes)?;
    let text = read_answer(&mut stream)?;
    let text = String::from_utf8_lossy(&text);
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
    Ok(HttpResponse {
        status: status.unwrap_or(0),
        body: body.to_owned(),
    })
}

/// Reads one response. It honors `Content-Length`, because chromedriver keeps the connection open.
fn read_answer(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    let mut bytes = [0; 16 * 1024];
    loop {
        let count = match stream.read(&mut bytes) {
            // The kernel does not restart a read that has a timeout.
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            result => result?,
        };
        text.extend_from_slice(&bytes[..count]);
        if count == 0 || length_of(&text).is_some_and(|length| text.len() >= length) {
            return Ok(text);
        }
    }
}

/// Returns the total length of a response, once its headers have arrived.
fn length_of(bytes: &[u8]) -> Option<usize> {
    let text = String::from_utf8_lossy(bytes);
    let (head, _) = text.split_once("\r\n\r\n")?;
    let body = head.lines().find_map(|line| {
        let (name, value) = line.split_once(':')?;
        let is_it = name.eq_ignore_ascii_case("content-length");
        is_it.then(|| value.trim().parse::<usize>().ok())?
    });
    Some(head.len() + 4 + body?)
}

/// Sends a GET request for `path` and returns the response.
pub fn get(address: &str, path: &str) -> io::Result<HttpResponse> {
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\n\r\n");
    exchange(address, request.as_bytes())
}

/// Metric values, keyed by the metric's name together with its labels.
pub type Samples = BTreeMap<String, f64>;

/// Scrapes a node's `/metrics`. Panics if the request fails or the response is malformed.
pub fn scrape(address: &str) -> Samples {
    let answered = get(address, "/metrics").expect("an answer");
    assert_eq!(answered.status, 200, "{answered:?}");
    parse_metrics(&answered.body)
}

/// Parses and validates version 0.0.4 of the Prometheus text format.
///
/// # Panics
/// Panics on a malformed line, a sample without preceding HELP and TYPE lines, a duplicate family
/// or sample, or a histogram whose buckets decrease or disagree with its count.
pub fn parse_metrics(text: &str) -> Samples {
    assert!(text.ends_with('\n'));
    let mut samples = Samples::new();
    let mut seen = BTreeSet::new();
    let mut family = String::new();
    let mut kind = String::new();
    let mut last_bucket = None;
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("# HELP ") {
            let (name, help) = rest.split_once(' ').expect(line);
            assert!(is_name(name) && !help.is_empty(), "{line}");
            assert!(seen.insert(name.to_owned()), "twice: {line}");
            family = name.to_owned();
            kind.clear();
        } else if let Some(rest) = line.strip_prefix("# TYPE ") {
            let (name, of) = rest.split_once(' ').expect(line);
            assert_eq!(name, family, "{line}");
            assert!(matches!(of, "counter" | "gauge" | "histogram"), "{line}");
            assert_eq!(of == "counter", name.ends_with("_total"), "{line}");
            kind = of.to_owned();
        } else {
            let (key, value) = line.rsplit_once(' ').expect(line);
            let value: f64 = value.parse().expect(line);
            let name = key.split('{').next().unwrap_or(key);
            let suffix = name.strip_prefix(&family).expect(line);
            match (&*kind, suffix) {
                ("counter" | "gauge", "") => {}
                ("histogram", "_bucket") => {
                    if let Some(last) = last_bucket {
                        assert!(value >= last, "a histogram that falls: {line}");
                    }
                    let is_last = key.contains("le=\"+Inf\"");
                    last_bucket = (!is_last).then_some(value);
                }
                ("histogram", "_sum" | "_count") => {}
                _ => panic!("a sample of another family: {line}"),
            }
            assert!(kind == "gauge" || value >= 0.0, "{line}");
            assert!(
                samples.insert(key.to_owned(), value).is_none(),
                "twice: {line}"
            );
        }
    }
    check_counts(&samples);
    samples
}

/// Asserts that the `+Inf` bucket of each histogram equals the histogram's count.
fn check_counts(samples: &Samples) {
    let infinite = samples
        .iter()
        .filter(|(key, _)| key.contains("le=\"+Inf\""));
    for (key, value) in infinite {
        let count = key.replacen("_bucket", "_count", 1);
        let count = count
            .replace(",le=\"+Inf\"", "")
            .replace("{le=\"+Inf\"}", "");
        assert_eq!(samples.get(&count), Some(value), "{key}");
    }
}

fn is_name(name: &str) -> bool {
    let mut chars = name.chars();
    chars.next().is_some_and(|first| first.is_ascii_lowercase())
        && chars.all(|char| char.is_ascii_lowercase() || char.is_ascii_digit() || char == '_')
}
