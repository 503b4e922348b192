//! The defects of `failover --defect`, and the load under which each is measured.

use crate::clients::failover_writers::Workload;
use crate::systems::routed::links::{CLIENTS, Host, Links, VOTERS};
use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use std::time::Duration;

const WRITERS: u32 = 16;
const COMMITS_PER_S: u32 = 120;

/// The times for which a throttled leader is stopped, and then runs.
pub(super) const THROTTLE_STOPPED: Duration = Duration::from_millis(250);
pub(super) const THROTTLE_RUNNING: Duration = Duration::from_millis(50);

/// The bandwidth of each voter's modelled disk during the flood.
pub(super) const FLOOD_DISK_MB_PER_S: u32 = 20;

/// The writers of the flood, which never pause.
pub(super) const FLOOD: Workload = Workload {
    key_prefix: "bulk",
    writers: 32,
    interval: Duration::ZERO,
    value_bytes: 900_000,
    attempt_timeout: Duration::from_secs(30),
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Defect {
    /// No defect: the healthy control
    None,
    /// A round trip between the leader and another voter takes 100 ms more
    Delay,
    /// The links between the leader and the other voters lose 10 % of their packets
    Loss,
    /// The leader can send only 4 Mbit/s to the other voters. Values have 4,000 bytes
    Thin,
    /// The leader runs for only 50 of each 300 ms
    Throttle,
    /// The leader is a round trip of 80 ms away from the other voters and the clients
    Far,
    /// All links between the voters lose 2 % of their packets
    LanLoss,
    /// Another host keeps 32 writes of 900 KB in flight, on modelled disks of 20 MB/s
    Flood,
}

impl Defect {
    /// Returns a short description, for tables and plots.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::None => "no defect",
            Self::Delay => "the leader's links take 100 ms more",
            Self::Loss => "the leader's links lose 10 %",
            Self::Thin => "the leader can send 4 Mbit/s",
            Self::Throttle => "the leader runs for 50 of each 300 ms",
            Self::Far => "the leader is 80 ms from everything else",
            Self::LanLoss => "all links between voters lose 2 %",
            Self::Flood => "32 writes of 900 KB are in flight",
        }
    }

    /// Returns whether the defect belongs to one node, so that another leader would escape it.
    pub(crate) fn is_of_leader(self) -> bool {
        !matches!(self, Self::None | Self::LanLoss | Self::Flood)
    }

    /// Returns the writers whose latency is measured.
    pub(super) fn workload(self) -> Workload {
        Workload {
            key_prefix: "small",
            writers: WRITERS as usize,
            interval: Duration::from_secs(1) * WRITERS / COMMITS_PER_S,
            value_bytes: if self == Self::Thin { 4000 } else { 256 },
            // Behind a flood, a timeout would only send the write to the end of the queue.
            attempt_timeout: if self == Self::Flood {
                FLOOD.attempt_timeout
            } else {
                Duration::from_secs(5)
            },
        }
    }

    /// Returns the voters to which the writers connect at first. They avoid a leader that will get
    /// a defect, because a follower of etcd forwards each write, and so they would never leave it.
    pub(super) fn first_servers(self, leader: Host) -> Vec<Host> {
        if self.is_of_leader() {
            followers(leader).collect()
        } else {
            vec![leader]
        }
    }

    /// Applies the defect to `links`, if it is one of the network.
    pub(super) fn degrade(self, links: &mut Links, leader: Host) {
        match self {
            Self::None | Self::Throttle | Self::Flood => {}
            Self::Delay => {
                for other in followers(leader) {
                    links.set_round_trip(leader, other, Duration::from_millis(100));
                }
            }
            Self::Loss => {
                for other in followers(leader) {
                    links.set_loss(leader, other, 0.1);
                }
            }
            Self::Thin => links.limit_rate_to_voters(leader, 4e6),
            Self::Far => {
                for other in followers(leader).chain([CLIENTS]) {
                    links.set_round_trip(leader, other, Duration::from_millis(80));
                }
            }
            Self::LanLoss => {
                for (one, other) in [(0, 1), (0, 2), (1, 2)] {
                    links.set_loss(one, other, 0.02);
                }
            }
        }
    }
}

fn followers(leader: Host) -> impl Iterator<Item = Host> {
    VOTERS.filter(move |voter| *voter != leader)
}
