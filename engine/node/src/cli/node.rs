//! The commands that create and run nodes: `format`, `random-uuid`, `server` and `dev`.

use super::CliError;
use super::args::{Access, Bootstrap, BootstrapAddresses, DevArgs, FormatArgs, Quorum, ServerArgs};
use super::connect::load_client_security;
use super::output::Output;
use super::voters::{POLL_INTERVAL, print_voters, run_voter_change, sleep_poll_interval};
use crate::dev::{self as dev, DevOptions, RunningQuorum, VoterLogging};
use crate::host::run_node;
use quorate_archive::progress::Meter;
use quorate_client::ClientError;
use quorate_config::format::{
    self, BackupSource, FirstVoters, FormatError, FormatRequest, Formatted, Meta,
};
use quorate_config::{ServerConfig, meta_properties, uuid};
use quorate_format::wall_clock::unix_secs;
use quorate_raft::{ErrorCode, NodeId};
use quorate_runtime::machine::file_system::{check_data_dirs, warn_of_durability_risk};
use quorate_runtime::machine::mount;
use quorate_runtime::start::flush_method;
use quorate_runtime::start::server::Purpose;
use quorate_security::{BackupAccessSummary, prepare_restore, require_acl_file};
use quorate_storage::{FileDisk, GapRule, open_snapshot};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal, getpid, getppid, kill_process, pidfd_open};
use std::path::Path;
use std::time::Duration;
use std::{fs, thread};

/// The maximum time to wait for a running `quorate dev` to start a new voter.
const VOTER_START_TIMEOUT: Duration = Duration::from_secs(10);

fn read_config(path: &Path) -> Result<ServerConfig, CliError> {
    let (config, warnings) = ServerConfig::with_warnings(path)?;
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    Ok(config)
}

/// Formats the configured data directory, optionally from a backup, and prints its identity.
pub(super) fn format_data_dir(args: &FormatArgs) -> Result<(), CliError> {
    let config = read_config(&args.config)?;
    let request = FormatRequest {
        cluster_id: args.cluster_id.as_deref(),
        ignore_formatted: args.ignore_formatted,
        now_s: unix_secs(),
    };
    check_file_system(&config)?;
    mount::warn_of_barriers(&[&config.log_dir, &config.topic_dir()]);
    let first = match &args.initial_controllers {
        Some(voters) => FirstVoters::These(voters.clone()),
        None if args.standalone => FirstVoters::OnlyThis,
        None => FirstVoters::Configured,
    };
    let mut meter = Meter::new("copied", false);
    let bytes_total = args.from.as_ref().and_then(|path| fs::metadata(path).ok());
    let bytes_total = bytes_total.map_or(0, |file| file.len());
    let mut bytes = 0;
    let mut progress = |batch: quorate_format::BatchHeader| {
        bytes += batch.size as u64;
        meter.tell(bytes, bytes_total);
    };
    let from = args.from.as_ref().map(|path| BackupSource {
        path,
        progress: &mut progress,
    });
    // Formatting reports a backup that cannot be read, and a directory that is in use.
    if let Some(Ok(saved)) = args
        .from
        .as_deref()
        .map(BackupAccessSummary::from_backup_file)
        && matches!(Meta::read(&config.log_dir), Ok(None))
    {
        prepare_restore(&config.security, &config.log_dir, &saved)?;
    }
    let formatted = format::format_with_offset_gap(
        &config,
        request,
        &first,
        from.zip(Some(GapRule::fixed_or_clock_based(args.gap.offset_gap))),
    )?;
    let (verb, meta) = match &formatted {
        Formatted::New(meta) => ("formatted", meta),
        Formatted::Already(meta) => ("was already formatted (nothing changed)", meta),
    };
    let Meta {
        cluster_id,
        node_id,
        directory_id,
    } = meta;
    let mut out = Output::new();
    out.write_line(format_args!(
        "{} {verb} for node {node_id} of cluster {cluster_id}, directory id {}",
        config.log_dir.join(meta_properties::FILE_NAME).display(),
        uuid::encode(*directory_id)
    ))?;
    if let (Formatted::New(_), Some(backup)) = (&formatted, &args.from) {
        let saved = BackupAccessSummary::from_backup_file(backup)?;
        let rules = require_acl_file(&config.security, &config.log_dir)?;
        out.write_line(restore_summary(backup, args.gap.offset_gap)?)?;
        if saved.is_stored_in_log {
            out.write_line(saved.restore_message())?;
        } else if let Some(rules) = rules.filter(|file| !file.exists()) {
            out.write_line(format_args!(
                "this backup has no access rules. The node serves no client until {} is there. An \
                 empty file gives each user all rights",
                rules.display()
            ))?;
        } else if config.security.has_login() || config.security.rules_file.is_some() {
            out.write_line(
                "this backup has no users and no rules, so those of users.txt and acls.txt count. \
                 Check that the files have none that were removed",
            )?;
        }
    }
    if let Some(method) = &args.flush_method {
        store_flush_method(&config, method)?;
        out.write_line(format_args!("stored: log.flush.method=auto uses {method}"))?;
    }
    Ok(out.flush()?)
}

