//! Formats the quorum's state as lines of text, without accessing the terminal or the clock.

use super::status::QuorumStatus;
use quorate_raft::NodeId;
use quorate_wire::describe_quorum::DescribedReplica;

/// The time without a Fetch after which a follower is shown as unresponsive. A healthy follower
/// fetches at least every 500 ms.
const UNRESPONSIVE_THRESHOLD_MS: i64 = 3000;

/// The grace period after a voter's exit in which the leader may still record its last Fetch. A
/// later Fetch implies a restart.
const FETCH_AFTER_EXIT_GRACE_MS: i64 = 500;

/// The maximum line width, which fits a standard terminal.
const LINE_WIDTH_MAX: usize = 80;

/// The supervisor's local information about one voter.
#[derive(Clone, Debug)]
pub(super) struct VoterRow {
    pub id: NodeId,
    pub address: String,
    pub peer_address: String,
    /// The URL of the voter's status page, or "-" if it has none.
    pub status_page_url: String,
    /// The URL of the voter's HTTP API, or "-" if it has none.
    pub http_url: String,
    /// The exit details, once the voter's process has exited.
    pub exit: Option<ProcessExit>,
}

/// The cause and time of a voter process's exit.
#[derive(Clone, Debug)]
pub(super) struct ProcessExit {
    /// A short description of the exit status.
    pub exit_status: String,
    /// The time of the exit, in milliseconds since the Unix epoch.
    pub exited_at_ms: i64,
}

/// Formats the status table: a heading, one line per voter, the leader, and usage hints.
pub(super) fn format_table(
    voters: &[VoterRow],
    status: Option<&QuorumStatus>,
    now_ms: i64,
) -> Vec<String> {
    let heading = format!(
        "{:>5}  {:<21}  {:>12}  {:>8}  state",
        "node", "clients", "log end", "lag"
    );
    let mut lines = vec![heading];
    lines.extend(
        voters
            .iter()
            .map(|voter| format_voter_row(voter, status, now_ms)),
    );
    let leader = match status {
        Some(status) => format!(
            "voter {}, epoch {}, high watermark {}",
            status.leader_id, status.leader_epoch, status.high_watermark
        ),
        None => "none: an election needs a majority of the voters".to_owned(),
    };
    lines.extend([String::new(), format!("leader   {leader}")]);
    lines.extend(status.and_then(describe_reassignment));
    let shown = voter_for_urls(voters, status);
    lines.extend([
        format!(
            "clients  {}",
            format_client_addresses(voters, LINE_WIDTH_MAX - 9)
        ),
        format!("http     {}", shown.map_or("-", |voter| &voter.http_url)),
        format!(
            "page     {}",
            shown.map_or("-", |voter| &voter.status_page_url)
        ),
        "stop     Ctrl-C stops all voters; their data stays".to_owned(),
    ]);
    lines
}

/// Describes the target voters of an ongoing reassignment and the nodes it is waiting for, if there
/// is one.
fn describe_reassignment(status: &QuorumStatus) -> Option<String> {
    let listed = |only_awaited: bool| {
        let shown = status
            .targets
            .iter()
            .filter(|target| !only_awaited || !target.error_code.is_none());
        let ids: Vec<_> = shown.map(|target| target.replica_id.to_string()).collect();
        ids.join(",")
    };
    match (listed(false).as_str(), listed(true).as_str()) {
        ("", _) => None,
        (targets, "") => Some(format!("moving   to voters {targets}")),
        (targets, awaited) => Some(format!("moving   to voters {targets}, waits for {awaited}")),
    }
}

/// Joins as many client addresses as fit in `columns`. The list may be partial, because a client
/// needs only one to bootstrap.
pub(super) fn format_client_addresses(voters: &[VoterRow], columns: usize) -> String {
    let mut list = String::new();
    for voter in voters {
        if list.is_empty() {
            list.clone_from(&voter.address);
        } else if list.len() + 1 + voter.address.len() <= columns {
            list = format!("{list},{}", voter.address);
        }
    }
    list
}

/// Returns the leader, which is known to be running, or else the first voter.
fn voter_for_urls<'a>(
    voters: &'a [VoterRow],
    status: Option<&QuorumStatus>,
) -> Option<&'a VoterRow> {
    let leader = voters
        .iter()
        .find(|voter| status.is_some_and(|status| status.leader_id == voter.id));
    leader.or(voters.first())
}

