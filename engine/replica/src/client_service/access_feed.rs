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
use crate::replica::{CAUGHT_UP_LAG_MAX_MS, Replica};
use bytes::Bytes;
use quorate_format::redact_access_batches;
use quorate_net::connection_set::Origin;
use quorate_raft::{Generation, Instant, Offset, Role};
use quorate_security::{Guard, ReplicatedAccessState, is_import_complete};
use quorate_storage::AccessTables;
use std::collections::VecDeque;
use std::sync::Arc;

/// Time allowed after a process pause for draining stale messages from the sockets.
const POST_PAUSE_DRAIN_MS: u64 = 100;

type SharedAccessTables = Option<Arc<AccessTables>>;

#[derive(Default)]
pub(crate) struct AccessTablePublisher {
    /// The state most recently published to access control.
    published_state: ReplicatedAccessState,
    /// Uncommitted versions of the access tables, each with the high watermark that commits it.
    uncommitted_tables: VecDeque<(Offset, SharedAccessTables)>,
    /// Whether any version of the access tables is known to be committed since the node started.
    has_committed_tables: bool,
    /// The access tables last seen at the end of the log, including a partial import.
    last_seen_tables: SharedAccessTables,
    log_generation: Option<Generation>,
    /// An exclusive upper bound on the offsets of user and ACL records.
    access_records_end: Offset,
    /// The latest time at which the local log is known to have been caught up with a leader.
    caught_up_at: Option<Instant>,
    /// A leader high watermark that the local log has not reached yet, and when it was received.
    awaited_high_watermark: Option<(Offset, Instant)>,
    /// The log end offset at the moment when a node with stale access tables caught up.
    log_end_when_caught_up: Option<Offset>,
    last_synced_at: Instant,
    /// Messages received before this time may be stale, because the process was paused.
    messages_stale_until: Instant,
    /// The oldest access control generation that includes all changes made by other leaders.
    oldest_valid_acl_generation: u64,
}

impl AccessTablePublisher {
    /// Returns whether any change to the access tables is waiting to be committed.
    pub(super) fn has_uncommitted_changes(&self) -> bool {
        !self.uncommitted_tables.is_empty()
    }

    /// Returns a log end at which a replica has all current users and ACL rules.
    pub(super) fn access_records_end(&self) -> Offset {
        self.access_records_end
    }

