//! Executes key-value operations atomically, in two phases.
//!
//! [`ExecutionPlan::for_op`] evaluates all compares and detects all errors without changing the
//! store, so a failed Txn writes nothing. [`ExecutionPlan::run`] then executes the chosen branches
//! and cannot fail. All writes of one operation share a revision. A large Range is deferred with a
//! snapshot of the keys, so that it does not block the state machine.

use super::entry::{Entry, EntryFields, ITEM_OVERHEAD_BYTES};
use super::keys::{MvccStore, WorkBudget};
use super::range::{RangeResult, execute_range, result_entries_max};
use crate::api::error::{Error, Result};
use crate::api::interval::KeyRange;
use crate::api::messages::{Compare, Op, RangeRequest, RequestOp, TxnRequest, result, target};
use std::collections::VecDeque;

/// The work limit for reads under the state lock. Longer reads are deferred and run on a snapshot
/// of the keys.
const INLINE_READ_STEPS_MAX: usize = 512;

/// The result of an operation, and the store's revision after it.
#[derive(Debug, PartialEq)]
pub struct OpOutcome {
    pub revision: i64,
    pub result: OpResult,
}

#[derive(Debug, PartialEq)]
pub enum OpResult {
    None,
    Range(RangeResult),
    /// A large Range that has not run yet, with a snapshot of the keys. Only the member that
    /// responds to the client executes it.
    Deferred(Box<(MvccStore, RangeRequest)>),
    Put(Option<Entry>),
    Delete(i64, Vec<Entry>),
    Txn(bool, Vec<OpOutcome>),
}

pub struct ExecutionPlan {
    /// Whether the compares of each Txn succeeded, including nested Txns, in execution order.
    compare_results: VecDeque<bool>,
    work_budget: WorkBudget,
    /// The revision assigned to all writes of the operation.
    revision: i64,
    put_count: usize,
    /// The number of bytes that the operation's puts need from the storage quota.
    pub quota_bytes_needed: i64,
}

fn branch_ops(txn: &TxnRequest, succeeded: bool) -> impl Iterator<Item = Op<'_>> {
    let ops = if succeeded {
        &txn.success
    } else {
        &txn.failure
    };
    ops.iter().filter_map(RequestOp::op)
}

fn evaluate_compare(compare: &Compare, kv: EntryFields<'_>) -> bool {
    let against = |own: i64, operand: Option<i64>| own.cmp(&operand.unwrap_or(0));
    let order = match compare.target {
        target::VERSION => against(kv.version, compare.version),
        target::CREATE => against(kv.create_revision, compare.create_revision),
        target::MOD => against(kv.mod_revision, compare.mod_revision),
        target::LEASE => against(kv.lease, compare.lease),
        target::VALUE if kv.version == 0 => return false,
        target::VALUE => kv.value.cmp(compare.value.as_deref().unwrap_or_default()),
        _ => std::cmp::Ordering::Equal,
    };
    match compare.result {
        result::EQUAL => order.is_eq(),
        result::GREATER => order.is_gt(),
        result::LESS => order.is_lt(),
        result::NOT_EQUAL => order.is_ne(),
        _ => true,
    }
}

impl ExecutionPlan {
    pub fn for_op(
        op: Op<'_>,
        keys: &MvccStore,
        work_budget: WorkBudget,
        has_lease: &impl Fn(i64) -> bool,
    ) -> Result<Self> {
        let mut plan = Self {
            compare_results: VecDeque::new(),
            work_budget,
            revision: keys.revision + 1,
            put_count: 0,
            quota_bytes_needed: 0,
        };
        match op {
            Op::Range(range) => _ = keys.resolve_read_revision(range.revision)?,
            Op::Delete(_) => {}
            _ => plan.add_op(op, keys, has_lease)?,
        }
        plan.work_budget = WorkBudget(INLINE_READ_STEPS_MAX);
        Ok(plan)
    }

    fn add_op(
        &mut self,
        op: Op<'_>,
        keys: &MvccStore,
        has_lease: &impl Fn(i64) -> bool,
    ) -> Result<()> {
        match op {
            Op::Range(range) => {
                // Inside a Txn, etcd treats a negative revision as a past one.
                Error::COMPACTED
                    .unless(range.revision == 0 || range.revision >= keys.compact_revision)?;
                keys.resolve_read_revision(range.revision).map(drop)
            }
            Op::Put(put) => {
                Error::NO_LEASE.unless(put.lease == 0 || has_lease(put.lease))?;
                self.put_count += 1;
                self.quota_bytes_needed +=
                    (put.key.len() + put.value.len()) as i64 + ITEM_OVERHEAD_BYTES;
                if put.ignore_value || put.ignore_lease {
                    self.quota_bytes_needed +=
                        keys.get(&put.key).ok_or(Error::KEY_NOT_FOUND)?.size_bytes();
                }
                Ok(())
            }
            Op::Delete(delete) if delete.range_end.is_empty() => Ok(()),
            Op::Delete(delete) => {
                // The delete may also visit each key that this Txn has put.
                self.work_budget.consume(self.put_count)?;
                keys.scan_current_revision(
                    KeyRange(&delete.key, &delete.range_end),
                    &mut self.work_budget,
                    |_| (),
                )
            }
            Op::Txn(txn) => {
                let mut succeeded = true;
                for compare in &txn.compare {
                    let interval = KeyRange(&compare.key, &compare.range_end);
                    let mut all = None;
                    keys.scan_current_revision(interval, &mut self.work_budget, |entry| {
                        all = Some(all != Some(false) && evaluate_compare(compare, entry.fields()));
                    })?;
                    succeeded &=
                        all.unwrap_or_else(|| evaluate_compare(compare, EntryFields::default()));
                }
                self.compare_results.push_back(succeeded);
                branch_ops(txn, succeeded).try_for_each(|op| self.add_op(op, keys, has_lease))
            }
        }
    }

