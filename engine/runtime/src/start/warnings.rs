//! Startup warnings for setups that work but are probably unintended.

use crate::machine::file_modes::warn_if_log_world_readable;
use crate::machine::mount::warn_of_barriers;
use crate::machine::own_address::warn_of_own_address;
use crate::start::security::warn_of_plaintext_listeners;
use quorate_config::ServerConfig;

pub(super) fn log_config_warnings(config: &ServerConfig, is_embedded: bool) {
    if !is_embedded {
        warn_if_no_client_listener(config);
    } else if config.is_voter() && config.voters.len() > 2 && !config.bootstrap_needs_all_voters {
        tracing::warn!(
            "if a majority of the initial voters ever start with empty directories, they can \
             bootstrap a second cluster. Remove quorum.founding=majority once the cluster runs"
        );
    }
    warn_of_plaintext_listeners(config);
    // A node that waits for all voters has its own diagnostics, and container names resolve late.
    if !config.bootstrap_needs_all_voters {
        warn_of_own_address(config);
    }
    warn_if_log_world_readable(&config.log_dir, &config.topic_dir());
    warn_of_barriers(&[&config.log_dir, &config.topic_dir()]);
}

fn warn_if_no_client_listener(config: &ServerConfig) {
    if config.client_listeners.is_empty() && config.is_voter() {
        tracing::warn!(
            "this voter has no client listener: while it leads, clients cannot append or read. Add \
             one to listeners"
        );
    }
}

/// Warns if the configured quorum name does not match `stored`, the name hash in the log (0 if
/// unnamed).
pub(super) fn warn_of_quorum_name_mismatch(config: &ServerConfig, stored: u64) {
    let differs = |name: &&str| stored != 0 && quorate_raft::hash_quorum_name(name) != stored;
    if let Some(name) = config.quorum_name.as_deref().filter(differs) {
        tracing::warn!(
            "{} belongs to a quorum with another name than {name:?}, and the node stays in that \
             quorum. Correct the name, or use an empty directory",
            config.log_dir.display()
        );
    }
}
