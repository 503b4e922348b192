//! Decides what a member does when its `member` directory is a copy (see `witness`).
//!
//! The copy of a cluster's only member is a backup. The member recovers it into a new history, so
//! that it cannot mix its log with that of members which joined after the copy was taken.
//!
//! In a larger cluster the copy could help to elect a leader that lacks committed writes. There,
//! the member sets the copy aside and rejoins with an empty directory. It does so only once it has
//! reached a leader of its cluster, because the copy may be all that is left. Meanwhile it
//! tells members with empty directories that the cluster exists, so that they found no second one.
//!
//! If all members are copies, there will be no leader. They then choose the most complete log
//! (`survey`), and its member recovers it for all of them (`kept_members`). A copy of a whole data
//! directory has its witness, and so starts like an original. If it then finds too many waiting
//! copies for a leader to be elected, it gives up its witness and takes part in their choice.

use super::cluster::ClusterConfig;
use super::directory::{self, FirstFlags, KeptMember};
use super::layout::{self, ENGINE_LOG_DIR};
use super::survey::{self, LogEnd, RecoveryChoice, RecoverySurvey};
use super::{conversion, joining, ports, witness};
use crate::api::messages::MemberInfo;
use crate::server::registration::has_peer_url;
use crate::url::Url;
use futures_util::future::join_all;
use parking_lot::Mutex;
use quorate_engine::Config;
use quorate_engine::internal::PeerExchange;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};

/// How long a copy listens for running members, which call each second, before it recovers.
const RUNNING_PEER_DETECTION_TIME: Duration = Duration::from_secs(3);
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_millis(500);
const PEER_EXCHANGE_TIMEOUT: Duration = Duration::from_secs(3);
const PEER_SURVEY_INTERVAL: Duration = Duration::from_millis(300);
/// How long a caller must be silent to get the banner.
const BANNER_DELAY: Duration = Duration::from_millis(150);
/// What a waiting copy sends to a caller that sends no byte. Running members take such a call for a
/// port check, so it needs no TLS and leaves no warning in their logs.
const COPIED_MEMBER_BANNER: &[u8] = b"quorate-etcd: a copy waits here\n";

/// The way in which a copy gets back into service.
pub enum RecoveryAction {
    /// The copy is set aside, and the member joins these members.
    Rejoin(Vec<MemberInfo>),
    RecoverAlone,
    /// The copy has the most complete log of these members, which are all copies.
    RecoverForAll(Vec<KeptMember>),
}

/// Waits until it is known what to do with a copy.
pub async fn choose_recovery_action(
    dir: &Path,
    config: &Config,
    cluster: &ClusterConfig,
) -> Result<RecoveryAction, String> {
    let others = witness::other_peer_urls(dir, &cluster.stored_flags);
    if others.is_empty() {
        check_no_peer_connects(dir, cluster).await?;
        return Ok(RecoveryAction::RecoverAlone);
    }
    let known = member_addresses(cluster, &others);
    // The members of the first start may have left long ago, so only a leader is sought there.
    let leaders = Mutex::new(&known | &cluster.other_peer_addresses());
    let survey = Arc::new(RecoverySurvey::new(cluster, known));
    let exchange = Arc::new(PeerExchange::new(config)?);
    let listener = listen_for_peers(cluster).await?;
    tokio::select! {
        members = wait_for_leader(dir, config, cluster, &leaders) => {
            members.map(RecoveryAction::Rejoin)
        }
        members = wait_until_chosen_to_recover(dir, cluster, &survey, &exchange, &leaders) => {
            Ok(RecoveryAction::RecoverForAll(members))
        }
        never = serve_recovery_queries(listener, &survey, &exchange) => match never {},
    }
}

