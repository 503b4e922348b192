//! Reads all committed records of a running quorum, for a backup or a checkpoint.

use super::CliError;
use quorate_archive::progress::Meter;
use quorate_client::internal::{BatchSource, BatchStream, BatchStreamError};
use quorate_client::{Client, OffsetSpec};
use quorate_format::{BatchHeader, Cleanup, CleanupPolicy, ConditionSettings};
use quorate_raft::{ErrorCode, Offset};
use quorate_storage::OFFSET_GAP;

/// Calls `add` for each committed batch from `start`. Returns the end offset of the copy and the
/// cleanup policy at the end. `policy` is the one read before the copy.
///
/// A leader serves offsets below its first segment from its newest snapshot, which omits superseded
/// records. The copy must therefore extend at least to the end of that snapshot. To ensure this, it
/// keeps catching up until one pass was served by a single leader from its segments alone.
pub(super) async fn copy_log(
    client: &mut Client,
    start: Offset,
    policy: Option<CleanupPolicy>,
    meter: &mut Meter,
    mut add: impl FnMut(&BatchHeader, &[u8]) -> Result<(), CliError>,
) -> Result<(Offset, CleanupPolicy), CliError> {
    let begun_at = client.list_offsets(OffsetSpec::FirstSegment).await?;
    let mut stream = BatchStream::new(start, BatchSource::Leader);
    let mut bytes = 0;
    let mut offsets = 0;
    let ended_at = loop {
        let from = stream.position();
        let leader = client.leader_address().cloned();
        let end = client.list_offsets(OffsetSpec::Latest).await?;
        while stream.fetch_before(client, end).await? {
            // Keep batches beyond `end` too, because compaction may have removed all earlier ones.
            while let Some(batch) = stream.next_batch()? {
                bytes += batch.bytes.len() as u64;
                offsets += estimate_used_offsets(stream.position().0 - batch.read_from.0);
                add(&batch.header, &batch.bytes)?;
            }
            let left = estimate_used_offsets((end.0 - stream.position().0).max(0));
            meter.tell(bytes, estimate_total_bytes(bytes, offsets, offsets + left));
        }
        let own = client.list_offsets(OffsetSpec::FirstSegment).await?;
        if own.min(end) <= from && leader.as_ref() == client.leader_address() {
            break own;
        }
    };
    let last_policy = fetch_cleanup_policy(client).await?;
    // Compaction drops tombstones after `delete.retention.ms`, so a slower copy may miss deletions.
    let policies = policy.into_iter().chain([last_policy]);
    let compacted = policies.filter(|policy| policy.cleanup == Cleanup::Compact);
    let shortest = compacted.map(|policy| policy.delete_retention_ms).min();
    match shortest.map(u64::try_from) {
        Some(Ok(ms)) if ended_at > begun_at && meter.elapsed_ms() >= ms => {
            Err(CliError::SavedTooSlowly { ms })
        }
        _ => Ok((stream.position(), last_policy)),
    }
}

/// Fetches the header of the last batch before `end`, or returns `None` if there is none.
pub(super) async fn fetch_header_before(
    client: &mut Client,
    end: Offset,
    source: BatchSource,
) -> Result<Option<BatchHeader>, BatchStreamError> {
    if end == Offset(0) {
        return Ok(None);
    }
    let mut stream = BatchStream::new(Offset(end.0 - 1), source);
    stream.fetch(client).await?;
    Ok(stream.next_batch()?.map(|batch| batch.header))
}

/// Finds the lowest offset that a consumer may fetch, by binary search.
///
/// It is below `earliest` if the last records removed by retention were control records. A consumer
/// at such an offset has missed nothing, and must be able to continue after a restore.
pub(super) async fn lowest_fetchable_offset(
    client: &mut Client,
    earliest: Offset,
) -> Result<Offset, CliError> {
    let mut refused = -1;
    let mut served = earliest.0;
    while served - refused > 1 {
        let middle = refused + (served - refused) / 2;
        match client.fetch(Offset(middle), 0, 1).await {
            Ok(_) => served = middle,
            Err(error) if error.error_code() == Some(ErrorCode::OFFSET_OUT_OF_RANGE) => {
                refused = middle;
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(Offset(served))
}

/// Estimates how many of `offsets` consecutive offsets hold records, excluding the gaps left by
/// restores. A clock-based gap ends at a multiple of one million.
fn estimate_used_offsets(offsets: i64) -> i64 {
    match offsets % OFFSET_GAP {
        used @ ..1_000_000_000 => used,
        with_gap => with_gap % 1_000_000,
    }
}

/// Extrapolates the size of `all` offsets, given that `seen` offsets took `bytes`.
fn estimate_total_bytes(bytes: u64, seen: i64, all: i64) -> u64 {
    let seen = seen.max(1).unsigned_abs();
    let all = all.unsigned_abs();
    let total = u128::from(bytes) * u128::from(all) / u128::from(seen);
    u64::try_from(total).unwrap_or(u64::MAX)
}

/// Returns the quorum's cleanup policy.
pub(super) async fn fetch_cleanup_policy(client: &mut Client) -> Result<CleanupPolicy, CliError> {
    fetch_settings(client, CleanupPolicy::set).await
}

/// Returns the quorum's settings for conditional writes, or `None` if they are the defaults.
pub(super) async fn fetch_condition_settings(
    client: &mut Client,
) -> Result<Option<ConditionSettings>, CliError> {
    let found = fetch_settings(client, ConditionSettings::set).await?;
    Ok((found != ConditionSettings::default()).then_some(found))
}

async fn fetch_settings<T: Default, E>(
    client: &mut Client,
    set: fn(&mut T, &str, Option<&str>) -> Result<(), E>,
) -> Result<T, CliError> {
    let mut settings = T::default();
    for (name, value) in client.log_settings().await? {
        // Skip the settings that do not belong to `T`.
        let _ = set(&mut settings, &name, Some(&value));
    }
    Ok(settings)
}