fn format_voter_row(voter: &VoterRow, status: Option<&QuorumStatus>, now_ms: i64) -> String {
    let (log_end, lag) = format_end_offset_and_lag(voter.id, status);
    format!(
        "{:>5}  {:<21}  {log_end:>12}  {lag:>8}  {}",
        voter.id,
        voter.address,
        describe_voter_state(voter, status, now_ms)
    )
}

/// Formats a voter's log end offset and lag as reported by the leader, with "-" for unknown values.
fn format_end_offset_and_lag(id: NodeId, status: Option<&QuorumStatus>) -> (String, String) {
    let end_of = |id: NodeId| {
        let replica = find_replica(status?, id)?;
        (replica.log_end_offset.0 >= 0).then_some(replica.log_end_offset.0)
    };
    let leader = status.and_then(|status| end_of(status.leader_id));
    match (end_of(id), leader) {
        (Some(own), Some(leader)) => {
            let lag = leader.saturating_sub(own).max(0);
            (own.to_string(), lag.to_string())
        }
        (Some(own), None) => (own.to_string(), "-".into()),
        _ => ("-".into(), "-".into()),
    }
}

fn find_replica(status: &QuorumStatus, id: NodeId) -> Option<&DescribedReplica> {
    let mut all = status.current_voters.iter().chain(&status.observers);
    all.find(|replica| replica.replica_id == id)
}

/// Returns the name of a node in messages. The node counts as a voter unless the leader's `status`
/// says otherwise.
pub(super) fn describe_node(id: NodeId, status: Option<&QuorumStatus>) -> String {
    let is_voter = |status: &QuorumStatus| {
        let mut voters = status.current_voters.iter();
        voters.any(|voter| voter.replica_id == id)
    };
    if status.is_none_or(is_voter) {
        format!("voter {id}")
    } else {
        format!("observer {id}")
    }
}

