//! Stores an archive in a bucket of S3, under the same names as in a directory.
//!
//! A bucket has neither locks nor renames. And a conditional write of the file itself would exclude
//! nobody, because two runs choose different names if they end at different offsets. So a run
//! commits its file by replacing the object `.commit`, on the condition that this has not changed
//! since the run began. Of two runs that began at the same file, only one can do that.
//!
//! The commit has the name of the file, and either its content or the key under which it was
//! uploaded. Writing the file under its name is then an idempotent step that any run can take. Each
//! run first does so for the last commit, in case its author was killed. No clock is involved, so a
//! killed run delays nobody.
//!
//! | temporary object | purpose |
//! |---|---|
//! | `.commit` | the last commit |
//! | `.probe` | the target of the writes that test whether the store honours conditions |
//! | `.uploads/ID` | a large file that waits for its commit |
//! | `.uploads/ID.open` | the id of a multipart upload, with which a later run can abort it |
//! | `.pruned-CHAIN` | hides a chain from readers while its files are deleted |

mod client;
mod multipart;
mod refusal;
mod settings;

use crate::error::ArchiveError;
use crate::store::{Store, Tail, Upload};
use bytes::Bytes;
use client::Client;
use multipart::{Multipart, PART_BYTES, UPLOADS_DIRECTORY};
use object_store::{PutMode, UpdateVersion};
use serde::{Deserialize, Serialize};
use std::io::Read;
use std::mem::take;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard};

const COMMIT_NAME: &str = ".commit";
const PROBE_NAME: &str = ".probe";
const PRUNED_PREFIX: &str = ".pruned-";

/// The first line of `.commit`, in JSON. The content of a small file follows it.
#[derive(Debug, Serialize, Deserialize)]
struct Commit {
    /// A random text, by which a run recognizes its commit after a lost response.
    id: String,
    name: String,
    /// Where a large file was uploaded.
    uploaded: Option<String>,
}

/// What a run has seen when it began.
#[derive(Debug, Default)]
struct Seen {
    /// The version of `.commit`, if that exists.
    version: Option<UpdateVersion>,
    /// The entries of `.uploads`. Their runs cannot commit any more once this run has.
    uploads: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct Bucket {
    client: Client,
    seen: Mutex<Seen>,
}

impl Bucket {
    pub(crate) fn open(bucket: &str, prefix: &str) -> Result<Self, ArchiveError> {
        Ok(Self {
            client: Client::new(bucket, prefix)?,
            seen: Mutex::default(),
        })
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().expect("no thread has panicked")
    }

    /// Refuses a store that accepts a write although its condition is false.
    fn check_conditions(&self) -> Result<(), ArchiveError> {
        let is_accepted = |mode| {
            let version = self.client.put_if(PROBE_NAME, &Bytes::new(), &mode);
            version.map(|version| version.is_some())
        };
        let wrong_version = PutMode::Update(UpdateVersion {
            e_tag: Some(format!("\"{:032}\"", 0)),
            version: None,
        });
        // The first write is rightly accepted in a new archive.
        if is_accepted(PutMode::Create)? && is_accepted(PutMode::Create)?
            || is_accepted(wrong_version)?
        {
            return Err(self.client.refuse(refusal::NO_CONDITIONAL_WRITES));
        }
        Ok(())
    }

    /// Replaces `.commit`, unless another run has done so since this one began.
    fn commit(&self, commit: &Commit, content: &[u8]) -> Result<(), ArchiveError> {
        let line = serde_json::to_vec(commit).expect("a commit is valid JSON");
        let record = Bytes::from([&line, &b"\n"[..], content].concat());
        let mut seen = self.seen();
        let mode = (seen.version.clone()).map_or(PutMode::Create, PutMode::Update);
        seen.version = Some(match self.client.put_if(COMMIT_NAME, &record, &mode)? {
            Some(version) => version,
            None => match self.client.get(COMMIT_NAME)? {
                // A retry was refused, because the write whose response got lost had succeeded.
                Some((version, found)) if found == record => version,
                Some((version, _))
                    if (seen.version.as_ref()).is_some_and(|old| old.e_tag == version.e_tag) =>
                {
                    return Err(self.client.refuse(refusal::NO_CONDITIONAL_WRITES));
                }
                _ => return Err(self.client.refuse(refusal::ANOTHER_RUN)),
            },
        });
        Ok(())
    }