/// Returns the members once all of them are copies and have chosen this one. If another copy is
/// chosen, its address is added to `leaders`.
async fn wait_until_chosen_to_recover(
    dir: &Path,
    cluster: &ClusterConfig,
    survey: &RecoverySurvey,
    exchange: &PeerExchange,
    leaders: &Mutex<BTreeSet<String>>,
) -> Vec<KeptMember> {
    let begun = Instant::now();
    let mut log = None;
    let mut reported = String::new();
    loop {
        sleep(PEER_SURVEY_INTERVAL).await;
        let ask = async |address: &str, request: &[u8]| {
            query_copied_member(exchange, address, request).await
        };
        let choice = survey.collect_reports(ask).await.and_then(|reports| {
            // Reading may trim the log, so a copy that can rejoin a leader is never read.
            survey.set_log_end(
                log.get_or_insert_with(|| read_log_end(dir, cluster))
                    .clone()?,
            );
            survey::choose_most_complete_log(&reports)
        });
        if begun.elapsed() < RUNNING_PEER_DETECTION_TIME {
            continue;
        }
        survey.set_chosen_node(choice.as_ref().ok().map(|choice| choice.node_id));
        let state = match choice {
            Ok(choice) if choice.node_id == cluster.node_id && choice.is_unanimous => {
                return choice.members;
            }
            Ok(RecoveryChoice { url, .. }) => {
                leaders.lock().extend(survey::url_to_address(&url));
                format!("all members are copies. They recover the most complete one, at {url}")
            }
            Err(cause) => format!("this copy keeps waiting, because {cause}"),
        };
        if state != reported {
            tracing::warn!("{state}");
            reported = state;
        }
    }
}

fn read_log_end(dir: &Path, cluster: &ClusterConfig) -> Result<LogEnd, String> {
    let _locks = conversion::lock_data_dir(dir)?;
    let log = layout::engine_dir(dir).join(ENGINE_LOG_DIR);
    let (end, mut voters) = quorate_engine::internal::inspect_copied_log(&log)
        .map_err(|error| format!("its log cannot be recovered: {error}"))?;
    // After an interrupted recovery, the log names only this member.
    let kept = cluster.stored_flags.kept_members.iter();
    voters.extend(kept.filter(|one| one.is_voter).map(|one| one.id));
    Ok(LogEnd {
        epoch: end.epoch.0,
        offset: end.offset.0,
        voters,
    })
}

async fn query_copied_member(
    exchange: &PeerExchange,
    address: &str,
    request: &[u8],
) -> Result<Vec<u8>, String> {
    // A running member would log a warning about the request.
    if !is_peer_awaiting_recovery(address).await {
        return Err("it is down, or has other data".to_owned());
    }
    match timeout(
        PEER_EXCHANGE_TIMEOUT,
        exchange.send_request(address, request),
    )
    .await
    {
        Ok(Ok(response)) => Ok(response),
        Ok(Err(error)) => Err(format!(
            "{error}. Check its release and the peer certificates"
        )),
        Err(_) => Err("the request has timed out".to_owned()),
    }
}

async fn wait_for_leader(
    dir: &Path,
    config: &Config,
    cluster: &ClusterConfig,
    addresses: &Mutex<BTreeSet<String>>,
) -> Result<Vec<MemberInfo>, String> {
    loop {
        let addresses = Vec::from_iter(addresses.lock().clone()).join(",");
        tracing::warn!(
            "the `member` directory in {} is a copy, which may lack votes and writes. This member \
             rejoins once it finds a leader of its cluster at {addresses}, or once all members \
             run as copies at their old peer URLs. If the members have changed, update \
             --initial-cluster. If only some copies are left, or all have new URLs, stop all \
             members, and start the newest with --force-new-cluster",
            dir.display()
        );
        let listing = joining::fetch_member_list(config, addresses, cluster.node_id).await;
        if listing.cluster_id != 0
            && cluster
                .stored_flags
                .cluster_id
                .is_none_or(|own| own == listing.cluster_id)
        {
            let url = cluster.advertised_peer_url.to_string();
            if listing.is_removed && !listing.members.iter().any(|one| has_peer_url(one, &url)) {
                return Err(format!(
                    "the member {0} was removed. Run `etcdctl member add {0} --peer-urls={url}` \
                     first",
                    cluster.member_name
                ));
            }
            if listing
                .members
                .iter()
                .any(|one| one.name == cluster.member_name)
                && !listing.members.iter().any(|one| has_peer_url(one, &url))
            {
                return Err(format!(
                    "the running cluster lists {} at another peer URL, so this copy stays \
                     untouched. To move the member here, run `etcdctl member update` with \
                     --peer-urls={url}. To test the backup as a separate cluster, start with \
                     --force-new-cluster --assume-stopped",
                    cluster.member_name
                ));
            }
            return Ok(listing.members);
        }
        sleep(Duration::from_secs(1)).await;
    }
}

async fn listen_for_peers(cluster: &ClusterConfig) -> Result<TcpListener, String> {
    let address = ports::peer_listen_address(&cluster.listen_peer_url);
    TcpListener::bind(&address)
        .await
        .map_err(|error| format!("cannot listen on {address}: {error}"))
}

