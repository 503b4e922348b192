//! The connections to the leader that no call is using.
//!
//! Every user of a connection returns it as soon as nothing is in flight on it. A client therefore
//! has only as many connections as it has needed at once. The most recent one is reused first, so
//! that the others become idle and are closed.

use crate::session::Session;
use crate::task::{Task, lock};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The time after which an unused connection is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// The time after which an unused connection is checked before it is reused. A write that is sent
/// on a closed connection would have an unknown result.
const CHECK_AFTER: Duration = Duration::from_millis(1);

#[derive(Default)]
pub(crate) struct Pool(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The unused sessions with the time of their return, oldest first.
    idle: Vec<(Instant, Box<Session>)>,
    closer: Option<Task<()>>,
}

impl Pool {
    /// Takes a usable session, preferring one whose socket belongs to the current runtime.
    pub(crate) fn take(&self) -> Option<Box<Session>> {
        let idle = &mut lock(&self.0).idle;
        loop {
            let local = idle
                .iter()
                .rposition(|(_, session)| session.transport.is_local());
            let (since, session) = idle.remove(local.or(idle.len().checked_sub(1))?);
            let age = since.elapsed();
            let transport = &session.transport;
            let is_closed = age >= CHECK_AFTER && transport.is_closed();
            if age < IDLE_TIMEOUT && !is_closed && !transport.is_login_expiring() {
                return Some(session);
            }
        }
    }

    pub(crate) fn put(&self, session: Box<Session>) {
        let mut state = lock(&self.0);
        state.idle.push((Instant::now(), session));
        if state.closer.as_ref().is_none_or(Task::is_finished) {
            state.closer = Some(Task::spawn(close_idle(Arc::downgrade(&self.0))));
        }
    }

    pub(crate) fn clear(&self) {
        lock(&self.0).idle.clear();
    }
}

async fn close_idle(pool: Weak<Mutex<State>>) {
    let sweep = || {
        let pool = pool.upgrade()?;
        let idle = &mut lock(&pool).idle;
        idle.retain(|(since, _)| since.elapsed() < IDLE_TIMEOUT);
        Some(idle.first().map_or_else(Instant::now, |(since, _)| *since))
    };
    while let Some(oldest) = sweep() {
        sleep_until(oldest + IDLE_TIMEOUT).await;
    }
}
