//! etcd's KV service: Range, Put, DeleteRange, Txn and Compact.

use super::budget::Reservation;
use super::call::{BudgetedResponse, Call};
use super::dry_run::check_response_size;
use super::effects::encode_op_result;
use super::sink::ResponseSink;
use crate::api::checks::validate_op;
use crate::api::error::{Error, Result, UNIMPLEMENTED, UNKNOWN};
use crate::api::messages::{
    DeleteRequest, Header, Op, PutRequest, RangeRequest, Revision, TxnRequest, order, sort,
};
use crate::state::entry::Entry;
use crate::state::keys::WorkBudget;
use crate::state::machine::State;
use crate::state::range::{RangeResult, effective_limit, needs_sorting};
use crate::state::txn::{self, OpOutcome, OpResult};
use parking_lot::MutexGuard;
use prost::Message;

/// The target size of one RangeStream response, which may be exceeded by one key-value pair.
const RANGE_STREAM_RESPONSE_BYTES: i64 = 512 << 10;
/// The number of keys that RangeStream reads at a time, so that a slow client does not pin a long
/// result list.
const RANGE_STREAM_PAGE_KEYS: usize = 256;
/// The key that `etcdctl endpoint health` reads. It calls no health service, so this read is the
/// only way to tell it that a member is unhealthy.
const ETCDCTL_HEALTH_KEY: &[u8] = b"health";

pub async fn range(call: &Call, request: RangeRequest) -> Result<BudgetedResponse> {
    if request.key == ETCDCTL_HEALTH_KEY && request.range_end.is_empty() && !request.serializable {
        super::probes::endpoint_health(&call.member).await?;
    }
    build_response(call, start_range_read(call, &request).await?, None).await
}

pub async fn put(call: &Call, request: PutRequest) -> Result<BudgetedResponse> {
    build_write_response(call, execute_put(call, request).await?).await
}

pub async fn execute_put(call: &Call, request: PutRequest) -> Result<OpOutcome> {
    check_write(call, Op::Put(&request), &request).await?;
    call.propose(|command| command.put = Some(request)).await
}

pub async fn delete(call: &Call, request: DeleteRequest) -> Result<BudgetedResponse> {
    check_write(call, Op::Delete(&request), &request).await?;
    check_response_size(call, Op::Delete(&request)).await?;
    let proposal = call.propose(|command| command.delete = Some(request.into()));
    build_write_response(call, proposal.await?).await
}

pub async fn compact(call: &Call, request: Revision) -> Result<BudgetedResponse> {
    let proposal = call.propose(|command| command.compact = Some(request));
    build_write_response(call, proposal.await?).await
}

pub async fn txn(call: &Call, request: TxnRequest) -> Result<BudgetedResponse> {
    let writes = read_only_txn_is_linearizable(&request).is_none();
    let outcome = execute_txn(call, request).await?;
    if writes {
        build_write_response(call, outcome).await
    } else {
        build_response(call, outcome, None).await
    }
}

/// Returns whether a read-only Txn contains a linearizable Range, or `None` if the Txn contains any
/// operation other than Range.
fn read_only_txn_is_linearizable(request: &TxnRequest) -> Option<bool> {
    let mut ops = request.success.iter().chain(&request.failure);
    ops.try_fold(false, |is_linearizable, one| match one.op() {
        Some(Op::Range(range)) => Some(is_linearizable || !range.serializable),
        _ => None,
    })
}

pub async fn execute_txn(call: &Call, request: TxnRequest) -> Result<OpOutcome> {
    check_write(call, Op::Txn(&request), &request).await?;
    match read_only_txn_is_linearizable(&request) {
        None => {
            check_response_size(call, Op::Txn(&request)).await?;
            return call
                .propose(|command| command.txn = Some(request.into()))
                .await;
        }
        Some(false) if !(request.success.is_empty() && request.failure.is_empty()) => {}
        Some(_) => call.member.catch_up().await?,
    }
    if request
        .compare
        .iter()
        .all(|compare| compare.range_end.is_empty())
    {
        let op = Op::Txn(&request);
        return txn::execute_read_only(
            op,
            &mut lock_state_and_authorize(call, op).await?.store.keys,
        );
    }
    let mut view = lock_state_and_authorize(call, Op::Txn(&request))
        .await?
        .store
        .keys
        .clone();
    Ok(call
        .run_blocking_scan(0, move || {
            txn::execute_read_only(Op::Txn(&request), &mut view)
        })
        .await?
        .0)
}

pub async fn range_stream(
    call: &Call,
    mut request: RangeRequest,
    sink: &ResponseSink,
) -> Result<()> {
    validate_op(Op::Range(&request), 0)?;
    let unsupported = |what| {
        Error::new(
            UNIMPLEMENTED,
            format!("RangeStream does not support {what}"),
        )
    };
    unsupported("custom sort orders").unless(matches!(
        (request.sort_order, request.sort_target),
        (order::NONE, _) | (order::ASCEND, sort::KEY)
    ))?;
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    unsupported("revision filters").unless(filters == [0; 4])?;
    let mut left = effective_limit(&request);
    let mut whole = None;
    loop {
        let keys = if needs_sorting(&request) {
            left
        } else {
            left.min(RANGE_STREAM_PAGE_KEYS)
        };
        request.limit = i64::try_from(keys).unwrap_or(0);
        let (now, mut page, lists) = execute_range(call, &request).await?;
        let (revision, count) = *whole.get_or_insert((now, page.count));
        left -= page.entries.len();
        let last = page.entries.last().filter(|_| page.more && left > 0);
        let next_key = last.map(|last| [last.key(), &[0]].concat());
        let is_last = next_key.is_none();
        (page.count, page.more) = (count * i64::from(is_last), page.more && is_last);
        let header = call.member.response_header(revision).filter(|_| is_last);
        send_range_page(call, page, header, (sink, &lists)).await?;
        let Some(key) = next_key else { return Ok(()) };
        (request.key, request.serializable) = (key.into(), true);
        if request.revision <= 0 {
            request.revision = revision;
        }
    }
}

