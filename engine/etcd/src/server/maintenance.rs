//! etcd's Maintenance service: alarms, status, hashes and leadership transfer.

use super::call::{BudgetedResponse, Call};
use super::member::{Member, QUORUM_TIMEOUT};
use crate::api::error::{Error, FAILED_PRECONDITION, Result, UNAVAILABLE, UNIMPLEMENTED};
use crate::api::interval::KeyRange;
use crate::api::messages::{
    Alarm, AlarmRequest, AlarmResponse, CLUSTER_VERSION, Done, ETCD_VERSION, Empty, HashResponse,
    MoveLeaderRequest, Revision, StatusResponse, Upgrade, action, alarm,
};
use crate::state::ids::member_id;
use crate::state::keys::{KeyOrder, WorkBudget};
use quorate_engine::client::ErrorCode;
use quorate_engine::{Fault, Status};
use std::hash::Hasher;

/// Returns a NOSPACE alarm for this member if the store has reached its quota or the disk is full.
fn local_nospace_alarm(member: &Member) -> Option<Alarm> {
    let is_full =
        member.state_machine.lock().store.used_quota_bytes() >= member.limits.storage_quota_bytes;
    (is_full || member.health().is_disk_full).then_some(Alarm {
        member_id: member.info.id,
        alarm: alarm::NOSPACE,
    })
}

pub fn active_alarms(member: &Member) -> Vec<Alarm> {
    let mut alarms = member.state_machine.lock().store.cluster.alarms.clone();
    alarms.extend(local_nospace_alarm(member).filter(|own| !alarms.contains(own)));
    alarms
}

pub async fn alarm(call: &Call, request: AlarmRequest) -> Result<BudgetedResponse> {
    let member = &call.member;
    let action = request.action;
    let named = Alarm {
        member_id: request.member_id,
        alarm: request.alarm,
    };
    member.catch_up().await?;
    let mut listed = active_alarms(member);
    if action == action::GET {
        listed.retain(|one| [alarm::NONE, one.alarm].contains(&named.alarm));
    } else {
        member
            .state_machine
            .lock()
            .store
            .auth
            .require_root_role(&call.caller)?;
        let is_known = [alarm::NOSPACE, alarm::CORRUPT].contains(&named.alarm);
        Error::new(
            UNIMPLEMENTED,
            "only the alarms NOSPACE and CORRUPT can be raised",
        )
        .unless(action == action::DEACTIVATE || is_known)?;
        Error::NO_SPACE.unless(
            action == action::ACTIVATE || local_nospace_alarm(member) != Some(named.clone()),
        )?;
        call.propose(|command| command.alarm = Some(request))
            .await?;
        listed = Vec::from_iter(
            (action == action::ACTIVATE || listed.contains(&named)).then_some(named),
        );
    }
    Ok(call.unary_response(&AlarmResponse {
        header: member.current_response_header(),
        alarms: listed,
    }))
}

pub async fn status(call: &Call, _: Empty) -> Result<BudgetedResponse> {
    let member = &call.member;
    let status = call.member.node.status();
    let header = member.current_response_header();
    let alarms = active_alarms(member);
    let alarms = alarms.iter().map(|one| match one.alarm {
        alarm::CORRUPT => format!("memberID:{} alarm:CORRUPT", one.member_id),
        _ => format!("memberID:{} alarm:NOSPACE", one.member_id),
    });
    let (bytes, is_loading) = {
        let state = member.state_machine.lock();
        (
            state.store.used_quota_bytes().max(1),
            state.is_loading_snapshot(),
        )
    };
    let loading = is_loading.then(|| "this member is loading a snapshot".to_owned());
    Ok(call.unary_response(&StatusResponse {
        version: ETCD_VERSION.to_owned(),
        storage_version: CLUSTER_VERSION.to_owned(),
        db_size: bytes,
        db_size_in_use: bytes,
        db_size_quota: member.limits.storage_quota_bytes,
        leader: status.leader.map_or(0, member_id),
        raft_index: status.committed,
        raft_applied_index: status.applied,
        raft_term: header.as_ref().map_or(0, |header| header.raft_term),
        errors: status_error_messages(&status)
            .chain(loading)
            .chain(
                member
                    .is_pending_voter()
                    .then(|| Error::NO_VOTE.to_string()),
            )
            .chain(alarms)
            .collect(),
        is_learner: !status.is_voter,
        downgrade_info: Some(Empty {}),
        header,
    }))
}

