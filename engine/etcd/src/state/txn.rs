//! Executes key-value operations atomically, in two phases.
//!
//! [`Plan::of`] evaluates all compares and detects all errors without changing the store, so a
//! failed Txn writes nothing. [`Plan::run`] then executes the chosen branches and cannot fail. All
//! writes of one operation share a revision. A large Range is deferred with a snapshot of the keys,
//! so that it does not block the state machine.

use super::entry::{Entry, Fields, ITEM_OVERHEAD_BYTES};
use super::keys::{Keys, WorkBudget};
use super::range::{RangeResult, entries_max, find};
use crate::api::error::{Error, Result};
use crate::api::interval::Interval;
use crate::api::messages::{Compare, Op, RangeRequest, RequestOp, TxnRequest, result, target};
use std::collections::VecDeque;

/// The work limit for reads under the state lock. Longer reads are deferred and run on a snapshot
/// of the keys.
const INLINE_STEPS_MAX: usize = 512;

/// The result of an operation, and the store's revision after it.
#[derive(Debug, PartialEq)]
pub struct Outcome {
    pub revision: i64,
    pub effect: Effect,
}

#[derive(Debug, PartialEq)]
pub enum Effect {
    None,
    Range(RangeResult),
    /// A large Range that has not run yet, with a snapshot of the keys. Only the member that
    /// responds to the client executes it.
    Deferred(Box<(Keys, RangeRequest)>),
    Put(Option<Entry>),
    Delete(i64, Vec<Entry>),
    Txn(bool, Vec<Outcome>),
}

pub struct Plan {
    /// Whether the compares of each Txn succeeded, including nested Txns, in execution order.
    branches: VecDeque<bool>,
    steps: WorkBudget,
    /// The revision assigned to all writes of the operation.
    revision: i64,
    puts: usize,
    /// The number of bytes that the operation's puts need from the storage quota.
    pub quota_growth: i64,
}

fn branch(txn: &TxnRequest, succeeded: bool) -> impl Iterator<Item = Op<'_>> {
    let ops = if succeeded {
        &txn.success
    } else {
        &txn.failure
    };
    ops.iter().filter_map(RequestOp::op)
}

