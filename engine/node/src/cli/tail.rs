//! `quorate tail`, which prints the committed records and optionally follows new ones.

use super::CliError;
use super::args::{BootstrapAddresses, TailArgs};
use super::connect::{connect_reader, run_client_command as run_on_quorum};
use super::output::{Output, escape_control_chars, exit_when_stdout_closes};
use quorate_client::internal::{BatchSource, BatchStream, BatchStreamError};
use quorate_client::{Client, ClientError, OffsetSpec, Search};
use quorate_format::{Decompressor, MetadataRecord, Record, decode_metadata_record};
use quorate_http::json_bytes::serialize_bytes;
use quorate_raft::Offset;
use serde::Serialize;
use serde::ser::{SerializeMap, Serializer};
use std::collections::VecDeque;
use std::mem::replace;
use std::ops::Range;
use std::{fmt, io};

/// Prints committed records, starting at `--from`, at the last `--lines` or at the beginning of the
/// log.
pub(super) fn run(args: TailArgs) -> Result<(), CliError> {
    if args.follow {
        exit_when_stdout_closes()?;
    }
    run_on_quorum(async |search| tail(&args, search).await)
}

async fn tail(args: &TailArgs, search: Search) -> Result<(), CliError> {
    let BootstrapAddresses(bootstrap) = &args.quorum.bootstrap_servers()?;
    let rack = args.source.replicas.as_deref();
    let mut client = connect_reader(bootstrap, &args.quorum.topic, rack, search).await?;
    let mut printer = Printer {
        out: Output::new(),
        is_json_output: args.json,
        should_decode_metadata: args.cluster_metadata,
        has_printed: false,
    };
    if let Some(from) = args.from {
        return print_from(&mut client, args, Offset(from), &mut printer).await;
    }
    let mut start = client.list_offsets(OffsetSpec::Earliest).await?;
    loop {
        let result = print_from(&mut client, args, start, &mut printer).await;
        if printer.has_printed || !result.as_ref().is_err_and(is_out_of_range) {
            return result;
        }
        // Retention may have removed the start of the log before the first record was read.
        let later_start = client.list_offsets(OffsetSpec::Earliest).await?;
        if later_start <= start {
            return result;
        }
        start = later_start;
    }
}

fn is_out_of_range(error: &CliError) -> bool {
    matches!(error, CliError::Gap(error) if error.is_out_of_range())
}

/// Prints the records at `from` and after it, or only the last `--lines` of them.
async fn print_from(
    client: &mut Client,
    args: &TailArgs,
    mut from: Offset,
    printer: &mut Printer,
) -> Result<(), CliError> {
    let mut end = client.list_offsets(OffsetSpec::Latest).await?;
    if from > end {
        return Err(CliError::BeyondEnd { from, end });
    }
    if let Some(count) = args.lines {
        from = find_tail_start_offset(client, from..end, count).await?;
    }
    let mut restored_at = client.restored_at();
    let mut may_use_replicas = args.source.replicas.is_some();
    let mut stream = BatchStream::new(from, BatchSource::Replicas);
    match args.from {
        _ if args.allow_skips => {}
        Some(1..) => stream.refuse_skips(),
        _ if args.follow => stream.refuse_skips_after_end(),
        _ => {}
    }
    loop {
        let leader = client.leader_address().cloned();
        while fetch_more(client, &mut stream, (!args.follow).then_some(end)).await? {
            if replace(&mut restored_at, client.restored_at()) != restored_at {
                let error = CliError::Restored(stream.position());
                if !args.allow_skips {
                    return Err(error);
                }
                tracing::warn!("{error}");
            }
            visit_records(&mut stream, |record| printer.print(record))?;
            printer.out.flush()?;
        }
        // A snapshot omits superseded records, including tombstones, and their replacements may lie
        // beyond `end`. So keep reading unless this pass was served entirely from the leader's
        // segments. Only the leader can show that, so it serves the few records of later passes.
        let start = client.list_offsets(OffsetSpec::FirstSegment).await?;
        if !may_use_replicas && start <= from && leader.as_ref() == client.leader_address() {
            return Ok(());
        }
        may_use_replicas = false;
        stream.read_from_leader();
        from = stream.position();
        end = client.list_offsets(OffsetSpec::Latest).await?;
        if from >= end {
            return Ok(());
        }
    }
}

/// Fetches the next batches, or returns `false` if the stream has reached `end`. Without an `end`,
/// this follows the log, and waits out any time without a leader.
async fn fetch_more(
    client: &mut Client,
    stream: &mut BatchStream,
    end: Option<Offset>,
) -> Result<bool, CliError> {
    let has_fetched = match end {
        Some(end) => stream.fetch_before(client, end).await,
        None => match stream.fetch(client).await {
            Err(BatchStreamError::Client(error @ ClientError::GaveUp { .. })) => {
                tracing::warn!(%error, "no leader responded: trying again");
                Ok(true)
            }
            fetched => fetched.map(|()| true),
        },
    };
    has_fetched.map_err(|error| match error.is_out_of_range() {
        true => CliError::Gap(error),
        false => error.into(),
    })
}

/// Returns the offset of the first of the last `count` records in `range`. Offsets have gaps, so
/// the search goes backward in windows of doubling size.
async fn find_tail_start_offset(
    client: &mut Client,
    mut range: Range<Offset>,
    mut count: usize,
) -> Result<Offset, CliError> {
    let mut width = i64::try_from(count).unwrap_or(i64::MAX);
    while count > 0 && !range.is_empty() {
        let window = Offset(range.end.0 - width).max(range.start)..range.end;
        let mut newest = VecDeque::new();
        let mut stream = BatchStream::new(window.start, BatchSource::Replicas);
        while fetch_more(client, &mut stream, Some(window.end)).await? {
            visit_records(&mut stream, |record| {
                if record.offset < window.end {
                    newest.push_front(record.offset);
                    newest.truncate(count);
                }
                Ok(())
            })?;
        }
        if let Some(first) = newest.get(count - 1) {
            return Ok(*first);
        }
        count -= newest.len();
        range.end = window.start;
        width = width.saturating_mul(2);
    }
    Ok(range.end)
}

