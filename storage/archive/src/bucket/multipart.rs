//! Uploads a large object in parts.
//!
//! A store keeps the parts of an unfinished upload forever, charges for them, and does not list
//! them as objects. So each upload is recorded in an object before it gets its first part.

use super::client::Client;
use crate::error::ArchiveError;
use object_store::multipart::{MultipartStore, PartId};
use std::mem::take;

pub(super) const UPLOADS_DIRECTORY: &str = ".uploads";
const RECORD_SUFFIX: &str = ".open";

/// The size of each part but the last. S3 requires at least 5 MiB.
pub(super) const PART_BYTES: usize = 16 << 20;
const PARTS_MAX: usize = 10_000;

pub(super) fn random_id() -> String {
    let random = || getrandom::u64().expect("the kernel has random numbers");
    format!("{:016x}{:016x}", random(), random())
}

/// An unfinished upload. Dropping it aborts the upload.
#[derive(Debug)]
pub(super) struct Multipart<'a> {
    client: &'a Client,
    name: String,
    id: String,
    /// The entry of `.uploads` that has the name and the id.
    record: String,
    parts: Vec<PartId>,
}

impl<'a> Multipart<'a> {
    pub(super) fn start(client: &'a Client, name: &str) -> Result<Self, ArchiveError> {
        let key = client.key(name)?;
        let id = client.run("write", name, client.s3.create_multipart(&key))?;
        let record = format!("{}{RECORD_SUFFIX}", random_id());
        let content = serde_json::to_vec(&(name, &id)).expect("texts are valid JSON");
        client.put(&format!("{UPLOADS_DIRECTORY}/{record}"), content.into())?;
        Ok(Self {
            client,
            name: name.to_owned(),
            id,
            record,
            parts: Vec::new(),
        })
    }

    pub(super) fn add_part(&mut self, bytes: Vec<u8>) -> Result<(), ArchiveError> {
        let (client, index) = (self.client, self.parts.len());
        if index == PARTS_MAX {
            let reason = "a file in a bucket can have at most 156 GiB. Use a directory";
            return Err(client.refuse(reason));
        }
        let key = client.key(&self.name)?;
        let request = client.s3.put_part(&key, &self.id, index, bytes.into());
        self.parts.push(client.run("write", &self.name, request)?);
        Ok(())
    }

    pub(super) fn complete(mut self) -> Result<(), ArchiveError> {
        let (client, parts) = (self.client, take(&mut self.parts));
        let key = client.key(&self.name)?;
        let request = client.s3.complete_multipart(&key, &self.id, parts);
        match client.run("write", &self.name, request) {
            // After a lost response, the retry may find that the upload no longer exists.
            Err(error) if client.read_tail(&self.name, 1)?.is_none() => Err(error),
            _ => Ok(()),
        }
    }
}

impl Drop for Multipart<'_> {
    fn drop(&mut self) {
        // If this fails, the record stays for the next run.
        let _ = remove(self.client, &self.record);
    }
}

/// Removes an entry of `.uploads`, and aborts the upload that it records, if there is one.
pub(super) fn remove(client: &Client, entry: &str) -> Result<(), ArchiveError> {
    let entry = format!("{UPLOADS_DIRECTORY}/{entry}");
    if entry.ends_with(RECORD_SUFFIX)
        && let Some((_, content)) = client.get(&entry)?
        && let Ok((name, id)) = serde_json::from_slice::<(String, String)>(&content)
    {
        let key = client.key(&name)?;
        client.run("abort the upload of", &name, async {
            match client.s3.abort_multipart(&key, &id).await {
                Err(object_store::Error::NotFound { .. }) => Ok(()),
                aborted => aborted,
            }
        })?;
    }
    client.delete(&entry)
}
