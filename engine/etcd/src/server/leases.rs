//! etcd's Lease service. Grants and revocations go through the log, but only the leader tracks the
//! remaining TTLs.

use super::admission::{RequiredPermission, revalidate_token};
use super::call::{BudgetedResponse, Call};
use super::member::random_id;
use super::sink::ResponseSink;
use super::source::RequestSource;
use super::{kv, renewals};
use crate::api::error::{Error, Result};
use crate::api::messages::{Done, Empty, GrantRequest, LeaseId, LeaseResponse};
use crate::api::reply::{Field, MessageItemEncoder, Reply};
use crate::state::machine::{Question, State};
use crate::state::rights::{AccessKind, Caller};
use crate::state::shown::KeyOnlyEncoder;
use crate::state::store::{LEASE_TTL_S_MIN, Store};

pub async fn grant(
    call: &Call,
    GrantRequest { ttl, id }: GrantRequest,
) -> Result<BudgetedResponse> {
    let id = if id == 0 { random_id() } else { id };
    let outcome = call
        .propose(|command| command.grant = Some(GrantRequest { ttl, id }))
        .await?;
    Ok(call.unary_response(&LeaseResponse {
        header: call.member.response_header(outcome.revision),
        id,
        ttl: ttl.max(LEASE_TTL_S_MIN),
        ..LeaseResponse::default()
    }))
}

pub async fn revoke(call: &Call, lease: LeaseId) -> Result<BudgetedResponse> {
    let proposal = call.propose(|command| command.revoke = Some(lease));
    kv::build_write_response(call, proposal.await?).await
}

/// Checks that the caller has `access` to every key attached to the given leases.
fn check_lease_permissions(
    store: &Store,
    caller: &Caller,
    access: AccessKind,
    mut leases: impl Iterator<Item = i64>,
) -> Result<()> {
    store.auth.require_login(caller)?;
    let rights = store.auth.key_permissions(caller);
    leases.try_for_each(|id| rights.check_lease(access, id, &store.keys))
}

/// Serves a LeaseKeepAlive stream. Requests that have already arrived are forwarded to the leader
/// in one batch.
pub async fn keep_alive(call: &Call, source: &RequestSource, sink: &ResponseSink) -> Result<()> {
    while let Some(first) = source.next().await? {
        let mut next = Some(first);
        let mut leases = Vec::new();
        while let Some(request) = next {
            leases.push(call.format.decode::<LeaseId>(request)?.id);
            next = match leases.len() {
                renewals::LEASES_PER_CALL_MAX => None,
                _ => source.next_buffered()?,
            };
        }
        let may_renew = |state: &State| {
            Error::TIMEOUT.unless(!state.is_loading_snapshot())?;
            check_lease_permissions(
                &state.store,
                &call.caller,
                AccessKind::Write,
                leases.iter().copied(),
            )
        };
        revalidate_token(call, RequiredPermission::Login).await?;
        call.check_permission(may_renew).await?;
        let (header, ttls) = renewals::renew(&call.member, leases.clone()).await?;
        for (id, ttl) in leases.into_iter().zip(ttls) {
            sink.send(call.encode_reply(&LeaseResponse {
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

pub async fn time_to_live(call: &Call, LeaseId { id, keys }: LeaseId) -> Result<BudgetedResponse> {
    let question = Question {
        lease: id,
        ..Question::default()
    };
    let (header, response) = renewals::query_leader(&call.member, &question).await?;
    let response = LeaseResponse { header, ..response };
    if !keys {
        return Ok(call.unary_response(&response));
    }
    call.member.catch_up().await?;
    let (store, format) = (call.member.lock_state().await?.store.clone(), call.format);
    check_lease_permissions(&store, &call.caller, AccessKind::Read, [id].into_iter())?;
    let view = store.keys;
    let with_keys = move || {
        let entries: Vec<_> = view.lease_entries(id).cloned().collect();
        let head = Reply::from_message(format, &response);
        let bytes = size_of_val(&entries[..]);
        (
            head.with_list_field(Field::Many(5, "keys"), entries, KeyOnlyEncoder),
            bytes,
        )
    };
    let (reply, charge) = call.run_scan_of_unknown_size(with_keys).await?;
    Ok(BudgetedResponse(reply, charge))
}

pub async fn list(call: &Call, _: Empty) -> Result<BudgetedResponse> {
    call.member.catch_up().await?;
    let head = call.encode_reply(&Done {
        header: call.member.current_response_header(),
    });
    let (store, caller) = (
        call.member.lock_state().await?.store.clone(),
        call.caller.clone(),
    );
    let (reply, charge) = call
        .run_blocking_scan(store.leases.len() * size_of::<i64>(), move || {
            check_lease_permissions(
                &store,
                &caller,
                AccessKind::Read,
                store.leases.keys().copied(),
            )?;
            Ok(head.with_list_field(
                Field::Many(2, "leases"),
                store.leases.keys().copied().collect(),
                MessageItemEncoder(|&id| LeaseId { id, keys: false }),
            ))
        })
        .await?;
    Ok(BudgetedResponse(reply, charge))
}
