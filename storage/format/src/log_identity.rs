//! The `quorate-log` file, which stores the log's identity and format version.
//!
//! The file is made durable before the first mark. Every mark carries the identity, which is random
//! and never leaves the disk, so a client cannot forge a mark inside a record. A directory without
//! the file was written by Kafka and is recovered by Kafka's rules.
//!
//! The content is one line of JSON: `{"version":0,"log_id":"<base64url of 16 bytes>"}`. A release
//! refuses log versions that it does not know. From version 1 on, the voter set is stored in the
//! log unless the file has `"fixed_voters":true`. That flag exists because a voter stores a version
//! before the leader switches to it. From version 4 on, `"access_control":true` says that the log
//! may store users and ACL rules, which version 3 says by itself.

use crate::partition_metadata::{decode_uuid, encode_uuid};
use crate::{FileFormatError, malformed_file_error};
use quorate_types::{
    LOG_VERSION_ACCESS_CONTROL, LOG_VERSION_MAX, combine_log_versions, log_version_number,
};
use serde::{Deserialize, Serialize};

/// A random ID that identifies one replica's copy of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogIdentity(pub [u8; 16]);

#[derive(Serialize, Deserialize)]
struct Json {
    version: i64,
    log_id: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    fixed_voters: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    access_control: bool,
}

/// The decoded content of the `quorate-log` file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogFormat {
    /// The identity of the log.
    pub identity: LogIdentity,
    /// The log version, which may have the flag for access control.
    pub version: u8,
    /// Whether the voters are stored in the log.
    pub stores_voter_set: bool,
}

/// Encodes the `quorate-log` file for a log with statically configured voters.
#[must_use]
pub fn encode_log_identity(identity: LogIdentity) -> Vec<u8> {
    encode(0, identity)
}

/// Encodes the `quorate-log` file for a log that stores its voter set.
#[must_use]
pub fn encode_log_identity_with_voters(identity: LogIdentity) -> Vec<u8> {
    encode(1, identity)
}

fn encode(version: u8, identity: LogIdentity) -> Vec<u8> {
    let format = LogFormat {
        identity,
        version,
        stores_voter_set: version > 0,
    };
    format.encode()
}

/// Decodes the log identity from a `quorate-log` file.
///
/// # Errors
/// Fails if the content is malformed or its version is unknown.
pub fn decode_log_identity(bytes: &[u8]) -> Result<LogIdentity, FileFormatError> {
    LogFormat::decode(bytes).map(|format| format.identity)
}

/// Returns whether a `quorate-log` file declares that the log stores its voter set.
///
/// # Errors
/// See [`decode_log_identity`].
pub fn decode_names_voters(bytes: &[u8]) -> Result<bool, FileFormatError> {
    LogFormat::decode(bytes).map(|format| format.stores_voter_set)
}

impl LogFormat {
    /// Returns the contents of the file.
    pub fn encode(self) -> Vec<u8> {
        let number = log_version_number(self.version);
        let json = Json {
            version: number.into(),
            access_control: number != self.version,
            log_id: encode_uuid(self.identity.0),
            fixed_voters: self.version > 0 && !self.stores_voter_set,
        };
        let text = serde_json::to_string(&json).expect("numbers and strings");
        (text + "\n").into_bytes()
    }

    /// Parses the contents of the file, and refuses a version that this release cannot read.
    pub fn decode(bytes: &[u8]) -> Result<Self, FileFormatError> {
        let json: Json =
            serde_json::from_slice(bytes).map_err(|e| malformed_file_error(e.to_string()))?;
        let version = u8::try_from(json.version).ok();
        let version = version.filter(|version| *version <= LOG_VERSION_MAX);
        let mut version = version.ok_or(FileFormatError::Version(json.version))?;
        if json.access_control {
            version = combine_log_versions(version, LOG_VERSION_ACCESS_CONTROL);
        }
        let invalid =
            || malformed_file_error(format!("log_id '{}' is not a valid id", json.log_id));
        Ok(Self {
            identity: LogIdentity(decode_uuid(&json.log_id).ok_or_else(invalid)?),
            version,
            stores_voter_set: version > 0 && !json.fixed_voters,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identity_round_trips_and_a_truncated_file_is_refused() {
        let identity = LogIdentity([7; 16]);
        let bytes = encode_log_identity(identity);
        assert_eq!(decode_log_identity(&bytes), Ok(identity));
        for end in 0..bytes.len() - 1 {
            assert!(decode_log_identity(&bytes[..end]).is_err());
        }
        let named = encode_log_identity_with_voters(identity);
        assert_eq!(decode_log_identity(&named), Ok(identity));
        assert_eq!(decode_names_voters(&named), Ok(true));
        assert_eq!(decode_names_voters(&bytes), Ok(false));
        let locked = LogFormat {
            identity,
            version: 1,
            stores_voter_set: false,
        };
        assert_eq!(LogFormat::decode(&locked.encode()), Ok(locked));
        let later = decode_log_identity(b"{\"version\":6,\"log_id\":\"\"}");
        assert_eq!(later, Err(FileFormatError::Version(6)));
    }
}
