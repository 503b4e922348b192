//! Blocking requests for the objects under one prefix of a bucket.
//!
//! A bucket with Object Lock refuses a write without a checksum, and some other stores refuse a
//! write with one. So checksums are off until the store asks for them.

use super::retry::{Retries, block_on, retry};
use super::{refusal, settings};
use crate::error::ArchiveError;
use crate::store::Tail;
use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt, TryStreamExt};
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore};
use object_store::path::Path as Key;
use object_store::{
    Error, GetOptions, GetRange, GetResult, ObjectStore, ObjectStoreExt, PutMode, UpdateVersion,
};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::{self, Read};
use std::ops::Range;
use std::sync::OnceLock;

/// The number of keys that S3 lists or deletes in one request.
const KEYS_PER_REQUEST: usize = 1000;

pub(super) struct Client {
    builder: AmazonS3Builder,
    plain: AmazonS3,
    with_checksums: OnceLock<AmazonS3>,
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
    pub(super) fn new(
        bucket: &str,
        prefix: &str,
        variables: BTreeMap<String, String>,
    ) -> Result<Self, ArchiveError> {
        let url = format!("s3://{bucket}/{prefix}");
        let url = url.trim_end_matches('/').to_owned();
        let (builder, plain) = settings::connect(bucket, variables)
            .map_err(|reason| ArchiveError::Request(format!("cannot use {url}: {reason}")))?;
        Ok(Self {
            builder,
            plain,
            with_checksums: OnceLock::new(),
            prefix: prefix.to_owned(),
            url,
        })
    }

    pub(super) fn refuse(&self, reason: &str) -> ArchiveError {
        ArchiveError::Request(format!("cannot use {}: {reason}", self.url))
    }

    pub(super) fn key(&self, name: &str) -> Result<Key, ArchiveError> {
        Key::parse(format!("{}/{name}", self.prefix)).map_err(|_| {
            self.refuse("the prefix must not have `//`, `.`, `..` or a control character")
        })
    }

