//! The request queue of a modelled disk. A worker thread executes each request at its scheduled
//! completion time.

use super::medium::DiskContents;
use super::speed::{DiskRateLimiter, DiskSpeed};
use std::collections::VecDeque;
use std::num::NonZero;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{io, thread};

struct InFlightRequest {
    completes_at: Instant,
    on_complete: Box<dyn FnOnce(&mut DiskContents) + Send>,
}

/// A handle for submitting requests to a modelled disk. The worker thread exits when the last clone
/// is dropped.
#[derive(Clone)]
pub(super) struct Device {
    contents: Arc<Mutex<DiskContents>>,
    rate_limiter: Arc<Mutex<DiskRateLimiter>>,
    request_sender: Sender<InFlightRequest>,
}

impl Device {
    pub(super) fn start(bytes: usize, has_cache: bool) -> io::Result<Self> {
        let contents = Arc::new(Mutex::new(DiskContents::new(bytes, has_cache)));
        let schedule = DiskRateLimiter::new(DiskSpeed::UNLIMITED, Instant::now());
        let (request_sender, arriving) = mpsc::channel();
        let served = Arc::clone(&contents);
        let thread = thread::Builder::new().name("model-disk".to_owned());
        thread.spawn(move || run_completion_loop(&served, &arriving))?;
        Ok(Self {
            contents,
            rate_limiter: Arc::new(Mutex::new(schedule)),
            request_sender,
        })
    }

    pub(super) fn lock_contents(&self) -> MutexGuard<'_, DiskContents> {
        lock(&self.contents)
    }

    pub(super) fn set_speed(&self, speed: DiskSpeed) {
        *lock(&self.rate_limiter) = DiskRateLimiter::new(speed, Instant::now());
    }

    /// Schedules a read or write of `bytes` bytes, and calls `finish` at its completion time.
    pub(super) fn submit_read_or_write(
        &self,
        bytes: usize,
        finish: impl FnOnce(&mut DiskContents) + Send + 'static,
    ) {
        let end = lock(&self.rate_limiter).reserve_completion_time(Instant::now(), bytes);
        self.submit(end, finish);
    }

    /// Schedules a flush, and calls `finish` at its completion time.
    pub(super) fn flush(&self, finish: impl FnOnce(&mut DiskContents) + Send + 'static) {
        let end = Instant::now() + lock(&self.rate_limiter).speed.flush;
        self.submit(end, finish);
    }

    fn submit(
        &self,
        completes_at: Instant,
        finish: impl FnOnce(&mut DiskContents) + Send + 'static,
    ) {
        let on_complete = Box::new(finish);
        // If the worker thread has panicked, the request is dropped and fails with an I/O error.
        let _ = self.request_sender.send(InFlightRequest {
            completes_at,
            on_complete,
        });
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn run_completion_loop(medium: &Mutex<DiskContents>, arriving: &Receiver<InFlightRequest>) {
    // By default, the kernel may add 50 us to each wait.
    let _ = rustix::thread::set_current_timer_slack(NonZero::new(1));
    let mut by_end = VecDeque::<InFlightRequest>::new();
    loop {
        while let Some(due) = by_end.pop_front_if(|first| first.completes_at <= Instant::now()) {
            (due.on_complete)(&mut lock(medium));
        }
        let wait = by_end
            .front()
            .map_or(Duration::MAX, |first| first.completes_at - Instant::now());
        match arriving.recv_timeout(wait) {
            Ok(new) => by_end.insert(
                by_end.partition_point(|old| old.completes_at <= new.completes_at),
                new,
            ),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}
