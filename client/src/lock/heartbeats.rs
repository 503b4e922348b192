//! The task that keeps an acquired lock alive, with logged heartbeats or with renewals.
//!
//! A lock always writes heartbeats. A registration renews its two expiring keys instead, if the
//! quorum has expiry. It changes from one method to the other by writing its claim again, on the
//! condition that it still owns the lock. So it never disappears, but its token rises. That happens
//! after the quorum's switch to expiry, after a restore that has lost the switch, and if somebody
//! has deleted its heartbeat.

use super::cleanup::{CleanupDuty, Phase};
use super::keys::{Heartbeat, LockKeys, LockRequest};
use super::renewer::RENEWALS_PER_TTL;
use crate::clock::BootInstant;
use crate::entries::Condition;
use crate::error::ClientError;
use crate::key_error::KeyError;
use quorate_types::Offset;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

/// The number of heartbeats in one TTL.
const HEARTBEATS_PER_TTL: u32 = 5;

/// The number of TTLs after which a registration with heartbeats asks for expiry again.
const TTLS_PER_EXPIRY_CHECK: u32 = 3;

/// A stored claim of a lock.
#[derive(Clone, Copy)]
pub(super) struct Claim {
    pub(super) fencing_token: Offset,
    /// When the claim, or its last acknowledged heartbeat or renewal, was sent.
    pub(super) sent_at: BootInstant,
    /// The TTL in the claim's own heartbeat.
    pub(super) ttl: Duration,
    /// Whether the leader deletes the keys after the TTL.
    pub(super) is_expiring: bool,
}

impl Claim {
    /// Returns the time until which the lock is certainly held. A tenth of the TTL is left for
    /// differing clock rates.
    pub(super) fn held_until(&self) -> BootInstant {
        self.sent_at + self.ttl * 9 / 10
    }
}

pub(super) struct HeartbeatSender {
    keys: LockKeys,
    request: LockRequest,
    claim_id: String,
    /// The current claim. The channel closes when the lock is gone.
    claim: watch::Sender<Claim>,
    /// The offset of the last heartbeat, unless a later one may have been stored.
    heartbeat_offset: Option<Offset>,
    /// When the last heartbeat or renewal was sent, whether or not it has succeeded.
    attempted_at: BootInstant,
    /// Whether the next attempt is a renewal. It also is if the claim may have been written again,
    /// because a refused renewal leads to a read that settles this.
    should_renew: bool,
    /// When a registration with heartbeats next asks whether the quorum has expiry.
    expiry_check_at: BootInstant,
    _duty: CleanupDuty,
}

impl HeartbeatSender {
    pub(super) fn new(
        keys: &LockKeys,
        request: &LockRequest,
        claim_id: &str,
        claim: watch::Sender<Claim>,
    ) -> Self {
        let first = *claim.borrow();
        Self {
            keys: keys.clone(),
            request: request.clone(),
            claim_id: claim_id.to_owned(),
            claim,
            heartbeat_offset: Some(first.fencing_token + 1),
            attempted_at: first.sent_at,
            should_renew: first.is_expiring,
            expiry_check_at: first.sent_at + request.ttl * TTLS_PER_EXPIRY_CHECK,
            _duty: keys.new_cleanup_duty(),
        }
    }

    fn claim(&self) -> Claim {
        *self.claim.borrow()
    }

    /// Keeps the lock until it is gone, or a shutdown releases it. If the claim's TTL is shorter
    /// than the requested one, heartbeats begin only when `has_waiting_call` closes, which means
    /// that a call has picked the lock up. No short heartbeat is ever sent, because a delayed one
    /// could replace a longer one.
    pub(super) async fn run(mut self, mut has_waiting_call: watch::Receiver<bool>) {
        let cleanup = self.keys.registry.cleanup.clone();
        let keep_lock = async {
            if self.claim().ttl < self.request.ttl {
                drop(has_waiting_call.wait_for(|_| false).await);
            }
            self.keep_alive().await;
        };
        tokio::select! {
            () = keep_lock => return,
            () = cleanup.reached(Phase::ReleasingLocks) => {}
        }
        // The owner must see the loss before another one can win. It may then abort this task.
        let release = self.keys.release_task(self.claim().fencing_token);
        drop(self.claim);
        tokio::spawn(release);
    }

