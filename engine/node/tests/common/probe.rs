//! A well-behaved client that measures its latency while other clients misbehave.

use super::{Background, PROBE_VALUE, RawClient, batch, pause, wait_for};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// The pause between two requests, which keeps the probe's own load low.
const GAP: Duration = Duration::from_millis(2);

/// The minimum number of responses from which a percentile is computed.
const RESPONSES_MIN: usize = 20;

/// A background client that appends one record at a time with `acks=all`, and times each request.
pub struct Probe {
    samples: Arc<Mutex<Vec<(Instant, Duration)>>>,
    thread: Background<()>,
}

impl Probe {
    /// Starts a probe against the node at `address`, which must remain the leader.
    pub fn start(address: &str) -> Self {
        let samples = Arc::new(Mutex::new(Vec::new()));
        let out = Arc::clone(&samples);
        let address = address.to_owned();
        let thread = Background::start(move |stop| {
            let mut client = RawClient::connect(&address).expect("a connection");
            let batch = batch(PROBE_VALUE);
            while !stop.load(Ordering::Acquire) {
                let start = Instant::now();
                let produced = client.produce(&batch).expect("an answer");
                assert_eq!(produced.error, 0, "the leader refuses");
                out.lock().expect("no panic").push((start, start.elapsed()));
                pause(GAP);
            }
        });
        Self { samples, thread }
    }

    /// Returns the 99th percentile latency of the requests that were sent while `during` ran.
    ///
    /// If there were too few requests, the probe has stalled, and the result is the whole duration.
    pub fn p99_during(&self, during: impl FnOnce()) -> Duration {
        let start = Instant::now();
        during();
        let end = Instant::now();
        // Requests are sequential, so a later response proves that the earlier ones are recorded.
        wait_for("the probe's next response", || {
            let (sent, _) = *self.samples.lock().expect("no panic").last()?;
            (sent >= end).then_some(())
        });
        let taken = self.samples.lock().expect("no panic");
        let within = taken.iter().filter(|(at, _)| (start..end).contains(at));
        let mut times: Vec<Duration> = within.map(|(_, took)| *took).collect();
        times.sort();
        if times.len() < RESPONSES_MIN {
            return end - start;
        }
        times[(times.len() * 99 / 100).min(times.len() - 1)]
    }

    /// Stops the probe and returns the highest latency that it has measured.
    pub fn finish(self) -> Duration {
        self.thread.stop();
        self.thread.join();
        let taken = self.samples.lock().expect("no panic");
        taken
            .iter()
            .map(|(_, took)| *took)
            .max()
            .unwrap_or_default()
    }
}
