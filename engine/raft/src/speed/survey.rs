//! Combines the voters' reports, and estimates the commit latency under any leader.
//!
//! A request waits until the leader's process runs, and then until a majority has flushed it. Each
//! follower adds its link, its own wait for a CPU, and its flush.

use super::report::{NodeSpeed, RoundTrip, SpeedReport};
use super::{NOTICEABLE_DELAY_US, is_five_times_slower};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use quorate_types::NodeId;

/// The measured speed of the voters and of the links between them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Survey {
    pub(super) nodes: BTreeMap<NodeId, NodeSpeed>,
    /// The links without the CPU waits at their ends, keyed by the lower and the higher node id.
    pub(super) links: BTreeMap<(NodeId, NodeId), RoundTrip>,
}

/// The voters that can take part in a commit.
#[derive(Clone, Debug)]
pub(crate) struct LiveVoters {
    pub(crate) ids: Vec<NodeId>,
    /// The size of a majority of all voters, live or not.
    pub(crate) majority: usize,
}

impl Survey {
    pub(crate) fn from_reports(reports: &[&SpeedReport]) -> Self {
        let mut survey = Self::default();
        for one in reports {
            survey.nodes.insert(one.node, one.speed);
            for other in reports.iter().filter(|other| one.node < other.node) {
                if let Some(link) = link_between(one, other) {
                    survey.links.insert((one.node, other.node), link);
                }
            }
        }
        survey
    }

    /// Moves each figure a quarter of the way to that in `latest`, and drops those that it lacks.
    pub(crate) fn smooth_towards(&mut self, latest: &Self) {
        let smooth = |old: u64, new: &mut u64| *new = (3 * old + *new) / 4;
        let mut next = latest.clone();
        for (id, new) in &mut next.nodes {
            if let Some(old) = self.nodes.get(id) {
                smooth(old.stall_us, &mut new.stall_us);
                smooth(old.flush_us, &mut new.flush_us);
            }
        }
        for (ends, new) in &mut next.links {
            if let Some(old) = self.links.get(ends) {
                smooth(old.mean_us, &mut new.mean_us);
                smooth(old.shortest_us, &mut new.shortest_us);
            }
        }
        *self = next;
    }

    pub(crate) fn node(&self, id: NodeId) -> Option<NodeSpeed> {
        self.nodes.get(&id).copied()
    }

    pub(crate) fn link(&self, one: NodeId, other: NodeId) -> Option<RoundTrip> {
        self.links.get(&(one.min(other), one.max(other))).copied()
    }

    /// Returns the delay that a link can be blamed for. Long waits for a CPU at either end cannot
    /// be taken out of the mean exactly, so only the shortest round trip is certain then.
    pub(crate) fn link_delay_us(&self, one: NodeId, other: NodeId) -> Option<u64> {
        let is_stalling = |id| (self.node(id)).is_some_and(|it| it.stall_us >= NOTICEABLE_DELAY_US);
        let link = self.link(one, other)?;
        Some(match is_stalling(one) || is_stalling(other) {
            true => link.shortest_us,
            false => link.mean_us,
        })
    }

    /// Returns the time that `follower` needs to acknowledge a record of `leader`.
    fn acknowledgement_us(&self, leader: NodeId, follower: NodeId) -> Option<u64> {
        let speed = self.node(follower)?;
        if follower == leader {
            return Some(speed.flush_us);
        }
        Some(self.link(leader, follower)?.mean_us + speed.stall_us + speed.flush_us)
    }

    /// Returns a commit latency that `leader` cannot beat, because every voter without measurements
    /// counts as instant. `ignored_us` is the part of the link to each voter that is left out.
    pub(crate) fn least_commit_us(
        &self,
        leader: NodeId,
        voters: &LiveVoters,
        ignored_us: impl Fn(NodeId) -> u64,
    ) -> Option<u64> {
        let times = voters.ids.iter().map(|id| {
            let measured_us = self.acknowledgement_us(leader, *id).unwrap_or(0);
            measured_us.saturating_sub(ignored_us(*id))
        });
        Some(self.node(leader)?.stall_us + time_of_majority(times, voters)?)
    }