    fn name_of<'a>(&self, key: &'a Key) -> &'a str {
        let name = key.as_ref().strip_prefix(&self.prefix);
        name.unwrap_or_default().trim_start_matches('/')
    }

    pub(super) fn sends_checksums(&self) -> bool {
        self.with_checksums.get().is_some()
    }

    fn send<'a, T: Send, Request: Future<Output = Result<T, Error>> + Send>(
        &'a self,
        mut request: impl FnMut(&'a AmazonS3) -> Request,
    ) -> Result<T, Error> {
        loop {
            match retry(|| request(self.with_checksums.get().unwrap_or(&self.plain))) {
                Err(error) if refusal::demands_checksum(&error) && !self.sends_checksums() => {
                    let builder = self.builder.clone();
                    let s3 = builder.with_checksum_algorithm(Checksum::SHA256).build()?;
                    self.with_checksums.get_or_init(|| s3);
                }
                result => return result,
            }
        }
    }

    fn explain(&self, operation: &'static str, name: &str, error: &Error) -> ArchiveError {
        refusal::convert(operation, &format!("{}/{name}", self.url), error)
    }

    /// Sends a request that does `operation` to the object `name`, with retries.
    pub(super) fn run<'a, T: Send, Request: Future<Output = Result<T, Error>> + Send>(
        &'a self,
        operation: &'static str,
        name: &str,
        request: impl FnMut(&'a AmazonS3) -> Request,
    ) -> Result<T, ArchiveError> {
        (self.send(request)).map_err(|error| self.explain(operation, name, &error))
    }

    fn list_page(
        &self,
        directory: &str,
        mut options: PaginatedListOptions,
    ) -> Result<PaginatedListResult, ArchiveError> {
        let prefix = format!("{}/", self.key(directory)?);
        let prefix = (prefix != "/").then_some(&*prefix);
        self.run("list", directory, |s3| {
            let page = s3.list_paginated(prefix, options.clone());
            // A page cannot be resumed, so each retry asks for a smaller one.
            options.max_keys = Some(options.max_keys.unwrap_or(KEYS_PER_REQUEST).div_ceil(2));
            page
        })
    }

    pub(super) fn list(&self, directory: &str) -> Result<Vec<String>, ArchiveError> {
        let (key, mut names) = (self.key(directory)?, BTreeSet::new());
        let mut options = PaginatedListOptions {
            delimiter: Some("/".into()),
            ..PaginatedListOptions::default()
        };
        loop {
            let page = self.list_page(directory, options.clone())?;
            let objects = page.result.objects.iter().map(|object| &object.location);
            // Some tools represent a directory by an object whose key ends with a slash.
            let entries = (objects.chain(&page.result.common_prefixes)).filter(|one| **one != key);
            names.extend(entries.filter_map(Key::filename).map(str::to_owned));
            options.page_token = page.page_token.filter(|token| !token.is_empty());
            if options.page_token.is_none() {
                return Ok(Vec::from_iter(names));
            }
        }
    }

    /// Returns the name of the first object with content that sorts after `directory`.
    pub(super) fn first_object_after(
        &self,
        directory: &str,
    ) -> Result<Option<String>, ArchiveError> {
        let mut options = PaginatedListOptions {
            offset: Some(self.key(directory)?.to_string()),
            max_keys: Some(KEYS_PER_REQUEST / 10),
            ..PaginatedListOptions::default()
        };
        loop {
            let page = self.list_page("", options.clone())?;
            if let Some(object) = page.result.objects.iter().find(|object| object.size > 0) {
                return Ok(Some(self.name_of(&object.location).to_owned()));
            }
            options.page_token = page.page_token.filter(|token| !token.is_empty());
            if options.page_token.is_none() {
                return Ok(None);
            }
        }
    }

    fn open(&self, key: &Key, range: Option<GetRange>) -> Result<GetResult, Error> {
        let options = GetOptions::new().with_range(range);
        self.send(|s3| s3.get_opts(key, options.clone()))
    }

    /// Returns the entity tag of an object and a part of its content, if it exists.
    fn fetch(&self, key: &Key, range: Option<&GetRange>) -> Result<Option<(String, Tail)>, Error> {
        let mut retries = Retries::default();
        loop {
            let mut download = match self.open(key, range.cloned()) {
                Err(error) if refusal::is_missing(&error) => return Ok(None),
                object => Download::new(self, key.clone(), object?),
            };
            let (offset, mut bytes) = (download.range.start, Vec::new());
            let result = loop {
                match download.next_chunk() {
                    Ok(Some(chunk)) => bytes.extend_from_slice(&chunk),
                    result => break result,
                }
            };
            if !(matches!(result, Err(Error::Precondition { .. })) && retries.pause()) {
                return result.map(|_| Some((download.tag, Tail { offset, bytes })));
            }
        }
    }

    /// Returns the entity tag and the content of an object, if it exists.
    pub(super) fn get(&self, name: &str) -> Result<Option<(String, Bytes)>, ArchiveError> {
        let fetched = self.fetch(&self.key(name)?, None);
        let fetched = fetched.map_err(|error| self.explain("read", name, &error))?;
        Ok(fetched.map(|(tag, whole)| (tag, whole.bytes.into())))
    }

    pub(super) fn read_tail(&self, name: &str, count: u64) -> Result<Option<Tail>, ArchiveError> {
        let key = self.key(name)?;
        let is_empty = || (self.send(|s3| s3.head(&key))).is_ok_and(|object| object.size == 0);
        match self.fetch(&key, Some(&GetRange::Suffix(count))) {
            Ok(fetched) => Ok(fetched.map(|(_, tail)| tail)),
            // Stores refuse a range of an empty object, each in its own way.
            Err(error) if !refusal::is_unanswered(&error) && is_empty() => {
                Ok(Some(Tail::default()))
            }
            Err(error) => Err(self.explain("read", name, &error)),
        }
    }

    pub(super) fn read(&self, name: &str, range: Range<u64>) -> Result<Download<'_>, ArchiveError> {
        let key = self.key(name)?;
        let object = self.open(&key, Some(range.into()));
        let object = object.map_err(|error| self.explain("read", name, &error))?;
        Ok(Download::new(self, key, object))
    }

    pub(super) fn put(&self, name: &str, content: &Bytes) -> Result<(), ArchiveError> {
        let key = self.key(name)?;
        (self.run("write", name, |s3| s3.put(&key, content.clone().into()))).map(drop)
    }

    /// Writes an object if it has `tag`, or is absent for `None`, and returns its new tag. Returns
    /// `None` if the condition is false, which an earlier attempt of the same call may have caused.
    pub(super) fn put_if(
        &self,
        name: &str,
        content: &Bytes,
        tag: Option<&str>,
    ) -> Result<Option<String>, ArchiveError> {
        let key = self.key(name)?;
        let mode = tag.map_or(PutMode::Create, |tag| {
            PutMode::Update(UpdateVersion {
                e_tag: Some(tag.to_owned()),
                version: None,
            })
        });
        match self.send(|s3| s3.put_opts(&key, content.clone().into(), mode.clone().into())) {
            Ok(written) => Ok(Some(written.e_tag.unwrap_or_default())),
            Err(error) if refusal::is_false_condition(&error) => Ok(None),
            Err(error) => Err(self.explain("write", name, &error)),
        }
    }

    pub(super) fn copy(&self, from: &str, to: &str) -> Result<(), ArchiveError> {
        let (source, target) = (self.key(from)?, self.key(to)?);
        self.run("write", to, |s3| s3.copy(&source, &target))
    }

    /// Deletes objects in the given order, with one request for each thousand.
    pub(super) fn delete(&self, names: &[impl AsRef<str>]) -> Result<(), ArchiveError> {
        for names in names.chunks(KEYS_PER_REQUEST) {
            let keys = names.iter().map(|name| self.key(name.as_ref()));
            let keys: Vec<Key> = keys.collect::<Result<_, _>>()?;
            self.run("delete", names[0].as_ref(), |s3| {
                let keys = stream::iter(keys.clone()).map(Ok);
                s3.delete_stream(keys.boxed()).try_collect::<Vec<_>>()
            })?;
        }
        Ok(())
    }
}

