//! Uploads a large object in parts.
//!
//! A store keeps the parts of an unfinished upload forever, charges for them, and does not list
//! them as objects. So each upload is recorded in an object before it gets its first part.

use super::client::Client;
use crate::error::ArchiveError;
use bytes::Bytes;
use object_store::multipart::{MultipartStore, PartId};

const UPLOADS_DIRECTORY: &str = ".staging";
/// Where release 0.8.0 has left its uploads. `SeaweedFS` reserves this name, and never lists it.
const OLD_UPLOADS_DIRECTORY: &str = ".uploads";
const RECORD_SUFFIX: &str = ".open";

/// The size of each part but the last. S3 requires at least 5 MiB.
pub(super) const PART_BYTES: usize = 16 << 20;
const PARTS_MAX: usize = 10_000;

pub(super) fn random_id() -> String {
    let random = || getrandom::u64().expect("the kernel has random numbers");
    format!("{:016x}{:016x}", random(), random())
}

pub(super) fn upload_name(entry: &str) -> String {
    format!("{UPLOADS_DIRECTORY}/{entry}")
}

/// Returns the names of all uploads and their records, given the entries of the archive's root.
pub(super) fn list(client: &Client, root: &[String]) -> Result<Vec<String>, ArchiveError> {
    let mut names = Vec::new();
    for directory in [UPLOADS_DIRECTORY, OLD_UPLOADS_DIRECTORY] {
        if root.iter().any(|entry| entry == directory) {
            let entries = client.list(directory)?;
            let ours = entries.iter().filter(|entry| is_ours(entry));
            names.extend(ours.map(|entry| format!("{directory}/{entry}")));
        }
    }
    Ok(names)
}

/// Returns whether an entry comes from a run, and not from another program.
fn is_ours(entry: &str) -> bool {
    let id = entry.strip_suffix(RECORD_SUFFIX).unwrap_or(entry);
    id.len() == 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// An unfinished upload. Dropping it aborts the upload.
#[derive(Debug)]
pub(super) struct Multipart<'a> {
    client: &'a Client,
    name: String,
    id: String,
    /// The temporary object that has the name and the id.
    record: String,
    parts: Vec<PartId>,
    size: u64,
}

impl<'a> Multipart<'a> {
    pub(super) fn start(client: &'a Client, name: &str) -> Result<Self, ArchiveError> {
        let key = client.key(name)?;
        let had_checksums = client.sends_checksums();
        let upload = Self {
            client,
            name: name.to_owned(),
            id: client.run("write", name, |s3| s3.create_multipart(&key))?,
            record: upload_name(&random_id()) + RECORD_SUFFIX,
            parts: Vec::new(),
            size: 0,
        };
        let content = serde_json::to_vec(&(name, &upload.id)).expect("texts are valid JSON");
        client.put(&upload.record, &content.into())?;
        // An upload must announce the checksums of its parts when it is created.
        match client.sends_checksums() == had_checksums {
            true => Ok(upload),
            false => Self::start(client, name),
        }
    }

    pub(super) fn add_part(&mut self, bytes: Vec<u8>) -> Result<(), ArchiveError> {
        let (client, index) = (self.client, self.parts.len());
        if index == PARTS_MAX {
            let reason = "a file in a bucket can have at most 156 GiB. Use a directory";
            return Err(client.refuse(reason));
        }
        let (key, id, bytes) = (client.key(&self.name)?, &self.id, Bytes::from(bytes));
        self.parts.push(client.run("write", &self.name, |s3| {
            s3.put_part(&key, id, index, bytes.clone().into())
        })?);
        self.size += bytes.len() as u64;
        Ok(())
    }

    pub(super) fn complete(self) -> Result<(), ArchiveError> {
        let (client, key) = (self.client, self.client.key(&self.name)?);
        let completed = client.run("write", &self.name, |s3| {
            s3.complete_multipart(&key, &self.id, self.parts.clone())
        });
        // After a lost response, the retry may find that the upload no longer exists.
        let last_byte = client.read_tail(&self.name, 1)?;
        if last_byte.is_some_and(|last| last.offset + 1 == self.size) {
            return Ok(());
        }
        completed?;
        Err(client.refuse(&format!(
            "the store has accepted all parts of {}, but does not return that object. Check the \
             store, and any cache in front of it",
            self.name
        )))
    }
}

impl Drop for Multipart<'_> {
    fn drop(&mut self) {
        // If this fails, the record stays for the next run.
        if abort(self.client, &self.name, &self.id).is_ok() {
            let _ = self.client.delete(&[&self.record]);
        }
    }
}

/// Removes a temporary object, and aborts the upload that it records, if there is one.
pub(super) fn remove(client: &Client, entry: &str) -> Result<(), ArchiveError> {
    if entry.ends_with(RECORD_SUFFIX)
        && let Some((_, content)) = client.get(entry)?
        && let Ok((name, id)) = serde_json::from_slice::<(String, String)>(&content)
    {
        abort(client, &name, &id)?;
    }
    client.delete(&[entry])
}

fn abort(client: &Client, name: &str, id: &String) -> Result<(), ArchiveError> {
    let key = &client.key(name)?;
    client.run("abort the upload of", name, |s3| async move {
        match s3.abort_multipart(key, id).await {
            Err(object_store::Error::NotFound { .. }) => Ok(()),
            aborted => aborted,
        }
    })
}
