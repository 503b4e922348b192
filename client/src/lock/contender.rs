//! The background task that waits for a lock and claims it.
//!
//! Each step reads the lock, and then makes one conditional write or waits for one heartbeat. So a
//! failed condition, an unknown result and an eviction all lead to the same thing, the next step.
//! The first waiter watches the owner, and every other waiter watches its predecessor, so a release
//! wakes one contender. Whoever finds an expired waiter in its way removes that waiter.
//!
//! A waiter that has exited or is paused still has a valid heartbeat. So the waiters behind it also
//! read the lock from time to time, and skip a first waiter that leaves it free (`vacancy`).
//!
//! A new contender does not join a queue that stands still in front of a free lock. The first
//! waiter may be dead, and impatient processes that exit while they wait would otherwise replace
//! the dead waiters as fast as those expire.

use super::cleanup::{CleanupDuty, Phase};
use super::heartbeats::Claim;
use super::held::Lock;
use super::keys::{Heartbeat, LockKeys, LockRequest, LockState, TTL_RANGE, UNKNOWN_CLAIM_ID};
use super::vacancy::Vacancy;
use super::waiter_key::{WaiterKey, delete_waiter_write};
use super::wakeup::{KeyChangeWait, KeyChangeWatcher, POLL_INTERVAL};
use crate::clock::BootInstant;
use crate::key_error::KeyError;
use crate::task::Task;
use quorate_types::Offset;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// The longest queue. Further contenders wait for a place in it.
const WAITERS_MAX: usize = 1024;

/// The longest TTL of a claim for which no call is waiting. It outlasts a cancelled attempt.
const UNWANTED_CLAIM_TTL: Duration = Duration::from_secs(2);

const SHUT_DOWN_ERROR: KeyError =
    KeyError::Invalid("the client has been shut down, so it takes no lock. Create a new client");

enum AcquireStepOutcome {
    Acquired(Claim),
    Blocked(KeyChangeWait),
    /// The lock is free, and the first waiter has a moment left to claim it.
    Deferred(KeyChangeWait),
    ReadAgain,
}

pub(super) struct Contender {
    keys: LockKeys,
    request: LockRequest,
    claim_id: String,
    /// Whether the contender writes expiring keys, or `None` if it has yet to ask the quorum.
    uses_expiry: Option<bool>,
    /// Whether a call waits for the result. The channel closes when none will again.
    has_waiting_call: watch::Receiver<bool>,
    change_watcher: KeyChangeWatcher,
    vacancy: Vacancy,
    duty: CleanupDuty,
    waiter_key: Arc<WaiterKey>,
    /// The task that sends the waiter's heartbeats, while this contender may be in the queue.
    heartbeat_task: Option<Task<()>>,
    /// The first waiter for whose claim this contender has waited outside the queue.
    awaited_queue_head: Option<String>,
    /// When the oldest claim was sent that may have been stored.
    claim_sent_at: Option<BootInstant>,
    /// When this contender first saw an owner, and the longest TTL of the owners since then.
    owner_seen_at_and_ttl: Option<(Instant, Duration)>,
    /// The number of failed conditions since the last wait.
    write_conflicts: u32,
}

impl Contender {
    pub(super) fn new(
        keys: LockKeys,
        request: LockRequest,
        claim_id: String,
        has_waiting_call: watch::Receiver<bool>,
    ) -> Self {
        Self {
            change_watcher: KeyChangeWatcher::new(&keys.registry),
            vacancy: Vacancy::default(),
            duty: keys.new_cleanup_duty(),
            waiter_key: WaiterKey::new(&keys, &claim_id),
            uses_expiry: (!request.may_expire).then_some(false),
            keys,
            request,
            claim_id,
            has_waiting_call,
            heartbeat_task: None,
            awaited_queue_head: None,
            claim_sent_at: None,
            owner_seen_at_and_ttl: None,
            write_conflicts: 0,
        }
    }

    pub(super) async fn run(mut self) -> Result<Option<Lock>, KeyError> {
        let result = self.run_acquire_loop().await;
        let has_written = self.heartbeat_task.take().is_some() || self.claim_sent_at.is_some();
        if has_written && !matches!(result, Ok(Some(_))) {
            let deletion = delete_contender_keys(self.keys, self.claim_id);
            tokio::spawn(async move { self.duty.finish(deletion.await) });
        }
        result
    }

