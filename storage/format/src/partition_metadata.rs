//! The file `partition.metadata`: which topic the directory belongs to.
//!
//! Two lines: `version: 0` and `topic_id: <base64url of 16 bytes>`, no newline at the end
//! (Kafka's `PartitionMetadataFile`).

use crate::{FileFormatError, malformed_file_error};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

/// Encodes a `partition.metadata` file.
#[must_use]
pub fn encode_partition_metadata(topic_id: [u8; 16]) -> Vec<u8> {
    let id = URL_SAFE_NO_PAD.encode(topic_id);
    format!("version: 0\ntopic_id: {id}").into_bytes()
}

/// Reads the topic id.
///
/// # Errors
/// Fails if a line is missing or malformed, or the version is not 0.
pub fn decode_partition_metadata(bytes: &[u8]) -> Result<[u8; 16], FileFormatError> {
    let text =
        std::str::from_utf8(bytes).map_err(|_| malformed_file_error("it is not UTF-8 text"))?;
    let mut lines = text.lines();
    let version = parse_field_value(lines.next(), "version")?;
    match version.parse() {
        Ok(0) => {}
        Ok(other) => return Err(FileFormatError::Version(other)),
        Err(_) => {
            return Err(malformed_file_error(format!(
                "version '{version}' is not a number"
            )));
        }
    }
    let id = parse_field_value(lines.next(), "topic_id")?;
    decode_uuid(id)
        .ok_or_else(|| malformed_file_error(format!("topic_id '{id}' is not a valid id")))
}

fn parse_field_value<'a>(line: Option<&'a str>, key: &str) -> Result<&'a str, FileFormatError> {
    line.and_then(|line| line.split_once(": "))
        .filter(|(name, _)| *name == key)
        .map(|(_, value)| value.trim())
        .ok_or_else(|| malformed_file_error(format!("it has no {key}")))
}

/// Parses a UUID in Kafka's base64url form.
pub(super) fn decode_uuid(text: &str) -> Option<[u8; 16]> {
    URL_SAFE_NO_PAD.decode(text).ok()?.try_into().ok()
}

/// Formats a UUID in Kafka's base64url form.
pub(super) fn encode_uuid(id: [u8; 16]) -> String {
    URL_SAFE_NO_PAD.encode(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOLDEN: &[u8] = include_bytes!("../testdata/partition.metadata");

    #[test]
    fn kafka_partition_metadata_round_trips_byte_for_byte() {
        let id = decode_partition_metadata(GOLDEN).unwrap();
        assert_eq!(id, [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2]);
        assert_eq!(encode_partition_metadata(id), GOLDEN);
    }

    #[test]
    fn truncated_files_are_refused() {
        for end in 0..GOLDEN.len() {
            assert!(decode_partition_metadata(&GOLDEN[..end]).is_err(), "{end}");
        }
        let later = decode_partition_metadata(b"version: 1\ntopic_id: x");
        assert_eq!(later, Err(FileFormatError::Version(1)));
    }
}
