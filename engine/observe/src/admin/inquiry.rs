//! The channel through which the admin listener requests the node's status from the raft loop.
//!
//! The [`Inquirer`] increments a shared request number and wakes the loop. The loop's
//! [`Respondent`] checks that number once per iteration, and a status is built only if it has
//! changed. The loop never blocks: if the previous response has not been collected, the new one is
//! dropped. A response also proves that the loop is making progress, which is the basis of
//! `/livez`.

use quorate_problems::majority::LostMajority;
use quorate_raft::{
    Epoch, Instant, Lag, LeaderInfo, NodeId, Offset, QuorumDescription, Role, VoterSet,
};
use quorate_replica::replica::MachineReport;
use quorate_replica::replica::{GroupReport, KeyReport, LogKeeping, LogSize, SnapshotFailures};
use quorate_ring::Waker;
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// A point-in-time view of a node's state, captured by its raft loop.
#[derive(Clone, Debug)]
pub struct NodeStatus {
    /// The time of the capture, on the node's monotonic clock.
    pub at: Instant,
    /// The time of the capture, in ms since the Unix epoch.
    pub wall_ms: i64,
    /// The node's Raft role.
    pub role: Role,
    /// Whether the node is a voter.
    pub is_voter: bool,
    /// The node's current epoch.
    pub epoch: Epoch,
    /// The candidate that the node voted for in its current epoch, if any.
    pub voted: Option<NodeId>,
    /// The leader, if known.
    pub leader: LeaderInfo,
    /// The high watermark (exclusive), or `None` if it is unknown.
    pub high_watermark: Option<Offset>,
    /// First offset of the log.
    pub log_start: Offset,
    /// End of the log (exclusive).
    pub log_end: Offset,
    /// The log's size and its configured limit.
    pub log_size: LogSize,
    /// The state of the log's cleanup policy, snapshots and repairs.
    pub keeping: LogKeeping,
    /// Whether the disk lacks the free space that the log needs.
    pub is_disk_full: bool,
    /// Epoch of the last record.
    pub last_epoch: Epoch,
    /// The offset up to which the log is flushed (exclusive).
    pub flushed: Offset,
    /// The high watermark that the leader last reported to this follower.
    pub leader_high_watermark: Option<Offset>,
    /// An observer's replication lag, with the time at which the leader reported it.
    pub lag: Option<(Instant, Lag)>,
    /// Whether this follower has received a response from its leader within the fetch timeout.
    pub hears_leader: bool,
    /// Whether this follower pipelines its Fetch requests.
    pub is_pipelining: bool,
    /// The last time at which this follower had all records that its leader had committed.
    pub caught_up_at: Option<Instant>,
    /// Whether this node leads and is in recent contact with a majority of the voters.
    pub has_majority: bool,
    /// The time since which pending log writes have made no progress, if there are any.
    pub disk_stalled_since: Option<Instant>,
    /// Whether the node is shutting down.
    pub is_stopping: bool,
    /// The current voter set.
    pub voters: VoterSet,
    /// The target voters of an ongoing reassignment, or empty if there is none.
    pub targets: Vec<NodeId>,
    /// The progress of all replicas, if this node leads.
    pub quorum: Option<QuorumDescription>,
    /// The node's most recent Raft state transition.
    pub changed: Change,
}

/// The time and cause of a Raft state transition.
#[derive(Clone, Copy, Debug)]
pub struct Change {
    /// The time of the transition, in ms since the Unix epoch.
    pub wall_ms: i64,
    /// A human-readable reason for the transition.
    pub reason: &'static str,
}

/// A response from the raft loop, tagged with the number of the request.
type Answer = (u64, NodeStatus, Details);

