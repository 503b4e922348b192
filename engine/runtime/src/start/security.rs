//! Sets up a node's access control and the thread that reloads its security files.

use super::error::ServerError;
use crate::thread_group;
use quorate_config::ServerConfig;
use quorate_security::{Guard, Reloader, SecurityError};
use quorate_wire::problems::Problems;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Loads and validates the node's certificates, users and ACL rules. The result also tracks the
/// listeners and racks of all nodes.
pub(super) fn load_security(
    config: &ServerConfig,
    problems: &Problems,
) -> Result<Arc<Guard>, ServerError> {
    let data_dir = Some(config.log_dir.clone());
    let opened = Guard::load(config.security.clone(), problems.clone(), data_dir);
    let guard = opened.map_err(security_error(config))?;
    if let Some(rack) = config.rack.as_deref() {
        guard.set_own_rack(rack);
    }
    Ok(guard)
}

/// Returns a function that attributes a security error to the node's configuration.
pub(super) fn security_error(config: &ServerConfig) -> impl Fn(SecurityError) -> ServerError {
    |source| ServerError::Security {
        config: config.path.clone(),
        source,
    }
}

/// Starts the thread that reloads changed security files. SIGHUP sets `must_load` to force a
/// reload.
pub(super) fn start_reloader(guard: &Arc<Guard>, must_load: Arc<AtomicBool>) -> io::Result<()> {
    let mut reloader = Reloader::new(Arc::clone(guard));

    let run = move || {
        while !thread_group::is_stopping() {
            reloader.turn(|| must_load.swap(false, Ordering::AcqRel));
        }
    };
    thread_group::spawn("reloader", run)
}

/// Warns about unencrypted listeners that other machines can reach.
pub(super) fn warn_of_plaintext_listeners(config: &ServerConfig) {
    let names = config.plain_listeners().join(",");
    if !names.is_empty() {
        tracing::warn!(
            listeners = names,
            "other machines can reach listeners that do not encrypt. docs/security.md shows how to \
             secure them"
        );
    }
}
