//! The leader's record of each replica's replication progress and liveness.

use crate::identity::stamp::SenderMetadata;
use crate::message::{CleanupReport, FetchRequest};
use crate::replication::arrival::TransferRateMeter;
use crate::replication::pipeline::LeaderSession;
use crate::transfer::election_cost::FlushTimer;
use crate::transfer::trouble::DiskTrouble;
use alloc::collections::BTreeMap;
use quorate_types::{DirectoryId, Endpoint, Instant, NodeId, Offset, ReplicaKey};

/// An observer that has not fetched for this long is forgotten (Kafka
/// `LeaderState.OBSERVER_SESSION_TIMEOUT_MS`).
pub(crate) const OBSERVER_SESSION_TIMEOUT_MS: u64 = 300_000;

/// The maximum number of tracked observers. Additional observers are still served, but cannot
/// become voters. This is only a safety bound, above the default limit of controller connections.
const OBSERVERS_MAX: usize = 10_000;

/// The maximum number of observers that may pipeline their Fetches.
const PIPELINING_OBSERVERS_MAX: usize = 128;

/// The interval at which pipelining observers are recounted.
const OBSERVER_RECOUNT_INTERVAL_MS: u64 = 1_000;
/// The idle time after which an observer no longer counts towards the pipelining limit.
const OBSERVER_IDLE_TIMEOUT_MS: u64 = 5_000;

/// The leader's view of one replica, built from its Fetch requests.
#[derive(Clone, Debug)]
pub(crate) struct Progress {
    /// The replica's identity, including the directory id from its Fetches.
    pub(crate) key: ReplicaKey,
    /// The replica's flushed end offset (exclusive). It can decrease if the replica loses its disk.
    pub(crate) flushed_end_offset: Option<Offset>,
    pub(crate) last_fetch: Option<Instant>,
    /// The connection on which the last Fetch arrived.
    connection: u64,
    /// The arrival time of the latest Fetch whose response the replica is known to have received.
    /// The leader's lease is measured from this time.
    pub(crate) last_contact_at: Option<Instant>,
    /// The latest [confirmation round](crate#confirmation-round) in which the replica accepted a
    /// BeginQuorumEpoch.
    pub(crate) last_confirmed_round: u64,
    pub(crate) last_caught_up: Option<Instant>,
    /// The end of the records that this replica was allowed to fetch at its last Fetch. This is the
    /// leader's log end, or the high watermark for an observer that gets only committed records.
    leader_end_at_last_fetch: Offset,
    /// The end of the records that this replica was allowed to fetch at an earlier time. Once the
    /// replica reaches that offset, it counts as caught up as of that time.
    catch_up_target: Option<(Offset, Instant)>,
    /// Whether this voter is not fetching, and so must be sent a BeginQuorumEpoch.
    pub(crate) needs_begin_quorum_epoch: bool,
    /// The version that this voter has persisted of the leader's table of which process acts as
    /// each voter.
    pub(crate) stored_voter_table_version: u64,
    /// The version last sent to this voter of the leader's table of which process acts as each
    /// voter.
    pub(crate) sent_voter_table_version: u64,
    /// The replica's pipelined Fetch session, if any.
    pub(crate) pipeline_session: Option<LeaderSession>,
    /// The disk problems reported in the replica's last Fetch.
    pub(crate) disk_problems: DiskTrouble,
    /// The clock and compaction report from the replica's last Fetch, with its arrival time.
    pub(crate) cleanup_report: Option<(Instant, CleanupReport)>,
    /// Whether the connection of the replica's last Fetch has closed.
    pub(crate) is_disconnected: bool,
    /// The transfer rate measurement for responses being sent to the replica.
    pub(crate) send_rate: TransferRateMeter,
    /// The last time at which bytes of a large response reached the replica.
    pub(crate) last_delivery_at: Option<Instant>,
    pub(crate) flush_timer: FlushTimer,
    /// The replica's advertised address, once it is known.
    pub(crate) endpoint: Option<Endpoint>,
    /// The id of the fetching process's current run, or 0 if unknown.
    pub(crate) process_start_id: u64,
    /// The id of the process run that fetched before the current one (`process_start_id`). If it
    /// reappears, two copies of the data directory are running.
    pub(crate) previous_process_start_id: u64,
    /// Whether the replica has introduced itself, which Kafka nodes never do.
    pub(crate) is_quorate_node: bool,
    /// The sender metadata from the replica's last valid Fetch.
    pub(crate) sender_metadata: Option<SenderMetadata>,
}

