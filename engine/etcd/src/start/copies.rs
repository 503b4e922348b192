//! Decides what a member does when its `member` directory is a copy (see `witness`).
//!
//! The copy of a cluster's only member is a backup. The member recovers it into a new history, so
//! that it cannot mix its log with that of members which joined after the copy was taken.
//!
//! In a larger cluster the copy could help to elect a leader that lacks committed writes. There,
//! the member sets the copy aside and rejoins with an empty directory. It does so only once it has
//! reached a leader of its cluster, because the copy may be all that is left.

use super::cluster::Cluster;
use super::layout::{ENGINE_LOG, Layout};
use super::{conversion, joining, ports, witness};
use crate::api::messages::MemberInfo;
use crate::server::registration::has_peer_url;
use crate::url::Url;
use quorate_engine::Config;
use std::path::Path;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

/// How long the copy of a single member listens for a leader, which calls each second.
const LISTENING_TIME: Duration = Duration::from_secs(3);
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_millis(500);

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
            "the folder `member` in {} is a copy, which may lack votes and writes. This member \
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
            return Ok(Some(listing.members));
        }
        sleep(Duration::from_secs(1)).await;
    }
}

/// Fails if a node calls the peer port, which means that the cluster has grown since the copy.
async fn check_nobody_calls(dir: &Path, cluster: &Cluster) -> Result<(), String> {
    if cluster.takes_free_port() {
        return Ok(());
    }
    let address = ports::peer_address(&cluster.listener);
    let listener = TcpListener::bind(&address)
        .await
        .map_err(|error| format!("cannot listen on {address}: {error}"))?;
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
            "the folder `member` in {} is a copy of a cluster's only member, but a peer at \
             {caller} calls this member. To rejoin that peer, move the folder away, and start with \
             --initial-cluster-state=existing. To restore the copy, stop all members and start \
             with --force-new-cluster",
            dir.display()
        )),
        _ => Ok(()),
    }
}

/// Prepares a copy for the engine, which then opens it as after a crash.
pub fn accept(dir: &Path) -> Result<(), String> {
    let _locks = conversion::lock(dir)?;
    tracing::warn!("the folder `member` is a copy. Writes since that copy was taken are lost");
    let log = Layout::Nested.files(dir).join(ENGINE_LOG);
    quorate_engine::trim_live_copy(&log)
        .map_err(|error| format!("cannot prepare {}: {error}", log.display()))
}
