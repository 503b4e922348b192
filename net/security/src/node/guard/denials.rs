//! Counters for denied requests and failed logins, and rate-limited logging of denials.

use super::Guard;
use crate::node::principal::Principal;
use quorate_problems::throttle::Throttle;
use quorate_raft::Instant;
use quorate_wire::ApiKey;
use quorate_wire::right::{Resource, Right};
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

pub(super) struct Denials {
    requests: AtomicU64,
    logins: AtomicU64,
    lines: Mutex<Throttle>,
    backup_lines: Mutex<Throttle>,
}

impl Default for Denials {
    fn default() -> Self {
        Self {
            requests: AtomicU64::new(0),
            logins: AtomicU64::new(0),
            lines: Mutex::new(Throttle::new(5, 10_000)),
            backup_lines: Mutex::new(Throttle::new(1, 10_000)),
        }
    }
}

impl Guard {
    /// Returns the numbers of denied requests and failed logins since startup.
    #[doc(hidden)]
    #[must_use]
    pub fn denials(&self) -> (u64, u64) {
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        (count(&self.denials.requests), count(&self.denials.logins))
    }

    pub(crate) fn on_login_failed(&self) {
        self.denials.logins.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn on_backup_refused(&self, now: Instant, address: IpAddr, reason: &str) {
        let lines = self.denials.backup_lines.lock();
        if let Some(suppressed) = lines.unwrap_or_else(PoisonError::into_inner).admit(now) {
            tracing::warn!(%address, suppressed, "a backup is refused: {reason}");
        }
    }

    pub(crate) fn on_denied(
        &self,
        now: Instant,
        (user, address): (&Principal, IpAddr),
        api: ApiKey,
        (resource, operation): Right,
    ) {
        self.denials.requests.fetch_add(1, Ordering::Relaxed);
        let lines = self.denials.lines.lock();
        if let Some(suppressed) = lines.unwrap_or_else(PoisonError::into_inner).admit(now) {
            let resource = match resource {
                Resource::Cluster => "cluster",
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
