//! Asks the voters how the quorum is: DescribeQuorum on their client listeners, over plain sockets.
//!
//! A thread of its own, since a voter that is stopped or gone responds late or not at all. It sends
//! what it learns to the supervisor and decides nothing.

use quorate_client::blocking_client::BlockingClient;
use quorate_raft::{Endpoint, Offset};
use quorate_security::ClientSecurity;
pub(super) use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse as QuorumStatus;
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

/// Whether the leader has committed in its epoch; before that it takes no records.
pub(super) fn commits(status: &QuorumStatus) -> bool {
    status.high_watermark > Offset(0)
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
    let run = move || {
        let connect = |Endpoint { host, port }| {
            BlockingClient::connect(&host, port, "quorate-describe", PATIENCE, &security).ok()
        };
        let mut leader: Option<BlockingClient> = None;
        loop {
            let voters = voters
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .clone();
            let others = voters.into_iter().filter_map(connect);
            let status = leader
                .take()
                .into_iter()
                .chain(others)
                .find_map(|mut voter| {
                    let status = voter.describe_quorum(&topic).ok()??;
                    leader = Some(voter);
                    Some(status)
                });
            let interval = if status.as_ref().is_some_and(commits) {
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
