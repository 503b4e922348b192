//! `quorate put`, `get`, `delete`, `list` and `watch`.

use super::args::{BootstrapAddresses, KeyCommand};
use super::connect::{connect_reader, run_client_command as run_on_quorum};
use super::error::Failure;
use super::output::{Output, escape_control_chars, exit_when_stdout_closes};
use crate::logging;
use quorate_client::{
    Client, ClientError, Condition, Entry, KeyError, ListOptions, Listing, Watch, Write,
};
use quorate_format::BATCH_BYTES_MAX;
use quorate_http::json_bytes::serialize_bytes;
use quorate_raft::Offset;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::json;
use std::ffi::OsString;
use std::io::{self, IsTerminal, Read};
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;

pub(super) fn run(command: &KeyCommand) -> Result<(), Failure> {
    let input = match command {
        KeyCommand::Put { value: None, .. } => read_value_from_stdin()?,
        _ => Vec::new(),
    };
    let quorum = &command.common_args().quorum;
    let BootstrapAddresses(bootstrap) = &quorum.bootstrap_servers()?;
    run_on_quorum(async |search| {
        let rack = command.replica_rack();
        let client = connect_reader(bootstrap, &quorum.topic, rack, search).await?;
        let mut printer = Printer {
            out: Output::new(),
            is_json_output: command.common_args().json,
        };
        let done = execute(&client, command, &input, &mut printer).await;
        let flushed = printer.out.flush();
        Ok(done.and(flushed.map_err(Failure::from)))
    })?
}

/// Reads a value from standard input. Stops one byte past the batch limit, which is enough to
/// reject an oversized value.
fn read_value_from_stdin() -> io::Result<Vec<u8>> {
    if io::stdin().is_terminal() {
        logging::say("type the value, and end it with Ctrl-D\n");
    }
    let mut value = Vec::new();
    io::stdin()
        .take(BATCH_BYTES_MAX as u64 + 1)
        .read_to_end(&mut value)?;
    Ok(value)
}

fn arg_bytes_or_default<'a>(argument: &'a Option<OsString>, default: &'a [u8]) -> &'a [u8] {
    argument.as_ref().map_or(default, |text| text.as_bytes())
}

async fn execute(
    client: &Client,
    command: &KeyCommand,
    input: &[u8],
    printer: &mut Printer,
) -> Result<(), Failure> {
    match command {
        KeyCommand::Put {
            key,
            value,
            if_absent,
            ttl,
            conditions,
            ..
        } => {
            let all = conditions
                .to_conditions()
                .chain(if_absent.then_some(Condition::Absent));
            let write = all.fold(
                Write::put(key.as_bytes(), arg_bytes_or_default(value, input)),
                Write::only_if,
            );
            let write = ttl.iter().copied().fold(write, Write::with_ttl);
            printer.print_write_result(client.write_unless_key_of_lock(&[write]).await)
        }
        KeyCommand::Delete {
            key, prefix: true, ..
        } => {
            let count = client.delete_prefix(key.as_bytes()).await?;
            Ok(match printer.is_json_output {
                true => printer.out.write_json(&json!({ "deleted": count })),
                false => printer.out.write_line(count),
            }?)
        }
        KeyCommand::Delete {
            key, conditions, ..
        } => {
            let write = conditions
                .to_conditions()
                .fold(Write::delete(key.as_bytes()), Write::only_if);
            printer.print_write_result(client.write(&[write]).await)
        }
        KeyCommand::Get { key, .. } => {
            let (key, found) = (key.as_bytes(), client.get(key.as_bytes()).await?);
            let shown = found.entry.as_ref().map_or(
                EntryOutput {
                    key,
                    ..EntryOutput::default()
                },
                EntryOutput::from_entry,
            );
            match shown.value {
                _ if printer.is_json_output => printer.out.write_json(&EntryOutput {
                    time_left: found.time_left,
                    log_end_offset: Some(found.end),
                    ..shown
                })?,
                Some(value) => printer.print_value(value, found.time_left)?,
                None => {}
            }
            found
                .entry
                .map(drop)
                .ok_or_else(|| Failure::Absent(escape_control_chars(key).into_owned()))
        }
        KeyCommand::List {
            prefix,
            limit,
            after,
            keys_only,
            ..
        } => {
            let mut options = ListOptions::new();
            if let Some(limit) = limit {
                options = options.limit(limit.get());
            }
            if let Some(after) = after {
                options = options.after(after.as_bytes());
            }
            if *keys_only {
                options = options.keys_only();
            }
            let prefix = arg_bytes_or_default(prefix, &[]);
            let listing = client.list_with(prefix, &options).await?;
            let locks = match printer.is_json_output && !keys_only {
                true => (client.find_locks_without_heartbeat(&listing.entries)).await?,
                false => Vec::new(),
            };
            Ok(printer.print_listing(&listing, &locks, limit.is_some(), *keys_only)?)
        }
        KeyCommand::Watch {
            prefix,
            from,
            allow_skips,
            ..
        } => {
            exit_when_stdout_closes()?;
            let prefix = arg_bytes_or_default(prefix, &[]);
            let mut watch = client.watch(prefix, *from).await?;
            if *allow_skips {
                watch = watch.allow_skips();
            }
            print_watch_events(watch, printer).await
        }
    }
}

