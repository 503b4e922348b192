//! Finds all nodes of a quorum, for the commands that ask or change each one.

use crate::cli::CliError;
use crate::cli::args::{Addresses, Bootstrap};
use crate::cli::connect::{connect, options, run as run_on_quorum, security};
use quorate_client::access::{Listed, ask, check_node, listed};
use quorate_problems::ProblemKind;
use quorate_raft::NodeId;
use quorate_security::SecurityError;
use quorate_terminal::logging;
use quorate_wire::ApiRequest;
use quorate_wire::describe_cluster::DescribeClusterResponse;
use quorate_wire::describe_quorum::DescribedProblem;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A change waits for the observers of so many new leaders in a row.
const ELECTIONS_MAX: usize = 3;

/// The nodes of a quorum.
pub(super) struct Nodes {
    /// Names the cluster and the history that each node must have.
    cluster: DescribeClusterResponse,
    /// The address of each, if it is known.
    pub addresses: BTreeMap<NodeId, Option<(String, u16)>>,
    /// Several nodes have each of these ids, and only one of their addresses is known.
    pub shared_ids: BTreeSet<NodeId>,
    /// Processes that the leader refuses. They may still let users in.
    pub refused: Vec<DescribedProblem>,
    pub voters: Vec<NodeId>,
    /// For this reason, some nodes may be missing.
    pub unlisted: Option<String>,
}

impl Nodes {
    /// The address of a node, if that node responds there.
    pub(super) fn locate(&self, id: NodeId) -> Result<&(String, u16), SecurityError> {
        let unknown = "the leader does not hear it, or it has no listener for this command. Start \
                       it, or use --file there. A removed node stays listed for five minutes. \
                       --bootstrap-controller reaches no observers";
        let address = self.addresses[&id].as_ref();
        let address = address.ok_or_else(|| SecurityError::new(unknown))?;
        check_node(address, &self.cluster, id, &security()).map_err(|error| {
            SecurityError::new(format!("{error}; tried {}:{}", address.0, address.1))
        })?;
        Ok(address)
    }
}

/// For a change, a majority confirms the leader, and a new one gets the time to hear all observers.
#[allow(clippy::disallowed_methods)] // a command that waits
pub(super) fn nodes(bootstrap: &Bootstrap, is_for_change: bool) -> Result<Nodes, CliError> {
    let (Addresses(ref addresses), kind) = bootstrap.addresses()?;
    run_on_quorum(async |search| {
        let mut client = connect(addresses, kind, options(&bootstrap.quorum.topic), search).await?;
        // A replaced leader lacks the nodes that have joined its successor.
        let confirmed = match is_for_change {
            true => client.confirm_leader().await,
            false => Ok(()),
        };
        let mut cluster = client.describe_cluster().await?;
        for _ in 0..ELECTIONS_MAX {
            match u64::try_from(cluster.observers_known_in_ms) {
                Ok(ms @ 1..) if is_for_change => {
                    logging::say("waiting until the new leader has heard its observers\n");
                    std::thread::sleep(Duration::from_millis(ms));
                }
                _ => break,
            }
            cluster = client.describe_cluster().await?;
        }
        let (mut nodes, mut shared_ids) = (BTreeMap::new(), BTreeSet::new());
        // The leader leaves out those that it does not hear.
        let quorum = client.describe_quorum().await;
        let (mut refused, mut voters) = (Vec::new(), Vec::new());
        for quorum in quorum
            .iter()
            .flat_map(|all| &all.topics)
            .flat_map(|topic| &topic.partitions)
        {
            refused.extend(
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
                    shared_ids.insert(node.replica_id);
                }
            }
        }
        for node in std::mem::take(&mut cluster.brokers) {
            let port = u16::try_from(node.port).unwrap_or_default();
            nodes.insert(node.broker_id, Some((node.host, port)));
        }
        Ok(Nodes {
            addresses: nodes,
            shared_ids,
            refused,
            voters,
            unlisted: match quorum.and(confirmed) {
                Err(error) => Some(error.to_string()),
                Ok(()) => (cluster.observers_known_in_ms > 0)
                    .then(|| "the leader changes again and again".to_owned()),
            },
            cluster,
        })
    })
}

/// The response of the leader, or else of the first node that gives one.
pub(super) fn ask_any(bootstrap: &Bootstrap, request: &ApiRequest) -> Result<Listed, CliError> {
    let mut fault = SecurityError::new("no node responds");
    let nodes = nodes(bootstrap, false)?;
    let ids = nodes.addresses.keys().copied();
    let mut ids: Vec<NodeId> = ids.filter(|id| nodes.addresses[id].is_some()).collect();
    ids.sort_by_key(|id| *id != nodes.cluster.controller_id);
    for id in ids {
        match nodes
            .locate(id)
            .and_then(|address| listed(ask(address, request, &security())?))
        {
            Ok(found) => return Ok(found),
            Err(error) => fault = error,
        }
    }
    Err(fault.into())
}