    /// Sends heartbeats or renewals until the lock is gone. A refusal for a quota, a permission or
    /// a setting can pass, and says nothing about the lock.
    async fn keep_alive(&mut self) {
        let keys = self.keys.clone();
        let (key, discovery) = (&keys.lock_key, &keys.registry.connector.discovery);
        let mut restored_at = discovery.restore_detected_at();
        let mut is_failing = false;
        loop {
            let result = if self.should_renew {
                self.renew().await
            } else {
                self.send_heartbeat().await
            };
            match result {
                // The restore may have lost the claim of another owner.
                Ok(claim)
                    if discovery.restore_detected_at() != restored_at
                        && self.claim().held_until() <= BootInstant::now() =>
                {
                    tracing::info!(?key, "lost a lock, because the log was restored");
                    return drop(keys.release(claim.fencing_token).await);
                }
                Ok(claim) => {
                    self.claim.send_replace(claim);
                    self.should_renew = claim.is_expiring;
                    restored_at = discovery.restore_detected_at();
                    is_failing = false;
                }
                Err(KeyError::Failed(error)) if matches!(*error, ClientError::Runtime(_)) => return,
                Err(error) if is_lock_lost_error(&error) => {
                    return tracing::info!(?key, %error, "lost a lock");
                }
                Err(_) if is_failing => {}
                Err(error) => {
                    tracing::warn!(?key, %error, "cannot renew a lock: trying again");
                    is_failing = true;
                }
            }
        }
    }

    /// Writes a heartbeat when it is due, or begins to use expiry if the quorum now has it.
    async fn send_heartbeat(&mut self) -> Result<Claim, KeyError> {
        let claim = self.claim();
        sleep((self.attempted_at + claim.ttl / HEARTBEATS_PER_TTL).remaining()).await;
        self.attempted_at = BootInstant::now();
        if self.request.may_expire && self.expiry_check_at <= self.attempted_at {
            self.expiry_check_at = self.attempted_at + self.request.ttl * TTLS_PER_EXPIRY_CHECK;
            if matches!(self.keys.expiry_start().await, Ok(Some(_))) {
                match self.write_claim(claim.fencing_token, true).await {
                    // The leader has no memory for more expiring keys.
                    Err(error) if error.is_policy_violation() => {}
                    result => return result,
                }
            }
        }
        let previous = self.heartbeat_offset.take();
        let heartbeat = self.heartbeat(false);
        let write = (self.keys).write_heartbeat(&heartbeat, claim.fencing_token, previous);
        self.heartbeat_offset = Some(write.await?);
        Ok(Claim {
            sent_at: self.attempted_at,
            ttl: self.request.ttl,
            ..claim
        })
    }

    /// Renews both keys when that is due, or writes them again if the leader refuses.
    async fn renew(&mut self) -> Result<Claim, KeyError> {
        let (keys, claim) = (&self.keys, self.claim());
        let pair = keys.renewed_keys(claim.fencing_token);
        let renewer = &keys.registry.renewer;
        let result = (renewer.renew_when_due(pair, claim.ttl, self.attempted_at)).await;
        // After a failure, the next attempt follows in half an interval.
        let retry_base = BootInstant::now() - claim.ttl / RENEWALS_PER_TTL / 2;
        self.attempted_at = result.as_ref().map_or(retry_base, |one| one.sent_at);
        match result {
            Ok(outcome) if outcome.are_all_renewed => Ok(Claim {
                sent_at: outcome.sent_at,
                ..claim
            }),
            Err(error) if !error.is_policy_violation() => Err(error),
            _ => self.replace_refused_claim(claim.fencing_token).await,
        }
    }

    async fn replace_refused_claim(&mut self, token: Offset) -> Result<Claim, KeyError> {
        let state = self.keys.read_lock_state().await?;
        // An earlier write with an unknown result may have been stored.
        let token = state.token_for_claim(&self.claim_id).unwrap_or(token);
        match self.write_claim(token, true).await {
            Err(error) if error.is_policy_violation() => self.write_claim(token, false).await,
            result => result,
        }
    }

    /// Writes both keys again, if the lock still has `token`.
    async fn write_claim(&mut self, token: Offset, is_expiring: bool) -> Result<Claim, KeyError> {
        let heartbeat = self.heartbeat(is_expiring);
        let [lock, heartbeat] = self.keys.claim_writes(&self.request.owner, &heartbeat);
        let sent_at = BootInstant::now();
        let lock = lock.only_if(Condition::Offset(token));
        let result = (self.keys.replace_heartbeat(None, Some(&lock), heartbeat)).await;
        self.heartbeat_offset = None;
        self.should_renew |= matches!(result, Err(KeyError::Unknown(_)));
        Ok(Claim {
            fencing_token: result?,
            sent_at,
            ttl: self.request.ttl,
            is_expiring,
        })
    }

    fn heartbeat(&self, is_expiring: bool) -> Heartbeat<'_> {
        Heartbeat {
            ttl: self.request.ttl,
            claim_id: &self.claim_id,
            is_expiring,
        }
    }
}

fn is_lock_lost_error(error: &KeyError) -> bool {
    match error {
        KeyError::Failed(cause) => cause.is_wrong_cluster() && !cause.is_retriable(),
        KeyError::ConditionFailed(_) | KeyError::LockConflict { .. } => true,
        _ => false,
    }
}
