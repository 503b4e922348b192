//! The main thread of an embedded node, which starts the other threads and joins them.

use super::apply;
use super::config::Setup;
use super::directory;
use crate::link::{Link, LoopEnd};
use crate::process::{Controls, Process};
use crate::start::server::{self, Purpose};
use crate::thread_group::{self, ThreadGroup};
use quorate_observe::metrics::{LogQueue, RaftMetrics};
use quorate_ring::Waker;
use quorate_state::StateMachine;
use quorate_state::driver::{Applier, Promise};
use rustix::process::{Resource, getrlimit};
use std::io;
use std::sync::Arc;
use std::sync::mpsc::channel;

/// Runs the node and joins its threads. `on_loop_end` receives the result before the join.
pub(super) fn run<S: StateMachine>(
    setup: Setup,
    applier: Applier<S>,
    link: Arc<Link>,
    begun: Arc<Promise<()>>,
    on_loop_end: impl FnOnce(&Result<(), String>),
) -> Result<(), String> {
    let Setup {
        server: config,
        if_empty,
        recovers,
        has_new_addresses,
        reserved: _reserved,
    } = setup;
    let group = ThreadGroup::new(config.node_id);
    let dir = config.log_dir.clone();
    // This write blocks the raft loop, which is acceptable because the node is stopping.
    link.progress
        .on_difference
        .get_or_init(|| Box::new(move |reason| directory::note_difference(&dir, reason)));
    let result = group.run(|| {
        directory::prepare(
            &config,
            &if_empty,
            recovers,
            &link.spec,
            link.progress.status().applied,
        )
        .map_err(|error| error.to_string())?;
        let (orders, ordered) = channel();
        let own = Arc::clone(&link);
        let started = thread_group::spawn("apply", move || apply::run(applier, &ordered, &own));
        started.map_err(|error| format!("cannot start a thread: {error}"))?;
        let host = EmbeddedProcess {
            link: Arc::clone(&link),
        };
        let end = LoopEnd {
            link,
            orders,
            startup_promise: Some(begun),
            has_new_addresses,
        };
        let refusal = server::run_with(config, Purpose::Production, host, Some(end));
        refusal
            .map_err(|error| error.to_string())?
            .map_or(Ok(()), Err)
    });
    // Report a panic in preference to the errors that it caused.
    let outcome = || {
        group
            .panic
            .get()
            .cloned()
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
    link: Arc<Link>,
}

impl Process for EmbeddedProcess {
    fn attach(&mut self, controls: Controls) -> io::Result<()> {
        self.link.controls.get_or_init(|| controls);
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
        thread_group::wake_at_end(move || waker.wake());
        Ok(())
    }
}
