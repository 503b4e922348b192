//! Lists what is in a segment, a snapshot or a whole log, batch by batch, for people and scripts.
//! Reads only; a live log can be dumped.

use crate::disk::file_disk::{FileDisk, LogFile};
use crate::disk::{Disk, DiskFile, OpenMode};
use crate::log::journal::{has_lost_records, read_unplaced_batches};
use crate::log::marks::log_identity_in_recovery_marks;
use crate::log::scan::{BatchScanner, ScanError};
use crate::log::state_file::LOG_IDENTITY_FILE_NAME;
use crate::segment::UNSEALED_SEGMENTS_MAX;
use crate::segment::{SegmentFile, parse_segment_name};
use bytes::Bytes;
use quorate_format::{
    AgesRecord, BatchError, BatchHeader, Codec, ConditionSettings, ControlRecord, Decompressor,
    Headers, LoggedVoters, MetadataRecord, NO_OP_RECORD_TYPE, Record, RefusedBatchRecord,
    decode_control_record, decode_group_members_batch, decode_metadata_record, decode_voters,
    group_offset_in, records,
};
use quorate_raft::Offset;
use serde::{Serialize, Serializer};
use std::io;
use std::path::{Path, PathBuf};

/// The level of detail in a log dump.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listed {
    /// Batch headers only.
    Headers,
    /// Batch headers and records.
    Records,
    /// Headers and records, with values decoded as Kafka cluster metadata where possible.
    ClusterMetadata,
}

/// The description of one batch in a log dump. It serializes to a JSON object.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct BatchDump {
    /// Name of the file.
    pub segment: String,
    /// The batch's byte position in the file.
    pub position: u64,
    /// Size in bytes.
    pub size: usize,
    /// Offset of the first record.
    pub base_offset: i64,
    /// Offset of the last record.
    pub last_offset: i64,
    /// Leader epoch.
    pub epoch: i32,
    /// The number of records in the batch.
    pub count: i32,
    /// The CRC-32C from the batch header, which has been verified.
    pub crc: u32,
    /// How the records are compressed.
    #[serde(serialize_with = "serialize_codec_name")]
    pub codec: Codec,
    /// Largest timestamp in ms.
    pub max_timestamp: i64,
    /// The producer ID, or -1 if the producer is not idempotent.
    pub producer_id: i64,
    /// The producer epoch, or -1 if the producer is not idempotent.
    pub producer_epoch: i16,
    /// The first sequence number, or -1 if the producer is not idempotent.
    pub base_sequence: i32,
    /// A description of each control record. Empty for a data batch.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub control: Vec<String>,
    /// The records, if they were asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub records: Option<Vec<RecordDump>>,
    /// The reason why the records could not be decoded, such as an unsupported encoding.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unreadable: Option<String>,
}

/// One record in a log dump. Keys, values and headers appear as text if they are printable UTF-8,
/// and otherwise as hexadecimal with a `0x` prefix.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RecordDump {
    /// The record's offset.
    pub offset: i64,
    /// The record's timestamp in ms.
    pub timestamp: i64,
    /// The record's key.
    pub key: Option<String>,
    /// The record's value. `None` if it is null or was decoded into `metadata`.
    pub value: Option<String>,
    /// The record's value as a record of Kafka's cluster metadata, if that was asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<MetadataRecord>,
    /// The record's headers, in order.
    #[serde(
        skip_serializing_if = "Headers::is_empty",
        serialize_with = "serialize_headers"
    )]
    pub headers: Headers<Bytes>,
}

fn serialize_headers<S: Serializer>(
    headers: &Headers<Bytes>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let text = |bytes: Bytes| format_as_text_or_hex(&bytes);
    serializer.collect_seq(
        headers
            .iter()
            .map(|(name, value)| (text(name), value.map(text))),
    )
}

fn serialize_codec_name<S: Serializer>(codec: &Codec, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(codec)
}

