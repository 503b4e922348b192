//! `quorate log dump` and `quorate log verify`, which read log files with the storage crate and
//! print the results.

use super::CliError;
use super::args::{DumpArgs, VerifyArgs};
use super::output::Output;
use quorate_archive::progress::Meter;
use quorate_config::meta_properties::Meta;
use quorate_storage::{
    BatchDump, FileDisk, Listed, RecordDump, VerifyFault, VerifyReport, dump as dump_log,
    reject_foreign_snapshots, verify_dir,
};
use serde::Serialize;
use std::path::Path;
use std::{fmt, fs, io};

/// Prints the batches in a file or log directory, stopping at the first error.
pub(super) fn dump(args: &DumpArgs) -> Result<(), CliError> {
    if args.path.is_dir() {
        ensure_dir_has_segments(&args.path)?;
    }
    let mut out = Output::new();
    let listed = match (args.cluster_metadata, args.records) {
        (true, _) => Listed::ClusterMetadata,
        (false, true) => Listed::Records,
        (false, false) => Listed::Headers,
    };
    for batch in dump_log(&args.path, listed)? {
        match batch {
            Ok(batch) if args.json => out.write_json(&batch)?,
            Ok(batch) => out.write_line(format_batch(&batch))?,
            // Show the batches that were read before the error.
            Err(error) => {
                out.flush()?;
                return Err(error.into());
            }
        }
    }
    Ok(out.flush()?)
}

/// Verifies a log directory and prints a summary.
pub(super) fn verify(args: &VerifyArgs) -> Result<(), CliError> {
    ensure_dir_has_segments(&args.dir)?;
    let bytes_total = total_segment_bytes(&args.dir);
    let mut meter = Meter::new("checked", args.progress);
    let mut progress = |_: &Path, bytes: u64| meter.tell(bytes, bytes_total);
    let result =
        reject_stray_snapshots(&args.dir).and_then(|()| verify_dir(&args.dir, &mut progress));
    let printed = print_result(args, &result);
    // Damage takes precedence over an output error such as a closed pipe.
    result.map_err(Box::new)?;
    Ok(printed?)
}

/// Rejects the stray snapshots that a node would reject at startup. `meta.properties` is optional,
/// because a copied log may lack it.
fn reject_stray_snapshots(dir: &Path) -> Result<(), VerifyFault> {
    let meta = Meta::read(&dir.join("..")).ok().flatten();
    let cluster_id = meta.as_ref().and_then(Meta::known_cluster_id);
    reject_foreign_snapshots(&FileDisk, dir, cluster_id).map_err(|error| VerifyFault {
        segment: error.path.clone(),
        position: 0,
        fault: error.into(),
    })
}

fn print_result(args: &VerifyArgs, result: &Result<VerifyReport, VerifyFault>) -> io::Result<()> {
    let mut out = Output::new();
    match result {
        Ok(report) if args.json => out.write_json(&VerifyJson::from_valid_log(report))?,
        Ok(report) => out.write_line(format_args!(
            "{}: {}",
            args.dir.display(),
            format_verify_summary(report)
        ))?,
        Err(fault) if args.json => out.write_json(&VerifyJson::from_verify_error(fault))?,
        Err(_) => {}
    }
    out.flush()
}

/// Returns the total size of the segment files in `dir`.
fn total_segment_bytes(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let logs = entries.filter(|entry| entry.path().extension().is_some_and(|kind| kind == "log"));
    logs.filter_map(|log| Some(log.metadata().ok()?.len()))
        .sum()
}

/// The JSON output of `quorate log verify`.
#[derive(Serialize)]
struct VerifyJson<'a> {
    sound: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    log: Option<LogJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fault: Option<VerifyErrorJson<'a>>,
}

#[derive(Serialize)]
struct LogJson {
    log_start_offset: i64,
    log_end_offset: i64,
    epochs: usize,
    segments: usize,
    batches: u64,
    bytes: u64,
    closed_cleanly: bool,
    unfinished_write: bool,
}

#[derive(Serialize)]
struct VerifyErrorJson<'a> {
    file: &'a Path,
    position: u64,
    message: String,
}

impl<'a> VerifyJson<'a> {
    fn from_valid_log(report: &VerifyReport) -> Self {
        let log = LogJson {
            log_start_offset: report.log_start.0,
            log_end_offset: report.log_end.0,
            epochs: report.epochs.len(),
            segments: report.segments,
            batches: report.batches,
            bytes: report.bytes,
            closed_cleanly: report.is_clean,
            unfinished_write: report.torn.is_some(),
        };
        Self {
            sound: true,
            log: Some(log),
            fault: None,
        }
    }

    fn from_verify_error(fault: &'a VerifyFault) -> Self {
        Self {
            sound: false,
            log: None,
            fault: Some(VerifyErrorJson {
                file: &fault.segment,
                position: fault.position,
                message: fault.fault.to_string(),
            }),
        }
    }
}