/// Sends one page of keys as one or more RangeStream responses. Only the last carries `header`,
/// `count` and `more`.
async fn send_range_page(
    call: &Call,
    mut page: RangeResult,
    header: Option<Header>,
    (sink, lists): (&ResponseSink, &Reservation),
) -> Result<()> {
    let send = |header, found| {
        let response = encode_op_result(call.format, header, OpResult::Range(found));
        sink.send_with_reservation(response.wrap_in_message(1, "range_response"), lists)
    };
    let mut bytes = 0;
    for entry in std::mem::take(&mut page.entries) {
        if bytes >= RANGE_STREAM_RESPONSE_BYTES {
            let part = RangeResult {
                entries: std::mem::take(&mut page.entries),
                field_selection: page.field_selection,
                ..RangeResult::default()
            };
            send(None, part).await?;
            bytes = 0;
        }
        bytes += entry.size_bytes();
        page.entries.push(entry);
    }
    send(header, page).await
}

/// Executes a Range request. Returns the store's revision, the result, and the memory reservation
/// for the result.
pub async fn execute_range(
    call: &Call,
    request: &RangeRequest,
) -> Result<(i64, RangeResult, Reservation)> {
    let (outcome, charge) = run_deferred_ranges(
        call,
        start_range_read(call, request).await?,
        None,
        |outcome| outcome,
    )
    .await?;
    let OpResult::Range(found) = outcome.result else {
        unreachable!("a Range finds keys")
    };
    Ok((outcome.revision, found, charge))
}

/// Validates a write and checks its permissions, to keep rejected writes out of the log. The state
/// machine checks the permissions again when it applies the write.
async fn check_write(call: &Call, op: Op<'_>, request: &impl Message) -> Result<()> {
    validate_op(op, call.member.limits.txn_ops_max)?;
    Error::TOO_LARGE.unless(request.encoded_len() <= call.member.limits.request_bytes_max)?;
    call.check_permission(|state| check_permissions(call, op, state))
        .await
}

fn check_permissions(call: &Call, op: Op<'_>, State { store, .. }: &State) -> Result<()> {
    store
        .auth
        .key_permissions(&call.caller)
        .check_op(op, &store.keys)
}

/// Locks the state for a read, and checks the caller's permissions under that same lock.
async fn lock_state_and_authorize<'a>(call: &'a Call, op: Op<'_>) -> Result<MutexGuard<'a, State>> {
    let state = call.member.lock_state().await?;
    check_permissions(call, op, &state).map(|()| state)
}

async fn start_range_read(call: &Call, request: &RangeRequest) -> Result<OpOutcome> {
    let op = Op::Range(request);
    validate_op(op, 0)?;
    if !request.serializable {
        call.member.catch_up().await?;
    }
    txn::execute_read_only(
        op,
        &mut lock_state_and_authorize(call, op).await?.store.keys,
    )
}

/// Executes any deferred Ranges in `outcome` and passes the result to `then`, on a blocking thread
/// if it is large. `steps` overrides the default work limit.
async fn run_deferred_ranges<T: Send + 'static>(
    call: &Call,
    mut outcome: OpOutcome,
    mut steps: Option<WorkBudget>,
    then: impl FnOnce(OpOutcome) -> T + Send + 'static,
) -> Result<(T, Reservation)> {
    if !outcome.needs_blocking_thread() {
        return Ok((then(outcome), Reservation::default()));
    }
    let bytes = |outcome: &OpOutcome| outcome.response_item_count() * size_of::<Entry>();
    let work = (bytes(&outcome), move || {
        outcome
            .run_deferred_ranges(&mut steps)
            .map(|()| (bytes(&outcome), then(outcome)))
    });
    let ((needed, result), mut charge) = call.run_blocking_scan(work.0, work.1).await?;
    charge.shrink_to(needed);
    Ok((result, charge))
}

/// Builds the response to a committed write.
///
/// No work limit applies, because the write can no longer be rejected, even if the store has grown
/// since its dry run.
pub async fn build_write_response(call: &Call, outcome: OpOutcome) -> Result<BudgetedResponse> {
    const STORED: &str = "the write is stored, but its response has more than 2 GiB";
    let answer = build_response(call, outcome, Some(WorkBudget(usize::MAX))).await?;
    match i32::try_from(answer.0.remaining_bytes()) {
        Ok(_) => Ok(answer),
        Err(_) => Err(Error::new(UNKNOWN, STORED)),
    }
}

async fn build_response(
    call: &Call,
    outcome: OpOutcome,
    steps: Option<WorkBudget>,
) -> Result<BudgetedResponse> {
    let format = call.format;
    let header = call.member.response_header(outcome.revision);
    let (reply, charge) = run_deferred_ranges(call, outcome, steps, move |outcome| {
        encode_op_result(format, header, outcome.result)
    })
    .await?;
    Ok(BudgetedResponse(reply, charge))
}
