//! Forwards lease renewals and TTL queries to the leader. Pending renewals from all streams are
//! batched into one request, which costs one quorum round trip.

use super::member::{LeaseRenewalRequest, Member, QUORUM_TIMEOUT, with_timeout};
use crate::api::error::{Error, Result};
use crate::api::messages::Header;
use crate::api::schema::Message;
use crate::state::machine::{Question, Renewed};
use crate::state::store::LeaseAgesChange;
use prost::Message as _;
use quorate_engine::internal::AgesRecord;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// The maximum latency at which the leader's response about a lease is still used. Slower requests
/// are retried, because clients count the TTL from when they receive it.
const LEADER_RESPONSE_AGE_MAX: Duration = Duration::from_secs(1);
/// The maximum number of leases in one [`renew`] call.
pub const LEASES_PER_CALL_MAX: usize = 1024;
/// The maximum number of leases in one request to the leader. Each takes up to 10 bytes, and the
/// engine accepts 32 KiB.
const LEASES_PER_LEADER_QUERY_MAX: usize = 3 * LEASES_PER_CALL_MAX;
/// The number of worker tasks that send renewal batches to the leader concurrently.
pub const WORKER_COUNT: usize = 3;

/// Renews `leases` at the leader. Returns a response header and each lease's TTL, which is 0 if it
/// has expired.
pub async fn renew(member: &Member, leases: Vec<i64>) -> Result<(Option<Header>, Vec<i64>)> {
    assert!(leases.len() <= LEASES_PER_CALL_MAX);
    let (result_sender, result) = oneshot::channel();
    let _ = member.lease_renewal_queue.0.send(LeaseRenewalRequest {
        leases,
        result_sender,
    });
    let result = tokio::time::timeout(QUORUM_TIMEOUT, result).await;
    result
        .ok()
        .and_then(|sent| sent.ok())
        .ok_or(Error::TIMEOUT)?
}

/// Runs a worker that sends queued lease renewals to the leader in batches. Never returns.
pub async fn run_worker(member: &Member) {
    loop {
        let mut waiting = take_queued_renewals(member).await;
        // A stream that has ended must not keep its leases alive.
        waiting.retain(|one| !one.result_sender.is_closed());
        if waiting.is_empty() {
            continue;
        }
        member.lease_renewal_rounds.fetch_add(1, Ordering::Relaxed);
        let leases = waiting.iter().flat_map(|one| &one.leases).copied();
        let mut result = (renew_all(member, leases.collect()).await)
            .map(|(header, ttls)| (header, ttls.into_iter()));
        for LeaseRenewalRequest {
            leases,
            result_sender,
        } in waiting
        {
            let _ = result_sender.send(match &mut result {
                Ok((header, ttls)) => Ok((header.clone(), ttls.take(leases.len()).collect())),
                Err(error) => Err(error.clone()),
            });
        }
    }
}

async fn take_queued_renewals(member: &Member) -> Vec<LeaseRenewalRequest> {
    let mut queue = member.lease_renewal_queue.1.lock().await;
    let mut next = queue.recv().await;
    let mut waiting = Vec::new();
    let mut leases = 0;
    while let Some(renewal) = next {
        leases += renewal.leases.len();
        waiting.push(renewal);
        let has_room = leases + LEASES_PER_CALL_MAX <= LEASES_PER_LEADER_QUERY_MAX;
        next = has_room.then(|| queue.try_recv().ok()).flatten();
    }
    waiting
}

async fn renew_all(member: &Member, renewals: Vec<i64>) -> Result<(Option<Header>, Vec<i64>)> {
    let question = Question {
        renewals,
        ..Question::default()
    };
    let (header, Renewed { ttls, saved }) = query_leader(member, &question).await?;
    if !saved.is_empty() {
        let change = LeaseAgesChange::new(&AgesRecord::Void(saved), 0);
        (member.propose(|command| command.lease_ages = Some(change))).await?;
        // The commit may have taken long, and clients count the TTL from the response.
        return Box::pin(renew_all(member, question.renewals)).await;
    }
    Ok((header, ttls))
}

/// Sends a lease request to the leader, and returns a header and the response.
///
/// The header is captured before sending, so that a lease reported as alive had not expired at the
/// header's revision.
pub async fn query_leader<R: Message>(
    member: &Member,
    question: &Question,
) -> Result<(Option<Header>, R)> {
    let start = Instant::now();
    while start.elapsed() < QUORUM_TIMEOUT {
        let sent = Instant::now();
        let header = member.current_response_header();
        let response = with_timeout(member.node.ask_leader(question.encode_to_vec())).await?;
        if sent.elapsed() < LEADER_RESPONSE_AGE_MAX {
            return Ok((header, R::decode(&*response)?));
        }
    }
    Err(Error::TIMEOUT)
}