/// Rejects a directory without segments, which would otherwise pass as an undamaged log. Read
/// errors are left for the next step to report.
fn ensure_dir_has_segments(dir: &Path) -> Result<(), CliError> {
    let Ok(entries) = fs::read_dir(dir) else {
        return Ok(());
    };
    let mut names = entries.filter_map(|entry| Some(entry.ok()?.file_name()));
    // A restored or recovered log has only a snapshot until its first start.
    if names.any(|name| name.to_string_lossy().ends_with(".log") || name == "quorate-log-start") {
        return Ok(());
    }
    let dir = dir.to_owned();
    Err(CliError::NoLog { dir })
}

/// Formats a batch as one line, followed by one line per record if records were requested.
fn format_batch(batch: &BatchDump) -> impl fmt::Display {
    let mut line = format!(
        "{} {}: offsets {} to {}, epoch {}, {} records, {} bytes, crc {:08x}",
        batch.segment,
        batch.position,
        batch.base_offset,
        batch.last_offset,
        batch.epoch,
        batch.count,
        batch.size,
        batch.crc,
    );
    let codec = batch.codec.to_string();
    if codec != "none" {
        line += &format!(", {codec}");
    }
    if !batch.control.is_empty() {
        line += &format!(", {}", batch.control.join("; "));
    }
    if let Some(fault) = &batch.unreadable {
        line += &format!(", unreadable records: {fault}");
    }
    fmt::from_fn(move |f| {
        f.write_str(&line)?;
        let mut records = batch.records.iter().flatten();
        records.try_for_each(|record| write_record(f, record))
    })
}

/// Writes `record` on a new line.
fn write_record(f: &mut fmt::Formatter<'_>, record: &RecordDump) -> fmt::Result {
    let metadata = record.metadata.as_ref().map(ToString::to_string);
    let value = metadata.as_ref().or(record.value.as_ref());
    let value = value.map_or("(no value)", String::as_str);
    match &record.key {
        Some(key) => write!(f, "\n  {}: {key} = {value}", record.offset),
        None => write!(f, "\n  {}: {value}", record.offset),
    }
}

fn format_verify_summary(report: &VerifyReport) -> String {
    let stopped = if report.is_clean {
        "closed cleanly"
    } else {
        "not closed cleanly"
    };
    let torn = if report.torn.is_some() {
        ", with an unfinished write after the end, which the next start removes"
    } else {
        ""
    };
    format!(
        "no fault in offsets {} to {} (exclusive): {} segments, {} batches, {} bytes; \
         {stopped}{torn}",
        report.log_start, report.log_end, report.segments, report.batches, report.bytes
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_format::{BatchBuilder, LeaderChange, NewRecord, leader_change_batch};
    use quorate_raft::{Epoch, Offset};
    /// Writes `batches` to a segment file and returns its dump.
    fn dumped(batches: &[Vec<u8>], listed: Listed) -> Vec<String> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("00000000000000000040.log");
        fs::write(&path, batches.concat()).unwrap();
        let dump = dump_log(&path, listed).unwrap();
        let text: String = dump
            .map(|batch| format!("{}\n", format_batch(&batch.unwrap())))
            .collect();
        text.lines().map(str::to_owned).collect()
    }

    #[test]
    fn dump_prints_one_line_per_batch_with_its_records_below() {
        let mut builder = BatchBuilder::new(Offset(40), Epoch(3));
        builder.push(NewRecord::value(1, b"hello"));
        builder.push(NewRecord {
            key: Some(b"k"),
            ..NewRecord::default()
        });
        let batch = builder.build();
        let lines = dumped(&[batch], Listed::Records);
        let start = "00000000000000000040.log 0: offsets 40 to 41, epoch 3, 2 records, ";
        assert!(lines[0].starts_with(start), "{}", lines[0]);
        assert_eq!(lines[1..], ["  40: hello", "  41: k = (no value)"]);
    }

    #[test]
    fn directory_without_segments_fails_verification() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("__cluster_metadata-0");
        fs::create_dir(&log).unwrap();
        fs::write(log.join("00000000000000000000.log"), "").unwrap();
        ensure_dir_has_segments(&log).unwrap();
        let fault = ensure_dir_has_segments(dir.path()).unwrap_err();
        assert!(matches!(fault, CliError::NoLog { .. }), "{fault}");
    }

    #[test]
    fn dump_shows_the_type_of_control_batches() {
        let change = LeaderChange {
            leader_id: 2,
            voters: vec![1, 2],
            granting_voters: vec![2],
        };
        let batch = leader_change_batch(Offset(40), Epoch(3), 1, &change);
        let lines = dumped(&[batch], Listed::Headers);
        assert_eq!(lines.len(), 1);
        assert!(
            lines[0].contains(", LEADER_CHANGE leader 2"),
            "{}",
            lines[0]
        );
    }
}
