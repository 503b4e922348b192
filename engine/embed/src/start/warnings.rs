//! Warnings at the start: the node can run, but hardly as the operator wants it.

use crate::machine::mount::warn_of_barriers;
use crate::machine::own_address::warn_of_own_address;
use crate::start::security::warn_of_plain_listeners;
use quorate_config::ServerConfig;

pub(super) fn warn_of_setup(config: &ServerConfig, is_embedded: bool) {
    if !is_embedded {
        warn_of_listeners(config);
    }
    warn_of_plain_listeners(config);
    warn_of_own_address(config);
    warn_of_barriers(&[&config.log_dir, &config.topic_dir()]);
}

fn warn_of_listeners(config: &ServerConfig) {
    if config.client_listeners.is_empty() && config.is_voter() {
        tracing::warn!(
            "this voter has no client listener: while it leads, clients cannot append or read. Add \
             one to listeners"
        );
    }
}
