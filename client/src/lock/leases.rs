//! Locks and registrations whose owner sends each renewal itself, through any client.
//!
//! A [`Lease`] is the whole state of a claim. The same contender acquires it as any other lock, and
//! the same writes renew and release it, but no task keeps it alive. So it outlasts the client that
//! has acquired it, and ends when its owner stops asking.

use super::contender::Contender;
use super::heartbeats::Claim;
use super::keys::{Heartbeat, LOCK_SUFFIX, LockKeys, LockRequest, TTL_RANGE};
use super::{INVALID_TTL_ERROR, Locks};
use crate::clock::BootInstant;
use crate::entries::Condition;
use crate::key_error::KeyError;
use crate::task::task_dropped_error;
use bytes::{Buf, BufMut, Bytes};
use quorate_types::Offset;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// The arguments of [`Client::acquire_lease`](crate::Client::acquire_lease).
pub struct LeaseRequest {
    /// The name of the lock, or the prefix and the id of a registration.
    pub name: Bytes,
    /// The name of the owner, or the registered value.
    pub value: Bytes,
    /// The time after which the lease ends unless it is renewed.
    pub ttl: Duration,
    /// The longest wait in the lock's queue.
    pub wait: Duration,
    /// Whether this is a registration, whose keys the leader deletes if the quorum has expiry.
    pub is_registration: bool,
}

/// An owner's claim of a lock or a registration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lease {
    name: Bytes,
    token: Offset,
    ttl: Duration,
    claim_number: u64,
    is_expiring: bool,
    /// The history of the log in which the claim was stored.
    history_id: i64,
}

/// A lease that was just acquired or renewed.
#[derive(Debug)]
pub struct GrantedLease {
    /// The lease, which a renewal does not change.
    pub lease: Lease,
    /// The time from the beginning of the call for which nobody else can have the lock.
    pub valid_for: Duration,
}

impl Lease {
    /// The size of an encoded lease without its name.
    const FIXED_BYTES: usize = 29;

    /// Returns the fencing token.
    #[must_use]
    pub fn token(&self) -> Offset {
        self.token
    }

    /// Returns a condition that holds only until the lock is released or taken by another owner.
    #[must_use]
    pub fn fence(&self) -> Condition {
        Condition::Other([&self.name, LOCK_SUFFIX].concat().into(), self.token)
    }

    /// Encodes the lease.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(Self::FIXED_BYTES + self.name.len());
        out.put_i64(self.token.0);
        out.put_u32(self.ttl.as_millis() as u32);
        out.put_u64(self.claim_number);
        out.put_u8(self.is_expiring.into());
        out.put_i64(self.history_id);
        out.put_slice(&self.name);
        out
    }

    /// Decodes the result of [`Self::to_bytes`].
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (mut fields, name) = bytes.split_at_checked(Self::FIXED_BYTES)?;
        let lease = Self {
            token: Offset(fields.get_i64()),
            ttl: Duration::from_millis(fields.get_u32().into()),
            claim_number: fields.get_u64(),
            is_expiring: fields.get_u8() != 0,
            history_id: fields.get_i64(),
            name: Bytes::copy_from_slice(name),
        };
        let has_valid_token = (0..i64::MAX).contains(&lease.token.0);
        (has_valid_token && TTL_RANGE.contains(&lease.ttl)).then_some(lease)
    }

    fn granted(self, call_began_at: BootInstant, sent_at: BootInstant) -> GrantedLease {
        let claim = Claim {
            fencing_token: self.token,
            sent_at,
            ttl: self.ttl,
            is_expiring: self.is_expiring,
        };
        GrantedLease {
            valid_for: claim.held_until().duration_since(call_began_at),
            lease: self,
        }
    }
}

/// Returns the id in a lease's heartbeats. It lacks the prefix of this client's own claims, so the
/// client never takes the claim for one that it has abandoned.
fn claim_id(claim_number: u64) -> String {
    format!("lease-{claim_number:016x}")
}

impl Locks {
    fn history_id(&self) -> i64 {
        self.registry.connector.discovery.log_id().history_id
    }

    pub(crate) async fn acquire_lease(
        &self,
        request: LeaseRequest,
    ) -> Result<Option<GrantedLease>, KeyError> {
        if !TTL_RANGE.contains(&request.ttl) {
            return Err(INVALID_TTL_ERROR);
        }
        let began_at = BootInstant::now();
        // A heartbeat names whole milliseconds.
        let ttl = Duration::from_millis(request.ttl.as_millis() as u64);
        let keys = LockKeys::new(&self.registry, &request.name);
        let claim_number = u64::from_be_bytes(quorate_security::random());
        let contend = async |may_wait| {
            let lock_request = LockRequest {
                owner: request.value.to_vec(),
                ttl,
                may_wait,
                may_expire: request.is_registration,
            };
            // If this future is dropped, the contender leaves the queue or releases the lock.
            let (_has_waiting_call, receiver) = watch::channel(true);
            let id = claim_id(claim_number);
            let contender = Contender::new(keys.clone(), lock_request, id, receiver);
            let result = tokio::spawn(contender.run()).await;
            result.map_err(|_| KeyError::from(task_dropped_error()))?
        };
        // The first attempt has no time limit, so that an outage is not reported as a held lock.
        let mut lock = contend(false).await?;
        let wait_left = (began_at + request.wait).remaining();
        if lock.is_none() && !wait_left.is_zero() {
            lock = timeout(wait_left, contend(true))
                .await
                .unwrap_or(Ok(None))?;
        }
        Ok(lock.map(|lock| {
            let claim = lock.detach();
            let lease = Lease {
                name: request.name.clone(),
                token: claim.fencing_token,
                ttl,
                claim_number,
                is_expiring: claim.is_expiring,
                history_id: self.history_id(),
            };
            lease.granted(began_at, claim.sent_at)
        }))
    }

    pub(crate) async fn renew_lease(&self, lease: Lease) -> Result<Option<GrantedLease>, KeyError> {
        let sent_at = BootInstant::now();
        let keys = LockKeys::new(&self.registry, &lease.name);
        let is_renewed = if lease.is_expiring {
            let renewed_keys = keys.renewed_keys(lease.token);
            match self
                .registry
                .pipelines
                .renew(&renewed_keys, Duration::ZERO)
                .await
            {
                Ok(results) if results.iter().all(|result| result.is_renewed()) => true,
                Err(error) if !error.is_policy_violation() => return Err(error),
                // A restore may have lost the switch to expiry. If conditions are off instead, the
                // write is refused too, and the lease remains.
                _ => keys.revoke_token(lease.token).await.map(|()| false)?,
            }
        } else {
            let heartbeat = Heartbeat {
                ttl: lease.ttl,
                claim_id: &claim_id(lease.claim_number),
                is_expiring: false,
            };
            match keys.write_heartbeat(&heartbeat, lease.token, None).await {
                Err(KeyError::ConditionFailed(_)) => false,
                Err(KeyError::LockConflict { .. }) => {
                    keys.revoke_token(lease.token).await.map(|()| false)?
                }
                result => result.map(|_| true)?,
            }
        };
        // A restore may have lost the claim of a later owner.
        if is_renewed && lease.history_id != self.history_id() {
            return keys.release(lease.token).await.map(|()| None);
        }
        Ok(is_renewed.then(|| lease.granted(sent_at, sent_at)))
    }

    pub(crate) async fn release_lease(&self, lease: &Lease) -> Result<(), KeyError> {
        let keys = LockKeys::new(&self.registry, &lease.name);
        keys.release(lease.token).await
    }
}