/// An error that ends a log dump.
#[derive(Debug, thiserror::Error)]
pub enum DumpError {
    /// The disk failed, or there is no such file.
    #[error("cannot read {}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The file contains an invalid batch.
    #[error("{} at byte {position}: {fault}", path.display())]
    Fault {
        /// The file.
        path: PathBuf,
        /// The byte position of the invalid batch.
        position: u64,
        /// Why the batch is invalid.
        fault: BatchError,
    },
    /// Records after the listed ones were only in the journal, and are damaged there.
    #[error(
        "{} at byte {position}: the journal is damaged, so later records may be missing. Run \
         `quorate log verify` for details",
        path.display()
    )]
    DamagedJournal {
        /// The active segment.
        path: PathBuf,
        /// The byte position at which the intact batches end.
        position: u64,
    },
}

/// Iterates over the batches of a segment, a snapshot or a log directory. An active segment ends at
/// its zero-filled space, and iteration stops after an error.
///
/// # Errors
/// Fails if `path` cannot be read.
pub fn dump(path: &Path, listed: Listed) -> Result<Dump, DumpError> {
    let failed = |source| DumpError::Io {
        path: path.to_path_buf(),
        source,
    };
    let mut remaining_files = if path.is_dir() {
        segment_files(path).map_err(failed)?
    } else {
        std::fs::metadata(path).map_err(failed)?;
        vec![path.to_path_buf()]
    };
    remaining_files.reverse();
    Ok(Dump {
        remaining_files,
        current_file: None,
        detail_level: listed,
        decompressor: Decompressor::new(),
    })
}

fn segment_files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let names = FileDisk.list(dir)?;
    let is_log =
        |name: &&String| parse_segment_name(name).is_some_and(|(_, file)| file == SegmentFile::Log);
    Ok(names
        .iter()
        .filter(is_log)
        .map(|name| dir.join(name))
        .collect())
}

/// The batch iterator returned by [`dump`].
#[derive(Debug)]
pub struct Dump {
    /// The remaining files, in reverse order.
    remaining_files: Vec<PathBuf>,
    current_file: Option<OpenDumpFile>,
    detail_level: Listed,
    decompressor: Decompressor,
}

#[derive(Debug)]
struct OpenDumpFile {
    path: PathBuf,
    scanner: BatchScanner<Box<LogFile>>,
    /// The position at which the file was last read anew, together with its journal.
    reread_at: Option<u64>,
    /// The offset after the last listed batch. At first, it comes from the name of a segment.
    next_offset: Offset,
}

impl Iterator for Dump {
    type Item = Result<BatchDump, DumpError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if self.current_file.is_none() {
                let path = self.remaining_files.pop()?;
                let opened = FileDisk.open(&path, OpenMode::Read);
                match opened.and_then(|file| BatchScanner::new(Box::new(file), 0, u64::MAX)) {
                    Ok(scanner) => {
                        let scanner =
                            scanner.with_mmap(self.remaining_files.len() >= UNSEALED_SEGMENTS_MAX);
                        let name = path.file_name().and_then(|name| name.to_str());
                        let base = name.and_then(parse_segment_name).map(|(base, _)| base);
                        self.current_file = Some(OpenDumpFile {
                            next_offset: base.unwrap_or_default(),
                            path,
                            scanner,
                            reread_at: None,
                        });
                    }
                    Err(source) => return self.stop_with_error(DumpError::Io { path, source }),
                }
            }
            match self.next_batch() {
                Ok(Some(batch)) => return Some(Ok(batch)),
                Ok(None) => self.current_file = None,
                Err(error) => return self.stop_with_error(error),
            }
        }
    }
}

impl Dump {
    fn stop_with_error<T>(&mut self, error: DumpError) -> Option<Result<T, DumpError>> {
        self.remaining_files.clear();
        self.current_file = None;
        Some(Err(error))
    }

