//! Serves a node's keys, locks and log over HTTP and JSON. `docs/http.md` describes the API.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! The server is a thin layer over `quorate-client`, on one thread of its own. It authenticates
//! each request (`callers`), and makes the call with a client that the leader authorizes as that
//! caller. Everything that must outlast a request travels to the caller in a token (`tokens`), so
//! any node can serve the next one.
//!
//! ```text
//! listener -> browsers -> callers -> routes -> keys, writes, lists, watch, log, leases -> Client
//! ```
#![forbid(unsafe_code)]

mod browsers;
mod budget;
mod callers;
pub mod json_bytes;
pub mod json_null;
mod keys;
mod leases;
mod listener;
mod lists;
mod log;
mod misspelt_headers;
mod preconditions;
mod problem;
mod request;
mod response;
mod routes;
mod settings;
mod shared;
mod tokens;
mod watch;
mod writes;

pub use settings::Settings;

use budget::Budget;
use callers::Callers;
use quorate_security::Gate;
use shared::Shared;
use std::net::TcpListener;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use std::{io, thread};
use tokio::sync::watch as signal;

/// The most connections that a server accepts, if the process has enough file descriptors.
const CONNECTIONS_MAX: usize = 4096;

/// The file descriptors that one connection can cause: its own, and those of its caller's client.
const DESCRIPTORS_PER_CONNECTION: usize = 7;

/// The longest time for which a stopping server finishes the requests that it has begun.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the number of file descriptors to set aside for a server, out of those of its process.
#[must_use]
pub fn open_files_share(process_limit: usize) -> usize {
    (process_limit / 3).min(CONNECTIONS_MAX * DESCRIPTORS_PER_CONNECTION)
}

/// A running server.
#[derive(Debug)]
pub struct Server {
    running: signal::Sender<()>,
    /// A channel that closes when the server's thread ends.
    ended: mpsc::Receiver<()>,
}

impl Server {
    /// Serves the listening `sockets` on a new thread, by the security rules of `gate`.
    ///
    /// # Errors
    /// Fails if the thread or its runtime cannot be created.
    pub fn start(sockets: Vec<TcpListener>, gate: Gate, settings: Settings) -> io::Result<Self> {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().thread_name("http-logins").build()?;
        let listeners = sockets.into_iter().map(|socket| {
            let _context = runtime.enter();
            socket.set_nonblocking(true)?;
            tokio::net::TcpListener::from_std(socket)
        });
        let listeners = listeners.collect::<io::Result<_>>()?;
        let connections_max = (settings.open_files_max / DESCRIPTORS_PER_CONNECTION).max(1);
        let (running, running_receiver) = signal::channel(());
        let shared = Arc::new(Shared {
            callers: Callers::new(gate.clone(), &settings, connections_max),
            gate,
            host_names: settings.host_names,
            budget: Budget::for_server(),
            running: running_receiver,
        });
        let (ended_sender, ended) = mpsc::channel();
        thread::Builder::new().name("http".into()).spawn(move || {
            runtime.block_on(listener::serve(listeners, shared, connections_max));
            drop(ended_sender);
        })?;
        Ok(Self { running, ended })
    }

    /// Stops accepting requests, and waits briefly for those in progress.
    pub fn stop(self) {
        drop(self.running);
        let _ = self.ended.recv_timeout(DRAIN_TIMEOUT);
    }
}
