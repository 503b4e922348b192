//! Runs asynchronous clients on one thread, and blocking work in the background or with retries.

use super::pacing::{STALL_TIMEOUT, Schedule};
use super::{Latencies, Outcome, Plan};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use std::{io, thread};
use tokio::io::unix::AsyncFd;
use tokio::runtime::{Builder, Runtime};
use tokio::task::{JoinSet, LocalSet, spawn_local};
use tokio::time::timeout;

pub(crate) fn new_runtime() -> io::Result<Runtime> {
    Builder::new_current_thread().enable_all().build()
}

pub(crate) fn block_on<T>(work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
    LocalSet::new().block_on(&new_runtime()?, work)
}

/// Runs the futures concurrently, and returns their results in order.
pub(crate) async fn join_all<T: 'static>(
    futures: impl Iterator<Item = impl Future<Output = Outcome<T>> + 'static>,
) -> Outcome<Vec<T>> {
    let mut results = Vec::new();
    for task in futures.map(spawn_local).collect::<Vec<_>>() {
        results.push(task.await??);
    }
    Ok(results)
}

/// Runs `plan` with one `call` at a time for each of `clients`. Returns the clients too, so that
/// the caller can check their state.
pub(crate) async fn run<C: 'static>(
    plan: &Plan,
    clients: Vec<C>,
    call: impl AsyncFn(&mut C) -> Outcome<()> + Copy + 'static,
) -> Outcome<(Latencies, Vec<C>)> {
    let mut schedule = Schedule::start(plan);
    let latencies = Rc::new(RefCell::new(Latencies::default()));
    let is_open = plan.rate.is_some();
    let mut timer = Timer::new()?;
    let mut idle = VecDeque::from(clients);
    let mut busy = JoinSet::new();
    loop {
        while !idle.is_empty()
            && let Some(first) = schedule.take_due_commit(Instant::now())
        {
            let mut client = idle.pop_front().expect("a client is idle");
            let mut schedule = schedule.clone();
            let latencies = Rc::clone(&latencies);
            // A task makes one call of an open loop, or all calls of its client in a closed loop.
            busy.spawn_local(async move {
                let mut next = Some(first);
                while let Some(start) = next {
                    call(&mut client).await?;
                    let now = Instant::now();
                    if schedule.is_measured(start) {
                        latencies.borrow_mut().record(now - start);
                    }
                    if is_open {
                        break;
                    }
                    next = schedule.take_due_commit(now);
                }
                Outcome::Ok(client)
            });
        }
        if !idle.is_empty()
            && let Some(pause) = schedule.sleep_time()
        {
            timer.expire_within(pause)?;
            timer.expired().await?;
        } else {
            let limit = plan.warm_up + plan.duration + STALL_TIMEOUT;
            match timeout(limit, busy.join_next()).await {
                Ok(Some(client)) => idle.push_back(client??),
                Ok(None) => return Ok((latencies.take(), idle.into())),
                Err(_) => return Err(format!("no response for {STALL_TIMEOUT:?}").into()),
            }
        }
        while let Some(client) = busy.try_join_next() {
            idle.push_back(client??);
        }
    }
}

/// Runs `background` on a thread of its own, and `foreground` on this one. Returns both results.
/// Each gets a function that tells whether the other one is still running.
pub(crate) fn concurrently<B: Send, F>(
    background: impl FnOnce(&dyn Fn() -> bool) -> Outcome<B> + Send,
    foreground: impl FnOnce(&dyn Fn() -> bool) -> Outcome<F>,
) -> Outcome<(B, F)> {
    let is_running = AtomicBool::new(true);
    thread::scope(|scope| {
        let thread = scope.spawn(|| {
            background(&|| is_running.load(Ordering::Relaxed)).map_err(|error| error.to_string())
        });
        let result = foreground(&|| !thread.is_finished());
        is_running.store(false, Ordering::Relaxed);
        Ok((thread.join().map_err(|_| "a thread panicked")??, result?))
    })
}

/// Runs `work` on a thread for each of `inputs`, and returns the results in order.
pub(crate) fn in_parallel<I: Send, T: Send>(
    inputs: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> Outcome<T> + Sync,
) -> Outcome<Vec<T>> {
    thread::scope(|scope| {
        let spawn = |input| scope.spawn(|| work(input).map_err(|error| error.to_string()));
        let threads = Vec::from_iter(inputs.into_iter().map(spawn)).into_iter();
        threads
            .map(|thread| Ok(thread.join().map_err(|_| "a thread panicked")??))
            .collect()
    })
}

/// Repeats `attempt` after each `pause` until it succeeds. Returns its error once `limit` is over.
pub(crate) fn retry<T>(
    limit: Duration,
    pause: Duration,
    mut attempt: impl FnMut() -> Outcome<T>,
) -> Outcome<T> {
    let end = Instant::now() + limit;
    loop {
        match attempt() {
            Err(_) if Instant::now() < end => thread::sleep(pause),
            outcome => return outcome,
        }
    }
}

/// The time by which a timer that is already set may be late.
const TIMER_TOLERANCE: Duration = Duration::from_micros(10);

/// A precise timer. Tokio's timers round up to a millisecond, which would count as latency.
pub(crate) struct Timer {
    descriptor: AsyncFd<OwnedFd>,
    /// The time of the expiry that no caller has seen yet.
    expires_at: Option<Instant>,
}

impl Timer {
    pub(crate) fn new() -> io::Result<Self> {
        let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
        // The replacement is unsafe, because it needs a descriptor that stays open. This one does.
        #[allow(deprecated)]
        let descriptor = AsyncFd::new(timerfd_create(TimerfdClockId::Monotonic, flags)?)?;
        Ok(Self {
            descriptor,
            expires_at: None,
        })
    }

    /// Makes the timer expire no later than after `pause`, which must not be zero. An earlier
    /// expiry is kept, because setting a timer is slow in a virtual machine.
    pub(crate) fn expire_within(&mut self, pause: Duration) -> Outcome<()> {
        let wanted = Instant::now() + pause;
        if self
            .expires_at
            .is_none_or(|at| at > wanted + TIMER_TOLERANCE)
        {
            let once = Itimerspec {
                it_interval: Timespec::default(),
                it_value: pause.try_into()?,
            };
            timerfd_settime(&self.descriptor, TimerfdTimerFlags::empty(), &once)?;
            self.expires_at = Some(wanted);
        }
        Ok(())
    }

    pub(crate) fn poll_expired(&mut self, cx: &mut Context) -> Poll<io::Result<()>> {
        // Setting the timer clears its expiration count, so the descriptor need not be read.
        ready!(self.descriptor.poll_read_ready(cx))?.clear_ready();
        self.expires_at = None;
        Poll::Ready(Ok(()))
    }

    pub(crate) async fn expired(&mut self) -> io::Result<()> {
        poll_fn(|cx| self.poll_expired(cx)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_loop_makes_every_due_call_and_counts_the_wait_for_an_idle_client() {
        let plan = Plan::open_loop(1000.0, 0.02).without_warm_up();
        let call = async |(): &mut ()| {
            tokio::time::sleep(Duration::from_millis(5)).await;
            Ok(())
        };
        let (latencies, _) = block_on(run(&plan, vec![()], call)).unwrap();
        assert_eq!(latencies.count(), 20);
        assert!(latencies.max_us() >= 80_000.0);
    }
}