    fn next_batch(&mut self) -> Result<Option<BatchDump>, DumpError> {
        let what = self.detail_level;
        let Some(current) = &mut self.current_file else {
            return Ok(None);
        };
        let path = &current.path;
        let position = current.scanner.position();
        let io_error = |source| DumpError::Io {
            path: path.clone(),
            source,
        };
        let may_be_active = self.remaining_files.len() < UNSEALED_SEGMENTS_MAX;
        let failure = match current.scanner.next() {
            Ok(None) => return Ok(None),
            Ok(Some(batch)) => {
                current.next_offset = batch.header.end_offset();
                let records = match what {
                    Listed::Headers => Ok(None),
                    _ => record_dumps(&mut self.decompressor, batch.bytes, what).map(Some),
                };
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                let listed = describe_batch(&name, position, &batch.header, batch.bytes, records);
                return Ok(Some(listed));
            }
            Err(failure) => failure,
        };
        let is_zeroed = is_batch_header_zeroed(&current.scanner).map_err(io_error)?;
        // A running node may have placed more batches since the scanner read these bytes.
        let needs_reread = current
            .reread_at
            .is_none_or(|at| at < position && !is_zeroed);
        let is_end = may_be_active && is_zeroed && !needs_reread;
        let is_damaged = is_end && has_damaged_journal(current);
        // A roll cuts the file at any moment, which invalidates all that was found before.
        let file_bytes = current.scanner.file().len().map_err(io_error)?;
        if may_be_active && file_bytes < current.scanner.end_position() {
            (current.scanner).overlay(Default::default(), file_bytes.max(position));
            return self.next_batch();
        }
        let fault = match failure {
            ScanError::Io(source) => return Err(io_error(source)),
            ScanError::Fault(fault) => fault,
        };
        if may_be_active && needs_reread {
            // The newest batches may be only in the journal.
            let journal = read_unplaced_batches(current.scanner.file(), None, position);
            let (unplaced, capacity) = journal.unwrap_or((Default::default(), u64::MAX));
            current.scanner.overlay(unplaced, capacity);
            current.reread_at = Some(position);
            return self.next_batch();
        }
        let path = path.clone();
        if is_damaged {
            Err(DumpError::DamagedJournal { path, position })
        } else if is_end {
            Ok(None)
        } else {
            Err(DumpError::Fault {
                path,
                position,
                fault,
            })
        }
    }
}

/// Returns whether the journal of a file that continues with zeros may have lost later records.
fn has_damaged_journal(current: &OpenDumpFile) -> bool {
    let file = current.scanner.file();
    // Kafka's preallocated segments end with zeros too, and have no journal.
    let is_own_log = current.path.with_file_name(LOG_IDENTITY_FILE_NAME).exists();
    let is_missing = is_own_log && matches!(log_identity_in_recovery_marks(file), Ok(None));
    is_missing || has_lost_records(file, current.next_offset)
}

/// Returns whether the batch header at the scanner's position is all zeros, which marks unused
/// space.
fn is_batch_header_zeroed(scanner: &BatchScanner<Box<LogFile>>) -> io::Result<bool> {
    let mut header = [0; quorate_format::BATCH_HEADER_BYTES];
    let left = (scanner.end_position() - scanner.position()).min(header.len() as u64);
    let count = scanner
        .file()
        .read_at(&mut header[..left as usize], scanner.position())?;
    Ok(count > 0 && header.iter().all(|&byte| byte == 0))
}

fn describe_batch(
    segment: &str,
    position: u64,
    header: &BatchHeader,
    bytes: &[u8],
    records: Result<Option<Vec<RecordDump>>, BatchError>,
) -> BatchDump {
    let (records, unreadable) = match records {
        Ok(records) => (records, None),
        Err(error) => (None, Some(error.to_string())),
    };
    BatchDump {
        segment: segment.to_owned(),
        position,
        size: header.size,
        base_offset: header.base_offset.0,
        last_offset: header.last_offset().0,
        epoch: header.epoch.0,
        count: header.count,
        crc: header.crc,
        codec: header.codec(),
        max_timestamp: header.max_timestamp,
        producer_id: header.producer_id,
        producer_epoch: header.producer_epoch,
        base_sequence: header.base_sequence,
        control: if header.is_control() {
            describe_control_batch(bytes)
        } else {
            Vec::new()
        },
        records,
        unreadable,
    }
}