impl Progress {
    pub(crate) fn new(key: ReplicaKey) -> Self {
        Self {
            key,
            flushed_end_offset: None,
            last_fetch: None,
            connection: 0,
            last_contact_at: None,
            last_confirmed_round: 0,
            last_caught_up: None,
            leader_end_at_last_fetch: Offset(0),
            catch_up_target: None,
            needs_begin_quorum_epoch: false,
            stored_voter_table_version: 0,
            sent_voter_table_version: 0,
            pipeline_session: None,
            disk_problems: DiskTrouble::default(),
            cleanup_report: None,
            is_disconnected: false,
            send_rate: TransferRateMeter::default(),
            last_delivery_at: None,
            flush_timer: FlushTimer::default(),
            endpoint: None,
            process_start_id: 0,
            previous_process_start_id: 0,
            is_quorate_node: false,
            sender_metadata: None,
        }
    }

    /// Returns whether the replica reports that it is not allowed to lead.
    pub(crate) fn is_ineligible_to_lead(&self) -> bool {
        self.sender_metadata
            .is_some_and(|stamp| stamp.is_ineligible_to_lead)
    }

    pub(crate) fn is_building_key_index(&self) -> bool {
        self.sender_metadata
            .is_some_and(|stamp| stamp.is_building_key_index)
    }

    /// Returns whether the replica's last Fetch arrived on `connection`.
    pub(crate) fn uses_connection(&self, connection: u64) -> bool {
        self.last_fetch.is_some() && self.connection == connection
    }

    /// Records a valid Fetch at `offset`. The replica is caught up now if it has reached `log_end`,
    /// or as of an earlier Fetch if it has reached the log end of that time.
    pub(crate) fn on_fetch(&mut self, now: Instant, offset: Offset, log_end: Offset) {
        if offset >= log_end {
            self.last_caught_up = Some(now);
        } else if self.last_fetch.is_some() && offset >= self.leader_end_at_last_fetch {
            self.last_caught_up = self.last_caught_up.max(self.last_fetch);
        }
        // Under a steady load, a replica can always be several responses behind.
        if let Some((_, at)) = self.catch_up_target.take_if(|(end, _)| offset >= *end) {
            self.last_caught_up = self.last_caught_up.max(Some(at));
        }
        self.catch_up_target.get_or_insert((log_end, now));
        self.flush_timer.on_flushed(now, offset);
        self.flushed_end_offset = Some(offset);
        self.last_fetch = Some(now);
        self.leader_end_at_last_fetch = log_end;
        self.needs_begin_quorum_epoch = false;
    }

    /// Records a FetchSnapshot request as contact. A later Fetch on the same connection proves that
    /// the response was received.
    pub(crate) fn on_snapshot_fetch(&mut self, now: Instant, connection: u64) {
        (self.last_fetch, self.connection) = (Some(now), connection);
        // The log end of an earlier Fetch does not make the replica caught up as of this time.
        self.leader_end_at_last_fetch = Offset(i64::MAX);
        self.needs_begin_quorum_epoch = false;
        self.is_disconnected = false;
    }

