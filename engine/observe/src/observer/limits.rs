//! Logs warnings before a limit of the log refuses writes.

use quorate_format::Cleanup;
use quorate_format::wall_clock::unix_ms;
use quorate_raft::Instant;
use quorate_replica::replica::{KeyIndexStats, QuotaLevel, Replica};
use quorate_storage::{GroupMembers, GroupOffsets};

const CHECK_INTERVAL_MS: u64 = 1_000;

/// The number of overwritten values at which a log that keeps them first gets a warning. Each
/// further warning needs ten times as many.
const OVERWRITTEN_VALUES_MIN: u64 = 1_000;

/// The use of one limit, and what to say when it is nearly or fully reached.
struct Limit {
    used: u64,
    max: Option<u64>,
    subject: &'static str,
    advice: &'static str,
}

pub(super) struct LimitWarnings {
    next_check_at: Instant,
    /// The last level of each of the [`limits`].
    levels: [QuotaLevel; LIMIT_COUNT],
    next_overwritten_warning_count: u64,
}

impl Default for LimitWarnings {
    fn default() -> Self {
        Self {
            next_check_at: Instant(0),
            levels: [QuotaLevel::Ample; LIMIT_COUNT],
            next_overwritten_warning_count: OVERWRITTEN_VALUES_MIN,
        }
    }
}

impl LimitWarnings {
    /// Logs one warning when a limit is 90 % used, and another when it is reached.
    pub(super) fn warn_if_due(&mut self, now: Instant, replica: &Replica) {
        // The quota is cheap to check, and a burst can fill it between two checks.
        let has_quota_changed = replica.log_size().level() != self.levels[0];
        if now < self.next_check_at && !has_quota_changed {
            return;
        }
        self.next_check_at = now.plus_ms(CHECK_INTERVAL_MS);
        let keys = replica.key_index_stats();
        for (limit, known) in limits(replica, keys).iter().zip(&mut self.levels) {
            let level = QuotaLevel::of(limit.used, limit.max);
            if level > std::mem::replace(known, level) {
                let nearly = if level == QuotaLevel::Alarm {
                    "nearly "
                } else {
                    ""
                };
                let Limit {
                    subject, advice, ..
                } = limit;
                let (used, max) = (limit.used, limit.max);
                tracing::warn!(used, max, "the log has {nearly}reached {subject}. {advice}");
            }
        }
        if let Some(keys) = keys {
            self.warn_of_overwritten_values(replica, &keys);
        }
    }

    fn warn_of_overwritten_values(&mut self, replica: &Replica, keys: &KeyIndexStats) {
        let overwritten = keys.overwritten_value_count;
        if overwritten
            >= self
                .next_overwritten_warning_count
                .max(10 * keys.key_count as u64)
            && replica.log_keeping().policy.cleanup == Cleanup::Keep
        {
            self.next_overwritten_warning_count = 10 * overwritten;
            tracing::warn!(
                overwritten,
                live = keys.key_count,
                "the log keeps every overwritten value, such as the heartbeats of locks, so it \
                 grows until its disk is full. Unless you need them, run: quorate quorum policy \
                 --set cleanup.policy=compact"
            );
        }
    }
}

const LIMIT_COUNT: usize = 7;

/// Returns the limits that can refuse writes. The quota comes first.
fn limits(replica: &Replica, keys: Option<KeyIndexStats>) -> [Limit; LIMIT_COUNT] {
    let size = replica.log_size();
    let groups = replica.consumer_group_report(unix_ms());
    let live_offset_bytes = groups.offsets.encoded_bytes() - groups.expired_offset_bytes;
    [
        Limit {
            used: size.bytes,
            max: size.max,
            subject: "log.max.bytes",
            advice: "At that size, a leader rejects client appends. Keep fewer records, or raise \
                     log.max.bytes on all voters and restart them one by one",
        },
        Limit {
            used: keys.map_or(0, |keys| keys.key_count as u64),
            max: keys.map(|keys| keys.keys_max.unsigned_abs()),
            subject: "conditions.keys.max",
            advice: "At that limit, new keys are refused. Delete keys, or raise the limit with \
                     quorate quorum policy",
        },
        Limit {
            used: keys.map_or(0, |keys| keys.expiring_bytes),
            max: keys.map(|keys| keys.expiring_bytes_max),
            subject: "its memory for keys with a TTL",
            advice: "At that limit, new keys with a TTL are refused. Delete such keys, or raise \
                     conditions.keys.max with quorate quorum policy",
        },
        Limit {
            used: live_offset_bytes as u64,
            max: Some(GroupOffsets::BYTES_MAX as u64),
            subject: "its space for the offsets of consumer groups",
            advice: "At that limit, new groups cannot commit offsets. Delete unused groups",
        },
        Limit {
            used: groups.membership_bytes as u64,
            max: Some(GroupMembers::ENCODED_BYTES_MAX as u64),
            subject: "its space for the members of consumer groups",
            advice: "At that limit, further groups rebalance after each change of the leader. \
                     Stop unused consumers",
        },
        Limit {
            used: groups.log_bytes,
            max: groups.log_bytes_max,
            subject: "its quota for the records of consumer groups",
            advice: "At that limit, offset commits are refused. Set a cleanup.policy, or raise \
                     log.max.bytes",
        },
        Limit {
            used: replica.access_tables_percent() as u64,
            max: Some(100),
            subject: "100 % of its space for users and ACLs",
            advice: "At that limit, new users or ACLs are refused. Remove unused ones",
        },
    ]
}