    /// Returns a commit latency that `candidate` would reach with the measured voters alone.
    ///
    /// Its own disk always counts, because the detector of slow disks would otherwise move the
    /// leadership on.
    pub(crate) fn assured_commit_us(&self, candidate: NodeId, voters: &LiveVoters) -> Option<u64> {
        let own = self.node(candidate)?;
        let times = voters.ids.iter();
        let times = times.filter_map(|id| self.acknowledgement_us(candidate, *id));
        Some(own.stall_us + time_of_majority(times, voters)?.max(own.flush_us))
    }

    /// Returns whether `candidate` would commit five times as fast as `leader`.
    pub(crate) fn is_five_times_faster(
        &self,
        candidate: NodeId,
        leader: NodeId,
        voters: &LiveVoters,
    ) -> bool {
        let slow_us = self.least_commit_us(leader, voters, |_| 0);
        let both = slow_us.zip(self.assured_commit_us(candidate, voters));
        both.is_some_and(|(slow_us, fast_us)| is_five_times_slower(slow_us, fast_us))
    }
}

fn time_of_majority(times: impl Iterator<Item = u64>, voters: &LiveVoters) -> Option<u64> {
    let mut times: Vec<u64> = times.collect();
    times.sort_unstable();
    times.get(voters.majority - 1).copied()
}

/// Combines the probes of both directions. They include the waits for a CPU at both ends, which are
/// taken out, but never below the shortest round trip.
fn link_between(one: &SpeedReport, other: &SpeedReport) -> Option<RoundTrip> {
    let measured = |from: &SpeedReport, to: &SpeedReport| {
        let found = from.round_trips.iter().find(|(id, _)| *id == to.node);
        found.map(|(_, round_trip)| *round_trip)
    };
    let (there, back) = (measured(one, other), measured(other, one));
    let (there, back) = (there.or(back)?, back.or(there)?);
    let shortest_us = there.shortest_us.min(back.shortest_us);
    let mean_us = there.mean_us.midpoint(back.mean_us);
    let stalls_us = one.speed.stall_us + other.speed.stall_us;
    Some(RoundTrip {
        mean_us: mean_us.saturating_sub(stalls_us).max(shortest_us),
        shortest_us,
    })
}

/// Builders for the tables of tests. All times are in ms.
#[cfg(test)]
impl Survey {
    /// Returns voters 1 to `count` on a local network, with flushes of 1 ms.
    pub(super) fn of_equal_voters(count: NodeId) -> Self {
        let mut survey = Self::default();
        for id in 1..=count {
            survey.nodes.entry(id).or_default().flush_us = 1000;
            survey.links.extend((1..id).map(|other| {
                let (mean_us, shortest_us) = (200, 100);
                let link = RoundTrip {
                    mean_us,
                    shortest_us,
                };
                ((other, id), link)
            }));
        }
        survey
    }

    /// Sets the shortest and the mean round trip between `node` and each of `others`.
    pub(super) fn with_links(mut self, node: NodeId, others: &[NodeId], ms: (u64, u64)) -> Self {
        for other in others {
            let link = RoundTrip {
                shortest_us: ms.0 * 1000,
                mean_us: ms.1 * 1000,
            };
            self.links
                .insert((node.min(*other), node.max(*other)), link);
        }
        self
    }

    pub(super) fn with_nodes(mut self, ids: &[NodeId], change: impl Fn(&mut NodeSpeed)) -> Self {
        for id in ids {
            change(self.nodes.get_mut(id).expect("a voter"));
        }
        self
    }

    pub(super) fn without_report_of(mut self, id: NodeId) -> Self {
        self.nodes.remove(&id);
        self.links.retain(|ends, _| ends.0 != id && ends.1 != id);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_for_a_cpu_is_not_blamed_on_the_link() {
        let report = |node, stall_us, mean_us| {
            let round_trip = RoundTrip {
                mean_us,
                shortest_us: 30_000,
            };
            let mut report = SpeedReport {
                node,
                round_trips: [(3 - node, round_trip)].to_vec(),
                ..SpeedReport::default()
            };
            report.speed.stall_us = stall_us;
            report
        };
        for (stall_us, link_us) in [(100_000, 30_000), (0, 80_000)] {
            let reports = [&report(1, stall_us, 30_000), &report(2, 0, 130_000)];
            let link = Survey::from_reports(&reports).link(2, 1);
            assert_eq!(link.map(|link| link.mean_us), Some(link_us));
        }
    }
}
