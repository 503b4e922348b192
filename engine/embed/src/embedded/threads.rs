//! The first thread of an embedded node.

use super::apply;
use super::config::Setup;
use super::directory;
use crate::crew::{self, Crew};
use crate::link::{Link, LoopEnd};
use crate::process::{Controls, Process};
use crate::start::server::{self, Purpose};
use quorate_observe::metrics::{LogQueue, RaftMetrics};
use quorate_ring::Waker;
use quorate_state::StateMachine;
use quorate_state::driver::{Applier, Promise};
use rustix::process::{Resource, getrlimit};
use std::io;
use std::sync::Arc;
use std::sync::mpsc::channel;

/// Runs the node until all its threads have ended. `on_loop_end` gets the result before they do.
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
    let crew = Crew::new(config.node_id);
    let dir = config.log_dir.clone();
    // The loop waits for this one write. It stops anyway.
    link.progress
        .on_difference
        .get_or_init(|| Box::new(move |reason| directory::note_difference(&dir, reason)));
    let result = crew.run(|| {
        directory::prepare(
            &config,
            &if_empty,
            recovers,
            &link.spec,
            link.progress.status().applied,
        )
        .map_err(|error| error.to_string())?;
        let ((orders, ordered), own) = (channel(), Arc::clone(&link));
        let started = crew::spawn("apply", move || apply::run(applier, &ordered, &own));
        started.map_err(|error| format!("cannot start a thread: {error}"))?;
        let host = Host {
            link: Arc::clone(&link),
        };
        let end = LoopEnd {
            link,
            orders,
            begun: Some(begun),
            has_new_addresses,
        };
        let refusal = server::run_with(config, Purpose::Production, host, Some(end));
        refusal
            .map_err(|error| error.to_string())?
            .map_or(Ok(()), Err)
    });
    // A panic is the cause of all that has followed it.
    let outcome = || {
        crew.panic
            .get()
            .cloned()
            .map(Err)
            .or(result.clone())
            .unwrap_or(Ok(()))
    };
    on_loop_end(&outcome());
    crew.join();
    outcome()
}

/// A process that belongs to another program.
struct Host {
    link: Arc<Link>,
}

impl Process for Host {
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

    /// The program keeps at least the other half.
    fn open_files_max(&mut self) -> usize {
        let limit = getrlimit(Resource::Nofile).current;
        limit
            .and_then(|limit| usize::try_from(limit / 2).ok())
            .unwrap_or(usize::MAX)
    }

    fn on_running(&mut self, _: Arc<RaftMetrics>, waker: Waker) -> io::Result<()> {
        crew::wake_at_end(move || waker.wake());
        Ok(())
    }
}
