//! Voter sets in the log: the records KRaftVersion and Voters (KIP-853).
//!
//! Value of a Voters record, version 0. Texts are a varint of their length + 1, then the bytes:
//!
//! | bytes | field |
//! |---|---|
//! | 2 | version, 0 |
//! | varint | voters + 1, then for each: |
//! | 4, 16 | node id, directory id |
//! | varint | listeners + 1, then per listener: name, host, 2 bytes port, tagged fields |
//! | 2, 2, 1 | least and greatest kraft.version that it supports, tagged fields |
//! | 1 | tagged fields of the voter |
//! | varint | tagged fields of the record |
//!
//! Four tagged fields are Quorate's, and Kafka's nodes pass over them: 10000, the voters at the
//! end of a reassignment, and 10001, those before it. Each is a varint of their number + 1, then 4
//! bytes id, 16 bytes directory and tagged fields for each. 10002 is a text, the id of the cluster.
//! 10003 says how much of the log is kept (`policy.rs`).

use crate::builder::{BatchBuilder, NewRecord};
use crate::control::skip_tagged_fields;
use crate::policy::CleanupPolicy;
use crate::record::Record;
use crate::varint::{put_unsigned, read_unsigned};
use quorate_types::{DirectoryId, Endpoint, Epoch, NodeId, Offset, ReplicaKey};

pub(super) const KRAFT_VERSION_RECORD_TYPE: i16 = 5;
pub(super) const KRAFT_VOTERS_RECORD_TYPE: i16 = 6;
const TARGET_VOTERS_TAG: u64 = 10_000;
const ORIGINAL_VOTERS_TAG: u64 = 10_001;
const CLUSTER_ID_TAG: u64 = 10_002;
const CLEANUP_POLICY_TAG: u64 = 10_003;

/// A listener of a voter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterListener {
    /// The listener name, in upper case.
    pub name: String,
    /// The listener's host and port.
    pub endpoint: Endpoint,
}

/// A voter as the log describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedVoter {
    /// The voter and its data directory.
    pub key: ReplicaKey,
    /// The voter's controller listeners; the default one is the first.
    pub listeners: Vec<VoterListener>,
    /// The minimum and maximum `kraft.version` that the voter supports.
    pub versions: (i16, i16),
}

/// A Voters record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoggedVoters {
    /// The voters, in the order in which they are shown.
    pub voters: Vec<LoggedVoter>,
    /// The target voter set of the reassignment in progress. Empty if there is no reassignment.
    pub target: Vec<ReplicaKey>,
    /// The voters at the start of the current reassignment.
    pub original: Vec<ReplicaKey>,
    /// The cluster ID, if the record includes one.
    pub cluster_id: Option<String>,
    /// The cleanup policy, or `None` to leave it unchanged.
    pub policy: Option<CleanupPolicy>,
}

impl LoggedVoters {
    /// Creates a record with a cleanup policy but no voters, for snapshots of a restored quorum
    /// with static voters.
    pub fn with_only_cleanup_policy(policy: CleanupPolicy) -> Self {
        Self {
            policy: Some(policy),
            ..Self::default()
        }
    }

    /// Returns whether the record has a cleanup policy but no voters.
    #[must_use]
    pub fn has_only_cleanup_policy(&self) -> bool {
        self.voters.is_empty() && self.policy.is_some()
    }
}

/// Builds the control batch for a voter set. If `begins` is set, a record that sets `kraft.version`
/// to 1 comes first. `timestamp` is in milliseconds.
#[must_use]
pub fn voters_batch(
    base_offset: Offset,
    epoch: Epoch,
    timestamp: i64,
    begins: bool,
    voters: &LoggedVoters,
) -> Vec<u8> {
    let mut builder = BatchBuilder::control(base_offset, epoch);
    let mut push = |kind: i16, value: &[u8]| {
        let [high, low] = kind.to_be_bytes();
        builder.push(NewRecord {
            timestamp,
            key: Some(&[0, 0, high, low]),
            value: Some(value),
            headers: &[],
        });
    };
    if begins {
        push(KRAFT_VERSION_RECORD_TYPE, &[0, 0, 0, 1, 0]);
    }
    push(KRAFT_VOTERS_RECORD_TYPE, &encode(voters));
    builder.build()
}

