//! Polls every voter with DescribeQuorum to track leadership and replication progress.

use super::clients::NodeIdAndPort;
use super::verifier::Verifier;
use quorate_net::blocking_client::BlockingClient;
use quorate_raft::{NodeId, Offset};
use quorate_testbed::TOPIC;
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

/// The interval between polls of a voter.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The request timeout of a poll.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(300);
/// The age after which a response is considered stale.
const RESPONSE_AGE_MAX: Duration = Duration::from_millis(500);

/// The latest response from each voter that claims to lead, with its arrival time.
type LeadershipClaims = Mutex<BTreeMap<NodeId, (Instant, DescribeQuorumPartitionResponse)>>;

/// A handle to the polling threads, which stop when it is dropped.
pub(super) struct LeaderMonitor {
    leadership_claims: Arc<LeadershipClaims>,
    should_stop: Arc<AtomicBool>,
}

impl LeaderMonitor {
    pub(super) fn start(servers: &[NodeIdAndPort], verifier: &Arc<Verifier>) -> Self {
        let watch = Self {
            leadership_claims: Arc::default(),
            should_stop: Arc::default(),
        };
        for &(id, port) in servers {
            let claims = Arc::clone(&watch.leadership_claims);
            let stop = Arc::clone(&watch.should_stop);
            let verifier = Arc::clone(verifier);
            spawn(move || {
                while !stop.load(Ordering::Acquire) {
                    // Errors are expected, because the voter may be dead or suspended.
                    let _ = poll_describe_quorum(id, port, &verifier, &claims, &stop);
                    sleep(POLL_INTERVAL);
                }
            });
        }
        watch
    }

    /// Returns the response from the leader with the highest epoch, ignoring stale responses.
    pub(super) fn leader(&self) -> Option<DescribeQuorumPartitionResponse> {
        let claims = self
            .leadership_claims
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let fresh = claims
            .values()
            .filter(|(at, _)| at.elapsed() < RESPONSE_AGE_MAX);
        let newest = fresh.max_by_key(|(_, claim)| claim.leader_epoch);
        newest.map(|(_, claim)| claim.clone())
    }

    /// Returns the high watermark if every voter's log ends exactly there.
    pub(super) fn common_log_end(&self) -> Option<Offset> {
        let leader = self.leader()?;
        let end = leader.high_watermark;
        let mut voters = leader.current_voters.iter();
        voters
            .all(|voter| voter.log_end_offset == end)
            .then_some(end)
    }
}

impl Drop for LeaderMonitor {
    fn drop(&mut self) {
        self.should_stop.store(true, Ordering::Release);
    }
}

fn poll_describe_quorum(
    id: NodeId,
    port: u16,
    verifier: &Verifier,
    claims: &LeadershipClaims,
    stop: &AtomicBool,
) -> io::Result<()> {
    let mut client = BlockingClient::connect(
        "127.0.0.1",
        port,
        "watch",
        REQUEST_TIMEOUT,
        &Default::default(),
    )?;
    while !stop.load(Ordering::Acquire) {
        let asked = verifier.now();
        let claim = client
            .describe_quorum(TOPIC)?
            .filter(|claim| claim.leader_id == id);
        let mut claims = claims.lock().unwrap_or_else(PoisonError::into_inner);
        match claim {
            Some(claim) => {
                verifier.on_leadership_claimed(id, claim.leader_epoch, asked);
                claims.insert(id, (Instant::now(), claim));
            }
            None => {
                claims.remove(&id);
            }
        }
        drop(claims);
        sleep(POLL_INTERVAL);
    }
    Ok(())
}
