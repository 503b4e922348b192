//! Blocking requests for the objects under one prefix of a bucket.
//!
//! The library follows the pages of a listing, retries with backoff, and resumes a download that
//! has broken off.

use super::{refusal, settings};
use crate::error::ArchiveError;
use crate::store::Tail;
use bytes::Bytes;
use futures_util::stream::{BoxStream, StreamExt, TryStreamExt};
use object_store::aws::AmazonS3;
use object_store::path::Path as Key;
use object_store::{
    Error, GetOptions, GetRange, ObjectStore, ObjectStoreExt, PutMode, UpdateVersion,
};
use std::io::{self, Read};
use std::ops::Range;
use std::sync::LazyLock;
use std::{fmt, panic, thread};
use tokio::runtime::{Builder, Runtime};

/// How often a conditional write is sent if its connection breaks. The library gives up at once.
const CONDITIONAL_ATTEMPTS_MAX: u32 = 3;

/// Waits for `future` on another thread, because the caller may be within a runtime of its own.
fn block_on<T: Send>(future: impl Future<Output = T> + Send) -> T {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_all().build();
        runtime.expect("the process can start a thread")
    });
    let joined = thread::scope(|scope| scope.spawn(|| RUNTIME.block_on(future)).join());
    joined.unwrap_or_else(|payload| panic::resume_unwind(payload))
}

pub(super) struct Client {
    pub(super) s3: AmazonS3,
    prefix: String,
    /// The URL of the archive, for messages.
    url: String,
}

// The library's own output has the settings, some of which are secret.
impl fmt::Debug for Client {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.url)
    }
}

impl Client {
    pub(super) fn new(bucket: &str, prefix: &str) -> Result<Self, ArchiveError> {
        let url = format!("s3://{bucket}/{prefix}");
        let url = url.trim_end_matches('/').to_owned();
        let s3 = block_on(settings::connect(bucket));
        let s3 =
            s3.map_err(|reason| ArchiveError::Request(format!("cannot use {url}: {reason}")))?;
        let prefix = prefix.to_owned();
        Ok(Self { s3, prefix, url })
    }

    pub(super) fn refuse(&self, reason: &str) -> ArchiveError {
        ArchiveError::Request(format!("cannot use {}: {reason}", self.url))
    }

    pub(super) fn key(&self, name: &str) -> Result<Key, ArchiveError> {
        Key::parse(format!("{}/{name}", self.prefix)).map_err(|_| {
            self.refuse("the prefix must not have `//`, `.`, `..` or a control character")
        })
    }

    /// Waits for a request that does `operation` to the object `name`.
    pub(super) fn run<T: Send>(
        &self,
        operation: &'static str,
        name: &str,
        request: impl Future<Output = Result<T, Error>> + Send,
    ) -> Result<T, ArchiveError> {
        let url = format!("{}/{name}", self.url);
        block_on(request).map_err(|error| refusal::convert(operation, &url, &error))
    }

    pub(super) fn list(&self, directory: &str) -> Result<Vec<String>, ArchiveError> {
        let key = self.key(directory)?;
        let listed = self.run("list", directory, self.s3.list_with_delimiter(Some(&key)))?;
        let objects = listed.objects.iter().map(|object| &object.location);
        // Some tools represent a directory by an object whose key ends with a slash.
        let entries = (objects.chain(&listed.common_prefixes)).filter(|entry| **entry != key);
        let names = entries.filter_map(Key::filename);
        Ok(names.map(str::to_owned).collect())
    }

    /// Returns the version and the content of an object, if it exists.
    pub(super) fn get(&self, name: &str) -> Result<Option<(UpdateVersion, Bytes)>, ArchiveError> {
        let key = self.key(name)?;
        self.run("read", name, async {
            let object = match self.s3.get(&key).await {
                Err(error) if refusal::is_missing(&error) => return Ok(None),
                object => object?,
            };
            let version = UpdateVersion {
                e_tag: object.meta.e_tag.clone(),
                version: None,
            };
            Ok(Some((version, object.bytes().await?)))
        })
    }

