//! Dry-runs a write before it is proposed, to reject it if its response would be too large. A
//! rejection after the commit would wrongly suggest that nothing was written.

use super::call::Call;
use super::effects::reply;
use crate::api::error::{Error, Result};
use crate::api::messages::{Op, RequestOp, TxnRequest};
use crate::state::keys::Keys;
use crate::state::txn::Plan;

/// The amount of stored data below which a response is certain to encode to less than 2 GiB, even
/// in JSON.
const SAFE_STORE_BYTES: i64 = 1 << 30;

/// Dry-runs `op` on a copy of the store, and fails if its response would be too large. Skips the
/// dry run if the response is certain to fit.
pub async fn check_response_size(call: &Call, op: Op<'_>) -> Result<()> {
    let (lists, single) = count_reads(op);
    if lists + single == 0 {
        return Ok(());
    }
    let mut view = {
        let keys = &call.member.state().await?.store.keys;
        if surely_fits(keys, lists, single, call.member.limits.request_bytes) {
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
        let Ok(mut plan) = Plan::of(op, &view, view.steps_max(), &|_| true) else {
            return Ok(());
        };
        let mut outcome = plan.run(op, &mut view);
        outcome.complete(&mut None)?;
        let bytes = reply(format, None, outcome.effect).bytes();
        Error::RESPONSE_TOO_LARGE.unless(i32::try_from(bytes).is_ok())
    };
    call.scan(0, run).await.map(drop)
}

fn surely_fits(keys: &Keys, lists: usize, single: usize, value_bytes_max: usize) -> bool {
    let one = keys.bytes.min(value_bytes_max as i64);
    let bytes = keys.bytes.saturating_mul(lists as i64) + one.saturating_mul(single as i64);
    bytes < SAFE_STORE_BYTES && keys.scan_steps().saturating_mul(lists) <= keys.steps_max().0
}

/// Returns the number of key ranges and the number of single keys that the response to `op` can
/// contain.
fn count_reads(op: Op<'_>) -> (usize, usize) {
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
            ops.map(count_reads)
                .fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1))
        }
    }
}
