//! Asks every voter again and again whether it leads, and how far everybody is.

use super::clients::Server;
use super::judge::Judge;
use quorate_client::blocking_client::BlockingClient;
use quorate_raft::{NodeId, Offset};
use quorate_testbed::TOPIC;
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

/// Between two questions to a voter.
const PAUSE: Duration = Duration::from_millis(50);
/// How long it may take to respond.
const PATIENCE: Duration = Duration::from_millis(300);
/// A response is of no use after this.
const FRESH: Duration = Duration::from_millis(500);

/// What leaders say, by their ids.
type Claims = Mutex<BTreeMap<NodeId, (Instant, DescribeQuorumPartitionResponse)>>;

/// Its threads end with it.
pub(super) struct Watch {
    claims: Arc<Claims>,
    stop: Arc<AtomicBool>,
}

impl Watch {
    pub(super) fn start(servers: &[Server], judge: &Arc<Judge>) -> Self {
        let watch = Self {
            claims: Arc::default(),
            stop: Arc::default(),
        };
        for &(id, port) in servers {
            let (claims, stop) = (Arc::clone(&watch.claims), Arc::clone(&watch.stop));
            let judge = Arc::clone(judge);
            spawn(move || {
                while !stop.load(Ordering::Acquire) {
                    // It may be dead, or stand still.
                    let _ = ask_on(id, port, &judge, &claims, &stop);
                    sleep(PAUSE);
                }
            });
        }
        watch
    }

    /// The response of the leader of the newest epoch, if one has responded lately.
    pub(super) fn leader(&self) -> Option<DescribeQuorumPartitionResponse> {
        let claims = self.claims.lock().unwrap_or_else(PoisonError::into_inner);
        let fresh = claims.values().filter(|(at, _)| at.elapsed() < FRESH);
        let newest = fresh.max_by_key(|(_, claim)| claim.leader_epoch);
        newest.map(|(_, claim)| claim.clone())
    }

    /// The end of the log, if all voters have all of it and it is committed.
    pub(super) fn end_of_all(&self) -> Option<Offset> {
        let leader = self.leader()?;
        let end = leader.high_watermark;
        let mut voters = leader.current_voters.iter();
        voters
            .all(|voter| voter.log_end_offset == end)
            .then_some(end)
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
    }
}

fn ask_on(
    id: NodeId,
    port: u16,
    judge: &Judge,
    claims: &Claims,
    stop: &AtomicBool,
) -> io::Result<()> {
    let mut client =
        BlockingClient::connect("127.0.0.1", port, "watch", PATIENCE, &Default::default())?;
    while !stop.load(Ordering::Acquire) {
        let asked = judge.now();
        let claim = client
            .describe_quorum(TOPIC)?
            .filter(|claim| claim.leader_id == id);
        let mut claims = claims.lock().unwrap_or_else(PoisonError::into_inner);
        match claim {
            Some(claim) => {
                judge.on_leads(id, claim.leader_epoch, asked);
                claims.insert(id, (Instant::now(), claim));
            }
            None => {
                claims.remove(&id);
            }
        }
        drop(claims);
        sleep(PAUSE);
    }
    Ok(())
}
