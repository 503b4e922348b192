//! Decides whether a quorum may continue an archive, although it has another log or other
//! addresses. A copy for staging must not, because its records would displace the real ones.

use crate::cli::args::UpdateArgs;
use crate::cli::connect::{client_options, client_security};
use crate::cli::error::{CliError, invalid_request};
use quorate_archive::Manifest;
use quorate_client::{Client, ClientError};
use quorate_config::parse_remote;
use quorate_raft::Endpoint;
use quorate_security::ClientSecurity;
use quorate_wire::ListenerKind;
use std::time::Duration;

/// How long the first run after a move looks for a quorum at the old addresses.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(2);

fn shares_an_address(old: &Manifest, new: &Manifest) -> bool {
    let mut addresses = new.voter_addresses.iter();
    addresses.any(|address| old.voter_addresses.contains(address))
}

fn is_accepted(args: &UpdateArgs, new: &Manifest) -> bool {
    args.accept_cluster.as_ref() == Some(&new.cluster_id)
}

/// Refuses a log that differs from the archived one, unless it has replaced that log. Like a
/// client, the archive follows a restored, recovered or rolled back quorum at the old addresses.
pub(super) fn check_replacement(
    args: &UpdateArgs,
    old: &Manifest,
    new: &Manifest,
    is_restored: bool,
) -> Result<(), CliError> {
    let is_same_cluster = new.cluster_id == old.cluster_id;
    if shares_an_address(old, new) && (is_same_cluster || is_restored) || is_accepted(args, new) {
        return Ok(());
    }
    let difference = if is_same_cluster {
        let addresses = old.voter_addresses.join(" or ");
        format!("has another log, and no voter at {addresses}, so it may be a copy")
    } else {
        format!("is cluster {}", new.cluster_id)
    };
    Err(refusal(args, old, new, &difference))
}

/// Refuses the archived log at other addresses, if its original still runs at the old ones.
pub(super) async fn check_move(
    args: &UpdateArgs,
    old: &Manifest,
    new: &Manifest,
) -> Result<(), CliError> {
    if old.voter_addresses.is_empty() || shares_an_address(old, new) || is_accepted(args, new) {
        return Ok(());
    }
    // After a move, the search fails, or finds the same quorum under another name.
    if !matches!(finds_original(args, old, new).await, Ok(true)) {
        return Ok(());
    }
    let addresses = old.voter_addresses.join(" or ");
    let difference = format!("may be a copy, because its original still runs at {addresses}");
    Err(refusal(args, old, new, &difference))
}

/// Returns whether the old addresses lead to the archived log, but to none of the new voters.
async fn finds_original(
    args: &UpdateArgs,
    old: &Manifest,
    new: &Manifest,
) -> Result<bool, ClientError> {
    let endpoints = old
        .voter_addresses
        .iter()
        .flat_map(|text| parse_remote(text));
    let addresses = Vec::from_iter(endpoints.map(|peer| (peer.host.to_string(), peer.port)));
    let mut options = client_options(&args.bootstrap.quorum.topic);
    options.deadline = SEARCH_TIMEOUT;
    // A login for the client listener is not sent to addresses that may have a new owner.
    let security = match args.bootstrap.addresses() {
        Ok((_, ListenerKind::Controller)) => client_security(),
        _ => ClientSecurity::default(),
    };
    let builder = Client::builder(&addresses, ListenerKind::Controller);
    let mut client = builder
        .options(options)
        .security(security)
        .connect()
        .await?;
    let cluster = client.describe_cluster().await?;
    let quorum = client.describe_quorum().await?;
    let listeners = quorum.nodes.iter().flat_map(|node| &node.listeners);
    let mut listed = listeners.map(|listener| Endpoint::new(&listener.host, listener.port));
    Ok(cluster.cluster_id == old.cluster_id
        && cluster.history_id.cast_unsigned() == old.history_id
        && !listed.any(|endpoint| new.voter_addresses.contains(&endpoint.to_string())))
}

fn refusal(args: &UpdateArgs, old: &Manifest, new: &Manifest, difference: &str) -> CliError {
    invalid_request(format!(
        "{} is the archive of cluster {}, but the quorum {difference}. Correct the address or the \
         directory. If this quorum has replaced the other one, add --accept-cluster {}",
        args.dir.display(),
        old.cluster_id,
        new.cluster_id
    ))
}
