//! `quorate security copy`, which downloads the users and ACL files from another node over TLS.

use crate::cli::CliError;
use crate::cli::args::{BootstrapAddresses, CopyArgs};
use crate::cli::output::print_lines;
use quorate_config::ServerConfig;
use quorate_config::meta_properties::{FROM_QUORUM, Meta};
use quorate_net::access::{ask, fetch_user_and_acl_files};
use quorate_security::{
    ClientSecurity, SecurityError, install_security_file, load_node_client_security,
};
use quorate_wire::ApiResponse;
use quorate_wire::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};

pub(in crate::cli) fn copy_user_and_acl_files(args: &CopyArgs) -> Result<(), CliError> {
    let config = match args.node.config_path_if_only_flag() {
        Some(file) => ServerConfig::from_file(file)?,
        None => crate::cli::start::build_config(&args.node).map_err(SecurityError::new)?,
    };
    let settings = &config.security;
    let own = match &args.command_config {
        Some(path) => ClientSecurity::from_file(path)?,
        None => {
            load_node_client_security(settings).map_err(|error| error.at(config.path.display()))?
        }
    };
    let own = own.without_plaintext_fallback().ok_or_else(|| {
        SecurityError::new(
            "the files are copied only over TLS, and these settings do not encrypt. Name an \
             encrypted listener with --from, and its settings with --command-config",
        )
    })?;
    let BootstrapAddresses(from) = &args.from;
    let [from] = &from[..] else {
        return Err(SecurityError::new("--from takes the address of one node").into());
    };
    let node = from.to_string();
    let address = (from.host.to_string(), from.port);
    let texts = fetch_user_and_acl_files(&address, &own).map_err(|error| error.at(&node))?;
    ensure_same_cluster(&config, &address, &own).map_err(|error| error.at(&node))?;
    if !config.log_dir.is_dir() {
        let text = "the data directory does not exist. Start or format the node first";
        return Err(SecurityError::new(text).at(config.log_dir.display()).into());
    }
    let users = settings.has_login().then_some(&settings.users_file);
    let needed = [users, settings.rules_file.as_ref()].into_iter().zip(texts);
    let mut has_any = false;
    for (path, text) in needed.filter_map(|(path, text)| Some((path?, text))) {
        has_any |= text.is_some();
        let shown = path.display();
        print_lines(&[match text {
            None => format!("{node} has no file for {shown}"),
            Some(text) if install_security_file(path, &text, args.replace)? => {
                format!("wrote {shown}")
            }
            Some(_) => format!("{shown} is the same as on {node}"),
        }])?;
    }
    if has_any {
        Ok(())
    } else {
        let text = "the source node has no file that this node's configuration needs. Choose \
                        another node";
        Err(SecurityError::new(text).at(node).into())
    }
}

/// Checks that the node at `address` belongs to this node's cluster. If the local directory has no
/// cluster ID yet, the ID of the configured voters or bootstrap servers is used.
fn ensure_same_cluster(
    config: &ServerConfig,
    address: &(String, u16),
    security: &ClientSecurity,
) -> Result<(), SecurityError> {
    let is_id = |id: &String| !id.is_empty() && id != FROM_QUORUM;
    let id_at = |address: &(String, u16)| {
        Some(describe_cluster(address, security)?.cluster_id).filter(is_id)
    };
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
        (Some(own), Some(other)) => {
            format!("the source node belongs to another cluster: {other}, not {own}")
        }
        (Some(_), None) if peers.contains(address) => return Ok(()),
        (Some(_), None) => {
            "the source node did not report its cluster id, which requires the DESCRIBE permission \
             on the cluster"
                .to_owned()
        }
        (None, _) => "no voter or bootstrap server of this node reported a cluster id".to_owned(),
    };
    Err(SecurityError::new(format!(
        "{text}. Name a node of this quorum with --from, or copy the files by hand"
    )))
}

fn describe_cluster(
    address: &(String, u16),
    security: &ClientSecurity,
) -> Option<DescribeClusterResponse> {
    match ask(address, &DescribeClusterRequest::default().into(), security) {
        Ok(ApiResponse::DescribeCluster(cluster)) => Some(cluster),
        _ => None,
    }
}
