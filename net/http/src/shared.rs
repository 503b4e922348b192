//! The state that all connections share.

use crate::budget::Budget;
use crate::callers::Callers;
use quorate_security::Gate;
use tokio::sync::watch as signal;

pub(crate) struct Shared {
    pub gate: Gate,
    pub host_names: Vec<String>,
    pub callers: Callers,
    pub budget: Budget,
    /// A channel that closes when the node stops.
    pub running: signal::Receiver<()>,
}

impl Shared {
    pub(crate) async fn stopping(&self) {
        let _ = self.running.clone().changed().await;
    }
}
