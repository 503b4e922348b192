//! The health check that a voter accepts connections at its peer URL.
//!
//! A follower opens the connection over which it replicates, so it keeps up even behind a firewall
//! or with a wrong `--listen-peer-urls`. But no candidate can ask it for its vote, and a rollout
//! that trusted it would stop the cluster together with the leader. A member cannot test its own
//! URL from outside, so it asks the leader to connect.

use super::member::{Member, TIMEOUT};
use crate::api::error::{Error, Result};
use crate::state::machine::{Question, Reachability};
use crate::state::reachability::{Process, verdict};
use crate::url::Url;
use futures_util::future::select_ok;
use prost::Message;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// The timeout of a probe. It allows for one SYN retransmission, which the kernel sends after 1 s.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const QUESTION_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long a proxy gets to close a connection for which it has no backend.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(10);

/// Fails if this member is a voter to which its leader cannot connect. It passes if no leader
/// responds, because the check of a linearizable read reports that.
pub async fn check(member: &Member) -> Result<()> {
    let status = member.node.status();
    if !status.is_voter || status.leads || status.leader.is_none() {
        return Ok(());
    }
    let began = Instant::now();
    while began.elapsed() < TIMEOUT {
        match ask_leader(member).await {
            Some(verdict::PENDING) => sleep(POLL_INTERVAL.max(began.elapsed() / 4)).await,
            Some(verdict::UNREACHED) => return Err(Error::PEER_URL_UNREACHABLE),
            _ => return Ok(()),
        }
    }
    Err(Error::TIMEOUT)
}

async fn ask_leader(member: &Member) -> Option<u32> {
    let question = Question {
        member: member.info.id,
        probed_start: member.start_id,
        ..Question::default()
    };
    let response = member.node.ask_leader(question.encode_to_vec());
    let response = timeout(QUESTION_TIMEOUT, response).await.ok()?.ok()?;
    Some(Reachability::decode(&response[..]).ok()?.verdict)
}

/// Runs the probes that other members request while this member leads. Never returns.
pub async fn run_probes(member: Arc<Member>) {
    let requested = Arc::clone(&member.machine.lock().peer_probes.requested);
    let mut running = JoinSet::new();
    loop {
        requested.notified().await;
        while running.try_join_next().is_some() {}
        let processes = member.machine.lock().peer_probes.start_requested();
        for process in processes {
            running.spawn(probe(Arc::clone(&member), process));
        }
    }
}

async fn probe(member: Arc<Member>, process: Process) {
    let is_reached = match announced_url(&member, process.0) {
        Some(url) => timeout(PROBE_TIMEOUT, is_open(&url)).await == Ok(true),
        // A member fails its other checks until it has announced itself.
        None => true,
    };
    let mut state = member.machine.lock();
    state.peer_probes.finish(process, is_reached);
}

/// Returns the URL that a member advertises. After MemberUpdate, the list already has its next one.
fn announced_url(member: &Member, id: u64) -> Option<Url> {
    let membership = member.membership();
    membership.announcement(id)?.peer_urls.first()?.parse().ok()
}

async fn is_open(url: &Url) -> bool {
    let addresses = lookup_host(url.address()).await.into_iter().flatten();
    let attempts = Vec::from_iter(addresses.map(|address| Box::pin(connect(address))));
    !attempts.is_empty() && select_ok(attempts).await.is_ok()
}

/// Succeeds if a connection to `address` opens, and stays open for a moment.
async fn connect(address: SocketAddr) -> io::Result<()> {
    let began = Instant::now();
    let mut stream = TcpStream::connect(address).await?;
    let round_trip = began.elapsed().min(10 * CLOSE_TIMEOUT);
    match timeout(CLOSE_TIMEOUT + round_trip, stream.read_u8()).await {
        Ok(Err(closed)) => Err(closed),
        _ => Ok(()),
    }
}
