//! The commands that change the voters: `quorate quorum reassign`, `add-voter`, `remove-voter` and
//! `upgrade`.

use super::CliError;
use super::args::{Bootstrap, BootstrapAddresses, ReassignArgs, UpgradeArgs, VoterArgs};
use super::connect::{client_options, connect, run_client_command as run_on_quorum};
use super::output::Output;
use quorate_client::internal::{ReassignmentTracker, format_node_ids};
use quorate_client::{Client, QuorumInfo, TargetInfo, TargetWait};
use quorate_format::LOG_VERSION_SETTING;
use quorate_format::wall_clock::unix_ms;
use quorate_wire::problems::{ProblemKind, describe};
use std::time::Duration;

/// The interval at which a waiting command polls the quorum.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Runs `work` with a client connected to the leader. If `work` times out, the error warns that the
/// change may still have been applied.
pub(super) fn run_voter_change(
    bootstrap: &Bootstrap,
    work: impl AsyncFnOnce(&mut Client) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let (BootstrapAddresses(ref addresses), kind) = bootstrap.addresses()?;
    let mut has_reached_leader = false;
    let done = run_on_quorum(async |search| {
        let mut client = connect(
            addresses,
            kind,
            client_options(&bootstrap.quorum.topic),
            search,
        )
        .await?;
        has_reached_leader = true;
        work(&mut client).await
    });
    done.map_err(|error| {
        if has_reached_leader {
            error.with_timeout_advice(
                "The change may still have been committed, so check the result",
            )
        } else {
            error
        }
    })
}

pub(super) fn add(args: &VoterArgs) -> Result<(), CliError> {
    run_voter_change(&args.bootstrap, async |client| {
        client.add_voter(args.id).await?;
        print_voters(client).await
    })
}

pub(super) fn remove(args: &VoterArgs) -> Result<(), CliError> {
    run_voter_change(&args.bootstrap, async |client| {
        client.remove_voter(args.id).await?;
        print_voters(client).await
    })
}

pub(super) fn upgrade(args: &UpgradeArgs) -> Result<(), CliError> {
    run_voter_change(&args.bootstrap, async |client| {
        client.upgrade_voters().await?;
        if let Some(version) = &args.to {
            let setting = (LOG_VERSION_SETTING.to_owned(), Some(version.clone()));
            match client.change_log_settings(&[setting]).await {
                // This is how a leader of release 0.8.0 refuses a setting that it does not know.
                Err(error) if error.to_string().contains("cannot be set here") => {
                    return Err(CliError::LeaderLacksLogVersion);
                }
                changed => changed?,
            }
            print(&[format!("log version {version}")])?;
        }
        print_voters(client).await
    })
}

pub(super) fn reassign(args: &ReassignArgs) -> Result<(), CliError> {
    run_voter_change(&args.bootstrap, async |client| {
        match &args.voters {
            Some(voters) => client.reassign_voters(Some(voters)).await?,
            None if args.cancel => client.reassign_voters(None).await?,
            None => {}
        }
        let mut watch = ReassignmentTracker::new(args.voters.as_deref());
        let began_ms = unix_ms();
        let mut before = Vec::new();
        loop {
            let info = client.quorum_info().await?;
            let mut lines = format_progress(&info);
            lines.extend(promotion_obstacles(client, &info).await?);
            if lines != before {
                print(&lines)?;
            }
            let gave_up = |answers| CliError::NoAnswer {
                seconds: ((unix_ms() - began_ms).max(0) / 1000) as f64,
                answers,
            };
            if !args.wait || watch.is_target_committed(&info).map_err(gave_up)? {
                return Ok(());
            }
            before = lines;
            sleep_poll_interval();
        }
    })
}

/// Sleeps for one polling interval. Blocking is safe, because nothing else runs on this thread.
#[allow(clippy::disallowed_methods)]
pub(super) fn sleep_poll_interval() {
    std::thread::sleep(POLL_INTERVAL);
}

pub(super) async fn print_voters(client: &mut Client) -> Result<(), CliError> {
    let info = client.quorum_info().await?;
    print(&[format_voters(&info)])
}

fn print(lines: &[String]) -> Result<(), CliError> {
    let mut out = Output::new();
    for line in lines {
        out.write_line(line)?;
    }
    Ok(out.flush()?)
}

fn format_voters(info: &QuorumInfo) -> String {
    format!(
        "voters {}",
        format_node_ids(info.voters.iter().map(|voter| voter.id))
    )
}

/// Formats the progress of a reassignment, with one line for each node that it is waiting for.
fn format_progress(info: &QuorumInfo) -> Vec<String> {
    let targets = &info.target_voters;
    if targets.is_empty() {
        return vec![format!("{}   no reassignment", format_voters(info))];
    }
    let mut lines = vec![format!(
        "{}   {}",
        format_voters(info),
        format_target_voters(targets)
    )];
    lines.extend(targets.iter().filter_map(promotion_wait_reason));
    lines
}

/// Returns the leader's reasons for not promoting nodes whose rights other voters lack.
async fn promotion_obstacles(
    client: &mut Client,
    info: &QuorumInfo,
) -> Result<Vec<String>, CliError> {
    if info.target_voters.is_empty() {
        return Ok(Vec::new());
    }
    let response = client.describe_quorum().await?;
    let problems = response
        .partition_with_leader()
        .into_iter()
        .flat_map(|view| &view.problems);
    Ok(problems
        .filter(|problem| problem.kind == ProblemKind::DifferentRights.name())
        .filter(|problem| {
            info.target_voters
                .iter()
                .any(|target| target.id == problem.node_id)
        })
        .map(|problem| {
            describe(
                &problem.kind,
                problem.node_id,
                &problem.address,
                &problem.text,
            )
        })
        .collect())
}

/// Formats the target voter set of a reassignment.
pub(super) fn format_target_voters(targets: &[TargetInfo]) -> String {
    format!(
        "moving to {}",
        format_node_ids(targets.iter().map(|target| target.id))
    )
}

/// Describes why `target` cannot become a voter yet, or returns `None` if nothing blocks it.
pub(super) fn promotion_wait_reason(target: &TargetInfo) -> Option<String> {
    let id = target.id;
    Some(match target.waits_for? {
        TargetWait::Lagging(records) => format!("node {id} lacks {records} records"),
        TargetWait::Unsupported => {
            format!("node {id} cannot be a voter, because the leader does not know its address")
        }
        TargetWait::Unreachable => format!(
            "node {id} or the leader cannot be reached at the peer address that it advertises. \
             `quorate quorum describe` names that address"
        ),
        _ => format!("node {id} does not fetch from the leader. Start it, or cancel"),
    })
}
