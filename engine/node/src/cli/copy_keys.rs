//! `quorate copy-keys`, which brings back deleted or overwritten keys from a scratch quorum.
//!
//! This module chooses the keys, and `write` stores them. Each write has the condition that its key
//! is still as the command has listed it, so a key that somebody changes meanwhile stays.

mod write;

use super::archive::ServedMoment;
use super::args::Credentials;
use super::args::{BootstrapAddresses, CopyKeysArgs};
use super::connect::{client_options, connect, run_client_command};
use super::error::{CliError, Failure};
use super::output::{escape_control_chars, ignore_broken_pipe};
use super::shell_word;
use quorate_client::{Client, ClientBuilder, Condition, Entry, KeyError, Write};
use quorate_raft::Offset;
use quorate_security::ClientSecurity;
use quorate_wire::ListenerKind;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io::{Write as _, stderr};
use std::os::unix::ffi::OsStrExt;

pub(super) fn run(args: &CopyKeysArgs) -> Result<(), Failure> {
    let BootstrapAddresses(bootstrap) = &args.quorum.bootstrap_servers()?;
    let security = args.from_config.as_deref().map(ClientSecurity::from_file);
    let security = security.transpose()?.unwrap_or_default();
    run_client_command(async |search| {
        let source = ClientBuilder::new(join_addresses(&args.from)).security(security);
        let mut source = source.options(client_options("")).connect().await?;
        let options = client_options(&args.quorum.topic);
        let mut target = connect(bootstrap, ListenerKind::Client, options, search).await?;
        Ok(copy_keys(args, &mut source, &mut target).await)
    })?
}

fn join_addresses(addresses: &BootstrapAddresses) -> String {
    Vec::from_iter(addresses.0.iter().map(ToString::to_string)).join(",")
}

fn wrong_source_error(fault: &str, first_put: Offset) -> Failure {
    Failure::Refused(format!(
        "{fault}. For --undo-puts, update the archive of this quorum, and then open it with \
         --before-offset {first_put}"
    ))
}

/// Returns the end of the source's moment, if that has the values which the wrong puts have
/// replaced. It must reach the first of them, and be a moment of the target or of its predecessor.
async fn check_source(
    first_put: Offset,
    source: &mut Client,
    target: &mut Client,
) -> Result<Offset, Failure> {
    let target = target.describe_cluster().await?;
    // A restore keeps the offsets of its records, but changes the cluster id.
    let is_of_target = |moment: &ServedMoment| {
        moment.cluster_id == target.cluster_id
            || target.is_restored && moment.successor_ids.contains(&target.cluster_id)
    };
    let fault = match ServedMoment::of(&source.describe_cluster().await?) {
        None => "the source is not a scratch quorum of this release".to_owned(),
        Some(moment) if !is_of_target(&moment) => format!(
            "the source is a moment of cluster {}, but the target is cluster {}",
            moment.cluster_id, target.cluster_id
        ),
        Some(ServedMoment { end, .. }) if end < first_put => {
            format!("the source ends before offset {end}, so its values may be outdated")
        }
        Some(moment) => return Ok(moment.end),
    };
    Err(wrong_source_error(&fault, first_put))
}

/// Returns a key that shows that the source and the target have different logs before `end`, as
/// after a rollback. In one log, a key that has not changed since `end` is the same in both.
fn find_difference<'a>(source: &[Entry], target: &'a [Entry], end: Offset) -> Option<&'a Entry> {
    let source = BTreeMap::from_iter(source.iter().map(|entry| (&entry.key, entry)));
    let mut unchanged = target.iter().filter(|entry| entry.offset < end);
    unchanged.find(|entry| source.get(&entry.key) != Some(entry))
}

/// Returns the command that deletes `entry` from the target, unless it has changed again.
fn delete_command(args: &CopyKeysArgs, entry: &Entry) -> String {
    let quorum = &args.quorum;
    let mut words = vec![format!("quorate delete --if-offset {}", entry.offset)];
    // The addresses may come from a variable that the operator's shell does not have.
    if let Ok(servers) = quorum.bootstrap_servers() {
        let servers = shell_word(join_addresses(&servers));
        words.push(format!("--bootstrap-server {servers}"));
    }
    words.extend(quorum.access.credentials().map(|it| match it {
        Credentials::CommandConfig(path) => format!("--command-config={}", shell_word(path)),
        Credentials::Secret(path) => format!("--secret={}", shell_word(path)),
    }));
    words.push(format!("-- {}", shell_word(OsStr::from_bytes(&entry.key))));
    words.join(" ")
}

/// An entry of the source, with the condition under which it is written to the target.
struct KeyCopy {
    entry: Entry,
    condition: Condition,
}

fn print_note(key: &[u8], note: &str) -> Result<(), CliError> {
    ignore_broken_pipe(writeln!(stderr(), "{} {note}", escape_control_chars(key)))
}

