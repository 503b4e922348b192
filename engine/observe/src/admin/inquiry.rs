//! How the admin listener asks the raft loop for its state, and what it gets.
//!
//! The loop looks at one number once a turn; only when somebody asked does it describe itself. It
//! never waits for who asked: a response that nobody takes is dropped. That the loop responds at
//! all is how the outside knows that it turns.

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

/// A node as its raft loop sees it, at one moment.
#[derive(Clone, Debug)]
pub struct NodeStatus {
    /// When, by the node's clock.
    pub at: Instant,
    /// When, in ms since 1970.
    pub wall_ms: i64,
    /// Its state.
    pub role: Role,
    /// Whether it is a voter.
    pub is_voter: bool,
    /// Its epoch.
    pub epoch: Epoch,
    /// Whom it voted for in this epoch.
    pub voted: Option<NodeId>,
    /// The leader, if known.
    pub leader: LeaderInfo,
    /// Exclusive; `None` if unknown.
    pub high_watermark: Option<Offset>,
    /// First offset of the log.
    pub log_start: Offset,
    /// End of the log (exclusive).
    pub log_end: Offset,
    /// Its size and how large it may be.
    pub log_size: LogSize,
    /// How much of it is kept, and what there is of snapshots.
    pub keeping: LogKeeping,
    /// There is no room for it to go on.
    pub is_disk_full: bool,
    /// Epoch of the last record.
    pub last_epoch: Epoch,
    /// What is flushed of it (exclusive).
    pub flushed: Offset,
    /// A follower's leader's high watermark, as it last said.
    pub leader_high_watermark: Option<Offset>,
    /// How far behind an observer is, and when its leader said so.
    pub lag: Option<(Instant, Lag)>,
    /// A follower has had a response of its leader within the time it waits for one.
    pub hears_leader: bool,
    /// A follower's Fetches do not wait for each other's responses.
    pub is_pipelining: bool,
    /// When a follower last had all that its leader had committed.
    pub caught_up_at: Option<Instant>,
    /// A leader has a majority of the voters behind it, so that nobody else can lead.
    pub has_majority: bool,
    /// Since when the disk has made no progress with what it was given.
    pub disk_stalled_since: Option<Instant>,
    /// The node is shutting down.
    pub is_stopping: bool,
    /// All voters.
    pub voters: VoterSet,
    /// The voters at the end of a reassignment; empty if there is none.
    pub targets: Vec<NodeId>,
    /// The replicas, if this node leads.
    pub quorum: Option<QuorumDescription>,
    /// The last change of state.
    pub changed: Change,
}

/// A change of state.
#[derive(Clone, Copy, Debug)]
pub struct Change {
    /// When, in ms since 1970.
    pub wall_ms: i64,
    /// Why.
    pub reason: &'static str,
}

/// The number of the question, and what the raft loop says.
type Answer = (u64, NodeStatus, Details);

/// What the raft loop says beside its status.
#[derive(Default)]
pub(crate) struct Details {
    pub(crate) failures: SnapshotFailures,
    pub(crate) groups: GroupReport,
    pub(crate) keys: Option<KeyReport>,
    pub(crate) machine: Option<MachineReport>,
    pub(crate) uncounted_voters: usize,
    pub(crate) leader_view: Option<LeaderView>,
}

/// When the leader has described the quorum, and what it has said.
pub(crate) type LeaderView = (Instant, Arc<DescribeQuorumPartitionResponse>);

/// The raft loop's end.
pub struct Respondent {
    asked: Arc<AtomicU64>,
    seen: u64,
    wants_leader_view: Arc<AtomicBool>,
    answers: SyncSender<Answer>,
    cluster_id: Arc<OnceLock<String>>,
}

impl Respondent {
    /// Whether somebody asked since the last response. One relaxed load.
    #[must_use]
    pub fn is_asked(&self) -> bool {
        self.asked.load(Ordering::Relaxed) != self.seen
    }

    /// The node has taken the cluster id of its quorum.
    pub(crate) fn tell_cluster_id(&self, id: &str) {
        self.cluster_id.get_or_init(|| id.to_owned());
    }

    /// Whether somebody has looked at the page since the last call.
    pub(crate) fn wants_leader_view(&self) -> bool {
        self.wants_leader_view.swap(false, Ordering::Relaxed)
    }

    /// Responds. Never blocks.
    pub fn answer(&mut self, status: NodeStatus) {
        self.respond_with(status, Details::default());
    }

    pub(crate) fn respond_with(&mut self, status: NodeStatus, details: Details) {
        self.seen = self.asked.load(Ordering::Acquire);
        match self.answers.try_send((self.seen, status, details)) {
            // Nobody took the last one, or nobody is there any more.
            Ok(()) | Err(TrySendError::Full(_) | TrySendError::Disconnected(_)) => {}
        }
    }
}

/// The admin listener's end.
pub struct Inquirer {
    asked: Arc<AtomicU64>,
    number: u64,
    wants_leader_view: Arc<AtomicBool>,
    /// The cluster id that the node took from its quorum after its start.
    pub(super) cluster_id: Arc<OnceLock<String>>,
    waker: Arc<OnceLock<Waker>>,
    answers: Receiver<Answer>,
    /// When the oldest question was asked that gets no response yet.
    waiting_since: Option<Instant>,
    last: Option<NodeStatus>,
    details: Details,
}

/// Both ends. `waker` is set when the raft loop is there.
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
    /// The state of the node as of now, or why there is none.
    ///
    /// Waits for up to `patience`, but not again while an earlier question is open.
    ///
    /// # Errors
    /// The loop has not responded.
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

    /// The last response, however old.
    #[must_use]
    pub fn last(&self) -> Option<&NodeStatus> {
        self.last.as_ref()
    }

    /// The failed snapshots, as of the last response.
    pub(super) fn snapshot_failures(&self) -> &SnapshotFailures {
        &self.details.failures
    }

    /// Has the loop ask the leader how the quorum is, when it is asked next.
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

    pub(super) fn uncounted_voters(&self) -> usize {
        self.details.uncounted_voters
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

/// The raft loop gives no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Silence {
    /// It is not there yet: the log is being opened.
    NotStarted,
    /// It was asked then, and has not responded.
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
    fn a_silent_loop_is_waited_for_once_and_its_late_answer_counts() {
        let (_ring, mut inquirer, mut respondent) = ends();
        assert!(!respondent.is_asked());
        let since = Some(Silence::Since(ms(10)));
        assert_eq!(inquirer.ask(ms(10), SHORT).err(), since);
        assert!(respondent.is_asked());
        // Without waiting, or this test would never end.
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