/// Returns a message that describes the restored records and the offset at which new records begin.
fn restore_summary(backup: &Path, offset_gap: Option<i64>) -> Result<String, CliError> {
    let info = open_snapshot(&FileDisk, backup)?;
    let policy = info.voters.and_then(|set| set.voters.policy);
    let end = info.id.offset.0;
    let begin = match offset_gap.map(|gap| end + gap) {
        None => "an offset that follows the clock at the first election".to_owned(),
        Some(start) => format!("offset {start}"),
    };
    Ok(format!(
        "restored the records before offset {end}, with cleanup.policy={}. New records begin at \
         {begin}{}",
        policy.unwrap_or_default().cleanup,
        match offset_gap {
            Some(0) => "",
            _ => ", so that no offset is used twice",
        }
    ))
}

fn store_flush_method(config: &ServerConfig, method: &str) -> Result<(), FormatError> {
    flush_method::store(config, method).map_err(|source| FormatError::Io {
        operation: "write",
        path: config.log_dir.join(flush_method::FILE_NAME),
        source,
    })
}

/// Checks that the file system is suitable before a new data directory is formatted. An already
/// formatted directory is skipped.
fn check_file_system(config: &ServerConfig) -> Result<(), CliError> {
    let dir = &config.log_dir;
    if Meta::read(dir).map_err(FormatError::from)?.is_none() {
        fs::create_dir_all(dir).map_err(|source| FormatError::Io {
            operation: "create the directory",
            path: dir.clone(),
            source,
        })?;
        warn_of_durability_risk(&check_data_dirs(config, config.allows_any_file_system)?);
    }
    Ok(())
}

/// Prints a random id.
pub(super) fn random_uuid() -> Result<(), CliError> {
    let mut out = Output::new();
    out.write_line(uuid::encode(uuid::random()?))?;
    Ok(out.flush()?)
}

/// Runs a node from a configuration file until it receives a stop signal.
pub(super) fn run_server(args: &ServerArgs) -> Result<(), CliError> {
    if let Some(parent) = args.die_with_parent {
        exit_with_parent(parent)?;
    }
    if args.for_trial {
        let mut config = ServerConfig::from_file(&args.config)?;
        // `quorate dev` formats all voters together, and never starts one that has lost its data.
        config.skips_bootstrap_wait = true;
        Ok(run_node(config, Purpose::Trial)?)
    } else {
        let config = read_config(&args.config)?;
        config.check_closed_to_network()?;
        Ok(run_node(config, Purpose::Production)?)
    }
}

/// Runs voters on this machine, or one of them in the foreground.
pub(super) fn run_dev_quorum(args: DevArgs, logging: VoterLogging) -> Result<(), CliError> {
    let options = DevOptions {
        voters: args.voters,
        dir: args.dir,
        base_port: args.base_port,
        json: args.json,
        logging,
        now_s: unix_secs(),
    };
    if args.add_voter {
        return add_dev_voter(&options);
    }
    if let Some(id) = args.remove_voter {
        return remove_dev_voter(&options, id);
    }
    let topic_key = quorate_config::keys::TOPIC_NAME.name.to_owned();
    let mut settings = args.set;
    settings.extend(args.topic.map(|topic| (topic_key, topic)));
    match args.only {
        None => Ok(dev::run_quorum(&options, args.secure, &settings)?),
        Some(id) => Ok(run_node(dev::only(&options, id)?, Purpose::Trial)?),
    }
}

