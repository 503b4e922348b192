//! Streams the changes of the keys with a prefix, as one JSON object for each line.
//!
//! The first line is sent at once, so that an invalid position gets its status code. A stream never
//! ends in silence: its last line has the error, and an idle one has a line without changes every
//! few seconds. The next Fetch is sent only when the caller has taken the previous line.

use crate::budget::charged;
use crate::json_bytes::Text;
use crate::problem::Problem;
use crate::request::Request;
use crate::response::{OffsetText, Response, insert_header, json_line, new_response, to_millis};
use crate::tokens::{Token, WatchPosition};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use http_body_util::{Either, StreamBody};
use hyper::body::Frame;
use hyper::header::HeaderName;
use quorate_client::Change;
use quorate_client::internal::ResumableReader;
use serde::Serialize;
use std::time::Duration;
use tokio::time::Instant;

/// The longest time without a line while the leader responds.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Serialize)]
struct Line<'a> {
    changes: Vec<ChangeJson<'a>>,
    position: String,
}

#[derive(Serialize)]
struct ErrorLine {
    error: Problem,
}

#[derive(Serialize)]
struct ChangeJson<'a> {
    #[serde(flatten)]
    key: Text<'a>,
    #[serde(flatten)]
    value: Text<'a>,
    offset: OffsetText,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<u64>,
    ends_atomic_write: bool,
}

impl<'a> ChangeJson<'a> {
    fn new(change: &'a Change) -> Self {
        Self {
            key: Text::key(&change.key),
            value: Text::named("value", change.value.as_deref()),
            offset: OffsetText(change.offset),
            ttl_ms: change.ttl.map(to_millis),
            ends_atomic_write: change.ends_atomic_write,
        }
    }
}

struct Watcher {
    request: Request,
    reader: ResumableReader,
    /// When a line is due even if it has no changes.
    heartbeat_at: Instant,
}

impl Watcher {
    async fn next_line(&mut self) -> Result<Bytes, Problem> {
        let Self {
            request, reader, ..
        } = self;
        loop {
            let changes = tokio::select! {
                changes = reader.next_changes() => changes,
                () = request.shared.stopping() => return Err(Problem::stopping()),
            };
            // The leader keeps a connection open when its user's password changes.
            request.shared.callers.revalidate(&request.session)?;
            let changes = changes?;
            if !changes.is_empty() || self.heartbeat_at <= Instant::now() {
                self.heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;
                let line = Line {
                    changes: changes.iter().map(ChangeJson::new).collect(),
                    position: WatchPosition(reader.position()).encode(),
                };
                return charged(request.budgets(), json_line(&line));
            }
        }
    }
}

pub(crate) async fn watch(request: Request) -> Result<Response, Problem> {
    let query = request.query(&["prefix", "from"])?;
    let prefix = query.bytes("prefix").cloned().unwrap_or_default();
    let from = query
        .bytes("from")
        .map(|text| WatchPosition::decode("from", text));
    let from = from.transpose()?.map(|WatchPosition(position)| position);
    let mut watcher = Watcher {
        reader: request
            .client()
            .resume_watch(&prefix, from.as_ref())
            .await?,
        request,
        heartbeat_at: Instant::now(),
    };
    let first_line = watcher.next_line().await?;
    let later_lines = stream::unfold(Some(watcher), |watcher| async move {
        let mut watcher = watcher?;
        Some(match watcher.next_line().await {
            Ok(line) => (line, Some(watcher)),
            Err(error) => (json_line(&ErrorLine { error }), None),
        })
    });
    let lines = stream::iter([first_line]).chain(later_lines);
    let frames = lines.map(|line| Ok(Frame::data(line))).boxed();
    let mut response = new_response("application/x-ndjson", Bytes::new());
    *response.body_mut() = Either::Right(StreamBody::new(frames));
    // nginx would otherwise hold the lines back until its buffer is full.
    insert_header(
        &mut response,
        HeaderName::from_static("x-accel-buffering"),
        "no",
    );
    Ok(response)
}