/// Visits the records that `stream` has fetched.
fn visit_records(
    stream: &mut BatchStream,
    mut visit: impl FnMut(&Record<'_>) -> io::Result<()>,
) -> Result<(), CliError> {
    let mut decompressor = Decompressor::new();
    while let Some(batch) = stream.next_batch()? {
        let offset = batch.header.base_offset;
        let corrupt = |source| CliError::Batch { offset, source };
        for record in batch.records(&mut decompressor).map_err(corrupt)? {
            visit(&record.map_err(corrupt)?)?;
        }
    }
    Ok(())
}

struct Printer {
    out: Output,
    is_json_output: bool,
    should_decode_metadata: bool,
    has_printed: bool,
}

impl Printer {
    fn print(&mut self, record: &Record<'_>) -> io::Result<()> {
        self.has_printed = true;
        let value = record.value.filter(|_| self.should_decode_metadata);
        let metadata = value.and_then(decode_metadata_record);
        match (metadata, self.is_json_output) {
            (metadata, true) => self.out.write_json(&JsonRecord { record, metadata }),
            (Some(metadata), false) => self
                .out
                .write_line(format_args!("{}: {metadata}", record.offset)),
            (None, false) => self.out.write_line(format_record(record)),
        }
    }
}

/// Formats a record as `offset: value` or `offset: key = value`. Control characters are escaped, so
/// that a producer cannot inject terminal sequences.
fn format_record(record: &Record<'_>) -> impl fmt::Display {
    let value = record
        .value
        .map_or("(no value)".into(), escape_control_chars);
    let key = record.key.map(escape_control_chars);
    fmt::from_fn(move |f| match &key {
        Some(key) => write!(f, "{}: {key} = {value}", record.offset),
        None => write!(f, "{}: {value}", record.offset),
    })
}

/// The JSON form of a record, with `offset`, `timestamp`, `key`, `value` and `headers`.
///
/// Non-UTF-8 bytes are hex-encoded in a field with the suffix `_hex`. A decoded Kafka metadata
/// record appears as `metadata` instead of `value`.
struct JsonRecord<'a> {
    record: &'a Record<'a>,
    metadata: Option<MetadataRecord>,
}

impl Serialize for JsonRecord<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { record, metadata } = self;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("offset", &record.offset.0)?;
        map.serialize_entry("timestamp", &record.timestamp)?;
        serialize_bytes(&mut map, "key", record.key)?;
        match metadata {
            Some(metadata) => map.serialize_entry("metadata", metadata)?,
            None => serialize_bytes(&mut map, "value", record.value)?,
        }
        map.serialize_entry("headers", &JsonHeaders(record))?;
        map.end()
    }
}

struct JsonHeaders<'a>(&'a Record<'a>);

impl Serialize for JsonHeaders<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let headers = self.0.headers.iter();
        serializer.collect_seq(headers.map(|(key, value)| JsonHeader(key, value)))
    }
}

struct JsonHeader<'a>(&'a [u8], Option<&'a [u8]>);

impl Serialize for JsonHeader<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        serialize_bytes(&mut map, "key", Some(self.0))?;
        serialize_bytes(&mut map, "value", self.1)?;
        map.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_client::Epoch;
    use quorate_format::{BatchBuilder, NewRecord, records};

    fn record<'a>(key: Option<&'a [u8]>, value: Option<&'a [u8]>) -> Record<'a> {
        let mut builder = BatchBuilder::new(Offset(5), Epoch(1));
        builder.push(NewRecord {
            timestamp: 1000,
            key,
            value,
            headers: &[("h", Some(b"v")), ("n", None)],
        });
        let mut stored = records(builder.build().leak()).unwrap();
        stored.next().unwrap().unwrap()
    }

    fn line(key: Option<&[u8]>, value: Option<&[u8]>) -> String {
        format_record(&record(key, value)).to_string()
    }

    #[test]
    fn text_output_prints_one_line_per_record() {
        assert_eq!(line(None, Some(b"hello")), "5: hello");
        assert_eq!(line(Some(b"k"), Some(b"v")), "5: k = v");
        assert_eq!(line(Some(b"k"), None), "5: k = (no value)");
    }

    #[test]
    fn terminal_control_characters_in_records_are_escaped() {
        let line = line(None, Some(b"a\x1b[2J\nb\tc\xff"));
        assert_eq!(line, "5: a\\u{1b}[2J\\nb\tc\u{fffd}");
    }

    #[test]
    fn json_output_prints_one_object_per_record() {
        let json = |key, value| {
            let record = &record(key, value);
            let metadata = None;
            serde_json::to_value(JsonRecord { record, metadata }).unwrap()
        };
        let headers = serde_json::json!([{"key": "h", "value": "v"}, {"key": "n", "value": null}]);
        let expected = serde_json::json!({
            "offset": 5, "timestamp": 1000, "key": null, "value": "v", "headers": headers,
        });
        assert_eq!(json(None, Some(b"v")), expected);
        let expected = serde_json::json!({
            "offset": 5, "timestamp": 1000, "key_hex": "ff00", "value": null, "headers": headers,
        });
        assert_eq!(json(Some(b"\xff\x00"), None), expected);
    }
}
