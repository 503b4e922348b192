//! The channel through which the admin listener requests the node's status from the raft loop.
//!
//! The [`Inquirer`] increments a shared request number and wakes the loop. The loop's
//! [`Respondent`] checks that number once per iteration, and a status is built only if it has
//! changed. The loop never blocks: if the previous response has not been collected, the new one is
//! dropped. A response also proves that the loop is making progress, which is the basis of
//! `/livez`.

use quorate_raft::{
    Epoch, Instant, Lag, LeaderInfo, NodeId, Offset, QuorumDescription, Role, VoterSet,
};
use quorate_replica::problems::majority::LostMajority;
use quorate_replica::replica::StateMachineReport;
use quorate_replica::replica::{
    ConsumerGroupReport, KeyIndexStats, LogKeeping, LogSize, SnapshotFailures,
};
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
type StatusResponse = (u64, NodeStatus, StatusDetails);

/// Crate-private data that the raft loop sends along with a [`NodeStatus`].
#[derive(Default)]
pub(crate) struct StatusDetails {
    pub(crate) snapshot_failures: SnapshotFailures,
    pub(crate) consumer_groups: ConsumerGroupReport,
    pub(crate) key_index: Option<KeyIndexStats>,
    pub(crate) state_machine: Option<StateMachineReport>,
    pub(crate) voters_with_wrong_directory: usize,
    pub(crate) awaits_promotion: bool,
    pub(crate) is_storing_history_id: bool,
    pub(crate) is_majority_disk_full: bool,
    /// What keeps this node from taking part in an election, if anything.
    pub(crate) election_wait_reason: Option<String>,
    pub(crate) lost_majority: Option<LostMajority>,
    pub(crate) unflushed_bytes_max: usize,
    pub(crate) leader_quorum_view: Option<LeaderQuorumView>,
    pub(crate) latency: Option<crate::latency::LatencyReport>,
    pub(crate) slow_parts: Vec<crate::latency::SlowPart>,
    pub(crate) readers: Arc<super::reader_metrics::ReaderMetrics>,
}

/// The leader's DescribeQuorum response and the time at which it arrived.
pub(crate) type LeaderQuorumView = (Instant, Arc<DescribeQuorumPartitionResponse>);

/// The raft loop's end of the status channel.
pub struct Respondent {
    latest_request_number: Arc<AtomicU64>,
    answered_request_number: u64,
    is_leader_view_requested: Arc<AtomicBool>,
    response_sender: SyncSender<StatusResponse>,
    cluster_id: Arc<OnceLock<String>>,
}

impl Respondent {
    /// Returns whether a status request is pending. Costs one relaxed atomic load.
    #[must_use]
    pub fn is_asked(&self) -> bool {
        self.latest_request_number.load(Ordering::Relaxed) != self.answered_request_number
    }

    /// Publishes the cluster id that the node has adopted from its quorum.
    pub(crate) fn set_cluster_id(&self, id: &str) {
        self.cluster_id.get_or_init(|| id.to_owned());
    }

    /// Returns whether the status page has requested the leader's view of the quorum since the last
    /// call.
    pub(crate) fn take_leader_view_request(&self) -> bool {
        self.is_leader_view_requested.swap(false, Ordering::Relaxed)
    }

    pub(crate) fn send_status_with_details(&mut self, status: NodeStatus, details: StatusDetails) {
        self.answered_request_number = self.latest_request_number.load(Ordering::Acquire);
        match self
            .response_sender
            .try_send((self.answered_request_number, status, details))
        {
            // Drop the response if the previous one is uncollected or the listener is gone.
            Ok(()) | Err(TrySendError::Full(_) | TrySendError::Disconnected(_)) => {}
        }
    }
}

/// The admin listener's end of the status channel.
pub struct Inquirer {
    shared_request_number: Arc<AtomicU64>,
    last_request_number: u64,
    is_leader_view_requested: Arc<AtomicBool>,
    /// The cluster id that the node adopted from its quorum after startup.
    pub(super) cluster_id: Arc<OnceLock<String>>,
    waker: Arc<OnceLock<Waker>>,
    response_receiver: Receiver<StatusResponse>,
    /// The time at which the unanswered status request was made, if there is one.
    request_pending_since: Option<Instant>,
    last_status: Option<NodeStatus>,
    status_details: StatusDetails,
}