    pub(super) fn read_tail(&self, name: &str, count: u64) -> Result<Option<Tail>, ArchiveError> {
        let key = self.key(name)?;
        let options = GetOptions {
            range: Some(GetRange::Suffix(count)),
            ..GetOptions::default()
        };
        self.run("read", name, async {
            let (offset, bytes) = match self.s3.get_opts(&key, options).await {
                Ok(object) => (object.range.start, object.bytes().await?.into()),
                Err(error) if refusal::is_missing(&error) => return Ok(None),
                Err(error) if refusal::is_unanswered(&error) => return Err(error),
                // Stores refuse a range of an empty object, each in its own way.
                Err(error) => match self.s3.head(&key).await {
                    Ok(object) if object.size == 0 => (0, Vec::new()),
                    _ => return Err(error),
                },
            };
            Ok(Some(Tail { offset, bytes }))
        })
    }

    pub(super) fn read(
        &self,
        name: &str,
        range: Range<u64>,
    ) -> Result<Box<dyn Read>, ArchiveError> {
        let key = self.key(name)?;
        let options = GetOptions {
            range: Some(range.into()),
            ..GetOptions::default()
        };
        let object = self.run("read", name, self.s3.get_opts(&key, options))?;
        Ok(Box::new(Download {
            url: format!("{}/{name}", self.url),
            chunks: object.into_stream(),
            chunk: Bytes::new(),
        }))
    }

    pub(super) fn put(&self, name: &str, content: Bytes) -> Result<(), ArchiveError> {
        let key = self.key(name)?;
        (self.run("write", name, self.s3.put(&key, content.into()))).map(drop)
    }

    /// Writes an object, and returns its new version. Returns `None` if the condition is false,
    /// which an earlier attempt of the same call may have caused.
    pub(super) fn put_if(
        &self,
        name: &str,
        content: &Bytes,
        condition: &PutMode,
    ) -> Result<Option<UpdateVersion>, ArchiveError> {
        let key = self.key(name)?;
        self.run("write", name, async {
            let mut attempts = 0;
            loop {
                attempts += 1;
                let (payload, options) = (content.clone().into(), condition.clone().into());
                return match self.s3.put_opts(&key, payload, options).await {
                    Ok(written) => Ok(Some(written.into())),
                    Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => Ok(None),
                    Err(error)
                        if refusal::is_unanswered(&error)
                            && attempts < CONDITIONAL_ATTEMPTS_MAX =>
                    {
                        continue;
                    }
                    Err(error) => Err(error),
                };
            }
        })
    }

    pub(super) fn copy(&self, from: &str, to: &str) -> Result<(), ArchiveError> {
        let (source, target) = (self.key(from)?, self.key(to)?);
        self.run("write", to, self.s3.copy(&source, &target))
    }

    pub(super) fn delete(&self, name: &str) -> Result<(), ArchiveError> {
        let key = self.key(name)?;
        self.run("delete", name, self.s3.delete(&key))
    }

    /// Deletes all objects below `directory`, with one request for each thousand.
    pub(super) fn delete_all(&self, directory: &str) -> Result<(), ArchiveError> {
        let key = self.key(directory)?;
        self.run("delete", directory, async {
            let keys = self.s3.list(Some(&key)).map_ok(|object| object.location);
            let deleted = self.s3.delete_stream(keys.boxed());
            deleted.try_for_each(|_| async { Ok(()) }).await
        })
    }
}

struct Download {
    url: String,
    chunks: BoxStream<'static, Result<Bytes, Error>>,
    chunk: Bytes,
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            match block_on(self.chunks.try_next()) {
                Ok(Some(chunk)) => self.chunk = chunk,
                Ok(None) => return Ok(0),
                Err(error) => {
                    return Err(io::Error::other(refusal::convert(
                        "read", &self.url, &error,
                    )));
                }
            }
        }
        let count = buffer.len().min(self.chunk.len());
        buffer[..count].copy_from_slice(&self.chunk.split_to(count));
        Ok(count)
    }
}
