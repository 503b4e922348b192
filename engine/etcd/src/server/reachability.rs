//! The health check that a voter accepts connections at its peer URL.
//!
//! A follower opens the connection over which it replicates, so it keeps up even behind a firewall
//! or with a wrong `--listen-peer-urls`. But no candidate can ask it for its vote, and a rollout
//! that trusted it would stop the cluster together with the leader. A member cannot test its own
//! URL from outside, so it asks the leader to connect.

use super::member::{Member, QUORUM_TIMEOUT};
use super::peer_probe;
use crate::api::error::{Error, Result};
use crate::state::machine::{Question, Reachability};
use crate::state::reachability::{MemberIncarnation, verdict};
use crate::url::Url;
use prost::Message;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const LEADER_QUERY_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Fails if this member is a voter to which its leader cannot connect. It passes if no leader
/// responds, because the check of a linearizable read reports that.
pub async fn check_reachable_from_leader(member: &Member) -> Result<()> {
    let status = member.node.status();
    if !status.is_voter || status.leads || status.leader.is_none() {
        return Ok(());
    }
    let began = Instant::now();
    while began.elapsed() < QUORUM_TIMEOUT {
        match query_leader_probe_result(member).await {
            Some(verdict::PENDING) => sleep(POLL_INTERVAL.max(began.elapsed() / 4)).await,
            Some(verdict::UNREACHABLE) => return Err(Error::PEER_URL_UNREACHABLE),
            _ => return Ok(()),
        }
    }
    Err(Error::TIMEOUT)
}

async fn query_leader_probe_result(member: &Member) -> Option<u32> {
    let question = Question {
        member: member.info.id,
        probed_start: member.incarnation_id,
        ..Question::default()
    };
    let response = member.node.ask_leader(question.encode_to_vec());
    let response = timeout(LEADER_QUERY_TIMEOUT, response).await.ok()?.ok()?;
    Some(Reachability::decode(&response[..]).ok()?.verdict)
}

/// Runs the probes that other members request while this member leads. Never returns.
pub async fn run_probes(member: Arc<Member>) {
    let requested = Arc::clone(&member.state_machine.lock().peer_probes.request_signal);
    let mut running = JoinSet::new();
    loop {
        requested.notified().await;
        while running.try_join_next().is_some() {}
        let processes = member
            .state_machine
            .lock()
            .peer_probes
            .start_requested_probes();
        for process in processes {
            running.spawn(probe(Arc::clone(&member), process));
        }
    }
}

async fn probe(member: Arc<Member>, process: MemberIncarnation) {
    let is_reached = match announced_url(&member, process.0) {
        Some(url) => peer_probe::accepts_connections(&url).await,
        // A member fails its other checks until it has announced itself.
        None => true,
    };
    let mut state = member.state_machine.lock();
    state.peer_probes.record_result(process, is_reached);
}

/// Returns the URL that a member advertises. After MemberUpdate, the list already has its next one.
fn announced_url(member: &Member, id: u64) -> Option<Url> {
    let membership = member.membership();
    membership
        .announced_member_info(id)?
        .peer_urls
        .first()?
        .parse()
        .ok()
}
