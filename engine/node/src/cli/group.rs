//! `quorate group`: shows, resets and deletes consumer groups.

use super::CliError;
use super::advice::join_errors;
use super::args::{GroupCommand, OffsetResetTarget};
use super::connect::{client_options, connect, run_client_command as run_on_quorum};
use super::error::Failure;
use super::output::Output;
use quorate_client::{Client, ClientError, OffsetSpec};
use quorate_raft::{ErrorCode, Offset};
use quorate_wire::ListenerKind;
use quorate_wire::describe_groups::DescribedGroup;
use serde::Serialize;
use std::collections::BTreeMap;

const PERMISSIONS_HINT: &str = "A user needs DESCRIBE on the topic to see groups, READ to reset \
                                them, and DELETE to delete them. The group may also need an ACL \
                                of its own, or be denied. A log with records=kraft has no groups";

#[derive(Serialize)]
struct Group {
    group: String,
    state: String,
    offset: Option<i64>,
    lag: Option<i64>,
    members: Vec<Member>,
}

#[derive(Serialize)]
struct Member {
    id: String,
    instance_id: Option<String>,
    client_id: String,
    host: String,
    /// Whether the log's partition is assigned to this member.
    reads: bool,
}

pub(super) fn run(command: &GroupCommand) -> Result<(), Failure> {
    let quorum = command.quorum_args();
    run_on_quorum(async |search| {
        let addresses = &quorum.bootstrap_servers()?.0;
        let options = client_options(&quorum.topic);
        let client = &mut connect(addresses, ListenerKind::Client, options, search).await?;
        let done = match command {
            GroupCommand::List { json, .. } => list(client, *json).await,
            GroupCommand::Describe { group, json, .. } => describe(client, group, *json).await,
            GroupCommand::Reset { group, to, .. } => reset_offset(client, group, *to).await,
            GroupCommand::Delete { groups, .. } => delete(client, groups).await,
        };
        match done {
            Err(Failure::Known(CliError::Client(error)))
                if error.error_code() == Some(ErrorCode::GROUP_AUTHORIZATION_FAILED) =>
            {
                Ok(Err(Failure::Refused(format!(
                    "{error}. {PERMISSIONS_HINT}"
                ))))
            }
            Err(Failure::Known(error)) => Err(error),
            done => Ok(done),
        }
    })?
}

/// Returns the earliest and latest offsets of the log.
async fn fetch_log_offset_range(client: &mut Client) -> Result<(Offset, Offset), ClientError> {
    let earliest = client.list_offsets(OffsetSpec::Earliest).await?;
    Ok((earliest, client.list_offsets(OffsetSpec::Latest).await?))
}

/// Returns whether a consumer protocol assignment contains a partition. The encoding starts with a
/// version, the topic count, and the first topic's name and partition count.
fn assignment_has_partition(assignment: &[u8]) -> bool {
    let [_, _, 0, 0, 0, 1..=255, high, low, rest @ ..] = assignment else {
        return false;
    };
    let name_bytes = usize::from(u16::from_be_bytes([*high, *low]));
    matches!(rest.get(name_bytes..), Some([0, 0, 0, 1..=255, ..]))
}

async fn fetch_groups(client: &mut Client, only: Option<&str>) -> Result<Vec<Group>, CliError> {
    let described = client.describe_groups(only).await?;
    let committed = client.committed_offsets().await?.into_iter();
    let committed = committed.map(|(group, partition)| (group, partition.committed_offset));
    let committed: BTreeMap<String, Offset> = committed.collect();
    let (earliest, latest) = fetch_log_offset_range(client).await?;
    let group = |described: DescribedGroup| {
        let offset = committed.get(&described.group_id).copied();
        let members = described.members.into_iter().map(|member| Member {
            reads: member
                .member_assignment
                .as_deref()
                .is_some_and(assignment_has_partition),
            id: member.member_id,
            instance_id: member.group_instance_id,
            client_id: member.client_id,
            host: member.client_host.trim_start_matches('/').to_owned(),
        });
        Group {
            group: described.group_id,
            state: described.group_state,
            offset: offset.map(|offset| offset.0),
            lag: offset.map(|offset| (latest.0 - offset.max(earliest).0).max(0)),
            members: members.collect(),
        }
    };
    Ok(described.into_iter().map(group).collect())
}

/// Prints rows in columns. Clients choose the names, so control characters are escaped.
fn print_table<const N: usize>(out: &mut Output, rows: &[[String; N]]) -> std::io::Result<()> {
    let cell = |text: &String| {
        if text.contains(char::is_control) {
            format!("{text:?}")
        } else {
            text.clone()
        }
    };
    let rows: Vec<[String; N]> = rows.iter().map(|row| row.each_ref().map(cell)).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> = (0..N).filter_map(width).collect();
    rows.iter().try_for_each(|row| {
        let cells = row
            .iter()
            .zip(&widths)
            .map(|(cell, width)| format!("{cell:width$}"));
        out.write_line(cells.collect::<Vec<_>>().join("  ").trim_end())
    })
}

