//! Keeps the files of a node's security: reads them again when they change, and writes the changes
//! that administrators ask for. It needs a thread of its own.

use super::change::Change;
use super::guard::{Guard, Order};
use super::logged::notices::Notices;
use super::rewrite::{changed, rewrite};
use super::state::State;
use crate::SecurityError;
use crate::files::Contents;
use crate::tls::stores::now_s;
use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The longest turn. SIGHUP and the note of a lock wait so long at most.
const TURN: Duration = Duration::from_millis(200);

/// Turns between two looks at the files.
const CHECK_TURNS: u32 = 10;

/// What was wrong is tried again, although no file has changed: a certificate may count by now.
const RETRY_S: i64 = 30;

/// Changes that may wait.
const CHANGES_MAX: usize = 64;

/// A certificate that ends in so many days is warned of once a day.
const WARN_DAYS: i64 = 30;
const DAY_S: i64 = 86_400;

/// Gets the result of a change when it is written and counts.
#[doc(hidden)]
pub struct Written(Mutex<Receiver<Result<(), SecurityError>>>);

impl Written {
    pub(super) fn new(result: Receiver<Result<(), SecurityError>>) -> Self {
        Self(result.into())
    }

    /// The result, once the file is written.
    ///
    /// # Errors
    /// It is not written yet, or never will be.
    pub fn try_recv(&self) -> Result<Result<(), SecurityError>, TryRecvError> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .try_recv()
    }
}

/// Reads changed files again, and writes changes.
pub struct Reloader {
    guard: Arc<Guard>,
    changes: Receiver<Order>,
    /// The files at the last look.
    seen: Contents,
    /// What was wrong at the last load, so that it is said once.
    faults: Vec<String>,
    notices: Notices,
    idle_turns: u32,
    loaded_s: i64,
    warned_s: i64,
}

impl Reloader {
    /// The reloader of a node.
    #[must_use]
    pub fn new(guard: Arc<Guard>) -> Self {
        let (sender, changes) = sync_channel(CHANGES_MAX);
        *guard.changes.lock().unwrap_or_else(PoisonError::into_inner) = Some(sender);
        let seen = guard.state().files.again();
        Self {
            guard,
            changes,
            seen,
            faults: Vec::new(),
            notices: Notices::default(),
            idle_turns: 0,
            loaded_s: 0,
            warned_s: 0,
        }
    }

    /// Waits a moment for a change, and looks at the files when it is time.
    /// `must_load` has it look at once.
    pub fn turn(&mut self, must_load: impl Fn() -> bool) {
        match self.changes.recv_timeout(TURN) {
            Ok((change, written)) => {
                let result = self.write(&change);
                if let Err(error) = &result {
                    tracing::error!(%error, "cannot write a change of users or rules");
                }
                self.load(true);
                let _ = written.send(result);
            }
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => {
                let must_load = must_load();
                self.idle_turns += 1;
                if must_load || self.idle_turns == CHECK_TURNS || self.notices.is_due(&self.guard) {
                    self.idle_turns = 0;
                    self.look(must_load);
                }
            }
        }
        if self.guard.is_locked() {
            self.guard.note_files();
        }
        self.warn_of_ends();
    }

    /// Loads files that have changed, once they stay as they are: somebody may be writing them.
    fn look(&mut self, must_load: bool) {
        let now = self.guard.state().files.again();
        let is_steady = now == self.seen;
        let has_changed = must_load || (is_steady && now != self.guard.state().files);
        self.seen = now;
        if has_changed || (!self.faults.is_empty() && now_s() - self.loaded_s >= RETRY_S) {
            self.load(has_changed);
        }
        self.guard.set_notice(self.notices.look(&self.guard));
    }

    fn load(&mut self, has_changed: bool) {
        let faults = self.guard.reload();
        let faults: Vec<String> = faults.iter().map(ToString::to_string).collect();
        self.loaded_s = now_s();
        if !has_changed && faults == self.faults {
            return;
        }
        for error in &faults {
            tracing::error!(
                error,
                "cannot load the changed certificates, users or rules. The previous ones stay"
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
                 and rules come from the log"
            ),
            true => tracing::info!("loaded certificates, users and rules: {}", summary(&state)),
            false => tracing::info!("in use now: {}", summary(&state)),
        }
        self.faults = faults;
        self.warned_s = 0;
    }

    fn write(&self, change: &Change) -> Result<(), SecurityError> {
        let settings = &self.guard.settings;
        let must_exist = change.is_in(self.guard.loaded_files());
        match (change, &settings.rules_file) {
            (Change::Users(changes), _) => rewrite(&settings.users_file, must_exist, |text| {
                (changes.iter()).try_for_each(|change| self.guard.check_user_change(change))?;
                changed(text, change)
            }),
            (Change::Rules(..), Some(path)) => rewrite(path, must_exist, |text| {
                let new = changed(text, change)?;
                self.guard.check_rules(&new)?;
                Ok(new)
            }),
            (Change::Rules(..), None) => Ok(()),
        }
    }

    fn warn_of_ends(&mut self) {
        let now_s = now_s();
        if now_s - self.warned_s < DAY_S {
            return;
        }
        self.warned_s = now_s;
        for (listener, days) in self.guard.days_left(now_s * 1000) {
            if days < WARN_DAYS {
                tracing::warn!(
                    listener,
                    days,
                    "the certificate ends soon. Replace the file; the node loads the new one"
                );
            }
        }
        for (authority, ends_s) in &self.guard.state().listeners.authorities {
            let days = (ends_s - now_s).div_euclid(DAY_S);
            if days < WARN_DAYS {
                tracing::warn!(
                    authority,
                    days,
                    "the authority of this node's certificate ends soon. Clients then refuse the \
                     node. Change the authority"
                );
            }
        }
    }
}

fn summary(state: &State) -> String {
    let certificates = state.listeners.expiries.len();
    let users = state.users().iter().count();
    let rules = state.rules().map_or(0, |rules| rules.rules.len());
    format!("{certificates} listeners with certificates, {users} users, {rules} rules")
}
