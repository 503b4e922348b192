//! The `Node` methods for administering and monitoring the quorum.

use super::call_runner::AdminCallRunner;
use super::node::Node;
use quorate_client::internal::ReassignmentTracker;
use quorate_client::{Client, ClientError, ClientOptions};
use quorate_raft::ErrorCode;
use quorate_runtime::link::APPLICATION_STOP_REASON;
use quorate_state::driver::Promise;
use quorate_state::{Error, Peer, Pending, StateMachine, Status};
use std::sync::Weak;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Maximum number of concurrent leadership or voter changes. Metrics calls have twice this limit,
/// so changes cannot block them.
const CONCURRENT_CHANGES_MAX: usize = 32;
const ADMIN_CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a voter change, long enough for new voters to load a snapshot.
const VOTER_CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a rejected voter change is retried, so that a newly started node can reach the leader.
const VOTER_CHANGE_RETRY_TIME: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl<S: StateMachine> Node<S> {
    /// Raises the quorum's active state machine version. Snapshots then use `version`, and
    /// proposals that [require it](Self::propose_with_version) are accepted. Older application
    /// versions can no longer run a node, so an outdated observer stops.
    ///
    /// Succeeds immediately if the active version is already at least `version`.
    ///
    /// # Errors
    /// [`Error::NotCommitted`] identifies a voter that is outdated or down. Retry after
    /// [`Error::Unknown`].
    pub fn raise_version(&self, version: u16) -> Pending<()> {
        self.submit_call(self.inner.call_factory.raise_version::<S>(version))
    }

    /// Triggers a snapshot on all nodes, which then compare their states. Returns the snapshot's
    /// end offset once this node has stored it.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if the snapshot fails or has not started after 10 s.
    /// [`Error::Invalid`] for a state machine without snapshots, such as a compacted one.
    pub fn snapshot_now(&self) -> Pending<u64> {
        self.submit_call(self.inner.call_factory.snapshot::<S>())
    }

    /// Returns the leader's view of the health of all voters and observers, including this node.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if no leader responds in 10 s.
    pub fn peers(&self) -> Pending<Vec<Peer>> {
        self.submit_call(self.inner.call_factory.describe_peers())
    }

    /// Transfers leadership to voter `id`. Completes when this node's status shows the new leader.
    ///
    /// # Errors
    /// [`Error::Invalid`] if `id` is not a voter, or has priority -1 in `quorum.leader.priorities`.
    /// [`Error::Unavailable`] if it is not the leader after 10 s, for example because it is down or
    /// lagging.
    pub fn transfer_leadership(&self, id: i32) -> Pending<()> {
        self.spawn_admin_call(
            CONCURRENT_CHANGES_MAX,
            Error::Stopped,
            async move |runner| {
                let mut cause = "it has not won the election".to_owned();
                let result = timeout(
                    ADMIN_CALL_TIMEOUT,
                    retry_leadership_transfer(runner, id, &mut cause),
                )
                .await;
                let failed = || {
                    format!(
                        "voter {id} did not become the leader within {ADMIN_CALL_TIMEOUT:?}: \
                    {cause}"
                    )
                };
                result.unwrap_or_else(|_| Err(Error::Unavailable(failed())))
            },
        )
    }

    /// Changes the voter set to `voters`, one safe step at a time. Each must already be a voter or
    /// a running observer. Completes when this node's status shows the new set.
    ///
    /// # Errors
    /// [`Error::NotCommitted`] if the leader rejects the change. [`Error::Unknown`] if another
    /// change supersedes it, or after 60 s. After a timeout the change continues, and you can call
    /// this again to keep waiting.
    pub fn change_voters(&self, voters: &[i32]) -> Pending<()> {
        let mut voters = voters.to_vec();
        voters.sort_unstable();
        if voters.is_empty() || !voters.is_sorted_by(|one, next| one < next) {
            let text = format!(
                "the voter list {voters:?} is invalid. List at least one voter, and each voter \
                 only once"
            );
            return Promise::already_completed(Err(Error::Invalid(text)));
        }
        self.spawn_admin_call(
            CONCURRENT_CHANGES_MAX,
            Error::Unknown,
            async move |runner| {
                let result = timeout(VOTER_CHANGE_TIMEOUT, reassign_voters(runner, &voters)).await;
                let late = || {
                    format!(
                        "the reassignment to the voters {voters:?} did not finish within \
                     {VOTER_CHANGE_TIMEOUT:?}. The leader continues it once the new voters have \
                     caught up"
                    )
                };
                result.unwrap_or_else(|_| Err(Error::Unknown(late())))
            },
        )
    }

    /// Returns this node's metrics in the Prometheus text format, for the application to serve.
    /// They match the admin listener's `/metrics` page, and require neither a listener nor a
    /// leader.
    ///
    /// # Errors
    /// [`Error::Stopped`] if the node has stopped.
    pub fn metrics(&self) -> Pending<String> {
        self.spawn_admin_call(2 * CONCURRENT_CHANGES_MAX, Error::Stopped, async |runner| {
            let pages = runner
                .channels
                .admin_endpoints
                .get()
                .and_then(Weak::upgrade);
            let stopped = || Error::Stopped(APPLICATION_STOP_REASON.to_owned());
            pages
                .map(|pages| pages.render_metrics())
                .ok_or_else(stopped)
        })
    }

    /// Runs `call` on its own thread. `if_stopped` builds the error to return if shutdown
    /// interrupts the call.
    fn spawn_admin_call<T: Send + 'static>(
        &self,
        threads_max: usize,
        if_stopped: fn(String) -> Error,
        call: impl AsyncFnOnce(&AdminCallRunner) -> Result<T, Error> + Send + 'static,
    ) -> Pending<T> {
        if let Err(error) = self.inner.lifecycle.check_running() {
            return Promise::already_completed(Err(error));
        }
        let error = if_stopped("the call was interrupted because the node stopped".to_owned());
        self.inner
            .admin_call_runner
            .spawn_call(threads_max, (self.stopped(), error), call)
    }
}

