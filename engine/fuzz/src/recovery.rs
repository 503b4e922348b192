//! Fuzzes the recovery of a damaged data directory. Opening the log must either fail with an error,
//! or yield a log that is readable to its end and reopens with the same end offset.

use crate::checksums::{fix_batch_crcs, fix_journal_stamp_crcs};
use crate::source::FuzzInput;
use bytes::Bytes;
use quorate_format::{BatchBuilder, BatchHeader, NewRecord, batches};
use quorate_raft::{Epoch, Offset};
use quorate_storage::sim_disk::SimDisk;
use quorate_storage::{
    Disk, Io, LogConfig, LogWriter, OpenedLog, ReadError, RecoveryError, StampedBatch, open_log,
};
use std::path::PathBuf;
use std::sync::OnceLock;

/// The segment size, kept small so that the test log has several segments.
const SEGMENT_BYTES: u64 = 32 * 1024;
const STORED_ELECTION_EPOCH: Epoch = Epoch(9);
const CLEAN_SHUTDOWN_FILE: &str = ".quorate_cleanshutdown";

pub(crate) fn log_dir() -> PathBuf {
    PathBuf::from("/log/topic-0")
}

pub(crate) fn log_config() -> LogConfig {
    LogConfig {
        segment_bytes: SEGMENT_BYTES,
        group_bytes_max: 8 * 1024,
        ..LogConfig::new(log_dir(), [7; 16])
    }
}

/// Fuzzes log recovery. The first byte selects a crashed or a cleanly closed log. Up to eight edits
/// follow, each with a file, an operation, a position, a length and data.
pub fn recovery(data: &[u8]) {
    static LOGS: OnceLock<[SimDisk; 2]> = OnceLock::new();
    let logs = LOGS.get_or_init(|| [build_crashed_log(), build_cleanly_closed_log()]);
    let mut source = FuzzInput::new(data);
    let disk = source.choose(logs).duplicate();
    for _ in 0..8 {
        if source.is_empty() {
            break;
        }
        apply_fuzzed_file_edit(&disk, &mut source);
    }
    let Ok(opened) = open_log(disk.clone(), log_config(), STORED_ELECTION_EPOCH) else {
        return;
    };
    let end = opened.log_end;
    // After a clean shutdown, old data is verified only when it is read.
    let was_read = opened.report.batches.is_some();
    match read_whole_log(&disk, &opened) {
        Ok(reached) => assert_eq!(reached, end, "a log is readable to its end"),
        Err(ReadError::Corrupt { .. }) if !was_read => {}
        Err(error) => panic!("a log that was opened is readable: {error}"),
    }
    drop(opened);
    match open_log(disk.clone(), log_config(), STORED_ELECTION_EPOCH) {
        Ok(again) => assert_eq!(again.log_end, end),
        Err(RecoveryError::Corrupt { .. }) if !was_read => {}
        Err(error) => panic!("a log that was repaired opens: {error}"),
    }
}

/// Builds a log with several segments, as a killed node would leave it.
fn build_crashed_log() -> SimDisk {
    let disk = SimDisk::new();
    disk.create_dir_all(&log_dir()).expect("a healthy disk");
    let mut log =
        open_log(disk.clone(), log_config(), STORED_ELECTION_EPOCH).expect("an empty log");
    append_sample_batches(&mut log.writer, 2);
    disk
}

/// Builds a log with several segments that was closed cleanly.
fn build_cleanly_closed_log() -> SimDisk {
    let disk = build_crashed_log();
    let mut log =
        open_log(disk.clone(), log_config(), STORED_ELECTION_EPOCH).expect("a healthy log");
    append_sample_batches(&mut log.writer, 4);
    let producers = log.producers.snapshot(log.writer.appended_end());
    log.writer.close(Some(producers));
    run_until_idle(&mut log.writer);
    disk
}

/// Appends 24 batches across three epochs, starting with `epoch`.
fn append_sample_batches(writer: &mut LogWriter<SimDisk>, epoch: i32) {
    for number in 0..24_u8 {
        let mut batch =
            BatchBuilder::new(writer.appended_end(), Epoch(epoch + i32::from(number) / 8));
        for _ in 0..=number % 3 {
            batch.push(NewRecord::value(i64::from(number), &[number; 1500]));
        }
        let bytes = Bytes::from(batch.build());
        let meta = BatchHeader::parse_whole(&bytes)
            .expect("a good batch")
            .meta();
        writer.append(StampedBatch {
            bytes,
            base_offset: meta.base_offset,
            end_offset: meta.end_offset,
            epoch: meta.epoch,
        });
        run_until_idle(writer);
    }
}

/// Runs the writer's I/O until none is pending.
fn run_until_idle(writer: &mut LogWriter<SimDisk>) {
    while let Some(io) = writer.poll() {
        let done = match io {
            Io::Group(group) => {
                let result = group.run_blocking();
                writer.on_group_done(group, result)
            }
            Io::Job(job) => writer.on_job_done(job.run()),
        };
        done.expect("a healthy disk");
    }
}

/// Applies the next edit from the fuzz input to one file.
fn apply_fuzzed_file_edit(disk: &SimDisk, source: &mut FuzzInput<'_>) {
    let mut names = disk.list(&log_dir()).expect("a directory");
    names.push(CLEAN_SHUTDOWN_FILE.to_owned());
    let path = log_dir().join(source.choose(&names));
    let what = source.take_byte() % 6;
    let at = source.take_u16();
    let count = usize::from(source.take_byte());
    let bytes = source.take(count).to_vec();
    let Some(length) = disk.content(&path).map(|content| content.len()) else {
        return disk.put(&path, &bytes);
    };
    let at = at.min(length);
    match what {
        0 => disk.edit(&path, |file| overwrite(file, at, &bytes)),
        1 => disk.edit(&path, |file| file.truncate(at)),
        2 => disk.edit(&path, |file| file.extend_from_slice(&bytes)),
        3 => disk.put(&path, &bytes),
        4 => disk.edit(&path, |file| {
            overwrite(file, at, &bytes);
            fix_batch_crcs(file);
        }),
        // Count the position from the end of the file, where the journal is.
        _ => disk.edit(&path, |file| {
            let at = file.len().saturating_sub(at);
            overwrite(file, at, &bytes);
            fix_journal_stamp_crcs(file);
        }),
    }
}

fn overwrite(file: &mut [u8], at: usize, bytes: &[u8]) {
    let count = bytes.len().min(file.len() - at);
    file[at..at + count].copy_from_slice(&bytes[..count]);
}

/// Reads the whole log through the path that serves lagging replicas, and returns the offset
/// reached.
fn read_whole_log(disk: &SimDisk, opened: &OpenedLog<SimDisk>) -> Result<Offset, ReadError> {
    let mut next = opened.log_start;
    while next < opened.log_end {
        let plan = opened.index.plan(next, 8192, opened.log_end);
        let bytes = plan.expect("an offset of the log").run(disk)?;
        let from = next;
        for batch in batches(&bytes) {
            let (header, _) = batch.expect("a whole batch");
            assert_eq!(header.base_offset, next, "offsets without a gap");
            next = header.end_offset();
        }
        assert!(next > from, "progress at {next}");
    }
    Ok(next)
}
