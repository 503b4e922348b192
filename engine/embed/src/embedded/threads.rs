//! The main thread of an embedded node, which starts the other threads and joins them.

use super::apply;
use super::config::ValidatedConfig;
use super::directory;
use super::start_error::StartError;
use quorate_observe::metrics::{LogQueue, RaftMetrics};
use quorate_ring::Waker;
use quorate_runtime::link::{NodeChannels, RaftLoopChannels};
use quorate_runtime::process::{Controls, Process};
use quorate_runtime::start::restore;
use quorate_runtime::start::server::{self, Purpose};
use quorate_runtime::thread_group::{self, ThreadGroup};
use quorate_state::StateMachine;
use quorate_state::driver::{Applier, Promise};
use rustix::process::{Resource, getrlimit};
use std::io;
use std::sync::Arc;
use std::sync::mpsc::channel;

/// Runs the node and joins its threads. `on_loop_end` receives the result before the join.
pub(super) fn run_node_threads<S: StateMachine>(
    setup: ValidatedConfig,
    applier: Applier<S>,
    shared: Arc<NodeChannels>,
    begun: Arc<Promise<()>>,
    on_loop_end: impl FnOnce(&Result<(), StartError>),
) -> Result<(), StartError> {
    let ValidatedConfig {
        server_config: config,
        empty_directory_action,
        recovery_options,
        has_ephemeral_ports,
        reserved_port: _reserved,
    } = setup;
    let group = ThreadGroup::new(config.node_id);
    let dir = config.log_dir.clone();
    // This write blocks the raft loop, which is acceptable because the node is stopping.
    shared
        .apply_progress
        .divergence_callback
        .get_or_init(|| Box::new(move |reason| directory::write_divergence_marker(&dir, reason)));
    let result = group.run_in_group(|| {
        directory::prepare_data_directory(
            &config,
            &empty_directory_action,
            recovery_options,
            &shared.state_machine_spec,
            shared.apply_progress.status().applied,
        )?;
        let (apply_sender, ordered) = channel();
        let own = Arc::clone(&shared);
        let started = thread_group::spawn("apply", move || apply::run(applier, &ordered, &own));
        started.map_err(|error| StartError::other(format!("cannot start a thread: {error}")))?;
        let host = EmbeddedProcess {
            channels: Arc::clone(&shared),
        };
        let end = RaftLoopChannels {
            shared,
            apply_sender,
            startup_promise: Some(begun),
            has_ephemeral_ports,
        };
        let dir = config.log_dir.clone();
        let refusal = server::run_with_state_machine(config, Purpose::Production, host, Some(end));
        if let Err(error) = &refusal
            && restore::has_met_existing_quorum(&dir, error)
        {
            restore::mark_restore_abandoned(&dir).map_err(StartError::other)?;
        }
        refusal?.map(StartError::other).map_or(Ok(()), Err)
    });
    // Report a panic in preference to the errors that it caused.
    let outcome = || {
        group
            .first_panic_message
            .get()
            .map(StartError::other)
            .map(Err)
            .or(result.clone())
            .unwrap_or(Ok(()))
    };
    on_loop_end(&outcome());
    group.join();
    outcome()
}

/// The `Process` implementation for embedded nodes, which leaves process-wide settings alone.
struct EmbeddedProcess {
    channels: Arc<NodeChannels>,
}

impl Process for EmbeddedProcess {
    fn attach(&mut self, controls: Controls) -> io::Result<()> {
        self.channels.process_controls.get_or_init(|| controls);
        Ok(())
    }

    fn log_queue() -> LogQueue {
        LogQueue {
            waiting: 0,
            dropped: 0,
        }
    }

    fn on_log_open(&mut self) {}

    fn reserve_cpus(&mut self, _: &[usize]) {}

    /// Returns half of the file descriptor limit, leaving the rest to the application.
    fn open_files_max(&mut self) -> usize {
        let limit = getrlimit(Resource::Nofile).current;
        limit
            .and_then(|limit| usize::try_from(limit / 2).ok())
            .unwrap_or(usize::MAX)
    }

    fn on_running(&mut self, _: Arc<RaftMetrics>, waker: Waker) -> io::Result<()> {
        thread_group::register_shutdown_waker(move || waker.wake());
        Ok(())
    }
}
