//! The file `quorate-voters`: which data directory belongs to which voter id, as this voter knows
//! it.
//!
//! One line of JSON:
//! `{"version":0,"directory_id":"<own>","voters":[{"id":2,"directory_id":"<its>","start":7}]}`.
//! The file holds for the data directory that it names: one that came with a backup says nothing.

use crate::partition_metadata::{decode_uuid, encode_uuid};
use crate::{FileFormatError, malformed_file_error};
use quorate_types::{DirectoryId, Holder, NodeId};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Json {
    version: i64,
    directory_id: String,
    voters: Vec<JsonVoter>,
}

#[derive(Serialize, Deserialize)]
struct JsonVoter {
    id: NodeId,
    directory_id: String,
    start: u64,
}

/// Encodes the `quorate-voters` file, which maps each voter ID to its data directory. `own`
/// identifies the directory that stores the file.
#[must_use]
pub fn encode_voter_holders(own: DirectoryId, holders: &[Holder]) -> Vec<u8> {
    let voters = holders.iter().map(|holder| JsonVoter {
        id: holder.id,
        directory_id: encode_uuid(holder.directory_id.0),
        start: holder.start,
    });
    let json = Json {
        version: 0,
        directory_id: encode_uuid(own.0),
        voters: voters.collect(),
    };
    let mut text = serde_json::to_string(&json).expect("numbers and strings");
    text.push('\n');
    text.into_bytes()
}

/// Decodes a `quorate-voters` file. The list is empty if a directory other than `own` wrote it.
///
/// # Errors
/// Fails if the content is malformed or its version is not 0.
pub fn decode_voter_holders(
    own: DirectoryId,
    bytes: &[u8],
) -> Result<Vec<Holder>, FileFormatError> {
    let json: Json =
        serde_json::from_slice(bytes).map_err(|e| malformed_file_error(e.to_string()))?;
    if json.version != 0 {
        return Err(FileFormatError::Version(json.version));
    }
    let directory = |text: &str| {
        let id = decode_uuid(text).map(DirectoryId);
        id.ok_or_else(|| malformed_file_error(format!("directory_id '{text}' is not a valid id")))
    };
    if directory(&json.directory_id)? != own {
        return Ok(Vec::new());
    }
    let holder = |voter: &JsonVoter| {
        Ok(Holder {
            id: voter.id,
            directory_id: directory(&voter.directory_id)?,
            start: voter.start,
        })
    };
    json.voters.iter().map(holder).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: DirectoryId = DirectoryId([1; 16]);

    fn holders() -> Vec<Holder> {
        [
            (2, DirectoryId([2; 16]), u64::MAX),
            (3, DirectoryId::UNDEFINED, 0),
        ]
        .map(|(id, directory_id, start)| Holder {
            id,
            directory_id,
            start,
        })
        .to_vec()
    }

    #[test]
    fn voter_directory_ids_are_ignored_if_written_by_another_data_directory() {
        let bytes = encode_voter_holders(OWN, &holders());
        assert_eq!(decode_voter_holders(OWN, &bytes), Ok(holders()));
        let copied = decode_voter_holders(DirectoryId([9; 16]), &bytes);
        assert_eq!(copied, Ok(Vec::new()));
    }

    #[test]
    fn truncated_file_and_newer_version_are_errors() {
        let bytes = encode_voter_holders(OWN, &holders());
        for end in 0..bytes.len() - 1 {
            assert!(decode_voter_holders(OWN, &bytes[..end]).is_err());
        }
        let newer = br#"{"version":1,"directory_id":"","voters":[]}"#;
        let newer = decode_voter_holders(OWN, newer);
        assert_eq!(newer, Err(FileFormatError::Version(1)));
    }
}
