//! Polls the quorum's state by sending DescribeQuorum to the voters' client listeners.
//!
//! Polling has its own thread, because a suspended or dead voter responds late or never. The thread
//! only forwards the results to the supervisor.

use quorate_net::blocking_client::BlockingClient;
use quorate_raft::{Endpoint, Offset};
use quorate_security::ClientSecurity;
pub(super) use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse as QuorumStatus;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{io, thread};

/// The polling interval, short enough for the table to look live.
const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// The polling interval while no leader has committed. It is short because an election takes only
/// about a second.
const LEADERLESS_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time after which a local voter is considered unresponsive.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);

/// An input to the supervisor's event loop.
pub(super) enum SupervisorEvent {
    /// This process received the given signal.
    Signal(i32),
    /// The result of a status poll, or `None` if no voter responded as the leader.
    Status(Option<QuorumStatus>),
}

/// Returns whether the leader has committed a record in its epoch, and is therefore ready for
/// clients.
pub(super) fn has_leader_committed(status: &QuorumStatus) -> bool {
    status.high_watermark > Offset(0)
}

/// The voters' client addresses, shared with the polling thread and updated when the voters change.
pub(super) type SharedVoterAddresses = Arc<Mutex<Vec<Endpoint>>>;

/// Spawns the polling thread, which runs until the sender of `stop` is dropped.
pub(super) fn spawn_status_poller(
    voters: SharedVoterAddresses,
    topic: String,
    security: ClientSecurity,
    events: Sender<SupervisorEvent>,
    stop: Receiver<()>,
) -> io::Result<()> {
    let run = move || {
        let connect = |Endpoint { host, port }| {
            BlockingClient::connect(&host, port, "quorate-describe", RESPONSE_TIMEOUT, &security)
                .ok()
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
            let interval = if status.as_ref().is_some_and(has_leader_committed) {
                POLL_INTERVAL
            } else {
                LEADERLESS_POLL_INTERVAL
            };
            if events.send(SupervisorEvent::Status(status)).is_err() {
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
