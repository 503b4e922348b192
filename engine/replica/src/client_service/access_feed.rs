//! Publishes the log's users and ACL rules to access control, and tracks whether they are current.
//!
//! Access control receives two versions of the access tables: the one at the end of the log, and
//! the latest committed one. A node that has lost contact with the leader could miss a revoked
//! permission, so the tables count as current only if the node was recently caught up. Otherwise
//! they are marked as unsure until the node has caught up and the fetched changes are committed.
//!
//! Each request carries the access control generation under which it was authorized. A request that
//! waited through an election may have missed a revocation by another leader, so the new leader
//! closes its connection.
//!
//! The feed also hides user and ACL records from consumers, who receive a filler record in place of
//! each. Only reads that start before the last such record need to be scanned. Encrypting the
//! records instead would require a key that every new disk would have to be given.

use crate::now::Now;
use crate::replica::{CAUGHT_UP_WITHIN_MS, Replica};
use bytes::Bytes;
use quorate_format::without_access;
use quorate_net::connection_set::Origin;
use quorate_raft::{ACCESS_IN_LOG, Generation, Instant, Offset, Role};
use quorate_security::{Guard, LoggedAccess, is_in_use};
use quorate_storage::AccessTables;
use std::collections::VecDeque;
use std::sync::Arc;

/// Time allowed after a process pause for draining stale messages from the sockets.
const STALE_INPUT_MS: u64 = 100;

type Tables = Option<Arc<AccessTables>>;

#[derive(Default)]
pub(crate) struct AccessFeed {
    /// The state most recently published to access control.
    published: LoggedAccess,
    /// Uncommitted versions of the access tables, each with the high watermark that commits it.
    uncommitted: VecDeque<(Offset, Tables)>,
    /// Whether any version of the access tables is known to be committed since the node started.
    knows_committed: bool,
    /// The access tables last seen at the end of the log, including a partial import.
    last_seen_tables: Tables,
    generation: Option<Generation>,
    /// An exclusive upper bound on the offsets of user and ACL records.
    records_end: Offset,
    /// The latest time at which the local log is known to have been caught up with a leader.
    caught_up_at: Option<Instant>,
    /// A leader high watermark that the local log has not reached yet, and when it was received.
    awaited_high_watermark: Option<(Offset, Instant)>,
    /// The log end offset at the moment when a node with stale access tables caught up.
    caught_up_end: Option<Offset>,
    followed_at: Instant,
    /// Messages received before this time may be stale, because the process was paused.
    stale_until: Instant,
    /// The oldest access control generation that includes all changes made by other leaders.
    oldest_valid_generation: u64,
}

impl AccessFeed {
    /// Returns whether any change to the access tables is waiting to be committed.
    pub(super) fn awaits_commit(&self) -> bool {
        !self.uncommitted.is_empty()
    }

    /// Returns a log end at which a replica has all current users and ACL rules.
    pub(super) fn records_end(&self) -> Offset {
        self.records_end
    }

