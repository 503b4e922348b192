//! `quorate quorum transfer`, which transfers leadership to another voter.

use super::CliError;
use super::args::{BootstrapAddresses, TransferArgs};
use super::connect::{client_options, connect, run_client_command as run_on_quorum};
use super::output::Output;
use quorate_client::{Client, ClientError};
use quorate_raft::{ErrorCode, NodeId};

/// Requests the leadership transfer and prints the new leader.
pub(super) fn run(args: &TransferArgs) -> Result<(), CliError> {
    let (BootstrapAddresses(ref addresses), kind) = args.bootstrap.addresses()?;
    let (leader, epoch) = run_on_quorum(async |search| {
        let mut client = connect(
            addresses,
            kind,
            client_options(&args.bootstrap.quorum.topic),
            search,
        )
        .await?;
        // Only controller listeners accept this request.
        client.switch_to_controllers().await?;
        // A deposed leader can neither transfer leadership nor report the outcome.
        client.confirm_leader().await?;
        let ordered = client.end_epoch(args.to).await;
        ordered.map_err(|error| transfer_rejection_error(error, args.to))?;
        client.confirm_leader().await?;
        fetch_leader_and_epoch(&mut client).await
    })?;
    if leader != args.to {
        let wanted = args.to;
        return Err(CliError::OtherLeader { wanted, leader });
    }
    let mut out = Output::new();
    out.write_line(format!("leader {leader}   epoch {epoch}"))?;
    Ok(out.flush()?)
}

async fn fetch_leader_and_epoch(client: &mut Client) -> Result<(NodeId, i32), CliError> {
    let response = client.describe_quorum().await?;
    let topic = response.topics.first();
    let partition = topic.and_then(|topic| topic.partitions.first());
    let partition = partition.ok_or(CliError::NoQuorum)?;
    Ok((partition.leader_id, partition.leader_epoch.0))
}

/// Translates the error code of a rejected leadership transfer into a descriptive error.
fn transfer_rejection_error(error: ClientError, to: NodeId) -> CliError {
    match error.error_code() {
        Some(ErrorCode::INVALID_VOTER_KEY) => CliError::NotAVoter { id: to },
        Some(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE) => CliError::NotCaughtUp { id: to },
        _ => error.into(),
    }
}