fn describe_control_batch(bytes: &[u8]) -> Vec<String> {
    if let Some((group, committed)) = group_offset_in(bytes) {
        let offset = committed.map_or("deleted".to_owned(), |one| one.offset.to_string());
        return vec![format!("GROUP_OFFSET group {group:?} offset {offset}")];
    }
    if let Some((group, members)) = decode_group_members_batch(bytes) {
        return vec![format!(
            "GROUP_MEMBERS group {group:?} bytes {}",
            members.len()
        )];
    }
    if let Some(edits) = quorate_format::access_edits_in_batch(bytes) {
        return vec![format!("USERS_AND_RULES {} bytes", edits.len())];
    }
    if let Some(line) = quorate_format::describe_state_machine_batch(bytes) {
        return vec![line];
    }
    if let Some(settings) = ConditionSettings::from_control_batch(bytes) {
        let pairs = settings.to_name_value_pairs().into_iter();
        let settings = Vec::from_iter(pairs.map(|(name, value)| format!("{name}={value}")));
        return vec![format!("CONDITION_SETTINGS {}", settings.join(" "))];
    }
    if let Some(refusal) = RefusedBatchRecord::from_control_batch(bytes) {
        return vec![format!(
            "REFUSED_BATCH producer {} sequences {} to {}",
            refusal.producer_id, refusal.first_sequence, refusal.last_sequence
        )];
    }
    if let Some(ages) = AgesRecord::from_control_batch(bytes) {
        return vec![match ages {
            AgesRecord::Handover(ranges) => format!("AGES_HANDED_OVER ranges {}", ranges.len()),
            AgesRecord::Save { ranges, .. } => format!("AGES_SAVED ranges {}", ranges.len()),
            AgesRecord::Void(offsets) => format!("AGES_VOIDED offsets {offsets:?}"),
        }];
    }
    let Ok(records) = records(bytes) else {
        return Vec::new();
    };
    let describe = |record| match decode_control_record(&record) {
        Ok(control) => match decode_voters(&record) {
            Some(voters) => format!(
                "{} {}",
                describe_control_record(&control),
                describe_voters(&voters)
            ),
            None => describe_control_record(&control),
        },
        Err(error) => error.to_string(),
    };
    records.flatten().map(describe).collect()
}

/// Describes the ids in a Voters record, followed by the tagged fields that it has.
fn describe_voters(record: &LoggedVoters) -> String {
    let ids: Vec<_> = record.voters.iter().map(|voter| voter.key.id).collect();
    let mut parts = vec![format!("{ids:?}")];
    if !record.target.is_empty() {
        let target: Vec<_> = record.target.iter().map(|key| key.id).collect();
        parts.push(format!("target {target:?}"));
    }
    if let Some(cluster_id) = &record.cluster_id {
        parts.push(format!("cluster {cluster_id:?}"));
    }
    if let Some(policy) = &record.policy {
        parts.extend(
            policy
                .settings()
                .map(|(name, value)| format!("{name}={value}")),
        );
    }
    parts.join(" ")
}

fn describe_control_record(control: &ControlRecord) -> String {
    match control {
        ControlRecord::LeaderChange(change) => format!(
            "LEADER_CHANGE leader {} voters {:?} granting {:?}",
            change.leader_id, change.voters, change.granting_voters
        ),
        ControlRecord::SnapshotHeader {
            last_contained_log_timestamp,
        } => format!("SNAPSHOT_HEADER last timestamp {last_contained_log_timestamp}"),
        ControlRecord::SnapshotFooter => "SNAPSHOT_FOOTER".into(),
        ControlRecord::KRaftVersion(version) => format!("KRAFT_VERSION {version}"),
        ControlRecord::KRaftVoters { count } => format!("KRAFT_VOTERS {count} voters"),
        ControlRecord::Unknown(NO_OP_RECORD_TYPE) => "FILLER".into(),
        ControlRecord::Unknown(kind) => format!("UNKNOWN type {kind}"),
    }
}

fn record_dumps(
    decompressor: &mut Decompressor,
    batch: &[u8],
    listed: Listed,
) -> Result<Vec<RecordDump>, BatchError> {
    let as_metadata = listed == Listed::ClusterMetadata;
    let describe = |record: Result<Record<'_>, BatchError>| {
        let record = record?;
        let metadata = record.value.filter(|_| as_metadata);
        let metadata = metadata.and_then(decode_metadata_record);
        Ok(RecordDump {
            offset: record.offset.0,
            timestamp: record.timestamp,
            key: record.key.map(format_as_text_or_hex),
            value: (record.value.filter(|_| metadata.is_none())).map(format_as_text_or_hex),
            metadata,
            headers: record.headers.copy_to_owned(),
        })
    };
    decompressor.records(batch)?.map(describe).collect()
}

