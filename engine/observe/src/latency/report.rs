//! The leader's latency report, as `quorate quorum describe` and the status page show it.
//!
//! The report travels as JSON in the error message of a successful DescribeQuorum response. Kafka's
//! clients ignore that field without an error.

use super::millis::format_millis;
use super::slow_parts::SlowPart;
use quorate_raft::NodeId;
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::SocketAddr;

/// The wait for a CPU from which a voter's line mentions it.
const MENTIONED_CPU_WAIT_US: u64 = 1_000;

/// What the leader reports. The fields are empty if the leader is a Kafka node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LatencyReport {
    /// The latency of recent commits, if any was measured.
    pub commit_latency: Option<CommitLatency>,
    /// The status page of the leader, if it has one.
    pub leader_page: Option<StatusPage>,
    /// The parts of the voters that are measured to be slow.
    pub slow_parts: Vec<SlowPart>,
}

/// A report on the wire. A leader of release 0.8.0 puts only an approximation into `slowest_stage`,
/// and the true stage into `exact_stage`.
#[derive(Default, Deserialize)]
struct EncodedReport {
    #[serde(flatten)]
    report: LatencyReport,
    exact_stage: Option<Stage>,
}

/// The latency of recent commits, and the stage that takes the most time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CommitLatency {
    /// The mean time from the arrival of a request to its commit.
    pub mean_us: u64,
    /// The stage that takes the most time.
    pub slowest_stage: Stage,
    /// The time of the slowest stage, in microseconds.
    pub stage_us: u64,
    /// The voter on which the slowest stage runs.
    pub voter_id: NodeId,
    /// The figures of each voter.
    pub voters: Vec<VoterLatency>,
}

/// A stage in which a commit can spend its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    /// The request waits on the leader before it is appended.
    Queue,
    /// A voter's write and flush.
    Disk,
    /// The round trip between the leader and a follower.
    Network,
    /// The leader waits for a voter, and cannot tell its disk from its network.
    Acknowledgement,
    /// The voter's process does not run, or its loop is busy with other work.
    Cpu,
    /// The voter is slow, but neither its disk, its link nor its CPU explains that.
    Unknown,
}

/// One voter's part in the latency of commits.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct VoterLatency {
    /// The voter's node id.
    pub id: NodeId,
    /// The time from an append until the leader knows that this voter has flushed it.
    pub total_us: u64,
    /// The part of `total_us` that is the network round trip, if it is known.
    pub network_us: Option<u64>,
    /// Whether `total_us` is the age of an append that the voter has still not acknowledged.
    pub is_stalled: bool,
    /// The part of `total_us` in which the voter waited for a CPU.
    pub cpu_us: u64,
    /// The part of `total_us` that no measurement explains. What remains is the disk.
    pub unknown_us: u64,
}

/// The location of a node's status page.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StatusPage {
    /// The address of the page.
    pub url: String,
    /// The node's host name, if the URL works only on that host.
    pub only_on_host: Option<String>,
}

impl StatusPage {
    /// Describes an admin listener that is bound to `address` on the machine `host`.
    #[must_use]
    pub fn new(address: SocketAddr, host: &str) -> Self {
        let url = match (address.ip().is_unspecified(), address.port()) {
            (false, _) => format!("http://{address}/"),
            (true, port) if host.contains(':') => format!("http://[{host}]:{port}/"),
            (true, port) => format!("http://{host}:{port}/"),
        };
        let is_local = address.ip().is_loopback() && host.parse() != Ok(address.ip());
        Self {
            url,
            only_on_host: is_local.then(|| host.to_owned()),
        }
    }
}

impl LatencyReport {
    /// Extracts the report from the leader's response.
    #[must_use]
    pub fn from_response(response: &DescribeQuorumPartitionResponse) -> Self {
        let text = response.error_message.as_deref().unwrap_or_default();
        let EncodedReport {
            mut report,
            exact_stage,
        } = serde_json::from_str(text).unwrap_or_default();
        if let (Some(latency), Some(stage)) = (&mut report.commit_latency, exact_stage) {
            latency.slowest_stage = stage;
        }
        report
    }

    /// Attaches the report to a response, unless that reports an error.
    pub fn attach_to_response(&self, response: &mut DescribeQuorumPartitionResponse) {
        if response.error_code.is_none() {
            response.error_message = serde_json::to_string(self).ok();
        }
    }

