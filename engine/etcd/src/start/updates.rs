//! Persists the peer URLs set by membership RPCs, because startup needs them before the log is
//! replayed.

use super::cluster::ClusterConfig;
use super::directory::{self, FirstFlags};
use super::{layout, witness};
use crate::server::member::Member;
use crate::server::members::local_member_list;
use crate::url::{Url, is_same_address};
use std::path::Path;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Persists peer URL changes as they occur.
///
/// Returns when the node should restart to advertise a new URL. This requires that the member
/// already listens at that URL and that `check_start` succeeds.
pub async fn persist_peer_url_changes(
    member: &Member,
    dir: &Path,
    cluster: &ClusterConfig,
    check_start: impl Fn() -> Result<(), String>,
) {
    let mut noted = cluster.stored_flags.clone();
    let mut own = None;
    loop {
        match persist_peer_urls_if_changed(member, dir, cluster, &mut noted) {
            Ok(Some(new)) if own.as_ref() != Some(&new) => {
                if !is_same_address(&new, &cluster.advertised_peer_url)
                    && is_listening_at_url(cluster, &new).await
                {
                    match check_start() {
                        Ok(()) => {
                            return tracing::warn!(
                                "this member is restarting its Raft node to advertise the new peer \
                                 URL {new}"
                            );
                        }
                        Err(cause) => {
                            tracing::error!("this member cannot restart its Raft node: {cause}")
                        }
                    }
                }
                tracing::warn!("this member will advertise the peer URL {new} from its next start");
                own = Some(new);
            }
            Ok(_) => {}
            Err(error) => {
                tracing::error!(
                    "{error}. Update the flags with the peer URLs that `etcdctl member list` shows"
                );
                sleep(RETRY_INTERVAL).await;
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Persists the current peer URLs if they differ from those in `noted`. Returns this member's new
/// URL if the node still advertises a different one.
pub fn persist_peer_urls_if_changed(
    member: &Member,
    dir: &Path,
    cluster: &ClusterConfig,
    noted: &mut FirstFlags,
) -> Result<Option<Url>, String> {
    let seats = {
        let state = member.state_machine.lock();
        if state.is_loading_snapshot() {
            return Ok(None);
        }
        state.store.roster.seats.clone()
    };
    let (own, others): (Vec<_>, _) = seats.iter().partition(|seat| seat.id == member.info.id);
    let peers = Vec::from_iter(others.iter().flat_map(|seat| seat.peer_urls.clone()));
    let urls = own.iter().flat_map(|seat| &seat.peer_urls);
    let urls: Vec<Url> = urls.filter_map(|url| url.parse().ok()).collect();
    let is_advertised = urls.contains(&cluster.advertised_peer_url);
    let new = urls.first().filter(|_| !is_advertised);
    let moved = match new {
        Some(new) => Some([&cluster.peer_url_from_flags, new].map(Url::to_string)),
        // A second update may have reverted the first.
        None => cluster.stored_flags.moved.clone(),
    };
    let others = local_member_list(member)
        .into_iter()
        .filter(|one| one.id != member.info.id);
    let others = Vec::from_iter(others.flat_map(|one| one.peer_urls));
    if (&moved, &peers, &others) != (&noted.moved, &noted.peers, &noted.others) {
        directory::update_stored_flags(&layout::engine_dir(dir), |first| {
            (first.moved, first.peers, first.others) =
                (moved.clone(), peers.clone(), others.clone());
        })?;
        witness::increment_start_count(dir, false)?;
        (noted.moved, noted.peers, noted.others) = (moved, peers, others);
    }
    Ok(new.cloned())
}

async fn is_listening_at_url(cluster: &ClusterConfig, url: &Url) -> bool {
    let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(url.address()));
    (url.is_tls, url.port) == (cluster.listen_peer_url.is_tls, cluster.listen_peer_url.port)
        && matches!(connected.await, Ok(Ok(_)))
}
