//! `quorate user`, `quorate acl`, `quorate security` and `quorate certs`.
//!
//! Each node has its own files of users and rules. A change goes to every node.

use super::CliError;
use super::args::{AclCommand, Addresses, CertsArgs, CopyArgs, Place, UserCommand};
use super::connect::{connect, options, run as run_on_quorum, security};
use super::node::unix_s;
use super::output::Output;
use quorate_client::access::{
    Listed, ask, change_node, check_node, exactly, fetch_files, list_rules, list_users, listed,
    listed_user,
};
use quorate_config::ServerConfig;
use quorate_config::meta_properties::{FROM_QUORUM, Meta};
use quorate_dev::certs::Authority;
use quorate_problems::ProblemKind;
use quorate_raft::NodeId;
use quorate_security::{
    Change, ClientSecurity, Credential, Files, Hash, ITERATIONS, Rule, SecurityError, UserChange,
    Users, change_file, install_file, parse_rules, random, security_of_node,
};
use quorate_terminal::logging;
use quorate_wire::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramDeletion, ScramUpsertion,
};
use quorate_wire::create_acls::CreateAclsRequest;
use quorate_wire::delete_acls::DeleteAclsRequest;
use quorate_wire::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use quorate_wire::describe_quorum::DescribedProblem;
use quorate_wire::{ApiRequest, ApiResponse};
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, IsTerminal, Write};
use std::time::Duration;

/// `quorate user`
pub(super) fn user(command: &UserCommand) -> Result<(), CliError> {
    match command {
        UserCommand::Add(args) => {
            let password = read_password()?;
            let upsertion = |hash: Hash| {
                let salt = random::<20>();
                ScramUpsertion {
                    name: args.name.clone(),
                    mechanism: hash.code(),
                    iterations: ITERATIONS.cast_signed(),
                    salt: Some(salt.to_vec().into()),
                    salted_password: Some(hash.salted(&password, &salt, ITERATIONS).into()),
                }
            };
            let set = |hash| {
                let credential = Credential::of_password(hash, &password);
                UserChange::Set(args.name.clone(), hash, credential)
            };
            let request = AlterUserScramCredentialsRequest {
                upsertions: Hash::ALL.map(upsertion).to_vec(),
                for_this_node: true,
                ..Default::default()
            };
            let change = Change::Users(Hash::ALL.map(set).to_vec());
            apply(&args.place, &change, &request.into())
        }
        UserCommand::Remove(args) => {
            let deletion = |hash: Hash| ScramDeletion {
                name: args.name.clone(),
                mechanism: hash.code(),
            };
            let remove = |hash| UserChange::Remove(args.name.clone(), hash);
            let request = AlterUserScramCredentialsRequest {
                deletions: Hash::ALL.map(deletion).to_vec(),
                for_this_node: true,
                ..Default::default()
            };
            let change = Change::Users(Hash::ALL.map(remove).to_vec());
            apply(&args.place, &change, &request.into())
        }
        UserCommand::List(place) => print(&match &place.file {
            Some(path) => {
                let users = Users::parse(&Files::default().text(path)?);
                let users = users.map_err(|error| error.at(path.display()))?;
                let line = |(name, of_user): (&str, &BTreeMap<Hash, Credential>)| {
                    listed_user(name, of_user.keys().copied())
                };
                users.iter().map(line).collect()
            }
            None => ask_any(place, &list_users())?.lines,
        }),
    }
}

/// `quorate acl`
pub(super) fn acl(command: &AclCommand) -> Result<(), CliError> {
    match command {
        AclCommand::Add(args) => {
            let rules: Vec<Rule> = args.rules.iter().flat_map(|text| text.0.clone()).collect();
            let request = CreateAclsRequest {
                creations: rules.iter().map(Rule::to_wire).collect(),
                for_this_node: true,
            };
            let change = Change::Rules(rules.clone(), Vec::new());
            apply(&args.place, &change, &request.into())
        }
        AclCommand::Remove(args) => {
            let rules: Vec<Rule> = args.rules.iter().flat_map(|text| text.0.clone()).collect();
            let request = DeleteAclsRequest {
                filters: rules.iter().map(|rule| exactly(&rule.to_wire())).collect(),
                for_this_node: true,
            };
            let change = Change::Rules(Vec::new(), rules.clone());
            apply(&args.place, &change, &request.into())
        }
        AclCommand::List(place) => print(&match &place.file {
            Some(path) => {
                let rules = parse_rules(&Files::default().text(path)?);
                let rules = rules.map_err(|error| error.at(path.display()))?;
                rules.iter().map(ToString::to_string).collect()
            }
            None => ask_any(place, &list_rules())?.lines,
        }),
    }
}