/// Returns the error messages for a Status response. A missing leader is reported in etcd's
/// wording, because clients match on it.
fn status_error_messages(status: &Status) -> impl Iterator<Item = String> {
    let no_leader = status
        .leader
        .is_none()
        .then(|| Error::NO_LEADER.to_string());
    let fault = status
        .health
        .fault
        .filter(|fault| *fault != Fault::NoLeader);
    no_leader
        .into_iter()
        .chain(fault.map(|fault| fault.to_string()))
}

/// Responds with only a header. Used for RPCs that are no-ops here, such as Defragment.
pub async fn respond_with_header_only(call: &Call, _: Empty) -> Result<BudgetedResponse> {
    Ok(call.unary_response(&Done {
        header: call.member.current_response_header(),
    }))
}

pub async fn hash(call: &Call, Revision { revision }: Revision) -> Result<BudgetedResponse> {
    let store = call.member.lock_state().await?.store.clone();
    store.auth.require_root_role(&call.caller)?;
    let keys = store.keys;
    let header = call.member.response_header(keys.revision);
    let hash_revision = keys.resolve_read_revision(revision)?;
    let (response, _) = call
        .run_blocking_scan(0, move || {
            let mut hasher = siphasher::sip::SipHasher13::new();
            let mut bytes = Vec::new();
            keys.scan(
                KeyRange(&[0], &[0]),
                hash_revision,
                KeyOrder::Ascending,
                &mut WorkBudget(usize::MAX),
                |entry| {
                    bytes.clear();
                    entry.fields().encode(&mut bytes);
                    hasher.write(&bytes);
                    true
                },
            )?;
            Ok(HashResponse {
                header,
                hash: hasher.finish() as u32,
                compact_revision: keys.compact_revision,
                hash_revision,
            })
        })
        .await?;
    Ok(call.unary_response(&response))
}

/// Raises the cluster's state version. It cannot be lowered again.
pub async fn upgrade_state_version(call: &Call, request: Upgrade) -> Result<BudgetedResponse> {
    let member = &call.member;
    let version = u16::try_from(request.version.max(2)).unwrap_or(u16::MAX);
    if member.state_version() < version
        && let Err(error) = member.node.raise_version(version).await
    {
        let text = error.to_string().replace("quorate-engine", "quorate-etcd");
        return Err(Error::new(FAILED_PRECONDITION, text));
    }
    Ok(call.unary_response(&Upgrade {
        header: member.current_response_header(),
        version: version.max(member.state_version()).into(),
    }))
}

pub async fn move_leader(call: &Call, request: MoveLeaderRequest) -> Result<BudgetedResponse> {
    let node = &call.member.node;
    let status = call.member.node.status();
    Error::NOT_LEADER.unless(status.leads)?;
    let target = status
        .voters
        .into_iter()
        .find(|id| member_id(*id) == request.target_id)
        .ok_or(Error::BAD_TRANSFEREE)?;
    let order = async {
        node.client()
            .await?
            .end_epoch(target)
            .await
            .map_err(|error| match error.error_code() {
                Some(ErrorCode::POLICY_VIOLATION) => Error::new(FAILED_PRECONDITION, error),
                _ => Error::new(UNAVAILABLE, error),
            })
    };
    tokio::time::timeout(QUORUM_TIMEOUT, order)
        .await
        .map_err(|_| Error::TIMEOUT)??;
    call.member.catch_up().await?;
    Error::new(
        UNAVAILABLE,
        "another member has won the election. Try again",
    )
    .unless(node.status().leader == Some(target))?;
    respond_with_header_only(call, Empty {}).await
}
