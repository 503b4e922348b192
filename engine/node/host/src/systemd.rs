//! Reports to systemd that the node has started (`Type=notify`), and feeds its watchdog.
//!
//! Each message needs a new turn of the raft loop, so a loop that hangs starves the watchdog. A
//! thread sends the messages, because a send can block. The node counts as started without a
//! leader: otherwise `systemctl start` of the first voter would wait for the second one.

use quorate_observe::metrics::RaftMetrics;
use quorate_ring::Waker;
use sd_notify::NotifyState;
use std::sync::Arc;
use std::time::Duration;
use std::{env, io, thread};

/// The time between two looks at a loop that has not turned yet.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Starts the thread, if a service manager waits for messages. `waker` wakes the raft loop.
///
/// # Errors
/// The thread cannot be started.
#[allow(clippy::disallowed_methods)] // this thread has nothing else to wait for
pub fn report(raft: Arc<RaftMetrics>, waker: Waker) -> io::Result<()> {
    if env::var_os("NOTIFY_SOCKET").is_none() {
        return Ok(());
    }
    let mut has_warned = false;
    let mut send_after_turn = move |state| {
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
                "cannot report to systemd, which may stop the node for that. Allow the node to \
                 reach NOTIFY_SOCKET, or use Type=exec without WatchdogSec="
            );
        }
    };
    let run = move || {
        send_after_turn(NotifyState::Ready);
        let Some(limit) = sd_notify::watchdog_enabled() else {
            return;
        };
        loop {
            send_after_turn(NotifyState::Watchdog);
            thread::sleep(limit / 4);
        }
    };
    thread::Builder::new()
        .name("systemd".into())
        .spawn(run)
        .map(drop)
}
