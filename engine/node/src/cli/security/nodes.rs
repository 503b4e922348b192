//! Discovers all nodes of a quorum, for commands that must contact each of them.

use crate::cli::CliError;
use crate::cli::args::{Bootstrap, BootstrapAddresses};
use crate::cli::connect::{
    client_options, client_security, connect, run_client_command as run_on_quorum,
};
use quorate_net::access::{ask, check_node_identity, listed};
use quorate_raft::NodeId;
use quorate_security::SecurityError;
use quorate_wire::ApiRequest;
use quorate_wire::describe_cluster::DescribeClusterResponse;
use std::collections::BTreeMap;

/// The voters and observers of a quorum, as reported by its leader.
pub(super) struct QuorumNodes {
    /// The leader's cluster description, used to check that each node has the same cluster ID and
    /// history.
    cluster_description: DescribeClusterResponse,
    /// The address of each node, or `None` if it is unknown.
    pub addresses: BTreeMap<NodeId, Option<(String, u16)>>,
    pub voters: Vec<NodeId>,
    /// The reason why the list of nodes may be incomplete, if any.
    pub incomplete_reason: Option<String>,
}

impl QuorumNodes {
    /// Returns the address of node `id`, after verifying that this node responds there.
    pub(super) fn verified_address(&self, id: NodeId) -> Result<&(String, u16), SecurityError> {
        let unknown = "the node is not in contact with the leader, or has no listener for this \
                       command";
        let address = self.addresses[&id].as_ref();
        let address = address.ok_or_else(|| SecurityError::new(unknown))?;
        check_node_identity(address, &self.cluster_description, id, &client_security()).map_err(
            |error| SecurityError::new(format!("{error}; tried {}:{}", address.0, address.1)),
        )?;
        Ok(address)
    }
}

/// Lists the quorum's nodes. With `is_for_change`, first confirms the leader with a majority.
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
        // A deposed leader may not know the current voters.
        let confirmed = if is_for_change {
            client.confirm_leader().await
        } else {
            Ok(())
        };
        let mut cluster_description = client.describe_cluster().await?;
        let mut nodes = BTreeMap::new();
        // DescribeCluster omits unresponsive nodes, so take the IDs from DescribeQuorum.
        let quorum = client.describe_quorum().await;
        let mut voters = Vec::new();
        for quorum in quorum
            .iter()
            .flat_map(|all| &all.topics)
            .flat_map(|topic| &topic.partitions)
        {
            voters.extend(quorum.current_voters.iter().map(|voter| voter.replica_id));
            let all = quorum.current_voters.iter().chain(&quorum.observers);
            nodes.extend(all.map(|node| (node.replica_id, None)));
        }
        for node in std::mem::take(&mut cluster_description.brokers) {
            let port = u16::try_from(node.port).unwrap_or_default();
            nodes.insert(node.broker_id, Some((node.host, port)));
        }
        Ok(QuorumNodes {
            addresses: nodes,
            voters,
            incomplete_reason: quorum.and(confirmed).err().map(|error| error.to_string()),
            cluster_description,
        })
    })
}

/// Sends list requests to the leader, falling back to the other nodes, and returns the lines from
/// the first node that answers them all.
pub(super) fn list_from_any_node(
    bootstrap: &Bootstrap,
    requests: &[ApiRequest],
) -> Result<Vec<String>, CliError> {
    let mut fault = SecurityError::new("no node responds");
    let nodes = discover_nodes(bootstrap, false)?;
    let ids = nodes.addresses.keys().copied();
    let mut ids: Vec<NodeId> = ids.filter(|id| nodes.addresses[id].is_some()).collect();
    ids.sort_by_key(|id| *id != nodes.cluster_description.controller_id);
    for id in ids {
        let lines = nodes.verified_address(id).and_then(|address| {
            let list = |request| listed(ask(address, request, &client_security())?);
            requests.iter().map(list).collect::<Result<Vec<_>, _>>()
        });
        match lines {
            Ok(lines) => return Ok(lines.concat()),
            Err(error) => fault = error,
        }
    }
    Err(fault.into())
}