    /// Returns when to check again that the access tables are current. Checks are frequent enough
    /// to distinguish an idle process from a paused one.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let is_serving =
            self.published_state.latest_tables.is_some() && !self.published_state.may_be_stale;
        let at = self.caught_up_at.filter(|_| is_serving)?;
        let look = self.last_synced_at.plus_ms(CAUGHT_UP_LAG_MAX_MS / 2);
        Some(at.plus_ms(CAUGHT_UP_LAG_MAX_MS + 1).min(look))
    }

    /// Returns whether a request was authorized before this node had received an earlier leader's
    /// access changes. This can happen to a request that waited through an election.
    #[inline]
    pub(super) fn is_authorization_stale(&self, origin: Origin) -> bool {
        let checked = origin.slot.access().security_generation;
        checked != 0 && u64::from(checked) < self.oldest_valid_acl_generation
    }

    /// Returns whether access control has received every user and ACL record of the local log.
    #[inline]
    pub(super) fn has_published_log(&self, replica: &Replica) -> bool {
        self.log_generation == Some(replica.raft().generation())
            && (replica.derived_state())
                .is_some_and(|log| are_same_tables(&log.access_tables, &self.last_seen_tables))
    }

    /// Strips user and ACL data from batches that a consumer reads, starting at offset `from`.
    #[inline]
    pub(super) fn redact_access_records(
        &self,
        replica: &Replica,
        from: Offset,
        records: &mut [Bytes],
    ) {
        if from < self.access_records_end || !self.has_published_log(replica) {
            for part in records {
                *part = redact_access_batches(std::mem::take(part));
            }
        }
    }

    /// Brings access control up to date with the log. Call this in every full iteration, and before
    /// responding to an access change.
    pub(super) fn sync_with_log(&mut self, now: Now, replica: &mut Replica, guard: Option<&Guard>) {
        let versions = std::mem::take(&mut replica.queued_access_tables).into_iter();
        let replica = &*replica;
        let raft = replica.raft();
        let mut news = self.published_state.clone();
        if self.log_generation != Some(raft.generation()) {
            self.uncommitted_tables.clear();
            self.log_generation = None;
        }
        let versions = versions.filter(|(generation, ..)| *generation == raft.generation());
        (self.uncommitted_tables).extend(versions.map(|(_, end, tables)| (end, tables)));
        if let Some(log) = replica.derived_state()
            && (self.log_generation.is_none()
                || !are_same_tables(&log.access_tables, &self.last_seen_tables))
        {
            let end = raft.log_end_offset();
            self.last_seen_tables.clone_from(&log.access_tables);
            news.latest_tables = log
                .access_tables
                .clone()
                .filter(|tables| is_import_complete(tables));
            self.uncommitted_tables
                .push_back((end, news.latest_tables.clone()));
            self.log_generation = Some(raft.generation());
            self.access_records_end = log.access_tables.as_ref().map_or(Offset(0), |_| end);
        }
        let is_committed =
            |(end, _): &mut (Offset, SharedAccessTables)| Some(*end) <= raft.high_watermark();
        while let Some((_, tables)) = self.uncommitted_tables.pop_front_if(is_committed) {
            (news.committed_tables, self.has_committed_tables) = (tables, true);
        }
        let is_switched = news.latest_tables.is_some();
        news.has_seen_migration = raft.may_have_access_records();
        let may_be_switched = is_switched
            || news.has_seen_migration
            || guard.is_some_and(|guard| guard.was_migrated_at_startup)
            || raft.log_end_offset() == Offset(0);
        let is_current = self.is_log_caught_up(now.instant, replica);
        news.may_be_stale =
            !self.may_serve_clients(is_current, raft.log_end_offset()) && may_be_switched;
        if news != self.published_state {
            let generation = guard.map_or(0, |guard| guard.apply_logged_access(&news));
            if is_switched && raft.role() != Role::Leader {
                self.oldest_valid_acl_generation = generation;
            }
            self.published_state = news;
        }
    }

    /// Returns whether the access tables are fresh enough to serve clients. A node that was stale
    /// resumes only once the changes it fetched while catching up are committed.
    fn may_serve_clients(&mut self, is_current: bool, log_end: Offset) -> bool {
        if !is_current || !self.published_state.may_be_stale {
            self.log_end_when_caught_up = None;
            return is_current;
        }
        let fetched = *self.log_end_when_caught_up.get_or_insert(log_end);
        (self.uncommitted_tables.front()).is_none_or(|(end, _)| *end > fetched)
    }

    fn is_log_caught_up(&mut self, now: Instant, replica: &Replica) -> bool {
        let raft = replica.raft();
        let end = replica.raft().log_end_offset();
        let idle_ms = now.ms_since(std::mem::replace(&mut self.last_synced_at, now));
        let is_serving =
            self.published_state.latest_tables.is_some() && !self.published_state.may_be_stale;
        let is_alone = raft.role() == Role::Leader && raft.voters().len() == 1;
        if is_serving && !is_alone && idle_ms > CAUGHT_UP_LAG_MAX_MS {
            self.messages_stale_until = now.plus_ms(POST_PAUSE_DRAIN_MS);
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
            let times = times
                .into_iter()
                .filter(|at| *at >= Some(self.messages_stale_until));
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
        let is_recent = |at| now.ms_since(at) <= CAUGHT_UP_LAG_MAX_MS;
        self.has_committed_tables && self.caught_up_at.is_some_and(is_recent)
    }
}

fn are_same_tables(one: &SharedAccessTables, other: &SharedAccessTables) -> bool {
    one.as_ref().map(Arc::as_ptr) == other.as_ref().map(Arc::as_ptr)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_resumes_serving_once_its_fetched_acl_changes_are_committed() {
        let mut feed = AccessTablePublisher::default();
        feed.published_state.may_be_stale = true;
        feed.uncommitted_tables.push_back((Offset(10), None));
        assert!(!feed.may_serve_clients(false, Offset(5)));
        assert!(!feed.may_serve_clients(true, Offset(10)));
        // Later changes do not delay the reopening.
        feed.uncommitted_tables.push_back((Offset(11), None));
        assert!(!feed.may_serve_clients(true, Offset(11)));
        feed.uncommitted_tables.pop_front();
        assert!(feed.may_serve_clients(true, Offset(11)));
        feed.published_state.may_be_stale = false;
        assert!(
            feed.may_serve_clients(true, Offset(11)) && !feed.may_serve_clients(false, Offset(11))
        );
    }
}
