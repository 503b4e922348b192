//! Checks the expiry of keys against what their owners were promised.
//!
//! A committed write or an acknowledged renewal lets the owner rely on a value for its TTL, counted
//! from the moment at which the request was sent. Until then, no leader may delete the value, and
//! no contender may take it over because of its age. Only the drift and the jumps of the simulated
//! clocks shorten that time.
//!
//! A removal counts from its first append, but only if it commits, because a deposed leader may
//! append anything. An acknowledgement can arrive after that commit, so both events check the rule.

use super::states::decode_records;
use super::{DeterministicHashMap, Entry, LogCopy, Violation};
use crate::world::queue::{MS, Nanos, S};
use quorate_format::ConditionSettings;
use quorate_raft::{Epoch, Offset};
use std::collections::BTreeMap;

/// The time after its TTL within which a healthy leader must have deleted a key.
pub(crate) const EXPIRY_DELAY_MAX: Nanos = S;

/// A key of the workers.
pub(crate) type WorkerKey = [u8; 8];

/// The lifetime that a worker has chosen for a value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lifetime {
    pub(crate) ttl_ms: u64,
    /// Whether the record has the TTL header. Otherwise only a contender can end its life.
    pub(crate) has_header: bool,
}

/// The reason for which a batch was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// A worker writes without regard to the age of the previous values.
    Write,
    /// A worker replaces the value of the first key because a leader has reported its age.
    Takeover,
    /// A leader deletes keys.
    Expiry,
}

/// A batch that changes keys of the workers.
#[derive(Debug)]
pub(crate) struct KeyChange {
    pub(crate) cause: Cause,
    /// The key of each record, and its lifetime unless it is a tombstone.
    pub(crate) records: Vec<(WorkerKey, Option<Lifetime>)>,
    pub(crate) sent_at: Nanos,
}

/// A committed value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Value {
    pub(crate) key: WorkerKey,
    pub(crate) offset: Offset,
    pub(crate) epoch: Epoch,
    pub(crate) lifetime: Lifetime,
    /// Whether the value has a TTL header and was written after the switch.
    pub(crate) expires: bool,
    /// When its write or its newest acknowledged renewal was sent.
    relied_on_since: Nanos,
    /// When it was committed, or when its newest renewal was sent, with whatever result.
    touched_at: Nanos,
    /// How and when an expiry or a takeover has removed it.
    removal: Option<(Cause, Nanos)>,
}

/// The model of the workers' keys.
#[derive(Debug, Default)]
pub(crate) struct Expiries {
    /// The maximum drift of a clock, in parts per million.
    clock_drift_max: u64,
    /// The time and the size of each forward jump of a monotonic clock.
    clock_jumps: Vec<(Nanos, Nanos)>,
    changes_by_content: DeterministicHashMap<u64, KeyChange>,
    first_append_times: DeterministicHashMap<(Epoch, Offset), Nanos>,
    /// The highest offset at which any node has ever appended a record of each key.
    highest_appends: BTreeMap<WorkerKey, Offset>,
    /// The content hashes of the control batches in which expiry is on.
    switch_contents: Vec<u64>,
    is_switched_on: bool,
    checked_end: Offset,
    values: BTreeMap<Offset, Value>,
    live_offsets: BTreeMap<WorkerKey, Offset>,
    pub(crate) expired_count: u64,
    pub(crate) takeover_count: u64,
    /// The number of values with a TTL header that were live at the switch.
    pub(crate) earlier_header_count: u64,
}

fn violation(value: &Value, what: &str) -> Violation {
    Violation::State(format!(
        "the value of {} at offset {}, with a TTL of {} ms, {what}",
        value.key.escape_ascii(),
        value.offset,
        value.lifetime.ttl_ms
    ))
}

impl Expiries {
    pub(crate) fn new(clock_drift_max: u64) -> Self {
        Self {
            clock_drift_max,
            ..Self::default()
        }
    }

    pub(crate) fn is_switched_on(&self) -> bool {
        self.is_switched_on
    }

    /// Returns the committed value at `offset`, even if it has been replaced.
    pub(crate) fn value_at(&self, offset: Offset) -> Option<Value> {
        self.values.get(&offset).copied()
    }

    pub(crate) fn live_value(&self, key: WorkerKey) -> Option<Value> {
        self.value_at(*self.live_offsets.get(&key)?)
    }

