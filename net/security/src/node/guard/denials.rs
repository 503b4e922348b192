//! Counters for denied requests and failed logins, and rate-limited logging of denials.

use super::Guard;
use crate::node::principal::Principal;
use quorate_types::Instant;
use quorate_wire::ApiKey;
use quorate_wire::problems::throttle::Throttle;
use quorate_wire::right::{Resource, Right};
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

pub(super) struct DenialStats {
    denied_requests: AtomicU64,
    failed_logins: AtomicU64,
    denial_log_throttle: Mutex<Throttle>,
    backup_log_throttle: Mutex<Throttle>,
}

impl Default for DenialStats {
    fn default() -> Self {
        Self {
            denied_requests: AtomicU64::new(0),
            failed_logins: AtomicU64::new(0),
            denial_log_throttle: Mutex::new(Throttle::new(5, 10_000)),
            backup_log_throttle: Mutex::new(Throttle::new(1, 10_000)),
        }
    }
}

impl Guard {
    /// Returns the numbers of denied requests and failed logins since startup.
    #[must_use]
    pub fn denial_counts(&self) -> (u64, u64) {
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        (
            count(&self.denial_stats.denied_requests),
            count(&self.denial_stats.failed_logins),
        )
    }

    pub(crate) fn on_login_failed(&self) {
        self.denial_stats
            .failed_logins
            .fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn on_backup_refused(&self, now: Instant, address: IpAddr, reason: &str) {
        let lines = self.denial_stats.backup_log_throttle.lock();
        if let Some(suppressed) = lines.unwrap_or_else(PoisonError::into_inner).admit(now) {
            tracing::warn!(%address, suppressed, "a backup is refused: {reason}");
        }
    }

    pub(crate) fn on_request_denied(
        &self,
        now: Instant,
        (user, address): (&Principal, IpAddr),
        api: ApiKey,
        (resource, operation): Right,
        is_about_group: bool,
    ) {
        self.denial_stats
            .denied_requests
            .fetch_add(1, Ordering::Relaxed);
        let lines = self.denial_stats.denial_log_throttle.lock();
        if let Some(suppressed) = lines.unwrap_or_else(PoisonError::into_inner).admit(now) {
            let resource = match resource {
                Resource::Cluster => "cluster",
                Resource::Topic if is_about_group => "group",
                Resource::Topic => "topic",
            };
            tracing::warn!(
                user = ?user.name,
                %address,
                operation = operation.name(),
                resource,
                request = %api,
                suppressed,
                "denied a request"
            );
        }
    }
}
