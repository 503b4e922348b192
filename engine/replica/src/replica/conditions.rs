//! Conditional appends, which the leader checks against its whole log, including uncommitted
//! records.
//!
//! The check comes before the append, because deciding after the commit would expose the rejected
//! records to consumers.
//!
//! No result may depend on records that are later truncated. A batch that passes is safe, because
//! it commits after everything that it was checked against. For a batch that fails, the leader
//! appends a rejection record and responds once that is committed. If there is no space for that
//! record, the response instead waits for the whole log to be committed and for a leadership
//! confirmation round.

use super::{ProduceError, Produced, Replica};
use crate::key_index::batch_keys::{BatchKeys, KEYS_AND_CONDITIONS_MAX};
use crate::key_index::preview::IndexSize;
use crate::now::Now;
use quorate_format::{
    BATCH_HEADER_BYTES, BatchError, BatchHeader, BatchInfo, Cleanup, CleanupPolicy, Codec,
    Condition, ConditionSettings, ConditionSupport, FailedCondition, RefusedBatchRecord,
};
use quorate_raft::{Offset, VoterChangeError};
use quorate_storage::tail::NewBatch;
use std::borrow::Cow;
use std::ops::RangeInclusive;

const MISSPELT_HEADER_MESSAGE: &str = "a header name resembles a condition or a TTL, but is not a \
    valid one. Use quorate.if.offset, .absent, .other, .end, .part or quorate.ttl.ms, or rename \
    the header";

const SPLIT_WRITE_MESSAGE: &str = "the batch lacks a part of its quorate.if.part headers, so the \
    producer has split the write. Raise linger.ms, batch.size and batch.num.messages, and flush \
    after the last part";

/// The reason why a validated batch was not appended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AppendError {
    #[error(transparent)]
    Produce(#[from] ProduceError),
    #[error(transparent)]
    Invalid(#[from] BatchError),
    #[error("{0}")]
    Failed(FailedCondition),
    #[error("{0}")]
    NotServed(&'static str),
    #[error(
        "conditions need an idempotent producer, because a retry could be refused although the \
         write is stored. Set enable.idempotence=true. A writer that checks for that by itself \
         can add the header quorate.writer.checks"
    )]
    NotIdempotent,
    #[error("this leader is still building its key index. Send the batch again")]
    NotReady,
    #[error(
        "the log has reached conditions.keys.max ({0} keys). Delete keys, or raise the limit with \
         quorate quorum policy"
    )]
    TooManyKeys(i64),
    #[error(
        "the keys with a TTL have used up their memory ({0} bytes). Delete such keys, or raise \
         conditions.keys.max with quorate quorum policy"
    )]
    TooManyExpiringKeys(u64),
}

impl Replica {
    /// Returns the latest condition settings in the log, whether committed or not.
    pub(crate) fn condition_settings(&self) -> ConditionSettings {
        self.derived
            .replay
            .state()
            .condition_settings
            .unwrap_or_default()
    }

    /// Returns the effective level of condition support.
    ///
    /// Key conditions are unavailable with `cleanup.policy=delete`. That combination can occur
    /// temporarily, because changing both settings takes two records.
    pub(super) fn supported_conditions(&self) -> ConditionSupport {
        match self.condition_settings().support_level {
            ConditionSupport::On if self.cleanup_policy().cleanup == Cleanup::Delete => {
                ConditionSupport::End
            }
            conditions => conditions,
        }
    }