/// A download that continues where its connection has broken, for as long as it makes progress.
pub(super) struct Download<'a> {
    client: &'a Client,
    key: Key,
    tag: String,
    /// The part of the object that has not arrived yet.
    range: Range<u64>,
    chunks: BoxStream<'static, Result<Bytes, Error>>,
    chunk: Bytes,
}

impl<'a> Download<'a> {
    fn new(client: &'a Client, key: Key, object: GetResult) -> Self {
        Self {
            client,
            key,
            tag: object.meta.e_tag.clone().unwrap_or_default(),
            range: object.range.clone(),
            chunks: object.into_stream(),
            chunk: Bytes::new(),
        }
    }

    fn next_chunk(&mut self) -> Result<Option<Bytes>, Error> {
        let mut retries = Retries::default();
        loop {
            match block_on(self.chunks.try_next()) {
                Err(_) if self.range.is_empty() => return Ok(None),
                Err(error) if retries.pause_after(&error) => self.resume()?,
                Ok(Some(chunk)) => {
                    self.range.start += chunk.len() as u64;
                    return Ok(Some(chunk));
                }
                result => return result,
            }
        }
    }

    fn resume(&mut self) -> Result<(), Error> {
        let (client, key) = (self.client, &self.key);
        let rest = client.open(key, Some(self.range.clone().into()));
        match rest {
            Ok(rest) if rest.meta.e_tag.as_deref().unwrap_or_default() == self.tag => {
                self.chunks = rest.into_stream();
                Ok(())
            }
            Err(error) if !refusal::is_outside_object(&error) => Err(error),
            _ => Err(Error::Precondition {
                path: key.to_string(),
                source: "the object was replaced during its download".into(),
            }),
        }
    }
}

impl Read for Download<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            match self.next_chunk() {
                Ok(Some(chunk)) => self.chunk = chunk,
                Ok(None) => return Ok(0),
                Err(error) => {
                    let name = self.client.name_of(&self.key);
                    return Err(io::Error::other(self.client.explain("read", name, &error)));
                }
            }
        }
        let count = buffer.len().min(self.chunk.len());
        buffer[..count].copy_from_slice(&self.chunk.split_to(count));
        Ok(count)
    }
}
