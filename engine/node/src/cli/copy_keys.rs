//! `quorate copy-keys`, which brings back deleted keys from a scratch quorum.

use super::args::{BootstrapAddresses, CopyKeysArgs};
use super::connect::{client_options, connect, run_client_command};
use super::error::Failure;
use super::output::{Output, escape_control_chars};
use quorate_client::{Client, ClientBuilder, Condition, Entry, KeyError, Write};
use quorate_security::ClientSecurity;
use quorate_wire::ListenerKind;
use std::collections::HashMap;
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
        let source = source.options(client_options("")).connect().await?;
        let options = client_options(&args.quorum.topic);
        let target = connect(bootstrap, ListenerKind::Client, options, search).await?;
        Ok(copy_absent_keys(args, &source, &target).await)
    })?
}

async fn copy_absent_keys(
    args: &CopyKeysArgs,
    source: &Client,
    target: &Client,
) -> Result<(), Failure> {
    let prefix = args.prefix.as_bytes();
    let present = target.list(prefix).await?.entries.into_iter();
    let present = HashMap::<_, _>::from_iter(present.map(|entry| (entry.key, entry.value)));
    let entries = source.list(prefix).await?.entries;
    let source_count = entries.len();
    let mut absent = Vec::new();
    for entry in entries {
        let value = present.get(&entry.key);
        if value == Some(&entry.value) || source.is_key_of_lock(&entry).await? {
            continue;
        }
        if value.is_some() {
            let key = escape_control_chars(&entry.key);
            writeln!(stderr(), "{key} exists with another value, which stays")?;
        } else {
            absent.push(entry);
        }
    }
    let count = absent.len();
    let action = if args.dry_run {
        "A dry run copies nothing"
    } else {
        "Each key is printed once it is copied"
    };
    writeln!(
        stderr(),
        "{count} of the source's {source_count} keys with this prefix are absent. {action}"
    )?;
    let mut out = Output::new();
    let mut rest = &absent[..];
    while !rest.is_empty() {
        let mut bytes = 0;
        let fits = |entry: &&Entry| {
            bytes += entry.key.len() + entry.value.len();
            bytes <= WRITE_BYTES_MAX
        };
        let count = rest.iter().take_while(fits).count().max(1);
        let mut entries = Vec::from_iter(&rest[..count]);
        rest = &rest[count..];
        if !args.dry_run {
            create_keys(target, &mut entries).await?;
        }
        for entry in entries {
            out.write_bytes_line(&[&entry.key])?;
        }
        out.flush()?;
    }
    Ok(())
}

/// Stores `entries`, and removes those from them whose keys somebody else has created meanwhile.
async fn create_keys(target: &Client, entries: &mut Vec<&Entry>) -> Result<(), KeyError> {
    while !entries.is_empty() {
        let create =
            |entry: &&Entry| Write::put(&entry.key, &entry.value).only_if(Condition::Absent);
        match target
            .write(&Vec::from_iter(entries.iter().map(create)))
            .await
        {
            Err(KeyError::ConditionFailed(failed)) => drop(entries.remove(failed.record as usize)),
            written => return written.map(drop),
        }
    }
    Ok(())
}
