//! etcd's Lock and Election services.
//!
//! Each contender writes a *claim*, which is the key `NAME/LEASE`. The claim with the lowest create
//! revision holds the lock or leads, and every other contender watches the claim just before its
//! own. The Go client's `concurrency` recipes use the same keys, so the two interoperate.

use super::budget::Reservation;
use super::call::{BudgetedResponse, Call};
use super::sink::ResponseSink;
use super::watch::WatchStreamHandle;
use super::{kv, leases, member};
use crate::api::error::{Error, Result, UNKNOWN};
use crate::api::interval::KeyRange;
use crate::api::messages::{
    CampaignResponse, Claim, Compare, DeleteRequest, Done, GrantRequest, LeaderKey, LockResponse,
    Op, Proclamation, PutRequest, RangeRequest, TxnRequest, UnlockRequest, WatchCreate, order,
    result, sort, target,
};
use crate::api::reply::{Field, Reply};
use crate::state::entry::Entry;
use crate::state::rights::{AccessKind, Caller};
use crate::state::shown::FieldSelection;
use crate::state::txn::OpResult;
use crate::state::watches::ProgressNotifyTrigger;
use bytes::Bytes;

/// The TTL in seconds of the lease that is granted when a Lock or Campaign request specifies none.
const DEFAULT_LEASE_TTL_S: i64 = 60;

pub async fn lock(call: &Call, claim: Claim) -> Result<BudgetedResponse> {
    let (revision, LeaderKey { key, .. }) = acquire(call, claim).await?;
    Ok(call.unary_response(&LockResponse {
        header: call.member.response_header(revision),
        key,
    }))
}

pub async fn unlock(call: &Call, UnlockRequest { key }: UnlockRequest) -> Result<BudgetedResponse> {
    kv::delete(
        call,
        DeleteRequest {
            key,
            ..DeleteRequest::default()
        },
    )
    .await?;
    Ok(call.unary_response(&Done {
        header: call.member.current_response_header(),
    }))
}

pub async fn campaign(call: &Call, claim: Claim) -> Result<BudgetedResponse> {
    let (revision, leader) = acquire(call, claim).await?;
    Ok(call.unary_response(&CampaignResponse {
        header: call.member.response_header(revision),
        leader: Some(leader),
    }))
}

pub async fn proclaim(
    call: &Call,
    Proclamation { leader, value }: Proclamation,
) -> Result<BudgetedResponse> {
    let (revision, is_set) =
        write_contender_key(call, &require_leader_key(leader)?, Some(value)).await?;
    Error::new(UNKNOWN, "election: not leader").unless(is_set)?;
    Ok(call.unary_response(&Done {
        header: call.member.response_header(revision),
    }))
}

pub async fn resign(call: &Call, request: Proclamation) -> Result<BudgetedResponse> {
    let (revision, _) =
        write_contender_key(call, &require_leader_key(request.leader)?, None).await?;
    Ok(call.unary_response(&Done {
        header: call.member.response_header(revision),
    }))
}

pub async fn get_election_leader(call: &Call, claim: Claim) -> Result<BudgetedResponse> {
    let (revision, first) =
        first_key_in_range(call, &contenders_request(&claim.name, order::ASCEND)).await?;
    let first = first.ok_or(Error::new(UNKNOWN, "election: no leader"))?;
    Ok(BudgetedResponse(
        leader_response(call, revision, &first),
        Reservation::default(),
    ))
}

pub async fn observe(call: &Call, claim: Claim, sink: &ResponseSink) -> Result<()> {
    call.run_until_interrupted(stream_election_leaders(call, claim, sink))
        .await
}

async fn stream_election_leaders(call: &Call, claim: Claim, sink: &ResponseSink) -> Result<()> {
    let mut oldest = contenders_request(&claim.name, order::ASCEND);
    let mut shown = None;
    loop {
        let (now, first) = match first_key_in_range(call, &oldest).await {
            Err(error) if error == Error::COMPACTED => {
                oldest.revision = 0;
                continue;
            }
            found => found?,
        };
        let revision = if oldest.revision > 0 {
            oldest.revision
        } else {
            now
        };
        if let Some(first) = first.filter(|first| shown.as_ref() != Some(first)) {
            sink.send(leader_response(call, revision, shown.insert(first)))
                .await?;
        }
        oldest.revision =
            wait_for_key_change(call, &[(&oldest.key, &oldest.range_end)], revision).await?;
        oldest.serializable = true;
    }
}

