//! Deletes the keys whose TTL has passed, and renews keys.
//!
//! The leader deletes a key with an ordinary tombstone, so no other node needs a clock. A TTL
//! begins when the leader first sees its record committed, by the TTL clock of `commit_ages.rs`. A
//! renewal changes only the deadline in the leader's memory. A later leader begins every TTL again,
//! except for the ages that `ttl_ages.rs` passes on.
//!
//! Every decision needs the key index at the end of the log. A tombstone therefore never follows a
//! later write of its key, and a renewal is refused once such a write or tombstone is appended.

use super::Replica;
use crate::key_index::KeyIndex;
use crate::now::Now;
use crate::ttl::InheritedAges;
use quorate_format::{BatchBuilder, ConditionSupport, EXPIRY_OFF_MESSAGE, NewRecord};
use quorate_raft::{Instant, Offset};
use quorate_wire::renewal::{RenewalRefusal, RenewedKey};

/// The most keys and bytes in a batch of tombstones. Only one such batch is uncommitted at a time,
/// so a client's append waits for no more than that.
const TOMBSTONES_PER_BATCH_MAX: usize = 512;
const TOMBSTONE_BATCH_BYTES: usize = 64 << 10;

/// What this process has done as a leader, for monitoring.
#[derive(Clone, Copy, Debug, Default)]
pub struct ExpiryCounts {
    /// The number of keys that were deleted because their TTL ended.
    pub expired_keys: u64,
    /// The number of renewals that were confirmed.
    pub renewals: u64,
    /// The number of renewals that were refused.
    pub refused_renewals: u64,
}

#[derive(Default)]
pub(super) struct Expiry {
    /// The end of the batch of tombstones that is waiting for its commit.
    uncommitted_end: Option<Offset>,
    pub next_step_at: Option<Instant>,
    pub counts: ExpiryCounts,
}

/// The keys of a request that were not renewed, each with its index.
pub(crate) type RefusedRenewals = Vec<(i32, RenewalRefusal)>;

impl Replica {
    /// Returns the offset from which records can have a TTL, if expiry is switched on.
    pub(crate) fn expiry_start(&self) -> Option<Offset> {
        self.condition_settings().expiry_start
    }

