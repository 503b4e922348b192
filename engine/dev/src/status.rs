//! Asks the voters how the quorum is: DescribeQuorum on their client listeners, over plain sockets.
//!
//! A thread of its own, since a voter that is stopped or gone responds late or not at all. It sends
//! what it learns to the supervisor and decides nothing.

use quorate_client::describe_client::DescribeClient;
use quorate_raft::{Endpoint, Epoch, NodeId, Offset};
use quorate_security::ClientSecurity;
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{io, thread};

/// Between two rounds. Short enough that a table looks alive.
const INTERVAL: Duration = Duration::from_millis(400);
/// Between two rounds as long as no leader commits: an election takes about a second.
const INTERVAL_WITHOUT_LEADER: Duration = Duration::from_millis(50);
/// A voter on this machine that does not respond within this time is taken for silent.
const PATIENCE: Duration = Duration::from_millis(500);

/// What the supervisor reacts to.
pub(super) enum Event {
    /// A signal to this process.
    Signal(i32),
    /// What the quorum said; `None` if no voter says that it leads.
    Status(Option<QuorumStatus>),
}

/// The quorum, as its leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct QuorumStatus {
    pub leader_id: NodeId,
    pub leader_epoch: Epoch,
    /// Exclusive.
    pub high_watermark: Offset,
    pub replicas: Vec<ReplicaStatus>,
    /// The voters at the end of a reassignment, and those of them that keep it waiting.
    pub targets: Vec<NodeId>,
    pub awaited: Vec<NodeId>,
}

/// A voter or observer, as the leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReplicaStatus {
    pub id: NodeId,
    /// Exclusive; -1 if the leader does not know it.
    pub log_end_offset: Offset,
    /// In ms since 1970 by the leader's clock; -1 if never.
    pub last_fetch_timestamp: i64,
    pub is_voter: bool,
}

impl QuorumStatus {
    /// Whether the leader has committed in its epoch; before that it takes no records.
    pub(super) fn commits(&self) -> bool {
        self.high_watermark > Offset(0)
    }

    fn of(partition: &DescribeQuorumPartitionResponse) -> Self {
        let voters = partition.current_voters.iter().map(|voter| (voter, true));
        let observers = partition.observers.iter().map(|other| (other, false));
        let replicas = voters
            .chain(observers)
            .map(|(replica, is_voter)| ReplicaStatus {
                id: replica.replica_id,
                log_end_offset: replica.log_end_offset,
                last_fetch_timestamp: replica.last_fetch_timestamp,
                is_voter,
            });
        let targets = partition.targets.iter();
        let awaited = targets
            .clone()
            .filter(|target| !target.error_code.is_none());
        Self {
            leader_id: partition.leader_id,
            leader_epoch: partition.leader_epoch,
            high_watermark: partition.high_watermark,
            replicas: replicas.collect(),
            targets: targets.map(|target| target.replica_id).collect(),
            awaited: awaited.map(|target| target.replica_id).collect(),
        }
    }
}

/// Client addresses of the voters, which may change.
pub(super) type Addresses = Arc<Mutex<Vec<Endpoint>>>;

/// Asks in turns until `stop` is dropped.
pub(super) fn start(
    voters: Addresses,
    topic: String,
    security: ClientSecurity,
    events: Sender<Event>,
    stop: Receiver<()>,
) -> io::Result<()> {
    let mut watcher = Watcher {
        voters,
        topic,
        security,
        connection: None,
    };
    let run = move || {
        loop {
            let status = watcher.ask_all();
            let interval = if status.as_ref().is_some_and(QuorumStatus::commits) {
                INTERVAL
            } else {
                INTERVAL_WITHOUT_LEADER
            };
            if events.send(Event::Status(status)).is_err() {
                return;
            }
            if stop.recv_timeout(interval) != Err(RecvTimeoutError::Timeout) {
                return;
            }
        }
    };
    let thread = thread::Builder::new().name("dev-status".into());
    thread.spawn(run).map(drop)
}

struct Watcher {
    voters: Addresses,
    topic: String,
    security: ClientSecurity,
    /// To the last leader.
    connection: Option<DescribeClient>,
}

impl Watcher {
    /// The leader's response; `None` if nobody says that it leads.
    fn ask_all(&mut self) -> Option<QuorumStatus> {
        if let Some(mut leader) = self.connection.take()
            && let Ok(Some(partition)) = leader.ask(&self.topic)
        {
            self.connection = Some(leader);
            return Some(QuorumStatus::of(&partition));
        }
        let voters = self.voters.lock().unwrap_or_else(PoisonError::into_inner);
        let voters = voters.clone();
        for address in voters {
            let opened = DescribeClient::connect(&address, PATIENCE, &self.security);
            let asked = opened.and_then(|mut connection| {
                let partition = connection.ask(&self.topic)?;
                Ok((connection, partition))
            });
            if let Ok((connection, Some(partition))) = asked {
                self.connection = Some(connection);
                return Some(QuorumStatus::of(&partition));
            }
        }
        None
    }
}