fn print_groups(out: &mut Output, groups: &[Group], as_json: bool) -> std::io::Result<()> {
    if as_json {
        return groups.iter().try_for_each(|group| out.write_json(group));
    }
    let number = |number: Option<i64>| number.map_or("-".to_owned(), |one| one.to_string());
    let mut rows = vec![["GROUP", "STATE", "MEMBERS", "OFFSET", "LAG"].map(String::from)];
    rows.extend(groups.iter().map(|one| {
        let name = one.group.clone();
        let members = one.members.len().to_string();
        [
            name,
            one.state.clone(),
            members,
            number(one.offset),
            number(one.lag),
        ]
    }));
    print_table(out, &rows)
}

async fn list(client: &mut Client, as_json: bool) -> Result<(), Failure> {
    let groups = fetch_groups(client, None).await?;
    let mut out = Output::new();
    print_groups(&mut out, &groups, as_json)?;
    Ok(out.flush()?)
}

fn unknown_group_message(group: &str) -> String {
    format!("there is no group {group:?}. `quorate group list` shows all groups")
}

fn group_in_use_message(group: &str) -> String {
    format!(
        "the group {group:?} has members. Stop its consumers, and wait until their sessions end"
    )
}

async fn describe(client: &mut Client, name: &str, as_json: bool) -> Result<(), Failure> {
    let groups = fetch_groups(client, Some(name)).await?;
    let group = groups
        .first()
        .ok_or_else(|| Failure::Refused(unknown_group_message(name)))?;
    let mut out = Output::new();
    print_groups(&mut out, &groups, as_json)?;
    if !as_json && !group.members.is_empty() {
        let mut rows = vec![["MEMBER", "INSTANCE", "HOST", "READS"].map(String::from)];
        rows.extend(group.members.iter().map(|one| {
            let instance = one.instance_id.as_deref().unwrap_or("-");
            let reads = if one.reads { "yes" } else { "no" };
            [&*one.id, instance, &one.host, reads].map(String::from)
        }));
        out.write_line("")?;
        print_table(&mut out, &rows)?;
    }
    Ok(out.flush()?)
}

async fn reset_offset(
    client: &mut Client,
    group: &str,
    to: OffsetResetTarget,
) -> Result<(), Failure> {
    let (earliest, latest) = fetch_log_offset_range(client).await?;
    let offset = match to {
        OffsetResetTarget::Earliest => earliest,
        OffsetResetTarget::Latest => latest,
        OffsetResetTarget::At(offset) if (earliest..=latest).contains(&offset) => offset,
        OffsetResetTarget::At(offset) => {
            return Err(Failure::Refused(format!(
                "offset {offset} is not in the log. Choose one from {earliest} to {latest}"
            )));
        }
    };
    if let Err(error) = client.commit_offset(group, offset).await {
        return Err(match error.error_code() {
            Some(ErrorCode::UNKNOWN_MEMBER_ID) => Failure::Refused(group_in_use_message(group)),
            Some(ErrorCode::INVALID_COMMIT_OFFSET_SIZE) => Failure::Refused(
                "the storage for group offsets is full. Delete unused groups with `quorate group \
                 delete`"
                    .to_owned(),
            ),
            Some(ErrorCode::POLICY_VIOLATION) => Failure::Refused(
                "consumer group records have reached their size limit in the log. Raise \
                 log.max.bytes, or let the log be compacted with `quorate quorum policy`"
                    .to_owned(),
            ),
            Some(ErrorCode::INVALID_GROUP_ID) => Failure::Refused(
                "the name of a group must have 1 to 512 bytes. Choose another one".to_owned(),
            ),
            _ => error.into(),
        });
    }
    let mut out = Output::new();
    out.write_line(format_args!(
        "the group {group:?} continues at offset {offset}"
    ))?;
    Ok(out.flush()?)
}

async fn delete(client: &mut Client, groups: &[String]) -> Result<(), Failure> {
    let mut refusals = Vec::new();
    for group in groups {
        let Err(error) = client.delete_group(group).await else {
            let mut out = Output::new();
            out.write_line(format_args!("deleted the group {group:?}"))?;
            out.flush()?;
            continue;
        };
        refusals.push(match error.error_code() {
            Some(ErrorCode::NON_EMPTY_GROUP) => group_in_use_message(group),
            Some(ErrorCode::GROUP_ID_NOT_FOUND) => unknown_group_message(group),
            _ => return Err(error.into()),
        });
    }
    if refusals.is_empty() {
        Ok(())
    } else {
        Err(Failure::Refused(join_errors(&refusals)))
    }
}
