//! Stores the keys that `quorate copy-keys` has chosen, whatever their size.
//!
//! The source may have a key or a value that the client's own writes refuse, because a Kafka
//! producer has written or compressed it. So this module builds the batches itself, and compresses
//! one that is too large.
//!
//! A value can also fill its batch so completely that no condition fits. Its key is read just
//! before an unconditional write instead. If the log then shows another write in between, that one
//! is repeated, so that it is not lost.

use super::{KeyCopy, print_note};
use crate::cli::error::Failure;
use crate::cli::output::{Output, ignore_broken_pipe};
use bytes::Bytes;
use futures_util::future::join_all;
use quorate_client::{Client, Condition, KeyError};
use quorate_format::wall_clock::unix_ms;
use quorate_format::{BATCH_BYTES_MAX, BatchBuilder, Codec, NewRecord, compress_batch};

/// The size up to which keys share a write. A read by key loads the key's whole batch.
const WRITE_BYTES_MAX: usize = 16 << 10;

/// The number of writes that are sent before the first of them is awaited.
const CONCURRENT_WRITES: usize = 64;

/// A key, its value or `None` for a deletion, and the condition of its write.
type Record<'a> = (&'a [u8], Option<&'a [u8]>, Option<&'a Condition>);

/// Stores `copies`, and prints each key that is stored. A key that is refused for its size does not
/// stop the others.
pub(super) async fn write_and_print(
    target: &Client,
    copies: &[KeyCopy],
    is_dry_run: bool,
) -> Result<(), Failure> {
    let (mut out, mut failure) = (Output::new(), None);
    for window in group_into_writes(copies).chunks(CONCURRENT_WRITES) {
        let writes = window.iter().map(async |group| match is_dry_run {
            true => Ok(Vec::from_iter(*group)),
            false => write_unchanged_keys(target, group).await,
        });
        let mut must_stop = false;
        for (group, written) in window.iter().zip(join_all(writes).await) {
            match written {
                Ok(written) => {
                    for copy in written {
                        ignore_broken_pipe(out.write_bytes_line(&[&copy.entry.key]))?;
                    }
                }
                Err(Failure::Key(KeyError::Invalid(reason))) => {
                    print_note(&group[0].entry.key, &format!("is not copied: {reason}"))?;
                    let text = "some keys are not copied. The lines above name them";
                    failure.get_or_insert_with(|| Failure::Refused(text.to_owned()));
                }
                Err(error) => (failure, must_stop) = (Some(error), true),
            }
        }
        ignore_broken_pipe(out.flush())?;
        if must_stop {
            break;
        }
    }
    failure.map_or(Ok(()), Err)
}

fn group_into_writes(mut rest: &[KeyCopy]) -> Vec<&[KeyCopy]> {
    let mut groups = Vec::new();
    while !rest.is_empty() {
        let mut bytes = 0;
        let fits = |copy: &&KeyCopy| {
            bytes += copy.entry.key.len() + copy.entry.value.len();
            bytes <= WRITE_BYTES_MAX
        };
        let (group, later) = rest.split_at(rest.iter().take_while(fits).count().max(1));
        groups.push(group);
        rest = later;
    }
    groups
}

/// Returns a batch of `records`, unless it is too large with each codec.
fn build_batch<'a>(records: impl IntoIterator<Item = Record<'a>>) -> Option<Bytes> {
    let (mut builder, timestamp) = (BatchBuilder::produced(), unix_ms());
    for (key, value, condition) in records {
        let condition = condition.map(|condition| (condition.name(), condition.value()));
        let header = (condition.as_ref()).map(|(name, value)| (*name, Some(&**value)));
        builder.push(NewRecord {
            timestamp,
            key: Some(key),
            value,
            headers: header.as_slice(),
        });
    }
    let plain = builder.build();
    if plain.len() <= BATCH_BYTES_MAX {
        return Some(plain.into());
    }
    let codecs = [Codec::Lz4, Codec::Zstd, Codec::Gzip, Codec::Snappy].into_iter();
    let mut compressed = codecs.filter_map(|codec| compress_batch(&plain, codec));
    (compressed.find(|batch| batch.len() <= BATCH_BYTES_MAX)).map(Bytes::from)
}

/// Stores `group`, and returns its copies without those whose keys somebody has changed meanwhile.
async fn write_unchanged_keys<'a>(
    target: &Client,
    group: &'a [KeyCopy],
) -> Result<Vec<&'a KeyCopy>, Failure> {
    let mut copies = Vec::from_iter(group);
    while !copies.is_empty() {
        let records = copies.iter().map(|KeyCopy { entry, condition }| {
            (&*entry.key, Some(&*entry.value), Some(condition))
        });
        let changed = match build_batch(records) {
            Some(batch) => match target.append(batch).await {
                Ok(_) => break,
                Err(KeyError::ConditionFailed(failed)) => failed.record as usize,
                Err(error) => return Err(error.into()),
            },
            // Such a large value has a group of its own.
            None if write_without_condition(target, copies[0]).await? => break,
            None => 0,
        };
        let changed = copies.remove(changed);
        print_note(&changed.entry.key, "has just changed, so it stays")?;
    }
    Ok(copies)
}

/// Stores a value that leaves no space for its condition. Returns `false` if the key has changed.
async fn write_without_condition(target: &Client, copy: &KeyCopy) -> Result<bool, KeyError> {
    const TOO_LARGE: KeyError = KeyError::Invalid("no codec fits its value into 8 MiB");
    let key = &*copy.entry.key;
    let batch = build_batch([(key, Some(&*copy.entry.value), None)]).ok_or(TOO_LARGE)?;
    let before = target.get(key).await?;
    if before.unchanged() != copy.condition {
        return Ok(false);
    }
    let offset = target.append(batch).await?;
    let mut watch = target.watch(key, Some(before.end)).await?;
    let mut overwritten = None;
    while watch.position() < offset {
        let mut changes = watch.next().await?.into_iter();
        overwritten = (changes.rfind(|one| one.key == key && one.offset < offset)).or(overwritten);
    }
    let Some(other) = overwritten else {
        return Ok(true);
    };
    let record = (
        key,
        other.value.as_deref(),
        Some(&Condition::Offset(offset)),
    );
    match target.append(build_batch([record]).ok_or(TOO_LARGE)?).await {
        Ok(_) | Err(KeyError::ConditionFailed(_)) => Ok(false),
        Err(error) => Err(error),
    }
}