pub(super) fn encode(record: &LoggedVoters) -> Vec<u8> {
    let mut out = vec![0, 0];
    put_unsigned(&mut out, record.voters.len() as u64 + 1);
    for voter in &record.voters {
        encode_replica_key(&mut out, voter.key);
        put_unsigned(&mut out, voter.listeners.len() as u64 + 1);
        for listener in &voter.listeners {
            for text in [&*listener.name, &*listener.endpoint.host] {
                put_unsigned(&mut out, text.len() as u64 + 1);
                out.extend_from_slice(text.as_bytes());
            }
            out.extend_from_slice(&listener.endpoint.port.to_be_bytes());
            out.push(0);
        }
        out.extend_from_slice(&voter.versions.0.to_be_bytes());
        out.extend_from_slice(&voter.versions.1.to_be_bytes());
        out.extend_from_slice(&[0, 0]);
    }
    let tags = [
        (TARGET_VOTERS_TAG, &record.target),
        (ORIGINAL_VOTERS_TAG, &record.original),
    ];
    let tags = tags.into_iter().filter(|(_, keys)| !keys.is_empty());
    let count = tags.clone().count()
        + usize::from(record.cluster_id.is_some())
        + usize::from(record.policy.is_some());
    put_unsigned(&mut out, count as u64);
    for (tag, keys) in tags {
        let mut value = Vec::new();
        put_unsigned(&mut value, keys.len() as u64 + 1);
        for key in keys {
            encode_replica_key(&mut value, *key);
            value.push(0);
        }
        put_unsigned(&mut out, tag);
        put_unsigned(&mut out, value.len() as u64);
        out.extend_from_slice(&value);
    }
    if let Some(id) = &record.cluster_id {
        let mut value = Vec::new();
        put_unsigned(&mut value, id.len() as u64 + 1);
        value.extend_from_slice(id.as_bytes());
        put_unsigned(&mut out, CLUSTER_ID_TAG);
        put_unsigned(&mut out, value.len() as u64);
        out.extend_from_slice(&value);
    }
    if let Some(policy) = &record.policy {
        let value = policy.encode();
        put_unsigned(&mut out, CLEANUP_POLICY_TAG);
        put_unsigned(&mut out, value.len() as u64);
        out.extend_from_slice(&value);
    }
    out
}

fn encode_replica_key(out: &mut Vec<u8>, key: ReplicaKey) {
    out.extend_from_slice(&key.id.to_be_bytes());
    out.extend_from_slice(&key.directory_id.0);
}

/// Decodes a Voters record. Returns `None` for other or malformed records.
#[must_use]
pub fn decode_voters(record: &Record<'_>) -> Option<LoggedVoters> {
    let key = record.key.unwrap_or_default();
    if key.get(2..4) != Some(&KRAFT_VOTERS_RECORD_TYPE.to_be_bytes()) {
        return None;
    }
    let mut value = record.value?.get(2..)?;
    let mut decoded = LoggedVoters::default();
    // Each takes bytes, so the value's length bounds the loops.
    for _ in 0..read_compact_length(&mut value)? {
        decoded.voters.push(decode_voter(&mut value)?);
    }
    for _ in 0..read_unsigned(&mut value)? {
        let tag = read_unsigned(&mut value)?;
        let size = usize::try_from(read_unsigned(&mut value)?).ok()?;
        let mut field = value.get(..size)?;
        value = &value[size..];
        match tag {
            TARGET_VOTERS_TAG => decoded.target = decode_replica_keys(&mut field)?,
            ORIGINAL_VOTERS_TAG => decoded.original = decode_replica_keys(&mut field)?,
            CLUSTER_ID_TAG => decoded.cluster_id = Some(decode_string(&mut field)?.to_owned()),
            CLEANUP_POLICY_TAG => decoded.policy = Some(CleanupPolicy::decode(field)?),
            _ => {}
        }
    }
    Some(decoded)
}

fn decode_voter(value: &mut &[u8]) -> Option<LoggedVoter> {
    let key = decode_replica_key(value)?;
    let mut listeners = Vec::new();
    for _ in 0..read_compact_length(value)? {
        let name = decode_string(value)?;
        let host = decode_string(value)?;
        let port = u16::from_be_bytes(read_byte_array(value)?);
        skip_tagged_fields(value)?;
        let host = host.into();
        listeners.push(VoterListener {
            name: name.to_owned(),
            endpoint: Endpoint { host, port },
        });
    }
    let least = i16::from_be_bytes(read_byte_array(value)?);
    let greatest = i16::from_be_bytes(read_byte_array(value)?);
    skip_tagged_fields(value)?;
    skip_tagged_fields(value)?;
    Some(LoggedVoter {
        key,
        listeners,
        versions: (least, greatest),
    })
}

