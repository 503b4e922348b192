//! Follows the processes that are registered under a prefix.
//!
//! The leader deletes an expiring registration, so the followed keys alone say that it is alive.
//! The follower only asks once from which offset keys expire, because a restore can bring back
//! older registrations whose TTL no longer counts.
//!
//! Any other registration writes heartbeats. While those arrive in time, the follower asks nothing.
//! Otherwise it reads the registration's lock, so that the leader decides by the heartbeat's age,
//! as it does for any lock. The follower deletes such an expired registration before it reports the
//! change, because that age begins again with each leader. New registrations, such as those of the
//! first list, share one question: if the oldest heartbeat is young, so are the others.
//!
//! An idle follower costs the leader one response for each long poll, so it waits as long as it
//! can. It must notice a hung leader well before a new one can expire a member, which takes a whole
//! TTL. If its client renews a registration often enough, those renewals do that (`fetcher`).

use super::Client;
use super::follow::FollowedKeys;
use crate::entries::{Change, Condition, Entry, check_key};
use crate::fetcher::LONG_POLL_MS;
use crate::key_error::KeyError;
use crate::lock::{
    HEARTBEAT_SUFFIX, LOCK_SUFFIX, OwnerReader, RENEWALS_PER_TTL, expiring_registration_ttl,
    heartbeat_ttl, remove_if_expired,
};
use crate::resumable::{CancelSafeStepper, FollowRetryState};
use bytes::Bytes;
use quorate_types::Offset;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::mem::{replace, take};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The longest wait of a Fetch. It leaves a part of the default deadline for a retry.
const POLL_MAX: Duration = Duration::from_secs(25);

/// The longest time for which a follower does not notice that its leader hangs.
const HANG_DETECTION_MAX: Duration = Duration::from_secs(5);

/// The number of records that a Fetch should pass at most while it waits. If the leader dies, the
/// next one has to scan them again for each follower.
const POLL_RECORDS_MAX: u32 = 10_000;

/// A process that has registered with [`Client::register`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// The id that the process has registered, without the prefix.
    pub id: Bytes,
    /// The value that the process has registered, such as its address.
    pub value: Bytes,
    /// The offset of the registration, which rises whenever the id is registered again.
    pub token: Offset,
    lock_key: Bytes,
}

impl Member {
    /// Returns a condition that holds only while the process stays registered with this token.
    #[must_use]
    pub fn fence(&self) -> Condition {
        Condition::Other(self.lock_key.clone(), self.token)
    }
}

type MembersResult = Result<Vec<Member>, KeyError>;

/// The live processes under a prefix, created by [`Client::follow_members`].
#[must_use]
pub struct LiveMembers(CancelSafeStepper<MemberTracker, MembersResult>);

impl Client {
    /// Follows the processes that have [registered](Self::register) under `prefix` and are alive.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::KeyError> {
    /// let mut workers = client.follow_members("workers/");
    /// loop {
    ///     for worker in workers.next().await? {
    ///         println!("{:?} is at {:?}", worker.id, worker.value);
    ///     }
    /// }
    /// # }
    /// ```
    pub fn follow_members(&self, prefix: impl AsRef<[u8]>) -> LiveMembers {
        LiveMembers(CancelSafeStepper::new(MemberTracker {
            client: self.clone(),
            prefix_length: prefix.as_ref().len(),
            // The lag of a replica would let a dead member seem alive for longer.
            keys: self.follow_with_seed(prefix.as_ref(), None),
            members: BTreeMap::new(),
            has_changed: true,
            shortest_ttl: Duration::ZERO,
            busy_log_poll_max: POLL_MAX,
            changed_names: BTreeSet::new(),
            with_heartbeats: HashMap::new(),
            checks: BTreeSet::new(),
            expiry_start: None,
            restored_at: self.connector.discovery.restore_detected_at(),
            may_delete: true,
            retry_state: FollowRetryState::default(),
        }))
    }
}

impl LiveMembers {
    /// Returns the live members at first, sorted by id, and then again after each change. A member
    /// that has died disappears after its TTL. This method is cancel safe.
    ///
    /// # Errors
    /// See [`FollowedKeys::next`].
    pub async fn next(&mut self) -> Result<Vec<Member>, KeyError> {
        let step = |mut tracker: MemberTracker| async move {
            let members = tracker.next().await;
            (tracker, members)
        };
        self.0.resume_or_start(step).await
    }
}

impl fmt::Debug for LiveMembers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LiveMembers").finish_non_exhaustive()
    }
}

/// A registration that the leader does not delete.
struct HeartbeatRegistration {
    reader: OwnerReader,
    /// When to read the lock, or `None` if that needs a change first.
    check_at: Option<Instant>,
}

