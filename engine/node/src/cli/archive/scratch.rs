//! `quorate archive open`, which serves one moment of an archive from a single, read-only voter.
//!
//! The voter takes free loopback ports, because clients would follow a restored quorum at their old
//! addresses. Every user of the machine can reach those ports. So the data of a secured quorum is
//! served only to a certificate that is made for this process, in a private directory.

use super::moment::{plan_moment, read_catalog};
use super::users::omits_users;
use crate::cli::args::MomentArgs;
use crate::cli::error::{CliError, Failure};
use crate::cli::output::Output;
use crate::dev::certs::Authority;
use crate::host::{run_node, signals};
use quorate_archive::RestorePlan;
use quorate_config::sources::Sources;
use quorate_format::Cleanup;
use quorate_format::wall_clock::unix_ms;
use quorate_raft::Offset;
use quorate_runtime::start::restore::restore_if_needed;
use quorate_runtime::start::server::Purpose;
use quorate_wire::describe_cluster::DescribeClusterResponse;
use serde_json::json;
use std::fs::{self, Permissions};
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

const SOURCE_NAME: &str = "the scratch quorum";
/// A node warns of a certificate that has less than 30 days left.
const CERTIFICATE_DAYS: u64 = 90;
/// The voter's rack is this text and the end of its moment, which the restored log does not show.
const RACK_PREFIX: &str = "moment-before-";

/// Returns the offset before which a scratch quorum's moment lies, or `None` for another quorum.
pub(in crate::cli) fn served_end_offset(cluster: &DescribeClusterResponse) -> Option<Offset> {
    let rack = cluster.brokers.first()?.rack.as_deref()?;
    rack.strip_prefix(RACK_PREFIX)?.parse().ok().map(Offset)
}

pub(super) fn run(args: &MomentArgs, as_json: bool) -> Result<(), Failure> {
    let catalog = read_catalog(args)?;
    let mut plan = plan_moment(&catalog, args)?;
    if plan.metadata.state.state_machine.is_some() {
        return Err(Failure::Refused(
            "the archive belongs to a state machine, which only its own program can run. Use \
             `quorate archive restore`, or `quorate-etcd extract`"
                .to_owned(),
        ));
    }
    let mut is_secured = remove_access_control(&mut plan);
    is_secured |= catalog
        .use_newest_users(&mut plan, None, omits_users)
        .is_err();
    is_secured |= remove_access_control(&mut plan);
    // Retention would go on removing the records that the operator has come for.
    if let Some(policy) = &mut plan.metadata.voters.policy
        && policy.cleanup == Cleanup::Delete
    {
        policy.cleanup = Cleanup::Keep;
    }
    let mut builder = tempfile::Builder::new();
    let private = Permissions::from_mode(0o700);
    let dir = builder
        .prefix("quorate-scratch-")
        .permissions(private)
        .tempdir()?;
    let backup = dir.path().join("moment.backup");
    plan.write(&backup)?;

    let [clients, peers] = free_addresses()?;
    let mut settings = Sources::new(SOURCE_NAME, None);
    let listeners = format!("CLIENT://{clients},CONTROLLER://{peers}");
    let data = dir.path().join("data").display().to_string();
    // The moment ends earlier than requested if that offset is in the middle of a batch.
    let end = args.before_offset.unwrap_or(Offset(plan.end_offset));
    for (key, value) in [
        ("node.id", "1"),
        ("process.roles", "controller"),
        ("metadata.log.dir", &data),
        ("listeners", &listeners),
        ("controller.listener.names", "CONTROLLER"),
        ("controller.quorum.voters", &format!("1@{peers}")),
        ("quorum.founding", "all"),
        ("admin.listener", "none"),
        ("broker.rack", &format!("{RACK_PREFIX}{end}")),
        ("internal.quorum.scratch", "true"),
        ("log.dirs.any.file.system", "true"),
    ] {
        settings.set(SOURCE_NAME, key, value);
    }
    let client_config = is_secured.then(|| require_certificate(dir.path(), &mut settings));
    let client_config = client_config.transpose()?;
    let (config, _) = settings.read().map_err(Failure::Refused)?;
    restore_if_needed(&config, Some(&backup)).map_err(CliError::from)?;
    fs::remove_file(&backup)?;
    print_address(&plan, clients, client_config.as_deref(), as_json)?;
    signals::stop_on_hangup();
    Ok(run_node(config, Purpose::Start)?)
}

/// Takes the users and the protection out of the backup, and returns whether it had any.
fn remove_access_control(plan: &mut RestorePlan) -> bool {
    let was_secured = quorate_archive::is_secured(&plan.metadata);
    plan.metadata.state.access_tables = None;
    plan.metadata.access_control_flags = 0;
    was_secured
}

fn free_addresses() -> io::Result<[SocketAddr; 2]> {
    let first = TcpListener::bind("127.0.0.1:0")?;
    let second = TcpListener::bind("127.0.0.1:0")?;
    Ok([first.local_addr()?, second.local_addr()?])
}

/// Makes both listeners require a new certificate, and returns the settings file for clients.
fn require_certificate(dir: &Path, settings: &mut Sources) -> Result<PathBuf, CliError> {
    let authority = Authority::open(&dir.join("certs"), unix_ms().unsigned_abs() / 1000)?;
    let own = authority.issue("scratch", &["127.0.0.1".to_owned()], CERTIFICATE_DAYS)?;
    let mut for_clients = "security.protocol=SSL\n".to_owned();
    for (store, path) in [("keystore", own), ("truststore", authority.path())] {
        let (key, path) = (format!("ssl.{store}.location"), path.display().to_string());
        for_clients += &format!(
            "ssl.{store}.type=PEM\n{key}={}\n",
            path.replace('\\', "\\\\")
        );
        settings.set(SOURCE_NAME, &key, path);
    }
    let protocols = "CLIENT:SSL,CONTROLLER:SSL";
    settings.set(SOURCE_NAME, "listener.security.protocol.map", protocols);
    settings.set(SOURCE_NAME, "ssl.client.auth", "required");
    let path = dir.join("client.properties");
    fs::write(&path, for_clients)?;
    Ok(path)
}

fn print_address(
    plan: &RestorePlan,
    address: SocketAddr,
    config: Option<&Path>,
    as_json: bool,
) -> io::Result<()> {
    let mut out = Output::new();
    if as_json {
        out.write_json(&json!({
            "bootstrap_server": address.to_string(),
            "command_config": config.map(|path| path.display().to_string()),
            "end_offset": plan.end_offset,
        }))?;
        return out.flush();
    }
    let flag = |name| config.map_or(String::new(), |path| format!(" {name} {}", path.display()));
    let (to_read, to_copy) = (flag("--command-config"), flag("--from-config"));
    out.write_line(format!("serving {}. Stop it with Ctrl-C", plan.describe()))?;
    out.write_line(format!(
        "  quorate list --bootstrap-server {address}{to_read}"
    ))?;
    out.write_line(format!(
        "  quorate copy-keys PREFIX --from {address}{to_copy}"
    ))?;
    out.flush()
}
