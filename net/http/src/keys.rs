//! Gets, puts and deletes one key, whose value is the raw body.

use crate::budget::charged;
use crate::json_bytes::Text;
use crate::preconditions::Preconditions;
use crate::problem::{Code, Problem};
use crate::request::Request;
use crate::response::{OffsetText, Response, insert_etag, insert_header, new_response, to_millis};
use crate::writes::{WriteHeaders, stored_response};
use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::HeaderName;
use quorate_client::{KeyError, Offset, Write};
use serde::Serialize;

const TTL_HEADER: HeaderName = HeaderName::from_static("quorate-ttl-ms");
const TIME_LEFT_HEADER: HeaderName = HeaderName::from_static("quorate-time-left-ms");

/// The most attempts at a write whose preconditions need a read, while others change its key.
const ATTEMPTS_MAX: usize = 20;

pub(crate) async fn get(request: Request, key: Bytes) -> Result<Response, Problem> {
    request.query(&[])?;
    let preconditions = Preconditions::parse(&request.head.headers)?;
    let lookup = request.client().get(&key).await?;
    let entry =
        (lookup.entry).ok_or_else(|| Problem::new(Code::Absent, "the key does not exist"))?;
    if preconditions.fails_if_match(Some(entry.offset)) {
        return Err(precondition_problem(&key, Some(entry.offset)));
    }
    let (status, value) = if preconditions.fails_if_none_match(Some(entry.offset)) {
        (StatusCode::NOT_MODIFIED, Bytes::new())
    } else {
        (StatusCode::OK, charged(request.budgets(), entry.value)?)
    };
    let mut response = new_response("application/octet-stream", value);
    *response.status_mut() = status;
    insert_etag(&mut response, entry.offset);
    for (name, time) in [
        (TTL_HEADER, entry.ttl),
        (TIME_LEFT_HEADER, lookup.time_left),
    ] {
        if let Some(time) = time {
            insert_header(&mut response, name, to_millis(time));
        }
    }
    Ok(response)
}

pub(crate) async fn put(mut request: Request, key: Bytes) -> Result<Response, Problem> {
    let ttl = request.query(&["ttl_ms"])?.ttl()?;
    let mut write = Write::put(&key, request.value().await?);
    if let Some(ttl) = ttl {
        write = write.with_ttl(ttl);
    }
    let offset = store(&request, &key, write).await?;
    let mut response = stored_response(offset);
    insert_etag(&mut response, offset);
    Ok(response)
}

pub(crate) async fn delete(request: Request, key: Bytes) -> Result<Response, Problem> {
    request.query(&[])?;
    Ok(stored_response(
        store(&request, &key, Write::delete(&key)).await?,
    ))
}

async fn store(request: &Request, key: &[u8], write: Write) -> Result<Offset, Problem> {
    let preconditions = Preconditions::parse(&request.head.headers)?;
    let headers = WriteHeaders::parse(request)?;
    let write = match preconditions.as_condition() {
        Some(condition) => write.only_if(condition),
        // The client refuses an idempotency key without an exact condition.
        None if preconditions.is_empty() || headers.has_idempotency_key() => write,
        None => return Box::pin(read_and_store(request, key, write, preconditions, headers)).await,
    };
    let result = headers.store(request.client(), vec![write]).await;
    result.map_err(|error| headers.to_problem(error))
}

/// Checks preconditions that the log has no condition for, and stores `write` if the key is then
/// still as it was read.
async fn read_and_store(
    request: &Request,
    key: &[u8],
    write: Write,
    preconditions: Preconditions,
    headers: WriteHeaders<'_>,
) -> Result<Offset, Problem> {
    for _ in 0..ATTEMPTS_MAX {
        let lookup = request.client().get(key).await?;
        let current = lookup.entry.as_ref().map(|entry| entry.offset);
        if preconditions.fails_if_match(current) || preconditions.fails_if_none_match(current) {
            return Err(precondition_problem(key, current));
        }
        let unchanged = lookup.unchanged();
        let own_condition = unchanged.name();
        match headers
            .store(request.client(), vec![write.clone().only_if(unchanged)])
            .await
        {
            Err(KeyError::ConditionFailed(failed)) if failed.name == own_condition => {}
            result => return result.map_err(|error| headers.to_problem(error)),
        }
    }
    let text = "the key changes too often for these preconditions. Try again, or name one ETag";
    Err(Problem::new(Code::TooManyRequests, text))
}

fn precondition_problem(key: &[u8], current: Option<Offset>) -> Problem {
    #[derive(Serialize)]
    struct Members<'a> {
        #[serde(flatten)]
        key: Text<'a>,
        actual_offset: Option<OffsetText>,
    }
    let text = "If-Match or If-None-Match does not hold for the key's current ETag";
    Problem::new(Code::ConditionFailed, text).with(Members {
        key: Text::key(key),
        actual_offset: current.map(OffsetText),
    })
}
