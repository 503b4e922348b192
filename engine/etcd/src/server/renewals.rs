//! Asks the leader about leases. The renewals of all streams that wait share one question, and so
//! one round of the quorum.

use super::member::{Member, Renewal, TIMEOUT, in_time};
use crate::api::error::{Error, Result};
use crate::api::messages::{Header, LeaseResponse};
use crate::api::schema::Message;
use crate::state::machine::{Question, Renewed};
use futures_util::{StreamExt, TryStreamExt, stream};
use prost::Message as _;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// A client counts a TTL from its arrival. So a later response of the leader is asked for again.
const FRESH: Duration = Duration::from_secs(1);
/// The leases of one [`renew`], and of one question. That has up to 10 bytes for each, and the
/// engine takes 32 KiB.
pub const LEASES_MAX: usize = 1024;
const QUESTION_LEASES_MAX: usize = 3 * LEASES_MAX;
/// So many questions are in flight.
pub const ASKERS: usize = 3;
/// Each asker has so many in flight to a leader that takes one lease at a time.
const SINGLE_QUESTIONS: usize = 64;

/// The TTL of each lease, which is 0 if it has ended.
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

/// One of the askers. It runs as long as the member.
pub async fn keep_asking(member: &Member) {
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
    let (mut next, mut waiting, mut leases) = (queue.recv().await, Vec::new(), 0);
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
        single.buffered(SINGLE_QUESTIONS).try_collect().await?,
    ))
}

/// The leader's response, and a header from before it: a lease that it calls alive was so at the
/// header's revision.
pub async fn ask<R: Message>(member: &Member, question: &Question) -> Result<(Option<Header>, R)> {
    let start = Instant::now();
    while start.elapsed() < TIMEOUT {
        let (sent, header) = (Instant::now(), member.header_of_now());
        let response = in_time(member.node.ask_leader(question.encode_to_vec())).await?;
        if sent.elapsed() < FRESH {
            return Ok((header, R::decode(&*response)?));
        }
    }
    Err(Error::TIMEOUT)
}
