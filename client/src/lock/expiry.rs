//! Decides whether the heartbeat of an owner or a waiter has expired.
//!
//! The leader reports a lower bound of the heartbeat's age, so a contender that has just started
//! knows as much as any other. A leader before release 0.6.0 does not. The contender then polls,
//! and adds up its own pauses between reads that show the same heartbeat under the same leader.
//!
//! The age of an expiring heartbeat counts its renewals, and stays below its TTL until the leader
//! has deleted it. So a contender never takes over a registration that another leader has renewed.

use super::keys::{Heartbeat, LockKeys, LockState};
use super::wakeup::{KeyChangeWait, POLL_INTERVAL};
use crate::entries::Lookup;
use crate::key_error::KeyError;
use quorate_types::{Epoch, Offset};
use std::time::Duration;
use tokio::time::Instant;

/// The measured silence of one heartbeat, for leaders that report no age.
#[derive(Default)]
pub(super) struct HeartbeatExpiry {
    /// The offset of the heartbeat and the leader's epoch, with the time of the last check.
    last_check: Option<((Offset, Epoch), Instant)>,
    time_without_heartbeat: Duration,
}

impl HeartbeatExpiry {
    /// Returns how to wait for the lock's owner, or `None` if it has no unexpired heartbeat.
    pub(super) async fn check_owner_heartbeat(
        &mut self,
        keys: &LockKeys,
        state: &LockState,
        default_ttl: Duration,
    ) -> Result<Option<KeyChangeWait>, KeyError> {
        let token = state.fencing_token().unwrap_or_default();
        self.check_heartbeat(
            keys,
            &state.heartbeat_lookup,
            token,
            state.epoch,
            default_ttl,
        )
        .await
    }

    /// Returns how to wait for the heartbeat in `found`, or `None` if it is absent or has expired.
    /// Its age counts from no earlier than the record at `floor`. `default_ttl` applies if another
    /// program has written the heartbeat in a different format.
    pub(super) async fn check_heartbeat(
        &mut self,
        keys: &LockKeys,
        found: &Lookup,
        floor: Offset,
        epoch: Epoch,
        default_ttl: Duration,
    ) -> Result<Option<KeyChangeWait>, KeyError> {
        let Some(entry) = &found.entry else {
            return Ok(None);
        };
        let ttl = match Heartbeat::parse(&entry.value) {
            Some(heartbeat) if keys.registry.is_claim_abandoned(heartbeat.claim_id) => {
                return Ok(None);
            }
            Some(heartbeat) => heartbeat.ttl,
            None => default_ttl,
        };
        let offset = entry.offset.max(floor);
        let interval = POLL_INTERVAL.min(ttl / 10);
        let timeout = match keys
            .registry
            .pipelines
            .query_lock_record_age(&entry.key, offset, found.end)
            .await?
            .record_age
        {
            // The age stands still while writes are refused, which must not cause a busy loop.
            Some(age) => (age < ttl).then(|| (ttl - age).max(interval / 4)),
            None => {
                (self.measure_heartbeat_age((offset, epoch), interval) < ttl).then_some(interval)
            }
        };
        Ok(timeout.map(|timeout| KeyChangeWait::new(&entry.key, found, timeout)))
    }

    /// Counts at most one `interval`, because a heartbeat is delayed as much as a slow read.
    fn measure_heartbeat_age(&mut self, version: (Offset, Epoch), interval: Duration) -> Duration {
        let now = Instant::now();
        self.time_without_heartbeat = match self.last_check.replace((version, now)) {
            Some((earlier, at)) if earlier == version => {
                self.time_without_heartbeat + interval.min(now - at)
            }
            _ => Duration::ZERO,
        };
        self.time_without_heartbeat
    }
}