/// Creates a node, waits for the running `quorate dev` to start it, and adds it as a voter.
fn add_dev_voter(options: &DevOptions) -> Result<(), CliError> {
    let quorum = RunningQuorum::find(options)?;
    let bootstrap = Bootstrap::from_dev_quorum(&quorum);
    load_client_security(&bootstrap.quorum.access)?;
    run_voter_change(&bootstrap, async |client| {
        // Try first, so that no directory is created if the quorum cannot add voters.
        let next = client.add_voter(quorum.next_id()?).await;
        let is_missing = |done: &Result<(), ClientError>| {
            let error = done.as_ref().err().and_then(ClientError::error_code);
            error == Some(ErrorCode::VOTER_NOT_FOUND)
        };
        if !is_missing(&next) {
            next?;
        }
        let id = quorum.make_voter(options.now_s)?;
        let mut tries = VOTER_START_TIMEOUT.as_millis() / POLL_INTERVAL.as_millis();
        loop {
            let added = client.add_voter(id).await;
            if !is_missing(&added) {
                added?;
                print_voters(client).await?;
                // A change of users or rules may have missed the node during its start.
                return Ok(RunningQuorum::find(options)?.check_users_and_acls_match()?);
            }
            if tries == 0 {
                let dir = options.dir.clone();
                return Err(CliError::DevNodeMissing { id, dir });
            }
            tries -= 1;
            sleep_poll_interval();
        }
    })
}

/// Removes a voter from the quorum, and marks it so that the running `quorate dev` stops it.
fn remove_dev_voter(options: &DevOptions, id: NodeId) -> Result<(), CliError> {
    let quorum = RunningQuorum::find(options)?;
    let bootstrap = Bootstrap::from_dev_quorum(&quorum);
    load_client_security(&bootstrap.quorum.access)?;
    run_voter_change(&bootstrap, async |client| {
        let removed = client.remove_voter(id).await;
        // The voter may already have been removed with another command.
        let error = removed.as_ref().err().and_then(ClientError::error_code);
        if error != Some(ErrorCode::VOTER_NOT_FOUND) || !quorum.has(id) {
            removed?;
        }
        quorum.note_removed(id)?;
        print_voters(client).await
    })
}

impl Bootstrap {
    fn from_dev_quorum(quorum: &RunningQuorum) -> Self {
        let quorum = Quorum {
            bootstrap_server: Some(BootstrapAddresses(quorum.addresses())),
            topic: quorum.topic().to_owned(),
            access: Access {
                command_config: quorum.client_file(),
                secret: None,
            },
        };
        Self {
            quorum,
            bootstrap_controller: None,
        }
    }
}

/// Stops this process gracefully when `parent` exits, so that voters do not outlive their
/// supervisor.
///
/// This uses a pidfd because `PR_SET_PDEATHSIG` fires once per thread of a killed parent, and a
/// second SIGTERM would cut the graceful shutdown short.
fn exit_with_parent(parent: i32) -> Result<(), CliError> {
    let gone = CliError::ParentGone { parent };
    let Some(pid) = Pid::from_raw(parent) else {
        return Err(gone);
    };
    let Ok(handle) = pidfd_open(pid, PidfdFlags::empty()) else {
        return Err(gone);
    };
    // The parent may have exited already, and its process ID may have been reused.
    if getppid() != Some(pid) {
        return Err(gone);
    }
    let watch = move || {
        let mut ends = [PollFd::new(&handle, PollFlags::IN)];
        while poll(&mut ends, None) == Err(Errno::INTR) {}
        // A process is always permitted to signal itself.
        let _ = kill_process(getpid(), Signal::TERM);
    };
    let thread = thread::Builder::new().name("parent-watch".into());
    thread.spawn(watch)?;
    Ok(())
}
