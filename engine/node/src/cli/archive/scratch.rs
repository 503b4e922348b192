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
use crate::cli::shell_word;
use crate::dev::certs::Authority;
use crate::host::{run_node, signals};
use quorate_archive::{Catalog, RestorePlan};
use quorate_config::meta_properties::FROM_QUORUM;
use quorate_config::sources::Sources;
use quorate_format::wall_clock::unix_ms;
use quorate_format::{Cleanup, LoggedVoters};
use quorate_raft::Offset;
use quorate_runtime::start::directory::format_if_empty;
use quorate_runtime::start::server::Purpose;
use quorate_storage::turn_backup_into_log;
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
/// The size of a segment, which the node fills with zeros. Only groups write to this log.
const SEGMENT_BYTES: &str = "8388608";
const RACK_PREFIX: &str = "moment-before-";
/// The number of later clusters whose ids fit into a rack.
const SUCCESSORS_MAX: usize = 6;

/// The moment that a scratch quorum serves. Its log does not show that, so its voter's rack does.
pub(in crate::cli) struct ServedMoment {
    /// The offset before which the quorum has all records.
    pub(in crate::cli) end: Offset,
    /// The id of the archived cluster.
    pub(in crate::cli) cluster_id: String,
    /// The ids of the clusters that have continued the archive since.
    pub(in crate::cli) successor_ids: Vec<String>,
}

impl ServedMoment {
    fn new(catalog: &Catalog, plan: &RestorePlan) -> Self {
        let run = plan.last_run();
        let mut ids = Vec::from_iter(
            catalog
                .runs_since(run.chain)
                .rev()
                .map(|run| &run.cluster_id),
        );
        ids.dedup();
        let others = ids.into_iter().filter(|id| **id != run.cluster_id);
        Self {
            end: Offset(plan.end_offset),
            cluster_id: run.cluster_id.clone(),
            successor_ids: others.take(SUCCESSORS_MAX).cloned().collect(),
        }
    }

    fn to_rack(&self) -> String {
        let ids = [std::slice::from_ref(&self.cluster_id), &self.successor_ids].concat();
        format!("{RACK_PREFIX}{}-of-{}", self.end, ids.join("+"))
    }

    /// Returns the moment of a scratch quorum, or `None` for another quorum.
    pub(in crate::cli) fn of(cluster: &DescribeClusterResponse) -> Option<Self> {
        let rack = cluster.brokers.first()?.rack.as_deref()?;
        let (end, ids) = rack.strip_prefix(RACK_PREFIX)?.split_once("-of-")?;
        let mut ids = ids.split('+').map(str::to_owned);
        Some(Self {
            end: Offset(end.parse().ok()?),
            cluster_id: ids.next()?,
            successor_ids: ids.collect(),
        })
    }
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
    let mut policy = plan.metadata.voters.policy.unwrap_or_default();
    // Retention would go on removing the records that the operator has come for.
    if policy.cleanup == Cleanup::Delete {
        policy.cleanup = Cleanup::Keep;
    }
    // The backup becomes the voter's snapshot, so it must not name the archived quorum.
    plan.metadata.voters = LoggedVoters::with_only_cleanup_policy(policy);
    FROM_QUORUM.clone_into(&mut plan.metadata.cluster_id);
    // Producers batch unrelated writes, so the last good value may share a batch with the mistake.
    if let Some(end) = args.before_offset.filter(|end| plan.end_offset < end.0) {
        tracing::warn!(
            "offset {end} lies within a batch, of which the moment has the earlier records. If \
             that batch was one atomic write, use --before-offset {} to leave all of it out",
            plan.end_offset
        );
        plan.end_offset = end.0;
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
    for (key, value) in [
        ("node.id", "1"),
        ("process.roles", "controller"),
        ("metadata.log.dir", &data),
        ("listeners", &listeners),
        ("controller.listener.names", "CONTROLLER"),
        ("controller.quorum.voters", &format!("1@{peers}")),
        ("quorum.founding", "all"),
        ("admin.listener", "none"),
        ("broker.rack", &ServedMoment::new(&catalog, &plan).to_rack()),
        ("metadata.log.segment.bytes", SEGMENT_BYTES),
        ("internal.quorum.new.addresses", "true"),
        ("internal.quorum.scratch", "true"),
        ("log.dirs.any.file.system", "true"),
    ] {
        settings.set(SOURCE_NAME, key, value);
    }
    let client_config = is_secured.then(|| require_certificate(dir.path(), &mut settings));
    let client_config = client_config.transpose()?;
    let (config, _) = settings.read().map_err(Failure::Refused)?;
    format_if_empty(&config, None)?;
    turn_backup_into_log(&backup, &config.topic_dir(), &[config.node_id])?;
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
    let flag = |name| {
        config.map_or(String::new(), |path| {
            format!(" {name} {}", shell_word(path))
        })
    };
    let (to_read, to_copy) = (flag("--command-config"), flag("--from-config"));
    out.write_line(format!("serving {}. Stop it with Ctrl-C", plan.describe()))?;
    out.write_line(format!(
        "  quorate list --bootstrap-server {address}{to_read}"
    ))?;
    out.write_line(format!(
        "  quorate copy-keys '' --from {address}{to_copy} --dry-run"
    ))?;
    out.flush()
}