struct MemberTracker {
    client: Client,
    prefix_length: usize,
    keys: FollowedKeys,
    /// The live members with their TTLs, by the names of their locks.
    members: BTreeMap<Bytes, (Member, Duration)>,
    /// Whether the members differ from the last result, or there was none.
    has_changed: bool,
    /// The shortest TTL in the last result.
    shortest_ttl: Duration,
    /// The time in which the log has lately grown by [`POLL_RECORDS_MAX`].
    busy_log_poll_max: Duration,
    /// The names whose keys have changed, and that have not been examined since.
    changed_names: BTreeSet<Bytes>,
    with_heartbeats: HashMap<Bytes, HeartbeatRegistration>,
    /// The `check_at` of each registration with heartbeats.
    checks: BTreeSet<(Instant, Bytes)>,
    /// The offset from which keys expire, if the leader has named one since `restored_at`.
    expiry_start: Option<Offset>,
    restored_at: Option<Instant>,
    /// Whether no deletion has been refused. A follower may lack the permission to write.
    may_delete: bool,
    retry_state: FollowRetryState,
}

impl MemberTracker {
    async fn next(&mut self) -> MembersResult {
        loop {
            if self.changed_names.is_empty() {
                self.receive_changes().await?;
            }
            while let Err(error) = self.update_members().await {
                let deadline = self.client.connector.options().deadline;
                self.retry_state.back_off(error, deadline).await?;
            }
            self.retry_state.on_success();
            if take(&mut self.has_changed) {
                let all = self.members.values();
                self.shortest_ttl = all.clone().map(|one| one.1).min().unwrap_or_default();
                return Ok(all.map(|(member, _)| member.clone()).collect());
            }
        }
    }

    /// Waits for a response, or until a check is due.
    async fn receive_changes(&mut self) -> Result<(), KeyError> {
        let (began, position) = (Instant::now(), self.keys.position());
        let response = self.keys.next_response(self.poll_ms());
        let changes = match self.checks.first() {
            Some((at, _)) => timeout_at(*at, response).await.ok().transpose()?,
            None => Some(response.await?),
        };
        let records = (self.keys.position().0 - position.0).clamp(1, u32::MAX.into()) as u32;
        self.busy_log_poll_max = began.elapsed() * POLL_RECORDS_MAX / records;
        for change in changes.iter().flatten() {
            self.on_change(change);
        }
        let restored_at = self.client.connector.discovery.restore_detected_at();
        if replace(&mut self.restored_at, restored_at) != restored_at {
            self.expiry_start = None;
            self.changed_names.extend(self.members.keys().cloned());
        }
        Ok(())
    }

    /// Returns for how long the leader may hold the next Fetch.
    fn poll_ms(&self) -> i32 {
        let mut wait = HANG_DETECTION_MAX.min(self.shortest_ttl / RENEWALS_PER_TTL);
        if self.client.locks.renews_at_least_every(wait) {
            wait = POLL_MAX;
        }
        LONG_POLL_MS.max(wait.min(self.busy_log_poll_max).as_millis() as i32)
    }

    fn on_change(&mut self, change: &Change) {
        let name_before = |suffix| {
            let name = change.key.strip_suffix(suffix);
            let name = name.filter(|name| name.len() >= self.prefix_length)?;
            Some(change.key.slice_ref(name))
        };
        if let Some(name) = name_before(LOCK_SUFFIX) {
            // No registration has a name that is too long for its heartbeat's key.
            if check_key(&[&name, HEARTBEAT_SUFFIX].concat()).is_ok() {
                self.changed_names.insert(name);
            }
        } else if let Some(name) = name_before(HEARTBEAT_SUFFIX) {
            let now = Instant::now();
            // A heartbeat that is seen late may be old.
            let registration = self.with_heartbeats.get(&name);
            let is_in_time = registration.is_some_and(|one| Some(now) < one.check_at);
            match change.value.as_deref().and_then(heartbeat_ttl) {
                Some(ttl) if is_in_time => self.schedule_check(&name, Some(now + ttl)),
                _ => drop(self.changed_names.insert(name)),
            }
        }
    }