    /// Writes a committed file under its name.
    fn complete(&self, commit: &Commit, content: Bytes) -> Result<(), ArchiveError> {
        let Some(uploaded) = &commit.uploaded else {
            return self.client.put(&commit.name, content);
        };
        // S3 copies only up to 5 GiB in one request.
        if self.client.copy(uploaded, &commit.name).is_ok() {
            return Ok(());
        }
        // The upload is deleted only after some run has completed the commit.
        let Some(last) = self.client.read_tail(uploaded, 1)? else {
            return Ok(());
        };
        let mut reader = self.client.read(uploaded, 0..last.offset + 1)?;
        let mut copy = Multipart::start(&self.client, &commit.name)?;
        for start in (0..=last.offset).step_by(PART_BYTES) {
            let mut part = vec![0; PART_BYTES.min((last.offset + 1 - start) as usize)];
            let read = reader.read_exact(&mut part);
            read.map_err(ArchiveError::io("read", uploaded.as_ref()))?;
            copy.add_part(part)?;
        }
        copy.complete()
    }

    fn complete_last_commit(&self) -> Result<(), ArchiveError> {
        let Some((version, record)) = self.client.get(COMMIT_NAME)? else {
            return Ok(());
        };
        self.seen().version = Some(version);
        // A damaged commit is simply replaced by the next one.
        if let Some(end) = record.iter().position(|byte| *byte == b'\n')
            && let Ok(commit) = serde_json::from_slice::<Commit>(&record[..end])
            && self.client.read_tail(&commit.name, 1)?.is_none()
        {
            self.complete(&commit, record.slice(end + 1..))?;
        }
        Ok(())
    }

    fn delete_hidden_chain(&self, directory: &str) -> Result<(), ArchiveError> {
        self.client.delete_all(directory)?;
        self.client.delete(&format!("{PRUNED_PREFIX}{directory}"))
    }
}

impl Store for Bucket {
    fn list(&self, directory: &str) -> Result<Vec<String>, ArchiveError> {
        let mut names = self.client.list(directory)?;
        let hidden = hidden_chains(&names);
        names.retain(|name| !hidden.contains(name));
        Ok(names)
    }

    fn read_tail(&self, name: &str, count: u64) -> Result<Option<Tail>, ArchiveError> {
        self.client.read_tail(name, count)
    }

    fn read(&self, name: &str, range: Range<u64>) -> Result<Box<dyn Read>, ArchiveError> {
        self.client.read(name, range)
    }

    fn begin_changes(&self) -> Result<(), ArchiveError> {
        let names = self.client.list("")?;
        self.check_conditions()?;
        self.complete_last_commit()?;
        if names.iter().any(|name| name == UPLOADS_DIRECTORY) {
            self.seen().uploads = self.client.list(UPLOADS_DIRECTORY)?;
        }
        // A failure here must not stop the backup. The next run tries again.
        for chain in hidden_chains(&names) {
            warn_of_leftover(self.delete_hidden_chain(&chain));
        }
        Ok(())
    }

    fn create(&self) -> Result<Box<dyn Upload + '_>, ArchiveError> {
        Ok(Box::new(NewObject {
            bucket: self,
            id: multipart::random_id(),
            buffer: Vec::new(),
            multipart: None,
        }))
    }

    fn remove_chain(&self, directory: &str) -> Result<(), ArchiveError> {
        // A login that may not delete must fail before it has hidden the chain.
        let marker = format!("{PRUNED_PREFIX}{directory}");
        self.client.delete(&format!("{directory}/{PROBE_NAME}"))?;
        self.client.put(&marker, Bytes::new())?;
        self.delete_hidden_chain(directory)
    }
}

fn hidden_chains(names: &[String]) -> Vec<String> {
    let chains = names.iter().map(|name| name.strip_prefix(PRUNED_PREFIX));
    let chains = chains.flatten().filter(|chain| !chain.is_empty());
    chains.map(str::to_owned).collect()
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
}

impl NewObject<'_> {
    fn temporary_name(&self) -> String {
        format!("{UPLOADS_DIRECTORY}/{}", self.id)
    }
}

impl Upload for NewObject<'_> {
    fn write(&mut self, mut bytes: &[u8]) -> Result<(), ArchiveError> {
        // Some stores require parts of equal size.
        while self.buffer.len() + bytes.len() > PART_BYTES {
            let (first, rest) = bytes.split_at(PART_BYTES - self.buffer.len());
            self.buffer.extend_from_slice(first);
            bytes = rest;
            let multipart = match self.multipart.take() {
                Some(multipart) => multipart,
                None => Multipart::start(&self.bucket.client, &self.temporary_name())?,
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
            uploaded = Some(self.temporary_name());
        }
        let commit = Commit {
            id: take(&mut self.id),
            name: name.to_owned(),
            uploaded,
        };
        bucket.commit(&commit, &self.buffer)?;
        bucket.complete(&commit, take(&mut self.buffer).into())?;
        let mut leftovers = take(&mut bucket.seen().uploads);
        leftovers.extend(commit.uploaded.map(|_| commit.id));
        for entry in leftovers {
            warn_of_leftover(multipart::remove(&bucket.client, &entry));
        }
        Ok(())
    }
}
