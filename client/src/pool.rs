//! The connections to one node that no call is using.
//!
//! Every user of a connection returns it as soon as nothing is in flight on it. A client therefore
//! has only as many connections as it has needed at once. The most recent one is reused first, so
//! that the others become idle and are closed.

use crate::session::Session;
use crate::task::{Task, lock_ignoring_poison};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The time after which an unused connection is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// The time after which an unused connection is checked before it is reused. A write that is sent
/// on a closed connection would have an unknown result.
const LIVENESS_CHECK_IDLE_TIME: Duration = Duration::from_millis(1);

#[derive(Clone, Default)]
pub(crate) struct SessionPool(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The unused sessions with the time of their return, oldest first.
    idle_sessions: Vec<(Instant, Box<Session>)>,
    idle_close_task: Option<Task<()>>,
}

impl SessionPool {
    /// Takes a usable session, preferring one whose socket belongs to the current runtime.
    pub(crate) fn take(&self) -> Option<Box<Session>> {
        let idle = &mut lock_ignoring_poison(&self.0).idle_sessions;
        loop {
            let local = idle
                .iter()
                .rposition(|(_, session)| session.transport.is_on_current_runtime());
            let (since, session) = idle.remove(local.or(idle.len().checked_sub(1))?);
            let age = since.elapsed();
            let transport = &session.transport;
            let is_closed = age >= LIVENESS_CHECK_IDLE_TIME && transport.is_closed();
            if age < IDLE_TIMEOUT && !is_closed && !transport.is_login_expiring() {
                return Some(session);
            }
        }
    }

    pub(crate) fn put(&self, session: Box<Session>) {
        let mut state = lock_ignoring_poison(&self.0);
        state.idle_sessions.push((Instant::now(), session));
        if state.idle_close_task.as_ref().is_none_or(Task::is_finished) {
            state.idle_close_task = Some(Task::spawn(close_idle(Arc::downgrade(&self.0))));
        }
    }

    pub(crate) fn clear(&self) {
        lock_ignoring_poison(&self.0).idle_sessions.clear();
    }
}

async fn close_idle(pool: Weak<Mutex<State>>) {
    let sweep = || {
        let pool = pool.upgrade()?;
        let idle = &mut lock_ignoring_poison(&pool).idle_sessions;
        idle.retain(|(since, _)| since.elapsed() < IDLE_TIMEOUT);
        Some(idle.first().map_or_else(Instant::now, |(since, _)| *since))
    };
    while let Some(oldest) = sweep() {
        sleep_until(oldest + IDLE_TIMEOUT).await;
    }
}
