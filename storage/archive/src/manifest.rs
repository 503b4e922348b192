//! The description of one run, which ends each file of an archive.

use crate::upkeep::Upkeep;
use quorate_format::BatchHeader;
use serde::{Deserialize, Serialize};

/// The number of files in one directory, which bounds the cost of finding the newest.
pub(crate) const FILES_PER_DIRECTORY: u32 = 1000;

/// The fields that tell a batch from any other that a rolled-back log has at the same offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchId {
    /// The offset of the first record.
    pub offset: i64,
    /// The offset after the last record.
    pub end_offset: i64,
    /// The epoch of the leader that appended the batch.
    pub epoch: i32,
    /// The checksum in the batch's header.
    pub checksum: u32,
}

impl From<&BatchHeader> for BatchId {
    fn from(header: &BatchHeader) -> Self {
        Self {
            offset: header.base_offset.0,
            end_offset: header.end_offset().0,
            epoch: header.epoch.0,
            checksum: header.crc,
        }
    }
}

/// The end of the committed log, including the records that an archive does not get as batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEnd {
    /// The offset after the last committed record.
    pub offset: i64,
    /// The epoch of that record.
    pub epoch: i32,
    /// The checksum of the epoch's first batch, which tells two uses of one epoch apart.
    pub epoch_checksum: Option<u32>,
}

/// A reference to another file of the archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileLink {
    /// The path within the archive.
    pub path: String,
    /// The checksum of that file's manifest.
    pub checksum: u32,
}

/// What one run has archived. Later releases may add fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Manifest {
    /// When the first run of the archive ended, in milliseconds since the Unix epoch, or 0. It
    /// keeps the files apart from those of an earlier archive that were copied to the same place.
    #[serde(default)]
    pub archive_id: i64,
    /// The cluster id of the quorum.
    pub cluster_id: String,
    /// The history id of the log, or 0 if its release has none.
    pub history_id: u64,
    /// The hash of the backup from which the log was restored, or 0 if there is none or the leader
    /// does not report it.
    #[serde(default)]
    pub restore_origin_id: u64,
    /// The peer addresses of the voters.
    pub voter_addresses: Vec<String>,
    /// The client addresses of the nodes, if the run has used a client listener.
    #[serde(default)]
    pub client_addresses: Vec<String>,
    /// The number of the chain, which counts from 1.
    pub chain: u32,
    /// The number of the run in its chain. The base has the number 0.
    pub run: u32,
    /// The number of the first chain since which no restore or rollback has happened.
    pub timeline: u32,
    /// Why the run has started a chain, if it has.
    pub reason: Option<String>,
    /// The lowest offset before which this file restores an exact state.
    pub start_offset: i64,
    /// The offset below which the chain has all records after this run.
    pub end_offset: i64,
    /// An epoch that the quorum has reached.
    pub epoch: i32,
    /// The newest batch that the next run can compare with the live log.
    pub last_batch: Option<BatchId>,
    /// The end of the log after the run had read the users, unless the leader did not report it.
    #[serde(default)]
    pub log_end: Option<LogEnd>,
    /// Whether this is a base, and its run could not rule out a rollback since the previous run.
    #[serde(default)]
    pub may_follow_rollback: bool,
    /// When the run ended by the archiver's clock, in milliseconds since the Unix epoch.
    pub ended_ms: i64,
    /// What each run hands on to the next one, for checks, pruning and metrics.
    #[serde(default)]
    pub upkeep: Upkeep,
    /// The file of the previous run, even if that belongs to another chain.
    pub previous: Option<FileLink>,
    /// The base of the chain, or `None` if this file is the base.
    pub base: Option<FileLink>,
    /// The earlier file that has the same metadata, or `None` if this file has its own.
    pub metadata_file: Option<FileLink>,
    /// The checksum of that metadata.
    pub metadata_checksum: u32,
    /// The size of the batches in this file.
    pub batch_bytes: u64,
    /// The size of the metadata in this file.
    pub metadata_bytes: u64,
    /// The checksum of the batches and the metadata.
    pub content_checksum: u32,
    /// The checksum of this manifest, which the file stores after it.
    #[serde(skip)]
    pub checksum: u32,
}

impl Manifest {
    /// Returns the path of the file within the archive.
    #[must_use]
    pub fn path(&self) -> String {
        let Self {
            archive_id,
            chain,
            history_id,
            run,
            start_offset,
            end_offset,
            ..
        } = self;
        let directory = run / FILES_PER_DIRECTORY;
        let kind = if *run == 0 { "base" } else { "piece" };
        let name = format!("{run:08}-{start_offset}-{end_offset}.{kind}");
        let archive = match archive_id {
            0 => String::new(),
            id => format!("-{id}"),
        };
        format!("{chain:06}-{history_id:016x}{archive}/{directory:05}/{name}")
    }

    /// Returns when the run ended by the [steady clock](Upkeep::steady_ms).
    #[must_use]
    pub fn steady_ms(&self) -> i64 {
        self.upkeep.steady_ms.unwrap_or(self.ended_ms)
    }

    /// Returns whether some states between the `previous` run and this one are not archived.
    #[must_use]
    pub fn leaves_gap_after(&self, previous: &Self) -> bool {
        self.timeline != previous.timeline || previous.end_offset < self.start_offset
    }

    /// Returns whether this run and `other` are of one log, with no restore or recovery in between.
    #[must_use]
    pub fn has_history_of(&self, other: &Self) -> bool {
        (&self.cluster_id, self.history_id) == (&other.cluster_id, other.history_id)
    }

    /// Returns the size of the batches and the metadata.
    pub(crate) fn content_bytes(&self) -> u64 {
        self.batch_bytes + self.metadata_bytes
    }

    pub(crate) fn link(&self) -> FileLink {
        FileLink {
            path: self.path(),
            checksum: self.checksum,
        }
    }

    /// Returns the link to the file that has this run's metadata.
    pub(crate) fn metadata_link(&self) -> FileLink {
        self.metadata_file.clone().unwrap_or_else(|| self.link())
    }
}
