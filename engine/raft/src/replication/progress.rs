//! What a leader knows of the replicas that fetch from it.

use crate::handover::trouble::DiskTrouble;
use crate::identity::stamp::Stamp;
use crate::message::{CleanupReport, FetchRequest};
use crate::replication::arrival::Arrival;
use crate::replication::pipeline::Serving;
use crate::types::{Endpoint, Instant, Offset, ReplicaKey};
use alloc::collections::BTreeMap;

/// An observer that has not fetched for this long is forgotten (Kafka
/// `LeaderState.OBSERVER_SESSION_TIMEOUT_MS`).
pub(crate) const OBSERVER_SESSION_TIMEOUT_MS: u64 = 300_000;

/// Observers that are remembered at once; more are served all the same. A bound, not a limit that
/// anybody should reach: a thousand observers make fifty thousand Fetches a second.
const OBSERVERS_MAX: usize = 1000;

/// Observers that may pipeline their Fetches.
const PIPELINING_MAX: usize = 128;

/// How often these are counted, and after what silence one does not count.
const RECOUNT_MS: u64 = 1_000;
const GONE_MS: u64 = 5_000;

/// One replica's log as its Fetches have shown it.
#[derive(Clone, Debug)]
pub(crate) struct Progress {
    /// With the directory id that it fetches with.
    pub(crate) key: ReplicaKey,
    /// Its flushed end (exclusive). May go back: a voter can lose its disk.
    pub(crate) end: Option<Offset>,
    pub(crate) last_fetch: Option<Instant>,
    /// The connection that it came on.
    connection: u64,
    /// When an earlier Fetch came of which the response has reached the replica for sure: it will
    /// not look for another leader before a fetch timeout has passed since then.
    pub(crate) heard_at: Option<Instant>,
    /// The number of the newest round in which it accepted a BeginQuorumEpoch.
    pub(crate) accepted_round: u64,
    pub(crate) last_caught_up: Option<Instant>,
    /// The leader's log end at the last Fetch.
    leader_end: Offset,
    /// The same at an earlier Fetch, with its time, until the replica has reached it.
    pursued: Option<(Offset, Instant)>,
    /// Voters only: is to be told of this epoch by BeginQuorumEpoch.
    pub(crate) is_silent: bool,
    /// Voters only: the version of the holders that it has stored, and the one it was last sent.
    pub(crate) told: u64,
    pub(crate) telling: u64,
    /// The session of its Fetches, if they are pipelined.
    pub(crate) session: Option<Serving>,
    /// What is wrong with its disk, as its last Fetch said.
    pub(crate) trouble: DiskTrouble,
    /// Its clock and compaction as its last Fetch said, and when that came.
    pub(crate) cleanup: Option<(Instant, CleanupReport)>,
    /// The connection on which its last Fetch waited is gone.
    pub(crate) has_left: bool,
    /// The response to its last Fetch, as far as it is on its way.
    pub(crate) leaving: Arrival,
    /// It is a Quorate observer. One that has not said where it is reached is of a release that
    /// does not follow changes of the voters.
    pub(crate) is_quorate: bool,
    /// Where a voter reaches it, if it has said so and follows changes of the voters.
    pub(crate) endpoint: Option<Endpoint>,
    /// The start of the process that fetches; 0 if it did not say.
    pub(crate) start: u64,
    /// The start before that one. If it returns, two copies of the directory run.
    pub(crate) former_start: u64,
    /// It has said that it can go on from a snapshot.
    pub(crate) loads_snapshots: bool,
    /// The stamp of its last Fetch that continued this log.
    pub(crate) stamp: Option<Stamp>,
}

impl Progress {
    pub(crate) fn new(key: ReplicaKey) -> Self {
        Self {
            key,
            end: None,
            last_fetch: None,
            connection: 0,
            heard_at: None,
            accepted_round: 0,
            last_caught_up: None,
            leader_end: Offset(0),
            pursued: None,
            is_silent: false,
            told: 0,
            telling: 0,
            session: None,
            trouble: DiskTrouble::default(),
            cleanup: None,
            has_left: false,
            leaving: Arrival::default(),
            is_quorate: false,
            endpoint: None,
            start: 0,
            former_start: 0,
            loads_snapshots: false,
            stamp: None,
        }
    }

