//! The request queue of a modelled disk. A worker thread executes each request at its scheduled
//! completion time.

use super::medium::Medium;
use super::speed::{DiskSpeed, Schedule};
use std::collections::VecDeque;
use std::num::NonZero;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{io, thread};

struct InFlight {
    end: Instant,
    finish: Box<dyn FnOnce(&mut Medium) + Send>,
}

/// A handle for submitting requests to a modelled disk. The worker thread exits when the last clone
/// is dropped.
#[derive(Clone)]
pub(super) struct Device {
    medium: Arc<Mutex<Medium>>,
    schedule: Arc<Mutex<Schedule>>,
    requests: Sender<InFlight>,
}

impl Device {
    pub(super) fn start(bytes: usize, has_cache: bool) -> io::Result<Self> {
        let medium = Arc::new(Mutex::new(Medium::new(bytes, has_cache)));
        let schedule = Schedule::new(DiskSpeed::UNLIMITED, Instant::now());
        let (requests, arriving) = mpsc::channel();
        let served = Arc::clone(&medium);
        let thread = thread::Builder::new().name("model-disk".to_owned());
        thread.spawn(move || serve(&served, &arriving))?;
        Ok(Self {
            medium,
            schedule: Arc::new(Mutex::new(schedule)),
            requests,
        })
    }

    pub(super) fn medium(&self) -> MutexGuard<'_, Medium> {
        lock(&self.medium)
    }

    pub(super) fn set_speed(&self, speed: DiskSpeed) {
        *lock(&self.schedule) = Schedule::new(speed, Instant::now());
    }

    /// Schedules a read or write of `bytes` bytes, and calls `finish` at its completion time.
    pub(super) fn transfer(&self, bytes: usize, finish: impl FnOnce(&mut Medium) + Send + 'static) {
        let end = lock(&self.schedule).end_of_transfer(Instant::now(), bytes);
        self.submit(end, finish);
    }

    /// Schedules a flush, and calls `finish` at its completion time.
    pub(super) fn flush(&self, finish: impl FnOnce(&mut Medium) + Send + 'static) {
        let end = Instant::now() + lock(&self.schedule).speed.flush;
        self.submit(end, finish);
    }

    fn submit(&self, end: Instant, finish: impl FnOnce(&mut Medium) + Send + 'static) {
        let finish = Box::new(finish);
        // If the worker thread has panicked, the request is dropped and fails with an I/O error.
        let _ = self.requests.send(InFlight { end, finish });
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn serve(medium: &Mutex<Medium>, arriving: &Receiver<InFlight>) {
    // By default, the kernel may add 50 us to each wait.
    let _ = rustix::thread::set_current_timer_slack(NonZero::new(1));
    let mut by_end = VecDeque::<InFlight>::new();
    loop {
        while let Some(due) = by_end.pop_front_if(|first| first.end <= Instant::now()) {
            (due.finish)(&mut lock(medium));
        }
        let wait = by_end
            .front()
            .map_or(Duration::MAX, |first| first.end - Instant::now());
        match arriving.recv_timeout(wait) {
            Ok(new) => by_end.insert(by_end.partition_point(|old| old.end <= new.end), new),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}
