//! Decides what a member does when its `member` directory is a copy (see `witness`).
//!
//! The copy of a cluster's only member is a backup. The member recovers it into a new history, so
//! that it cannot mix its log with that of members which joined after the copy was taken.
//!
//! In a larger cluster the copy could help to elect a leader that lacks committed writes. There,
//! the member sets the copy aside and rejoins with an empty directory. It does so only once it has
//! reached a leader of its cluster, because the copy may be all that is left. Meanwhile it
//! tells members with empty directories that the cluster exists, so that they found no second one.

use super::cluster::Cluster;
use super::directory::{self, BACKUP, FirstFlags};
use super::layout::{ENGINE_LOG, Layout};
use super::{conversion, joining, ports, witness};
use crate::api::messages::MemberInfo;
use crate::server::registration::has_peer_url;
use crate::url::Url;
use futures_util::future::join_all;
use quorate_engine::Config;
use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

/// How long the copy of a single member listens for a leader, which calls each second.
const LISTENING_TIME: Duration = Duration::from_secs(3);
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_millis(500);
/// What a waiting copy sends to a caller that closes its side without a byte. Running members take
/// such a call for a port check, so it needs no TLS and leaves no warning in their logs.
const COPY_NOTICE: &[u8] = b"quorate-etcd: a copy waits here\n";

/// Returns the members of the cluster that a copy must rejoin, or `None` if it may start.
pub async fn cluster_to_rejoin(
    dir: &Path,
    config: &Config,
    cluster: &Cluster,
) -> Result<Option<Vec<MemberInfo>>, String> {
    let others = witness::other_members(dir, &cluster.first);
    if others.is_empty() {
        return check_nobody_calls(dir, cluster).await.map(|()| None);
    }
    let listener = listen_for_peers(cluster).await?;
    tokio::select! {
        members = wait_for_leader(dir, config, cluster, &others) => members.map(Some),
        never = announce_copy(listener) => match never {},
    }
}

async fn wait_for_leader(
    dir: &Path,
    config: &Config,
    cluster: &Cluster,
    others: &[String],
) -> Result<Vec<MemberInfo>, String> {
    let mut addresses = cluster.addresses();
    addresses.extend(cluster.flagged_others.iter().map(Url::address));
    addresses.extend(
        others
            .iter()
            .filter_map(|url| Some(url.parse::<Url>().ok()?.address())),
    );
    let addresses = Vec::from_iter(addresses).join(",");
    loop {
        tracing::warn!(
            "the `member` directory in {} is a copy, which may lack votes and writes. This member \
             rejoins once it finds a leader of its cluster at {addresses}. If the members have \
             changed, update --initial-cluster. If only copies are left, stop all members, and \
             start the newest copy with --force-new-cluster",
            dir.display()
        );
        let listing = joining::listing_at(config, addresses.clone(), cluster.id).await;
        if listing.cluster_id != 0
            && cluster
                .first
                .cluster_id
                .is_none_or(|own| own == listing.cluster_id)
        {
            let url = cluster.advertised.to_string();
            if listing.is_removed && !listing.members.iter().any(|one| has_peer_url(one, &url)) {
                return Err(format!(
                    "the member {0} was removed. Run `etcdctl member add {0} --peer-urls={url}` \
                     first",
                    cluster.name
                ));
            }
            if listing.members.iter().any(|one| one.name == cluster.name)
                && !listing.members.iter().any(|one| has_peer_url(one, &url))
            {
                return Err(format!(
                    "the running cluster lists {} at another peer URL, so this copy stays \
                     untouched. To move the member here, run `etcdctl member update` with \
                     --peer-urls={url}. To test the backup as a separate cluster, start with \
                     --force-new-cluster --assume-stopped",
                    cluster.name
                ));
            }
            return Ok(listing.members);
        }
        sleep(Duration::from_secs(1)).await;
    }
}

async fn listen_for_peers(cluster: &Cluster) -> Result<TcpListener, String> {
    let address = ports::peer_address(&cluster.listener);
    TcpListener::bind(&address)
        .await
        .map_err(|error| format!("cannot listen on {address}: {error}"))
}

async fn announce_copy(listener: TcpListener) -> Infallible {
    loop {
        let Ok((mut stream, _)) = listener.accept().await else {
            sleep(FIRST_BYTE_TIMEOUT).await;
            continue;
        };
        tokio::spawn(timeout(FIRST_BYTE_TIMEOUT, async move {
            if matches!(stream.read(&mut [0]).await, Ok(0)) {
                let _ = stream.write_all(COPY_NOTICE).await;
            }
        }));
    }
}

async fn has_waiting_copy(address: &str) -> bool {
    let mut response = [0; COPY_NOTICE.len()];
    let ask = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.shutdown().await?;
        stream.read_exact(&mut response).await
    };
    let _ = timeout(FIRST_BYTE_TIMEOUT, ask).await;
    response == COPY_NOTICE
}

/// Turns a member that would found an empty cluster into one that joins, if a peer waits with a
/// copy. The decision is stored, because that peer must stop before it can be forced to start.
pub async fn join_if_peer_has_copy(dir: &Path, cluster: &Cluster) -> Result<bool, String> {
    if !cluster.is_first_start || cluster.first.joins || dir.join(BACKUP).exists() {
        return Ok(false);
    }
    let ask = async |address: String| has_waiting_copy(&address).await.then_some(address);
    let responses = join_all(cluster.addresses().into_iter().map(ask)).await;
    let Some(address) = responses.into_iter().flatten().next() else {
        return Ok(false);
    };
    tracing::warn!(
        "the member at {address} has a copy of a cluster's data, so this member joins that cluster \
         instead of bootstrapping a new one. To create a new cluster, empty the data directories \
         of both members"
    );
    let flags = FirstFlags {
        joins: true,
        ..cluster.first.clone()
    };
    directory::create(dir)?;
    directory::write_initial_members(dir, &flags)?;
    Ok(true)
}

/// Fails if a node calls the peer port, which means that the cluster has grown since the copy.
async fn check_nobody_calls(dir: &Path, cluster: &Cluster) -> Result<(), String> {
    if cluster.takes_free_port() {
        return Ok(());
    }
    let listener = listen_for_peers(cluster).await?;
    let call = async {
        while let Ok((mut stream, caller)) = listener.accept().await {
            // Health probes send nothing, or an HTTP method.
            let first_byte = timeout(FIRST_BYTE_TIMEOUT, stream.read_u8()).await;
            if matches!(first_byte, Ok(Ok(byte)) if !byte.is_ascii_uppercase()) {
                return Some(caller.ip());
            }
        }
        None
    };
    match timeout(LISTENING_TIME, call).await {
        Ok(Some(caller)) => Err(format!(
            "the `member` directory in {} is a copy of a cluster's only member, but a peer at \
             {caller} is connecting to this member. To rejoin that peer, move `member` away, and \
             start with --initial-cluster-state=existing. To restore the copy, stop all members \
             and start with --force-new-cluster",
            dir.display()
        )),
        _ => Ok(()),
    }
}

/// Prepares a copy for the engine, which then opens it as after a crash.
pub fn accept(dir: &Path) -> Result<(), String> {
    let _locks = conversion::lock(dir)?;
    tracing::warn!("the `member` directory is a copy. Writes since that copy was taken are lost");
    let log = Layout::Nested.files(dir).join(ENGINE_LOG);
    quorate_engine::trim_live_copy(&log)
        .map_err(|error| format!("cannot prepare {}: {error}", log.display()))
}