    /// Returns the live values that a leader has to delete some time. Retention may have removed
    /// those below `removable`.
    pub(crate) fn expiring_values(&self, removable: Offset) -> impl Iterator<Item = &Value> {
        let live = self.live_offsets.values().map(|at| &self.values[at]);
        live.filter(move |value| value.expires && value.offset >= removable)
    }

    pub(crate) fn on_clock_jump(&mut self, now: Nanos, size: Nanos) {
        self.clock_jumps.push((now, size));
    }

    pub(crate) fn on_sent(&mut self, content: u64, change: KeyChange) {
        self.changes_by_content.insert(content, change);
    }

    /// Records a batch that a node has appended. Returns whether it is an expiry, which is a batch
    /// of tombstones that no client has sent.
    pub(crate) fn on_append(
        &mut self,
        now: Nanos,
        entry: Entry,
        batch: &[u8],
        is_sent: bool,
    ) -> bool {
        if entry.is_control {
            let settings = ConditionSettings::from_control_batch(batch);
            if settings.is_some_and(|settings| settings.expiry_start.is_some()) {
                self.switch_contents.push(entry.content);
            }
            return false;
        }
        if !is_sent {
            let tombstones = decode_records(batch).into_iter().map(|(_, (key, value))| {
                let key = WorkerKey::try_from(key).ok().filter(|_| value.is_none())?;
                Some((key, None))
            });
            let Some(records) = tombstones.collect() else {
                return false;
            };
            let change = KeyChange {
                cause: Cause::Expiry,
                records,
                sent_at: now,
            };
            self.on_sent(entry.content, change);
        }
        if let Some(change) = self.changes_by_content.get(&entry.content) {
            let place = (entry.epoch, entry.base);
            self.first_append_times.entry(place).or_insert(now);
            for (offset, (key, _)) in (entry.base.0..).zip(&change.records) {
                let highest = self.highest_appends.entry(*key).or_default();
                *highest = Offset(offset).max(*highest);
            }
        }
        !is_sent
    }

    /// Processes the batches committed since the last call.
    ///
    /// # Errors
    /// Fails if a value was removed too early, or if a leader has deleted a key that has no TTL.
    pub(crate) fn follow(&mut self, now: Nanos, committed: &LogCopy) -> Result<(), Violation> {
        for entry in committed.from(self.checked_end) {
            self.checked_end = entry.end;
            if !self.is_switched_on && self.switch_contents.contains(&entry.content) {
                self.is_switched_on = true;
                let live = self.live_offsets.values().map(|at| &self.values[at]);
                let earlier = live.filter(|value| value.lifetime.has_header);
                self.earlier_header_count = earlier.count() as u64;
            }
            let Some(change) = self.changes_by_content.get(&entry.content) else {
                continue;
            };
            let (cause, sent_at, records) = (change.cause, change.sent_at, change.records.clone());
            let appended_at = self.first_append_times[&(entry.epoch, entry.base)];
            for (offset, (key, lifetime)) in (entry.base.0..).map(Offset).zip(records) {
                if cause == Cause::Expiry || cause == Cause::Takeover && offset == entry.base {
                    self.on_removal(key, offset, (cause, appended_at))?;
                }
                let Some(lifetime) = lifetime else {
                    self.live_offsets.remove(&key);
                    continue;
                };
                let value = Value {
                    key,
                    offset,
                    epoch: entry.epoch,
                    lifetime,
                    expires: lifetime.has_header && self.is_switched_on,
                    relied_on_since: sent_at,
                    touched_at: now,
                    removal: None,
                };
                self.values.insert(offset, value);
                self.live_offsets.insert(key, offset);
            }
        }
        Ok(())
    }

    fn on_removal(
        &mut self,
        key: WorkerKey,
        offset: Offset,
        removal: (Cause, Nanos),
    ) -> Result<(), Violation> {
        let is_expiry = removal.0 == Cause::Expiry;
        let removable = |value: &Value| value.expires || !is_expiry;
        let Some(mut value) = self.live_value(key).filter(removable) else {
            return Err(Violation::State(format!(
                "the {:?} at offset {offset} removes {}, which has no value that can expire",
                removal.0,
                key.escape_ascii()
            )));
        };
        self.expired_count += u64::from(is_expiry);
        self.takeover_count += u64::from(!is_expiry);
        value.removal = Some(removal);
        self.values.insert(value.offset, value);
        self.check_removal(&value)
    }

