//! Decides whether the log writer gets a loop of its own, and which CPU each loop gets.
//!
//! A process does not inherit isolated CPUs (`isolcpus=`) in its affinity, but it may pin a thread
//! to one. So a list in `quorate.pin.cpus` can add CPUs to those of the affinity, and they count
//! when the node decides whether to split its loops. `auto` never leaves the affinity, because the
//! isolated CPUs may belong to another application.

use crate::machine::topology::{
    SYSFS_CPU_DIR, allowed_cpus, isolated_cpus, pick_dedicated_cores, pinnable_cpus,
};
use quorate_config::{Cores, ServerConfig};
use quorate_observe::metrics::loops::format_cpu_list;
use std::path::Path;
use std::thread;

/// The assignment of a node's loops to threads and CPUs.
#[derive(Clone, Debug)]
pub(super) struct CpuLayout {
    pub has_separate_log_thread: bool,
    /// Whether a quota keeps the node from using all of its CPUs all the time.
    pub has_cpu_quota: bool,
    /// The CPUs of the raft loop, the log writer and the client loops, in this order.
    pub loop_cpus: Vec<Option<usize>>,
    /// The CPUs that all threads other than the pinned loops must avoid.
    pub reserved_cpus: Vec<usize>,
    /// The CPUs in `quorate.pin.cpus` that no loop runs on.
    unused_cpus: Vec<usize>,
}

/// The settings and the properties of the host that determine a layout.
struct LayoutInputs<'a> {
    threading_mode: Cores,
    client_loop_count: usize,
    /// The CPUs in `quorate.pin.cpus`, or `None` for `auto`.
    configured_cpus: Option<&'a [usize]>,
    /// The listed CPUs to which a thread can be pinned.
    pinnable_cpus: Vec<usize>,
    /// The inherited affinity.
    allowed_cpus: Vec<usize>,
    /// The size of the affinity, or the CPU quota if that is less.
    parallelism: usize,
    sysfs_dir: &'a Path,
}

impl CpuLayout {
    /// Derives the layout on this host, and warns about settings that it cannot follow.
    pub(super) fn from_config(config: &ServerConfig) -> Self {
        let inputs = LayoutInputs {
            threading_mode: config.cores,
            client_loop_count: config.client_loops,
            configured_cpus: (!config.pins_cpus_automatically).then_some(&config.pin_cpus),
            pinnable_cpus: pinnable_cpus(&config.pin_cpus).unwrap_or_default(),
            allowed_cpus: allowed_cpus().into_iter().flatten().collect(),
            parallelism: thread::available_parallelism().map_or(1, usize::from),
            sysfs_dir: Path::new(SYSFS_CPU_DIR),
        };
        let layout = inputs.compute_layout();
        if !layout.unused_cpus.is_empty() {
            tracing::warn!(
                "no loop runs on CPU {} of quorate.pin.cpus. The second CPU of the list needs \
                 quorate.cores=split, and further ones need quorate.client.loops. Change those \
                 settings, or shorten the list",
                format_cpu_list(&layout.unused_cpus)
            );
        }
        layout
    }
}

