//! Dry-runs a write before it is proposed, to reject it if its response would be too large. A
//! rejection after the commit would wrongly suggest that nothing was written.

use super::call::Call;
use super::effects::encode_op_result;
use crate::api::error::{Error, Result};
use crate::api::messages::{Op, RequestOp, TxnRequest};
use crate::state::keys::MvccStore;
use crate::state::txn::ExecutionPlan;

/// The amount of stored data below which a response is certain to encode to less than 2 GiB, even
/// in JSON.
const DRY_RUN_STORE_BYTES_MIN: i64 = 1 << 30;

/// Dry-runs `op` on a copy of the store, and fails if its response would be too large. Skips the
/// dry run if the response is certain to fit.
pub async fn check_response_size(call: &Call, op: Op<'_>) -> Result<()> {
    let (lists, single) = count_ranges_and_keys(op);
    if lists + single == 0 {
        return Ok(());
    }
    let mut view = {
        let keys = &call.member.lock_state().await?.store.keys;
        if is_response_certain_to_fit(keys, lists, single, call.member.limits.request_bytes_max) {
            return Ok(());
        }
        keys.clone()
    };
    let op: RequestOp = op.into();
    let format = call.format;
    let run = move || {
        let op = op.op().expect("it was made of one");
        // All other errors are detected when the command is applied, against the state at that
        // time.
        let Ok(mut plan) = ExecutionPlan::for_op(op, &view, view.work_budget(), &|_| true) else {
            return Ok(());
        };
        let mut outcome = plan.run(op, &mut view);
        outcome.run_deferred_ranges(&mut None)?;
        let bytes = encode_op_result(format, None, outcome.result).remaining_bytes();
        Error::RESPONSE_TOO_LARGE.unless(i32::try_from(bytes).is_ok())
    };
    call.run_blocking_scan(0, run).await.map(drop)
}

fn is_response_certain_to_fit(
    keys: &MvccStore,
    lists: usize,
    single: usize,
    value_bytes_max: usize,
) -> bool {
    let one = keys.used_quota_bytes.min(value_bytes_max as i64);
    let bytes =
        keys.used_quota_bytes.saturating_mul(lists as i64) + one.saturating_mul(single as i64);
    bytes < DRY_RUN_STORE_BYTES_MIN
        && keys.full_scan_steps().saturating_mul(lists) <= keys.work_budget().0
}

/// Returns the number of key ranges and the number of single keys that the response to `op` can
/// contain.
fn count_ranges_and_keys(op: Op<'_>) -> (usize, usize) {
    let of = |end: &[u8]| (usize::from(!end.is_empty()), usize::from(end.is_empty()));
    match op {
        Op::Range(range) => of(&range.range_end),
        Op::Delete(delete) if delete.prev_kv => of(&delete.range_end),
        Op::Put(put) if put.prev_kv => (0, 1),
        Op::Delete(_) | Op::Put(_) => (0, 0),
        Op::Txn(TxnRequest {
            success, failure, ..
        }) => {
            let ops = success.iter().chain(failure).filter_map(RequestOp::op);
            ops.map(count_ranges_and_keys)
                .fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1))
        }
    }
}
