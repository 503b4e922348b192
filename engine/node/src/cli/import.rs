//! `quorate import`, which stores the keys that `quorate list --json` has printed.
//!
//! The whole input is checked before the first write, so a mistake in it stores nothing.

use super::args::{BootstrapAddresses, ImportArgs};
use super::connect::{connect_reader, run_client_command};
use super::error::Failure;
use super::output::{escape_control_chars, ignore_broken_pipe, print_lines};
use super::shell_word;
use crate::logging;
use quorate_archive::progress::Meter;
use quorate_client::internal::belongs_to_lock;
use quorate_client::{Client, KeyError, Offset, Write};
use quorate_format::TTL_RANGE_MS;
use quorate_http::json_bytes::decode_bytes;
use quorate_http::json_null::not_null;
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Read};
use std::time::Duration;

/// The size up to which keys share a write. A read by key loads the key's whole batch.
const WRITE_BYTES_MAX: usize = 256 << 10;

/// The bytes that a record takes beyond its key and its value, rounded up.
const RECORD_OVERHEAD_BYTES: usize = 32;

#[derive(Deserialize)]
#[serde(expecting = "the output of `quorate list --json`")]
struct List {
    entries: Vec<Entry>,
    #[serde(default)]
    more: bool,
    /// The HTTP API's form of `more`.
    next_page: Option<IgnoredAny>,
}

/// An entry as it is printed.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EntryFields {
    key: Option<String>,
    key_hex: Option<String>,
    value: Option<String>,
    value_hex: Option<String>,
    #[serde(default, deserialize_with = "not_null")]
    ttl_ms: Option<u32>,
    #[serde(default)]
    lock: bool,
    /// A number, or a string in the HTTP API's form.
    #[serde(default)]
    offset: serde_json::Value,
}

#[derive(Deserialize)]
#[serde(try_from = "EntryFields")]
struct Entry {
    key: Vec<u8>,
    value: Vec<u8>,
    ttl_ms: Option<u32>,
    is_lock: bool,
    offset: Option<Offset>,
}

fn required_bytes(
    name: &str,
    text: Option<String>,
    hex: Option<String>,
) -> Result<Vec<u8>, String> {
    decode_bytes(name, text, hex)?
        .ok_or_else(|| format!("an entry needs either `{name}` or `{name}_hex`"))
}

impl TryFrom<EntryFields> for Entry {
    type Error = String;

    fn try_from(fields: EntryFields) -> Result<Self, String> {
        if fields.ttl_ms.is_some_and(|ms| !TTL_RANGE_MS.contains(&ms)) {
            return Err("`ttl_ms` must be between 100 ms and 30 days".to_owned());
        }
        let offset = (fields.offset.as_i64()).or_else(|| fields.offset.as_str()?.parse().ok());
        Ok(Self {
            offset: offset.map(Offset),
            key: required_bytes("key", fields.key, fields.key_hex)?,
            value: required_bytes("value", fields.value, fields.value_hex)?,
            ttl_ms: fields.ttl_ms,
            is_lock: fields.lock,
        })
    }
}

impl Entry {
    fn record_bytes(&self) -> usize {
        RECORD_OVERHEAD_BYTES + self.key.len() + self.value.len()
    }

    fn to_write(&self) -> Write {
        let ttl = self.ttl_ms.map(|ms| Duration::from_millis(ms.into()));
        (ttl.into_iter()).fold(Write::put(&self.key, &self.value), Write::with_ttl)
    }
}

/// Parses one list, or several pages in a row. Returns the last entry of each key, by key.
fn parse(bytes: &[u8]) -> Result<BTreeMap<Vec<u8>, Entry>, String> {
    let (text, _, has_invalid_bytes) = encoding_rs::UTF_8.decode(bytes);
    if has_invalid_bytes {
        return Err("it is not valid UTF-8. Save it in that encoding".to_owned());
    }
    if text.trim().is_empty() {
        return Err("it is empty. Check that `quorate list --json` has succeeded".to_owned());
    }
    let (mut entries, mut has_more) = (BTreeMap::new(), false);
    for list in serde_json::Deserializer::from_str(&text).into_iter::<List>() {
        let list = list.map_err(|error| error.to_string())?;
        has_more = list.more || list.next_page.is_some();
        entries.extend(list.entries.into_iter().map(|it| (it.key.clone(), it)));
    }
    if has_more {
        tracing::warn!("the input is only a part of a list. Import its later pages too");
    }
    Ok(entries)
}

