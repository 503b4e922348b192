//! Chooses the flush method of a node that has neither a configured nor a stored one.
//!
//! A benchmark at startup would delay every start, and would measure a load that the node never
//! has. Instead, the methods take turns on the log's own write groups during a short *trial*. All
//! methods are equally durable, so a trial can only cost time, and a method that is clearly slow
//! leaves the trial after its first block of groups.
//!
//! Trials repeat, because the best method depends on the load. They cover too few groups to reach
//! the 99th percentile of the latency.
//!
//! A trial chooses `parallel` unless another method halves the median latency without raising the
//! 90th percentile. For `dsync`, a gain of 10 % is enough if it needs no second cache flush, as on
//! disks with FUA or without a write cache.

use quorate_storage::disk_io::FlushMethod;

/// The number of write groups before the first trial. The first groups compete with startup work.
const WRITES_BEFORE_FIRST_TRIAL: u32 = 1_000;

/// The number of write groups between two trials.
const WRITES_BETWEEN_TRIALS: u32 = 100_000;

/// The number of consecutive groups that one method writes during a trial.
const CONSECUTIVE_WRITES_PER_METHOD: usize = 8;

/// The number of groups that each method writes in a complete trial.
const SAMPLES_PER_METHOD: usize = 16 * CONSECUTIVE_WRITES_PER_METHOD;

/// The candidates. The first is the default, against which the others are compared.
const CANDIDATE_METHODS: [FlushMethod; 3] = FlushMethod::DISTINCT;

/// The latencies of one method in the current trial.
#[derive(Debug)]
struct MethodLatencies {
    /// The latencies in nanoseconds, sorted after each block.
    latencies_ns: Vec<u64>,
    is_eliminated: bool,
    /// The highest median, in percent of the default's, with which this method is chosen.
    percent_of_default_max: u64,
}

impl MethodLatencies {
    fn percentile(&self, percent: usize) -> u64 {
        self.latencies_ns[self.latencies_ns.len() * percent / 100]
    }

    /// Returns whether this method has a clearly lower median latency, and no worse tail.
    fn is_clearly_faster_than(&self, default: &Self) -> bool {
        !self.is_eliminated
            && 100 * self.percentile(50) <= self.percent_of_default_max * default.percentile(50)
            && self.percentile(90) <= default.percentile(90)
    }
}

#[derive(Debug)]
pub(crate) struct FlushTuner {
    /// The index in [`CANDIDATE_METHODS`] of the method for the next group.
    current_method_index: usize,
    /// The number of groups until the next trial, or 0 during a trial.
    writes_until_trial: u32,
    chosen_method: Option<FlushMethod>,
    method_latencies: [MethodLatencies; CANDIDATE_METHODS.len()],
}

impl FlushTuner {
    /// Creates a tuner. A method must save a tenth of the latency, because smaller gains are noise.
    ///
    /// A method that costs more than the default must save half, because the latency of the log
    /// does not show what it takes from other work. `thread` costs CPU time. `dsync` costs a second
    /// flush for each group if the disk flushes its cache for each synchronous write.
    pub(crate) fn new(flushes_for_each_write: bool) -> Self {
        Self {
            current_method_index: 0,
            writes_until_trial: WRITES_BEFORE_FIRST_TRIAL,
            chosen_method: None,
            method_latencies: CANDIDATE_METHODS.map(|method| MethodLatencies {
                latencies_ns: Vec::with_capacity(SAMPLES_PER_METHOD),
                is_eliminated: false,
                percent_of_default_max: match method {
                    FlushMethod::Dsync if !flushes_for_each_write => 90,
                    _ => 50,
                },
            }),
        }
    }

    /// Records the latency of a write group. Returns the method for the following groups if it may
    /// have changed.
    #[inline]
    pub(crate) fn record_write_latency(&mut self, nanos: u64) -> Option<FlushMethod> {
        match self.writes_until_trial {
            0 => self.record_trial_sample(nanos)?,
            1 => (self.writes_until_trial, self.current_method_index) = (0, 0),
            _ => {
                self.writes_until_trial -= 1;
                return None;
            }
        }
        Some(CANDIDATE_METHODS[self.current_method_index])
    }

