//! Opens the directory or the bucket that a command names.

use crate::bucket::Bucket;
use crate::commit::{COMMIT_NAME, Commit};
use crate::directory::Directory;
use crate::error::ArchiveError;
use crate::small_files::SmallFiles;
use crate::store::{Store, Tail};
use std::env;
use std::ffi::OsString;
use std::io::Read;
use std::ops::Range;
use std::path::{self, Path, PathBuf};
use std::sync::Arc;

/// More than the size of any commit, which has at most one part of an upload.
const COMMIT_BYTES_MAX: u64 = 32 << 20;

/// The place of an archive.
#[derive(Clone, Debug)]
pub struct Archive {
    pub(crate) location: PathBuf,
    pub(crate) store: Arc<dyn Store>,
    /// The last commit, if its file is not listed. That file is then read through the commit.
    pub(crate) unlisted: Option<Arc<Commit>>,
    /// The small files that have been read, if they are worth keeping for the next pass.
    pub(crate) small_files: Option<Arc<SmallFiles>>,
}

impl Archive {
    /// Opens `location`, which is a directory or `s3://BUCKET/PREFIX`.
    pub(crate) fn open(location: &Path) -> Result<Self, ArchiveError> {
        let as_text = |(name, value): (OsString, OsString)| {
            name.into_string().ok().zip(value.into_string().ok())
        };
        Self::with_variables(location, env::vars_os().filter_map(as_text))
    }

    /// Opens a directory, or a bucket with these `AWS_*` variables instead of the environment's.
    ///
    /// # Errors
    /// Fails if `location` is neither, or if the variables are wrong or give no credentials.
    pub fn with_variables(
        location: &Path,
        variables: impl IntoIterator<Item = (impl Into<String>, String)>,
    ) -> Result<Self, ArchiveError> {
        let variables = (variables.into_iter()).map(|(name, value)| (name.into(), value));
        let store: Arc<dyn Store> = match bucket_and_prefix(location)? {
            Some((bucket, prefix)) => Arc::new(Bucket::open(bucket, prefix, variables.collect())?),
            None => Arc::new(Directory::new(location)),
        };
        Ok(Self {
            location: location.to_owned(),
            store,
            unlisted: None,
            small_files: None,
        })
    }

    /// Reads the last commit of a bucket, or of a copy of one. A restore can do without it.
    pub(crate) fn last_commit(&self) -> Option<Commit> {
        let record = self.store.read_tail(COMMIT_NAME, COMMIT_BYTES_MAX);
        let record = record.inspect_err(|error| {
            tracing::warn!("a loss of the newest files would go unnoticed: {error}");
        });
        Commit::decode(&record.ok()??.bytes.into())
    }

    fn unlisted_commit_of(&self, name: &str) -> Option<&Commit> {
        (self.unlisted.as_deref()).filter(|commit| commit.name == name)
    }

    /// Reads at least `count` bytes from the end of a file, or all of it. Returns `None` if the
    /// file is missing.
    pub(crate) fn read_tail(&self, name: &str, count: u64) -> Result<Option<Tail>, ArchiveError> {
        let tail = match self.unlisted_commit_of(name) {
            None => None,
            Some(Commit {
                uploaded: Some(uploaded),
                ..
            }) => self.store.read_tail(uploaded, count)?,
            Some(commit) => Some(Tail {
                offset: 0,
                bytes: commit.content.to_vec(),
            }),
        };
        // An upload is deleted only after the file has got its name.
        tail.map_or_else(|| self.store.read_tail(name, count), |tail| Ok(Some(tail)))
    }

    /// Streams a part of a file that begins before its tail.
    pub(crate) fn read(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> Result<Box<dyn Read + '_>, ArchiveError> {
        let uploaded = (self.unlisted_commit_of(name)).and_then(|commit| commit.uploaded.as_ref());
        match uploaded.map(|uploaded| self.store.read(uploaded, range.clone())) {
            Some(Ok(reader)) => Ok(reader),
            _ => self.store.read(name, range),
        }
    }

    /// Returns the path or URL by which messages name a file.
    pub(crate) fn join(&self, name: impl AsRef<Path>) -> PathBuf {
        self.location.join(name)
    }

    pub(crate) fn display(&self) -> path::Display<'_> {
        self.location.display()
    }
}

/// Returns whether `location` names a bucket.
#[must_use]
pub fn is_bucket(location: &Path) -> bool {
    matches!(bucket_and_prefix(location), Ok(Some(_)))
}

/// Returns whether a colon between `before` and `after` is part of a time, such as `12:30`.
fn is_within_time(before: &str, after: &str) -> bool {
    let digits_before = before.bytes().rev().take_while(u8::is_ascii_digit);
    let digits_after = after.bytes().take_while(u8::is_ascii_digit);
    digits_before.count() == 2 && digits_after.count() == 2 && !before.contains(['.', '@'])
}

/// Splits the URL of a bucket, or returns `None` for a directory. Like `scp` and `rclone`, this
/// takes a colon before the first slash for a remote address. Such an address is refused, because
/// a backup in a local directory named `offsite:` would go unnoticed.
fn bucket_and_prefix(location: &Path) -> Result<Option<(&str, &str)>, ArchiveError> {
    let Some((scheme, rest)) = location.to_str().and_then(|text| text.split_once(':')) else {
        return Ok(None);
    };
    let is_s3 = scheme.trim().eq_ignore_ascii_case("s3");
    if !is_s3 && (scheme.contains('/') || is_within_time(scheme, rest)) {
        return Ok(None);
    }
    let is_in_name = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    let parts = rest.trim_end().strip_prefix("//").filter(|_| is_s3);
    match parts.map(|parts| parts.split_once('/').unwrap_or((parts, ""))) {
        Some((bucket, prefix)) if !bucket.is_empty() && bucket.chars().all(is_in_name) => {
            Ok(Some((bucket, prefix.trim_matches('/'))))
        }
        // The text is not repeated, because it may have a password.
        _ => Err(ArchiveError::Refused(
            "an archive is a directory or s3://BUCKET/PREFIX, and not the address of another \
             tool. Put the address of a server other than Amazon's into AWS_ENDPOINT_URL, and the \
             keys into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. If you mean a local directory \
             with a colon in its name, begin with ./"
                .to_owned(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistyped_url_or_address_of_another_tool_is_refused_instead_of_becoming_a_directory() {
        let parsed = |text| bucket_and_prefix(Path::new(text)).ok();
        assert_eq!(parsed("s3://b/one/two/"), Some(Some(("b", "one/two"))));
        assert_eq!(parsed("S3://b\r"), Some(Some(("b", ""))));
        for directory in [
            "/var/a",
            "at-12:30",
            "2027-01-31T14:05:00/q",
            "./s3://b",
            "a/b:c",
            "s3",
        ] {
            assert_eq!(parsed(directory), Some(None), "{directory}");
        }
        for url in ["s3:/b", "s3:host/b", "s3://", "gs://b", "s3://id:key@b/p"] {
            assert_eq!(parsed(url), None, "{url}");
        }
        for remote in [
            "offsite:b/q",
            "me@host:/q",
            "b2:b:q",
            "gs:/b",
            ":sftp:q",
            "10.0.0.12:80/b",
        ] {
            assert_eq!(parsed(remote), None, "{remote}");
        }
    }
}
