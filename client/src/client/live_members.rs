//! Follows the processes that are registered under a prefix.
//!
//! A followed prefix shows the registrations and their heartbeats. While those arrive in time, the
//! follower asks nothing. Otherwise it reads the registration's lock, so that the leader decides by
//! the heartbeat's age, as it does for any lock. The follower deletes an expired registration
//! before it reports the change, because that age begins again with each leader.

use super::Client;
use super::follow::FollowedKeys;
use crate::entries::Change;
use crate::key_error::KeyError;
use crate::lock::{HEARTBEAT_SUFFIX, LOCK_SUFFIX, OwnerReader, heartbeat_ttl, remove_if_expired};
use crate::resumable::{CancelSafeStepper, FollowRetryState};
use bytes::Bytes;
use quorate_raft::Offset;
use std::collections::BTreeMap;
use std::fmt;
use tokio::time::{Instant, timeout_at};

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
            registrations: BTreeMap::new(),
            reported: None,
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

struct TrackedRegistration {
    reader: OwnerReader,
    /// The member, unless it has expired or has not been read yet.
    member: Option<Member>,
    /// When to read the lock, or `None` if that needs a change first.
    check_at: Option<Instant>,
}

struct MemberTracker {
    client: Client,
    prefix_length: usize,
    keys: FollowedKeys,
    /// The registrations, by the names of their locks.
    registrations: BTreeMap<Bytes, TrackedRegistration>,
    reported: Option<Vec<Member>>,
    /// Whether no deletion has been refused. A follower may lack the permission to write.
    may_delete: bool,
    retry_state: FollowRetryState,
}

impl MemberTracker {
    async fn next(&mut self) -> MembersResult {
        loop {
            let all = self.registrations.values();
            let changes = match all.filter_map(|one| one.check_at).min() {
                Some(at) => timeout_at(at, self.keys.next()).await.ok().transpose()?,
                None => Some(self.keys.next().await?),
            };
            for change in changes.iter().flatten() {
                self.on_change(change);
            }
            while let Err(error) = self.check_due_registrations().await {
                let deadline = self.client.connector.options().deadline;
                self.retry_state.back_off(error, deadline).await?;
            }
            self.retry_state.on_success();
            let all = self.registrations.values();
            let members = all.filter_map(|one| one.member.as_ref());
            if !(self.reported.as_ref()).is_some_and(|old| members.clone().eq(old)) {
                return Ok(self.reported.insert(members.cloned().collect()).clone());
            }
        }
    }

    fn on_change(&mut self, change: &Change) {
        let now = Instant::now();
        let name_before = |suffix| {
            let name = change.key.strip_suffix(suffix);
            name.filter(|name| name.len() >= self.prefix_length)
        };
        if let Some(name) = name_before(LOCK_SUFFIX) {
            self.registrations.remove(name);
            if change.value.is_some() {
                let registration = TrackedRegistration {
                    reader: self.client.locks.owner_reader(name),
                    member: None,
                    check_at: Some(now),
                };
                let name = change.key.slice_ref(name);
                self.registrations.insert(name, registration);
            }
        } else if let Some(name) = name_before(HEARTBEAT_SUFFIX)
            && let Some(registration) = self.registrations.get_mut(name)
        {
            // A heartbeat that is seen late may be old.
            let is_in_time = registration.member.is_some() && Some(now) < registration.check_at;
            let ttl = change.value.as_deref().and_then(heartbeat_ttl);
            registration.check_at = Some(now + ttl.filter(|_| is_in_time).unwrap_or_default());
        }
    }

    async fn check_due_registrations(&mut self) -> Result<(), KeyError> {
        let now = Instant::now();
        for (name, registration) in &mut self.registrations {
            if registration.check_at.is_none_or(|at| now < at) {
                continue;
            }
            let (owner, wait) = registration.reader.read().await?;
            if owner.is_none() && self.may_delete {
                let removed = remove_if_expired(&self.client.locks, name).await;
                let is_refused =
                    |error: KeyError| matches!(error, KeyError::Failed(_)) && !error.is_retriable();
                self.may_delete = !removed.is_err_and(is_refused);
            }
            registration.check_at = owner.as_ref().map(|_| Instant::now() + wait.timeout());
            registration.member = owner.map(|owner| Member {
                id: name.slice(self.prefix_length..),
                value: owner.name,
                token: owner.token,
            });
        }
        Ok(())
    }
}
