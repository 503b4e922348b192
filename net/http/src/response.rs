//! Builds responses, and the JSON form of offsets.

use bytes::Bytes;
use futures_util::stream::BoxStream;
use http_body_util::{Either, Full, StreamBody};
use hyper::body::Frame;
use hyper::header::{self, HeaderName, HeaderValue};
use quorate_client::Offset;
use serde::ser::{Serialize, Serializer};
use std::convert::Infallible;
use std::fmt::Display;
use std::time::Duration;

pub(crate) const JSON_TYPE: &str = "application/json";

pub(crate) type Chunks = BoxStream<'static, Result<Frame<Bytes>, Infallible>>;
pub(crate) type Response = hyper::Response<Either<Full<Bytes>, StreamBody<Chunks>>>;

/// The headers of every response. They keep a browser from running or embedding a stored value, and
/// a cache from serving an old one.
const COMMON_HEADERS: [(HeaderName, &str); 3] = [
    (header::CACHE_CONTROL, "no-store"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (
        header::CONTENT_SECURITY_POLICY,
        "sandbox; default-src 'none'",
    ),
];

pub(crate) fn new_response(content_type: &'static str, body: Bytes) -> Response {
    let mut response = Response::new(Either::Left(Full::new(body)));
    let headers = response.headers_mut();
    headers.reserve(8);
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    for (name, value) in COMMON_HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

pub(crate) fn insert_header(response: &mut Response, name: HeaderName, value: impl Display) {
    let value = HeaderValue::try_from(value.to_string()).expect("our header values are ASCII");
    response.headers_mut().insert(name, value);
}

pub(crate) fn insert_etag(response: &mut Response, offset: Offset) {
    insert_header(response, header::ETAG, format_args!("\"{offset}\""));
}

/// Encodes `value` as one line of JSON.
pub(crate) fn json_line(value: &impl Serialize) -> Bytes {
    let mut line = serde_json::to_vec(value).expect("our objects have only strings as keys");
    line.push(b'\n');
    line.into()
}

/// Builds the response to a write.
pub(crate) fn json_response(value: &impl Serialize) -> Response {
    new_response(JSON_TYPE, json_line(value))
}

/// An offset, which is a string in JSON because JavaScript rounds large numbers.
#[derive(Clone, Copy)]
pub(crate) struct OffsetText(pub Offset);

impl Serialize for OffsetText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

pub(crate) fn to_millis(duration: Duration) -> u64 {
    duration.as_millis().try_into().unwrap_or(u64::MAX)
}
