//! The `meta.properties` file, which records the node and cluster that own a data directory
//! (Kafka's `MetaProperties`, version 1).
//!
//! Formatting writes the file. A cluster ID that was left open is filled in once it has been
//! learned from the quorum. Files written by Kafka can be read, and unknown keys are ignored, as in
//! Kafka. This module does not decide whether a node may start.

use jiff::Timestamp;
pub use quorate_net::raft_wire::CLUSTER_FROM_QUORUM as FROM_QUORUM;
use quorate_storage::{Disk, FileDisk, replace_file, write_and_fsync};

/// The name of the marker file that prevents an embedded node from restarting after its state
/// machine has diverged.
pub const DIVERGENCE_MARKER_FILE: &str = "state-differs";

use crate::uuid;
use quorate_properties as properties;
use quorate_properties::{PropertiesError, decode_properties};
use quorate_raft::NodeId;
use std::fs;
use std::io::{self};
use std::path::{Path, PathBuf};
use thiserror::Error;

/// The name of the identity file in a data directory.
pub const FILE_NAME: &str = "meta.properties";

/// The identity of a data directory, as stored in `meta.properties`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Meta {
    /// The ID shared by all nodes of the cluster (`cluster.id`). It can be any text, but is usually
    /// 22 base64url characters.
    pub cluster_id: String,
    /// The ID of the node that owns the directory (`node.id`).
    pub node_id: NodeId,
    /// The globally unique ID of this data directory (`directory.id`).
    pub directory_id: [u8; 16],
}

/// An error in reading or parsing `meta.properties`.
#[derive(Debug, Error)]
pub enum MetaError {
    /// The `meta.properties` file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Read {
        /// The path of the `meta.properties` file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The file is not valid `.properties` syntax.
    #[error("{}:{}: {source}", path.display(), source.line())]
    Syntax {
        /// The path of the `meta.properties` file.
        path: PathBuf,
        /// The syntax error, including its line number.
        source: PropertiesError,
    },
    /// The file has an unsupported format version.
    #[error(
        "{} has version {version:?}, but this release supports only 1. Start the release that \
         wrote the file, or a newer one",
        path.display()
    )]
    UnknownVersion {
        /// The path of the `meta.properties` file.
        path: PathBuf,
        /// The format version found in the file.
        version: String,
    },
    /// A required key is missing or empty.
    #[error("{} has no {key}. Restore the file", path.display())]
    MissingKey {
        /// The path of the `meta.properties` file.
        path: PathBuf,
        /// The name of the missing key.
        key: &'static str,
    },
    /// A key has a malformed value.
    #[error(
        "{}: {key} is {value:?}, which is not a valid {expected}. Restore the file",
        path.display()
    )]
    InvalidValue {
        /// The path of the `meta.properties` file.
        path: PathBuf,
        /// The key whose value is malformed.
        key: &'static str,
        /// The malformed value found in the file.
        value: String,
        /// A description of the expected value.
        expected: &'static str,
    },
}

impl Meta {
    /// Parses the contents of a `meta.properties` file. `path` is used in error messages.
    ///
    /// # Errors
    /// Fails if the syntax is invalid, the version is not 1, or a key is missing or malformed.
    pub fn parse(path: &Path, text: &str) -> Result<Self, MetaError> {
        let syntax = |source| MetaError::Syntax {
            path: path.to_owned(),
            source,
        };
        let properties = properties::parse(text).map_err(syntax)?;
        let get = |key: &'static str| {
            let found = properties.iter().find(|property| property.key == key);
            found
                .map(|property| property.value.trim())
                .filter(|value| !value.is_empty())
                .ok_or_else(|| MetaError::MissingKey {
                    path: path.to_owned(),
                    key,
                })
        };
        let invalid = |key, value: &str, expected| MetaError::InvalidValue {
            path: path.to_owned(),
            key,
            value: value.to_owned(),
            expected,
        };
        match get("version")? {
            "1" => {}
            version => {
                return Err(MetaError::UnknownVersion {
                    path: path.to_owned(),
                    version: version.to_owned(),
                });
            }
        }
        let node_id = get("node.id")?;
        let directory_id = get("directory.id")?;
        let node = node_id.parse().ok().filter(|id: &NodeId| *id >= 0);
        // The all-zero ID is reserved to mean "no directory".
        let directory = uuid::decode(directory_id).filter(|id| *id != [0; 16]);
        Ok(Self {
            cluster_id: get("cluster.id")?.to_owned(),
            node_id: node.ok_or_else(|| invalid("node.id", node_id, "node id"))?,
            directory_id: directory
                .ok_or_else(|| invalid("directory.id", directory_id, "22-character id"))?,
        })
    }

    /// Serializes the identity as `meta.properties` text, with a Java-style timestamp comment for
    /// `written_at_s` (seconds since the Unix epoch).
    #[must_use]
    pub fn encode(&self, written_at_s: u64) -> String {
        let node_id = self.node_id.to_string();
        let directory_id = uuid::encode(self.directory_id);
        properties::write(
            &["", &java_date(written_at_s)],
            &[
                ("node.id", &node_id),
                ("directory.id", &directory_id),
                ("version", "1"),
                ("cluster.id", &self.cluster_id),
            ],
        )
    }

    /// Reads the identity of the data directory `dir`. Returns `None` if the directory or its
    /// `meta.properties` does not exist.
    ///
    /// # Errors
    /// Fails if the file exists but is unreadable or invalid.
    pub fn read(dir: &Path) -> Result<Option<Self>, MetaError> {
        let path = dir.join(FILE_NAME);
        match fs::read(&path) {
            Ok(bytes) => match decode_properties(&bytes) {
                Ok(text) => Self::parse(&path, &text).map(Some),
                Err(source) => Err(MetaError::Syntax { path, source }),
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(MetaError::Read { path, source }),
        }
    }

    /// Stores the cluster ID learned from the quorum in `dir`, unless the directory already has
    /// one.
    ///
    /// # Errors
    /// Fails if the file cannot be read or written.
    pub fn adopt_cluster(dir: &Path, cluster_id: &str, now_s: u64) -> io::Result<()> {
        let meta = Self::read(dir).map_err(io::Error::other)?;
        match meta.filter(|meta| meta.cluster_id == FROM_QUORUM) {
            Some(mut meta) => {
                cluster_id.clone_into(&mut meta.cluster_id);
                meta.write(dir, now_s)
            }
            None => Ok(()),
        }
    }

    /// Returns the cluster ID, or `None` if it has yet to be learned from the quorum.
    #[must_use]
    pub fn known_cluster_id(&self) -> Option<&str> {
        Some(&*self.cluster_id).filter(|id| *id != FROM_QUORUM)
    }

    /// Writes `meta.properties` into `dir` atomically and durably.
    ///
    /// # Errors
    /// Returns any I/O error.
    pub fn write(&self, dir: &Path, written_at_s: u64) -> io::Result<()> {
        write_durably(dir, FILE_NAME, self.encode(written_at_s).as_bytes())
    }
}

