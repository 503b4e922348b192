//! Validation of key-value requests that needs no access to the store.

use super::error::{Error, Result};
use super::interval::KeyRange;
use super::messages::{Empty, Op, RequestOp, TxnRequest, order, sort};
use super::schema::messages;
use prost::Message;
use std::collections::BTreeSet;

const TXN_DEPTH_MAX: usize = 32;
/// The maximum total number of compares and operations in a Txn, including nested Txns.
pub const TXN_ITEMS_MAX: usize = 32 * 1024;

messages! {
    /// The nesting structure of a Txn, without keys or values. It is decoded first to count the
    /// operations cheaply, because two bytes of a full request can decode to a hundred.
    Shape { 1 compare: many(Empty), 2 success: many(OpShape), 3 failure: many(OpShape) }
    OpShape { 4 txn: boxed(Shape) }
}

/// Rejects a protobuf-encoded Txn that has too many compares and operations, before decoding
/// allocates memory for them.
pub fn check_txn_size(txn: &[u8]) -> Result<()> {
    fn parts(shape: &Shape) -> usize {
        let ops = shape.success.iter().chain(&shape.failure);
        shape.compare.len()
            + ops
                .map(|op| 1 + op.txn.as_deref().map_or(0, parts))
                .sum::<usize>()
    }
    Error::TOO_MANY_OPS
        .unless(txn.len() <= 2 * TXN_ITEMS_MAX || parts(&Shape::decode(txn)?) <= TXN_ITEMS_MAX)
}

pub fn validate_op(op: Op<'_>, ops_max: usize) -> Result<()> {
    validate_op_fields(op, ops_max, TXN_DEPTH_MAX)?;
    match op {
        Op::Txn(txn) => collect_txn_writes(txn).map(drop),
        _ => Ok(()),
    }
}

fn validate_op_fields(op: Op<'_>, ops_max: usize, depth: usize) -> Result<()> {
    let has = |key: &[u8]| Error::EMPTY_KEY.unless(!key.is_empty());
    match op {
        Op::Range(range) => {
            has(&range.key)?;
            Error::INVALID_SORT.unless(
                (0..=order::DESCEND).contains(&range.sort_order)
                    && (0..=sort::VALUE).contains(&range.sort_target),
            )
        }
        Op::Put(put) => {
            has(&put.key)?;
            Error::VALUE_PROVIDED.unless(!put.ignore_value || put.value.is_empty())?;
            Error::LEASE_PROVIDED.unless(!put.ignore_lease || put.lease == 0)
        }
        Op::Delete(delete) => has(&delete.key),
        Op::Txn(TxnRequest {
            compare,
            success,
            failure,
        }) => {
            let used = compare.len().max(success.len()).max(failure.len());
            Error::TOO_MANY_OPS.unless(used <= ops_max && depth > 0)?;
            compare.iter().try_for_each(|one| has(&one.key))?;
            success.iter().chain(failure).try_for_each(|one| {
                validate_op_fields(
                    one.op().ok_or(Error::KEY_NOT_FOUND)?,
                    ops_max - used,
                    depth - 1,
                )
            })
        }
    }
}

#[derive(Default)]
struct TxnWriteSet<'a> {
    puts: BTreeSet<&'a [u8]>,
    deletes: Vec<KeyRange<'a>>,
}

/// Collects the writes of both branches of a Txn. Only one branch runs, so the two may write the
/// same key.
fn collect_txn_writes(txn: &TxnRequest) -> Result<TxnWriteSet<'_>> {
    let mut writes = collect_branch_writes(&txn.success)?;
    let other = collect_branch_writes(&txn.failure)?;
    writes.puts.extend(other.puts);
    writes.deletes.extend(other.deletes);
    Ok(writes)
}

/// Collects the writes of one Txn branch, and fails if a put conflicts with another put or a
/// delete. As in etcd, a nested Txn may delete a key that an earlier nested Txn has put.
fn collect_branch_writes(branch: &[RequestOp]) -> Result<TxnWriteSet<'_>> {
    let mut all = TxnWriteSet::default();
    let mut ops: Vec<Op<'_>> = branch.iter().filter_map(RequestOp::op).collect();
    // Iterate in reverse, so that each delete needs only one lookup among the puts that it must not
    // overlap.
    ops.sort_by_key(|op| (matches!(op, Op::Put(_)), matches!(op, Op::Txn(_))));
    for op in ops.into_iter().rev() {
        let mut own = TxnWriteSet::default();
        match op {
            Op::Range(_) => {}
            Op::Put(put) => own.puts.extend([&*put.key]),
            Op::Delete(delete) => own.deletes.push(KeyRange(&delete.key, &delete.range_end)),
            Op::Txn(txn) => own = collect_txn_writes(txn)?,
        }
        let is_apart = own
            .deletes
            .iter()
            .all(|keys| all.puts.range::<[u8], _>(*keys).next().is_none());
        Error::DUPLICATE_KEY
            .unless(is_apart && own.puts.into_iter().all(|key| all.puts.insert(key)))?;
        all.deletes.extend(own.deletes);
    }
    Ok(all)
}
