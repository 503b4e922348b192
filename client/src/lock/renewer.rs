//! Renews the expiring keys of all registrations of a client together.
//!
//! Each registration names its keys and the time of their next renewal. When the first one is due,
//! its request also takes those that are due within half of their interval. Registrations with the
//! same TTL therefore fall into step, and then cost one request per interval. Each runtime has its
//! own task, so a registration ends with its own runtime, and does not depend on another one.

use crate::clock::BootInstant;
use crate::key_error::KeyError;
use crate::pipeline::Pipelines;
use crate::task::{Task, lock_ignoring_poison, task_dropped_error};
use quorate_wire::renewal::RenewedKey;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

/// The number of renewals in one TTL.
pub(crate) const RENEWALS_PER_TTL: u32 = 3;

/// The longest time for which the leader may delay a response, in order to confirm its leadership
/// once for many clients. It stays below the delay after which a client looks for a new leader.
const LINGER_MAX: Duration = Duration::from_millis(100);

/// A renewal that the leader has responded to.
pub(super) struct RenewalOutcome {
    /// A time at which the request had not been sent yet.
    pub(super) sent_at: BootInstant,
    pub(super) are_all_renewed: bool,
}

struct PendingRenewal {
    keys: Vec<RenewedKey>,
    due_at: BootInstant,
    interval: Duration,
    reply: oneshot::Sender<Result<RenewalOutcome, KeyError>>,
}

pub(super) struct Renewer {
    pipelines: Arc<Pipelines>,
    by_runtime: Mutex<Vec<(Task<()>, mpsc::UnboundedSender<PendingRenewal>)>>,
    /// The shortest interval in use, and the time at which that is no longer known to be true.
    shortest_interval: Mutex<Option<(Duration, BootInstant)>>,
}

impl Renewer {
    pub(super) fn new(pipelines: &Arc<Pipelines>) -> Self {
        Self {
            pipelines: Arc::clone(pipelines),
            by_runtime: Mutex::default(),
            shortest_interval: Mutex::default(),
        }
    }

    /// Renews `keys`, whose TTL has last begun at `renewed_at`, when that is due.
    pub(super) async fn renew_when_due(
        &self,
        keys: Vec<RenewedKey>,
        ttl: Duration,
        renewed_at: BootInstant,
    ) -> Result<RenewalOutcome, KeyError> {
        let interval = ttl / RENEWALS_PER_TTL;
        let due_at = renewed_at + interval;
        self.note_interval(interval, due_at);
        let (reply, outcome) = oneshot::channel();
        self.submit(PendingRenewal {
            keys,
            due_at,
            interval,
            reply,
        });
        outcome.await.map_err(|_| task_dropped_error())?
    }

    /// Returns whether the client sends a renewal within each `period`, and so notices if its
    /// leader hangs.
    pub(super) fn renews_at_least_every(&self, period: Duration) -> bool {
        lock_ignoring_poison(&self.shortest_interval)
            .is_some_and(|(interval, until)| interval <= period && BootInstant::now() < until)
    }

    fn note_interval(&self, interval: Duration, due_at: BootInstant) {
        let mut shortest = lock_ignoring_poison(&self.shortest_interval);
        if shortest.is_none_or(|(other, until)| interval <= other || until <= BootInstant::now()) {
            *shortest = Some((interval, due_at + interval));
        }
    }

    fn submit(&self, renewal: PendingRenewal) {
        let mut all = lock_ignoring_poison(&self.by_runtime);
        all.retain(|(task, _)| !task.is_finished());
        let own = all.iter().position(|one| one.0.is_on_current_runtime());
        let index = own.unwrap_or_else(|| {
            let (sender, arrivals) = mpsc::unbounded_channel();
            let task = Task::spawn(send_renewals(Arc::clone(&self.pipelines), arrivals));
            all.push((task, sender));
            all.len() - 1
        });
        // If the runtime is shutting down, the caller notices that its reply was dropped.
        let _ = all[index].1.send(renewal);
    }
}

async fn send_renewals(
    pipelines: Arc<Pipelines>,
    mut arrivals: mpsc::UnboundedReceiver<PendingRenewal>,
) {
    let mut pending = Vec::<PendingRenewal>::new();
    loop {
        let mut due_at = pending.iter().map(|one| one.due_at).min();
        let wait = |due_at: Option<_>| due_at.map_or(Duration::MAX, BootInstant::remaining);
        while let Ok(arrival) = timeout(wait(due_at), arrivals.recv()).await {
            let Some(arrival) = arrival else { return };
            due_at = due_at.into_iter().chain([arrival.due_at]).min();
            // Dropped registrations with a long TTL must not pile up until they are due.
            if pending.len() == pending.capacity() {
                pending.retain(|one| !one.reply.is_closed());
                pending.reserve(pending.len());
            }
            pending.push(arrival);
        }
        pending.retain(|one| !one.reply.is_closed());
        let is_due_soon = |one: &mut PendingRenewal| one.due_at.remaining() <= one.interval / 2;
        let due = Vec::from_iter(pending.extract_if(.., is_due_soon));
        renew_together(&pipelines, due).await;
    }
}

async fn renew_together(pipelines: &Pipelines, due: Vec<PendingRenewal>) {
    let lingers = due.iter().map(|one| one.interval / 16);
    let linger = lingers.fold(LINGER_MAX, Duration::min);
    let keys = Vec::from_iter(due.iter().flat_map(|one| &one.keys).cloned());
    let sent_at = BootInstant::now();
    let results = pipelines.renew(&keys, linger).await;
    let mut first = 0;
    for renewal in due {
        let own = first..first + renewal.keys.len();
        first = own.end;
        let outcome = results.as_ref().map(|results| RenewalOutcome {
            sent_at,
            are_all_renewed: results[own].iter().all(|one| one.is_renewed()),
        });
        let _ = renewal.reply.send(outcome.map_err(KeyError::clone));
    }
}