    /// Returns whether the owner of `value` may still rely on it at the time `at`.
    fn is_relied_on(&self, value: &Value, at: Nanos) -> bool {
        let jumps = self.clock_jumps.iter();
        let jumps = jumps.filter(|(time, _)| (value.relied_on_since..=at).contains(time));
        let jumped: Nanos = jumps.map(|(_, size)| size).sum();
        let ttl_of_fastest_clock = value.lifetime.ttl_ms * MS * MS / (MS + self.clock_drift_max);
        at + jumped < value.relied_on_since + ttl_of_fastest_clock
    }

    fn check_removal(&self, value: &Value) -> Result<(), Violation> {
        match value.removal {
            Some((cause, at)) if self.is_relied_on(value, at) => {
                let (at_ms, since_ms) = (at / MS, value.relied_on_since / MS);
                let what = format!(
                    "was removed too early: {cause:?} at {at_ms} ms, after a write or an \
                     acknowledged renewal that was sent at {since_ms} ms"
                );
                Err(violation(value, &what))
            }
            _ => Ok(()),
        }
    }

    /// Records that a renewal of the value at `offset` is being sent.
    pub(crate) fn on_renewal_sent(&mut self, now: Nanos, offset: Offset) {
        self.values
            .entry(offset)
            .and_modify(|value| value.touched_at = now);
    }

    /// Returns whether `value` is replaced in the committed log, or in the rest of a node's log.
    pub(crate) fn is_replaced(&self, value: &Value, node_log: &LogCopy) -> bool {
        let later = node_log.from(self.checked_end).iter();
        let mut later = later.filter_map(|entry| self.changes_by_content.get(&entry.content));
        self.live_offsets.get(&value.key) != Some(&value.offset)
            || later.any(|change| change.records.iter().any(|(key, _)| *key == value.key))
    }

    /// Records the acknowledgement of a renewal that was sent at `sent_at`.
    ///
    /// # Errors
    /// Fails if the value had been replaced by then, has no TTL, or was removed within its new TTL.
    pub(crate) fn on_renewed(
        &mut self,
        offset: Offset,
        sent_at: Nanos,
        was_replaced: bool,
    ) -> Result<(), Violation> {
        let mut value = self.values[&offset];
        if was_replaced {
            return Err(violation(&value, "was renewed after it had been replaced"));
        }
        if !value.expires {
            return Err(violation(&value, "was renewed, although it cannot expire"));
        }
        value.relied_on_since = value.relied_on_since.max(sent_at);
        self.values.insert(offset, value);
        self.check_removal(&value)
    }

    /// Checks the refusal of a renewal. `value` is as it was when the renewal was sent.
    ///
    /// # Errors
    /// Fails if the value is within its TTL, and no node has appended a later record of its key.
    pub(crate) fn check_refusal(&self, now: Nanos, value: &Value) -> Result<(), Violation> {
        let is_latest = self.highest_appends[&value.key] == value.offset;
        if value.expires && is_latest && self.is_relied_on(value, now) {
            return Err(violation(value, "was refused a renewal within its TTL"));
        }
        Ok(())
    }

    /// Checks the age that a leader has reported for the value at `offset`.
    ///
    /// # Errors
    /// Fails if the age invites a takeover of a live value that can still be renewed.
    pub(crate) fn check_age(&self, offset: Offset, age_ms: u64) -> Result<(), Violation> {
        let value = &self.values[&offset];
        let is_live = self.live_offsets.get(&value.key) == Some(&offset);
        if value.expires && is_live && age_ms >= value.lifetime.ttl_ms {
            let what = format!("has the age {age_ms} ms before its tombstone is committed");
            return Err(violation(value, &what));
        }
        Ok(())
    }

    /// Returns a value that should have expired by `now`, under a leader that has been healthy
    /// since `healthy_since`.
    pub(crate) fn overdue_value(
        &self,
        now: Nanos,
        healthy_since: Nanos,
        removable: Offset,
    ) -> Option<&Value> {
        self.expiring_values(removable).find(|value| {
            now > value.touched_at.max(healthy_since)
                + value.lifetime.ttl_ms * MS
                + EXPIRY_DELAY_MAX
        })
    }
}