    /// Executes `op`. Both `op` and `keys` must be those that the plan was made for.
    pub fn run(&mut self, op: Op<'_>, keys: &mut MvccStore) -> OpOutcome {
        assert!(
            (self.revision - 1..=self.revision).contains(&keys.revision),
            "a plan runs at the revision that it was made for"
        );
        let result = match op {
            Op::Range(range) => execute_range(keys, range, &mut self.work_budget).map_or_else(
                |_| OpResult::Deferred(Box::new((keys.clone(), range.clone()))),
                OpResult::Range,
            ),
            Op::Put(put) => {
                let old = keys.write(&put.key, |old, number| {
                    let old = old.map(Entry::fields);
                    let fields = EntryFields {
                        key: &put.key,
                        create_revision: old.map_or(self.revision, |old| old.create_revision),
                        mod_revision: self.revision,
                        version: old.map_or(1, |old| old.version + 1),
                        value: old
                            .filter(|_| put.ignore_value)
                            .map_or(&put.value, |old| old.value),
                        lease: old
                            .filter(|_| put.ignore_lease)
                            .map_or(put.lease, |old| old.lease),
                    };
                    Entry::new(fields, number)
                });
                OpResult::Put(old.filter(|_| put.prev_kv))
            }
            Op::Delete(delete) => {
                let interval = KeyRange(&delete.key, &delete.range_end);
                let mut old = Vec::new();
                keys.scan_current_revision(interval, &mut WorkBudget(usize::MAX), |entry| {
                    old.push(entry.clone())
                })
                .expect("no limit");
                old.iter()
                    .for_each(|entry| keys.delete(entry.key(), self.revision));
                OpResult::Delete(
                    old.len() as i64,
                    if delete.prev_kv { old } else { Vec::new() },
                )
            }
            Op::Txn(txn) => {
                let succeeded = self.compare_results.pop_front().expect("a planned Txn");
                OpResult::Txn(
                    succeeded,
                    branch_ops(txn, succeeded)
                        .map(|op| self.run(op, keys))
                        .collect(),
                )
            }
        };
        OpOutcome {
            revision: keys.revision,
            result,
        }
    }
}

/// Executes a read-only operation.
pub fn execute_read_only(op: Op<'_>, keys: &mut MvccStore) -> Result<OpOutcome> {
    Ok(ExecutionPlan::for_op(op, keys, keys.work_budget(), &|_| false)?.run(op, keys))
}

impl OpOutcome {
    /// Returns whether building the response would take too long for a thread that serves
    /// connections.
    pub fn needs_blocking_thread(&self) -> bool {
        self.response_item_count() > INLINE_READ_STEPS_MAX
    }

    /// Returns the number of items in the response. This is an upper bound if it includes a
    /// deferred Range.
    pub fn response_item_count(&self) -> usize {
        match &self.result {
            OpResult::Range(RangeResult { entries, .. }) | OpResult::Delete(_, entries) => {
                entries.len()
            }
            OpResult::Deferred(deferred) => {
                result_entries_max(&deferred.0, &deferred.1).max(INLINE_READ_STEPS_MAX + 1)
            }
            OpResult::Txn(_, all) => all.iter().map(|one| 1 + one.response_item_count()).sum(),
            OpResult::Put(_) | OpResult::None => 1,
        }
    }

    /// Executes all deferred Ranges under one shared work limit. If `steps` is `None`, the first
    /// Range sets the default limit.
    pub fn run_deferred_ranges(&mut self, steps: &mut Option<WorkBudget>) -> Result<()> {
        match &mut self.result {
            OpResult::Deferred(deferred) => {
                let (keys, range) = &**deferred;
                let found =
                    execute_range(keys, range, steps.get_or_insert_with(|| keys.work_budget()));
                self.result = OpResult::Range(found.map_err(|_| Error::RESPONSE_TOO_LARGE)?);
                Ok(())
            }
            OpResult::Txn(_, all) => all
                .iter_mut()
                .try_for_each(|one| one.run_deferred_ranges(steps)),
            _ => Ok(()),
        }
    }
}