    /// Returns an error message for the client if the log is known not to support the `needed`
    /// conditions.
    pub(crate) fn unsupported_conditions_message(
        &self,
        needed: ConditionSupport,
    ) -> Option<&'static str> {
        self.derived_state()
            .filter(|_| !self.awaits_initial_condition_config())?;
        match self.supported_conditions() {
            served if served >= needed => None,
            ConditionSupport::Off => Some(
                "conditions and reads by key are switched off. Switch them on with: quorate \
                 quorum policy --set conditions=on",
            ),
            _ => Some(
                "the log supports only the conditions quorate.if.end and quorate.if.part. \
                 Conditions on keys and reads by key need conditions=on, and a cleanup.policy \
                 other than delete",
            ),
        }
    }

    /// Appends new condition settings, and `policy` if it has changed. The change is complete once
    /// the returned offset is committed.
    pub(crate) fn change_condition_settings(
        &mut self,
        now: Now,
        settings: ConditionSettings,
        policy: CleanupPolicy,
    ) -> Result<Offset, VoterChangeError> {
        let changes_policy = policy != self.cleanup_policy();
        if changes_policy && !self.raft.has_voters_in_log() {
            return self.change_policy(now, policy);
        }
        self.prepare_log_version_upgrade(now, settings.required_log_version())?;
        if changes_policy {
            self.change_policy(now, policy)?;
        }
        self.append_condition_settings(now, settings)
    }

    pub(crate) fn append_condition_settings(
        &mut self,
        now: Now,
        mut settings: ConditionSettings,
    ) -> Result<Offset, VoterChangeError> {
        if let Some(start) = &mut settings.expiry_start {
            *start = self.expiry_start().unwrap_or(self.raft.log_end_offset());
        }
        let placed = self.append_as_leader(now, &settings.to_control_batch(now.wall_ms), 1);
        self.apply_condition_settings();
        Ok(placed.map_err(VoterChangeError::NotLeader)?.start)
    }

    /// Appends a validated batch if its conditions hold. `hashed` holds the precomputed keys of a
    /// compressed batch.
    pub(crate) fn append_if_conditions_hold(
        &mut self,
        now: Now,
        new: NewBatch,
        info: &BatchInfo,
        has_conditions: bool,
        hashed: Option<&BatchKeys>,
    ) -> Result<Produced, AppendError> {
        let batch = new.bytes();
        if let Err(error) = self.check_room(info.has_only_tombstones)
            && !self.is_exempt_rewrite(batch, hashed)
        {
            return Err(error.into());
        }
        self.finish_bootstrap(now);
        let base = self.raft.log_end_offset();
        if let Some(keys) = hashed {
            self.check_conditions(now, keys, info)?;
        } else if info.codec == Codec::None
            && (has_conditions || self.derived.key_indexer.index.is_some())
        {
            self.check_uncompressed_conditions(now, batch, info)?;
        }
        let produced = self.append_produced(now, new, info);
        Ok(produced.inspect_err(|_| self.derived.key_indexer.on_truncate(base))?)
    }

    /// Hashes the keys of an uncompressed batch, and then works like [`Self::check_conditions`].
    fn check_uncompressed_conditions(
        &mut self,
        now: Now,
        batch: &[u8],
        info: &BatchInfo,
    ) -> Result<(), AppendError> {
        let header = BatchHeader::parse(batch)?;
        let hasher = self.derived.key_indexer.hasher;
        let mut keys = std::mem::take(&mut self.derived.key_indexer.batch_keys_buffer);
        keys.parse_records(
            hasher,
            &header,
            &batch[BATCH_HEADER_BYTES..],
            Some(KEYS_AND_CONDITIONS_MAX),
        )?;
        let checked = self.check_conditions(now, &keys, info);
        self.derived.key_indexer.batch_keys_buffer = keys;
        checked
    }

    /// Checks the conditions of a batch that is about to be appended. On
    /// success, also adds its keys to the key index if that is up to date.
    fn check_conditions(
        &mut self,
        now: Now,
        keys: &BatchKeys,
        info: &BatchInfo,
    ) -> Result<(), AppendError> {
        if let Some(record) = keys.misspelt_header_record {
            self.derived_state().ok_or(AppendError::NotReady)?;
            if self.supported_conditions() != ConditionSupport::Off {
                return Err(invalid_record(record, MISSPELT_HEADER_MESSAGE));
            }
        }
        let is_indexed = self.up_to_date_key_index().is_some();
        if keys.has_ttls {
            self.check_ttls_supported(is_indexed)?;
        }
        let needs = keys
            .conditions
            .iter()
            .map(|(_, condition)| match condition {
                Condition::End(_) | Condition::Part { .. } => ConditionSupport::End,
                _ => ConditionSupport::On,
            });
        if let Some(needed) = needs.max() {
            if let Some(text) = self.unsupported_conditions_message(needed) {
                return Err(AppendError::NotServed(text));
            }
            if self.derived_state().is_none() || needed == ConditionSupport::On && !is_indexed {
                return Err(AppendError::NotReady);
            }
            check_parts(keys)?;
            if keys.needs_idempotence && info.producer_id < 0 {
                self.on_condition_without_idempotence(now)?;
            }
        }
        let base = self.raft.log_end_offset();
        let max = self.condition_settings().live_keys_max;
        let expiring_bytes_max = keys
            .has_ttls
            .then(|| self.condition_settings().expiring_memory_bytes_max());
        let data_end = self.derived.replay.state().data_end.min(base);
        // Offsets in the gap after a restore belong to lost records, so they must not match.
        let restored = self
            .snapshot()
            .filter(|_| self.raft.history_id().restore_origin_id != 0);
        let known_from = restored.map_or(data_end, |info| {
            info.tombstones_kept_from_offset
                .min(info.id.offset)
                .max(data_end)
        });
        check_end_conditions(keys, data_end, known_from..=base).map_err(AppendError::Failed)?;
        let indexer = &mut self.derived.key_indexer;
        let Some(index) = indexer.index.as_ref().filter(|_| is_indexed) else {
            return Ok(());
        };
        let before = index.key_count();
        let expiring_bytes_before = index.expiring.memory_bytes();
        let to_usize = |max: u64| usize::try_from(max).unwrap_or(usize::MAX);
        let limits = IndexSize {
            key_count: to_usize(max.unsigned_abs()),
            expiring_memory_bytes: expiring_bytes_max.map_or(usize::MAX, to_usize),
        };
        let after = indexer.preview(keys, limits).map_err(AppendError::Failed)?;
        if after.key_count > before.max(limits.key_count) {
            return Err(AppendError::TooManyKeys(max));
        }
        if let Some(max) = expiring_bytes_max
            && after.expiring_memory_bytes as u64 > max.max(expiring_bytes_before as u64)
        {
            return Err(AppendError::TooManyExpiringKeys(max));
        }
        indexer.add_keys(base..base + i64::from(info.count), Cow::Borrowed(keys));
        Ok(())
    }

    /// Refuses a condition of a producer without idempotence, unless the log is older than that
    /// rule. Logs either case, because some clients show only the error's code.
    #[cold]
    fn on_condition_without_idempotence(&mut self, now: Now) -> Result<(), AppendError> {
        let is_refused = self.condition_settings().has_log_version_5;
        if let Some(suppressed) = self.unchecked_writer_log_throttle.admit(now.instant) {
            let reason = AppendError::NotIdempotent;
            if is_refused {
                tracing::warn!(suppressed, "refused a write: {reason}");
            } else {
                tracing::warn!(
                    offset = %self.raft.log_end_offset(),
                    suppressed,
                    "log version 5 would refuse this write: {reason}"
                );
            }
        }
        if is_refused {
            return Err(AppendError::NotIdempotent);
        }
        Ok(())
    }

    /// Checks that the log can honour the TTL headers of a batch.
    #[cold]
    fn check_ttls_supported(&self, is_indexed: bool) -> Result<(), AppendError> {
        self.derived_state().ok_or(AppendError::NotReady)?;
        match self.unsupported_expiry_message() {
            Some(text) => Err(AppendError::NotServed(text)),
            None if is_indexed && self.expiry_start().is_some() => Ok(()),
            None => Err(AppendError::NotReady),
        }
    }

    /// Appends a record of a rejected batch and returns its offset, or `None` if it is not logged.
    ///
    /// A failed condition is logged even on a full disk, because its batch had already passed the
    /// space check.
    pub(crate) fn append_refusal_record(
        &mut self,
        now: Now,
        refusal: &RefusedBatchRecord,
    ) -> Result<Option<Offset>, ProduceError> {
        let is_kept = || {
            refusal.producer_id >= 0
                && self.supported_conditions() != ConditionSupport::Off
                && !self.lacks_disk_space()
                && self.quota_if_exhausted().is_none()
        };
        if refusal.failed_condition.is_none() && !is_kept() || !self.has_space_for_refusal_records()
        {
            return Ok(None);
        }
        let placed = self.append_as_leader(now, &refusal.to_control_batch(now.wall_ms), 1);
        Ok(Some(placed.map_err(ProduceError::NotLeader)?.start))
    }
}

