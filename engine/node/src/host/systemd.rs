//! Sends readiness (`Type=notify`) and watchdog notifications to systemd.
//!
//! Each notification waits for a new iteration of the raft loop, so a hung loop triggers the
//! watchdog. A separate thread sends them, because sending can block.
//!
//! The node reports readiness without waiting for a leader. Otherwise `systemctl start` on the
//! first voter would block until a second voter started.

use quorate_observe::metrics::RaftMetrics;
use quorate_ring::Waker;
use sd_notify::NotifyState;
use std::sync::Arc;
use std::time::Duration;
use std::{env, io, thread};

/// The interval between checks for a new iteration of the raft loop.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Spawns the systemd notification thread if `NOTIFY_SOCKET` is set. `waker` must wake the raft
/// loop.
///
/// # Errors
/// Fails if the thread cannot be spawned.
#[allow(clippy::disallowed_methods)] // a dedicated thread may sleep
pub fn report(raft: Arc<RaftMetrics>, waker: Waker) -> io::Result<()> {
    if env::var_os("NOTIFY_SOCKET").is_none() {
        return Ok(());
    }
    let mut has_warned = false;
    let mut send_after_iteration = move |state| {
        let turns = raft.turns.get();
        while raft.turns.get() == turns {
            waker.wake();
            thread::sleep(POLL_INTERVAL);
        }
        if let Err(error) = sd_notify::notify(&[state])
            && !has_warned
        {
            has_warned = true;
            tracing::warn!(
                %error,
                "cannot report to systemd, which may stop the node as a result. Allow the node to \
                 reach NOTIFY_SOCKET, or use Type=exec without WatchdogSec="
            );
        }
    };
    let run = move || {
        send_after_iteration(NotifyState::Ready);
        let Some(limit) = sd_notify::watchdog_enabled() else {
            return;
        };
        loop {
            send_after_iteration(NotifyState::Watchdog);
            thread::sleep(limit / 4);
        }
    };
    thread::Builder::new()
        .name("systemd".into())
        .spawn(run)
        .map(drop)
}
