//! Sets up the security of a node: its guard, and the thread that keeps its files.

use super::error::ServerError;
use crate::crew;
use quorate_config::ServerConfig;
use quorate_problems::Problems;
use quorate_security::{Guard, Reloader};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The guard of this node, after a look at all files that it needs.
pub(super) fn open_guard(
    config: &ServerConfig,
    problems: &Problems,
) -> Result<Arc<Guard>, ServerError> {
    let data_dir = Some(config.log_dir.clone());
    let opened = Guard::load(config.security.clone(), problems.clone(), data_dir);
    opened.map_err(|source| ServerError::Security {
        config: config.path.clone(),
        source,
    })
}

/// Starts the thread that loads changed files, if there can be any. `must_load` is set by SIGHUP.
pub(super) fn start_reloader(guard: &Arc<Guard>, must_load: Arc<AtomicBool>) -> io::Result<()> {
    let mut reloader = Reloader::new(Arc::clone(guard));

    let run = move || {
        while !crew::is_over() {
            reloader.turn(|| must_load.swap(false, Ordering::AcqRel));
        }
    };
    crew::spawn("reloader", run)
}

/// Names the listeners that others can reach and that encrypt nothing.
pub(super) fn warn_of_plain_listeners(config: &ServerConfig) {
    let names = config.plain_listeners().join(",");
    if !names.is_empty() {
        tracing::warn!(
            listeners = names,
            "other machines can reach listeners that do not encrypt. docs/security.md shows how to \
             secure them"
        );
    }
}