    /// Returns an error message for the client if the log is known not to support TTLs.
    pub(crate) fn unsupported_expiry_message(&self) -> Option<&'static str> {
        self.derived_state()
            .filter(|_| !self.awaits_initial_condition_config())?;
        if self.expiry_start().is_none() {
            return Some(EXPIRY_OFF_MESSAGE);
        }
        (self.supported_conditions() != ConditionSupport::On).then_some(
            "keys cannot have a TTL without conditions=on. Switch conditions on with: quorate \
             quorum policy --set conditions=on",
        )
    }

    /// Advances the clock, and returns its reading if this leader can decide about expiry now.
    fn expiry_clock_ms(&mut self, now: Instant) -> Option<u64> {
        let start = self.expiry_start()?;
        self.tick_commit_ages(now);
        let (epoch, clock_ms) = self.commit_ages.ttl_reading().unzip();
        let is_ready = self.key_state(None).is_some() && self.age_records.trusts_saved_ages;
        let index = self.derived.key_indexer.index.as_ref()?;
        if index.expiring.schedule_epoch() != epoch {
            let (epoch, inherited) = match epoch.filter(|_| is_ready) {
                Some(epoch) => (Some(epoch), self.inherit_ages()),
                None => (None, InheritedAges::default()),
            };
            let expiring = &mut self.checked_key_index().expiring;
            expiring.begin_schedule(epoch, start, inherited);
        }
        clock_ms.filter(|_| is_ready)
    }

    /// Returns the key index after [`Self::expiry_clock_ms`] has found it up to date.
    pub(super) fn checked_key_index(&mut self) -> &mut KeyIndex {
        let index = self.derived.key_indexer.index.as_mut();
        index.expect("the clock was read with an index")
    }

    /// Returns whether a commit or a transfer may let [`Self::advance_expiry`] continue.
    #[inline]
    pub(crate) fn is_expiry_waiting(&self) -> bool {
        self.expiry.uncommitted_end.is_some() || self.raft.is_handing_over()
    }

    /// Starts the TTLs of newly committed values, deletes the keys that have expired if
    /// `may_delete` is set, and saves or hands over the ages of the others.
    pub(crate) fn advance_expiry(&mut self, now: Now, may_delete: bool, is_stopping: bool) {
        self.expiry.next_step_at = None;
        self.check_saved_ages(now);
        let clock_ms = self.expiry_clock_ms(now.instant);
        let Some((clock_ms, committed)) = clock_ms.zip(self.raft.high_watermark()) else {
            self.expiry.uncommitted_end = None;
            return self.cancel_age_records();
        };
        self.expiry.uncommitted_end.take_if(|end| *end <= committed);
        let (start_ms, rules) = (self.commit_ages.ttl_start_ms(), self.ttl_rules);
        let expiring = &mut self.checked_key_index().expiring;
        let (scheduled_count, has_more) = expiring.schedule_committed(committed, start_ms, rules);
        if scheduled_count > 0 {
            self.commit_ages.on_ttl_started();
        }
        if self.expiry.uncommitted_end.is_none() && may_delete {
            self.append_tombstones(now, clock_ms);
        }
        let age_step_ms = self.advance_age_records(now, clock_ms, is_stopping);
        self.expiry.next_step_at = if has_more || age_step_ms == Some(clock_ms) {
            Some(now.instant)
        } else {
            let deadlines = self.checked_key_index().expiring.deadlines();
            let next_ms = deadlines.next_deadline_ms().into_iter().chain(age_step_ms);
            (next_ms.min()).and_then(|ms| self.commit_ages.time_of_ttl_reading(ms))
        };
    }

    fn append_tombstones(&mut self, now: Now, clock_ms: u64) {
        let expiring = &self.checked_key_index().expiring;
        if expiring.expired_keys(clock_ms).next().is_none() {
            return;
        }
        let mut builder = BatchBuilder::produced();
        let keys = expiring.expired_keys(clock_ms);
        for key in keys.take(TOMBSTONES_PER_BATCH_MAX) {
            builder.push(NewRecord {
                timestamp: now.wall_ms,
                key: Some(key),
                value: None,
                headers: &[],
            });
            if builder.size() >= TOMBSTONE_BATCH_BYTES {
                break;
            }
        }
        let count = builder.count().unsigned_abs();
        let batch = builder.build();
        if self.check_room(true).is_ok()
            && let Ok(placed) = self.append_as_leader(now, &batch, count)
        {
            self.expiry.uncommitted_end = Some(placed.end);
            self.expiry.counts.expired_keys += u64::from(count);
        }
    }

    /// Restarts the TTLs of `keys`. Returns `None` if this leader is not ready to decide. The
    /// result holds only after a confirmation round that begins later, and after the commit of
    /// [`Self::ages_record_end`].
    pub(crate) fn renew_keys(&mut self, now: Now, keys: &[RenewedKey]) -> Option<RefusedRenewals> {
        let clock_ms = self.expiry_clock_ms(now.instant)?;
        let expiry_start = self.expiry_start()?;
        self.commit_ages.on_ttl_started();
        let start_ms = self.commit_ages.ttl_start_ms();
        let hasher = self.derived.key_indexer.hasher;
        let rules = self.ttl_rules;
        let index = self.checked_key_index();
        let mut refused = Vec::new();
        let mut long_lived = Vec::new();
        for (position, &RenewedKey { ref key, offset }) in (0..).zip(keys) {
            if index.get(hasher.hash(key)) != Some(offset) {
                refused.push((position, RenewalRefusal::Replaced));
            } else if offset < expiry_start || !index.expiring.contains(offset) {
                refused.push((position, RenewalRefusal::NoTtl));
            } else if let Some((_, 0)) = index.expiring.ttl_and_time_left_ms(offset, clock_ms) {
                refused.push((position, RenewalRefusal::Expired));
            } else if let Some(ttl_ms) = index.expiring.renew(offset, start_ms)
                && rules.is_long(ttl_ms)
            {
                long_lived.push(offset.0.unsigned_abs());
            }
        }
        if !self.void_ages(now, long_lived) {
            return None;
        }
        self.expiry.counts.renewals += (keys.len() - refused.len()) as u64;
        self.expiry.counts.refused_renewals += refused.len() as u64;
        Some(refused)
    }

    /// Returns a lower bound of the time for which this leader could commit writes since the record
    /// at `offset` was committed or last renewed.
    ///
    /// The age of a value with a TTL stays below that TTL until the value is gone for good. A
    /// client that saw it expired could otherwise replace it under the next leader, with a
    /// condition that still holds although the owner has renewed the value there.
    pub(crate) fn record_age_ms(&mut self, now: Instant, offset: Offset) -> u64 {
        self.tick_commit_ages(now);
        let commit_age_ms = self.commit_ages.age_ms(offset);
        if self.expiry_start().is_none_or(|start| offset < start) {
            return commit_age_ms;
        }
        let Some(clock_ms) = self.expiry_clock_ms(now) else {
            return 0;
        };
        let committed = self.raft.high_watermark();
        let index = self.checked_key_index();
        if let Some((ttl_ms, left_ms)) = index.expiring.ttl_and_time_left_ms(offset, clock_ms) {
            return ttl_ms.saturating_sub(left_ms.max(1));
        }
        // After a large batch, the index has forgotten replaced values that may still return.
        let may_have_ttl =
            index.expiring.contains(offset) || Some(index.hiding_changes_end_offset()) > committed;
        if may_have_ttl { 0 } else { commit_age_ms }
    }

    /// Returns the TTL of the live value at `offset` and its time left, if it expires.
    pub(crate) fn ttl_and_time_left_ms(
        &mut self,
        now: Instant,
        offset: Offset,
    ) -> Option<(u64, u64)> {
        let index = self.derived.key_indexer.index.as_ref()?;
        let ttl_ms = index.expiring.ttl_ms(offset)?;
        self.expiry_start().filter(|start| offset >= *start)?;
        let running = self.expiry_clock_ms(now).and_then(|clock_ms| {
            (self.checked_key_index().expiring).ttl_and_time_left_ms(offset, clock_ms)
        });
        Some((
            ttl_ms,
            running.map_or(ttl_ms, |(_, left_ms)| left_ms.min(ttl_ms)),
        ))
    }
}
