//! `quorate quorum describe`, which prints the leader's view of the quorum.

use super::CliError;
use super::args::{BootstrapAddresses, DescribeArgs};
use super::connect::{client_options, connect, run_client_command as run_on_quorum};
use super::output::Output;
use super::voters::{format_target_voters, promotion_wait_reason};
use crate::logging;
use quorate_client::internal::target_voters;
use quorate_client::{Search, TargetInfo, TargetWait};
use quorate_format::wall_clock::unix_ms;
use quorate_observe::admin::ProblemJson;
use quorate_observe::latency::LatencyReport;
use quorate_raft::{DirectoryId, NodeId};
use quorate_replica::problems::majority::LostMajority;
use quorate_wire::describe_quorum::{
    DescribeQuorumPartitionResponse, DescribeQuorumResponse, DescribedReplica,
};
use quorate_wire::problems;
use serde::Serialize;
use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;
use tokio::time::timeout;

/// The time without a Fetch after which a voter is shown as down. A healthy voter fetches at least
/// twice a second.
const VOTER_DOWN_THRESHOLD_MS: i64 = 3_000;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long to wait for the racks. Without them, the description is still worth printing.
const RACKS_TIMEOUT: Duration = Duration::from_secs(2);

/// The number of consecutive polls in which a node must report a lost majority before the command
/// gives up. That leaves time to find a leader from which only this node is cut off.
const LOST_MAJORITY_POLLS_MAX: u32 = 20;

/// The output of `quorate quorum describe`. End offsets are exclusive, and -1 means unknown.
#[derive(Debug, Serialize)]
struct QuorumReport {
    leader_id: NodeId,
    leader_epoch: i32,
    high_watermark: i64,
    voters: Vec<Replica>,
    observers: Vec<Replica>,
    /// The target voter set of the ongoing reassignment, or empty if there is none.
    target_voters: Vec<TargetVoter>,
    #[serde(skip)]
    targets: Vec<TargetInfo>,
    /// Problems that the leader has noticed.
    problems: Vec<ProblemJson>,
    #[serde(flatten)]
    latency: LatencyReport,
}

#[derive(Debug, Serialize)]
struct TargetVoter {
    id: NodeId,
    directory_id: Option<String>,
    log_end_offset: i64,
    /// The time at which the node was last caught up, in milliseconds since the Unix epoch.
    last_caught_up_timestamp: i64,
    /// The reason why the node cannot become a voter yet (`silent`, `lagging` or `unsupported`), if
    /// any.
    waits_for: Option<&'static str>,
}

#[derive(Debug, Serialize)]
struct Replica {
    id: NodeId,
    /// The replica's directory ID from `meta.properties`, or null if the leader does not know it.
    directory_id: Option<String>,
    log_end_offset: i64,
    /// The number of records by which the replica trails the leader.
    lag: i64,
    /// The time of the replica's last Fetch, in milliseconds since the Unix epoch.
    last_fetch_timestamp: i64,
    /// The time at which the replica was last caught up, in milliseconds since the Unix epoch.
    last_caught_up_timestamp: i64,
    /// The replica's `broker.rack`. It is left out unless the replica has one and serves clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    rack: Option<String>,
}

/// Sends DescribeQuorum to the leader and prints the response as a table or JSON.
pub(super) fn run(args: &DescribeArgs) -> Result<(), CliError> {
    let (BootstrapAddresses(ref addresses), kind) = args.bootstrap.addresses()?;
    let options = client_options(&args.bootstrap.quorum.topic);
    let (response, racks) = run_on_quorum(async |search| {
        let describe = async {
            let mut client = connect(addresses, kind, options, search.clone()).await?;
            let response = client.describe_quorum().await?;
            let racks = timeout(RACKS_TIMEOUT, client.node_racks()).await;
            Ok((response, racks.ok().and_then(Result::ok)))
        };
        if args.json {
            // Scripts rely on the full deadline while they wait for a quorum to start.
            describe.await
        } else {
            run_unless_majority_lost(&search, describe).await
        }
    })?;
    let mut quorum = QuorumReport::from_response(&response).ok_or(CliError::NoQuorum)?;
    let racks = BTreeMap::from_iter(racks.unwrap_or_default());
    for replica in quorum.voters.iter_mut().chain(&mut quorum.observers) {
        replica.rack = racks.get(&replica.id).cloned();
    }
    if let Some(lost) = quorum.lost_majority() {
        logging::say(&format!("{lost}\n"));
    }
    let mut out = Output::new();
    if args.json {
        out.write_json(&quorum)?;
    } else {
        for line in quorum.format_table(unix_ms()) {
            out.write_line(line)?;
        }
    }
    Ok(out.flush()?)
}

