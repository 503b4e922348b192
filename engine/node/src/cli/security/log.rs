//! Changes users and ACL rules that are stored in the log, and migrates them there from files.

use super::nodes::{QuorumNodes, discover_nodes, list_from_any_node};
use crate::cli::CliError;
use crate::cli::advice::join_errors;
use crate::cli::args::{Bootstrap, BootstrapAddresses};
use crate::cli::connect::{
    client_options, client_security, connect, run_client_command as run_on_quorum,
};
use crate::cli::output::print_lines;
use quorate_client::Client;
use quorate_client::internal::access_storage_request;
use quorate_net::access::{ask, list_users};
use quorate_raft::NodeId;
use quorate_security::SecurityError;
use quorate_wire::ApiResponse;
use quorate_wire::describe_user_scram_credentials::AccessStatus;
use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

/// The timeout for importing users and ACL rules into the log. Large files need many commits.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(120);

/// How long a voter that has just restarted may refuse logins, while it asks the others for the
/// files that they have.
const RESTARTED_NODE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Runs `call` with a client connected to the leader. The timeout is the longer of `deadline` and
/// the default.
fn with_leader_client<T>(
    bootstrap: &Bootstrap,
    deadline: Duration,
    call: impl AsyncFnOnce(&mut Client) -> Result<T, CliError>,
) -> Result<T, CliError> {
    let (BootstrapAddresses(ref addresses), kind) = bootstrap.addresses()?;
    run_on_quorum(async |search| {
        let mut options = client_options(&bootstrap.quorum.topic);
        options.deadline = options.deadline.max(deadline);
        call(&mut connect(addresses, kind, options, search).await?).await
    })
}

/// Asks the leader whether users and ACL rules are stored in the log or in files.
fn fetch_access_status(bootstrap: &Bootstrap) -> Result<AccessStatus, CliError> {
    with_leader_client(bootstrap, Duration::ZERO, async |client| {
        Ok(client
            .access_storage_status(access_storage_request())
            .await?)
    })
}

/// Runs `call` against the leader.
fn with_leader(
    bootstrap: &Bootstrap,
    call: impl AsyncFnOnce(&mut Client) -> Result<(), CliError>,
) -> Result<(), CliError> {
    with_leader_client(bootstrap, Duration::ZERO, call)
}

/// Runs `commit` against the leader and prints a confirmation.
pub(super) fn commit_change(
    bootstrap: &Bootstrap,
    commit: impl AsyncFnOnce(&mut Client) -> Result<(), CliError>,
) -> Result<(), CliError> {
    with_leader(bootstrap, commit)?;
    print_lines(&["committed the change".to_owned()])
}

fn fetch_node_access_status(address: &(String, u16)) -> Result<AccessStatus, SecurityError> {
    let mut request = access_storage_request();
    request.wants_obstacle = true;
    let status = match ask(address, &request.into(), &client_security())? {
        ApiResponse::DescribeUserScramCredentials(mut response) => response.status.pop(),
        _ => None,
    };
    status.ok_or_else(|| SecurityError::new("the node is not secured"))
}

/// The status of each voter, or why it gave none.
type VoterStatuses = Vec<(NodeId, Result<AccessStatus, SecurityError>)>;

/// Asks all voters, and repeats that for a while if one does not respond.
#[allow(clippy::disallowed_methods)] // commands may read the real clock
fn ask_all_voters(bootstrap: &Bootstrap) -> Result<(QuorumNodes, VoterStatuses), CliError> {
    let deadline = Instant::now() + RESTARTED_NODE_TIMEOUT;
    loop {
        let nodes = discover_nodes(bootstrap, true)?;
        let status = |id| {
            nodes
                .verified_address(id)
                .and_then(fetch_node_access_status)
        };
        let statuses = Vec::from_iter(nodes.voters.iter().map(|&id| (id, status(id))));
        if statuses.iter().all(|(_, status)| status.is_ok()) || Instant::now() >= deadline {
            return Ok((nodes, statuses));
        }
        thread::sleep(RETRY_INTERVAL);
    }
}

/// Returns the checksum of the voters' users and ACL files. Fails unless all voters respond, agree,
/// and are ready to migrate.
fn agreed_access_files_checksum(bootstrap: &Bootstrap) -> Result<i64, CliError> {
    let (nodes, statuses) = ask_all_voters(bootstrap)?;
    let mut faults: Vec<String> = nodes.incomplete_reason.iter().cloned().collect();
    let mut checksums: BTreeMap<i64, Vec<NodeId>> = BTreeMap::new();
    for (id, status) in statuses {
        match status {
            Err(error) => faults.push(format!("node {id}: {error}")),
            Ok(status) => {
                faults.extend(status.obstacle.map(|why| format!("node {id}: {why}")));
                checksums.entry(status.checksum).or_default().push(id);
            }
        }
    }
    if faults.is_empty() && checksums.len() > 1 {
        let groups: Vec<String> = checksums.values().map(|ids| format!("{ids:?}")).collect();
        faults.push(format!(
            "the voters differ in users, ACLs, super.users or allow.everyone.if.no.acl.found. \
             These groups agree: {}. Compare `quorate user list --file` and `quorate acl list \
             --file`, and repeat the missing changes. A user that was added with --file on each \
             node has different salts: copy one file to all nodes",
            groups.join(" and ")
        ));
    }
    match checksums.into_keys().next().filter(|_| faults.is_empty()) {
        Some(checksum) => Ok(checksum),
        None => Err(
            SecurityError::new(format!("nothing was switched: {}", join_errors(&faults))).into(),
        ),
    }
}

/// Fails if a running voter's files have entries that are ignored because the quorum has already
/// migrated to the log.
fn check_no_ignored_file_entries(bootstrap: &Bootstrap) -> Result<(), CliError> {
    let nodes = discover_nodes(bootstrap, true)?;
    for &id in &nodes.voters {
        let status = nodes
            .verified_address(id)
            .and_then(fetch_node_access_status)
            .ok();
        if let Some(why) = status.filter(|it| it.is_in_log).and_then(|it| it.obstacle) {
            let text = format!(
                "the quorum has switched before, so nothing was imported. Node {id}: {why}"
            );
            return Err(SecurityError::new(text).into());
        }
    }
    Ok(())
}

/// Runs `quorate security switch`, which migrates users and ACL rules from files into the log.
pub(in crate::cli) fn migrate_files_to_log(bootstrap: &Bootstrap) -> Result<(), CliError> {
    let before = fetch_access_status(bootstrap)?;
    let is_done = before.is_in_log && !before.is_withheld;
    // Send the request even if the switch has happened, so that a repeated command also waits for
    // the commit.
    let checksum = if is_done {
        check_no_ignored_file_entries(bootstrap)?;
        0
    } else {
        agreed_access_files_checksum(bootstrap)?
    };
    with_leader_client(bootstrap, IMPORT_TIMEOUT, async |client| {
        Ok(client.import_access_files(checksum).await?)
    })?;
    if before.is_withheld {
        print_lines(&["check these users. The files may have some that were removed:".to_owned()])?;
        print_lines(&list_from_any_node(bootstrap, &[list_users()])?)?;
    }
    print_lines(&[if is_done {
        "the log has the users and rules already (nothing changed)".to_owned()
    } else {
        "the log now has the users and rules. The files count only for the passwords of \
                  nodes and super users, and for the rules with CLUSTER_ACTION"
            .to_owned()
    }])
}
