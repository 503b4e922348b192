//! Validation of key-value requests that needs no access to the store.

use super::error::{Error, Result};
use super::interval::KeyRange;
use super::messages::{Op, RequestOp, TxnRequest, order, sort};
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use std::collections::BTreeSet;

const TXN_DEPTH_MAX: usize = 32;
/// The maximum total number of compares and operations in a Txn, including nested Txns.
pub const TXN_ITEMS_MAX: usize = 32 * 1024;

/// The nesting of Txns at which counting stops. Decoding refuses a message before that depth.
const COUNTED_TXN_DEPTH_MAX: usize = 64;

/// Rejects a protobuf-encoded Txn that has too many compares and operations, before decoding
/// allocates memory for them. Two bytes of a request can decode to a hundred.
pub fn check_txn_size(txn: &[u8]) -> Result<()> {
    Error::TOO_MANY_OPS
        .unless(txn.len() <= 2 * TXN_ITEMS_MAX || count_txn_items(txn, 0) <= TXN_ITEMS_MAX)
}

fn count_txn_items(txn: &[u8], depth: usize) -> usize {
    const COMPARE_TAG: u32 = 1;
    const SUCCESS_TAG: u32 = 2;
    const FAILURE_TAG: u32 = 3;
    const NESTED_TXN_TAG: u32 = 4;
    let count = |(tag, item)| match tag {
        COMPARE_TAG => 1,
        SUCCESS_TAG | FAILURE_TAG if depth < COUNTED_TXN_DEPTH_MAX => {
            let nested = nested_messages(item).filter(|(tag, _)| *tag == NESTED_TXN_TAG);
            1 + nested
                .map(|(_, txn)| count_txn_items(txn, depth + 1))
                .sum::<usize>()
        }
        _ => 0,
    };
    nested_messages(txn).map(count).sum()
}

/// Returns the tags and contents of the length-delimited fields of a protobuf message. It ends at
/// the first malformed field, as decoding does.
fn nested_messages(mut rest: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        while !rest.is_empty() {
            let (tag, wire_type) = decode_key(&mut rest).ok()?;
            if wire_type == WireType::LengthDelimited {
                let length = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
                return Some((tag, rest.split_off(..length)?));
            }
            skip_field(wire_type, tag, &mut rest, DecodeContext::default()).ok()?;
        }
        None
    })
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