/// Waits for `work`, but fails early if a node keeps reporting that it has lost the majority.
async fn run_unless_majority_lost<T>(
    search: &Search,
    work: impl Future<Output = Result<T, CliError>>,
) -> Result<T, CliError> {
    let mut work = pin!(work);
    let mut polls = 0;
    loop {
        if let Ok(outcome) = timeout(POLL_INTERVAL, &mut work).await {
            return outcome;
        }
        let answers = search.answers();
        let Some(lost) = answers
            .iter()
            .find_map(|one| LostMajority::find_in_message(one))
        else {
            polls = 0;
            continue;
        };
        polls += 1;
        if polls == LOST_MAJORITY_POLLS_MAX {
            return Err(CliError::NoAnswer {
                seconds: search.lasts().unwrap_or_default().as_secs_f64().round(),
                answers: lost.to_owned(),
            });
        }
    }
}

impl QuorumReport {
    /// Returns the voters that are down, if the leader has no majority left but has not resigned.
    fn lost_majority(&self) -> Option<LostMajority> {
        let leader = self.voters.iter().find(|one| one.id == self.leader_id)?;
        let silent_since_ms = leader
            .last_fetch_timestamp
            .saturating_sub(VOTER_DOWN_THRESHOLD_MS);
        let is_down = |voter: &&Replica| {
            if voter.last_fetch_timestamp >= 0 {
                return voter.last_fetch_timestamp < silent_since_ms;
            }
            // Right after an election, no voter has fetched yet.
            let unreachable = problems::ProblemKind::Unreachable.name();
            self.problems
                .iter()
                .any(|one| one.id == voter.id && one.kind == unreachable)
        };
        let down = self.voters.iter().filter(is_down).map(|voter| voter.id);
        LostMajority::new(self.leader_id, self.voters.len(), down.collect())
    }

    fn from_response(response: &DescribeQuorumResponse) -> Option<Self> {
        let partition = response.topics.first()?.partitions.first()?;
        let leader_end = leader_log_end_offset(partition);
        let replica =
            |replica: &DescribedReplica| Replica::from_described_replica(replica, leader_end);
        let targets = target_voters(partition);
        Some(Self {
            leader_id: partition.leader_id,
            leader_epoch: partition.leader_epoch.0,
            high_watermark: partition.high_watermark.0,
            voters: partition.current_voters.iter().map(replica).collect(),
            observers: partition.observers.iter().map(replica).collect(),
            target_voters: targets.iter().map(TargetVoter::from_target_info).collect(),
            targets,
            latency: LatencyReport::from_response(partition),
            problems: partition.problems.iter().cloned().map(Into::into).collect(),
        })
    }

    fn format_table(&self, now_ms: i64) -> Vec<String> {
        let mut lines = vec![
            format!(
                "leader {}   epoch {}   high watermark {}",
                self.leader_id, self.leader_epoch, self.high_watermark
            ),
            format!(
                "{:>5}  {:<8}  {:>12}  {:>10}  {:>14}  {:>14}",
                "node", "is", "log end", "lag", "last fetch", "last caught up"
            ),
        ];
        let leads = |replica: &Replica| replica.id == self.leader_id;
        // Fetch times come from the leader's clock, so compare them with the time in its own row.
        let leader = self.voters.iter().find(|voter| leads(voter));
        let leader_ms = leader.map_or(now_ms, |leader| leader.last_fetch_timestamp);
        let silent_since_ms = leader_ms.saturating_sub(VOTER_DOWN_THRESHOLD_MS).max(0);
        let mut unexplained = Vec::new();
        for voter in &self.voters {
            let role = if leads(voter) { "leader" } else { "voter" };
            let is_down = !leads(voter) && voter.last_fetch_timestamp < silent_since_ms;
            lines.push(voter.format_row(role, now_ms) + if is_down { "  down" } else { "" });
            if is_down && self.problems.iter().all(|one| one.id != voter.id) {
                unexplained.push(voter.id);
            }
        }
        for observer in &self.observers {
            lines.push(observer.format_row("observer", now_ms));
        }
        if !self.targets.is_empty() {
            lines.push(format_target_voters(&self.targets));
            lines.extend(self.targets.iter().filter_map(promotion_wait_reason));
        }
        let line =
            |one: &ProblemJson| problems::describe(&one.kind, one.id, &one.address, &one.text);
        lines.extend(self.problems.iter().map(line));
        lines.extend(unexplained.iter().map(|id| {
            format!(
                "node {id} does not fetch, but it may be running. Read its log before you replace \
                 it, because it refuses a leader that lacks committed records"
            )
        }));
        lines.extend(self.latency.format_lines(self.leader_id));
        lines
    }
}

