//! Decides whether the heartbeat of an owner or a waiter has expired.
//!
//! The leader reports a lower bound of the heartbeat's age, so a contender that has just started
//! knows as much as any other. A leader before release 0.6.0 does not. The contender then polls,
//! and adds up its own pauses between reads that show the same heartbeat under the same leader.

use super::keys::{Heartbeat, LockKeys, LockState};
use super::wakeup::{POLL_INTERVAL, Wait};
use crate::entries::Lookup;
use crate::key_error::KeyError;
use quorate_raft::{Epoch, Offset};
use std::time::Duration;
use tokio::time::Instant;

/// The measured silence of one heartbeat, for leaders that report no age.
#[derive(Default)]
pub(super) struct Expiry {
    /// The offset of the heartbeat and the leader's epoch, with the time of the last check.
    last_check: Option<((Offset, Epoch), Instant)>,
    silence: Duration,
}

impl Expiry {
    /// Returns how to wait for the lock's owner, or `None` if it has no unexpired heartbeat.
    pub(super) async fn check_owner(
        &mut self,
        keys: &LockKeys,
        state: &LockState,
        default_ttl: Duration,
    ) -> Result<Option<Wait>, KeyError> {
        let token = state.token().unwrap_or_default();
        self.check(keys, &state.heartbeat, token, state.epoch, default_ttl)
            .await
    }

    /// Returns how to wait for the heartbeat in `found`, or `None` if it is absent or has expired.
    /// Its age counts from no earlier than the record at `floor`. `default_ttl` applies if another
    /// program has written the heartbeat in a different format.
    pub(super) async fn check(
        &mut self,
        keys: &LockKeys,
        found: &Lookup,
        floor: Offset,
        epoch: Epoch,
        default_ttl: Duration,
    ) -> Result<Option<Wait>, KeyError> {
        let Some(entry) = &found.entry else {
            return Ok(None);
        };
        let ttl = match Heartbeat::parse(entry) {
            Some(heartbeat) if keys.registry.is_abandoned(heartbeat.id) => return Ok(None),
            Some(heartbeat) => heartbeat.ttl,
            None => default_ttl,
        };
        let offset = entry.offset.max(floor);
        let interval = POLL_INTERVAL.min(ttl / 10);
        let timeout = match keys
            .registry
            .pipelines
            .age(&entry.key, offset, found.end)
            .await?
        {
            // The age stands still while writes are refused, which must not cause a busy loop.
            Some(age) => (age < ttl).then(|| (ttl - age).max(interval / 4)),
            None => (self.measure_silence((offset, epoch), interval) < ttl).then_some(interval),
        };
        Ok(timeout.map(|timeout| Wait::new(&entry.key, found, timeout)))
    }

    /// Counts at most one `interval`, because a heartbeat is delayed as much as a slow read.
    fn measure_silence(&mut self, version: (Offset, Epoch), interval: Duration) -> Duration {
        let now = Instant::now();
        self.silence = match self.last_check.replace((version, now)) {
            Some((earlier, at)) if earlier == version => self.silence + interval.min(now - at),
            _ => Duration::ZERO,
        };
        self.silence
    }
}