fn invalid_record(record: u32, fault: &'static str) -> AppendError {
    let index = record.cast_signed();
    BatchError::Record { index, fault }.into()
}

/// Checks that the batch has all parts of its atomic writes, in order. A missing part is no failed
/// condition, because reading the keys again would not help its writer.
fn check_parts(keys: &BatchKeys) -> Result<(), AppendError> {
    // The record of the last part, and the part that must come next.
    let mut open = None;
    for &(record, condition) in &keys.conditions {
        if let Condition::Part { number, count } = condition {
            if (number, count) != open.map_or((1, count), |(_, next)| next) {
                return Err(invalid_record(record, SPLIT_WRITE_MESSAGE));
            }
            open = (number < count).then(|| (record, (number + 1, count)));
        }
    }
    open.map_or(Ok(()), |(record, _)| {
        Err(invalid_record(record, SPLIT_WRITE_MESSAGE))
    })
}

/// Checks the `quorate.if.end` conditions. An expected end matches if it equals `data_end` or lies
/// in `ends`.
fn check_end_conditions(
    keys: &BatchKeys,
    data_end: Offset,
    ends: RangeInclusive<Offset>,
) -> Result<(), FailedCondition> {
    for &(record, condition) in &keys.conditions {
        // The earlier records of the batch count as data.
        if let Condition::End(end) = condition
            && (record > 0 || end != data_end && !ends.contains(&end))
        {
            return Err(FailedCondition::new(
                record,
                condition.name(),
                Some(data_end),
            ));
        }
    }
    Ok(())
}
