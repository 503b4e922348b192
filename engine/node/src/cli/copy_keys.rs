//! `quorate copy-keys`, which brings back deleted or overwritten keys from a scratch quorum.
//!
//! Each write has the condition that its key is still as the command has listed it, so a key that
//! somebody changes meanwhile stays.

use super::archive::served_end_offset;
use super::args::{BootstrapAddresses, CopyKeysArgs};
use super::connect::{client_options, connect, run_client_command};
use super::error::{CliError, Failure};
use super::output::{Output, escape_control_chars, ignore_broken_pipe};
use quorate_client::{Client, ClientBuilder, Condition, Entry, KeyError, Write};
use quorate_format::TTL_HEADER;
use quorate_raft::Offset;
use quorate_security::ClientSecurity;
use quorate_wire::ListenerKind;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Write as _, stderr};
use std::os::unix::ffi::OsStrExt;

/// The size up to which keys share a write. A read by key loads the key's whole batch.
const WRITE_BYTES_MAX: usize = 16 << 10;

pub(super) fn run(args: &CopyKeysArgs) -> Result<(), Failure> {
    let BootstrapAddresses(bootstrap) = &args.quorum.bootstrap_servers()?;
    let security = args.from_config.as_deref().map(ClientSecurity::from_file);
    let security = security.transpose()?.unwrap_or_default();
    let servers = Vec::from_iter(args.from.0.iter().map(ToString::to_string)).join(",");
    run_client_command(async |search| {
        let source = ClientBuilder::new(servers).security(security);
        let mut source = source.options(client_options("")).connect().await?;
        if let Some(offsets) = &args.undo_puts {
            let served_end = served_end_offset(&source.describe_cluster().await?);
            if let Err(refusal) = check_source_reaches(*offsets.start(), served_end) {
                return Ok(Err(refusal));
            }
        }
        let options = client_options(&args.quorum.topic);
        let target = connect(bootstrap, ListenerKind::Client, options, search).await?;
        Ok(copy_keys(args, &source, &target).await)
    })?
}

/// Refuses a source that may lack writes before the first wrong put. Its values could be older than
/// those that the puts have replaced.
fn check_source_reaches(first_put: Offset, served_end: Option<Offset>) -> Result<(), Failure> {
    let fault = match served_end {
        Some(end) if end >= first_put => return Ok(()),
        Some(end) => format!("the source ends before offset {end}, so its values may be outdated"),
        None => "the source is not a scratch quorum of this release".to_owned(),
    };
    Err(Failure::Refused(format!(
        "{fault}. For --undo-puts, run `quorate archive update`, and then serve the source with \
         `quorate archive open --before-offset {first_put}`"
    )))
}

/// An entry of the source, with the condition under which it is written to the target.
struct KeyCopy {
    entry: Entry,
    condition: Condition,
}

fn print_note(key: &[u8], note: &str) -> Result<(), CliError> {
    ignore_broken_pipe(writeln!(stderr(), "{} {note}", escape_control_chars(key)))
}

async fn copy_keys(args: &CopyKeysArgs, source: &Client, target: &Client) -> Result<(), Failure> {
    let prefix = args.prefix.as_bytes();
    let present = target.list(prefix).await?.entries.into_iter();
    let mut present = BTreeMap::from_iter(present.map(|entry| (entry.key.clone(), entry)));
    let entries = source.list(prefix).await?.entries;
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
            Some(current) if entry.offset >= current.offset => {
                let note = "stays, because the source has that put too. Serve an earlier moment";
                print_note(&entry.key, note)?;
                continue;
            }
            Some(current) => current.unchanged(),
        };
        copies.push(KeyCopy { entry, condition });
    }
    for created in present.values().filter(|entry| is_wrong_put(entry)) {
        let note = format!(
            "stays, because the source lacks it. To remove it, use `quorate delete` with \
             --if-offset {}",
            created.offset
        );
        print_note(&created.key, &note)?;
    }
    remove_expiring_keys(source, &mut copies).await?;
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
    write_and_print(args, target, &copies).await
}

/// Removes the keys with a TTL from `copies`. Nobody would renew such a copy, and without its TTL
/// it would stay for ever. A listing has no headers, so this reads the source's records.
async fn remove_expiring_keys(source: &Client, copies: &mut Vec<KeyCopy>) -> Result<(), Failure> {
    let mut offsets = BTreeSet::from_iter(copies.iter().map(|copy| copy.entry.offset));
    let Some((&first, &last)) = offsets.first().zip(offsets.last()) else {
        return Ok(());
    };
    let mut expiring = BTreeSet::new();
    let mut records = source.records(first).await?.allow_skips();
    while records.position() <= last
        && let Some(record) = records.next().await.transpose()?
    {
        let has_ttl = record.headers.iter().any(|(name, _)| name == TTL_HEADER);
        if offsets.remove(&record.offset) && has_ttl {
            expiring.insert(record.offset);
        }
    }
    for copy in std::mem::take(copies) {
        let Entry { key, offset, .. } = &copy.entry;
        if expiring.contains(offset) {
            print_note(key, "has a TTL, so it is not copied")?;
        } else if offsets.contains(offset) {
            print_note(key, "has just changed in the source, so it is not copied")?;
        } else {
            copies.push(copy);
        }
    }
    Ok(())
}

async fn write_and_print(
    args: &CopyKeysArgs,
    target: &Client,
    mut rest: &[KeyCopy],
) -> Result<(), Failure> {
    let mut out = Output::new();
    while !rest.is_empty() {
        let mut bytes = 0;
        let fits = |copy: &&KeyCopy| {
            bytes += copy.entry.key.len() + copy.entry.value.len();
            bytes <= WRITE_BYTES_MAX
        };
        let count = rest.iter().take_while(fits).count().max(1);
        let mut copies = Vec::from_iter(&rest[..count]);
        rest = &rest[count..];
        if !args.dry_run {
            write_unchanged_keys(target, &mut copies).await?;
        }
        for copy in copies {
            ignore_broken_pipe(out.write_bytes_line(&[&copy.entry.key]))?;
        }
        ignore_broken_pipe(out.flush())?;
    }
    Ok(())
}

/// Stores `copies`, and removes those from them whose keys somebody else has changed meanwhile.
async fn write_unchanged_keys(target: &Client, copies: &mut Vec<&KeyCopy>) -> Result<(), Failure> {
    while !copies.is_empty() {
        let put = |copy: &&KeyCopy| {
            Write::put(&copy.entry.key, &copy.entry.value).only_if(copy.condition.clone())
        };
        match target.write(&Vec::from_iter(copies.iter().map(put))).await {
            Err(KeyError::ConditionFailed(failed)) => {
                let changed = copies.remove(failed.record as usize);
                print_note(&changed.entry.key, "has just changed, so it stays")?;
            }
            written => return Ok(written.map(drop)?),
        }
    }
    Ok(())
}
