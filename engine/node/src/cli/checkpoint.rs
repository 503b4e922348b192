//! `quorate checkpoint`, which exports all committed records in Kafka's snapshot format.

use super::CliError;
use super::args::{BootstrapAddresses, CheckpointArgs};
use super::connect::{client_options, connect, run_client_command as run_on_quorum};
use super::copy::{copy_log, fetch_cleanup_policy, fetch_header_before};
use super::output::Output;
use quorate_archive::progress::Meter;
use quorate_client::internal::BatchSource;
use quorate_client::{OffsetSpec, Search};
use quorate_format::BatchHeader;
use quorate_raft::Offset;
use quorate_storage::{CheckpointWriter, is_log_dir};
use quorate_wire::ListenerKind;
use std::io;

/// Writes the checkpoint file and prints its path.
pub(super) fn run(args: CheckpointArgs) -> Result<(), CliError> {
    if is_log_dir(&args.to) {
        let why = "a node keeps its log there, and would mistake the file for its own snapshot. \
                   Choose another directory with --to";
        let dir = args.to;
        let source = io::Error::other(why);
        return Err(CliError::Checkpoint { dir, source });
    }
    run_on_quorum(async |search| write_checkpoint(&args, search).await)
}

async fn write_checkpoint(args: &CheckpointArgs, search: Search) -> Result<(), CliError> {
    let BootstrapAddresses(bootstrap) = &args.quorum.bootstrap_servers()?;
    let options = client_options(&args.quorum.topic);
    let mut client = connect(bootstrap, ListenerKind::Client, options, search).await?;
    let start = client.list_offsets(OffsetSpec::Earliest).await?;
    if start > Offset(0) {
        return Err(CliError::Trimmed { start });
    }
    let end = client.list_offsets(OffsetSpec::Latest).await?;
    let Some(mut last) = fetch_header_before(&mut client, end, BatchSource::Leader).await? else {
        return Err(CliError::NothingCommitted);
    };
    let checkpoint = CheckpointWriter::create(&args.to, end, last.epoch, last.max_timestamp);
    let mut checkpoint = checkpoint.map_err(|source| CliError::Checkpoint {
        dir: args.to.clone(),
        source,
    })?;
    // Ignore errors, because a read-only user may lack permission to read the policy.
    let policy = fetch_cleanup_policy(&mut client).await.ok();
    let mut meter = Meter::new("saved", false);
    let add = |header: &BatchHeader, batch: &[u8]| {
        last = *header;
        Ok(checkpoint.add(batch)?)
    };
    let (end, _) = copy_log(&mut client, start, policy, &mut meter, add).await?;
    checkpoint.set_final_end_and_timestamp(end, last.epoch, last.max_timestamp)?;
    let path = checkpoint.finish()?;
    let mut out = Output::new();
    out.write_line(path.display())?;
    Ok(out.flush()?)
}