    /// Examines the changed names, and makes the checks that are due. A later call continues after
    /// an error.
    async fn update_members(&mut self) -> Result<(), KeyError> {
        let mut has_asked = false;
        while let Some(name) = self.changed_names.first().cloned() {
            let lock = self.entry(&name, LOCK_SUFFIX).cloned();
            let both = lock.as_ref().zip(self.entry(&name, HEARTBEAT_SUFFIX));
            let ttl = both.and_then(|(lock, heartbeat)| expiring_registration_ttl(lock, heartbeat));
            if ttl.is_some() && self.expiry_start.is_none() && !replace(&mut has_asked, true) {
                self.expiry_start = self.client.locks.expiry_start(&name).await?;
            }
            self.changed_names.remove(&name);
            self.schedule_check(&name, None);
            let Some(lock) = lock else {
                self.with_heartbeats.remove(&name);
                self.set_member(&name, None);
                continue;
            };
            if ttl.is_some() && self.expiry_start.is_some_and(|start| start <= lock.offset) {
                self.with_heartbeats.remove(&name);
                self.set_member(&name, Some((lock.value, lock.offset)));
            } else {
                let registration = || HeartbeatRegistration {
                    reader: self.client.locks.owner_reader(&name),
                    check_at: None,
                };
                (self.with_heartbeats.entry(name.clone())).or_insert_with(registration);
                self.schedule_check(&name, Some(Instant::now()));
            }
        }
        let now = Instant::now();
        self.accept_young_heartbeats(now).await;
        while let Some((_, name)) = self.checks.first().filter(|one| one.0 <= now).cloned() {
            self.check_heartbeat(&name).await?;
        }
        Ok(())
    }

    /// Makes members of the new registrations whose heartbeats have over half of their TTL left.
    /// The others keep their checks, also after an error.
    async fn accept_young_heartbeats(&mut self, now: Instant) {
        let due = self.checks.iter().take_while(|(at, _)| *at <= now);
        let new = due.filter(|(_, name)| !self.members.contains_key(name));
        let mut candidates = Vec::from_iter(new.filter_map(|(_, name)| {
            let lock = self.entry(name, LOCK_SUFFIX)?.clone();
            let heartbeat = self.entry(name, HEARTBEAT_SUFFIX)?;
            let ttl = self.client.locks.logged_heartbeat_ttl(&heartbeat.value)?;
            (lock.offset < heartbeat.offset).then(|| (heartbeat.offset, name.clone(), lock, ttl))
        }));
        candidates.sort_unstable_by_key(|(offset, ..)| Reverse(*offset));
        while let [_, .., (oldest, _, lock, _)] = &candidates[..] {
            let (pipelines, asked_at) = (&self.client.pipelines, Instant::now());
            let query = pipelines.query_lock_record_age(&lock.key, *oldest, self.keys.position());
            let Ok(response) = query.await else { return };
            let age = response.record_age.unwrap_or_default();
            let is_young = |candidate: &mut (_, _, _, Duration)| age < candidate.3 / 2;
            for (_, name, lock, ttl) in candidates.extract_if(.., is_young) {
                self.schedule_check(&name, Some(asked_at + (ttl - age)));
                self.set_member(&name, Some((lock.value, lock.offset)));
            }
            candidates.pop();
        }
    }

    async fn check_heartbeat(&mut self, name: &Bytes) -> Result<(), KeyError> {
        let registration = self.with_heartbeats.get_mut(name).expect("it has a check");
        let (owner, wait) = registration.reader.read().await?;
        if owner.is_none() && self.may_delete {
            let removed = remove_if_expired(&self.client.locks, name).await;
            let is_refused =
                |error: KeyError| matches!(error, KeyError::Failed(_)) && !error.is_retriable();
            self.may_delete = !removed.is_err_and(is_refused);
        }
        self.schedule_check(
            name,
            owner.as_ref().map(|_| Instant::now() + wait.timeout()),
        );
        self.set_member(name, owner.map(|owner| (owner.name, owner.token)));
        Ok(())
    }

    fn entry(&self, name: &[u8], suffix: &[u8]) -> Option<&Entry> {
        self.keys.get([name, suffix].concat())
    }

    /// Moves the check of `name`, if that is a registration with heartbeats.
    fn schedule_check(&mut self, name: &Bytes, at: Option<Instant>) {
        let Some(registration) = self.with_heartbeats.get_mut(name) else {
            return;
        };
        if let Some(earlier) = replace(&mut registration.check_at, at) {
            self.checks.remove(&(earlier, name.clone()));
        }
        self.checks.extend(at.map(|at| (at, name.clone())));
    }

    /// Records the value and the token of the live member `name`, or that there is none.
    fn set_member(&mut self, name: &Bytes, owner: Option<(Bytes, Offset)>) {
        let old = self.members.remove(name).map(|(member, _)| member);
        let id = name.slice(self.prefix_length..);
        let new = owner.map(|(value, token)| Member {
            id,
            value,
            token,
            lock_key: [name, LOCK_SUFFIX].concat().into(),
        });
        self.has_changed |= old != new;
        if let Some(member) = new {
            let heartbeat = self.entry(name, HEARTBEAT_SUFFIX);
            let ttl = heartbeat.and_then(|entry| heartbeat_ttl(&entry.value));
            (self.members).insert(name.clone(), (member, ttl.unwrap_or_default()));
        }
    }
}
