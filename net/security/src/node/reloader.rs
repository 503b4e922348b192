//! Reloads changed security files, and renews the certificate of a node with a secret.
//!
//! The reloader blocks on file I/O, so it needs its own thread. It polls the files and loads a
//! change once two consecutive polls agree, to avoid half-written files.

use super::guard::Guard;
use super::logged::drift::DriftDetector;
use super::state::LoadedSecurityConfig;
use crate::tls::reload::{EXPIRY_WARNING_DAYS, ReloadSchedule};
use crate::tls::stores::now_s;
use std::sync::Arc;
use std::time::Duration;

/// The time that the reloader thread waits per iteration. This bounds how late it handles
/// SIGHUP or records that a required security file is missing.
const ITERATION_WAIT: Duration = Duration::from_millis(200);

/// The number of iterations between polls of the files.
const ITERATIONS_PER_FILE_POLL: u32 = 10;

/// Reloads modified security files.
pub struct Reloader {
    node_security: Arc<Guard>,
    schedule: ReloadSchedule,
    /// The errors of the previous load, kept to avoid logging them repeatedly.
    previous_errors: Vec<String>,
    drift_detector: DriftDetector,
    idle_iterations: u32,
}

impl Reloader {
    /// Creates a reloader for the files of `node_security`.
    #[must_use]
    pub fn new(node_security: Arc<Guard>) -> Self {
        Self {
            node_security,
            schedule: ReloadSchedule::default(),
            previous_errors: Vec::new(),
            drift_detector: DriftDetector::default(),
            idle_iterations: 0,
        }
    }

    /// Runs one iteration: waits briefly, and polls the files when due. `must_load` returns `true`
    /// to force a reload.
    #[allow(clippy::disallowed_methods)] // a dedicated thread may sleep
    pub fn turn(&mut self, must_load: impl Fn() -> bool) {
        std::thread::sleep(ITERATION_WAIT);
        let must_load = must_load();
        self.idle_iterations += 1;
        if must_load
            || self.idle_iterations == ITERATIONS_PER_FILE_POLL
            || self.drift_detector.needs_marker_write(&self.node_security)
        {
            self.idle_iterations = 0;
            self.poll_files(must_load);
        }
        if self.node_security.is_locked_out() {
            self.node_security.persist_required_files();
        }
        self.warn_of_certificate_expiry();
    }

    /// Polls the files, and reloads changed ones once they are stable, since a write may be in
    /// progress.
    fn poll_files(&mut self, must_load: bool) {
        let loaded = self.node_security.loaded_config();
        let has_changed = self.schedule.poll_for_file_changes(&loaded.file_snapshot) || must_load;
        if has_changed || self.schedule.is_retry_due() || loaded.listeners.needs_renewal(now_s()) {
            self.reload_files(has_changed);
        }
        self.node_security
            .set_file_drift_warning(self.drift_detector.poll(&self.node_security));
    }

    fn reload_files(&mut self, has_changed: bool) {
        let faults = self.node_security.reload();
        let faults: Vec<String> = faults.iter().map(ToString::to_string).collect();
        self.schedule.record_reload_result(faults.is_empty());
        if !has_changed && faults == self.previous_errors {
            return;
        }
        for error in &faults {
            tracing::error!(
                error,
                "cannot load the changed certificates, users or ACLs. The previous ones stay in \
                 effect"
            );
        }
        if let Some(reason) = self.node_security.lockout_reason() {
            tracing::error!("{reason}");
        }
        let state = self.node_security.loaded_config();
        let is_switched = self.node_security.is_migrated_to_log();
        if !is_switched {
            state.warn_if_cluster_unprotected();
        }
        if let Some(summary) = &state.listeners.secret_summary {
            tracing::info!("the secret file is in use: {summary}");
        }
        match faults.is_empty() {
            _ if is_switched => tracing::info!(
                "loaded certificates, and the entries of nodes and super users. All other users \
                 and ACLs come from the log"
            ),
            true => tracing::info!(
                "loaded certificates, users and rules: {}",
                describe_loaded_config(&state)
            ),
            false => tracing::info!("in use now: {}", describe_loaded_config(&state)),
        }
        self.previous_errors = faults;
    }

    fn warn_of_certificate_expiry(&mut self) {
        if !self.schedule.poll_expiry_warning_due() {
            return;
        }
        for (listener, days) in self.node_security.days_left(now_s() * 1000) {
            if days < EXPIRY_WARNING_DAYS {
                tracing::warn!(
                    listener,
                    days,
                    "the certificate expires soon, or a CA that the listener relies on does. \
                     Replace the file, and the node will reload it"
                );
            }
        }
        for warning in self
            .node_security
            .loaded_config()
            .listeners
            .expiry_warnings()
        {
            tracing::warn!("{warning}");
        }
    }
}

fn describe_loaded_config(state: &LoadedSecurityConfig) -> String {
    let certificates = state.listeners.certificate_expiries.len();
    let users = state.users().iter().count();
    let rules = state.rules().map_or(0, |rules| rules.rules.len());
    format!("{certificates} listeners with certificates, {users} users, {rules} rules")
}