/// Creates both ends of the status channel. `waker` must be set once the raft loop has started.
#[must_use]
pub fn inquiry(waker: Arc<OnceLock<Waker>>) -> (Inquirer, Respondent) {
    let latest_request_number = Arc::new(AtomicU64::new(0));
    let (sender, response_receiver) = sync_channel(1);
    let cluster_id = Arc::default();
    let inquirer = Inquirer {
        cluster_id: Arc::clone(&cluster_id),
        shared_request_number: Arc::clone(&latest_request_number),
        last_request_number: 0,
        is_leader_view_requested: Arc::default(),
        waker,
        response_receiver,
        request_pending_since: None,
        last_status: None,
        status_details: StatusDetails::default(),
    };
    let respondent = Respondent {
        latest_request_number,
        answered_request_number: 0,
        is_leader_view_requested: Arc::clone(&inquirer.is_leader_view_requested),
        cluster_id,
        response_sender: sender,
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
        self.drain_responses();
        let was_waiting = self.request_pending_since.is_some();
        if !was_waiting {
            self.last_request_number += 1;
            self.shared_request_number
                .store(self.last_request_number, Ordering::Release);
            self.request_pending_since = Some(now);
        }
        waker.wake();
        let patience = if was_waiting {
            Duration::ZERO
        } else {
            patience
        };
        if let Ok(response) = self.response_receiver.recv_timeout(patience) {
            self.store_response(response);
        }
        match (self.request_pending_since, &self.last_status) {
            (None, Some(status)) => Ok(status),
            (since, _) => Err(Silence::Since(since.unwrap_or(now))),
        }
    }

    /// Returns the most recently received status, regardless of its age.
    #[must_use]
    pub fn last(&self) -> Option<&NodeStatus> {
        self.last_status.as_ref()
    }

    pub(super) fn status_details(&self) -> &StatusDetails {
        &self.status_details
    }

    /// Returns the snapshot failures from the most recent response.
    pub(super) fn snapshot_failures(&self) -> &SnapshotFailures {
        &self.status_details.snapshot_failures
    }

    /// Asks the raft loop to fetch the leader's view of the quorum at the next status request.
    pub(super) fn request_leader_quorum_view(&self) {
        self.is_leader_view_requested.store(true, Ordering::Relaxed);
    }

    pub(super) fn leader_quorum_view(&self) -> Option<&LeaderQuorumView> {
        self.status_details.leader_quorum_view.as_ref()
    }

    pub(super) fn consumer_group_report(&self) -> &ConsumerGroupReport {
        &self.status_details.consumer_groups
    }

    pub(super) fn key_index_report(&self) -> Option<KeyIndexStats> {
        self.status_details.key_index
    }

    pub(super) fn state_machine_report(&self) -> Option<StateMachineReport> {
        self.status_details.state_machine
    }

    pub(super) fn is_storing_history_id(&self) -> bool {
        self.status_details.is_storing_history_id
    }

    fn drain_responses(&mut self) {
        while let Ok(response) = self.response_receiver.try_recv() {
            self.store_response(response);
        }
    }

    fn store_response(&mut self, (number, status, details): StatusResponse) {
        self.status_details = details;
        self.last_status = Some(status);
        if number >= self.last_request_number {
            self.request_pending_since = None;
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
    fn status_request_to_a_stuck_raft_loop_blocks_once_and_uses_the_late_response() {
        let (_ring, mut inquirer, mut respondent) = ends();
        assert!(!respondent.is_asked());
        let since = Some(Silence::Since(ms(10)));
        assert_eq!(inquirer.ask(ms(10), SHORT).err(), since);
        assert!(respondent.is_asked());
        // This call must not block, or the test would hang.
        let long = Duration::from_secs(100_000);
        assert_eq!(inquirer.ask(ms(7_000), long).err(), since);
        respondent
            .send_status_with_details(status(Role::Leader, Some(1)), StatusDetails::default());
        assert!(!respondent.is_asked(), "one answer for both");
        assert_eq!(
            inquirer.ask(ms(8_000), SHORT).err(),
            Some(Silence::Since(ms(8_000)))
        );
        assert!(inquirer.last().is_some());
        respondent
            .send_status_with_details(status(Role::Leader, Some(1)), StatusDetails::default());
        respondent
            .send_status_with_details(status(Role::Leader, Some(1)), StatusDetails::default());
        let since = Some(Silence::Since(ms(8_001)));
        assert_eq!(inquirer.ask(ms(8_001), SHORT).err(), since, "asked anew");
        assert!(respondent.is_asked());
    }
}
