//! etcd's Lease service. Grants and revocations go through the log, but only the leader tracks the
//! remaining TTLs.

use super::admission::{Requirement, check_token_again};
use super::call::{Call, ChargedResponse};
use super::member::random_id;
use super::sink::Sink;
use super::source::Source;
use super::{kv, renewals};
use crate::api::error::{Error, Result};
use crate::api::messages::{Done, Empty, GrantRequest, LeaseId, LeaseResponse};
use crate::api::reply::{AsMessage, Field, Reply};
use crate::state::machine::{Question, State};
use crate::state::rights::{Access, Caller};
use crate::state::shown::AsKey;
use crate::state::store::{Store, TTL_MIN};

pub async fn grant(call: &Call, GrantRequest { ttl, id }: GrantRequest) -> Result<ChargedResponse> {
    let id = if id == 0 { random_id() } else { id };
    let outcome = call
        .propose(|command| command.grant = Some(GrantRequest { ttl, id }))
        .await?;
    Ok(call.answer(&LeaseResponse {
        header: call.member.header(outcome.revision),
        id,
        ttl: ttl.max(TTL_MIN),
        ..LeaseResponse::default()
    }))
}

pub async fn revoke(call: &Call, lease: LeaseId) -> Result<ChargedResponse> {
    let proposal = call.propose(|command| command.revoke = Some(lease));
    kv::answer_write(call, proposal.await?).await
}

/// Checks that the caller has `access` to every key attached to the given leases.
fn check_leases(
    store: &Store,
    caller: &Caller,
    access: Access,
    mut leases: impl Iterator<Item = i64>,
) -> Result<()> {
    store.auth.check_login(caller)?;
    let rights = store.auth.rights(caller);
    leases.try_for_each(|id| rights.check_lease(access, id, &store.keys))
}

/// Serves a LeaseKeepAlive stream. Requests that have already arrived are forwarded to the leader
/// in one batch.
pub async fn keep_alive(call: &Call, source: &Source, sink: &Sink) -> Result<()> {
    while let Some(first) = source.next().await? {
        let mut next = Some(first);
        let mut leases = Vec::new();
        while let Some(request) = next {
            leases.push(call.format.decode::<LeaseId>(request)?.id);
            next = match leases.len() {
                renewals::LEASES_MAX => None,
                _ => source.next_buffered()?,
            };
        }
        let may_renew = |state: &State| {
            Error::TIMEOUT.unless(!state.is_loading())?;
            check_leases(
                &state.store,
                &call.caller,
                Access::Write,
                leases.iter().copied(),
            )
        };
        check_token_again(call, Requirement::Login).await?;
        call.check(may_renew).await?;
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

pub async fn time_to_live(call: &Call, LeaseId { id, keys }: LeaseId) -> Result<ChargedResponse> {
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
    let (store, format) = (call.member.state().await?.store.clone(), call.format);
    check_leases(&store, &call.caller, Access::Read, [id].into_iter())?;
    let view = store.keys;
    let with_keys = move || {
        let entries: Vec<_> = view.of_lease(id).cloned().collect();
        let head = Reply::of(format, &response);
        let bytes = size_of_val(&entries[..]);
        (
            head.with_items(Field::Many(5, "keys"), entries, AsKey),
            bytes,
        )
    };
    let (reply, charge) = call.scan_and_count(with_keys).await?;
    Ok(ChargedResponse(reply, charge))
}

pub async fn list(call: &Call, _: Empty) -> Result<ChargedResponse> {
    call.member.catch_up().await?;
    let head = call.reply(&Done {
        header: call.member.current_header(),
    });
    let (store, caller) = (
        call.member.state().await?.store.clone(),
        call.caller.clone(),
    );
    let (reply, charge) = call
        .scan(store.leases.len() * size_of::<i64>(), move || {
            check_leases(&store, &caller, Access::Read, store.leases.keys().copied())?;
            Ok(head.with_items(
                Field::Many(2, "leases"),
                store.leases.keys().copied().collect(),
                AsMessage(|&id| LeaseId { id, keys: false }),
            ))
        })
        .await?;
    Ok(ChargedResponse(reply, charge))
}