    async fn run_acquire_loop(&mut self) -> Result<Option<Lock>, KeyError> {
        // A refusal of a new call is a mistake that the caller should see at once. A later one is
        // usually an operator's change, which has one deadline to pass.
        let mut tolerates_refusals_until = None;
        let cleanup = self.keys.registry.cleanup.clone();
        while self.has_waiting_call.has_changed().is_ok() {
            if cleanup.has_reached(Phase::LeavingQueues) {
                return Err(SHUT_DOWN_ERROR);
            }
            match self.try_acquire_once().await {
                Ok(AcquireStepOutcome::Acquired(claim)) => {
                    return Ok(Some(Lock::start_heartbeats(
                        &self.keys,
                        &self.request,
                        &self.claim_id,
                        claim,
                        self.has_waiting_call.clone(),
                    )));
                }
                Ok(AcquireStepOutcome::Blocked(_)) if !self.request.may_wait => break,
                Ok(AcquireStepOutcome::Blocked(wait) | AcquireStepOutcome::Deferred(wait)) => {
                    tokio::select! {
                        () = self.change_watcher.wait_for_change(&wait) => {}
                        _ = self.has_waiting_call.wait_for(|_| false) => {}
                        () = cleanup.reached(Phase::LeavingQueues) => {}
                    }
                    self.write_conflicts = 0;
                    tolerates_refusals_until =
                        Some(Instant::now() + self.keys.registry.call_timeout());
                }
                Ok(AcquireStepOutcome::ReadAgain) => {}
                Err(KeyError::ConditionFailed(_)) => back_off(&mut self.write_conflicts).await,
                // The next read shows the result. The caller does not own the lock in either case.
                Err(KeyError::Unknown(_)) if self.request.may_wait => {}
                Err(KeyError::Unknown(cause)) => return Err(KeyError::Failed(cause)),
                Err(error @ KeyError::LockConflict { .. }) => return Err(error),
                Err(_) if Some(Instant::now()) < tolerates_refusals_until => {
                    sleep(POLL_INTERVAL).await;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    async fn try_acquire_once(&mut self) -> Result<AcquireStepOutcome, KeyError> {
        if self.uses_expiry.is_none() {
            self.uses_expiry = Some(self.keys.expiry_start().await?.is_some());
        }
        let mut _edit_permit = None;
        if self.heartbeat_task.is_none() {
            _edit_permit = self
                .keys
                .registry
                .acquire_queue_edit_permit(&self.keys.queue_key)
                .await;
        }
        let state = self.keys.read_lock_state().await?;
        if let Some(fencing_token) = state.token_for_claim(&self.claim_id)
            && let Some((sent_at, heartbeat)) = self.claim_sent_at.zip(state.owners_heartbeat())
        {
            return Ok(AcquireStepOutcome::Acquired(Claim {
                fencing_token,
                sent_at,
                ttl: heartbeat.ttl,
                is_expiring: heartbeat.is_expiring,
            }));
        }
        self.keys.refuse_foreign_keys(&state).await?;
        if let Some(heartbeat) = state.owners_heartbeat() {
            let (_, ttl) = self
                .owner_seen_at_and_ttl
                .get_or_insert((Instant::now(), heartbeat.ttl));
            *ttl = heartbeat.ttl.max(*ttl);
        }
        let place = state.queue_position(&self.claim_id);
        // A busy queue changes with every commit, so a further read would make the join fail.
        if place.is_none() && self.has_queue_changed(&state) && self.try_join_queue(&state).await? {
            return Ok(AcquireStepOutcome::ReadAgain);
        }
        if state.lock_lookup.entry.is_some() && state.heartbeat_lookup.entry.is_none() {
            let ttl = self
                .owner_seen_at_and_ttl
                .map_or(self.request.ttl, |(_, ttl)| ttl);
            return self.recreate_owner_heartbeat(&state, ttl).await;
        }
        let for_owner = self
            .keys
            .check_owner_heartbeat(&state, self.request.ttl)
            .await?;
        let waiters_ahead = place.unwrap_or_else(|| state.waiters().count());
        let skip_in = (self.vacancy).time_until_skip(&state, for_owner.is_none(), waiters_ahead);
        match (place, for_owner) {
            (None, Some(_)) if self.try_join_queue(&state).await? => {
                Ok(AcquireStepOutcome::ReadAgain)
            }
            (None | Some(0), Some(wait)) => Ok(AcquireStepOutcome::Blocked(wait)),
            (_, None) if waiters_ahead == 0 || skip_in.is_zero() => self.claim_lock(&state).await,
            (Some(own), _) => {
                let predecessor = state.waiters().nth(own - 1).expect("it is ahead");
                let wait = self.await_or_evict_predecessor(&state, predecessor).await?;
                let blocked =
                    |wait: KeyChangeWait| AcquireStepOutcome::Blocked(wait.at_most(skip_in));
                Ok(wait.map_or(AcquireStepOutcome::ReadAgain, blocked))
            }
            (None, None) => self.await_first_waiter(&state, skip_in).await,
        }
    }

    /// Waits outside the queue for the first waiter to claim the free lock.
    async fn await_first_waiter(
        &mut self,
        state: &LockState,
        skip_in: Duration,
    ) -> Result<AcquireStepOutcome, KeyError> {
        let first = state.waiters().next().expect("a waiter is ahead");
        let is_queue_moving = self.has_queue_changed(state);
        self.awaited_queue_head = Some(first.to_owned());
        Ok(match self.await_or_evict_predecessor(state, first).await? {
            Some(wait) if is_queue_moving => AcquireStepOutcome::Blocked(wait.at_most(skip_in)),
            Some(wait) => AcquireStepOutcome::Deferred(wait.at_most(skip_in)),
            None => AcquireStepOutcome::ReadAgain,
        })
    }

    /// Returns whether there are waiters, and another contender has changed their queue.
    fn has_queue_changed(&self, state: &LockState) -> bool {
        let Some(first) = state.waiters().next() else {
            return false;
        };
        self.write_conflicts > 0
            || self
                .awaited_queue_head
                .as_ref()
                .is_some_and(|id| id != first)
    }

    /// Joins the queue. Returns `false` if the call may not wait, or the queue or the log is full.
    async fn try_join_queue(&mut self, state: &LockState) -> Result<bool, KeyError> {
        if !self.request.may_wait || state.waiters().count() >= WAITERS_MAX {
            return Ok(false);
        }
        let enqueue = self.keys.enqueue_write(state, &self.claim_id);
        let heartbeat = self.heartbeat_value();
        let result = self.waiter_key.put_with(vec![enqueue], &heartbeat).await;
        if matches!(result, Ok(_) | Err(KeyError::Unknown(_))) {
            let offset = result.as_ref().ok().map(|first| *first + 1);
            let task = Arc::clone(&self.waiter_key).keep_alive(&heartbeat, offset);
            self.heartbeat_task = Some(task);
        }
        match result {
            Err(error) if error.is_policy_violation() => Ok(false),
            result => result.map(|_| true),
        }
    }

    /// Returns how to wait for the waiter `id`, or removes it if it has expired.
    async fn await_or_evict_predecessor(
        &mut self,
        state: &LockState,
        id: &str,
    ) -> Result<Option<KeyChangeWait>, KeyError> {
        let keys = &self.keys;
        let key = keys.waiter_key(id);
        let (found, _) = keys.get(&key).await?;
        let check = keys.check_heartbeat(&found, Offset(0), self.request.ttl);
        if let Some(wait) = check.await? {
            return Ok(Some(wait));
        }
        // Usually the waiter has just left, and a read is cheaper than a failed condition.
        if found.entry.is_some()
            || keys.get(&keys.queue_key).await?.0.entry == state.queue_lookup.entry
        {
            let mut writes = Vec::from_iter(delete_waiter_write(&key, &found));
            writes.push(keys.dequeue_write(state, id));
            keys.write(&writes).await?;
            self.awaited_queue_head = None;
        }
        Ok(None)
    }

    /// Writes a heartbeat for an owner whose own has been deleted or lost, so that all contenders
    /// wait for `ttl`.
    async fn recreate_owner_heartbeat(
        &self,
        state: &LockState,
        ttl: Duration,
    ) -> Result<AcquireStepOutcome, KeyError> {
        let ttl = ttl.max(*TTL_RANGE.start());
        let mut write = Heartbeat {
            ttl,
            claim_id: UNKNOWN_CLAIM_ID,
            is_expiring: false,
        }
        .to_write(&self.keys.heartbeat_key)
        .only_if(state.heartbeat_lookup.unchanged());
        if let Some(token) = state.fencing_token() {
            write = write.only_if(self.keys.fencing_condition(token));
        }
        self.keys.write(&[write]).await?;
        Ok(AcquireStepOutcome::ReadAgain)
    }

    async fn claim_lock(&mut self, state: &LockState) -> Result<AcquireStepOutcome, KeyError> {
        let keys = &self.keys;
        if let Some(ttl) = self.pre_restore_owner_ttl_left() {
            return self.recreate_owner_heartbeat(state, ttl).await;
        }
        let mut heartbeat = self.heartbeat_value();
        // A renewal could not lengthen a short TTL.
        if !*self.has_waiting_call.borrow() && !heartbeat.is_expiring {
            heartbeat.ttl = heartbeat.ttl.min(UNWANTED_CLAIM_TTL);
        }
        let (ttl, is_expiring) = (heartbeat.ttl, heartbeat.is_expiring);
        let [lock, heartbeat] = keys.claim_writes(&self.request.owner, &heartbeat);
        let mut writes = vec![
            lock.only_if(state.lock_lookup.unchanged()),
            heartbeat.only_if(state.heartbeat_lookup.unchanged()),
        ];
        // The skipped waiters lose their places, so that they do not delay the next owner too.
        let place = state.queue_position(&self.claim_id);
        let waiters = Vec::from_iter(state.waiters());
        let (skipped, rest) = waiters.split_at(place.unwrap_or(waiters.len()));
        if !waiters.is_empty() || self.heartbeat_task.is_some() {
            writes.push(keys.replace_queue_write(state, rest.get(1..).unwrap_or_default()));
            writes.extend(keys.delete_waiters_writes(skipped).await?);
        }
        let sent_at = BootInstant::now();
        let result = match place {
            Some(_) => self.waiter_key.delete_with(writes).await,
            None => keys.write(&writes).await,
        };
        match &result {
            Err(KeyError::Unknown(_)) => self.claim_sent_at = self.claim_sent_at.or(Some(sent_at)),
            // The leader may have no memory for more expiring keys, but still take heartbeats.
            Err(error) if is_expiring && error.is_policy_violation() => {
                self.uses_expiry = Some(false);
                return Ok(AcquireStepOutcome::ReadAgain);
            }
            _ => {}
        }
        Ok(AcquireStepOutcome::Acquired(Claim {
            fencing_token: result?,
            sent_at,
            ttl,
            is_expiring,
        }))
    }

    /// Returns for how long an owner whose claim a restore has lost may still rely on the lock.
    fn pre_restore_owner_ttl_left(&self) -> Option<Duration> {
        let (seen_at, ttl) = self.owner_seen_at_and_ttl?;
        let restored_at = self
            .keys
            .registry
            .connector
            .discovery
            .restore_detected_at()?;
        ttl.checked_sub(restored_at.elapsed())
            .filter(|_| seen_at < restored_at)
    }

    fn heartbeat_value(&self) -> Heartbeat<'_> {
        Heartbeat {
            ttl: self.request.ttl,
            claim_id: &self.claim_id,
            is_expiring: self.uses_expiry == Some(true),
        }
    }
}

/// Removes the keys of a contender that has given up. They expire if this fails.
async fn delete_contender_keys(keys: LockKeys, id: String) -> Result<(), KeyError> {
    let _edit_permit = keys
        .registry
        .acquire_queue_edit_permit(&keys.queue_key)
        .await;
    let own_key = keys.waiter_key(&id);
    let mut conflicts = 0;
    loop {
        let (state, (found, _)) = tokio::try_join!(keys.read_lock_state(), keys.get(&own_key))?;
        if let Some(token) = state.token_for_claim(&id) {
            return keys.release(token).await;
        }
        let mut writes = Vec::from_iter(delete_waiter_write(&own_key, &found));
        if state.queue_position(&id).is_some() {
            writes.push(keys.dequeue_write(&state, &id));
        } else if writes.is_empty() || found.entry.is_none() {
            return Ok(());
        }
        match keys.write(&writes).await {
            Err(KeyError::ConditionFailed(_)) => back_off(&mut conflicts).await,
            result => return result.map(drop),
        }
    }
}

/// Counts a failed condition. From the third one on, pauses for a random and growing time.
async fn back_off(conflicts: &mut u32) {
    *conflicts += 1;
    if *conflicts > 2 {
        let random = u64::from_be_bytes(quorate_security::random());
        sleep(Duration::from_millis(random % (1 << (*conflicts).min(8)))).await;
    }
}
