//! Reads all committed records of a running quorum, for a backup or a checkpoint.

use super::CliError;
use quorate_client::{Client, ClientError, OffsetSpec};
use quorate_format::{BatchHeader, Cleanup, CleanupPolicy, ConditionSettings, batches};
use quorate_raft::{ErrorCode, Offset};
use quorate_storage::OFFSET_GAP;
use quorate_terminal::progress::Meter;

/// How long the leader may hold a response. It does so only if it lacks committed records.
const WAIT_MS: i32 = 500;
/// Records in each response.
const BYTES_MAX: i32 = 4 << 20;
/// Responses in a row without a new record, after which the copy fails.
const EMPTY_RESPONSES_MAX: u32 = 30;

/// Calls `add` for each committed batch from `start` on. `policy`: that at the start.
/// Returns the end of the copied batches, and the policy at that moment.
///
/// Below the start of its log a leader reads from its newest snapshot, and that lacks records that
/// newer ones replace. So the copy must not end before that snapshot does. That is certain if the
/// last round read nothing but the log.
pub(super) async fn copy_log(
    client: &mut Client,
    start: Offset,
    policy: Option<CleanupPolicy>,
    meter: &mut Meter,
    mut add: impl FnMut(&BatchHeader, &[u8]) -> Result<(), CliError>,
) -> Result<(Offset, Option<CleanupPolicy>), CliError> {
    let begun_at = local_start(client).await?;
    let (mut next, mut bytes, mut offsets, mut empty) = (start, 0, 0, 0);
    let ended_at = loop {
        let (from, leader) = (next, client.leader_address().cloned());
        let end = client.list_offsets(OffsetSpec::Latest).await?;
        while next < end {
            let fetched = client.fetch(next, WAIT_MS, BYTES_MAX).await?.records;
            empty += 1;
            // Batches after `end` count too: compaction may have removed all before them.
            for batch in batches(&fetched) {
                let offset = next;
                let (header, range) = batch.map_err(|source| CliError::Batch { offset, source })?;
                if header.end_offset() > next {
                    bytes += range.len() as u64;
                    offsets += without_gap(header.end_offset().0 - next.0);
                    add(&header, &fetched[range])?;
                    (next, empty) = (header.end_offset(), 0);
                }
            }
            if empty == EMPTY_RESPONSES_MAX {
                return Err(CliError::NoAnswer {
                    seconds: f64::from(EMPTY_RESPONSES_MAX) * f64::from(WAIT_MS) / 1000.0,
                    answers: format!("the leader returns no records from offset {next} to {end}"),
                });
            }
            let left = without_gap((end.0 - next.0).max(0));
            meter.tell(bytes, estimate(bytes, offsets, offsets + left));
        }
        let own = local_start(client).await?;
        if own.min(end) <= from && leader.as_ref() == client.leader_address() {
            break own;
        }
    };
    let last_policy = self::policy(client).await?;
    // A compacted log forgets after a while that a key was deleted.
    let policies = policy.into_iter().chain(last_policy);
    let compacted = policies.filter(|policy| policy.cleanup == Cleanup::Compact);
    let shortest = compacted.map(|policy| policy.delete_retention_ms).min();
    match shortest.map(u64::try_from) {
        Some(Ok(ms)) if ended_at > begun_at && meter.elapsed_ms() >= ms => {
            Err(CliError::SavedTooSlowly { ms })
        }
        _ => Ok((next, last_policy)),
    }
}

/// The lowest offset that a consumer may fetch. It is below `earliest` if retention has last
/// removed only control records. A consumer there has missed nothing, and must continue after a
/// restore.
pub(super) async fn lowest_served(
    client: &mut Client,
    earliest: Offset,
) -> Result<Offset, CliError> {
    let (mut refused, mut served) = (-1, earliest.0);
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

/// About how many of these offsets were used, if restores have left gaps among them. A gap by the
/// clock ends at a multiple of a million.
fn without_gap(offsets: i64) -> i64 {
    match offsets % OFFSET_GAP {
        used @ ..1_000_000_000 => used,
        with_gap => with_gap % 1_000_000,
    }
}

/// How many bytes `all` offsets have if `seen` of them have so many.
fn estimate(bytes: u64, seen: i64, all: i64) -> u64 {
    let (seen, all) = (seen.max(1).unsigned_abs(), all.unsigned_abs());
    let total = u128::from(bytes) * u128::from(all) / u128::from(seen);
    u64::try_from(total).unwrap_or(u64::MAX)
}

/// Where the leader's own log begins. Releases that do not say it keep everything.
pub(super) async fn local_start(client: &mut Client) -> Result<Offset, CliError> {
    match client.list_offsets(OffsetSpec::FirstSegment).await {
        Err(error) if error.error_code() == Some(ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT) => {
            Ok(Offset(0))
        }
        start => Ok(start?),
    }
}

/// How much of its log the quorum keeps; `None` if it is too old to say it.
pub(super) async fn policy(client: &mut Client) -> Result<Option<CleanupPolicy>, CliError> {
    settings(client, CleanupPolicy::set).await
}

/// The settings for conditions, unless they have their defaults.
pub(super) async fn conditions(client: &mut Client) -> Result<Option<ConditionSettings>, CliError> {
    let found = settings(client, ConditionSettings::set).await?;
    Ok(found.filter(|found| *found != ConditionSettings::default()))
}

async fn settings<T: Default, E>(
    client: &mut Client,
    set: fn(&mut T, &str, Option<&str>) -> Result<(), E>,
) -> Result<Option<T>, CliError> {
    let all = match client.log_settings().await {
        Err(ClientError::Unsupported { .. }) => return Ok(None),
        all => all?,
    };
    let mut settings = T::default();
    for (name, value) in all {
        // The log has other settings too.
        let _ = set(&mut settings, &name, Some(&value));
    }
    Ok(Some(settings))
}