fn holds(compare: &Compare, kv: Fields<'_>) -> bool {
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

impl Plan {
    pub fn of(
        op: Op<'_>,
        keys: &Keys,
        steps: WorkBudget,
        has_lease: &impl Fn(i64) -> bool,
    ) -> Result<Self> {
        let mut plan = Self {
            branches: VecDeque::new(),
            steps,
            revision: keys.revision + 1,
            puts: 0,
            quota_growth: 0,
        };
        match op {
            Op::Range(range) => _ = keys.readable(range.revision)?,
            Op::Delete(_) => {}
            _ => plan.add(op, keys, has_lease)?,
        }
        plan.steps = WorkBudget(INLINE_STEPS_MAX);
        Ok(plan)
    }

    fn add(&mut self, op: Op<'_>, keys: &Keys, has_lease: &impl Fn(i64) -> bool) -> Result<()> {
        match op {
            Op::Range(range) => {
                // Inside a Txn, etcd treats a negative revision as a past one.
                Error::COMPACTED.unless(range.revision == 0 || range.revision >= keys.compacted)?;
                keys.readable(range.revision).map(drop)
            }
            Op::Put(put) => {
                Error::NO_LEASE.unless(put.lease == 0 || has_lease(put.lease))?;
                self.puts += 1;
                self.quota_growth += (put.key.len() + put.value.len()) as i64 + ITEM_OVERHEAD_BYTES;
                if put.ignore_value || put.ignore_lease {
                    self.quota_growth += keys.get(&put.key).ok_or(Error::KEY_NOT_FOUND)?.bytes();
                }
                Ok(())
            }
            Op::Delete(delete) if delete.range_end.is_empty() => Ok(()),
            Op::Delete(delete) => {
                // The delete may also visit each key that this Txn has put.
                self.steps.take(self.puts)?;
                keys.scan_current(
                    Interval(&delete.key, &delete.range_end),
                    &mut self.steps,
                    |_| (),
                )
            }
            Op::Txn(txn) => {
                let mut succeeded = true;
                for compare in &txn.compare {
                    let interval = Interval(&compare.key, &compare.range_end);
                    let mut all = None;
                    keys.scan_current(interval, &mut self.steps, |entry| {
                        all = Some(all != Some(false) && holds(compare, entry.fields()));
                    })?;
                    succeeded &= all.unwrap_or_else(|| holds(compare, Fields::default()));
                }
                self.branches.push_back(succeeded);
                branch(txn, succeeded).try_for_each(|op| self.add(op, keys, has_lease))
            }
        }
    }

    /// Executes `op`. Both `op` and `keys` must be those that the plan was made for.
    pub fn run(&mut self, op: Op<'_>, keys: &mut Keys) -> Outcome {
        assert!(
            (self.revision - 1..=self.revision).contains(&keys.revision),
            "a plan runs at the revision that it was made for"
        );
        let effect = match op {
            Op::Range(range) => find(keys, range, &mut self.steps).map_or_else(
                |_| Effect::Deferred(Box::new((keys.clone(), range.clone()))),
                Effect::Range,
            ),
            Op::Put(put) => {
                let old = keys.write(&put.key, |old, number| {
                    let old = old.map(Entry::fields);
                    let fields = Fields {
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
                Effect::Put(old.filter(|_| put.prev_kv))
            }
            Op::Delete(delete) => {
                let interval = Interval(&delete.key, &delete.range_end);
                let mut old = Vec::new();
                keys.scan_current(interval, &mut WorkBudget(usize::MAX), |entry| {
                    old.push(entry.clone())
                })
                .expect("no limit");
                old.iter()
                    .for_each(|entry| keys.delete(entry.key(), self.revision));
                Effect::Delete(
                    old.len() as i64,
                    if delete.prev_kv { old } else { Vec::new() },
                )
            }
            Op::Txn(txn) => {
                let succeeded = self.branches.pop_front().expect("a planned Txn");
                Effect::Txn(
                    succeeded,
                    branch(txn, succeeded)
                        .map(|op| self.run(op, keys))
                        .collect(),
                )
            }
        };
        Outcome {
            revision: keys.revision,
            effect,
        }
    }
}

/// Executes a read-only operation.
pub fn read(op: Op<'_>, keys: &mut Keys) -> Result<Outcome> {
    Ok(Plan::of(op, keys, keys.steps_max(), &|_| false)?.run(op, keys))
}

impl Outcome {
    /// Returns whether building the response would take too long for a thread that serves
    /// connections.
    pub fn is_long(&self) -> bool {
        self.keys() > INLINE_STEPS_MAX
    }

    /// Returns the number of items in the response. This is an upper bound if it includes a
    /// deferred Range.
    pub fn keys(&self) -> usize {
        match &self.effect {
            Effect::Range(RangeResult { entries, .. }) | Effect::Delete(_, entries) => {
                entries.len()
            }
            Effect::Deferred(deferred) => {
                entries_max(&deferred.0, &deferred.1).max(INLINE_STEPS_MAX + 1)
            }
            Effect::Txn(_, all) => all.iter().map(|one| 1 + one.keys()).sum(),
            Effect::Put(_) | Effect::None => 1,
        }
    }

    /// Executes all deferred Ranges under one shared work limit. If `steps` is `None`, the first
    /// Range sets the default limit.
    pub fn complete(&mut self, steps: &mut Option<WorkBudget>) -> Result<()> {
        match &mut self.effect {
            Effect::Deferred(deferred) => {
                let (keys, range) = &**deferred;
                let found = find(keys, range, steps.get_or_insert_with(|| keys.steps_max()));
                self.effect = Effect::Range(found.map_err(|_| Error::RESPONSE_TOO_LARGE)?);
                Ok(())
            }
            Effect::Txn(_, all) => all.iter_mut().try_for_each(|one| one.complete(steps)),
            _ => Ok(()),
        }
    }
}