/// `quorate certs`
pub(super) fn certs(args: &CertsArgs) -> Result<(), CliError> {
    let authority = Authority::open(&args.dir, unix_s())?;
    let mut lines = vec![format!(
        "{} is what nodes and clients trust",
        authority.path().display()
    )];
    for node in &args.node {
        let hosts: Vec<String> = node.split(',').map(|host| host.trim().to_owned()).collect();
        let path = authority.issue(&hosts[0], &hosts, args.days)?;
        lines.push(format!("{} is for node {}", path.display(), hosts[0]));
    }
    for client in &args.client {
        let path = authority.issue(client, &[], args.days)?;
        lines.push(format!("{} is for client {client}", path.display()));
    }
    print(&lines)
}

fn print(lines: &[String]) -> Result<(), CliError> {
    let mut out = Output::new();
    lines.iter().try_for_each(|line| out.line(line))?;
    Ok(out.flush()?)
}

/// One line of standard input. A terminal does not show it.
fn read_password() -> Result<String, CliError> {
    let input = io::stdin();
    let shown = input.is_terminal().then(|| tcgetattr(&input)).transpose();
    let shown = shown.map_err(io::Error::from)?;
    if let Some(shown) = &shown {
        let mut hidden = shown.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        tcsetattr(&input, OptionalActions::Now, &hidden).map_err(io::Error::from)?;
        write!(io::stderr(), "password: ")?;
    }
    let mut line = String::new();
    let read = input.lock().read_line(&mut line);
    if let Some(shown) = &shown {
        tcsetattr(&input, OptionalActions::Now, shown).map_err(io::Error::from)?;
        writeln!(io::stderr())?;
    }
    read?;
    let password = line
        .trim_start_matches('\u{feff}')
        .trim_end_matches(['\r', '\n']);
    match password.is_empty() {
        true => Err(CliError::NoPassword),
        false => Ok(password.to_owned()),
    }
}

/// A change waits for the observers of so many new leaders in a row.
const ELECTIONS_MAX: usize = 3;

/// The nodes of a quorum.
struct Nodes {
    /// Names the cluster and the history that each node must have.
    cluster: DescribeClusterResponse,
    /// The address of each, if it is known.
    addresses: BTreeMap<NodeId, Option<(String, u16)>>,
    /// Several nodes have each of these ids, and only one of their addresses is known.
    shared_ids: BTreeSet<NodeId>,
    /// Processes that the leader refuses. They may still let users in.
    refused: Vec<DescribedProblem>,
    /// For this reason, some nodes may be missing.
    unlisted: Option<String>,
}

impl Nodes {
    /// The address of a node, if that node responds there.
    fn locate(&self, id: NodeId) -> Result<&(String, u16), SecurityError> {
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
fn nodes(place: &Place, is_for_change: bool) -> Result<Nodes, CliError> {
    let (Addresses(ref addresses), kind) = place.bootstrap.addresses()?;
    run_on_quorum(async |search| {
        let mut client = connect(
            addresses,
            kind,
            options(&place.bootstrap.quorum.topic),
            search,
        )
        .await?;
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
        let mut refused = Vec::new();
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
            unlisted: match quorum.and(confirmed) {
                Err(error) => Some(error.to_string()),
                Ok(()) => (cluster.observers_known_in_ms > 0)
                    .then(|| "the leader changes again and again".to_owned()),
            },
            cluster,
        })
    })
}

fn cluster_at(
    address: &(String, u16),
    security: &ClientSecurity,
) -> Option<DescribeClusterResponse> {
    match ask(address, &DescribeClusterRequest::default().into(), security) {
        Ok(ApiResponse::DescribeCluster(cluster)) => Some(cluster),
        _ => None,
    }
}

