//! The file `quorum-state`: epoch, leader and vote. One line of JSON, in Kafka's order of keys.
//!
//! Version 0 (kraft.version 0) lists the voters; version 1 names the directory that was voted for.
//! Both are read (Kafka's `QuorumStateData`); unknown keys are ignored.
//!
//! A last key has the CRC-32C of the text before it. Kafka and release 0.3.0 ignore and drop it.

use crate::partition_metadata::{decode_uuid, encode_uuid};
use crate::{FileFormatError, crc32c, malformed_file_error};
use quorate_types::{DirectoryId, ElectionState, Epoch, NodeId, ReplicaKey};
use serde::Deserialize;
use std::fmt::Write;

const CHECKSUM_JSON_KEY: &str = ",\"quorateSum\":";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Json {
    leader_id: i32,
    leader_epoch: i32,
    voted_id: i32,
    voted_directory_id: Option<String>,
    #[serde(rename = "data_version")]
    data_version: i64,
    current_voters: Option<Vec<VoterJson>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct VoterJson {
    voter_id: NodeId,
}

/// The version field alone, parsed first because the other keys depend on it.
#[derive(Deserialize)]
struct VersionJson {
    data_version: Option<i64>,
}

/// Encodes `quorum-state` in version 0, which omits the voted directory ID.
#[must_use]
pub fn encode_quorum_state_v0(election: &ElectionState, voters: &[NodeId]) -> Vec<u8> {
    let mut text = format!(
        "{{\"clusterId\":\"\",\"leaderId\":{},\"leaderEpoch\":{},\"votedId\":{},\
         \"appliedOffset\":0,\"currentVoters\":[",
        election.leader_id.unwrap_or(-1),
        election.epoch,
        election.voted.map_or(-1, |voted| voted.id),
    );
    for (index, id) in voters.iter().enumerate() {
        let comma = if index == 0 { "" } else { "," };
        // Writing to a string cannot fail.
        let _ = write!(text, "{comma}{{\"voterId\":{id}}}");
    }
    text.push_str("],\"data_version\":0}");
    text.into_bytes()
}

/// Encodes `quorum-state` in version 1, for `kraft.version` 1.
#[must_use]
pub fn encode_quorum_state_v1(election: &ElectionState) -> Vec<u8> {
    let voted = election.voted.unwrap_or(ReplicaKey::of(-1));
    format!(
        "{{\"leaderId\":{},\"leaderEpoch\":{},\"votedId\":{},\"votedDirectoryId\":\"{}\",\
         \"data_version\":1}}",
        election.leader_id.unwrap_or(-1),
        election.epoch,
        voted.id,
        encode_uuid(voted.directory_id.0),
    )
    .into_bytes()
}

/// Adds a checksum field to an encoded `quorum-state` file.
#[must_use]
pub fn add_quorum_state_checksum(mut content: Vec<u8>) -> Vec<u8> {
    assert_eq!(content.pop(), Some(b'}'));
    let sum = crc32c(&content);
    content.extend(format!("{CHECKSUM_JSON_KEY}{sum}}}").bytes());
    content
}

fn has_wrong_checksum(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    text.rsplit_once(CHECKSUM_JSON_KEY)
        .is_some_and(|(before, sum)| {
            sum.trim_end().trim_end_matches('}').parse() != Ok(crc32c(before.as_bytes()))
        })
}

/// Decodes a `quorum-state` file of version 0 or 1.
///
/// # Errors
/// Fails if the JSON is malformed, `data_version` is missing or unsupported, a number is out of
/// range, or the checksum is wrong.
pub fn decode_quorum_state(bytes: &[u8]) -> Result<ElectionState, FileFormatError> {
    let json_error = |e: serde_json::Error| malformed_file_error(e.to_string());
    let version: VersionJson = serde_json::from_slice(bytes).map_err(json_error)?;
    match version.data_version {
        None => return Err(malformed_file_error("it has no data_version")),
        Some(0 | 1) => {}
        Some(other) => return Err(FileFormatError::Version(other)),
    }
    if has_wrong_checksum(bytes) {
        return Err(malformed_file_error("its checksum is wrong"));
    }
    let json: Json = serde_json::from_slice(bytes).map_err(json_error)?;
    if json.leader_epoch < 0 || json.leader_id < -1 || json.voted_id < -1 {
        return Err(malformed_file_error("an epoch or a node id is negative"));
    }
    let directory_id = voted_directory(&json)?;
    Ok(ElectionState {
        epoch: Epoch(json.leader_epoch),
        leader_id: (json.leader_id >= 0).then_some(json.leader_id),
        voted: (json.voted_id >= 0).then_some(ReplicaKey::new(json.voted_id, directory_id)),
    })
}

/// Decodes the voter list of a `quorum-state` file. Returns `None` if it has none, as in version 1.
///
/// # Errors
/// Fails if the JSON is malformed.
pub fn decode_quorum_state_voters(bytes: &[u8]) -> Result<Option<Vec<NodeId>>, FileFormatError> {
    let json: Json =
        serde_json::from_slice(bytes).map_err(|error| malformed_file_error(error.to_string()))?;
    let voters = json.current_voters.unwrap_or_default();
    let ids: Vec<_> = voters.iter().map(|voter| voter.voter_id).collect();
    Ok((!ids.is_empty()).then_some(ids))
}

fn voted_directory(json: &Json) -> Result<DirectoryId, FileFormatError> {
    match &json.voted_directory_id {
        Some(text) if json.data_version == 1 => {
            decode_uuid(text).map(DirectoryId).ok_or_else(|| {
                malformed_file_error(format!("votedDirectoryId '{text}' is not a valid id"))
            })
        }
        _ => Ok(DirectoryId::UNDEFINED),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOLDEN: &[u8] = include_bytes!("../testdata/quorum-state");

    /// Conformance 20. Kafka's `quorum-state` file round-trips unchanged, including its voters.
    #[test]
    fn kafka_quorum_state_file_round_trips_byte_for_byte() {
        let election = decode_quorum_state(GOLDEN).unwrap();
        assert_eq!((election.epoch, election.leader_id), (Epoch(1), Some(1)));
        assert_eq!(election.voted, None);
        assert_eq!(encode_quorum_state_v0(&election, &[1]), GOLDEN);
        assert_eq!(decode_quorum_state_voters(GOLDEN), Ok(Some(vec![1])));
    }

    /// Conformance 18. A vote round-trips in both versions of `quorum-state`, but only version 1
    /// keeps the candidate's directory ID.
    #[test]
    fn version_1_stores_the_voted_directory_id() {
        let election = ElectionState {
            epoch: Epoch(9),
            leader_id: None,
            voted: Some(ReplicaKey::new(3, DirectoryId([5; 16]))),
        };
        let bytes = encode_quorum_state_v1(&election);
        assert_eq!(decode_quorum_state(&bytes), Ok(election));
        assert_eq!(decode_quorum_state_voters(&bytes), Ok(None));
        let v0 = decode_quorum_state(&encode_quorum_state_v0(&election, &[1, 2, 3])).unwrap();
        assert_eq!(v0.voted, Some(ReplicaKey::of(3)));
    }

    #[test]
    fn flipped_bit_never_silently_changes_the_stored_vote() {
        let election = ElectionState {
            epoch: Epoch(19),
            leader_id: Some(2),
            voted: Some(ReplicaKey::new(3, DirectoryId([5; 16]))),
        };
        let content = add_quorum_state_checksum(encode_quorum_state_v1(&election));
        assert_eq!(decode_quorum_state(&content), Ok(election));
        for bit in 0..8 * content.len() {
            let mut damaged = content.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let read = decode_quorum_state(&damaged);
            assert!(read.is_err() || read == Ok(election), "bit {bit}");
        }
    }

    /// Conformance 19, 23. Decoding rejects a truncated `quorum-state` file, invalid IDs or epochs,
    /// and a missing or unknown version.
    #[test]
    fn incomplete_file_is_refused() {
        for end in 0..GOLDEN.len() {
            assert!(decode_quorum_state(&GOLDEN[..end]).is_err(), "{end}");
        }
        for text in [
            r#"{"leaderId":1,"leaderEpoch":1,"votedId":-1}"#,
            r#"{"leaderId":1,"leaderEpoch":-1,"votedId":-1,"data_version":0}"#,
            r#"{"leaderId":-2,"leaderEpoch":1,"votedId":-1,"data_version":0}"#,
            r#"{"leaderId":1,"leaderEpoch":1,"votedId":-2,"data_version":0}"#,
            r#"{"leaderId":1,"leaderEpoch":1,"data_version":0}"#,
            r#"{"leaderId":1,"leaderEpoch":1,"votedId":2,"votedDirectoryId":"?","data_version":1}"#,
        ] {
            assert!(decode_quorum_state(text.as_bytes()).is_err(), "{text}");
        }
        let later = br#"{"data_version":2}"#;
        assert_eq!(decode_quorum_state(later), Err(FileFormatError::Version(2)));
    }
}