fn format_as_text_or_hex(bytes: &[u8]) -> String {
    match quorate_format::printable_text(bytes) {
        Some(text) => text.to_owned(),
        None => format!("0x{}", data_encoding::HEXLOWER.encode(bytes)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_format::{CleanupPolicy, LoggedVoter, no_op_batch, voters_batch};
    use quorate_raft::{DirectoryId, Epoch, Offset, ReplicaKey};

    fn testdata(name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("format/testdata")
            .join(name)
    }

    #[test]
    fn voters_record_shows_its_ids_and_tagged_fields() {
        let key = |id| ReplicaKey {
            id,
            directory_id: DirectoryId([7; 16]),
        };
        let voter = |id| LoggedVoter {
            key: key(id),
            listeners: Vec::new(),
            versions: (0, 1),
        };
        let dumped = |record: &LoggedVoters| {
            describe_control_batch(&voters_batch(Offset(1), Epoch(1), 0, false, record))
        };
        let mut record = LoggedVoters {
            voters: vec![voter(4), voter(5)],
            ..LoggedVoters::default()
        };
        assert_eq!(dumped(&record), ["KRAFT_VOTERS 2 voters [4, 5]"]);
        record.target = vec![key(4), key(6)];
        record.original = vec![key(4), key(5)];
        record.cluster_id = Some("one".to_owned());
        assert_eq!(
            dumped(&record),
            ["KRAFT_VOTERS 2 voters [4, 5] target [4, 6] cluster \"one\""]
        );
        record.policy = Some(CleanupPolicy::default());
        assert!(dumped(&record)[0].contains(" cleanup.policy=keep "));
    }

    #[test]
    fn dump_labels_settings_refusal_and_no_op_control_records() {
        assert_eq!(
            describe_control_batch(&ConditionSettings::default().to_control_batch(0)),
            ["CONDITION_SETTINGS conditions=off conditions.keys.max=16000000 expiry=off"]
        );
        let refusal = RefusedBatchRecord {
            producer_id: 7,
            last_sequence: 2,
            ..RefusedBatchRecord::default()
        };
        assert_eq!(
            describe_control_batch(&refusal.to_control_batch(0)),
            ["REFUSED_BATCH producer 7 sequences 0 to 2"]
        );
        assert_eq!(describe_control_batch(&no_op_batch(0)), ["FILLER"]);
    }

    #[test]
    fn dump_of_a_kafka_segment_includes_its_control_record() {
        let listed = dump(&testdata("testraftserver-single-node.log"), Listed::Headers).unwrap();
        let batches: Vec<_> = listed.map(Result::unwrap).collect();
        assert_eq!(
            batches[0].control,
            ["LEADER_CHANGE leader 1 voters [1] granting [1]"]
        );
        assert_eq!((batches[1].position, batches[1].base_offset), (91, 1));
        let json = serde_json::to_value(&batches[0]).unwrap();
        assert_eq!(json["codec"], "none");
        assert_eq!(json["crc"], 0xa174_0fe5_u32);
        assert!(json.get("records").is_none());
    }

    #[test]
    fn dump_of_a_kafka_snapshot_includes_its_records() {
        let path = testdata("bootstrap-standalone-0-0.checkpoint");
        let batches: Vec<_> = dump(&path, Listed::Records)
            .unwrap()
            .map(Result::unwrap)
            .collect();
        assert!(batches[0].control[0].starts_with("SNAPSHOT_HEADER"));
        assert!(batches.iter().all(|batch| {
            batch
                .records
                .as_ref()
                .is_some_and(|records| records.len() == batch.count as usize)
        }));
    }

    #[test]
    fn corruption_is_reported_and_ends_the_dump() {
        let dir = tempfile::tempdir().unwrap();
        let mut content = std::fs::read(testdata("testraftserver-single-node.log")).unwrap();
        content[150] ^= 1;
        let path = dir.path().join("00000000000000000000.log");
        std::fs::write(&path, content).unwrap();
        let listed: Vec<_> = dump(dir.path(), Listed::Headers).unwrap().collect();
        assert_eq!(listed.len(), 2);
        assert!(matches!(
            listed[1],
            Err(DumpError::Fault { position: 91, .. })
        ));
        assert!(dump(Path::new("/no/such/file"), Listed::Headers).is_err());
    }
}