async fn copy_keys(
    args: &CopyKeysArgs,
    source: &mut Client,
    target: &mut Client,
) -> Result<(), Failure> {
    let first_put = args.undo_puts.as_ref().map(|offsets| *offsets.start());
    let served_end = match first_put {
        Some(first_put) => Some(check_source(first_put, source, target).await?),
        None => None,
    };
    let prefix = args.prefix.as_bytes();
    let listing = target.list(prefix).await?;
    let (present, listed_end) = (listing.entries, listing.end);
    let entries = source.list(prefix).await?.entries;
    if let Some((first_put, end)) = first_put.zip(served_end)
        && let Some(Entry { key, offset, .. }) = find_difference(&entries, &present, end)
    {
        let fault = format!(
            "the source has another log, because it lacks the put of {} at offset {offset}",
            escape_control_chars(key)
        );
        return Err(wrong_source_error(&fault, first_put));
    }
    let mut present = BTreeMap::from_iter(present.into_iter().map(|one| (one.key.clone(), one)));
    let source_count = entries.len();
    let is_wrong_put = |entry: &Entry| {
        (args.undo_puts.as_ref()).is_some_and(|offsets| offsets.contains(&entry.offset))
    };
    let mut copies = Vec::new();
    for entry in entries {
        let current = present.remove(&entry.key);
        let is_same = |current: &Entry| current.value == entry.value && !is_wrong_put(current);
        if current.as_ref().is_some_and(is_same) || source.is_key_of_lock(&entry).await? {
            continue;
        }
        let condition = match current {
            None if args.undo_puts.is_none() => Condition::Absent,
            None => continue,
            Some(current) if !is_wrong_put(&current) => {
                print_note(&entry.key, "exists with another value, which stays")?;
                continue;
            }
            Some(_) if let Some(first_put) = first_put.filter(|first| entry.offset >= *first) => {
                let fault = format!(
                    "the source has the wrong put of {} at offset {} too",
                    escape_control_chars(&entry.key),
                    entry.offset
                );
                return Err(wrong_source_error(&fault, first_put));
            }
            Some(current) => current.unchanged(),
        };
        let put = Write::put(&entry.key, "");
        match target.check_puts(&[put]).await {
            Ok(_) => copies.push(KeyCopy { entry, condition }),
            Err(KeyError::LockConflict { .. }) => {
                print_note(&entry.key, "is a key of a lock here, so it is not copied")?;
            }
            Err(error) => return Err(error.into()),
        }
    }
    for created in present.values().filter(|entry| is_wrong_put(entry)) {
        let mut note = "stays, because the source lacks it".to_owned();
        // No argument of a command can have this byte.
        if !created.key.contains(&0) {
            note = format!(
                "{note}. To remove it, run: {}",
                delete_command(args, created)
            );
        }
        print_note(&created.key, &note)?;
    }
    if first_put.is_none() && !copies.is_empty() {
        remove_outdated_keys(source, target, prefix, listed_end, &mut copies).await?;
    }
    // Nobody would renew such a copy, and without its TTL it would stay for ever.
    for copy in copies.extract_if(.., |copy| copy.entry.ttl.is_some()) {
        print_note(&copy.entry.key, "has a TTL, so it is not copied")?;
    }
    let state = match args.undo_puts {
        Some(_) => "were last written by those puts",
        None => "are absent",
    };
    let action = if args.dry_run {
        "A dry run copies nothing"
    } else {
        "Each key is printed once it is copied"
    };
    ignore_broken_pipe(writeln!(
        stderr(),
        "{} of the source's {source_count} keys with this prefix {state}. {action}",
        copies.len()
    ))?;
    write::write_and_print(target, &copies, args.dry_run).await
}

/// Removes the keys from `copies` that had another value when they were last deleted, as far as the
/// target's log before `end` still shows that.
async fn remove_outdated_keys(
    source: &mut Client,
    target: &mut Client,
    prefix: &[u8],
    end: Offset,
    copies: &mut Vec<KeyCopy>,
) -> Result<(), Failure> {
    let cluster_id = target.describe_cluster().await?.cluster_id;
    let moment = ServedMoment::of(&source.describe_cluster().await?);
    let Some(moment) = moment.filter(|moment| moment.cluster_id == cluster_id) else {
        return Ok(());
    };
    let values = copies
        .iter()
        .map(|copy| (&copy.entry.key, &copy.entry.value));
    let (values, mut later_puts) = (BTreeMap::from_iter(values), BTreeMap::new());
    let mut first_deletion = None;
    let visited = target.visit_changes(prefix, moment.end..end, |change| {
        first_deletion = first_deletion.or(change.value.is_none().then_some(change.offset));
        if let Some((value, copied)) = change.value.zip(values.get(&change.key)) {
            later_puts.insert(change.key, (value != **copied).then_some(change.offset));
        }
    });
    match visited.await {
        Ok(()) | Err(KeyError::ListAgain(_)) => {}
        Err(error) => return Err(error.into()),
    }
    if let Some(offset) = first_deletion.filter(|offset| *offset > moment.end) {
        tracing::warn!(
            "the source ends before offset {}, but the first deletion is at {offset}. Keys that \
             were written in between may be missing or outdated. To get them, update the archive, \
             and open it with --before-offset {offset}",
            moment.end
        );
    }
    for copy in std::mem::take(copies) {
        match later_puts.get(&copy.entry.key).copied().flatten() {
            Some(offset) => {
                let note = format!(
                    "got another value at offset {offset}, so it is not copied. To get that \
                     value, serve a later moment"
                );
                print_note(&copy.entry.key, &note)?;
            }
            None => copies.push(copy),
        }
    }
    Ok(())
}