fn decode_replica_keys(value: &mut &[u8]) -> Option<Vec<ReplicaKey>> {
    let mut keys = Vec::new();
    for _ in 0..read_compact_length(value)? {
        keys.push(decode_replica_key(value)?);
        skip_tagged_fields(value)?;
    }
    Some(keys)
}

fn decode_replica_key(value: &mut &[u8]) -> Option<ReplicaKey> {
    Some(ReplicaKey::new(
        NodeId::from_be_bytes(read_byte_array(value)?),
        DirectoryId(read_byte_array(value)?),
    ))
}

fn read_compact_length(value: &mut &[u8]) -> Option<u64> {
    read_unsigned(value)?.checked_sub(1)
}

fn decode_string<'a>(value: &mut &'a [u8]) -> Option<&'a str> {
    let size = usize::try_from(read_compact_length(value)?).ok()?;
    let text = value.get(..size)?;
    *value = &value[size..];
    std::str::from_utf8(text).ok()
}

fn read_byte_array<const N: usize>(value: &mut &[u8]) -> Option<[u8; N]> {
    let (taken, rest) = value.split_first_chunk::<N>()?;
    *value = rest;
    Some(*taken)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BatchHeader, records};

    /// Reference Voters batches, one per line as a label and hex bytes. Kafka 4.4.0 wrote the
    /// batches without reassignment fields, and was able to read the others.
    const GOLDEN: &str = include_str!("../testdata/voters-records.txt");

    fn golden() -> impl Iterator<Item = (&'static str, Vec<u8>)> {
        GOLDEN.lines().map(|line| {
            let (label, hex) = line.split_once(' ').unwrap();
            let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
            (label, (0..hex.len()).step_by(2).map(byte).collect())
        })
    }

    fn decoded(batch: &[u8]) -> LoggedVoters {
        let mut all = records(batch)
            .unwrap()
            .map(|record| decode_voters(&record.unwrap()));
        all.find_map(|voters| voters).unwrap()
    }

    #[test]
    fn batches_match_kafka_byte_for_byte() {
        let mut seen = 0;
        for (label, batch) in golden() {
            let header = BatchHeader::parse(&batch).unwrap();
            let base = header.base_offset;
            let epoch = header.epoch;
            let begins = label.starts_with("upgrade");
            let voters = decoded(&batch);
            let ours = voters_batch(base, epoch, header.base_timestamp, begins, &voters);
            assert_eq!(ours, batch, "{label}");
            seen += 1;
        }
        assert_eq!(seen, 7);
    }

    /// Conformance 262. A decoded Voters record has a reassignment's target and original voters.
    #[test]
    fn reassignment_record_stores_its_target_and_the_previous_voters() {
        let (_, batch) = golden()
            .find(|(label, _)| *label == "reassignment-step")
            .unwrap();
        let voters = decoded(&batch);
        let ids = |keys: &[ReplicaKey]| keys.iter().map(|key| key.id).collect::<Vec<_>>();
        assert_eq!(voters.voters.len(), 4);
        assert_eq!(ids(&voters.target), [1, 2, 4]);
        assert_eq!(ids(&voters.original), [1, 2, 3]);
        let (_, batch) = golden()
            .find(|(label, _)| *label == "reassignment-done")
            .unwrap();
        assert_eq!(decoded(&batch).target, []);
    }

    #[test]
    fn cluster_id_and_policy_round_trip() {
        let (_, batch) = golden()
            .find(|(label, _)| *label == "reassignment-step")
            .unwrap();
        let mut voters = decoded(&batch);
        assert_eq!(voters.cluster_id, None);
        voters.cluster_id = Some("a cluster".to_owned());
        voters.policy = Some(CleanupPolicy::default());
        let batch = voters_batch(Offset(7), Epoch(2), 0, false, &voters);
        assert_eq!(decoded(&batch), voters);
    }

    #[test]
    fn truncated_record_is_not_decoded() {
        let (_, batch) = golden().next().unwrap();
        let record = records(&batch).unwrap().nth(1).unwrap().unwrap();
        let value = record.value.unwrap();
        for end in 0..value.len() {
            let cut = Record {
                value: Some(&value[..end]),
                ..record.clone()
            };
            assert_eq!(decode_voters(&cut), None, "cut to {end}");
        }
    }
}