    /// Adds a sample to the trial. Returns `None` unless the sample completes a block.
    fn record_trial_sample(&mut self, nanos: u64) -> Option<()> {
        let samples = &mut self.method_latencies[self.current_method_index];
        samples.latencies_ns.push(nanos);
        if !samples
            .latencies_ns
            .len()
            .is_multiple_of(CONSECUTIVE_WRITES_PER_METHOD)
        {
            return None;
        }
        samples.latencies_ns.sort_unstable();
        let median = samples.percentile(50);
        self.method_latencies[self.current_method_index].is_eliminated =
            2 * median > 3 * self.method_latencies[0].percentile(50);
        match (self.current_method_index + 1..CANDIDATE_METHODS.len())
            .find(|next| !self.method_latencies[*next].is_eliminated)
        {
            Some(next) => self.current_method_index = next,
            None if self.method_latencies[0].latencies_ns.len() < SAMPLES_PER_METHOD => {
                self.current_method_index = 0
            }
            None => self.finish_trial(),
        }
        Some(())
    }

    fn finish_trial(&mut self) {
        let samples = &self.method_latencies;
        self.current_method_index = (1..CANDIDATE_METHODS.len())
            .filter(|index| samples[*index].is_clearly_faster_than(&samples[0]))
            .min_by_key(|index| samples[*index].percentile(50))
            .unwrap_or(0);
        let method = CANDIDATE_METHODS[self.current_method_index];
        if self.chosen_method.replace(method) != Some(method) {
            let [parallel_us, dsync_us, thread_us] =
                samples.each_ref().map(|one| one.percentile(50) / 1000);
            tracing::info!(
                flush_method = %method,
                parallel_us,
                dsync_us,
                thread_us,
                "compared the median latencies of the flush methods"
            );
        }
        for samples in &mut self.method_latencies {
            samples.latencies_ns.clear();
            samples.is_eliminated = false;
        }
        self.writes_until_trial = WRITES_BETWEEN_TRIALS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use FlushMethod::{Dsync, Parallel, Thread};

    /// Writes `groups` groups whose latency depends on the method and the group's number. Returns
    /// the method of each group.
    fn write(
        tuner: &mut FlushTuner,
        groups: u32,
        latency: impl Fn(FlushMethod, u32) -> u64,
    ) -> Vec<FlushMethod> {
        let mut method = CANDIDATE_METHODS[tuner.current_method_index];
        let write_group = |number| {
            let used = method;
            method = tuner
                .record_write_latency(latency(used, number))
                .unwrap_or(used);
            used
        };
        (0..groups).map(write_group).collect()
    }

    fn disk(dsync: u64, thread: u64) -> impl Fn(FlushMethod, u32) -> u64 {
        move |method, _| match method {
            Dsync => dsync,
            Thread => thread,
            _ => 100,
        }
    }

    #[test]
    fn only_a_clearly_faster_method_replaces_the_default() {
        for (dsync, thread, expected) in [(95, 60, Parallel), (80, 60, Dsync), (60, 40, Thread)] {
            let used = write(&mut FlushTuner::new(false), 2_000, disk(dsync, thread));
            assert!(used[..1_000].iter().all(|method| *method == Parallel));
            assert!(used[1_400..].iter().all(|method| *method == expected));
        }
    }

    #[test]
    fn dsync_that_doubles_cache_flushes_is_chosen_only_at_half_the_latency() {
        for (dsync, expected) in [(60, Parallel), (45, Dsync)] {
            let used = write(&mut FlushTuner::new(true), 2_000, disk(dsync, 100));
            assert_eq!(used.last(), Some(&expected));
        }
    }

    #[test]
    fn trial_eliminates_a_slow_flush_method_after_one_round() {
        let used = write(&mut FlushTuner::new(false), 50_000, disk(3_000, 100));
        let slow = used.iter().filter(|method| **method == Dsync);
        assert_eq!(slow.count(), CONSECUTIVE_WRITES_PER_METHOD);
    }

    #[test]
    fn flush_method_with_worse_tail_latency_is_not_chosen() {
        let latency = |method, number: u32| match method {
            Dsync if number.is_multiple_of(4) => 900,
            Dsync => 50,
            _ => 100,
        };
        let used = write(&mut FlushTuner::new(false), 2_000, latency);
        assert_eq!(used.last(), Some(&Parallel));
    }

    #[test]
    fn a_later_trial_adapts_to_changed_disk_latency() {
        let mut tuner = FlushTuner::new(false);
        assert_eq!(write(&mut tuner, 2_000, disk(50, 900)).last(), Some(&Dsync));
        let used = write(&mut tuner, WRITES_BETWEEN_TRIALS, disk(900, 50));
        assert_eq!(used.last(), Some(&Thread));
    }
}