/// Builds a `LeaderResponse` for the leader's key, without copying a large value.
fn leader_response(call: &Call, revision: i64, first: &Entry) -> Reply {
    let head = call.encode_reply(&Done {
        header: call.member.response_header(revision),
    });
    head.with_list_field(
        Field::One(2, "kv"),
        vec![first.clone()],
        FieldSelection::All,
    )
}

fn require_leader_key(leader: Option<LeaderKey>) -> Result<LeaderKey> {
    leader.ok_or(Error::new(UNKNOWN, "\"leader\" field must be provided"))
}

/// Builds a Range request for the oldest (ascending order) or newest (descending order) contender
/// key of a lock or election.
fn contenders_request(name: &[u8], sort_order: i32) -> RangeRequest {
    let [key, range_end] = [b"/", b"0"].map(|end| [name, end].concat().into());
    RangeRequest {
        key,
        range_end,
        sort_order,
        sort_target: sort::CREATE,
        limit: 1,
        ..RangeRequest::default()
    }
}

async fn first_key_in_range(call: &Call, range: &RangeRequest) -> Result<(i64, Option<Entry>)> {
    kv::execute_range(call, range)
        .await
        .map(|(revision, mut found, _)| (revision, found.entries.pop()))
}

/// Waits for a change after `revision` in any of the key ranges. Returns the revision of the
/// change, or 0 if that part of the history has been compacted.
async fn wait_for_key_change(
    call: &Call,
    intervals: &[(&Bytes, &Bytes)],
    revision: i64,
) -> Result<i64> {
    let watcher = WatchStreamHandle::open(call);
    for &(key, end) in intervals {
        let create = WatchCreate {
            key: key.clone(),
            range_end: end.clone(),
            start_revision: revision + 1,
            ..WatchCreate::default()
        };
        watcher
            .create_watch(call, create)?
            .0
            .map_err(|_| Error::BUSY)?;
    }
    loop {
        let woken = async {
            watcher.wake_signal.notified().await;
            watcher
                .take_pending_responses(call, ProgressNotifyTrigger::None)
                .await
        };
        let (due, _) = call.run_until_interrupted(woken).await?;
        if let Some(error) = due.auth_error {
            return Err(error);
        }
        let first = due
            .queued_events
            .iter()
            .find_map(|(_, changes)| changes.first());
        if let Some(revision) = first
            .map(|change| change.new.mod_revision())
            .or(due.compacted_watch.map(|_| 0))
        {
            return Ok(revision);
        }
    }
}

/// Updates a contender's key, or deletes it if `value` is `None`, provided its create revision is
/// still `own.rev`. Returns the store's revision and whether the write happened.
async fn write_contender_key(
    call: &Call,
    own: &LeaderKey,
    value: Option<Bytes>,
) -> Result<(i64, bool)> {
    let key = own.key.clone();
    let compare = Compare {
        target: target::CREATE,
        key: key.clone(),
        create_revision: Some(own.rev),
        ..Compare::default()
    };
    let write = match value {
        Some(value) => Op::Put(&PutRequest {
            key,
            value,
            lease: own.lease,
            ..PutRequest::default()
        })
        .into(),
        None => Op::Delete(&DeleteRequest {
            key,
            ..DeleteRequest::default()
        })
        .into(),
    };
    let outcome = kv::execute_txn(
        call,
        TxnRequest {
            compare: vec![compare],
            success: vec![write],
            failure: Vec::new(),
        },
    )
    .await?;
    Ok((
        outcome.revision,
        matches!(outcome.result, OpResult::Txn(true, _)),
    ))
}

/// A drop guard that removes a contender's key if its call ends without acquiring the lock.
struct ContenderGuard(Option<(Call, TxnRequest)>);

