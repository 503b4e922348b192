//! Warns before a container's memory limit kills the node, and when its CPU quota delays the node.
//!
//! The configured budgets are compared with the limit at startup. The size of a state machine is
//! not known in advance, so a thread also watches the memory that the process uses. The thread
//! exists only if the process has a limit.

use super::cgroup::{ControlGroups, parse_named_number};
use crate::thread_group;
use quorate_config::ServerConfig;
use quorate_format::ConditionSettings;
use quorate_observe::clock::Clock;
use quorate_wire::problems::throttle::Throttle;
use std::fs;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The rate limit of each kind of warning.
const WARNING_RATE_LIMIT: Throttle = Throttle::new(1, 600_000);

/// The share of the memory limit above which the node warns.
const MEMORY_WARNING_PERCENT: u64 = 80;

/// The most memory that the key index and its summaries need for one key.
const INDEX_BYTES_PER_KEY: u64 = 88;

/// Checks the limits now, and keeps watching them. `key_settings` are those of a log that has a key
/// index.
pub(crate) fn watch_limits(config: &ServerConfig, key_settings: Option<ConditionSettings>) {
    let groups = ControlGroups::for_current_process();
    let limit = groups.memory_limit();
    let buffers = configured_buffer_bytes(config);
    let index = key_settings.map_or(0, key_index_bytes_max);
    if let Some(limit) = limit.filter(|limit| *limit < buffers.saturating_add(index)) {
        tracing::warn!(
            "the memory limit of this process is {} MiB, but its buffers can take {} MiB and its \
             key index {} MiB, with the keys that have a TTL. Raise the limit, or lower \
             quorate.answers.max.bytes, quorate.in.flight.max.bytes, log.tail.bytes or the \
             policy's conditions.keys.max",
            limit >> 20,
            buffers >> 20,
            index >> 20
        );
    }
    if limit.is_some() || groups.has_cpu_quota() {
        // Without the thread, only its warnings are lost.
        let _ = thread_group::spawn("limits", move || monitor_cgroup_usage(&groups));
    }
}

fn key_index_bytes_max(settings: ConditionSettings) -> u64 {
    let keys_max = settings.live_keys_max.unsigned_abs();
    let expiring = settings
        .expiry_start
        .map(|_| settings.expiring_memory_bytes_max());
    (keys_max.saturating_mul(INDEX_BYTES_PER_KEY)).saturating_add(expiring.unwrap_or(0))
}

/// Returns the sum of the configured budgets. Clients and peers have separate ones.
fn configured_buffer_bytes(config: &ServerConfig) -> u64 {
    let traffic =
        config.in_flight_bytes_max + config.frame_bytes_max + config.answers_bytes_max / 2 * 3;
    let kinds = if config.client_listeners.is_empty() {
        1
    } else {
        2
    };
    (kinds * traffic + config.tail_bytes + config.unflushed_bytes_max) as u64
}

fn monitor_cgroup_usage(groups: &ControlGroups) {
    let (stop, stopped) = sync_channel(1);
    let waker = stop.clone();
    thread_group::register_shutdown_waker(move || _ = waker.try_send(()));
    let clock = Clock::new();
    let mut memory_warnings = WARNING_RATE_LIMIT;
    let mut cpu_warnings = WARNING_RATE_LIMIT;
    let mut throttled = groups.throttled_periods();
    while !thread_group::is_stopping()
        && stopped.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout)
    {
        if let (Some(limit), Some(used)) = (groups.memory_limit(), used_memory_bytes())
            && used > limit / 100 * MEMORY_WARNING_PERCENT
            && memory_warnings.admit(clock.instant()).is_some()
        {
            tracing::warn!(
                "this process uses {} MiB of its memory limit of {} MiB, at which the kernel \
                 kills it. Raise the limit, or store less data",
                used >> 20,
                limit >> 20
            );
        }
        let before = std::mem::replace(&mut throttled, groups.throttled_periods());
        if throttled > before && cpu_warnings.admit(clock.instant()).is_some() {
            tracing::warn!(
                times = throttled - before,
                "a CPU quota has throttled this node, which delays commits and can cause \
                 elections. Raise or remove the CPU limit"
            );
        }
    }
}

/// Returns the memory of the process without the page cache, which the kernel can reclaim.
fn used_memory_bytes() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    Some(parse_named_number(&status, "RssAnon:")? * 1024)
}
