//! The calls of a node that administer and watch its quorum.

use super::contact::Contact;
use super::node::Node;
use crate::link::STOPPED_BY_PROGRAM;
use quorate_client::{Client, ClientError, ClientOptions, ReassignmentWatch};
use quorate_raft::ErrorCode;
use quorate_state::driver::Promise;
use quorate_state::{Error, Peer, Pending, StateMachine, Status};
use std::sync::Weak;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Open calls that change the leader or the voters. As many again are left for the metrics.
const CHANGES_MAX: usize = 32;
const TIMEOUT: Duration = Duration::from_secs(10);
/// New voters may have to load a snapshot first.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// A node that has just started needs this time to reach the leader.
const JOIN_TIME: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl<S: StateMachine> Node<S> {
    /// Makes `version` the quorum's active version. Snapshots then use it, and proposals that
    /// [need](Self::propose_with_version) it are taken. No older program can run a node afterwards,
    /// so an observer with one stops.
    ///
    /// It succeeds at once if the quorum has this version or a later one.
    ///
    /// # Errors
    /// [`Error::NotCommitted`] names a voter that runs an older version or is down. After
    /// [`Error::Unknown`], call it again.
    pub fn raise_version(&self, version: u16) -> Pending<()> {
        self.send(self.handle.calls.raise_version::<S>(version))
    }

    /// Has all nodes take a snapshot and compare it. Returns its end once this node has stored it.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if no snapshot has begun after 10 s, or if it has failed.
    /// [`Error::Invalid`] for a state without snapshots, such as a compacted one.
    pub fn snapshot_now(&self) -> Pending<u64> {
        self.send(self.handle.calls.snapshot::<S>())
    }

    /// The health of all voters and observers, this node included, as the leader sees it.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if no leader responds in 10 s.
    pub fn peers(&self) -> Pending<Vec<Peer>> {
        self.send(self.handle.calls.peers())
    }

    /// Moves the leadership to the voter `id`. Returns when this node's status names it.
    ///
    /// # Errors
    /// [`Error::Invalid`] if that is no voter. [`Error::Unavailable`] if it does not lead after
    /// 10 s, for example because it is down or behind.
    pub fn transfer_leadership(&self, id: i32) -> Pending<()> {
        self.run(CHANGES_MAX, Error::Stopped, async move |contact| {
            let mut cause = "it has not won the election".to_owned();
            let result = timeout(TIMEOUT, transfer(contact, id, &mut cause)).await;
            let failed = || format!("voter {id} does not lead after {TIMEOUT:?}: {cause}");
            result.unwrap_or_else(|_| Err(Error::Unavailable(failed())))
        })
    }

    /// Makes exactly these nodes the voters, one safe step at a time. Each of them must be a voter
    /// already, or run as an observer. Returns when this node's status names them.
    ///
    /// # Errors
    /// [`Error::NotCommitted`] with the leader's reason. [`Error::Unknown`] after 60 s: the leader
    /// goes on, and you can call this again to wait. Also `Unknown` if another change replaces it.
    pub fn change_voters(&self, voters: &[i32]) -> Pending<()> {
        let mut voters = voters.to_vec();
        voters.sort_unstable();
        if voters.is_empty() || !voters.is_sorted_by(|one, next| one < next) {
            let text = format!("the voters are {voters:?}. Name at least one, and each only once");
            return Promise::ended(Err(Error::Invalid(text)));
        }
        self.run(CHANGES_MAX, Error::Unknown, async move |contact| {
            let result = timeout(CHANGE_TIMEOUT, reassign(contact, &voters)).await;
            let late = || {
                format!(
                    "the voters are not {voters:?} after {CHANGE_TIMEOUT:?}. The leader goes on \
                     once the new ones have caught up"
                )
            };
            result.unwrap_or_else(|_| Err(Error::Unknown(late())))
        })
    }

    /// The metrics of this node in Prometheus' text format, for the program's own endpoint. They
    /// are those of `/metrics` in docs/monitoring.md, and need neither a listener nor a leader.
    ///
    /// # Errors
    /// [`Error::Stopped`]
    pub fn metrics(&self) -> Pending<String> {
        self.run(2 * CHANGES_MAX, Error::Stopped, async |contact| {
            let pages = contact.link.pages.get().and_then(Weak::upgrade);
            let stopped = || Error::Stopped(STOPPED_BY_PROGRAM.to_owned());
            pages.map(|pages| pages.metrics()).ok_or_else(stopped)
        })
    }

    /// `if_stopped` makes the error of a call that the node's stop interrupts.
    fn run<T: Send + 'static>(
        &self,
        threads_max: usize,
        if_stopped: fn(String) -> Error,
        call: impl AsyncFnOnce(&Contact) -> Result<T, Error> + Send + 'static,
    ) -> Pending<T> {
        if let Err(error) = self.handle.life.check_running() {
            return Promise::ended(Err(error));
        }
        let error = if_stopped("the node's stop has interrupted the call".to_owned());
        self.handle
            .contact
            .run(threads_max, (self.stopped(), error), call)
    }
}

async fn connect(contact: &Contact) -> Result<Client, Error> {
    let options = ClientOptions {
        // Its error names the cause, so it comes before the call's own timeout.
        deadline: TIMEOUT - Duration::from_secs(1),
        ..ClientOptions::default()
    };
    contact.connect(options).await
}

/// Each try leaves the `cause` of its failure.
async fn transfer(contact: &Contact, id: i32, cause: &mut String) -> Result<(), Error> {
    let mut client = connect(contact).await?;
    loop {
        let leader = match client.end_epoch(id).await {
            Ok(()) => client.quorum_info().await.map(|info| info.leader_id),
            Err(error) => Err(error),
        };
        match leader {
            Ok(leader) if leader == id => break,
            Ok(leader) => *cause = format!("voter {leader} has won the election"),
            Err(error) if error.error_code() == Some(ErrorCode::INVALID_VOTER_KEY) => {
                return Err(Error::Invalid(format!(
                    "node {id} is no voter. Name a voter"
                )));
            }
            Err(error) => *cause = format!("it must run and have caught up ({error})"),
        }
        // Each try holds the appends up.
        sleep(Duration::from_secs(1)).await;
    }
    until_status(contact, |status| status.leader == Some(id)).await
}

async fn reassign(contact: &Contact, voters: &[i32]) -> Result<(), Error> {
    let (mut client, began) = (connect(contact).await?, Instant::now());
    let unknown = |error: ClientError| Error::Unknown(error.to_string());
    while let Err(error) = client.reassign_voters(Some(voters)).await {
        let ClientError::Server { error: code, .. } = error else {
            return Err(unknown(error));
        };
        if code != ErrorCode::INVALID_REPLICA_ASSIGNMENT || began.elapsed() > JOIN_TIME {
            return Err(Error::NotCommitted(error.to_string()));
        }
        sleep(POLL_INTERVAL).await;
    }
    let mut watch = ReassignmentWatch::new(Some(voters));
    loop {
        let info = client.quorum_info().await.map_err(unknown)?;
        if watch.is_reached(&info).map_err(Error::Unknown)? {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    until_status(contact, |status| status.voters == voters).await
}

async fn until_status(contact: &Contact, holds: impl Fn(&Status) -> bool) -> Result<(), Error> {
    let mut status = contact.link.progress.status();
    while !holds(&status) {
        let changed = contact.link.progress.status_change(&status).await;
        status = changed.map_err(|error| Error::Unknown(error.to_string()))?;
    }
    Ok(())
}