fn read_input(args: &ImportArgs) -> Result<BTreeMap<Vec<u8>, Entry>, Failure> {
    let file = args.file.as_ref().filter(|path| *path != "-");
    if file.is_none() && io::stdin().is_terminal() {
        logging::say("paste the output of `quorate list --json`, and end it with Ctrl-D\n");
    }
    let mut bytes = Vec::new();
    let read = match file {
        Some(path) => std::fs::File::open(path).and_then(|mut it| it.read_to_end(&mut bytes)),
        None => io::stdin().read_to_end(&mut bytes),
    };
    let read = read.map_err(|error| error.to_string());
    read.and_then(|_| parse(&bytes)).map_err(|fault| {
        let name = file.map_or("standard input".to_owned(), shell_word);
        Failure::Refused(format!("cannot import {name}: {fault}"))
    })
}

pub(super) fn run(args: &ImportArgs) -> Result<(), Failure> {
    let all = read_input(args)?;
    let value_of = |key: &[u8]| all.get(key).map(|entry| (&*entry.value, entry.offset));
    let (of_locks, entries): (Vec<_>, Vec<_>) =
        (all.values()).partition(|entry| entry.is_lock || belongs_to_lock(&entry.key, value_of));
    if let Some(first) = of_locks.first() {
        tracing::warn!(
            "leaving out {} keys of locks and registrations, such as {}, because only their \
             owners may write them",
            of_locks.len(),
            escape_control_chars(&first.key)
        );
    }
    let BootstrapAddresses(bootstrap) = &args.quorum.bootstrap_servers()?;
    run_client_command(async |search| {
        let client = connect_reader(bootstrap, &args.quorum.topic, None, search).await?;
        Ok(write_entries(&client, &entries, args.progress).await)
    })??;
    Ok(ignore_broken_pipe(print_lines(&[entries
        .len()
        .to_string()]))?)
}

/// Stores `entries` in their order, which keeps the pages of a list cheap.
async fn write_entries(client: &Client, entries: &[&Entry], progress: bool) -> Result<(), Failure> {
    let empty_puts = Vec::from_iter(entries.iter().map(|entry| Write::put(&entry.key, "")));
    let checked = client.check_puts(&empty_puts).await?;
    let mut meter = Meter::new("imported", progress);
    let bytes_total: usize = entries.iter().map(|entry| entry.record_bytes()).sum();
    let (mut rest, mut bytes_done) = (entries, 0);
    while let Some(first) = rest.first() {
        let mut bytes = 0;
        let fits = |entry: &&&Entry| {
            bytes += entry.record_bytes();
            bytes <= WRITE_BYTES_MAX
        };
        let (batch, later) = rest.split_at(rest.iter().take_while(fits).count().max(1));
        let writes = Vec::from_iter(batch.iter().map(|entry| entry.to_write()));
        let result = client.write_checked(&writes, &checked).await;
        match (result, entries.len() - rest.len()) {
            (Ok(_), _) => {}
            (Err(error), 0) if !matches!(error, KeyError::Unknown(_)) => return Err(error.into()),
            (Err(error), stored) => {
                return Err(Failure::Incomplete(format!(
                    "{stored} of {} keys are stored, and it is safe to run the import again. The \
                     write that begins with {} has failed: {error}",
                    entries.len(),
                    escape_control_chars(&first.key)
                )));
            }
        }
        bytes_done += batch.iter().map(|it| it.record_bytes()).sum::<usize>();
        meter.tell(bytes_done as u64, bytes_total as u64);
        rest = later;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &str = r#"{"entries":[{"key":"dir/","value":"","offset":4}],"end":5}"#;

    #[test]
    fn list_may_have_a_byte_order_mark_crlf_or_utf_16() {
        let marked = format!("\u{feff}{LIST}\r\n");
        let utf_16 = Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes));
        for bytes in [LIST.as_bytes(), marked.as_bytes(), &utf_16] {
            assert!(parse(bytes).unwrap().keys().eq([b"dir/"]));
        }
    }

    #[test]
    fn list_may_come_from_the_http_api() {
        let list = br#"{"entries":[{"key":"k","value":"","offset":"4"}],"next_page":null}"#;
        assert!(parse(list).unwrap().keys().eq([b"k"]));
    }

    #[test]
    fn each_mistake_is_named() {
        for (input, words) in [
            (&b" \n"[..], "it is empty"),
            (b"\xe9", "not valid UTF-8"),
            (b"4: key = value", "the output of `quorate list --json`"),
            (br#"{"entries":[{"key":"k"}]}"#, "`value` or `value_hex`"),
            (br#"{"entries":[{"key_hex":"k","value":""}]}"#, "not hexa"),
            (br#"{"entries":[{"key":"k","ttl":1}]}"#, "field `ttl`"),
            (br#"{"entries":[{"key":"k","ttl_ms":1}]}"#, "100 ms"),
            (br#"{"entries":[{"key":"k","ttl_ms":null}]}"#, "is null"),
            (&LIST.as_bytes()[..30], "line 1 column 30"),
        ] {
            let fault = parse(input).err().unwrap();
            assert!(fault.contains(words), "{fault}");
        }
    }
}