async fn connect(runner: &AdminCallRunner) -> Result<Client, Error> {
    let options = ClientOptions {
        // Let the client time out first, because its error explains the cause.
        deadline: ADMIN_CALL_TIMEOUT - Duration::from_secs(1),
        ..ClientOptions::default()
    };
    runner.connect(options).await
}

/// Retries a leadership transfer until `id` leads, recording the latest failure in `cause`.
async fn retry_leadership_transfer(
    runner: &AdminCallRunner,
    id: i32,
    cause: &mut String,
) -> Result<(), Error> {
    let mut client = connect(runner).await?;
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
                    "node {id} is not a voter. Leadership can only be transferred to a voter"
                )));
            }
            Err(error) if error.error_code() == Some(ErrorCode::POLICY_VIOLATION) => {
                return Err(Error::Invalid(error.to_string()));
            }
            Err(error) => {
                *cause = format!("it must be running and caught up with the leader ({error})")
            }
        }
        // Back off, because each attempt stalls appends.
        sleep(Duration::from_secs(1)).await;
    }
    wait_for_status(runner, |status| status.leader == Some(id)).await
}

async fn reassign_voters(runner: &AdminCallRunner, voters: &[i32]) -> Result<(), Error> {
    let mut client = connect(runner).await?;
    let began = Instant::now();
    let unknown = |error: ClientError| Error::Unknown(error.to_string());
    while let Err(error) = client.reassign_voters(Some(voters)).await {
        let ClientError::Server { error: code, .. } = error else {
            return Err(unknown(error));
        };
        if code != ErrorCode::INVALID_REPLICA_ASSIGNMENT
            || began.elapsed() > VOTER_CHANGE_RETRY_TIME
        {
            return Err(Error::NotCommitted(error.to_string()));
        }
        sleep(POLL_INTERVAL).await;
    }
    let mut watch = ReassignmentTracker::new(Some(voters));
    loop {
        let info = client.quorum_info().await.map_err(unknown)?;
        if watch.is_target_committed(&info).map_err(Error::Unknown)? {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    wait_for_status(runner, |status| status.voters == voters).await
}

async fn wait_for_status(
    runner: &AdminCallRunner,
    holds: impl Fn(&Status) -> bool,
) -> Result<(), Error> {
    let mut status = runner.channels.apply_progress.status();
    while !holds(&status) {
        let changed = runner
            .channels
            .apply_progress
            .wait_for_status_change(&status)
            .await;
        status = changed.map_err(|error| Error::Unknown(error.to_string()))?;
    }
    Ok(())
}