    /// Updates the pipelining session, lease time and reported status from a Fetch. A new session
    /// is accepted only if `may_open` is set. Call this before [`Self::on_fetch`].
    ///
    /// # Panics
    /// Panics if the Fetch acknowledges less than an earlier one in its session.
    pub(crate) fn record_fetch_status(
        &mut self,
        now: Instant,
        request: &FetchRequest,
        may_open: bool,
    ) {
        let goes_on = request.session.is_some_and(|session| !session.is_first());
        assert!(
            !goes_on || Some(request.fetch_offset) >= self.flushed_end_offset,
            "{} acknowledges {} after {:?}",
            self.key.id,
            request.fetch_offset,
            self.flushed_end_offset
        );
        let heard_at = match &mut self.pipeline_session {
            Some(session) if goes_on => session.on_fetch(now, request),
            // A response on another connection may have been lost with it.
            _ => self
                .last_fetch
                .filter(|_| self.connection == request.connection),
        };
        if goes_on && heard_at.is_none() {
            // The two sides disagree on the response count, so this session could never renew the
            // lease.
            self.pipeline_session = None;
        }
        self.last_contact_at = self.last_contact_at.max(heard_at);
        self.connection = request.connection;
        self.disk_problems = request.trouble;
        self.cleanup_report = request.cleanup.map(|report| (now, report));
        self.is_disconnected = false;
        if !goes_on {
            let opened = request.session.filter(|_| may_open);
            self.pipeline_session =
                opened.map(|session| LeaderSession::new(now, session.id, request));
        }
    }

    /// Returns whether the replica fetched within the last `ms` milliseconds.
    pub(crate) fn has_fetched_within(&self, now: Instant, ms: u64) -> bool {
        self.last_fetch.is_some_and(|at| now.ms_since(at) < ms)
    }

    /// Returns whether the replica has had the leader's whole log in the last `ms`.
    pub(crate) fn has_caught_up_within(&self, now: Instant, ms: u64) -> bool {
        self.last_caught_up.is_some_and(|at| now.ms_since(at) < ms)
    }

    /// Returns whether bytes of a large response have reached the replica in the last `ms`.
    pub(crate) fn has_received_within(&self, now: Instant, ms: u64) -> bool {
        self.last_delivery_at
            .is_some_and(|at| now.ms_since(at) < ms)
    }

    /// Returns whether the replica fetched within the last `ms` milliseconds and is still
    /// connected.
    pub(crate) fn is_live(&self, now: Instant, ms: u64) -> bool {
        !self.is_disconnected && self.has_fetched_within(now, ms)
    }

    pub(crate) fn is_expired(&self, now: Instant) -> bool {
        let idle_ms = self.last_fetch.map_or(0, |fetched| now.ms_since(fetched));
        idle_ms > OBSERVER_SESSION_TIMEOUT_MS
    }
}

/// The replication progress of non-voting replicas, limited by [`OBSERVERS_MAX`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Observers {
    progress_by_replica: BTreeMap<ReplicaKey, Progress>,
    /// An estimate of how many observers pipeline their Fetches.
    pipelining_count: usize,
    last_recount_at: Option<Instant>,
}

impl Observers {
    /// Returns the progress of observer `key`, creating it unless the table is full.
    pub(crate) fn get_or_insert(&mut self, now: Instant, key: ReplicaKey) -> Option<&mut Progress> {
        if !self.progress_by_replica.contains_key(&key)
            && self.progress_by_replica.len() >= OBSERVERS_MAX
        {
            self.progress_by_replica
                .retain(|_, progress| !progress.is_expired(now));
            if self.progress_by_replica.len() >= OBSERVERS_MAX {
                return None;
            }
        }
        Some(
            self.progress_by_replica
                .entry(key)
                .or_insert_with(|| Progress::new(key)),
        )
    }

