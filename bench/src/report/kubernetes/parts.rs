//! The parts of the report on the load of Kubernetes, with their sizes and their time.

use crate::commands::comparisons::kubernetes::arguments::System;
use crate::measure::names::cli_name;
use clap::ValueEnum;

pub(super) const SYSTEMS: [System; 2] = [System::QuorateEtcd, System::Etcd];

/// The node counts tried in the search for the largest cluster.
const NODE_COUNTS: &str = "1000,2500,5000,7500,10000,15000,20000,30000,45000,70000,100000";

/// A part of the Kubernetes report. Parts are measured in declaration order.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::report) enum Part {
    /// All phases, on the plain disk
    Disk,
    /// All phases, on modelled volumes
    Volumes,
    /// The largest cluster on the plain disk
    SearchDisk,
    /// The largest of those sizes that holds for five minutes with Compacts
    Hold,
    /// The largest cluster on modelled volumes
    SearchVolumes,
    /// A store of 10 GB on one member
    #[value(name = "10gb")]
    Store10Gb,
    /// A store of 3 GB on three members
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

    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Disk | Self::SearchDisk | Self::Hold => "plain disk",
            Self::Volumes | Self::SearchVolumes => "modelled volumes",
            Self::Store10Gb => "10 GB on one member",
            Self::Store3Gb => "3 GB on three members",
        }
    }

    pub(super) fn is_size_search(self) -> bool {
        matches!(self, Self::SearchDisk | Self::SearchVolumes)
    }

    /// Returns the maximum seconds that one system may spend on this part.
    pub(super) fn seconds_max(self) -> u32 {
        match self {
            Self::Disk | Self::Volumes => 120,
            Self::SearchDisk | Self::SearchVolumes => 180,
            Self::Store10Gb | Self::Store3Gb => 600,
            Self::Hold => 1200,
        }
    }

    /// Returns the `quorate-bench kubernetes` arguments for this part.
    pub(super) fn flags(self, is_quick: bool) -> String {
        let nodes = match (self, is_quick) {
            (Self::Hold, _) => {
                let seconds = if is_quick { 3 } else { 300 };
                return format!("--hold-seconds {seconds} --event-seconds 60 --shrink 8");
            }
            (Self::Disk | Self::Volumes, false) => "2000",
            (Self::Disk | Self::Volumes, true) => "100",
            (Self::SearchDisk | Self::SearchVolumes, false) => NODE_COUNTS,
            (Self::SearchDisk | Self::SearchVolumes, true) => "100,200",
            (Self::Store10Gb | Self::Store3Gb, false) => "1000",
            (Self::Store10Gb | Self::Store3Gb, true) => "10",
        };
        let own = match self {
            Self::Disk | Self::Hold => "",
            Self::Volumes => " --on-volumes",
            Self::SearchDisk => " --shrink 8",
            Self::SearchVolumes => " --shrink 8 --on-volumes",
            Self::Store10Gb => " --pod-bytes 20000 --pods-per-node 500 --members 1",
            Self::Store3Gb => " --pod-bytes 20000 --pods-per-node 150",
        };
        let seconds = if is_quick { 1 } else { 3 };
        format!("--nodes {nodes} --phase-seconds {seconds} --event-seconds 60{own}")
    }

    /// Returns additional flags for `system`. etcd's tuning guide recommends a longer election
    /// timeout if the disk can stall.
    pub(super) fn system_flags(self, system: System) -> &'static str {
        match (self, system) {
            (
                Self::Store3Gb | Self::Hold | Self::SearchDisk | Self::SearchVolumes,
                System::Etcd,
            ) => " --member-flag=--election-timeout=1000",
            _ => "",
        }
    }
}