impl LayoutInputs<'_> {
    fn compute_layout(&self) -> CpuLayout {
        let isolated = isolated_cpus(self.sysfs_dir);
        let has_separate_log_thread = match self.threading_mode {
            Cores::Fused => false,
            Cores::Split => true,
            Cores::Auto => self.has_spare_cpus(&isolated),
        };
        let mut cores = match self.configured_cpus {
            Some(listed) => listed.iter().map(|cpu| vec![*cpu]).collect(),
            None => self.pick_cores(has_separate_log_thread, &isolated),
        };
        let mut unused_cpus = cores
            .split_off(cores.len().min(2 + self.client_loop_count))
            .concat();
        if !has_separate_log_thread && cores.len() > 1 {
            let of_log = std::mem::take(&mut cores[1]);
            // A list that pins client loops cannot leave out the second place.
            if cores.len() == 2 || self.threading_mode == Cores::Auto {
                unused_cpus = [of_log, unused_cpus].concat();
            }
        }
        let mut reserved_cpus = cores.concat();
        // The scheduler never moves a thread off an isolated CPU, so threads would pile up there.
        let is_shared = |cpu| !reserved_cpus.contains(cpu) && !isolated.contains(cpu);
        if !reserved_cpus.is_empty() && self.allowed_cpus.iter().any(is_shared) {
            reserved_cpus.extend(isolated);
        }
        reserved_cpus.sort_unstable();
        reserved_cpus.dedup();
        let loop_cpus = cores.iter().map(|core| core.first().copied()).collect();
        CpuLayout {
            has_separate_log_thread,
            has_cpu_quota: self.has_cpu_quota(),
            loop_cpus,
            reserved_cpus,
            unused_cpus,
        }
    }

    fn has_cpu_quota(&self) -> bool {
        self.parallelism < self.allowed_cpus.len()
    }

    /// Returns whether the node has four CPUs, or three of which two are isolated for its loops.
    fn has_spare_cpus(&self, isolated: &[usize]) -> bool {
        let added = self
            .pinnable_cpus
            .iter()
            .filter(|cpu| !self.allowed_cpus.contains(cpu));
        let added = if self.has_cpu_quota() {
            0
        } else {
            added.count()
        };
        let total = self.parallelism + added;
        let candidates = if self.configured_cpus.is_some() {
            &self.pinnable_cpus
        } else {
            &self.allowed_cpus
        };
        let dedicated = candidates.iter().filter(|cpu| isolated.contains(cpu));
        total >= 4 || (total == 3 && dedicated.count() >= 2)
    }

    /// Picks the cores for `quorate.pin.cpus=auto`, and returns the allowed CPUs of each.
    fn pick_cores(&self, split: bool, isolated: &[usize]) -> Vec<Vec<usize>> {
        let loops = 1 + usize::from(split) + self.client_loop_count;
        let mut cores = match pick_dedicated_cores(self.sysfs_dir, &self.allowed_cpus, loops) {
            Ok(cores) => cores,
            Err(error) => {
                tracing::warn!(
                    %error,
                    "quorate.pin.cpus=auto cannot read the CPU topology, so no loop is pinned. \
                     Mount /sys, or list the CPUs in the setting"
                );
                return Vec::new();
            }
        };
        let cpus: Vec<_> = cores.iter().map(|cpus| cpus[0]).collect();
        if cpus.len() < loops {
            tracing::warn!(
                ?cpus,
                "quorate.pin.cpus=auto pins only {} of {loops} loops. Each loop needs a physical \
                 core on the same NUMA node, and the other threads need one more. Allow more CPUs",
                cpus.len()
            );
        } else {
            tracing::info!(
                ?cpus,
                "quorate.pin.cpus=auto pins each loop to its own core"
            );
        }
        if !isolated.is_empty() && !isolated.iter().any(|cpu| self.allowed_cpus.contains(cpu)) {
            tracing::info!(
                "the isolated CPUs {} are outside the affinity of this process. To let \
                 quorate.pin.cpus=auto use them, add them with taskset or systemd's CPUAffinity=",
                format_cpu_list(isolated)
            );
        }
        if !split && !cores.is_empty() {
            // The second place belongs to the log writer, which has no thread of its own.
            cores.insert(1, Vec::new());
        }
        cores
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::topology::tests::sysfs;

    /// Describes the layout on a host with eight cores, of which the last four are isolated.
    fn layout(
        allowed: &[usize],
        configured_cpus: Option<&[usize]>,
        change: fn(&mut LayoutInputs<'_>),
    ) -> String {
        let root = sysfs("0// 1// 2// 3// 4// 5// 6// 7//", "4-7");
        let mut inputs = LayoutInputs {
            threading_mode: Cores::Auto,
            client_loop_count: 0,
            configured_cpus,
            pinnable_cpus: configured_cpus.unwrap_or_default().to_vec(),
            allowed_cpus: allowed.to_vec(),
            parallelism: allowed.len(),
            sysfs_dir: root.path(),
        };
        change(&mut inputs);
        let layout = inputs.compute_layout();
        format!(
            "{} {:?} reserved={} unused={}",
            if layout.has_separate_log_thread {
                "split"
            } else {
                "fused"
            },
            layout.loop_cpus.iter().flatten().collect::<Vec<_>>(),
            format_cpu_list(&layout.reserved_cpus),
            format_cpu_list(&layout.unused_cpus)
        )
    }

    #[test]
    fn two_isolated_cpus_give_the_raft_and_log_loops_separate_threads() {
        let split = "split [4, 6] reserved=4-7 unused=";
        assert_eq!(layout(&[0, 1], Some(&[4, 6]), |_| ()), split);
        assert_eq!(layout(&[0], Some(&[4, 6]), |_| ()), split);
        assert_eq!(layout(&[0, 4, 6], None, |_| ()), split);
    }

    #[test]
    fn cpu_quota_or_cpuset_keeps_loops_on_one_thread_and_reports_the_unused_cpu() {
        let fused = "fused [4] reserved=4-7 unused=6";
        assert_eq!(
            layout(&[0, 1, 2], Some(&[4, 6]), |inputs| inputs.parallelism = 2),
            fused
        );
        assert_eq!(
            layout(&[0, 1], Some(&[4, 6]), |inputs| inputs
                .pinnable_cpus
                .clear()),
            fused
        );
    }

    #[test]
    fn placeholder_in_the_pinned_cpu_list_is_not_reported_as_unused() {
        let found = layout(&[0], Some(&[4, 5, 6, 7]), |inputs| {
            inputs.threading_mode = Cores::Fused;
            inputs.client_loop_count = 1;
        });
        assert_eq!(found, "fused [4, 6] reserved=4-7 unused=7");
    }

    #[test]
    fn isolated_cpus_are_not_reserved_if_nothing_is_pinned_or_no_other_cpu_remains() {
        assert_eq!(
            layout(&[0, 4, 5], Some(&[]), |_| ()),
            "fused [] reserved= unused="
        );
        assert_eq!(
            layout(&[4, 5, 6], None, |_| ()),
            "split [4, 5] reserved=4-5 unused="
        );
    }
}