    /// Whether the replica says that it must not lead.
    pub(crate) fn is_locked(&self) -> bool {
        self.stamp.is_some_and(|stamp| stamp.is_locked)
    }

    /// Whether its last Fetch came on this connection.
    pub(crate) fn is_on(&self, connection: u64) -> bool {
        self.last_fetch.is_some() && self.connection == connection
    }

    /// Takes a valid Fetch at `offset`. The replica had caught up now if it has all of `log_end`,
    /// and at an earlier Fetch if it has what the leader had then.
    pub(crate) fn on_fetch(&mut self, now: Instant, offset: Offset, log_end: Offset) {
        if offset >= log_end {
            self.last_caught_up = Some(now);
        } else if self.last_fetch.is_some() && offset >= self.leader_end {
            self.last_caught_up = self.last_caught_up.max(self.last_fetch);
        }
        // Under a steady load, a replica can always be several responses behind.
        if let Some((_, at)) = self.pursued.take_if(|(end, _)| offset >= *end) {
            self.last_caught_up = self.last_caught_up.max(Some(at));
        }
        self.pursued.get_or_insert((log_end, now));
        self.end = Some(offset);
        self.last_fetch = Some(now);
        self.leader_end = log_end;
        self.is_silent = false;
    }

    /// The replica loads a snapshot. When its next Fetch comes on the same connection, it has had
    /// the response to this request.
    pub(crate) fn on_snapshot_fetch(&mut self, now: Instant, connection: u64) {
        (self.last_fetch, self.connection) = (Some(now), connection);
        self.is_silent = false;
        self.has_left = false;
    }

    /// Takes note of the session that a Fetch opens, if it `may`, goes on with, or has none of, and
    /// of what it says about the responses before it. Before [`Self::on_fetch`].
    ///
    /// # Panics
    /// If it takes back what an earlier one of its session acknowledged.
    pub(crate) fn serve(&mut self, now: Instant, request: &FetchRequest, may_open: bool) {
        let goes_on = request.session.is_some_and(|session| !session.is_first());
        assert!(
            !goes_on || Some(request.fetch_offset) >= self.end,
            "{} acknowledges {} after {:?}",
            self.key.id,
            request.fetch_offset,
            self.end
        );
        let heard_at = match &mut self.session {
            Some(session) if goes_on => session.on_fetch(now, request),
            // A response on another connection may have been lost with it.
            _ => self
                .last_fetch
                .filter(|_| self.connection == request.connection),
        };
        if goes_on && heard_at.is_none() {
            // The two ends count differently, so this session would never renew the lease again.
            self.session = None;
        }
        self.heard_at = self.heard_at.max(heard_at);
        self.connection = request.connection;
        self.trouble = request.trouble;
        self.cleanup = request.cleanup.map(|report| (now, report));
        self.is_quorate |= request.wants_lag;
        self.has_left = false;
        if !goes_on {
            let opened = request.session.filter(|_| may_open);
            self.session = opened.map(|session| Serving::new(now, session.id, request));
        }
    }

    /// Whether it has fetched in the last `ms`.
    pub(crate) fn has_fetched_within(&self, now: Instant, ms: u64) -> bool {
        self.last_fetch.is_some_and(|at| now.ms_since(at) < ms)
    }

    /// The same, and its connection is still open.
    pub(crate) fn is_there(&self, now: Instant, ms: u64) -> bool {
        !self.has_left && self.has_fetched_within(now, ms)
    }

    pub(crate) fn is_forgotten(&self, now: Instant) -> bool {
        let idle_ms = self.last_fetch.map_or(0, |fetched| now.ms_since(fetched));
        idle_ms > OBSERVER_SESSION_TIMEOUT_MS
    }
}

/// Replicas that fetch without being voters; at most [`OBSERVERS_MAX`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Observers {
    by_key: BTreeMap<ReplicaKey, Progress>,
    /// How many pipeline their Fetches, and when that was counted.
    pipelining: usize,
    counted_at: Option<Instant>,
}

