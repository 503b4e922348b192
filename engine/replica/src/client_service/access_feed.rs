//! Passes the log's users and rules to the guard, and tells it whether they are current.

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

/// After a pause, the time in which a node reads all that waits in its sockets.
const DOUBT_MS: u64 = 100;

type Tables = Option<Arc<AccessTables>>;

#[derive(Default)]
pub(crate) struct AccessFeed {
    /// The guard has this.
    told: LoggedAccess,
    /// Versions of the tables, each with the high watermark from which on it is committed.
    uncommitted: VecDeque<(Offset, Tables)>,
    /// Some version was committed since the start, so `told.committed` is known.
    knows_committed: bool,
    /// The tables at the end of the log, also during an import, and the generation of that log.
    seen: Tables,
    generation: Option<Generation>,
    /// No record of users or rules is at or after this offset.
    records_end: Offset,
    /// The log has all that a leader had committed at this time.
    caught_up_at: Option<Instant>,
    /// A high watermark of the leader that the log lacks, and when it was heard.
    awaited: Option<(Offset, Instant)>,
    /// The end of the log when a closed node caught up.
    caught_up_end: Option<Offset>,
    followed_at: Instant,
    /// The process was paused, so messages up to this time may have waited for long.
    doubts_until: Instant,
    /// Checks of an earlier generation of the guard lack changes that other leaders have made.
    valid_from: u64,
}

impl AccessFeed {
    /// Whether a commit can bring news.
    pub(super) fn awaits_commit(&self) -> bool {
        !self.uncommitted.is_empty()
    }

    /// When the tables stop being current, unless a leader is heard. It comes soon enough to tell
    /// an idle node from a paused one.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let is_serving = self.told.newest.is_some() && !self.told.is_unsure;
        let at = self.caught_up_at.filter(|_| is_serving)?;
        let look = self.followed_at.plus_ms(CAUGHT_UP_WITHIN_MS / 2);
        Some(at.plus_ms(CAUGHT_UP_WITHIN_MS + 1).min(look))
    }

    /// Whether the rights of a request were checked before this node had the changes of an earlier
    /// leader. Such a request may have waited through an election.
    #[inline]
    pub(super) fn is_outdated(&self, origin: Origin) -> bool {
        let checked = origin.slot.access().generation;
        checked != 0 && u64::from(checked) < self.valid_from
    }

    /// Takes the users and rules out of the batches that a consumer reads from `from` on.
    #[inline]
    pub(super) fn hide(&self, replica: &Replica, from: Offset, records: &mut [Bytes]) {
        let is_known = self.generation == Some(replica.raft().generation())
            && (replica.derived_state()).is_some_and(|log| is_same(&log.access, &self.seen));
        if from < self.records_end || !is_known {
            for part in records {
                *part = without_access(std::mem::take(part));
            }
        }
    }

    /// Call it before a change gets its response, and in each full turn.
    pub(super) fn follow(&mut self, now: Now, replica: &mut Replica, guard: Option<&Guard>) {
        let versions = std::mem::take(&mut replica.access_versions).into_iter();
        let replica = &*replica;
        let raft = replica.raft();
        let mut news = self.told.clone();
        if self.generation != Some(raft.generation()) {
            self.uncommitted.clear();
            self.generation = None;
        }
        let versions = versions.filter(|(generation, ..)| *generation == raft.generation());
        (self.uncommitted).extend(versions.map(|(_, end, tables)| (end, tables)));
        if let Some(log) = replica.derived_state()
            && (self.generation.is_none() || !is_same(&log.access, &self.seen))
        {
            let end = raft.log_end_offset();
            self.seen.clone_from(&log.access);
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
        if news != self.told {
            let generation = guard.map_or(0, |guard| guard.follow_log(&news));
            if is_switched && raft.role() != Role::Leader {
                self.valid_from = generation;
            }
            self.told = news;
        }
    }

    /// A closed node opens only when the changes that it has fetched count as committed.
    fn may_serve(&mut self, is_current: bool, log_end: Offset) -> bool {
        if !is_current || !self.told.is_unsure {
            self.caught_up_end = None;
            return is_current;
        }
        let fetched = *self.caught_up_end.get_or_insert(log_end);
        (self.uncommitted.front()).is_none_or(|(end, _)| *end > fetched)
    }

    fn is_current(&mut self, now: Instant, replica: &Replica) -> bool {
        let (raft, end) = (replica.raft(), replica.raft().log_end_offset());
        let idle_ms = now.ms_since(std::mem::replace(&mut self.followed_at, now));
        let is_serving = self.told.newest.is_some() && !self.told.is_unsure;
        let is_alone = raft.role() == Role::Leader && raft.voters().len() == 1;
        if is_serving && !is_alone && idle_ms > CAUGHT_UP_WITHIN_MS {
            self.doubts_until = now.plus_ms(DOUBT_MS);
        }
        // After a truncation, the tables lack the newest records until they are made again.
        if replica.derived_state().is_some() {
            let leads = raft.leads_for_sure(now) && raft.high_watermark().is_some();
            let had_all = raft.behind_ms(now).map(|ms| now.minus_ms(ms));
            // Under full load, a follower can keep a short distance for good.
            let reached = self.awaited.take_if(|(awaited, _)| *awaited <= end);
            let times = [leads.then_some(now), had_all, reached.map(|(_, at)| at)];
            let times = times
                .into_iter()
                .filter(|at| *at >= Some(self.doubts_until));
            self.caught_up_at = times.fold(self.caught_up_at, Option::max);
        } else if raft.role() != Role::Follower {
            return false;
        }
        match raft.following().and_then(|it| it.leader_high_watermark) {
            Some(committed) if committed > end => _ = self.awaited.get_or_insert((committed, now)),
            _ => self.awaited = None,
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
    fn a_closed_node_opens_when_the_changes_that_it_has_fetched_are_committed() {
        let mut feed = AccessFeed::default();
        feed.told.is_unsure = true;
        feed.uncommitted.push_back((Offset(10), None));
        assert!(!feed.may_serve(false, Offset(5)));
        assert!(!feed.may_serve(true, Offset(10)));
        // Later changes do not keep it closed.
        feed.uncommitted.push_back((Offset(11), None));
        assert!(!feed.may_serve(true, Offset(11)));
        feed.uncommitted.pop_front();
        assert!(feed.may_serve(true, Offset(11)));
        feed.told.is_unsure = false;
        assert!(feed.may_serve(true, Offset(11)) && !feed.may_serve(false, Offset(11)));
    }
}