impl TargetVoter {
    fn from_target_info(target: &TargetInfo) -> Self {
        let waits_for = target.waits_for.map(|wait| match wait {
            TargetWait::Lagging(_) => "lagging",
            TargetWait::Unsupported => "unsupported",
            TargetWait::Unreachable => "unreachable",
            _ => "silent",
        });
        Self {
            id: target.id,
            directory_id: format_directory_id(target.directory_id),
            log_end_offset: target.log_end_offset.map_or(-1, |end| end.0),
            last_caught_up_timestamp: target.last_caught_up_ms.unwrap_or(-1),
            waits_for,
        }
    }
}

impl Replica {
    fn from_described_replica(replica: &DescribedReplica, leader_end: Option<i64>) -> Self {
        let end = replica.log_end_offset.0;
        let lag = leader_end.filter(|_| end >= 0);
        Self {
            id: replica.replica_id,
            directory_id: format_directory_id(replica.replica_directory_id),
            log_end_offset: end,
            lag: lag.map_or(-1, |leader| leader.saturating_sub(end).max(0)),
            last_fetch_timestamp: replica.last_fetch_timestamp,
            last_caught_up_timestamp: replica.last_caught_up_timestamp,
            rack: None,
        }
    }

    fn format_row(&self, role: &str, now_ms: i64) -> String {
        let known = |number: i64| match number {
            0.. => number.to_string(),
            _ => "-".to_owned(),
        };
        let ago = |at_ms: i64| match at_ms {
            0.. => format!("{} ms ago", now_ms.saturating_sub(at_ms).max(0)),
            _ => "-".to_owned(),
        };
        let rack = self.rack.as_ref().map(|rack| format!("  rack {rack}"));
        format!(
            "{:>5}  {role:<8}  {:>12}  {:>10}  {:>14}  {:>14}{}",
            self.id,
            known(self.log_end_offset),
            known(self.lag),
            ago(self.last_fetch_timestamp),
            ago(self.last_caught_up_timestamp),
            rack.unwrap_or_default(),
        )
    }
}

fn format_directory_id(id: DirectoryId) -> Option<String> {
    id.is_defined().then(|| quorate_config::uuid::encode(id.0))
}