impl Observers {
    /// The entry of `key`, made if there is room for it.
    pub(crate) fn track(&mut self, now: Instant, key: ReplicaKey) -> Option<&mut Progress> {
        if !self.by_key.contains_key(&key) && self.by_key.len() >= OBSERVERS_MAX {
            self.by_key
                .retain(|_, progress| !progress.is_forgotten(now));
            if self.by_key.len() >= OBSERVERS_MAX {
                return None;
            }
        }
        Some(self.by_key.entry(key).or_insert_with(|| Progress::new(key)))
    }

    /// Whether another may pipeline its Fetches: so few do that together they leave others room to
    /// wait. They are counted now and then, those that are gone left out.
    pub(crate) fn let_pipeline(&mut self, now: Instant) -> bool {
        if self
            .counted_at
            .is_none_or(|at| now.ms_since(at) > RECOUNT_MS)
        {
            self.counted_at = Some(now);
            let is_one = |progress: &&Progress| {
                progress.session.is_some() && progress.has_fetched_within(now, GONE_MS)
            };
            self.pipelining = self.by_key.values().filter(is_one).count();
        }
        self.pipelining += 1;
        self.pipelining <= PIPELINING_MAX
    }

    /// A voter that is none any more.
    pub(crate) fn insert(&mut self, progress: Progress) {
        self.by_key.insert(progress.key, progress);
    }

    /// An observer becomes a voter.
    pub(crate) fn remove(&mut self, key: ReplicaKey) -> Option<Progress> {
        self.by_key.remove(&key)
    }

    pub(crate) fn get(&self, key: ReplicaKey) -> Option<&Progress> {
        self.by_key.get(&key)
    }

    pub(crate) fn get_mut(&mut self, key: ReplicaKey) -> Option<&mut Progress> {
        self.by_key.get_mut(&key)
    }

    /// Those that are not forgotten, ascending.
    pub(crate) fn active(&self, now: Instant) -> impl Iterator<Item = &Progress> {
        let all = self.by_key.values();
        all.filter(move |progress| !progress.is_forgotten(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Instant {
        Instant::default().plus_ms(ms)
    }

    #[test]
    fn caught_up_means_having_what_the_leader_had_at_the_fetch_before() {
        let mut progress = Progress::new(ReplicaKey::of(2));
        progress.on_fetch(ms(1), Offset(5), Offset(9));
        assert_eq!(progress.last_caught_up, None);
        progress.on_fetch(ms(2), Offset(9), Offset(12));
        assert_eq!(progress.last_caught_up, Some(ms(1)));
        progress.on_fetch(ms(3), Offset(10), Offset(14));
        assert_eq!(progress.last_caught_up, Some(ms(1)));
        progress.on_fetch(ms(4), Offset(14), Offset(14));
        assert_eq!(progress.last_caught_up, Some(ms(4)));
        assert_eq!(progress.last_fetch, Some(ms(4)));
    }

    #[test]
    fn replica_that_always_trails_by_three_responses_keeps_catching_up() {
        let mut progress = Progress::new(ReplicaKey::of(2));
        for step in 0..=30_i64 {
            progress.on_fetch(ms(step.unsigned_abs()), Offset(step), Offset(step + 3));
        }
        assert_eq!(progress.last_caught_up, Some(ms(27)));
    }

    /// Conformance 135.
    #[test]
    fn observers_are_bounded_and_idle_ones_make_room() {
        let mut observers = Observers::default();
        for id in 0..1000 {
            let progress = observers.track(ms(0), ReplicaKey::of(id)).unwrap();
            progress.on_fetch(ms(0), Offset(0), Offset(0));
        }
        assert!(observers.track(ms(300_000), ReplicaKey::of(5)).is_some());
        assert!(observers.track(ms(300_000), ReplicaKey::of(5000)).is_none());
        assert_eq!(observers.active(ms(300_000)).count(), 1000);
        assert_eq!(observers.active(ms(300_001)).count(), 0);
        assert!(observers.track(ms(300_001), ReplicaKey::of(5000)).is_some());
    }
}