/// Atomically and durably replaces the file `name` in `dir`.
///
/// # Errors
/// Returns any I/O error.
pub fn write_durably(dir: &Path, name: &str, content: &[u8]) -> io::Result<()> {
    replace_file(&FileDisk, &dir.join(name), |new| {
        write_and_fsync(&FileDisk, new, content)
    })
}

/// Fsyncs `dir`, which makes file creations and renames in it durable.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    FileDisk.sync_dir(dir)
}

/// Formats a Unix time in UTC like `java.util.Date.toString`, for example
/// `Mon Nov 30 16:47:11 UTC 2026`.
#[must_use]
pub fn java_date(unix_s: u64) -> String {
    let at = Timestamp::from_second(unix_s.cast_signed()).unwrap_or(Timestamp::MAX);
    at.strftime("%a %b %d %H:%M:%S UTC %Y").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A `meta.properties` file written by `kafka-storage format` in Kafka 4.4.0.
    const GOLDEN: &str = "#\n#Mon Nov 30 16:47:11 UTC 2026\nnode.id=7\n\
        directory.id=HSf8pubbSH2hrykbyaOraA\nversion=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\n";
    const GOLDEN_TIME: u64 = 1_796_057_231;

    fn parse(text: &str) -> Result<Meta, String> {
        Meta::parse(Path::new("/d/meta.properties"), text).map_err(|error| error.to_string())
    }

    #[test]
    fn kafkas_file_is_read_and_written_byte_for_byte() {
        let meta = parse(GOLDEN).unwrap();
        assert_eq!(meta.node_id, 7);
        assert_eq!(meta.cluster_id, "MkU3OEVBNTcwNTJENDM2Qg");
        assert_eq!(meta.encode(GOLDEN_TIME), GOLDEN);
    }

    #[test]
    fn timestamps_are_formatted_as_correct_calendar_dates() {
        for (unix_s, date) in [
            (0, "Thu Jan 01 00:00:00 UTC 1970"),
            (951_782_400, "Tue Feb 29 00:00:00 UTC 2000"),
            (1_735_689_599, "Tue Dec 31 23:59:59 UTC 2024"),
            (4_107_542_400, "Mon Mar 01 00:00:00 UTC 2100"),
        ] {
            assert_eq!(java_date(unix_s), date);
        }
    }

    #[test]
    fn unknown_keys_are_skipped() {
        assert!(parse(&format!("{GOLDEN}future.key=1\n")).is_ok());
    }

    /// Conformance 1.
    #[test]
    fn parse_errors_report_the_file_and_the_key() {
        for (from, to, says) in [
            ("version=1\n", "", "has no version"),
            ("version=1", "version=2", "version \"2\""),
            ("cluster.id=M", "cluster=M", "has no cluster.id"),
            ("node.id=7", "node.id=-7", "node.id is \"-7\""),
            ("node.id=7", "broker.id=7", "has no node.id"),
            ("HSf8pubb", "HSf8", "directory.id is \"HSf8SH2"),
            (
                "HSf8pubbSH2hrykbyaOraA",
                "AAAAAAAAAAAAAAAAAAAAAA",
                "directory.id is \"AAAA",
            ),
            (
                "version=1",
                "version=1\nversion=1",
                "is already set on line 5",
            ),
        ] {
            assert!(GOLDEN.contains(from));
            let fault = parse(&GOLDEN.replace(from, to)).unwrap_err();
            assert!(fault.contains(says), "{says}: {fault}");
            assert!(fault.contains("/d/meta.properties"), "{fault}");
        }
    }

    #[test]
    fn a_written_file_is_read_back_and_leaves_no_temporary_one() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(Meta::read(dir.path()).unwrap(), None);
        let meta = parse(GOLDEN).unwrap();
        meta.write(dir.path(), GOLDEN_TIME).unwrap();
        assert_eq!(Meta::read(dir.path()).unwrap(), Some(meta));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn an_unreadable_file_is_not_treated_as_missing() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join(FILE_NAME)).unwrap();
        assert!(matches!(
            Meta::read(dir.path()),
            Err(MetaError::Read { .. })
        ));
    }
}
