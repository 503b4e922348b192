//! Measures how many CPUs a system's nodes and its client keep busy during a run.
//!
//! A second thread reads the counters after the warm-up, and again shortly before the load ends.
//! That leaves out connecting, sorting the results, and nodes that keep polling after the load.
//!
//! This process also serves the modelled volumes and the relays. So a client in this process is
//! charged only for the thread that runs the load, and for the threads of its library.

use crate::measure::meter::{cpu_seconds, thread_cpu_times, total_cpu_seconds};
use crate::measure::{Outcome, Plan};
use std::sync::mpsc;
use std::time::Instant;
use std::{io, thread};

/// The prefixes of the names of librdkafka's threads. No other client starts threads for its load.
const RDKAFKA_THREADS: [&str; 2] = ["rdk:", "producer poll"];
/// The part of a run that is measured. The threads of a library must still exist at its end.
const MEASURED_FRACTION: f64 = 0.9;

/// The processes whose CPU time counts for a system.
#[derive(Default)]
pub(crate) struct CpuMeter {
    pub(crate) node_pids: Vec<u32>,
    /// The process of the client, unless it runs in this one.
    pub(crate) client_pid: Option<u32>,
}

/// The average numbers of busy CPUs during a run.
#[derive(Clone, Copy, Debug)]
pub(super) struct BusyCpus {
    pub(super) nodes: f64,
    pub(super) client: f64,
}

struct CpuSample {
    taken_at: Instant,
    nodes_cpu_s: f64,
    client_cpu_s: f64,
}

impl CpuMeter {
    /// Calls `run`, which executes `plan`. Measures nothing unless the nodes are known.
    pub(super) fn measure_run<T>(
        &self,
        plan: &Plan,
        run: impl FnOnce() -> Outcome<T>,
    ) -> Outcome<(T, Option<BusyCpus>)> {
        if self.node_pids.is_empty() {
            return Ok((run()?, None));
        }
        let load_thread = rustix::thread::gettid().as_raw_nonzero().to_string();
        let pauses = [plan.warm_up, plan.duration.mul_f64(MEASURED_FRACTION)];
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
            Ok((result, Some(last?.usage_since(&first?))))
        })
    }

    fn read(&self, load_thread: &str) -> io::Result<CpuSample> {
        Ok(CpuSample {
            taken_at: Instant::now(),
            nodes_cpu_s: total_cpu_seconds(&self.node_pids)?,
            client_cpu_s: match self.client_pid {
                Some(process) => cpu_seconds(&process.to_string())?,
                None => client_thread_cpu_s(load_thread),
            },
        })
    }
}

/// Returns the CPU time of the client in this process, in seconds.
fn client_thread_cpu_s(load_thread: &str) -> f64 {
    let mut total_us = 0.0;
    for (path, (name, used_us)) in thread_cpu_times(std::process::id()) {
        let is_library = RDKAFKA_THREADS
            .iter()
            .any(|prefix| name.starts_with(prefix));
        if is_library || path.ends_with(load_thread) {
            total_us += used_us;
        }
    }
    total_us / 1e6
}

impl CpuSample {
    fn usage_since(&self, first: &Self) -> BusyCpus {
        let seconds = (self.taken_at - first.taken_at).as_secs_f64();
        BusyCpus {
            nodes: (self.nodes_cpu_s - first.nodes_cpu_s) / seconds,
            client: (self.client_cpu_s - first.client_cpu_s) / seconds,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_cpu_time_includes_only_the_thread_that_runs_the_load() {
        let id = || rustix::thread::gettid().as_raw_nonzero().to_string();
        while cpu_seconds(&format!("self/task/{}", id())).unwrap() < 0.3 {}
        let idle_s = thread::spawn(move || client_thread_cpu_s(&id()))
            .join()
            .unwrap();
        assert!(client_thread_cpu_s(&id()) > idle_s + 0.1);
    }
}
