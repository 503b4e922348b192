//! Stores an archive in a bucket of S3, under the same names as in a directory.
//!
//! A bucket has neither locks nor renames. And a conditional write of the file itself would exclude
//! nobody, because two runs choose different names if they end at different offsets. So a run
//! commits its file by replacing the object `.commit`, on the condition that this has not changed
//! since the run began. Of two runs that began at the same file, only one can do that.
//!
//! Writing the file under its name is then an idempotent step that any run can take. Each run first
//! does so for the last commit, in case its author was killed. No clock is involved, so a killed
//! run delays nobody. A store's report of success proves little, so the file is read back.
//!
//! Pruning only deletes, so it works in a full bucket, and leaves nothing that a replica could
//! misread. The newest files go first, so what remains of a chain can always be restored.
//!
//! | temporary object | purpose |
//! |---|---|
//! | `.commit` | the last commit |
//! | `.probe` | the target of the writes that test whether the store honours conditions |
//! | `.staging/ID` | a large file that waits for its commit, or the first run's test object |
//! | `.staging/ID.open` | the id of a multipart upload, with which a later run can abort it |

mod client;
mod conditions;
mod multipart;
mod refusal;
mod retry;
mod settings;
mod transport;

use crate::commit::{COMMIT_NAME, Commit};
use crate::error::ArchiveError;
use crate::names::{chain_directory_of, is_later};
use crate::store::{Store, Tail, Upload, old_pruning_marker};
use bytes::Bytes;
use client::Client;
use multipart::{Multipart, PART_BYTES};
use retry::Retries;
use std::collections::BTreeMap;
use std::io::Read;
use std::mem::take;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard};

/// How much of a file's end is read back. That has the checksum of the whole content.
const COMPARED_BYTES: usize = 4096;

/// What a run has seen when it began.
#[derive(Debug, Default)]
struct Seen {
    /// The entity tag of `.commit`, if that exists.
    tag: Option<String>,
    /// The temporary objects of uploads. Their runs cannot commit any more once this run has.
    uploads: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct Bucket {
    client: Client,
    seen: Mutex<Seen>,
}

impl Bucket {
    pub(crate) fn open(
        bucket: &str,
        prefix: &str,
        variables: BTreeMap<String, String>,
    ) -> Result<Self, ArchiveError> {
        Ok(Self {
            client: Client::new(bucket, prefix, variables)?,
            seen: Mutex::default(),
        })
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().expect("no thread has panicked")
    }

    /// Makes the requests that only later runs would need, so that an unfit store or login fails
    /// while the operator is watching.
    fn test_later_requests(&self, prunes: bool) -> Result<(), ArchiveError> {
        let (client, name) = (
            &self.client,
            multipart::upload_name(&multipart::random_id()),
        );
        let test_writes = || {
            client.put(&name, &Bytes::from("created"))?;
            let tag = client.get(&name)?.map(|(tag, _)| tag);
            conditions::replace(client, &name, tag.as_deref(), &Bytes::from("replaced"))?;
            let mut upload = Multipart::start(client, &name)?;
            upload.add_part(b"uploaded in parts".to_vec())?;
            upload.complete()
        };
        let (written, deleted) = (test_writes(), client.delete(&[&name]));
        // Another first run removes the test object when it has committed.
        if written.is_err() && client.get(COMMIT_NAME)?.is_some() {
            return Err(client.refuse(refusal::ANOTHER_RUN));
        }
        written?;
        if prunes {
            return deleted;
        }
        warn_of_leftover(deleted);
        Ok(())
    }

    /// Replaces `.commit`, unless another run has done so since this one began.
    fn commit(&self, commit: &Commit) -> Result<(), ArchiveError> {
        let (client, record, mut seen) = (&self.client, commit.encode(), self.seen());
        let replaced = conditions::replace(client, COMMIT_NAME, seen.tag.as_deref(), &record);
        let is_refused = || {
            let found = client.get(COMMIT_NAME);
            found.is_ok_and(|found| found.is_none_or(|(_, other)| other != record))
        };
        if let (Err(_), Some(uploaded)) = (&replaced, &commit.uploaded)
            && is_refused()
        {
            warn_of_leftover(client.delete(&[uploaded]));
        }
        seen.tag = Some(replaced?);
        Ok(())
    }

    fn read_end(&self, name: &str) -> Result<Option<Tail>, ArchiveError> {
        self.client.read_tail(name, COMPARED_BYTES as u64)
    }

    /// Writes a committed file under its name.
    fn complete(&self, commit: &Commit) -> Result<(), ArchiveError> {
        let (client, name) = (&self.client, &commit.name);
        let Some(uploaded) = &commit.uploaded else {
            return client.put(name, &commit.content);
        };
        // The upload is deleted only after some run has completed the commit.
        let Some(end) = self.read_end(uploaded)? else {
            return Ok(());
        };
        let is_copied = || Ok::<_, ArchiveError>(self.read_end(name)?.as_ref() == Some(&end));
        // S3 copies only up to 5 GiB in one request, and a failed copy can have the status 200.
        if is_copied()? || client.copy(uploaded, name).is_ok() && is_copied()? {
            return Ok(());
        }
        let size = end.offset + end.bytes.len() as u64;
        let mut reader = client.read(uploaded, 0..size)?;
        let mut copy = Multipart::start(client, name)?;
        for start in (0..size).step_by(PART_BYTES) {
            let mut part = vec![0; PART_BYTES.min((size - start) as usize)];
            let read = reader.read_exact(&mut part);
            read.map_err(ArchiveError::io("read", uploaded.as_ref()))?;
            copy.add_part(part)?;
        }
        copy.complete()
    }

