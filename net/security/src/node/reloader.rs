//! Reloads changed security files and writes the changes that administrators request.
//!
//! The reloader blocks on file I/O, so it needs its own thread. It polls the files and loads a
//! change once two consecutive polls agree, to avoid half-written files. Admin changes arrive
//! through a bounded queue and are acknowledged after they are written and loaded.

use super::change::Change;
use super::guard::{Guard, QueuedChange};
use super::logged::drift::DriftDetector;
use super::rewrite::{apply_change, rewrite};
use super::state::State;
use crate::SecurityError;
use crate::tls::reload::{ReloadSchedule, WARN_DAYS};
use crate::tls::stores::now_s;
use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The longest time that the reloader thread waits per iteration. This bounds how late it handles
/// SIGHUP or records that a required security file is missing.
const ITERATION_WAIT: Duration = Duration::from_millis(200);

/// The number of idle iterations between polls of the files.
const POLL_ITERATIONS: u32 = 10;

/// The capacity of the change queue.
const CHANGES_MAX: usize = 64;

/// A handle that receives the result of a file change once it is written and in effect.
#[doc(hidden)]
pub struct Written(Mutex<Receiver<Result<(), SecurityError>>>);

impl Written {
    pub(super) fn new(result: Receiver<Result<(), SecurityError>>) -> Self {
        Self(result.into())
    }

    /// Returns the result of the write if it has finished.
    ///
    /// # Errors
    /// Fails if the write is still pending or the reloader has stopped.
    pub fn try_recv(&self) -> Result<Result<(), SecurityError>, TryRecvError> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .try_recv()
    }
}

/// Reloads modified security files and writes requested changes to them.
pub struct Reloader {
    guard: Arc<Guard>,
    changes: Receiver<QueuedChange>,
    schedule: ReloadSchedule,
    /// The errors of the previous load, kept to avoid logging them repeatedly.
    previous_errors: Vec<String>,
    drift: DriftDetector,
    idle_iterations: u32,
}

impl Reloader {
    /// Creates a reloader and registers its change queue with `guard`.
    #[must_use]
    pub fn new(guard: Arc<Guard>) -> Self {
        let (sender, changes) = sync_channel(CHANGES_MAX);
        *guard.changes.lock().unwrap_or_else(PoisonError::into_inner) = Some(sender);
        Self {
            guard,
            changes,
            schedule: ReloadSchedule::default(),
            previous_errors: Vec::new(),
            drift: DriftDetector::default(),
            idle_iterations: 0,
        }
    }

    /// Runs one iteration: waits briefly for a requested change, and polls the files when due.
    /// `must_load` returns `true` to force a reload.
    pub fn turn(&mut self, must_load: impl Fn() -> bool) {
        match self.changes.recv_timeout(ITERATION_WAIT) {
            Ok((change, written)) => {
                let result = self.write(&change);
                if let Err(error) = &result {
                    tracing::error!(%error, "cannot write a change to users or ACLs");
                }
                self.load(true);
                let _ = written.send(result);
            }
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => {
                let must_load = must_load();
                self.idle_iterations += 1;
                if must_load
                    || self.idle_iterations == POLL_ITERATIONS
                    || self.drift.is_due(&self.guard)
                {
                    self.idle_iterations = 0;
                    self.poll(must_load);
                }
            }
        }
        if self.guard.is_locked() {
            self.guard.note_files();
        }
        self.warn_of_expiry();
    }

    /// Polls the files, and reloads changed ones once they are stable, since a write may be in
    /// progress.
    fn poll(&mut self, must_load: bool) {
        let has_changed = self.schedule.has_changed(&self.guard.state().files) || must_load;
        if has_changed || self.schedule.is_retry_due() {
            self.load(has_changed);
        }
        self.guard.set_notice(self.drift.poll(&self.guard));
    }

    fn load(&mut self, has_changed: bool) {
        let faults = self.guard.reload();
        let faults: Vec<String> = faults.iter().map(ToString::to_string).collect();
        self.schedule.on_loaded(faults.is_empty());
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
        if let Some(reason) = self.guard.lock_reason() {
            tracing::error!("{reason}");
        }
        let state = self.guard.state();
        let is_switched = self.guard.is_switched();
        if !is_switched {
            state.warn_of_open_cluster();
        }
        match faults.is_empty() {
            _ if is_switched => tracing::info!(
                "loaded certificates, and the entries of nodes and super users. All other users \
                 and ACLs come from the log"
            ),
            true => tracing::info!("loaded certificates, users and rules: {}", summary(&state)),
            false => tracing::info!("in use now: {}", summary(&state)),
        }
        self.previous_errors = faults;
    }

    fn write(&self, change: &Change) -> Result<(), SecurityError> {
        let settings = &self.guard.settings;
        let must_exist = change.is_in(self.guard.loaded_files());
        match (change, &settings.rules_file) {
            (Change::Users(changes), _) => rewrite(&settings.users_file, must_exist, |text| {
                (changes.iter()).try_for_each(|change| self.guard.check_user_change(change))?;
                apply_change(text, change)
            }),
            (Change::Rules(..), Some(path)) => rewrite(path, must_exist, |text| {
                let new = apply_change(text, change)?;
                self.guard.check_rules(&new)?;
                Ok(new)
            }),
            (Change::Rules(..), None) => Ok(()),
        }
    }

    fn warn_of_expiry(&mut self) {
        if !self.schedule.take_warning_turn() {
            return;
        }
        for (listener, days) in self.guard.days_left(now_s() * 1000) {
            if days < WARN_DAYS {
                tracing::warn!(
                    listener,
                    days,
                    "the certificate expires soon, or a CA that the listener relies on does. \
                     Replace the file, and the node will reload it"
                );
            }
        }
        for warning in self.guard.state().listeners.expiry_warnings() {
            tracing::warn!("{warning}");
        }
    }
}

fn summary(state: &State) -> String {
    let certificates = state.listeners.expiries.len();
    let users = state.users().iter().count();
    let rules = state.rules().map_or(0, |rules| rules.rules.len());
    format!("{certificates} listeners with certificates, {users} users, {rules} rules")
}