    /// Returns when to check again that the access tables are current. Checks are frequent enough
    /// to distinguish an idle process from a paused one.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let is_serving = self.published.newest.is_some() && !self.published.is_unsure;
        let at = self.caught_up_at.filter(|_| is_serving)?;
        let look = self.followed_at.plus_ms(CAUGHT_UP_WITHIN_MS / 2);
        Some(at.plus_ms(CAUGHT_UP_WITHIN_MS + 1).min(look))
    }

    /// Returns whether a request was authorized before this node had received an earlier leader's
    /// access changes. This can happen to a request that waited through an election.
    #[inline]
    pub(super) fn is_outdated(&self, origin: Origin) -> bool {
        let checked = origin.slot.access().generation;
        checked != 0 && u64::from(checked) < self.oldest_valid_generation
    }

    /// Strips user and ACL data from batches that a consumer reads, starting at offset `from`.
    #[inline]
    pub(super) fn redact_access_records(
        &self,
        replica: &Replica,
        from: Offset,
        records: &mut [Bytes],
    ) {
        let is_known = self.generation == Some(replica.raft().generation())
            && (replica.derived_state())
                .is_some_and(|log| is_same(&log.access, &self.last_seen_tables));
        if from < self.records_end || !is_known {
            for part in records {
                *part = without_access(std::mem::take(part));
            }
        }
    }

    /// Brings access control up to date with the log. Call this in every full iteration, and before
    /// responding to an access change.
    pub(super) fn sync_with_log(&mut self, now: Now, replica: &mut Replica, guard: Option<&Guard>) {
        let versions = std::mem::take(&mut replica.access_versions).into_iter();
        let replica = &*replica;
        let raft = replica.raft();
        let mut news = self.published.clone();
        if self.generation != Some(raft.generation()) {
            self.uncommitted.clear();
            self.generation = None;
        }
        let versions = versions.filter(|(generation, ..)| *generation == raft.generation());
        (self.uncommitted).extend(versions.map(|(_, end, tables)| (end, tables)));
        if let Some(log) = replica.derived_state()
            && (self.generation.is_none() || !is_same(&log.access, &self.last_seen_tables))
        {
            let end = raft.log_end_offset();
            self.last_seen_tables.clone_from(&log.access);
            news.newest = log.access.clone().filter(|tables| is_in_use(tables));
            self.uncommitted.push_back((end, news.newest.clone()));
            self.generation = Some(raft.generation());
            self.records_end = log.access.as_ref().map_or(Offset(0), |_| end);
        }
        let is_committed = |(end, _): &mut (Offset, Tables)| Some(*end) <= raft.high_watermark();
        while let Some((_, tables)) = self.uncommitted.pop_front_if(is_committed) {
            (news.committed, self.knows_committed) = (tables, true);
        }
        let is_switched = news.newest.is_some();
        news.has_heard_of_switch = raft.may_have_switched_to(ACCESS_IN_LOG);
        let may_be_switched = is_switched
            || news.has_heard_of_switch
            || guard.is_some_and(|guard| guard.knew_of_switch)
            || raft.log_end_offset() == Offset(0);
        let is_current = self.is_current(now.instant, replica);
        news.is_unsure = !self.may_serve(is_current, raft.log_end_offset()) && may_be_switched;
        if news != self.published {
            let generation = guard.map_or(0, |guard| guard.follow_log(&news));
            if is_switched && raft.role() != Role::Leader {
                self.oldest_valid_generation = generation;
            }
            self.published = news;
        }
    }

    /// Returns whether the access tables are fresh enough to serve clients. A node that was stale
    /// resumes only once the changes it fetched while catching up are committed.
    fn may_serve(&mut self, is_current: bool, log_end: Offset) -> bool {
        if !is_current || !self.published.is_unsure {
            self.caught_up_end = None;
            return is_current;
        }
        let fetched = *self.caught_up_end.get_or_insert(log_end);
        (self.uncommitted.front()).is_none_or(|(end, _)| *end > fetched)
    }

    fn is_current(&mut self, now: Instant, replica: &Replica) -> bool {
        let raft = replica.raft();
        let end = replica.raft().log_end_offset();
        let idle_ms = now.ms_since(std::mem::replace(&mut self.followed_at, now));
        let is_serving = self.published.newest.is_some() && !self.published.is_unsure;
        let is_alone = raft.role() == Role::Leader && raft.voters().len() == 1;
        if is_serving && !is_alone && idle_ms > CAUGHT_UP_WITHIN_MS {
            self.stale_until = now.plus_ms(STALE_INPUT_MS);
        }
        // After a truncation, the tables lack the newest records until they are rebuilt.
        if replica.derived_state().is_some() {
            let leads = raft.leads_for_sure(now) && raft.high_watermark().is_some();
            let had_all = raft.behind_ms(now).map(|ms| now.minus_ms(ms));
            // Under full load, a follower may stay slightly behind indefinitely.
            let reached = self
                .awaited_high_watermark
                .take_if(|(awaited, _)| *awaited <= end);
            let times = [leads.then_some(now), had_all, reached.map(|(_, at)| at)];
            let times = times.into_iter().filter(|at| *at >= Some(self.stale_until));
            self.caught_up_at = times.fold(self.caught_up_at, Option::max);
        } else if raft.role() != Role::Follower {
            return false;
        }
        match raft.following().and_then(|it| it.leader_high_watermark) {
            Some(committed) if committed > end => {
                _ = self.awaited_high_watermark.get_or_insert((committed, now))
            }
            _ => self.awaited_high_watermark = None,
        }
        let is_recent = |at| now.ms_since(at) <= CAUGHT_UP_WITHIN_MS;
        self.knows_committed && self.caught_up_at.is_some_and(is_recent)
    }
}

fn is_same(one: &Tables, other: &Tables) -> bool {
    one.as_ref().map(Arc::as_ptr) == other.as_ref().map(Arc::as_ptr)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_resumes_serving_once_its_fetched_acl_changes_are_committed() {
        let mut feed = AccessFeed::default();
        feed.published.is_unsure = true;
        feed.uncommitted.push_back((Offset(10), None));
        assert!(!feed.may_serve(false, Offset(5)));
        assert!(!feed.may_serve(true, Offset(10)));
        // Later changes do not delay the reopening.
        feed.uncommitted.push_back((Offset(11), None));
        assert!(!feed.may_serve(true, Offset(11)));
        feed.uncommitted.pop_front();
        assert!(feed.may_serve(true, Offset(11)));
        feed.published.is_unsure = false;
        assert!(feed.may_serve(true, Offset(11)) && !feed.may_serve(false, Offset(11)));
    }
}
