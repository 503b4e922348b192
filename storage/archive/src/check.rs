//! Checks a bounded part of the newest chain in each run, so that old damage does not go unnoticed.
//!
//! The check follows the links from the newest file back to the base, and then begins again. Its
//! position is in the manifest, together with the checksum so far if it has stopped within a file.

use crate::archive::Archive;
use crate::error::ArchiveError;
use crate::file::StoredFile;
use crate::manifest::{FileLink, Manifest};
use crate::upkeep::CheckPosition;

pub(crate) const CHECKED_FILES_MAX: usize = 16;
pub(crate) const CHECKED_BYTES_MAX: u64 = 16 << 20;

/// Returns the start of the file before `run` in its chain.
fn position_before(run: &Manifest) -> Option<CheckPosition> {
    let previous = run.previous.as_ref().filter(|_| run.run > 0)?;
    Some(CheckPosition {
        path: previous.path.clone(),
        manifest_checksum: previous.checksum,
        offset: 0,
        checksum: 0,
    })
}

/// Reads back the file of the `newest` run, and some older bytes. Returns where to continue.
pub(crate) fn check_chain(
    root: &Archive,
    newest: &Manifest,
) -> Result<Option<CheckPosition>, ArchiveError> {
    StoredFile::open_linked(root, &newest.link())?.check_content()?;
    let mut next = (newest.upkeep.next_check.clone()).or_else(|| position_before(newest));
    let mut budget = CHECKED_BYTES_MAX;
    for _ in 0..CHECKED_FILES_MAX {
        let Some(position) = &mut next else { break };
        let link = FileLink {
            path: position.path.clone(),
            checksum: position.manifest_checksum,
        };
        let file = StoredFile::open_linked(root, &link)?;
        let size = file.manifest.content_bytes();
        let end = size.min(position.offset + budget);
        position.checksum = file.checksum(position.offset..end, position.checksum)?;
        budget -= end - position.offset;
        position.offset = end;
        if end < size {
            break;
        }
        if position.checksum != file.manifest.content_checksum {
            // An earlier run may have misread its part, or the file may have been repaired since.
            file.check_content()?;
        }
        next = position_before(&file.manifest);
    }
    Ok(next)
}
