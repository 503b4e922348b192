//! `quorate checkpoint`, which exports all committed records in Kafka's snapshot format.

use super::CliError;
use super::args::{BootstrapAddresses, CheckpointArgs};
use super::connect::{client_options, connect, run_client_command as run_on_quorum};
use super::copy::{copy_log, fetch_cleanup_policy};
use super::output::Output;
use quorate_archive::progress::Meter;
use quorate_client::{Client, OffsetSpec, Search};
use quorate_format::{BatchHeader, batches};
use quorate_raft::Offset;
use quorate_storage::{CheckpointWriter, is_log_dir};
use quorate_wire::ListenerKind;
use std::io;

/// The maximum wait of a Fetch. It is zero because the requested records are already committed.
const FETCH_WAIT_MS: i32 = 0;
/// The maximum number of record bytes per Fetch response.
const FETCH_BYTES_MAX: i32 = 1 << 20;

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
    let Some(mut last) = fetch_preceding_batch_header(&mut client, end).await? else {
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

/// Fetches the header of the last batch before `end`, or returns `None` if there is none.
async fn fetch_preceding_batch_header(
    client: &mut Client,
    end: Offset,
) -> Result<Option<BatchHeader>, CliError> {
    if end == Offset(0) {
        return Ok(None);
    }
    let last = Offset(end.0 - 1);
    let fetched = client
        .fetch(last, FETCH_WAIT_MS, FETCH_BYTES_MAX)
        .await?
        .records;
    let batch = batches(&fetched).next().transpose();
    Ok(batch
        .map_err(corrupt_batch_error(last))?
        .map(|(header, _)| header))
}

fn corrupt_batch_error(offset: Offset) -> impl Fn(quorate_format::BatchError) -> CliError {
    move |source| CliError::Batch { offset, source }
}
