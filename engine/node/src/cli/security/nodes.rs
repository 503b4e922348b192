//! Discovers all nodes of a quorum, for commands that must contact each of them.

use crate::cli::CliError;
use crate::cli::args::{Bootstrap, BootstrapAddresses};
use crate::cli::connect::{
    client_options, client_security, connect, run_client_command as run_on_quorum,
};
use crate::logging;
use quorate_net::access::{Listed, ask, check_node_identity, listed};
use quorate_raft::NodeId;
use quorate_security::SecurityError;
use quorate_wire::ApiRequest;
use quorate_wire::describe_cluster::DescribeClusterResponse;
use quorate_wire::describe_quorum::DescribedProblem;
use quorate_wire::problems::ProblemKind;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The maximum number of times to wait for a newly elected leader to discover its observers.
const NEW_LEADER_WAITS_MAX: usize = 3;

/// The voters and observers of a quorum, as reported by its leader.
pub(super) struct QuorumNodes {
    /// The leader's cluster description, used to check that each node has the same cluster ID and
    /// history.
    cluster_description: DescribeClusterResponse,
    /// The address of each node, or `None` if it is unknown.
    pub addresses: BTreeMap<NodeId, Option<(String, u16)>>,
    /// The IDs used by more than one node. Only one address is known for each.
    pub duplicate_ids: BTreeSet<NodeId>,
    /// The nodes that the leader rejects as replicas. They may still authenticate users.
    pub rejected_nodes: Vec<DescribedProblem>,
    pub voters: Vec<NodeId>,
    /// The reason why the list of nodes may be incomplete, if any.
    pub incomplete_reason: Option<String>,
}

impl QuorumNodes {
    /// Returns the address of node `id`, after verifying that this node responds there.
    pub(super) fn verified_address(&self, id: NodeId) -> Result<&(String, u16), SecurityError> {
        let unknown = "the node is not in contact with the leader, or has no listener for this \
                       command. Start the node, or use --file there. A removed node stays listed \
                       for five minutes. Observers cannot be reached with --bootstrap-controller";
        let address = self.addresses[&id].as_ref();
        let address = address.ok_or_else(|| SecurityError::new(unknown))?;
        check_node_identity(address, &self.cluster_description, id, &client_security()).map_err(
            |error| SecurityError::new(format!("{error}; tried {}:{}", address.0, address.1)),
        )?;
        Ok(address)
    }
}

/// Lists the quorum's nodes. With `is_for_change`, first confirms the leader with a majority and
/// gives a new leader time to discover its observers.
#[allow(clippy::disallowed_methods)] // a command may block its thread
pub(super) fn discover_nodes(
    bootstrap: &Bootstrap,
    is_for_change: bool,
) -> Result<QuorumNodes, CliError> {
    let (BootstrapAddresses(ref addresses), kind) = bootstrap.addresses()?;
    run_on_quorum(async |search| {
        let mut client = connect(
            addresses,
            kind,
            client_options(&bootstrap.quorum.topic),
            search,
        )
        .await?;
        // A deposed leader does not know the nodes that joined under its successor.
        let confirmed = if is_for_change {
            client.confirm_leader().await
        } else {
            Ok(())
        };
        let mut cluster_description = client.describe_cluster().await?;
        for _ in 0..NEW_LEADER_WAITS_MAX {
            match u64::try_from(cluster_description.observers_known_in_ms) {
                Ok(ms @ 1..) if is_for_change => {
                    logging::say("waiting until the new leader has discovered its observers\n");
                    std::thread::sleep(Duration::from_millis(ms));
                }
                _ => break,
            }
            cluster_description = client.describe_cluster().await?;
        }
        let mut nodes = BTreeMap::new();
        let mut duplicate_ids = BTreeSet::new();
        // DescribeCluster omits unresponsive nodes, so take the IDs from DescribeQuorum.
        let quorum = client.describe_quorum().await;
        let mut rejected_nodes = Vec::new();
        let mut voters = Vec::new();
        for quorum in quorum
            .iter()
            .flat_map(|all| &all.topics)
            .flat_map(|topic| &topic.partitions)
        {
            rejected_nodes.extend(
                quorum
                    .problems
                    .iter()
                    .filter(|one| one.kind == ProblemKind::Refused.name() && one.node_id >= 0)
                    .cloned(),
            );
            voters.extend(quorum.current_voters.iter().map(|voter| voter.replica_id));
            let all = quorum.current_voters.iter().chain(&quorum.observers);
            for node in all {
                if nodes.insert(node.replica_id, None).is_some() {
                    duplicate_ids.insert(node.replica_id);
                }
            }
        }
        for node in std::mem::take(&mut cluster_description.brokers) {
            let port = u16::try_from(node.port).unwrap_or_default();
            nodes.insert(node.broker_id, Some((node.host, port)));
        }
        Ok(QuorumNodes {
            addresses: nodes,
            duplicate_ids,
            rejected_nodes,
            voters,
            incomplete_reason: match quorum.and(confirmed) {
                Err(error) => Some(error.to_string()),
                Ok(()) => (cluster_description.observers_known_in_ms > 0)
                    .then(|| "the leader keeps changing".to_owned()),
            },
            cluster_description,
        })
    })
}

/// Sends a list request to the leader, falling back to the other nodes, and returns the first
/// successful response.
pub(super) fn list_from_any_node(
    bootstrap: &Bootstrap,
    request: &ApiRequest,
) -> Result<Listed, CliError> {
    let mut fault = SecurityError::new("no node responds");
    let nodes = discover_nodes(bootstrap, false)?;
    let ids = nodes.addresses.keys().copied();
    let mut ids: Vec<NodeId> = ids.filter(|id| nodes.addresses[id].is_some()).collect();
    ids.sort_by_key(|id| *id != nodes.cluster_description.controller_id);
    for id in ids {
        match nodes
            .verified_address(id)
            .and_then(|address| listed(ask(address, request, &client_security())?))
        {
            Ok(found) => return Ok(found),
            Err(error) => fault = error,
        }
    }
    Err(fault.into())
}
