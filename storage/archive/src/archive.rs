//! Opens the directory or the bucket that a command names.

use crate::bucket::Bucket;
use crate::directory::Directory;
use crate::error::ArchiveError;
use crate::store::Store;
use std::path::{self, Path, PathBuf};
use std::sync::Arc;

/// The place of an archive.
#[derive(Clone, Debug)]
pub(crate) struct Archive {
    location: PathBuf,
    pub(crate) store: Arc<dyn Store>,
}

impl Archive {
    /// Opens `location`, which is a directory or `s3://BUCKET/PREFIX`.
    pub(crate) fn open(location: &Path) -> Result<Self, ArchiveError> {
        let store: Arc<dyn Store> = match bucket_and_prefix(location)? {
            Some((bucket, prefix)) => Arc::new(Bucket::open(bucket, prefix)?),
            None => Arc::new(Directory::new(location)),
        };
        let location = location.to_owned();
        Ok(Self { location, store })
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

/// Splits the URL of a bucket, or returns `None` for a directory. Anything else that looks like a
/// URL is refused, because a backup in a local directory named `gs:` would go unnoticed.
fn bucket_and_prefix(location: &Path) -> Result<Option<(&str, &str)>, ArchiveError> {
    let Some((scheme, rest)) = location.to_str().and_then(|text| text.split_once(':')) else {
        return Ok(None);
    };
    let is_s3 = scheme.trim().eq_ignore_ascii_case("s3");
    if !is_s3 && (scheme.contains('/') || !rest.starts_with("//")) {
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
            "an archive is a directory or s3://BUCKET/PREFIX. Put the address of a server other \
             than Amazon's into AWS_ENDPOINT_URL, and the keys into AWS_ACCESS_KEY_ID and \
             AWS_SECRET_ACCESS_KEY"
                .to_owned(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistyped_url_is_refused_instead_of_becoming_a_directory() {
        let parsed = |text| bucket_and_prefix(Path::new(text)).ok();
        assert_eq!(parsed("s3://b/one/two/"), Some(Some(("b", "one/two"))));
        assert_eq!(parsed("S3://b\r"), Some(Some(("b", ""))));
        for directory in ["/var/a", "at-12:30", "./s3://b", "s3"] {
            assert_eq!(parsed(directory), Some(None), "{directory}");
        }
        for url in ["s3:/b", "s3:host/b", "s3://", "gs://b", "s3://id:key@b/p"] {
            assert_eq!(parsed(url), None, "{url}");
        }
    }
}
