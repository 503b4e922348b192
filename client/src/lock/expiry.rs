//! Decides whether the heartbeat of an owner or a waiter has expired.
//!
//! The leader reports a lower bound of the heartbeat's age, so a contender that has just started
//! knows as much as any other.
//!
//! The age of an expiring heartbeat counts its renewals, and stays below its TTL until the leader
//! has deleted it. So a contender never takes over a registration that another leader has renewed.

use super::keys::{Heartbeat, LockKeys, LockState};
use super::wakeup::{KeyChangeWait, POLL_INTERVAL};
use crate::entries::Lookup;
use crate::key_error::KeyError;
use quorate_types::Offset;
use std::time::Duration;

impl LockKeys {
    /// Returns how to wait for the lock's owner, or `None` if it has no unexpired heartbeat.
    pub(super) async fn check_owner_heartbeat(
        &self,
        state: &LockState,
        default_ttl: Duration,
    ) -> Result<Option<KeyChangeWait>, KeyError> {
        let token = state.fencing_token().unwrap_or_default();
        self.check_heartbeat(&state.heartbeat_lookup, token, default_ttl)
            .await
    }

    /// Returns how to wait for the heartbeat in `found`, or `None` if it is absent or has expired.
    /// Its age counts from no earlier than the record at `floor`. `default_ttl` applies if another
    /// program has written the heartbeat in a different format.
    pub(super) async fn check_heartbeat(
        &self,
        found: &Lookup,
        floor: Offset,
        default_ttl: Duration,
    ) -> Result<Option<KeyChangeWait>, KeyError> {
        let Some(entry) = &found.entry else {
            return Ok(None);
        };
        let ttl = match Heartbeat::parse(&entry.value) {
            Some(heartbeat) if self.registry.is_claim_abandoned(heartbeat.claim_id) => {
                return Ok(None);
            }
            Some(heartbeat) => heartbeat.ttl,
            None => default_ttl,
        };
        let pipelines = &self.registry.pipelines;
        let query = pipelines.query_lock_record_age(&entry.key, entry.offset.max(floor), found.end);
        let age = query.await?.record_age.unwrap_or_default();
        if age >= ttl {
            return Ok(None);
        }
        // The age stands still while writes are refused, which must not cause a busy loop.
        let timeout_min = POLL_INTERVAL.min(ttl / 10) / 4;
        let timeout = (ttl - age).max(timeout_min);
        Ok(Some(KeyChangeWait::new(&entry.key, found, timeout)))
    }
}
