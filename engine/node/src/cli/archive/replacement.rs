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

/// How long the first run after a move looks for a quorum at each kind of old address.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(2);

/// A listener of the archived quorum, and the settings with which to connect to it.
struct Route<'a> {
    addresses: &'a [String],
    kind: ListenerKind,
    security: ClientSecurity,
}

pub(super) fn shares_an_address(old: &Manifest, new: &Manifest) -> bool {
    let mut addresses = new.voter_addresses.iter();
    addresses.any(|address| old.voter_addresses.contains(address))
}

fn is_accepted(args: &UpdateArgs, new: &Manifest) -> bool {
    args.accept_cluster.as_ref() == Some(&new.cluster_id)
}

/// Returns whether the quorum has gone back to the backup from which the archived one began, and
/// the operator has not confirmed that. Voters do so by themselves if they lose all their disks
/// while the restore's flag is still set.
pub(super) fn repeats_restore(args: &UpdateArgs, old: &Manifest, new: &Manifest) -> bool {
    let has_same_origin =
        old.restore_origin_id != 0 && old.restore_origin_id == new.restore_origin_id;
    has_same_origin && !new.has_history_of(old) && !is_accepted(args, new)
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
    for route in routes_to_original(args, old) {
        // After a move, the search fails, or finds the same quorum under another name.
        if matches!(finds_original(args, &route, old, new).await, Ok(true)) {
            let addresses = route.addresses.join(" or ");
            let difference =
                format!("may be a copy, because its original still runs at {addresses}");
            return Err(refusal(args, old, new, &difference));
        }
    }
    Ok(())
}

/// Returns the ways in which this command may reach the quorum of the run `old`.
fn routes_to_original<'a>(args: &UpdateArgs, old: &'a Manifest) -> Vec<Route<'a>> {
    let to_peers = |security| Route {
        addresses: &old.voter_addresses,
        kind: ListenerKind::Controller,
        security,
    };
    if let Ok((_, ListenerKind::Controller)) = args.bootstrap.addresses() {
        return vec![to_peers(client_security())];
    }
    // The addresses may have a new owner. So a login goes only to a server with a trusted
    // certificate.
    let to_clients = Route {
        addresses: &old.client_addresses,
        kind: ListenerKind::Client,
        security: client_security()
            .without_plaintext_fallback()
            .unwrap_or_default(),
    };
    let mut routes = vec![to_peers(ClientSecurity::default()), to_clients];
    routes.retain(|route| !route.addresses.is_empty());
    routes
}

/// Returns whether `route` leads to the archived log, but to none of the new voters.
async fn finds_original(
    args: &UpdateArgs,
    route: &Route<'_>,
    old: &Manifest,
    new: &Manifest,
) -> Result<bool, ClientError> {
    let endpoints = route.addresses.iter().flat_map(|text| parse_remote(text));
    let addresses = Vec::from_iter(endpoints.map(|node| (node.host.to_string(), node.port)));
    let mut options = client_options(&args.bootstrap.quorum.topic);
    options.deadline = SEARCH_TIMEOUT;
    let mut client = Client::builder(&addresses, route.kind)
        .options(options)
        .security(route.security.clone())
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