    /// Formats the report. The lines name no role, because scripts search the table for those.
    #[must_use]
    pub fn format_lines(&self, leader: NodeId) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(latency) = &self.commit_latency {
            lines.push(format!(
                "commit latency {}   slowest stage: {} of node {} ({})",
                format_millis(latency.mean_us),
                latency.slowest_stage,
                latency.voter_id,
                format_millis(latency.stage_us)
            ));
            lines.extend(
                latency
                    .voters
                    .iter()
                    .map(|voter| format!("  node {}: {voter}", voter.id)),
            );
        }
        let slow_parts = self.slow_parts.iter();
        lines.extend(slow_parts.map(|part| format!("slow part: {part}")));
        if let Some(StatusPage { url, only_on_host }) = &self.leader_page {
            let note = only_on_host
                .as_ref()
                .map(|host| format!(" (open it on {host})"));
            lines.push(format!(
                "status page of node {leader}: {url}{}",
                note.unwrap_or_default()
            ));
        }
        lines
    }
}

impl VoterLatency {
    pub(super) fn unexplained(id: NodeId, total_us: u64) -> Self {
        Self {
            id,
            total_us,
            network_us: None,
            is_stalled: false,
            cpu_us: 0,
            unknown_us: 0,
        }
    }

    fn disk_us(&self) -> u64 {
        let others = [self.network_us.unwrap_or(0), self.cpu_us, self.unknown_us];
        others.into_iter().fold(self.total_us, u64::saturating_sub)
    }

    pub(super) fn slowest_stage(&self) -> (Stage, u64) {
        let Some(network_us) = self.network_us.filter(|_| !self.is_stalled) else {
            return (Stage::Acknowledgement, self.total_us);
        };
        let others = [
            (Stage::Network, network_us),
            (Stage::Cpu, self.cpu_us),
            (Stage::Unknown, self.unknown_us),
        ];
        let slower =
            |one: (Stage, u64), other: (Stage, u64)| if other.1 > one.1 { other } else { one };
        others
            .into_iter()
            .fold((Stage::Disk, self.disk_us()), slower)
    }
}

impl fmt::Display for VoterLatency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_stalled {
            return write!(f, "no acknowledgement for {} s", self.total_us / 1_000_000);
        }
        let Some(network_us) = self.network_us else {
            return write!(f, "disk and network {}", format_millis(self.total_us));
        };
        write!(f, "disk {}", format_millis(self.disk_us()))?;
        for (stage, us, least_us) in [
            (Stage::Network, network_us, 1),
            (Stage::Cpu, self.cpu_us, MENTIONED_CPU_WAIT_US),
            (Stage::Unknown, self.unknown_us, 1),
        ] {
            if us >= least_us {
                write!(f, ", {stage} {}", format_millis(us))?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Queue => "queue",
            Self::Disk => "disk",
            Self::Network => "network",
            Self::Acknowledgement => "acknowledgement",
            Self::Cpu => "cpu",
            Self::Unknown => "unknown cause",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CPU_LINE: &str = "commit latency 102.00 ms   slowest stage: cpu of node 1 (100.00 ms)";

    #[test]
    fn attached_report_is_read_back_from_the_response() {
        let report = LatencyReport {
            commit_latency: Some(CommitLatency {
                mean_us: 102_000,
                slowest_stage: Stage::Cpu,
                stage_us: 100_000,
                voter_id: 1,
                voters: Vec::new(),
            }),
            ..LatencyReport::default()
        };
        let mut response = DescribeQuorumPartitionResponse::default();
        report.attach_to_response(&mut response);
        let lines = LatencyReport::from_response(&response).format_lines(1);
        assert_eq!(lines, [CPU_LINE]);
    }

    #[test]
    fn exact_stage_of_a_leader_of_0_8_0_replaces_its_approximation() {
        let text = r#"{"commit_latency": {"mean_us": 102000, "slowest_stage": "queue",
            "stage_us": 100000, "voter_id": 1, "voters": []}, "leader_page": null,
            "slow_parts": [], "exact_stage": "cpu"}"#;
        let response = DescribeQuorumPartitionResponse {
            error_message: Some(text.to_owned()),
            ..Default::default()
        };
        let lines = LatencyReport::from_response(&response).format_lines(1);
        assert_eq!(lines, [CPU_LINE]);
    }
}