impl Drop for ContenderGuard {
    fn drop(&mut self) {
        if let Some((mut call, txn)) = self.0.take() {
            // Act as the member, because the call may have ended when its user lost permission.
            call.caller = Caller::internal();
            tokio::spawn(async move { kv::execute_txn(&call, txn).await });
        }
    }
}

/// Builds the Txn that removes an abandoned contender key.
///
/// The Txn may be applied late. It therefore keeps the key if another call has rewritten it, or if
/// it has become the oldest, since the client may have acquired the lock in another way.
fn remove_contender_txn(own: &LeaderKey, written: i64) -> TxnRequest {
    let RangeRequest { key, range_end, .. } = contenders_request(&own.name, order::NONE);
    let is_oldest = Compare {
        target: target::CREATE,
        result: result::GREATER,
        key,
        range_end,
        create_revision: Some(own.rev - 1),
        ..Compare::default()
    };
    let is_unchanged = Compare {
        target: target::MOD,
        key: own.key.clone(),
        mod_revision: Some(written),
        ..Compare::default()
    };
    let delete = DeleteRequest {
        key: own.key.clone(),
        ..DeleteRequest::default()
    };
    let inner = TxnRequest {
        compare: vec![is_unchanged],
        success: vec![Op::Delete(&delete).into()],
        failure: Vec::new(),
    };
    TxnRequest {
        compare: vec![is_oldest],
        success: Vec::new(),
        failure: vec![Op::Txn(&inner).into()],
    }
}

/// Joins the queue for a lock or election by creating or overwriting the caller's contender key.
async fn join_queue(call: Call, claim: Claim) -> Result<(LeaderKey, ContenderGuard)> {
    let Claim {
        name,
        mut lease,
        value,
    } = claim;
    if lease == 0 {
        lease = member::random_id();
        leases::grant(
            &call,
            GrantRequest {
                ttl: DEFAULT_LEASE_TTL_S,
                id: lease,
            },
        )
        .await?;
    }
    let end = format!(
        "/{}{:x}",
        if lease < 0 { "-" } else { "" },
        lease.unsigned_abs()
    );
    let key = Bytes::from([&name, end.as_bytes()].concat());
    let put = PutRequest {
        key: key.clone(),
        value,
        lease,
        prev_kv: true,
        ..PutRequest::default()
    };
    let outcome = kv::execute_put(&call, put).await?;
    let rev = match outcome.result {
        OpResult::Put(Some(old)) => old.create_revision(),
        _ => outcome.revision,
    };
    let own = LeaderKey {
        name,
        key,
        rev,
        lease,
    };
    let waiting = ContenderGuard(Some((call, remove_contender_txn(&own, outcome.revision))));
    Ok((own, waiting))
}

async fn acquire(call: &Call, claim: Claim) -> Result<(i64, LeaderKey)> {
    let queue = contenders_request(&claim.name, order::NONE);
    let keys = KeyRange(&queue.key, &queue.range_end);
    call.check_permission(|state| {
        (state.store.auth.key_permissions(&call.caller)).check_keys(AccessKind::Read, keys)
    })
    .await?;
    // A separate task completes the write even if the client disconnects, and then withdraws the
    // claim.
    let (own, mut waiting) = tokio::spawn(join_queue(call.clone(), claim))
        .await
        .map_err(|_| Error::STOPPED)??;
    let mut newest = contenders_request(&own.name, order::DESCEND);
    (newest.max_create_revision, newest.limit) = (own.rev, 2);
    loop {
        let (revision, found, _) = kv::execute_range(call, &newest).await?;
        match &found.entries[..] {
            [first] if first.key() == own.key => {
                waiting.0 = None;
                return Ok((revision, own));
            }
            [first, before] if first.key() == own.key => {
                wait_for_key_change(
                    call,
                    &[
                        (&own.key, &Bytes::new()),
                        (&before.to_key_value().key, &Bytes::new()),
                    ],
                    revision,
                )
                .await?
            }
            _ => return Err(Error::new(UNKNOWN, "mutex: session is expired")),
        };
    }
}
