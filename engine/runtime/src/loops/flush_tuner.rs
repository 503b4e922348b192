//! Chooses how the log flushes its groups: by which method, and whether small groups overlap.
//!
//! `overlap.rs` judges the second part. The method is chosen unless one is configured or stored. A
//! benchmark at startup would delay every start, and would measure a load that the node never has.
//! Instead, the methods take turns on the log's own write groups during a short *trial*. All
//! methods are equally durable, so a trial can only cost time, and a method that is clearly slow
//! leaves the trial after its first block of groups.
//!
//! Trials repeat, because the best method depends on the load. They cover too few groups to reach
//! the 99th percentile of the latency.
//!
//! A trial chooses `parallel` unless another method is clearly faster and does not raise the 90th
//! percentile. The latency of the log does not show what a method takes from other work, so one
//! that costs more than the default must halve the median. `thread` costs CPU time. `dsync` costs a
//! second cache flush for a large group, unless the disk has FUA or no write cache. For all other
//! requests, a gain of 10 % is enough for `dsync`.

mod overlap;

use overlap::OverlapEvidence;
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

/// The highest median, in percent of the default's, with which a method is chosen. Smaller gains
/// are noise.
const FREE_METHOD_PERCENT_MAX: u64 = 90;

/// The same for a method that costs more than the default.
const COSTLY_METHOD_PERCENT_MAX: u64 = 50;

/// The latencies of one method in the current trial.
#[derive(Debug)]
struct MethodLatencies {
    /// The latencies in nanoseconds, sorted after each block.
    latencies_ns: Vec<u64>,
    is_eliminated: bool,
}

impl MethodLatencies {
    fn percentile(&self, percent: usize) -> u64 {
        self.latencies_ns[self.latencies_ns.len() * percent / 100]
    }

    /// Returns whether this method's median is at most `percent_max` of the default's, and its tail
    /// is no worse.
    fn is_clearly_faster_than(&self, default: &Self, percent_max: u64) -> bool {
        !self.is_eliminated
            && 100 * self.percentile(50) <= percent_max * default.percentile(50)
            && self.percentile(90) <= default.percentile(90)
    }
}

/// A write group that has become durable.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupSample {
    pub latency_ns: u64,
    pub batch_count: u64,
    pub record_count: u64,
    /// Whether the group was written in place, and so needed two writes.
    pub is_large: bool,
    /// Whether the group started before the previous one was durable.
    pub has_overlapped: bool,
}

/// How the next groups are flushed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FlushPlan {
    pub method: FlushMethod,
    /// Whether `method` is not worth its cost for large groups, which have two writes.
    pub is_for_single_writes: bool,
    pub should_overlap: bool,
}

impl FlushPlan {
    /// Returns the number of small groups in flight. More than two were measured to gain little.
    pub(crate) fn journal_depth(self) -> usize {
        1 + usize::from(self.should_overlap)
    }
}

#[derive(Debug)]
pub(crate) struct FlushTuner {
    plan: FlushPlan,
    method_trials: Option<MethodTrials>,
    overlap: OverlapEvidence,
}

impl FlushTuner {
    /// Creates a tuner that decides only whether groups overlap.
    pub(crate) fn with_fixed_method(method: FlushMethod) -> Self {
        Self {
            plan: FlushPlan {
                method,
                is_for_single_writes: false,
                should_overlap: false,
            },
            method_trials: None,
            overlap: OverlapEvidence::default(),
        }
    }

    /// Creates a tuner that chooses the method too. `flushes_for_each_write` says whether the disk
    /// flushes its cache for each synchronous write.
    pub(crate) fn comparing_methods(flushes_for_each_write: bool) -> Self {
        Self {
            method_trials: Some(MethodTrials::new(flushes_for_each_write)),
            ..Self::with_fixed_method(CANDIDATE_METHODS[0])
        }
    }

    pub(crate) fn plan(&self) -> FlushPlan {
        self.plan
    }

    /// Records a write group. Returns the plan for the following groups if it has changed.
    #[inline]
    pub(crate) fn record(&mut self, group: GroupSample) -> Option<FlushPlan> {
        let before = self.plan;
        if let Some(trials) = &mut self.method_trials
            && let Some(method) = trials.record(group.latency_ns)
        {
            self.plan.method = method;
            self.plan.is_for_single_writes = trials.is_choice_for_single_writes;
        }
        self.overlap.record(group);
        self.plan.should_overlap = self.overlap.should_overlap();
        if self.plan.should_overlap != before.should_overlap {
            let is_on = self.plan.should_overlap;
            tracing::debug!(is_on, "changed whether small write groups overlap");
        }
        (self.plan != before).then_some(self.plan)
    }
}

