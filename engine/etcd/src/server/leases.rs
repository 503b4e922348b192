//! The service Lease. Grants and revokes are commands, and only the leader knows the time left.

use super::call::{Answer, Call, Sink, Source};
use super::kv;
use super::member::{TIMEOUT, in_time, random_id};
use crate::api::error::{Error, Result};
use crate::api::messages::{Done, Empty, GrantRequest, LeaseId, LeaseResponse};
use crate::api::reply::{Field, Reply};
use crate::state::machine::Question;
use crate::state::store::TTL_MIN;
use prost::Message;
use std::borrow::Cow;
use std::time::{Duration, Instant};

/// A client counts a TTL from its arrival. So a later response of the leader is asked for again.
const FRESH: Duration = Duration::from_secs(1);

pub async fn grant(call: &Call, GrantRequest { ttl, id }: GrantRequest) -> Result<Answer> {
    let id = if id == 0 { random_id() } else { id };
    let outcome = call
        .member
        .propose(|command| command.grant = Some(GrantRequest { ttl, id }))
        .await?;
    Ok(call.answer(&LeaseResponse {
        header: call.member.header(outcome.revision),
        id,
        ttl: ttl.max(TTL_MIN),
        ..LeaseResponse::default()
    }))
}

pub async fn revoke(call: &Call, lease: LeaseId) -> Result<Answer> {
    kv::answer_write(
        call,
        call.member
            .propose(|command| command.revoke = Some(lease))
            .await?,
    )
    .await
}

pub async fn keep_alive(call: Call, mut source: Source, sink: Sink) -> Result<()> {
    while let Some(request) = source.next().await? {
        let LeaseId { id, .. } = call.format.decode(request)?;
        sink.send(call.reply(&ask(&call, id, true).await?)).await?;
    }
    Ok(())
}

pub async fn time_to_live(call: &Call, LeaseId { id, keys }: LeaseId) -> Result<Answer> {
    let mut response = ask(call, id, false).await?;
    if !keys {
        return Ok(call.answer(&response));
    }
    call.member.catch_up().await?;
    let (view, format) = (call.member.machine.lock().store.keys.clone(), call.format);
    let (reply, mut charge) = call
        .scan(view.bytes as usize, move || {
            response.keys = view.of_lease(id).cloned().collect();
            Ok(Reply::of(format, &response))
        })
        .await?;
    charge.shrink_to(reply.bytes());
    Ok(Answer(reply, charge))
}

pub async fn list(call: &Call, _: Empty) -> Result<Answer> {
    call.member.catch_up().await?;
    let head = call.reply(&Done {
        header: call.member.header_of_now(),
    });
    let view = call.member.machine.lock().store.leases.clone();
    let (reply, charge) = call
        .scan(view.len() * size_of::<i64>(), move || {
            Ok(head.with_items(
                Field::Many(2, "leases"),
                view.keys().copied().collect(),
                |&id| Cow::<LeaseId>::Owned(LeaseId { id, keys: false }),
            ))
        })
        .await?;
    Ok(Answer(reply, charge))
}

async fn ask(call: &Call, lease: i64, renews: bool) -> Result<LeaseResponse> {
    let (start, question) = (
        Instant::now(),
        Question {
            lease,
            renews,
            member: 0,
        },
    );
    while start.elapsed() < TIMEOUT {
        // Taken first, so that the lease is known to be alive at the header's revision.
        let (sent, header) = (Instant::now(), call.member.header_of_now());
        let response = in_time(call.member.node.ask_leader(question.encode_to_vec())).await?;
        if sent.elapsed() < FRESH {
            return Ok(LeaseResponse {
                header,
                ..LeaseResponse::decode(&*response)?
            });
        }
    }
    Err(Error::TIMEOUT)
}
