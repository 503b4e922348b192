//! Reads the write-ahead log (WAL) created by `etcdutl snapshot restore`, and rejects any other
//! WAL.
//!
//! Such a log adds each of its n members in term 1, and then records a snapshot at index n. etcd
//! appends to it as soon as it takes part in an election.

use crate::api::schema::{Message, messages};
use bytes::Bytes;
use crc_fast::{CrcAlgorithm, Digest};
use serde::Deserialize;
use std::fs::File;
use std::io::Read;
use std::path::Path;

const FIRST_SEGMENT_FILE: &str = "0000000000000000-0000000000000000.wal";
/// The maximum number of bytes read from the WAL file. The records take a few hundred bytes per
/// member, and the rest is zero-filled.
const READ_BYTES_MAX: u64 = 1 << 20;
const USED_BY_ETCD_MESSAGE: &str = "etcd has run on it";

// WAL record types.
const METADATA_RECORD_TYPE: i64 = 1;
const ENTRY_RECORD_TYPE: i64 = 2;
const HARD_STATE_RECORD_TYPE: i64 = 3;
const CRC_RECORD_TYPE: i64 = 4;
const SNAPSHOT_RECORD_TYPE: i64 = 5;
/// The Raft entry type of a membership change in etcd's WAL.
const CONF_CHANGE_ENTRY_TYPE: i64 = 1;
/// The type of an etcd membership change that adds a voter.
const CONF_CHANGE_ADD_VOTER: i64 = 0;

messages! {
    // `crc` covers the data of all records up to this one.
    Record { 1 kind: int64, 2 crc: uint32, 3 data: bytes }
    Metadata { 1 member_id: uint64, 2 cluster_id: uint64 }
    Entry { 1 kind: int64, 2 term: uint64, 3 index: uint64, 4 data: bytes }
    Change { 2 kind: int64, 4 member: bytes }
    State { 1 term: uint64 }
    Mark { 1 index: uint64 }
}

#[derive(Deserialize)]
pub struct InitialMember {
    pub id: u64,
    pub name: String,
    #[serde(rename = "peerURLs")]
    pub peer_urls: Vec<String>,
}

/// The initial cluster configuration recorded in a WAL that etcdutl has restored.
#[derive(Default)]
pub struct InitialCluster {
    pub cluster_id: u64,
    pub own_id: u64,
    pub members: Vec<InitialMember>,
    snapshot_index: u64,
}

/// Reads the initial cluster configuration from the WAL in `dir`. An error is phrased to follow
/// "The directory stays untouched, because".
pub fn read_initial_cluster(dir: &Path) -> Result<InitialCluster, String> {
    let path = dir.join(FIRST_SEGMENT_FILE);
    let unreadable = |error| format!("{} is unreadable: {error}", path.display());
    let names = dir.read_dir().map_err(unreadable)?.flatten();
    let mut logs = names.filter(|one| one.path().extension().is_some_and(|end| end == "wal"));
    if logs.any(|one| one.file_name() != FIRST_SEGMENT_FILE) {
        return Err(USED_BY_ETCD_MESSAGE.to_owned());
    }
    let mut bytes = Vec::new();
    (File::open(&path).and_then(|file| file.take(READ_BYTES_MAX).read_to_end(&mut bytes)))
        .map_err(unreadable)?;
    parse(&bytes).map_err(|fault| match fault {
        WalParseError::Used => USED_BY_ETCD_MESSAGE.to_owned(),
        WalParseError::Damaged(at) => format!("{} is damaged at byte {at}", path.display()),
    })
}

#[derive(Debug, PartialEq)]
pub enum WalParseError {
    /// etcd has written to the WAL since it was restored.
    Used,
    /// The WAL record at this byte offset is corrupt.
    Damaged(usize),
}

pub fn parse(bytes: &[u8]) -> Result<InitialCluster, WalParseError> {
    let mut cluster = InitialCluster::default();
    let mut at = 0;
    let mut crc = Digest::new(CrcAlgorithm::Crc32Iscsi);
    while bytes[at..].iter().any(|byte| *byte != 0) {
        // etcdutl writes nothing after the snapshot record.
        if cluster.snapshot_index > 0 {
            return Err(WalParseError::Used);
        }
        let (record, length) =
            decode_record_frame(&bytes[at..]).ok_or(WalParseError::Damaged(at))?;
        crc.update(&record.data);
        if crc.finalize() != u64::from(record.crc) {
            return Err(WalParseError::Damaged(at));
        } else if !cluster
            .apply_record(record)
            .ok_or(WalParseError::Damaged(at))?
        {
            return Err(WalParseError::Used);
        }
        at += length;
    }
    let has_own = (cluster.members.iter()).any(|one| one.id == cluster.own_id);
    match has_own {
        true if cluster.snapshot_index == cluster.members.len() as u64 => Ok(cluster),
        true => Err(WalParseError::Used),
        false => Err(WalParseError::Damaged(at)),
    }
}

/// Decodes the first WAL record in `bytes`, and returns it with its length, including header and
/// padding.
fn decode_record_frame(bytes: &[u8]) -> Option<(Record, usize)> {
    let (head, rest) = bytes.split_first_chunk()?;
    let head = u64::from_le_bytes(*head);
    let length = usize::try_from(head & ((1 << 56) - 1)).ok()?;
    let padding = (head >> 56 & 7) as usize;
    let record = rest.get(..length.checked_add(padding)?)?;
    let record = decode(Bytes::copy_from_slice(&record[..length]))?;
    Some((record, 8 + length + padding))
}

fn decode<M: Message>(bytes: Bytes) -> Option<M> {
    M::decode(bytes).ok()
}

impl InitialCluster {
    /// Applies one WAL record. Returns whether etcdutl could have written it, or `None` if it
    /// cannot be decoded.
    fn apply_record(&mut self, Record { kind, data, .. }: Record) -> Option<bool> {
        match kind {
            CRC_RECORD_TYPE => {}
            METADATA_RECORD_TYPE => {
                let metadata: Metadata = decode(data)?;
                (self.own_id, self.cluster_id) = (metadata.member_id, metadata.cluster_id);
            }
            ENTRY_RECORD_TYPE => {
                let entry = decode::<Entry>(data)?;
                let next = self.members.len() as u64 + 1;
                if (entry.kind, entry.term, entry.index) != (CONF_CHANGE_ENTRY_TYPE, 1, next) {
                    return Some(false);
                }
                let change: Change = decode(entry.data)?;
                if change.kind != CONF_CHANGE_ADD_VOTER {
                    return Some(false);
                }
                let initial: InitialMember = serde_json::from_slice(&change.member).ok()?;
                initial.peer_urls.first()?;
                self.members.push(initial);
            }
            HARD_STATE_RECORD_TYPE => return Some(decode::<State>(data)?.term == 1),
            SNAPSHOT_RECORD_TYPE => self.snapshot_index = decode::<Mark>(data)?.index,
            _ => return None,
        }
        Some(true)
    }
}
