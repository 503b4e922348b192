//! The object `.commit`, with which a run adds its file to a bucket.
//!
//! It names the newest file of the archive, and has either that file's content or the name under
//! which it was uploaded. So a reader can tell whether the newest files are lost, and can read a
//! file that has not got its name yet.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub(crate) const COMMIT_NAME: &str = ".commit";

/// A line of JSON, followed by the content of a small file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Commit {
    /// A random text, by which a run recognizes its commit after a lost response.
    pub(crate) id: String,
    pub(crate) name: String,
    /// Where a large file was uploaded.
    pub(crate) uploaded: Option<String>,
    #[serde(skip)]
    pub(crate) content: Bytes,
}

impl Commit {
    pub(crate) fn encode(&self) -> Bytes {
        let line = serde_json::to_vec(self).expect("a commit is valid JSON");
        [&line, &b"\n"[..], &self.content].concat().into()
    }

    /// Returns `None` for a damaged commit, which the next run simply replaces.
    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let end = record.iter().position(|byte| *byte == b'\n')?;
        Some(Self {
            content: record.slice(end + 1..),
            ..serde_json::from_slice(&record[..end]).ok()?
        })
    }
}