/// Returns the leader's log end offset from its entry in the voter list, if known.
fn leader_log_end_offset(partition: &DescribeQuorumPartitionResponse) -> Option<i64> {
    let mut voters = partition.current_voters.iter();
    let leader = voters.find(|voter| voter.replica_id == partition.leader_id)?;
    (leader.log_end_offset.0 >= 0).then_some(leader.log_end_offset.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_raft::{Epoch, ErrorCode, Offset};
    use quorate_wire::describe_quorum::{DescribeQuorumTopicResponse, DescribedTarget};

    fn replica(id: NodeId, end: i64, at: i64) -> DescribedReplica {
        DescribedReplica {
            replica_id: id,
            log_end_offset: Offset(end),
            last_fetch_timestamp: at,
            last_caught_up_timestamp: at,
            ..DescribedReplica::default()
        }
    }

    fn response() -> DescribeQuorumResponse {
        let partition = DescribeQuorumPartitionResponse {
            leader_id: 2,
            leader_epoch: Epoch(7),
            high_watermark: Offset(90),
            current_voters: vec![
                replica(1, 90, 500),
                replica(2, 100, 1000),
                replica(3, -1, -1),
            ],
            observers: vec![DescribedReplica {
                replica_directory_id: DirectoryId([1; 16]),
                ..replica(9, 40, 900)
            }],
            targets: vec![
                DescribedTarget {
                    replica_id: 1,
                    ..DescribedTarget::default()
                },
                DescribedTarget {
                    replica_id: 9,
                    replica_directory_id: DirectoryId([1; 16]),
                    error_code: ErrorCode::REPLICA_NOT_AVAILABLE,
                    lag: 60,
                },
            ],
            problems: vec![quorate_wire::describe_quorum::DescribedProblem {
                kind: "unreachable".to_owned(),
                node_id: 3,
                address: "h:1".to_owned(),
                text: "refused".to_owned(),
            }],
            ..DescribeQuorumPartitionResponse::default()
        };
        DescribeQuorumResponse {
            topics: vec![DescribeQuorumTopicResponse {
                partitions: vec![partition],
                ..DescribeQuorumTopicResponse::default()
            }],
            ..DescribeQuorumResponse::default()
        }
    }

    #[test]
    fn json_output_has_the_documented_keys() {
        let quorum = QuorumReport::from_response(&response()).unwrap();
        let json: serde_json::Value = serde_json::to_value(&quorum).unwrap();
        let expected = serde_json::json!({
            "leader_id": 2,
            "leader_epoch": 7,
            "high_watermark": 90,
            "voters": [
                {"id": 1, "directory_id": null, "log_end_offset": 90, "lag": 10,
                 "last_fetch_timestamp": 500, "last_caught_up_timestamp": 500},
                {"id": 2, "directory_id": null, "log_end_offset": 100, "lag": 0,
                 "last_fetch_timestamp": 1000, "last_caught_up_timestamp": 1000},
                {"id": 3, "directory_id": null, "log_end_offset": -1, "lag": -1,
                 "last_fetch_timestamp": -1, "last_caught_up_timestamp": -1},
            ],
            "observers": [
                {"id": 9, "directory_id": "AQEBAQEBAQEBAQEBAQEBAQ", "log_end_offset": 40, "lag": 60,
                 "last_fetch_timestamp": 900, "last_caught_up_timestamp": 900},
            ],
            "target_voters": [
                {"id": 1, "directory_id": null, "waits_for": null,
                 "log_end_offset": 90, "last_caught_up_timestamp": 500},
                {"id": 9, "directory_id": "AQEBAQEBAQEBAQEBAQEBAQ", "waits_for": "lagging",
                 "log_end_offset": 40, "last_caught_up_timestamp": 900},
            ],
            "commit_latency": null,
            "leader_page": null,
            "slow_parts": [],
            "problems": [
                {"kind": "unreachable", "id": 3, "address": "h:1", "text": "refused"},
            ],
        });
        assert_eq!(json, expected);
    }

    #[test]
    fn the_table_has_a_row_per_replica_and_problem() {
        let lines = QuorumReport::from_response(&response())
            .unwrap()
            .format_table(1000);
        assert_eq!(lines[0], "leader 2   epoch 7   high watermark 90");
        let words: Vec<_> = lines[2].split_whitespace().collect();
        assert_eq!(words[..4], ["1", "voter", "90", "10"]);
        assert!(lines[2].contains("500 ms ago"));
        assert!(lines[3].contains("leader"));
        assert!(lines[5].contains("observer"));
        assert_eq!(lines[6], "moving to 1,9");
        assert_eq!(lines[7], "node 9 lacks 60 records");
        assert_eq!(lines[8], "unreachable: node 3 at h:1: refused");
        assert_eq!(lines.len(), 9);
    }

    #[test]
    fn voter_that_does_not_fetch_is_shown_as_down_regardless_of_the_local_clock() {
        let mut response = response();
        let voters = [
            replica(1, 90, 9_000),
            replica(2, 100, 10_000),
            replica(3, 5, 6_000),
            replica(4, -1, -1),
        ];
        response.topics[0].partitions[0].current_voters = voters.into();
        for now_ms in [0, 10_000, 999_000] {
            let lines = QuorumReport::from_response(&response)
                .unwrap()
                .format_table(now_ms);
            let down = lines[2..6].iter().map(|line| line.ends_with("  down"));
            assert_eq!(down.collect::<Vec<_>>(), [false, false, true, true]);
            assert!(
                lines
                    .iter()
                    .any(|line| line.starts_with("node 4 does not fetch"))
            );
        }
    }

    #[test]
    fn unresponsive_voters_are_reported_as_lost_majority_except_just_after_election() {
        for (fetched_ms, is_lost) in [(-1, false), (9_000, false), (6_000, true)] {
            let mut response = response();
            response.topics[0].partitions[0].current_voters = vec![
                replica(1, 90, fetched_ms),
                replica(2, 100, 10_000),
                replica(3, -1, -1),
            ];
            let lost = QuorumReport::from_response(&response)
                .unwrap()
                .lost_majority();
            assert_eq!(lost.is_some(), is_lost, "{fetched_ms}");
        }
    }

    #[test]
    fn response_without_the_partition_yields_no_description() {
        assert!(QuorumReport::from_response(&DescribeQuorumResponse::default()).is_none());
    }
}
