//! Forwards lease renewals and TTL queries to the leader. Pending renewals from all streams are
//! batched into one request, which costs one quorum round trip.

use super::member::{Member, Renewal, TIMEOUT, with_timeout};
use crate::api::error::{Error, Result};
use crate::api::messages::{Header, LeaseResponse};
use crate::api::schema::Message;
use crate::state::machine::{Question, Renewed};
use futures_util::{StreamExt, TryStreamExt, stream};
use prost::Message as _;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// The maximum latency at which the leader's response about a lease is still used. Slower requests
/// are retried, because clients count the TTL from when they receive it.
const RESPONSE_AGE_MAX: Duration = Duration::from_secs(1);
/// The maximum number of leases in one [`renew`] call.
pub const LEASES_MAX: usize = 1024;
/// The maximum number of leases in one request to the leader. Each takes up to 10 bytes, and the
/// engine accepts 32 KiB.
const QUESTION_LEASES_MAX: usize = 3 * LEASES_MAX;
/// The number of worker tasks that send renewal batches to the leader concurrently.
pub const WORKERS: usize = 3;
/// The number of concurrent requests per worker when the leader does not support batched renewals.
const UNBATCHED_REQUESTS_MAX: usize = 64;

/// Renews `leases` at the leader. Returns a response header and each lease's TTL, which is 0 if it
/// has expired.
pub async fn renew(member: &Member, leases: Vec<i64>) -> Result<(Option<Header>, Vec<i64>)> {
    assert!(leases.len() <= LEASES_MAX);
    let (done, result) = oneshot::channel();
    let _ = member.renewals.0.send(Renewal { leases, done });
    let result = tokio::time::timeout(TIMEOUT, result).await;
    result
        .ok()
        .and_then(|sent| sent.ok())
        .ok_or(Error::TIMEOUT)?
}

/// Runs a worker that sends queued lease renewals to the leader in batches. Never returns.
pub async fn run_worker(member: &Member) {
    loop {
        let mut waiting = take_waiting(member).await;
        // A stream that has ended must not keep its leases alive.
        waiting.retain(|one| !one.done.is_closed());
        if waiting.is_empty() {
            continue;
        }
        member.renewal_rounds.fetch_add(1, Ordering::Relaxed);
        let leases = waiting.iter().flat_map(|one| &one.leases).copied();
        let mut result = (renew_all(member, leases.collect()).await)
            .map(|(header, ttls)| (header, ttls.into_iter()));
        for Renewal { leases, done } in waiting {
            let _ = done.send(match &mut result {
                Ok((header, ttls)) => Ok((header.clone(), ttls.take(leases.len()).collect())),
                Err(error) => Err(error.clone()),
            });
        }
    }
}

async fn take_waiting(member: &Member) -> Vec<Renewal> {
    let mut queue = member.renewals.1.lock().await;
    let mut next = queue.recv().await;
    let mut waiting = Vec::new();
    let mut leases = 0;
    while let Some(renewal) = next {
        leases += renewal.leases.len();
        waiting.push(renewal);
        let has_room = leases + LEASES_MAX <= QUESTION_LEASES_MAX;
        next = has_room.then(|| queue.try_recv().ok()).flatten();
    }
    waiting
}

async fn renew_all(member: &Member, renewals: Vec<i64>) -> Result<(Option<Header>, Vec<i64>)> {
    let question = Question {
        renewals,
        ..Question::default()
    };
    let (header, Renewed { ttls }) = ask(member, &question).await?;
    if ttls.len() == question.renewals.len() {
        return Ok((header, ttls));
    }
    let single = stream::iter(question.renewals).map(|lease| async move {
        let question = Question {
            lease,
            renews: true,
            ..Question::default()
        };
        let (_, LeaseResponse { ttl, .. }) = ask(member, &question).await?;
        Result::Ok(ttl)
    });
    Ok((
        header,
        single
            .buffered(UNBATCHED_REQUESTS_MAX)
            .try_collect()
            .await?,
    ))
}

/// Sends a lease request to the leader, and returns a header and the response.
///
/// The header is captured before sending, so that a lease reported as alive had not expired at the
/// header's revision.
pub async fn ask<R: Message>(member: &Member, question: &Question) -> Result<(Option<Header>, R)> {
    let start = Instant::now();
    while start.elapsed() < TIMEOUT {
        let sent = Instant::now();
        let header = member.current_header();
        let response = with_timeout(member.node.ask_leader(question.encode_to_vec())).await?;
        if sent.elapsed() < RESPONSE_AGE_MAX {
            return Ok((header, R::decode(&*response)?));
        }
    }
    Err(Error::TIMEOUT)
}
