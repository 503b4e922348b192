//! Updates the users or ACL file on every node, and reports the nodes that may have been missed.

use super::nodes::{QuorumNodes, discover_nodes};
use crate::cli::CliError;
use crate::cli::advice::join_errors;
use crate::cli::args::Bootstrap;
use crate::cli::connect::client_security;
use crate::cli::output::print_lines;
use quorate_net::access::{Listed, ask, change_node, list_rules, list_users, listed};
use quorate_raft::NodeId;
use quorate_security::{Change, SecurityError, UserChange};
use quorate_wire::ApiRequest;

/// Returns the entries that `change` adds and removes, in the format used by [`Listed`].
fn added_and_removed_entries(change: &Change) -> (Vec<String>, Vec<String>) {
    let mut added = Vec::new();
    let mut removed = Vec::new();
    match change {
        Change::Users(changes) => changes.iter().for_each(|change| match change {
            UserChange::Set(name, ..) => added.push(name.clone()),
            UserChange::Remove(name, _) => removed.push(name.clone()),
        }),
        Change::Rules(more, fewer) => {
            added.extend(more.iter().map(ToString::to_string));
            removed.extend(fewer.iter().map(ToString::to_string));
        }
    }
    (added, removed)
}

/// Applies `change` on every node of a quorum that stores users and ACL rules in files.
pub(super) fn apply_change_to_all_nodes(
    bootstrap: &Bootstrap,
    change: &Change,
    request: &ApiRequest,
) -> Result<(), CliError> {
    let (what, list) = match change {
        Change::Users(_) => ("user", list_users()),
        Change::Rules(..) => ("rule", list_rules()),
    };
    let (added, removed) = added_and_removed_entries(change);
    let is_done = |known: &Listed| {
        added.iter().all(|entry| known.contains(entry))
            && !removed.iter().any(|entry| known.contains(entry))
    };
    let mut nowhere = removed.clone();
    let change_one = |id: NodeId, address: &(String, u16)| {
        if !removed.is_empty() {
            let known = listed(ask(address, &list, &client_security())?)?;
            nowhere.retain(|entry| !known.contains(entry));
            if is_done(&known) {
                return Ok(format!("node {id} has no such {what}"));
            }
        }
        change_node(address, &client_security(), request)?;
        Ok(format!("changed node {id}"))
    };
    run_on_each_node(discover_nodes(bootstrap, true)?, change_one)?;
    nowhere.first().map_or(Ok(()), |entry| {
        let text = format!(
            "no node has the {what} {entry:?}. Check its spelling. To edit a file that a node \
             refuses to load, use --file on that node"
        );
        Err(SecurityError::new(text).into())
    })
}

/// Calls `change_one` for each node and prints the results. Fails if any node may have been missed.
fn run_on_each_node(
    nodes: QuorumNodes,
    mut change_one: impl FnMut(NodeId, &(String, u16)) -> Result<String, SecurityError>,
) -> Result<(), CliError> {
    let mut lines = Vec::new();
    let mut faults = Vec::new();
    for &id in nodes.addresses.keys() {
        match nodes
            .verified_address(id)
            .and_then(|address| change_one(id, address))
        {
            Ok(line) => lines.push(line),
            Err(error) => faults.push(format!("node {id}: {error}")),
        }
    }
    let shared = nodes.duplicate_ids.iter();
    let advice = "Run the command with --file on both nodes. After a disk replacement, the old \
                  node stays listed for five minutes, or until `quorate quorum transfer`";
    faults.extend(shared.map(|id| format!("a second node with id {id}. {advice}")));
    let advice = "the leader refuses it as a replica. Stop the node, and use --file there. It \
                  stays listed for 30 s";
    faults.extend(
        nodes
            .rejected_nodes
            .iter()
            .map(|one| format!("node {} at {}: {advice}", one.node_id, one.address)),
    );
    let unlisted = nodes.incomplete_reason;
    faults.extend(
        unlisted.map(|error| {
            format!("there may be more nodes, which only the leader can list: {error}")
        }),
    );
    print_lines(&lines)?;
    if !faults.is_empty() {
        let nodes = join_errors(&faults);
        return Err(CliError::NotOnAllNodes { nodes });
    }
    Ok(())
}