/// Crate-private data that the raft loop sends along with a [`NodeStatus`].
#[derive(Default)]
pub(crate) struct Details {
    pub(crate) failures: SnapshotFailures,
    pub(crate) groups: GroupReport,
    pub(crate) keys: Option<KeyReport>,
    pub(crate) machine: Option<MachineReport>,
    pub(crate) uncounted_voters: usize,
    pub(crate) is_storing_history_id: bool,
    pub(crate) is_majority_full: bool,
    /// What keeps this node from taking part in an election, if anything.
    pub(crate) election_wait: Option<String>,
    pub(crate) lost_majority: Option<LostMajority>,
    pub(crate) unflushed_bytes_max: usize,
    pub(crate) leader_view: Option<LeaderView>,
    pub(crate) latency: Option<crate::latency::LatencyReport>,
}

/// The leader's DescribeQuorum response and the time at which it arrived.
pub(crate) type LeaderView = (Instant, Arc<DescribeQuorumPartitionResponse>);

/// The raft loop's end of the status channel.
pub struct Respondent {
    asked: Arc<AtomicU64>,
    seen: u64,
    wants_leader_view: Arc<AtomicBool>,
    answers: SyncSender<Answer>,
    cluster_id: Arc<OnceLock<String>>,
}

impl Respondent {
    /// Returns whether a status request is pending. Costs one relaxed atomic load.
    #[must_use]
    pub fn is_asked(&self) -> bool {
        self.asked.load(Ordering::Relaxed) != self.seen
    }

    /// Publishes the cluster id that the node has adopted from its quorum.
    pub(crate) fn set_cluster_id(&self, id: &str) {
        self.cluster_id.get_or_init(|| id.to_owned());
    }

    /// Returns whether the status page has requested the leader's view of the quorum since the last
    /// call.
    pub(crate) fn wants_leader_view(&self) -> bool {
        self.wants_leader_view.swap(false, Ordering::Relaxed)
    }

    /// Sends a status to the admin listener without blocking.
    pub fn answer(&mut self, status: NodeStatus) {
        self.respond_with(status, Details::default());
    }

    pub(crate) fn respond_with(&mut self, status: NodeStatus, details: Details) {
        self.seen = self.asked.load(Ordering::Acquire);
        match self.answers.try_send((self.seen, status, details)) {
            // Drop the response if the previous one is uncollected or the listener is gone.
            Ok(()) | Err(TrySendError::Full(_) | TrySendError::Disconnected(_)) => {}
        }
    }
}

/// The admin listener's end of the status channel.
pub struct Inquirer {
    asked: Arc<AtomicU64>,
    number: u64,
    wants_leader_view: Arc<AtomicBool>,
    /// The cluster id that the node adopted from its quorum after startup.
    pub(super) cluster_id: Arc<OnceLock<String>>,
    waker: Arc<OnceLock<Waker>>,
    answers: Receiver<Answer>,
    /// The time at which the unanswered status request was made, if there is one.
    waiting_since: Option<Instant>,
    last: Option<NodeStatus>,
    details: Details,
}

/// Creates both ends of the status channel. `waker` must be set once the raft loop has started.
#[must_use]
pub fn inquiry(waker: Arc<OnceLock<Waker>>) -> (Inquirer, Respondent) {
    let asked = Arc::new(AtomicU64::new(0));
    let (sender, answers) = sync_channel(1);
    let cluster_id = Arc::default();
    let inquirer = Inquirer {
        cluster_id: Arc::clone(&cluster_id),
        asked: Arc::clone(&asked),
        number: 0,
        wants_leader_view: Arc::default(),
        waker,
        answers,
        waiting_since: None,
        last: None,
        details: Details::default(),
    };
    let respondent = Respondent {
        asked,
        seen: 0,
        wants_leader_view: Arc::clone(&inquirer.wants_leader_view),
        cluster_id,
        answers: sender,
    };
    (inquirer, respondent)
}

impl Inquirer {
    /// Requests the node's current status from the raft loop.
    ///
    /// Blocks for up to `patience`, but returns immediately if an earlier request is still
    /// unanswered.
    ///
    /// # Errors
    /// Fails if the raft loop has not started or has not responded.
    pub fn ask(&mut self, now: Instant, patience: Duration) -> Result<&NodeStatus, Silence> {
        let Some(waker) = self.waker.get().cloned() else {
            return Err(Silence::NotStarted);
        };
        self.take_responses();
        let was_waiting = self.waiting_since.is_some();
        if !was_waiting {
            self.number += 1;
            self.asked.store(self.number, Ordering::Release);
            self.waiting_since = Some(now);
        }
        waker.wake();
        let patience = if was_waiting {
            Duration::ZERO
        } else {
            patience
        };
        if let Ok(response) = self.answers.recv_timeout(patience) {
            self.take(response);
        }
        match (self.waiting_since, &self.last) {
            (None, Some(status)) => Ok(status),
            (since, _) => Err(Silence::Since(since.unwrap_or(now))),
        }
    }

