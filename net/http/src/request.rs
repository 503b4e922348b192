//! Reads the parts of a request: its query, its headers and its body.

use crate::budget::{Budgets, Charge, FREE_BYTES};
use crate::callers::Session;
use crate::problem::{Code, Problem};
use crate::shared::Shared;
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use hyper::http::request::Parts;
use percent_encoding::percent_decode_str;
use quorate_client::{Client, Offset};
use quorate_format::BATCH_BYTES_MAX;
use serde::de::DeserializeOwned;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The size limit of a JSON body. It fits the largest write in hexadecimal.
const JSON_BYTES_MAX: usize = 3 * BATCH_BYTES_MAX;

/// The time for a body, which grows by one second for each [`BODY_BYTES_PER_S`] that arrive.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
const BODY_BYTES_PER_S: usize = 16 << 10;

/// The longest time for which a request may ask to wait.
const WAIT_MS_MAX: u64 = 300_000;

/// An authenticated request.
pub(crate) struct Request {
    pub head: Parts,
    pub session: Session,
    pub shared: Arc<Shared>,
    body: Incoming,
    /// The memory of the body, which stays charged until the request is done.
    charge: Charge,
}

impl Request {
    pub(crate) fn new(head: Parts, body: Incoming, session: Session, shared: Arc<Shared>) -> Self {
        Self {
            head,
            session,
            shared,
            body,
            charge: Charge::default(),
        }
    }

    pub(crate) fn client(&self) -> &Client {
        &self.session.account.client
    }

    pub(crate) fn budgets(&self) -> Budgets<'_> {
        Budgets([&self.session.account.budget, &self.shared.budget])
    }

    /// Parses the query, which may have each of the parameters `names` once.
    pub(crate) fn query(&self, names: &'static [&'static str]) -> Result<Query, Problem> {
        Query::parse(self.head.uri.query().unwrap_or_default(), names)
    }

    /// Returns the text of a header that may appear once.
    pub(crate) fn header(&self, name: &str) -> Result<Option<&str>, Problem> {
        let mut values = self.head.headers.get_all(name).into_iter();
        match (values.next().map(|value| value.to_str()), values.next()) {
            (None, _) => Ok(None),
            (Some(Ok(text)), None) if !text.is_empty() => Ok(Some(text)),
            _ => Err(Problem::invalid(format!(
                "the header {name} must have one value, in ASCII and not empty"
            ))),
        }
    }

    /// Reads a body that is a raw value.
    pub(crate) async fn value(&mut self) -> Result<Vec<u8>, Problem> {
        self.read_body(BATCH_BYTES_MAX).await
    }

    /// Reads a JSON body, whatever its `Content-Type` says, because `curl -d` sends another one.
    pub(crate) async fn json<T: DeserializeOwned>(&mut self) -> Result<T, Problem> {
        let body = self.read_body(JSON_BYTES_MAX).await?;
        let text = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&body);
        serde_json::from_slice(text).map_err(|error| {
            Problem::invalid(format!(
                "the body is not the expected JSON in UTF-8: {error:.300}"
            ))
        })
    }

    async fn read_body(&mut self, bytes_max: usize) -> Result<Vec<u8>, Problem> {
        if self
            .header("content-encoding")?
            .is_some_and(|name| name != "identity")
        {
            return Err(Problem::invalid("send the body without a Content-Encoding"));
        }
        let too_large = || {
            let text = format!(
                "the body has more than {} MiB. Send less at once",
                bytes_max >> 20
            );
            Problem::new(Code::TooLarge, text)
        };
        if self.body.size_hint().lower() > bytes_max as u64 {
            return Err(too_large());
        }
        let (began, mut body) = (Instant::now(), Vec::new());
        loop {
            let earned = Duration::from_secs((body.len() / BODY_BYTES_PER_S) as u64);
            let frame = match timeout_at(began + BODY_TIMEOUT + earned, self.body.frame()).await {
                Ok(None) => return Ok(body),
                Ok(Some(frame)) => frame.map_err(|error| {
                    Problem::invalid(format!("the body is incomplete or malformed: {error}"))
                })?,
                Err(_) => return Err(Problem::new(Code::RequestTimeout, "the body is too slow")),
            };
            let chunk = frame.into_data().unwrap_or_default();
            if body.len() + chunk.len() > bytes_max {
                return Err(too_large());
            }
            if body.len() + chunk.len() > FREE_BYTES {
                let budgets = Budgets([&self.session.account.budget, &self.shared.budget]);
                budgets.charge(&mut self.charge, chunk.len())?;
            }
            body.extend_from_slice(&chunk);
        }
    }
}

