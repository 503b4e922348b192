//! Measures how many CPUs a system's nodes and its client keep busy during a run.
//!
//! A second thread reads the counters after the warm-up, and again shortly before the load ends.
//! That leaves out connecting, sorting the results, and nodes that keep polling after the load.
//!
//! This process also serves the modelled volumes and the relays. So a client in this process is
//! charged only for the thread that runs the load, and for the threads of its library.

use crate::measure::meter::{cpu_s, threads_of, total_cpu_s};
use crate::measure::{Outcome, Plan};
use std::sync::mpsc;
use std::time::Instant;
use std::{io, thread};

/// The prefixes of the names of librdkafka's threads. No other client starts threads for its load.
const LIBRARY_THREADS: [&str; 2] = ["rdk:", "producer poll"];
/// The part of a run that is measured. The threads of a library must still exist at its end.
const MEASURED_PART: f64 = 0.9;

/// The processes whose CPU time counts for a system.
#[derive(Default)]
pub(crate) struct CpuMeter {
    pub(crate) nodes: Vec<u32>,
    /// The process of the client, unless it runs in this one.
    pub(crate) client: Option<u32>,
}

/// The average numbers of busy CPUs during a run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cpus {
    pub(super) nodes: f64,
    pub(super) client: f64,
}

struct Reading {
    at: Instant,
    nodes_s: f64,
    client_s: f64,
}

impl CpuMeter {
    /// Calls `run`, which executes `plan`. Measures nothing unless the nodes are known.
    pub(super) fn during<T>(
        &self,
        plan: &Plan,
        run: impl FnOnce() -> Outcome<T>,
    ) -> Outcome<(T, Option<Cpus>)> {
        if self.nodes.is_empty() {
            return Ok((run()?, None));
        }
        let load_thread = rustix::thread::gettid().as_raw_nonzero().to_string();
        let pauses = [plan.warm_up, plan.duration.mul_f64(MEASURED_PART)];
        thread::scope(|scope| {
            let (running, ended) = mpsc::channel::<()>();
            let reader = scope.spawn(move || {
                pauses.map(|pause| {
                    // A run that fails ends the pause early.
                    let _ = ended.recv_timeout(pause);
                    self.read(&load_thread)
                })
            });
            let result = run()?;
            drop(running);
            let [first, last] = reader.join().map_err(|_| "the CPU meter panicked")?;
            Ok((result, Some(last?.since(&first?))))
        })
    }

    fn read(&self, load_thread: &str) -> io::Result<Reading> {
        Ok(Reading {
            at: Instant::now(),
            nodes_s: total_cpu_s(&self.nodes)?,
            client_s: match self.client {
                Some(process) => cpu_s(&process.to_string())?,
                None => own_client_s(load_thread),
            },
        })
    }
}

/// Returns the CPU time of the client in this process, in seconds.
fn own_client_s(load_thread: &str) -> f64 {
    let mut total_us = 0.0;
    for (path, (name, used_us)) in threads_of(std::process::id()) {
        let is_library = LIBRARY_THREADS
            .iter()
            .any(|prefix| name.starts_with(prefix));
        if is_library || path.ends_with(load_thread) {
            total_us += used_us;
        }
    }
    total_us / 1e6
}

impl Reading {
    fn since(&self, first: &Self) -> Cpus {
        let seconds = (self.at - first.at).as_secs_f64();
        Cpus {
            nodes: (self.nodes_s - first.nodes_s) / seconds,
            client: (self.client_s - first.client_s) / seconds,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_charged_for_its_own_thread_and_for_no_other() {
        let id = || rustix::thread::gettid().as_raw_nonzero().to_string();
        while cpu_s(&format!("self/task/{}", id())).unwrap() < 0.3 {}
        let idle_s = thread::spawn(move || own_client_s(&id())).join().unwrap();
        assert!(own_client_s(&id()) > idle_s + 0.1);
    }
}
