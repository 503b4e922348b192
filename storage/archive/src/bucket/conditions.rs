//! Replaces an object on the condition that it has not changed, and tests that a store can.
//!
//! HTTP puts quotes around the entity tag in `If-Match`. Some releases of Ceph compare those too,
//! and so refuse the right tag. A write that is refused although the object has not changed is
//! therefore repeated without the quotes.

use super::client::Client;
use super::refusal::{ANOTHER_RUN, NO_CONDITIONAL_WRITES};
use crate::error::ArchiveError;
use bytes::Bytes;

const PROBE_NAME: &str = ".probe";
const WRONG_TAG: &str = "\"00000000000000000000000000000000\"";

fn is_accepted(client: &Client, tag: Option<&str>) -> Result<bool, ArchiveError> {
    Ok(client.put_if(PROBE_NAME, &Bytes::new(), tag)?.is_some())
}

/// Refuses a store that accepts a write although its condition is false.
pub(super) fn check(client: &Client) -> Result<(), ArchiveError> {
    // The first write is rightly accepted in a new archive.
    if is_accepted(client, None)? && is_accepted(client, None)?
        || is_accepted(client, Some(WRONG_TAG))?
    {
        return Err(client.refuse(NO_CONDITIONAL_WRITES));
    }
    Ok(())
}

/// Writes `content`, which must be unique, if the object has `tag`, or is absent for `None`.
/// Returns the new tag.
pub(super) fn replace(
    client: &Client,
    name: &str,
    tag: Option<&str>,
    content: &Bytes,
) -> Result<String, ArchiveError> {
    // Returns `None` if the write is refused although its condition is true.
    let write = |condition| {
        let written = client.put_if(name, content, condition);
        if let Ok(Some(new)) = written {
            return Ok(Some(new));
        }
        match client.get(name) {
            // A retry was refused, because the write whose response got lost had succeeded.
            Ok(Some((new, found))) if found == content => Ok(Some(new)),
            found => match written.and(found)?.map(|(tag, _)| tag).as_deref() == tag {
                true => Ok(None),
                false => Err(client.refuse(ANOTHER_RUN)),
            },
        }
    };
    let mut new = write(tag)?;
    if let (None, Some(tag)) = (&new, tag)
        && !is_accepted(client, Some(WRONG_TAG.trim_matches('"')))?
    {
        new = write(Some(tag.trim_matches('"')))?;
    }
    new.ok_or_else(|| client.refuse(NO_CONDITIONAL_WRITES))
}