/// Prints changes from `watch` as they arrive, retrying indefinitely while there is no leader.
async fn print_watch_events(mut watch: Watch, printer: &mut Printer) -> Result<(), Failure> {
    loop {
        let changes = match watch.next().await {
            Err(KeyError::Failed(error)) if matches!(*error, ClientError::GaveUp { .. }) => {
                tracing::warn!(%error, "no leader responded: trying again");
                continue;
            }
            changes => changes?,
        };
        if let Some(skipped) = watch.skipped() {
            tracing::warn!(
                "the offsets {} to {} are compacted, so their overwritten values are skipped",
                skipped.start,
                skipped.end.0 - 1
            );
        }
        for change in &changes {
            printer.print_record(&EntryOutput {
                key: &change.key,
                value: change.value.as_deref(),
                offset: Some(change.offset),
                ttl: change.ttl,
                ..EntryOutput::default()
            })?;
        }
        printer.out.flush()?;
    }
}

struct Printer {
    out: Output,
    is_json_output: bool,
}

impl Printer {
    fn print_write_result(&mut self, result: Result<Offset, KeyError>) -> Result<(), Failure> {
        if let Err(KeyError::ConditionFailed(failed)) = &result
            && self.is_json_output
        {
            let actual = failed.actual.map(|offset| offset.0);
            // Ignore output errors, because the exit code and error message also report the
            // failure.
            let _ = self
                .out
                .write_json(&json!({ "failed": failed.name, "actual_offset": actual }));
        }
        let offset = result?;
        let printed = if self.is_json_output {
            self.out.write_json(&json!({ "offset": offset.0 }))
        } else {
            self.out.write_line(offset)
        };
        match printed.and_then(|()| self.out.flush()) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
                Err(Failure::Unprinted(offset.0, error))
            }
            _ => Ok(()),
        }
    }

    /// Prints `value`, and tells a person at a terminal when it expires.
    fn print_value(&mut self, value: &[u8], time_left: Option<Duration>) -> io::Result<()> {
        self.out.write_value(value)?;
        if let Some(left) = time_left.filter(|_| io::stdout().is_terminal()) {
            self.out.flush()?;
            let left = humantime::format_duration(Duration::from_secs(left.as_secs()));
            logging::say(&format!("expires in {left}\n"));
        }
        Ok(())
    }

    fn print_listing(
        &mut self,
        listing: &Listing,
        locks: &[&[u8]],
        is_limited: bool,
        omits_value: bool,
    ) -> io::Result<()> {
        let mut entries = listing.entries.iter().map(|entry| EntryOutput {
            omits_value,
            is_lock: locks.contains(&&*entry.key),
            ..EntryOutput::from_entry(entry)
        });
        if self.is_json_output {
            return self.out.write_json(&ListOutput {
                entries: entries.collect(),
                end: listing.end.0,
                more: is_limited.then_some(listing.has_more),
            });
        }
        entries.try_for_each(|entry| self.print_record(&entry))?;
        if listing.has_more {
            self.out.flush()?;
            logging::say("there are more keys. To continue, pass the last one to --after\n");
        }
        Ok(())
    }

    /// Prints a record as `offset: key = value`, as `offset: key deleted`, as the key alone, or as
    /// JSON.
    fn print_record(&mut self, shown: &EntryOutput<'_>) -> io::Result<()> {
        if self.is_json_output {
            return self.out.write_json(shown);
        }
        if shown.omits_value {
            return self.out.write_bytes_line(&[shown.key]);
        }
        self.out.write_offset(shown.offset.unwrap_or_default())?;
        let verb = if shown.value.is_some() {
            " = "
        } else {
            " deleted"
        };
        self.out
            .write_bytes_line(&[shown.key, verb.as_bytes(), shown.value.unwrap_or_default()])
    }
}

#[derive(Clone, Copy, Default)]
struct EntryOutput<'a> {
    key: &'a [u8],
    value: Option<&'a [u8]>,
    omits_value: bool,
    /// Marks a lock's key for `quorate import`, which could not recognize it otherwise.
    is_lock: bool,
    offset: Option<Offset>,
    ttl: Option<Duration>,
    time_left: Option<Duration>,
    log_end_offset: Option<Offset>,
}

impl<'a> EntryOutput<'a> {
    fn from_entry(entry: &'a Entry) -> Self {
        Self {
            key: &entry.key,
            value: Some(&entry.value),
            offset: Some(entry.offset),
            ttl: entry.ttl,
            ..Self::default()
        }
    }
}

impl Serialize for EntryOutput<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        serialize_bytes(&mut map, "key", Some(self.key))?;
        if !self.omits_value {
            serialize_bytes(&mut map, "value", self.value)?;
        }
        map.serialize_entry("offset", &self.offset.map(|offset| offset.0))?;
        for (name, time) in [("ttl_ms", self.ttl), ("time_left_ms", self.time_left)] {
            if let Some(time) = time {
                map.serialize_entry(name, &time.as_millis())?;
            }
        }
        if self.is_lock {
            map.serialize_entry("lock", &true)?;
        }
        if let Some(end) = self.log_end_offset {
            map.serialize_entry("end", &end.0)?;
        }
        map.end()
    }
}

#[derive(Serialize)]
struct ListOutput<'a> {
    entries: Vec<EntryOutput<'a>>,
    end: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    more: Option<bool>,
}
