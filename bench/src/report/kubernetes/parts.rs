//! The parts of the report on the load of Kubernetes, with their sizes and their time.

use crate::commands::comparisons::kubernetes::arguments::System;
use crate::measure::names::cli_name;
use clap::ValueEnum;

pub(super) const SYSTEMS: [System; 2] = [System::QuorateEtcd, System::Etcd];

/// A part of the Kubernetes report. Parts are measured in declaration order.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::report) enum Part {
    /// A cluster of 2,000 nodes
    Disk,
    /// A store of 3 GB
    #[value(name = "3gb")]
    Store3Gb,
}

impl Part {
    pub(super) fn name(self) -> String {
        cli_name(&self)
    }

    /// Returns the base name of the timeline files for this part and `system`.
    pub(super) fn file_stem(self, system: System) -> String {
        format!("{}-{}", self.name(), system.name())
    }

    /// Returns the maximum seconds that one system may spend on this part.
    pub(super) fn seconds_max(self) -> u32 {
        match self {
            Self::Disk => 120,
            Self::Store3Gb => 600,
        }
    }

    /// Returns the `quorate-bench kubernetes` arguments for this part.
    pub(super) fn flags(self, is_quick: bool) -> String {
        let (nodes, own) = match self {
            Self::Disk => (if is_quick { 100 } else { 2000 }, ""),
            Self::Store3Gb => (
                if is_quick { 10 } else { 1000 },
                " --pod-bytes 20000 --pods-per-node 150",
            ),
        };
        let seconds = if is_quick { 1 } else { 3 };
        format!("--nodes {nodes} --phase-seconds {seconds} --event-seconds 60{own}")
    }

    /// Returns additional flags for `system`. etcd's tuning guide recommends a longer election
    /// timeout if the disk can stall.
    pub(super) fn system_flags(self, system: System) -> &'static str {
        match (self, system) {
            (Self::Store3Gb, System::Etcd) => " --member-flag=--election-timeout=1000",
            _ => "",
        }
    }
}
