//! Reports, while a node runs, that its data directory would not pass the next start.
//!
//! The thread that watches the log directory repeats the read-only checks of a start every few
//! seconds, and less often for a log with thousands of files. A fault becomes a problem of kind
//! `refused` that names this node and the directory. It affects neither readiness nor leadership,
//! because the node still works, and a supervisor must not restart it. Access control reports the
//! faults of certificates, users and ACLs itself.

use crate::own_problem::LocalProblemReporter;
use quorate_config::ServerConfig;
use quorate_config::format::check_formatted;
use quorate_security::Guard;
use quorate_storage::RestartabilityCheck;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

/// The pause before a fault is confirmed, in which the node finishes a concurrent write.
const RECHECK_DELAY: Duration = Duration::from_millis(200);

/// The files and epochs that one call may examine on average. A larger log skips calls instead, so
/// that the work does not grow with its age.
const ENTRIES_PER_CALL: usize = 2_000;

/// Returns a function that checks the data directory once, with blocking I/O.
#[allow(clippy::disallowed_methods)] // no loop calls the function
pub(super) fn restartability_checker(
    config: ServerConfig,
    guard: Arc<Guard>,
    mut problem: LocalProblemReporter,
) -> impl FnMut() + Send + 'static {
    let mut log = RestartabilityCheck::default();
    let mut calls_to_skip = 0;
    move || {
        if calls_to_skip > 0 {
            calls_to_skip -= 1;
            return;
        }
        let confirmed = check_node_can_restart(&config, &guard, &mut log).or_else(|_| {
            std::thread::sleep(RECHECK_DELAY);
            check_node_can_restart(&config, &guard, &mut log)
        });
        calls_to_skip = log.examined_entries() / ENTRIES_PER_CALL;
        // A process that has run out of file descriptors learns nothing about its files.
        if confirmed.is_err() && std::fs::File::open("/dev/null").is_err() {
            return;
        }
        let fault = confirmed
            .err()
            .map(|cause| format!("its next start would fail: {cause}"));
        problem.report_or_resolve(config.log_dir.display(), fault);
    }
}

fn check_node_can_restart(
    config: &ServerConfig,
    guard: &Guard,
    log: &mut RestartabilityCheck,
) -> Result<(), Box<dyn Error>> {
    let meta = check_formatted(config)?;
    log.check(&config.topic_dir(), meta.known_cluster_id())?;
    Ok(guard.check_restart_would_succeed()?)
}
