//! The service Lease. Grants and revokes are commands, and only the leader knows the time left.

use super::call::{Answer, Call};
use super::member::random_id;
use super::sink::Sink;
use super::source::Source;
use super::{kv, renewals};
use crate::api::error::Result;
use crate::api::messages::{Done, Empty, GrantRequest, LeaseId, LeaseResponse};
use crate::api::reply::{AsMessage, Field, Reply};
use crate::state::machine::Question;
use crate::state::shown::AsKey;
use crate::state::store::TTL_MIN;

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

/// All requests that have arrived go to the leader together.
pub async fn keep_alive(call: &Call, source: &Source, sink: &Sink) -> Result<()> {
    while let Some(first) = source.next().await? {
        let (mut next, mut leases) = (Some(first), Vec::new());
        while let Some(request) = next {
            leases.push(call.format.decode::<LeaseId>(request)?.id);
            next = match leases.len() {
                renewals::LEASES_MAX => None,
                _ => source.next_at_hand()?,
            };
        }
        let (header, ttls) = renewals::renew(&call.member, leases.clone()).await?;
        for (id, ttl) in leases.into_iter().zip(ttls) {
            sink.send(call.reply(&LeaseResponse {
                header: header.clone(),
                id,
                ttl,
                ..LeaseResponse::default()
            }))
            .await?;
        }
    }
    Ok(())
}

pub async fn time_to_live(call: &Call, LeaseId { id, keys }: LeaseId) -> Result<Answer> {
    let question = Question {
        lease: id,
        ..Question::default()
    };
    let (header, response) = renewals::ask(&call.member, &question).await?;
    let response = LeaseResponse { header, ..response };
    if !keys {
        return Ok(call.answer(&response));
    }
    call.member.catch_up().await?;
    let (view, format) = (call.member.state().await?.store.keys.clone(), call.format);
    let with_keys = move || {
        let entries: Vec<_> = view.of_lease(id).cloned().collect();
        let (head, bytes) = (Reply::of(format, &response), size_of_val(&entries[..]));
        (
            head.with_items(Field::Many(5, "keys"), entries, AsKey),
            bytes,
        )
    };
    let (reply, charge) = call.scan_and_count(with_keys).await?;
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
                AsMessage(|&id| LeaseId { id, keys: false }),
            ))
        })
        .await?;
    Ok(Answer(reply, charge))
}
