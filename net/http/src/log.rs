//! Appends a record to the log, and reads the log's records.

use crate::budget::charged_json_response;
use crate::json_bytes::Text;
use crate::problem::Problem;
use crate::request::{Request, parse_offset};
use crate::response::{OffsetText, Response};
use crate::tokens::{LogPosition, Token};
use crate::writes::{WriteHeaders, stored_response};
use quorate_client::internal::ResumableReader;
use quorate_client::{BatchBuilder, Bytes, Condition, Headers, LogRecord, NewRecord, Start};
use quorate_format::wall_clock::unix_ms;
use serde::Serialize;
use serde::ser::{SerializeSeq, Serializer};
use tokio::time::{Instant, sleep_until};

const DEFAULT_LIMIT: u64 = 1000;
const LIMIT_MAX: u64 = 100_000;

pub(crate) async fn append(mut request: Request) -> Result<Response, Problem> {
    let end = (request.query(&["if_end"])?).parsed("if_end", "an offset", parse_offset)?;
    let value = request.value().await?;
    let headers = WriteHeaders::parse_without_preconditions(&request)?;
    if headers.has_idempotency_key() {
        let text = "an append takes no Idempotency-Key. With if_end, it is never stored twice";
        return Err(Problem::invalid(text));
    }
    let conditions = headers.fence().into_iter().chain(end.map(Condition::End));
    let conditions = Vec::from_iter(conditions.map(|it| (it.name(), it.value())));
    let record_headers = conditions
        .iter()
        .map(|(name, value)| (*name, Some(&**value)));
    let mut batch = BatchBuilder::with_capacity(value.len());
    batch.push(NewRecord {
        headers: &Vec::from_iter(record_headers),
        ..NewRecord::value(unix_ms(), &value)
    });
    let result = request.client().append(batch.build().into()).await;
    result
        .map(stored_response)
        .map_err(|error| headers.to_problem(error))
}

#[derive(Serialize)]
struct Page<'a> {
    records: Vec<RecordJson<'a>>,
    position: String,
    /// The offset of `position`, which is the end of the log if the reader has caught up.
    next_offset: OffsetText,
}

#[derive(Serialize)]
struct RecordJson<'a> {
    offset: OffsetText,
    timestamp_ms: i64,
    #[serde(flatten)]
    key: Text<'a>,
    #[serde(flatten)]
    value: Text<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    headers: Option<HeadersJson<'a>>,
}

/// The headers of a record, which are encoded one by one because there can be millions.
struct HeadersJson<'a>(&'a Headers<Bytes>);

impl Serialize for HeadersJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct HeaderJson<'a> {
            #[serde(flatten)]
            name: Text<'a>,
            #[serde(flatten)]
            value: Text<'a>,
        }
        let mut list = serializer.serialize_seq(Some(self.0.len()))?;
        for (name, value) in self.0 {
            list.serialize_element(&HeaderJson {
                name: Text::named("name", Some(&name)),
                value: Text::named("value", value.as_deref()),
            })?;
        }
        list.end()
    }
}

impl<'a> RecordJson<'a> {
    fn new(record: &'a LogRecord) -> Self {
        Self {
            offset: OffsetText(record.offset),
            timestamp_ms: record.timestamp,
            key: Text::named("key", record.key.as_deref()),
            value: Text::named("value", record.value.as_deref()),
            headers: (!record.headers.is_empty()).then_some(HeadersJson(&record.headers)),
        }
    }
}

pub(crate) async fn read(request: Request) -> Result<Response, Problem> {
    let query = request.query(&["from", "limit", "wait_ms"])?;
    let limit = query
        .number("limit", 1..=LIMIT_MAX)?
        .unwrap_or(DEFAULT_LIMIT) as usize;
    let wait_until = Instant::now() + query.wait()?;
    let from = query.bytes("from").map_or(&b"earliest"[..], |from| from);
    let mut reader = open_reader(&request, from).await?;

    // A response without records may only have passed control records. An empty page must mean that
    // the caller has reached the end.
    let mut records = reader.next_records().await?;
    while records.is_empty() && !reader.is_at_end() {
        records = reader.next_records().await?;
    }
    while records.is_empty() && Instant::now() < wait_until {
        records = tokio::select! {
            records = reader.next_records() => records?,
            () = sleep_until(wait_until) => break,
            () = request.shared.stopping() => break,
        };
    }
    request.shared.callers.revalidate(&request.session)?;

    let mut position = reader.position();
    if let Some(first_omitted) = records.get(limit) {
        position.offset = first_omitted.offset;
    }
    let page = Page {
        records: records.iter().take(limit).map(RecordJson::new).collect(),
        next_offset: OffsetText(position.offset),
        position: LogPosition(position).encode(),
    };
    charged_json_response(request.budgets(), &page)
}

async fn open_reader(request: &Request, from: &[u8]) -> Result<ResumableReader, Problem> {
    let start = match from {
        b"earliest" => Start::Earliest,
        b"latest" => Start::Latest,
        _ if let Some(offset) = str::from_utf8(from).ok().and_then(parse_offset) => {
            Start::At(offset)
        }
        _ => {
            return Ok(request
                .client()
                .resume_records(&LogPosition::decode("from", from)?.0));
        }
    };
    Ok(request.client().begin_records(start).await?)
}