    /// Returns the most recently received status, regardless of its age.
    #[must_use]
    pub fn last(&self) -> Option<&NodeStatus> {
        self.last.as_ref()
    }

    pub(super) fn details(&self) -> &Details {
        &self.details
    }

    /// Returns the snapshot failures from the most recent response.
    pub(super) fn snapshot_failures(&self) -> &SnapshotFailures {
        &self.details.failures
    }

    /// Asks the raft loop to fetch the leader's view of the quorum at the next status request.
    pub(super) fn want_leader_view(&self) {
        self.wants_leader_view.store(true, Ordering::Relaxed);
    }

    pub(super) fn leader_view(&self) -> Option<&LeaderView> {
        self.details.leader_view.as_ref()
    }

    pub(super) fn groups(&self) -> &GroupReport {
        &self.details.groups
    }

    pub(super) fn keys(&self) -> Option<KeyReport> {
        self.details.keys
    }

    pub(super) fn machine(&self) -> Option<MachineReport> {
        self.details.machine
    }

    pub(super) fn is_storing_history_id(&self) -> bool {
        self.details.is_storing_history_id
    }

    fn take_responses(&mut self) {
        while let Ok(response) = self.answers.try_recv() {
            self.take(response);
        }
    }

    fn take(&mut self, (number, status, details): Answer) {
        self.details = details;
        self.last = Some(status);
        if number >= self.number {
            self.waiting_since = None;
        }
    }
}

/// The reason why the raft loop has not answered a status request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Silence {
    /// The raft loop has not started, because the log is still being opened.
    NotStarted,
    /// A status request has been unanswered since the given time.
    Since(Instant),
}

#[cfg(test)]
mod tests {
    use super::super::health::tests::{ms, status};
    use super::*;
    use quorate_ring::{Ring, RingConfig};

    const SHORT: Duration = Duration::from_millis(20);

    fn ends() -> (Ring, Inquirer, Respondent) {
        let ring = Ring::new(&RingConfig::available()).unwrap();
        let waker = Arc::new(OnceLock::new());
        let (mut inquirer, respondent) = inquiry(Arc::clone(&waker));
        let before = inquirer.ask(ms(1), SHORT).err();
        assert_eq!(before, Some(Silence::NotStarted));
        assert!(waker.set(ring.waker()).is_ok());
        (ring, inquirer, respondent)
    }

    #[test]
    fn unresponsive_loop_is_awaited_once_and_its_late_response_is_used() {
        let (_ring, mut inquirer, mut respondent) = ends();
        assert!(!respondent.is_asked());
        let since = Some(Silence::Since(ms(10)));
        assert_eq!(inquirer.ask(ms(10), SHORT).err(), since);
        assert!(respondent.is_asked());
        // This call must not block, or the test would hang.
        let long = Duration::from_secs(100_000);
        assert_eq!(inquirer.ask(ms(7_000), long).err(), since);
        respondent.answer(status(Role::Leader, Some(1)));
        assert!(!respondent.is_asked(), "one answer for both");
        assert_eq!(
            inquirer.ask(ms(8_000), SHORT).err(),
            Some(Silence::Since(ms(8_000)))
        );
        assert!(inquirer.last().is_some());
        respondent.answer(status(Role::Leader, Some(1)));
        respondent.answer(status(Role::Leader, Some(1)));
        let since = Some(Silence::Since(ms(8_001)));
        assert_eq!(inquirer.ask(ms(8_001), SHORT).err(), since, "asked anew");
        assert!(respondent.is_asked());
    }
}
