//! Decides when security files are reloaded, and warns of certificates that expire soon. A node's
//! listeners and those of `quorate-etcd` both follow this schedule.

use super::certificate::CertificateInfo;
use super::stores::now_s;
use crate::files::Contents;
use rustls::pki_types::CertificateDer;
use std::collections::BTreeMap;

/// The interval in seconds between retries of a failed reload. A retry can succeed even with
/// unchanged files, because a certificate's validity period may have begun.
const RETRY_INTERVAL_S: i64 = 30;

/// The number of days before a certificate expires at which daily warnings start.
pub(crate) const EXPIRY_WARNING_DAYS: i64 = 30;
const SECONDS_PER_DAY: i64 = 86_400;

/// The timing of reloads, retries and expiry warnings for one set of files.
#[derive(Default)]
pub struct ReloadSchedule {
    /// The file contents at the previous poll.
    previous_contents: Contents,
    last_failure_at_s: Option<i64>,
    last_expiry_warning_at_s: i64,
}

impl ReloadSchedule {
    /// Polls the files, and returns whether they differ from `loaded`. Two consecutive polls must
    /// agree, because a file may be half written.
    pub fn poll_for_file_changes(&mut self, loaded: &Contents) -> bool {
        let before = std::mem::replace(&mut self.previous_contents, loaded.again());
        before == self.previous_contents && self.previous_contents != *loaded
    }

    /// Returns whether a failed reload should be tried again.
    #[must_use]
    pub fn is_retry_due(&self) -> bool {
        self.last_failure_at_s
            .is_some_and(|failed_s| now_s() - failed_s >= RETRY_INTERVAL_S)
    }

    /// Records the result of a reload. New certificates are checked for expiry at once.
    pub fn record_reload_result(&mut self, has_succeeded: bool) {
        self.last_failure_at_s = (!has_succeeded).then(now_s);
        if has_succeeded {
            self.last_expiry_warning_at_s = 0;
        }
    }

    /// Returns `true` once a day, when expiry warnings are due.
    pub fn poll_expiry_warning_due(&mut self) -> bool {
        let is_due = now_s() - self.last_expiry_warning_at_s >= SECONDS_PER_DAY;
        if is_due {
            self.last_expiry_warning_at_s = now_s();
        }
        is_due
    }
}

/// Returns a warning for each certificate within 30 days of its expiry, unless a later one has the
/// same subject and key. Certificates that expired long ago are common in bundles, and are ignored.
#[must_use]
pub fn expiry_warnings(certificates: &[CertificateDer<'_>]) -> Vec<String> {
    let mut ends = BTreeMap::new();
    for details in certificates
        .iter()
        .filter_map(|der| CertificateInfo::from_der(der).ok())
    {
        let end_s = ends
            .entry((details.subject, details.public_key))
            .or_insert(i64::MIN);
        *end_s = details.not_after_s.max(*end_s);
    }
    let warning = |((subject, _), end_s): ((String, _), i64)| {
        let when = match (end_s - now_s()).div_euclid(SECONDS_PER_DAY) {
            days if days.abs() >= EXPIRY_WARNING_DAYS => return None,
            ..0 => "has expired".to_owned(),
            days => format!("expires soon, in {days} days"),
        };
        Some(format!(
            "the certificate of {subject:?} {when}. New connections that rely on an expired \
             certificate are refused, so renew it"
        ))
    };
    ends.into_iter().filter_map(warning).collect()
}
