//! Carries an operation out. A plan first decides all compares and finds all errors, so that a
//! failed Txn writes nothing.

use super::entry::{Entry, Fields, ITEM_BYTES};
use super::keys::{Keys, Steps};
use super::range::{Found, entries_max, find};
use crate::api::error::{Error, Result};
use crate::api::interval::Interval;
use crate::api::messages::{Compare, Op, RangeRequest, RequestOp, TxnRequest, result, target};
use std::collections::VecDeque;

/// Longer reads leave the state's lock, and go on in a view.
const QUICK_STEPS: usize = 512;

/// The result of an operation, and the revision after it.
#[derive(Debug, PartialEq)]
pub struct Outcome {
    pub revision: i64,
    pub effect: Effect,
}

#[derive(Debug, PartialEq)]
pub enum Effect {
    None,
    Range(Found),
    /// A long Range. Only the member that responds carries it out.
    Deferred(Box<(Keys, RangeRequest)>),
    Put(Option<Entry>),
    Delete(i64, Vec<Entry>),
    Txn(bool, Vec<Outcome>),
}

pub struct Plan {
    /// Whether each Txn succeeds, in the order of the run.
    branches: VecDeque<bool>,
    steps: Steps,
    /// The revision of the writes.
    revision: i64,
    puts: usize,
    /// The bytes of its puts.
    pub growth: i64,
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
        steps: Steps,
        has_lease: &impl Fn(i64) -> bool,
    ) -> Result<Self> {
        let mut plan = Self {
            branches: VecDeque::new(),
            steps,
            revision: keys.revision + 1,
            puts: 0,
            growth: 0,
        };
        match op {
            Op::Range(range) => _ = keys.readable(range.revision)?,
            Op::Delete(_) => {}
            _ => plan.add(op, keys, has_lease)?,
        }
        plan.steps = Steps(QUICK_STEPS);
        Ok(plan)
    }

    fn add(&mut self, op: Op<'_>, keys: &Keys, has_lease: &impl Fn(i64) -> bool) -> Result<()> {
        match op {
            Op::Range(range) => {
                // Inside a Txn, etcd takes a negative revision as an old one.
                Error::COMPACTED.unless(range.revision == 0 || range.revision >= keys.compacted)?;
                keys.readable(range.revision).map(drop)
            }
            Op::Put(put) => {
                Error::NO_LEASE.unless(put.lease == 0 || has_lease(put.lease))?;
                self.puts += 1;
                self.growth += (put.key.len() + put.value.len()) as i64 + ITEM_BYTES;
                if put.ignore_value || put.ignore_lease {
                    self.growth += keys.get(&put.key).ok_or(Error::KEY_NOT_FOUND)?.bytes();
                }
                Ok(())
            }
            Op::Delete(delete) if delete.range_end.is_empty() => Ok(()),
            Op::Delete(delete) => {
                // It may also pass each key that this Txn has put.
                self.steps.take(self.puts)?;
                keys.scan_now(
                    Interval(&delete.key, &delete.range_end),
                    &mut self.steps,
                    |_| (),
                )
            }
            Op::Txn(txn) => {
                let mut succeeded = true;
                for compare in &txn.compare {
                    let (interval, mut all) = (Interval(&compare.key, &compare.range_end), None);
                    keys.scan_now(interval, &mut self.steps, |entry| {
                        all = Some(all != Some(false) && holds(compare, entry.fields()));
                    })?;
                    succeeded &= all.unwrap_or_else(|| holds(compare, Fields::default()));
                }
                self.branches.push_back(succeeded);
                branch(txn, succeeded).try_for_each(|op| self.add(op, keys, has_lease))
            }
        }
    }

    pub fn run(&mut self, op: Op<'_>, keys: &mut Keys) -> Outcome {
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
                let (interval, mut old) = (Interval(&delete.key, &delete.range_end), Vec::new());
                keys.scan_now(interval, &mut Steps(usize::MAX), |entry| {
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

/// Carries out an operation that writes nothing.
pub fn read(op: Op<'_>, keys: &mut Keys) -> Result<Outcome> {
    Ok(Plan::of(op, keys, keys.steps_max(), &|_| false)?.run(op, keys))
}

impl Outcome {
    /// Whether its response takes too long for a thread that serves connections.
    pub fn is_long(&self) -> bool {
        self.keys() > QUICK_STEPS
    }

    /// The keys of its response. With a deferred Range it is an upper bound.
    pub fn keys(&self) -> usize {
        match &self.effect {
            Effect::Range(Found { entries, .. }) | Effect::Delete(_, entries) => entries.len(),
            Effect::Deferred(deferred) => {
                entries_max(&deferred.0, &deferred.1).max(QUICK_STEPS + 1)
            }
            Effect::Txn(_, all) => all.iter().map(|one| 1 + one.keys()).sum(),
            Effect::Put(_) | Effect::None => 1,
        }
    }

    /// Carries the deferred Ranges out. They share the steps of the first.
    pub fn complete(&mut self, steps: &mut Option<Steps>) -> Result<()> {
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