async fn serve_recovery_queries(
    listener: TcpListener,
    survey: &Arc<RecoverySurvey>,
    exchange: &Arc<PeerExchange>,
) -> Infallible {
    loop {
        let Ok((mut stream, caller)) = listener.accept().await else {
            sleep(FIRST_BYTE_TIMEOUT).await;
            continue;
        };
        let survey = Arc::clone(survey);
        let exchange = Arc::clone(exchange);
        tokio::spawn(timeout(PEER_EXCHANGE_TIMEOUT, async move {
            let first_byte = timeout(BANNER_DELAY, stream.peek(&mut [0])).await;
            if matches!(first_byte, Ok(Ok(0)) | Err(_)) {
                return stream.write_all(COPIED_MEMBER_BANNER).await;
            }
            let respond = |request: &[u8]| survey.respond_to_peer(caller.ip(), request);
            exchange.serve_one_request(stream, respond).await
        }));
    }
}

async fn is_peer_awaiting_recovery(address: &str) -> bool {
    let mut response = [0; COPIED_MEMBER_BANNER.len()];
    let ask = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.read_exact(&mut response).await
    };
    let _ = timeout(3 * BANNER_DELAY + FIRST_BYTE_TIMEOUT, ask).await;
    response == COPIED_MEMBER_BANNER
}

/// Returns whether so many of `voters` wait as copies that the others cannot elect a leader.
pub async fn are_copies_blocking_elections(
    dir: &Path,
    config: &Config,
    cluster: &ClusterConfig,
    voters: &[i32],
) -> bool {
    let flags = &cluster.stored_flags;
    let Ok(exchange) = PeerExchange::new(config) else {
        return false;
    };
    if flags.data_mark.is_none() || flags.cluster_id.is_none() {
        return false;
    }
    let others = witness::other_peer_urls(dir, flags);
    let survey = RecoverySurvey::new(cluster, member_addresses(cluster, &others));
    let ask = async |address: &str, request: &[u8]| {
        query_copied_member(&exchange, address, request).await
    };
    let copies = survey.find_copied_members(ask).await;
    let remaining = voters.iter().filter(|id| !copies.contains(id)).count();
    !voters.is_empty() && remaining <= voters.len() / 2
}

/// Returns the peer addresses in the flags, and those of the `other_urls`.
fn member_addresses(cluster: &ClusterConfig, other_urls: &[String]) -> BTreeSet<String> {
    let configured = cluster.configured_peer_urls.iter().map(Url::address);
    let others = other_urls
        .iter()
        .filter_map(|url| survey::url_to_address(url));
    configured.chain(others).collect()
}

/// Turns a member that would found an empty cluster into one that joins, if a peer waits with a
/// copy. The decision is stored, because that peer must stop before it can be forced to start.
pub async fn join_if_peer_awaits_recovery(
    dir: &Path,
    cluster: &ClusterConfig,
) -> Result<bool, String> {
    let ask = async |address: String| is_peer_awaiting_recovery(&address).await.then_some(address);
    let responses = join_all(cluster.other_peer_addresses().into_iter().map(ask)).await;
    let Some(address) = responses.into_iter().flatten().next() else {
        return Ok(false);
    };
    tracing::warn!(
        "the member at {address} has a copy of a cluster's data, so this member joins that cluster \
         instead of bootstrapping a new one. To create a new cluster, move the data directories \
         of both members aside"
    );
    let flags = FirstFlags {
        joins: true,
        ..cluster.stored_flags.clone()
    };
    directory::create_private_dir(dir)?;
    directory::write_initial_members(dir, &flags)?;
    Ok(true)
}

/// Fails if a node calls the peer port, which means that the cluster has grown since the copy.
async fn check_no_peer_connects(dir: &Path, cluster: &ClusterConfig) -> Result<(), String> {
    if cluster.has_ephemeral_peer_port() {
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
    match timeout(RUNNING_PEER_DETECTION_TIME, call).await {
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
pub fn accept_copied_directory(dir: &Path) -> Result<(), String> {
    let _locks = conversion::lock_data_dir(dir)?;
    tracing::warn!("the `member` directory is a copy. Writes since that copy was taken are lost");
    let log = layout::engine_dir(dir).join(ENGINE_LOG_DIR);
    quorate_engine::internal::trim_live_copy(&log)
        .map_err(|error| format!("cannot prepare {}: {error}", log.display()))
}
