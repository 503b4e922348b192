//! The leader's latency report, as `quorate quorum describe` and the status page show it.
//!
//! The report travels as JSON in the error message of a successful DescribeQuorum response. Kafka's
//! clients ignore that field without an error, and older nodes forward it unchanged.

use quorate_raft::NodeId;
use quorate_wire::describe_quorum::DescribeQuorumPartitionResponse;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::SocketAddr;

/// What the leader reports. Both fields are empty if the leader runs an older release.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LatencyReport {
    pub commit_latency: Option<CommitLatency>,
    pub leader_page: Option<StatusPage>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CommitLatency {
    /// The mean time from the arrival of a request to its commit.
    pub mean_us: u64,
    pub slowest_stage: Stage,
    pub stage_us: u64,
    /// The voter on which the slowest stage runs.
    pub voter_id: NodeId,
    pub voters: Vec<VoterLatency>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Stage {
    /// The request waits on the leader before it is appended.
    Queue,
    Disk,
    Network,
    /// The leader waits for a voter, and cannot tell its disk from its network.
    Acknowledgement,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct VoterLatency {
    pub id: NodeId,
    /// The time from an append until the leader knows that this voter has flushed it.
    pub total_us: u64,
    /// The part of `total_us` that is the network round trip, if it is known.
    pub network_us: Option<u64>,
    /// Whether `total_us` is the age of an append that the voter has still not acknowledged.
    pub is_stalled: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StatusPage {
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
        serde_json::from_str(text).unwrap_or_default()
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
    pub(super) fn slowest_stage(&self) -> (Stage, u64) {
        match self.network_us.filter(|_| !self.is_stalled) {
            None => (Stage::Acknowledgement, self.total_us),
            Some(network_us) if 2 * network_us > self.total_us => (Stage::Network, network_us),
            Some(network_us) => (Stage::Disk, self.total_us - network_us),
        }
    }
}

impl fmt::Display for VoterLatency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let total = format_millis(self.total_us);
        match self.network_us {
            _ if self.is_stalled => {
                write!(f, "no acknowledgement for {} s", self.total_us / 1_000_000)
            }
            None => write!(f, "disk and network {total}"),
            Some(0) => write!(f, "disk {total}"),
            Some(network_us) => {
                let disk = format_millis(self.total_us.saturating_sub(network_us));
                write!(f, "disk {disk}, network {}", format_millis(network_us))
            }
        }
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Queue => "queue",
            Self::Disk => "disk",
            Self::Network => "network",
            Self::Acknowledgement => "acknowledgement",
        })
    }
}

fn format_millis(us: u64) -> String {
    format!("{}.{:02} ms", us / 1000, us % 1000 / 10)
}