/// The response of the leader, or else of the first node that gives one.
fn ask_any(place: &Place, request: &ApiRequest) -> Result<Listed, CliError> {
    let mut fault = SecurityError::new("no node responds");
    let nodes = nodes(place, false)?;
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

/// Returns the added and the removed entries of a change, as [`Listed`] has them.
fn entries_of(change: &Change) -> (Vec<String>, Vec<String>) {
    let (mut added, mut removed) = (Vec::new(), Vec::new());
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

/// Changes one file, or those of all nodes.
fn apply(place: &Place, change: &Change, request: &ApiRequest) -> Result<(), CliError> {
    if let Some(path) = &place.file {
        change_file(path, change)?;
        return print(&[format!("changed {}", path.display())]);
    }
    let (what, list) = match change {
        Change::Users(_) => ("user", list_users()),
        Change::Rules(..) => ("rule", list_rules()),
    };
    let (added, removed) = entries_of(change);
    let is_done = |known: &Listed| {
        added.iter().all(|entry| known.contains(entry))
            && !removed.iter().any(|entry| known.contains(entry))
    };
    let mut nowhere = removed.clone();
    let nodes = nodes(place, true)?;
    let mut change_one = |id: NodeId| -> Result<bool, SecurityError> {
        let address = nodes.locate(id)?;
        if !removed.is_empty() {
            let known = listed(ask(address, &list, &security())?)?;
            nowhere.retain(|entry| !known.contains(entry));
            if is_done(&known) {
                return Ok(false);
            }
        }
        change_node(address, &security(), request, &list, is_done).map(|()| true)
    };
    let (mut lines, mut faults) = (Vec::new(), Vec::new());
    for &id in nodes.addresses.keys() {
        match change_one(id) {
            Ok(true) => lines.push(format!("changed node {id}")),
            Ok(false) => lines.push(format!("node {id} has no such {what}")),
            Err(error) => faults.push(format!("node {id} ({error})")),
        }
    }
    let shared = nodes.shared_ids.iter();
    let advice = "use --file on both. A replaced disk stays listed for five minutes, or until \
                  `quorate quorum transfer`";
    faults.extend(shared.map(|id| format!("a second node with id {id} ({advice})")));
    let advice = "the leader refuses it. Stop it, and use --file there. It stays listed for 30 s";
    faults.extend(
        nodes
            .refused
            .iter()
            .map(|one| format!("node {} at {} ({advice})", one.node_id, one.address)),
    );
    let unlisted = nodes.unlisted;
    faults.extend(unlisted.map(|error| format!("those that only the leader can list ({error})")));
    print(&lines)?;
    if !faults.is_empty() {
        let nodes = faults.join(", ");
        return Err(CliError::NotOnAllNodes { nodes });
    }
    nowhere.first().map_or(Ok(()), |entry| {
        let text = format!(
            "no node has the {what} {entry:?}. Check its spelling. A file that a node refuses to \
             load needs --file"
        );
        Err(SecurityError::new(text).into())
    })
}

/// `quorate security copy`
pub(super) fn copy(args: &CopyArgs) -> Result<(), CliError> {
    let config = match args.node.only_file() {
        Some(file) => ServerConfig::from_file(file)?,
        None => super::start::configuration(&args.node).map_err(SecurityError::new)?,
    };
    let settings = &config.security;
    let own = match args.access.command_config {
        Some(_) => security(),
        None => security_of_node(settings).map_err(|error| error.at(config.path.display()))?,
    };
    let own = own.only_encrypted().ok_or_else(|| {
        SecurityError::new(
            "the files are copied only over TLS, and these settings do not encrypt. Name an \
             encrypted listener with --from, and its settings with --command-config",
        )
    })?;
    let Addresses(from) = &args.from;
    let [from] = &from[..] else {
        return Err(SecurityError::new("--from takes the address of one node").into());
    };
    let (node, address) = (from.to_string(), (from.host.to_string(), from.port));
    let texts = fetch_files(&address, &own).map_err(|error| error.at(&node))?;
    check_cluster(&config, &address, &own).map_err(|error| error.at(&node))?;
    if !config.log_dir.is_dir() {
        let text = "the data directory is not there. Start or format the node first";
        return Err(SecurityError::new(text).at(config.log_dir.display()).into());
    }
    let users = Some(&settings.users_file).filter(|_| settings.has_login());
    let needed = [users, settings.rules_file.as_ref()].into_iter().zip(texts);
    let mut has_any = false;
    for (path, text) in needed.filter_map(|(path, text)| Some((path?, text))) {
        has_any |= text.is_some();
        let shown = path.display();
        print(&[match text {
            None => format!("{node} has no file for {shown}"),
            Some(text) if install_file(path, &text, args.replace)? => format!("wrote {shown}"),
            Some(_) => format!("{shown} is the same as on {node}"),
        }])?;
    }
    match has_any {
        true => Ok(()),
        false => {
            let text = "it has no file that this node's configuration needs. Choose another node";
            Err(SecurityError::new(text).at(node).into())
        }
    }
}

/// Refuses a node of another cluster. A directory without a cluster id will get that of the voters
/// or bootstrap servers in its configuration.
fn check_cluster(
    config: &ServerConfig,
    address: &(String, u16),
    security: &ClientSecurity,
) -> Result<(), SecurityError> {
    let is_id = |id: &String| !id.is_empty() && id != FROM_QUORUM;
    let id_at =
        |address: &(String, u16)| Some(cluster_at(address, security)?.cluster_id).filter(is_id);
    let voters = config.voters.voters().iter().map(|voter| &voter.endpoint);
    let peers = voters.chain(&config.bootstrap_servers);
    let peers: Vec<_> = (peers.map(|peer| (peer.host.to_string(), peer.port))).collect();
    let meta =
        Meta::read(&config.log_dir).map_err(|error| SecurityError::new(error.to_string()))?;
    let own = meta.map(|meta| meta.cluster_id).filter(is_id);
    if own.is_none() && peers.contains(address) {
        return Ok(());
    }
    let text = match (own.or_else(|| peers.iter().find_map(id_at)), id_at(address)) {
        (Some(own), Some(other)) if own == other => return Ok(()),
        (Some(own), Some(other)) => format!("it belongs to another cluster: {other}, not {own}"),
        (Some(_), None) if peers.contains(address) => return Ok(()),
        (Some(_), None) => "it names no cluster id. That needs DESCRIBE on the cluster".to_owned(),
        (None, _) => "no voter or bootstrap server of this node names its cluster id".to_owned(),
    };
    Err(SecurityError::new(format!(
        "{text}. Name a node of this quorum with --from, or copy the files by hand"
    )))
}