    /// Completes `commit` in case its run was killed, and returns whether its file exists.
    fn complete_if_needed(&self, commit: &Commit) -> Result<bool, ArchiveError> {
        let exists = || Ok(self.client.read_tail(&commit.name, 1)?.is_some());
        if commit.uploaded.is_none() && exists()? {
            return Ok(true);
        }
        self.complete(commit)?;
        exists()
    }

    /// Checks that a restore would find the file `name`, and that it ends with `end`.
    fn check_stored(&self, name: &str, end: &Tail) -> Result<(), ArchiveError> {
        let (directory, file) = name.rsplit_once('/').expect("a file has a directory");
        let mut retries = Retries::default();
        loop {
            let fault = if self.read_end(name)?.as_ref() != Some(end) {
                "does not return it"
            } else if !self.list(directory)?.iter().any(|entry| entry == file) {
                "does not list it"
            } else {
                return Ok(());
            };
            if !retries.pause() {
                return Err(self.client.refuse(&format!(
                    "the store has accepted {name}, but {fault}. Check the store, and any cache \
                     in front of it"
                )));
            }
        }
    }
}

impl Store for Bucket {
    fn list(&self, directory: &str) -> Result<Vec<String>, ArchiveError> {
        self.client.list(directory)
    }

    fn skip_empty(&self, directory: &str) -> Result<Option<String>, ArchiveError> {
        self.client.first_object_after(directory)
    }

    fn read_tail(&self, name: &str, count: u64) -> Result<Option<Tail>, ArchiveError> {
        self.client.read_tail(name, count)
    }

    fn read(&self, name: &str, range: Range<u64>) -> Result<Box<dyn Read + '_>, ArchiveError> {
        Ok(Box::new(self.client.read(name, range)?))
    }

    fn begin_additions(&self, prunes: bool) -> Result<Option<String>, ArchiveError> {
        let names = self.client.list("")?;
        conditions::check(&self.client)?;
        let (tag, record) = self.client.get(COMMIT_NAME)?.unzip();
        if tag.is_none() {
            self.test_later_requests(prunes)?;
        }
        // In a copy of a bucket, `.commit` can be so old that its chain has been pruned.
        let is_current = |commit: &Commit| {
            let chain = chain_directory_of(&commit.name);
            !names.iter().any(|name| is_later(name, chain))
        };
        let lost = match record.as_ref().and_then(Commit::decode).filter(is_current) {
            Some(commit) if !self.complete_if_needed(&commit)? => Some(commit.name),
            _ => None,
        };
        let uploads = multipart::list(&self.client, &names)?;
        *self.seen() = Seen { tag, uploads };
        Ok(lost)
    }

    fn begin_removals(&self) -> Result<(), ArchiveError> {
        Ok(())
    }

    fn create(&self) -> Result<Box<dyn Upload + '_>, ArchiveError> {
        Ok(Box::new(NewObject {
            bucket: self,
            id: multipart::random_id(),
            buffer: Vec::new(),
            multipart: None,
            end: Tail::default(),
        }))
    }

    fn remove_chain(&self, directory: &str, files: &[String]) -> Result<(), ArchiveError> {
        // A store may delete the objects of one request in any order, so the base gets its own.
        let (base, pieces) = files.split_at(files.len().min(1));
        self.client.delete(&Vec::from_iter(pieces.iter().rev()))?;
        self.client.delete(base)?;
        let marker = old_pruning_marker(directory);
        if self.list("")?.contains(&marker) {
            self.client.delete(&[marker])?;
        }
        Ok(())
    }
}

fn warn_of_leftover(removed: Result<(), ArchiveError>) {
    if let Err(error) = removed {
        tracing::warn!("temporary objects stay in the bucket: {error}");
    }
}

/// A new file, which stays in memory unless it outgrows one part.
#[derive(Debug)]
struct NewObject<'a> {
    bucket: &'a Bucket,
    id: String,
    buffer: Vec<u8>,
    multipart: Option<Multipart<'a>>,
    /// The last bytes that were written.
    end: Tail,
}

impl Upload for NewObject<'_> {
    fn write(&mut self, mut bytes: &[u8]) -> Result<(), ArchiveError> {
        let Tail { offset, bytes: end } = &mut self.end;
        end.extend_from_slice(bytes);
        *offset += end.drain(..end.len().saturating_sub(COMPARED_BYTES)).len() as u64;
        // Some stores require parts of equal size.
        while self.buffer.len() + bytes.len() > PART_BYTES {
            let (first, rest) = bytes.split_at(PART_BYTES - self.buffer.len());
            self.buffer.extend_from_slice(first);
            bytes = rest;
            let multipart = match self.multipart.take() {
                Some(multipart) => multipart,
                None => Multipart::start(&self.bucket.client, &multipart::upload_name(&self.id))?,
            };
            let multipart = self.multipart.insert(multipart);
            multipart.add_part(take(&mut self.buffer))?;
        }
        self.buffer.extend_from_slice(bytes);
        Ok(())
    }

    fn publish(mut self: Box<Self>, name: &str) -> Result<(), ArchiveError> {
        let (bucket, mut uploaded) = (self.bucket, None);
        if let Some(mut multipart) = self.multipart.take() {
            multipart.add_part(take(&mut self.buffer))?;
            multipart.complete()?;
            uploaded = Some(multipart::upload_name(&self.id));
        }
        let commit = Commit {
            id: take(&mut self.id),
            name: name.to_owned(),
            uploaded,
            content: take(&mut self.buffer).into(),
        };
        bucket.commit(&commit)?;
        bucket.complete(&commit)?;
        bucket.check_stored(name, &self.end)?;
        let mut leftovers = take(&mut bucket.seen().uploads);
        leftovers.extend(commit.uploaded);
        for entry in leftovers {
            warn_of_leftover(multipart::remove(&bucket.client, &entry));
        }
        Ok(())
    }
}