    /// Returns whether another observer may pipeline its Fetches. The limit leaves capacity for
    /// other observers' parked Fetches. A periodic recount drops idle observers.
    pub(crate) fn may_pipeline(&mut self, now: Instant) -> bool {
        if self
            .last_recount_at
            .is_none_or(|at| now.ms_since(at) > OBSERVER_RECOUNT_INTERVAL_MS)
        {
            self.last_recount_at = Some(now);
            let is_one = |progress: &&Progress| {
                progress.pipeline_session.is_some()
                    && progress.has_fetched_within(now, OBSERVER_IDLE_TIMEOUT_MS)
            };
            self.pipelining_count = self.progress_by_replica.values().filter(is_one).count();
        }
        self.pipelining_count += 1;
        self.pipelining_count <= PIPELINING_OBSERVERS_MAX
    }

    /// Starts tracking a former voter as an observer.
    pub(crate) fn insert(&mut self, progress: Progress) {
        self.progress_by_replica.insert(progress.key, progress);
    }

    /// Removes and returns the progress of an observer that is being promoted.
    pub(crate) fn remove(&mut self, key: ReplicaKey) -> Option<Progress> {
        self.progress_by_replica.remove(&key)
    }

    pub(crate) fn get(&self, key: ReplicaKey) -> Option<&Progress> {
        self.progress_by_replica.get(&key)
    }

    pub(crate) fn get_mut(&mut self, key: ReplicaKey) -> Option<&mut Progress> {
        self.progress_by_replica.get_mut(&key)
    }

    /// Returns the observers that have not expired, ordered by key.
    pub(crate) fn iter_active(&self, now: Instant) -> impl Iterator<Item = &Progress> {
        let all = self.progress_by_replica.values();
        all.filter(move |progress| !progress.is_expired(now))
    }

    /// Returns the observers with node id `id` that have not expired, without visiting the others.
    pub(crate) fn active_with_id(
        &self,
        now: Instant,
        id: NodeId,
    ) -> impl Iterator<Item = &Progress> {
        let key = |byte| ReplicaKey::new(id, DirectoryId([byte; 16]));
        let all = self.progress_by_replica.range(key(0)..=key(u8::MAX));
        all.map(|(_, progress)| progress)
            .filter(move |progress| !progress.is_expired(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Instant {
        Instant::default().plus_ms(ms)
    }

    #[test]
    fn replica_is_caught_up_on_reaching_the_leaders_log_end_of_its_previous_fetch() {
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
    fn replica_that_has_only_loaded_a_snapshot_is_not_caught_up() {
        let mut progress = Progress::new(ReplicaKey::of(2));
        progress.on_snapshot_fetch(ms(1), 1);
        progress.on_fetch(ms(2), Offset(5), Offset(900));
        assert_eq!(progress.last_caught_up, None);
    }

    #[test]
    fn caught_up_time_advances_for_a_replica_with_constant_pipeline_lag() {
        let mut progress = Progress::new(ReplicaKey::of(2));
        for step in 0..=30_i64 {
            progress.on_fetch(ms(step.unsigned_abs()), Offset(step), Offset(step + 3));
        }
        assert_eq!(progress.last_caught_up, Some(ms(27)));
    }

    /// Conformance 135. Checks that the number of tracked observers is limited, and that idle
    /// observers expire to free up entries.
    #[test]
    fn observer_table_is_bounded_and_evicts_idle_observers() {
        let mut observers = Observers::default();
        for id in 0..10_000 {
            let progress = observers.get_or_insert(ms(0), ReplicaKey::of(id)).unwrap();
            progress.on_fetch(ms(0), Offset(0), Offset(0));
        }
        assert!(
            observers
                .get_or_insert(ms(300_000), ReplicaKey::of(5))
                .is_some()
        );
        assert!(
            observers
                .get_or_insert(ms(300_000), ReplicaKey::of(50_000))
                .is_none()
        );
        assert_eq!(observers.iter_active(ms(300_000)).count(), 10_000);
        assert_eq!(observers.iter_active(ms(300_001)).count(), 0);
        assert!(
            observers
                .get_or_insert(ms(300_001), ReplicaKey::of(50_000))
                .is_some()
        );
    }
}