#[derive(Debug)]
struct MethodTrials {
    flushes_for_each_write: bool,
    /// Whether the last trial has chosen its method only for requests with one write.
    is_choice_for_single_writes: bool,
    /// The index in [`CANDIDATE_METHODS`] of the method for the next group.
    current_method_index: usize,
    /// The number of groups until the next trial, or 0 during a trial.
    writes_until_trial: u32,
    chosen_method: Option<FlushMethod>,
    method_latencies: [MethodLatencies; CANDIDATE_METHODS.len()],
}

impl MethodTrials {
    fn new(flushes_for_each_write: bool) -> Self {
        Self {
            flushes_for_each_write,
            is_choice_for_single_writes: false,
            current_method_index: 0,
            writes_until_trial: WRITES_BEFORE_FIRST_TRIAL,
            chosen_method: None,
            method_latencies: CANDIDATE_METHODS.map(|_| MethodLatencies {
                latencies_ns: Vec::with_capacity(SAMPLES_PER_METHOD),
                is_eliminated: false,
            }),
        }
    }

    /// Records the latency of a write group. Returns the method for the following groups if it may
    /// have changed.
    #[inline]
    fn record(&mut self, nanos: u64) -> Option<FlushMethod> {
        match self.writes_until_trial {
            0 => self.record_trial_sample(nanos)?,
            1 => {
                (self.writes_until_trial, self.current_method_index) = (0, 0);
                self.is_choice_for_single_writes = false;
            }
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
            .filter(|index| {
                let percent_max = match CANDIDATE_METHODS[*index] {
                    FlushMethod::Dsync => FREE_METHOD_PERCENT_MAX,
                    _ => COSTLY_METHOD_PERCENT_MAX,
                };
                samples[*index].is_clearly_faster_than(&samples[0], percent_max)
            })
            .min_by_key(|index| samples[*index].percentile(50))
            .unwrap_or(0);
        let method = CANDIDATE_METHODS[self.current_method_index];
        let chosen = &samples[self.current_method_index];
        self.is_choice_for_single_writes = method == FlushMethod::Dsync
            && self.flushes_for_each_write
            && !chosen.is_clearly_faster_than(&samples[0], COSTLY_METHOD_PERCENT_MAX);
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
        let write_group = |number| {
            let used = tuner.plan().method;
            tuner.record(GroupSample {
                latency_ns: latency(used, number),
                batch_count: 1,
                record_count: 1,
                is_large: false,
                has_overlapped: false,
            });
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
            let used = write(
                &mut FlushTuner::comparing_methods(false),
                2_000,
                disk(dsync, thread),
            );
            assert!(used[..1_000].iter().all(|method| *method == Parallel));
            assert!(used[1_400..].iter().all(|method| *method == expected));
        }
    }

    #[test]
    fn dsync_that_doubles_cache_flushes_writes_large_groups_only_at_half_the_latency() {
        for (flushes_for_each_write, dsync, is_limited) in
            [(true, 60, true), (true, 45, false), (false, 60, false)]
        {
            let tuner = &mut FlushTuner::comparing_methods(flushes_for_each_write);
            assert_eq!(write(tuner, 2_000, disk(dsync, 100)).last(), Some(&Dsync));
            assert_eq!(tuner.plan().is_for_single_writes, is_limited);
        }
    }

    #[test]
    fn trial_eliminates_a_slow_flush_method_after_one_round() {
        let used = write(
            &mut FlushTuner::comparing_methods(false),
            50_000,
            disk(3_000, 100),
        );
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
        let used = write(&mut FlushTuner::comparing_methods(false), 2_000, latency);
        assert_eq!(used.last(), Some(&Parallel));
    }

    #[test]
    fn a_later_trial_adapts_to_changed_disk_latency() {
        let mut tuner = FlushTuner::comparing_methods(false);
        assert_eq!(write(&mut tuner, 2_000, disk(50, 900)).last(), Some(&Dsync));
        let used = write(&mut tuner, WRITES_BETWEEN_TRIALS, disk(900, 50));
        assert_eq!(used.last(), Some(&Thread));
    }
}