/// Decodes the rest of a path, in which a slash and `%2F` mean the same.
pub(crate) fn decode_name(encoded: &str) -> Result<Bytes, Problem> {
    if encoded.is_empty() {
        return Err(Problem::invalid("the path ends without a name. Add one"));
    }
    percent_decode(encoded)
}

/// Decodes any bytes. A stray `%` is refused, because the caller may have meant another key.
fn percent_decode(encoded: &str) -> Result<Bytes, Problem> {
    let is_escape = |after: &str| {
        let digits = after.as_bytes().first_chunk::<2>();
        digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
    };
    if !encoded.split('%').skip(1).all(is_escape) {
        return Err(Problem::invalid(
            "the URL has a % that begins no escape. Write it as %25",
        ));
    }
    Ok(percent_decode_str(encoded).collect())
}

pub(crate) fn parse_offset(text: &str) -> Option<Offset> {
    let is_decimal = text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| is_decimal).map(Offset)
}

/// The parameters of a URL. An unknown one is refused, because a misspelt TTL or prefix would
/// otherwise change the meaning of the request.
#[derive(Debug)]
pub(crate) struct Query(Vec<(&'static str, Bytes)>);

impl Query {
    fn parse(query: &str, names: &'static [&'static str]) -> Result<Self, Problem> {
        let mut parsed = Self(Vec::new());
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (given, value) = pair.split_once('=').unwrap_or((pair, ""));
            let name = names.iter().find(|name| **name == given).ok_or_else(|| {
                let allowed = if names.is_empty() { &["none"] } else { names };
                let allowed = allowed.join(", ");
                Problem::invalid(format!(
                    "\"{given:.100}\" is not a parameter. Allowed: {allowed}"
                ))
            })?;
            if parsed.bytes(name).is_some() {
                return Err(Problem::invalid(format!(
                    "{name} is given twice. Remove one"
                )));
            }
            parsed
                .0
                .push((name, percent_decode(&value.replace('+', " "))?));
        }
        Ok(parsed)
    }

    pub(crate) fn bytes(&self, name: &str) -> Option<&Bytes> {
        let mut pairs = self.0.iter();
        pairs.find(|(own, _)| *own == name).map(|(_, value)| value)
    }

    /// Converts the parameter `name` with `parse`. `expected` describes the allowed values.
    pub(crate) fn parsed<T>(
        &self,
        name: &str,
        expected: impl std::fmt::Display,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>, Problem> {
        let Some(value) = self.bytes(name) else {
            return Ok(None);
        };
        let parsed = str::from_utf8(value).ok().and_then(parse);
        (parsed.map(Some)).ok_or_else(|| Problem::invalid(format!("{name} must be {expected}")))
    }

    pub(crate) fn number(
        &self,
        name: &str,
        range: RangeInclusive<u64>,
    ) -> Result<Option<u64>, Problem> {
        let expected = format_args!("a whole number from {} to {}", range.start(), range.end());
        self.parsed(name, expected, |text| {
            text.parse().ok().filter(|it| range.contains(it))
        })
    }

    pub(crate) fn flag(&self, name: &str) -> Result<bool, Problem> {
        let parse = |text: &str| text.to_ascii_lowercase().parse().ok();
        Ok(self.parsed(name, "true or false", parse)?.unwrap_or(false))
    }

    /// Returns `ttl_ms`, whose range the client checks.
    pub(crate) fn ttl(&self) -> Result<Option<Duration>, Problem> {
        let parse = |text: &str| text.parse().ok().map(Duration::from_millis);
        self.parsed("ttl_ms", "a whole number of milliseconds", parse)
    }

    /// Returns `wait_ms`, which is zero by default.
    pub(crate) fn wait(&self) -> Result<Duration, Problem> {
        let ms = self.number("wait_ms", 0..=WAIT_MS_MAX)?;
        Ok(Duration::from_millis(ms.unwrap_or(0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_keeps_any_bytes_and_refuses_what_it_cannot_be_sure_of() {
        let parse = |query| Query::parse(query, &["prefix", "ttl_ms"]);
        let query = parse("prefix=a+b%2B%ff=&").unwrap();
        assert_eq!(query.bytes("prefix").unwrap(), &b"a b+\xff="[..]);
        for wrong in ["ttl=10", "prefix=a&prefix=b", "prefix=100%", "prefix=%zz"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
        assert_eq!(decode_name("a+b%2F//%25").unwrap(), "a+b///%");
    }
}