/// Returns a short description of a voter's role or exit status.
fn describe_voter_state(voter: &VoterRow, status: Option<&QuorumStatus>, now_ms: i64) -> String {
    let last_fetch =
        status.and_then(|status| Some(find_replica(status, voter.id)?.last_fetch_timestamp));
    let mut voters = status.iter().flat_map(|status| &status.current_voters);
    let is_observer = !voters.any(|one| one.replica_id == voter.id);
    let leads = status.is_some_and(|status| status.leader_id == voter.id);
    let role = match last_fetch {
        _ if leads => "leader",
        Some(fetched)
            if is_observer && fetched > now_ms.saturating_sub(UNRESPONSIVE_THRESHOLD_MS) =>
        {
            "observer"
        }
        Some(fetched) if fetched > now_ms.saturating_sub(UNRESPONSIVE_THRESHOLD_MS) => "follower",
        Some(_) => "unresponsive",
        None => "running",
    };
    match &voter.exit {
        None => role.to_owned(),
        Some(gone)
            if leads
                || last_fetch
                    > Some(gone.exited_at_ms.saturating_add(FETCH_AFTER_EXIT_GRACE_MS)) =>
        {
            format!("{role} (started again)")
        }
        Some(gone) => format!("stopped: {}", gone.exit_status),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_raft::{Epoch, Offset};

    const NOW: i64 = 1_000_000;

    fn voter(id: NodeId) -> VoterRow {
        VoterRow {
            id,
            address: format!("127.0.0.1:909{id}"),
            peer_address: format!("127.0.0.1:919{id}"),
            status_page_url: format!("http://127.0.0.1:924{id}/"),
            http_url: format!("http://127.0.0.1:914{id}"),
            exit: None,
        }
    }

    fn gone(id: NodeId, exited_at_ms: i64) -> VoterRow {
        let exit_status = "killed by SIGKILL".into();
        VoterRow {
            exit: Some(ProcessExit {
                exit_status,
                exited_at_ms,
            }),
            ..voter(id)
        }
    }

    /// Builds a status in which voter 1 is the leader and voter 2 last fetched at `fetched`.
    fn status(fetched: i64) -> QuorumStatus {
        let replica = |id, end, last_fetch_timestamp| DescribedReplica {
            replica_id: id,
            log_end_offset: Offset(end),
            last_fetch_timestamp,
            ..Default::default()
        };
        QuorumStatus {
            leader_id: 1,
            leader_epoch: Epoch(3),
            high_watermark: Offset(40),
            current_voters: vec![
                replica(1, 50, NOW),
                replica(2, 40, fetched),
                replica(3, -1, -1),
            ],
            ..Default::default()
        }
    }

    fn words(line: &str) -> Vec<&str> {
        line.split_whitespace().collect()
    }

    #[test]
    fn table_shows_offsets_and_lag_as_the_leader_knows_them() {
        let voters = [voter(1), voter(2), voter(3)];
        let lines = format_table(&voters, Some(&status(NOW)), NOW);
        assert_eq!(words(&lines[1])[2..], ["50", "0", "leader"]);
        assert_eq!(words(&lines[2])[2..], ["40", "10", "follower"]);
        assert_eq!(words(&lines[3])[2..], ["-", "-", "unresponsive"]);
    }

    #[test]
    fn table_footer_shows_the_leader_addresses_and_stop_hint() {
        let voters = [voter(1), voter(2), voter(3)];
        let lines = format_table(&voters, Some(&status(NOW)), NOW);
        let last = [
            "leader   voter 1, epoch 3, high watermark 40",
            "clients  127.0.0.1:9091,127.0.0.1:9092,127.0.0.1:9093",
            "http     http://127.0.0.1:9141",
            "page     http://127.0.0.1:9241/",
            "stop     Ctrl-C stops all voters; their data stays",
        ];
        assert_eq!(lines[lines.len() - last.len()..], last);
    }

    #[test]
    fn table_shows_a_reassignment_and_what_it_waits_for() {
        let mut status = status(NOW);
        status.observers = status.current_voters.split_off(2);
        status.observers[0].last_fetch_timestamp = NOW;
        status.targets = vec![Default::default(); 2];
        (status.targets[0].replica_id, status.targets[1].replica_id) = (1, 3);
        status.targets[1].error_code = quorate_raft::ErrorCode::REQUEST_TIMED_OUT;
        let lines = format_table(&[voter(1), voter(2), voter(3)], Some(&status), NOW);
        assert!(lines[3].ends_with("observer"));
        assert_eq!(describe_node(2, Some(&status)), "voter 2");
        assert_eq!(describe_node(3, Some(&status)), "observer 3");
        assert_eq!(lines[6], "moving   to voters 1,3, waits for 3");
    }

    #[test]
    fn table_shows_only_process_state_without_a_leader() {
        let lines = format_table(&[voter(1), gone(2, NOW)], None, NOW);
        assert!(lines[1].ends_with("running"));
        assert!(lines[2].ends_with("stopped: killed by SIGKILL"));
        assert!(lines[4].starts_with("leader   none"));
    }

    #[test]
    fn no_line_is_wider_than_a_terminal_of_80_columns() {
        let mut voters: Vec<_> = (1..=15).map(|id| gone(id, NOW - 5000)).collect();
        for voter in &mut voters {
            voter.address = format!("127.0.0.1:{}", 65_000 + voter.id);
            voter.status_page_url = format!("http://127.0.0.1:{}/", 65_150 + voter.id);
        }
        let mut busy = status(NOW);
        busy.leader_epoch = Epoch(i32::MAX);
        busy.high_watermark = Offset(999_999_999_999);
        for replica in &mut busy.current_voters {
            replica.log_end_offset = Offset(999_999_999_999);
        }
        for status in [None, Some(&busy)] {
            for line in format_table(&voters, status, NOW) {
                assert!(
                    line.len() <= LINE_WIDTH_MAX,
                    "{} columns: {line}",
                    line.len()
                );
            }
        }
    }

    #[test]
    fn killed_voter_is_shown_as_stopped_despite_a_recent_fetch() {
        assert!(
            describe_voter_state(&gone(2, NOW), Some(&status(NOW)), NOW).starts_with("stopped")
        );
        assert_eq!(
            describe_voter_state(&voter(2), Some(&status(NOW - 4000)), NOW),
            "unresponsive"
        );
    }

    #[test]
    fn exited_voter_that_fetches_again_is_shown_as_started_externally() {
        let again = describe_voter_state(&gone(2, NOW - 5000), Some(&status(NOW)), NOW);
        assert!(again.starts_with("follower (started again"), "{again}");
        let leads = describe_voter_state(&gone(1, NOW - 5000), Some(&status(NOW)), NOW);
        assert!(leads.starts_with("leader (started again"), "{leads}");
    }
}
