//! A reader for segment files that is independent of the code under test. It parses just enough of
//! each batch header (magic 2) to find the next batch.

use std::fs;
use std::path::{Path, PathBuf};

/// The size of a batch header: base offset (8), batch length (4), leader epoch (4), magic (1), CRC
/// (4), attributes (2), last offset delta (4), and 34 further bytes.
const HEADER_BYTES: usize = 61;

struct Batch<'a> {
    base_offset: i64,
    last_offset: i64,
    bytes: &'a [u8],
}

/// Parses the batch at the start of `bytes`. Returns `None` for zero padding or a truncated batch.
fn first_batch(bytes: &[u8]) -> Option<Batch<'_>> {
    let header = bytes.get(..HEADER_BYTES)?;
    let i32_at = |at: usize| i32::from_be_bytes(header[at..at + 4].try_into().expect("4 bytes"));
    let base_offset = i64::from_be_bytes(header[..8].try_into().expect("8 bytes"));
    let size = 12 + usize::try_from(i32_at(8)).ok()?;
    if size < HEADER_BYTES || header[16] != 2 {
        return None;
    }
    let last_offset = base_offset + i64::from(i32_at(23));
    Some(Batch {
        base_offset,
        last_offset,
        bytes: bytes.get(..size)?,
    })
}

/// Returns the concatenated bytes of all batches below `end_offset`.
///
/// # Panics
/// Panics if the offsets have a gap or the log ends before `end_offset`.
pub fn committed_bytes(log_dir: &Path, end_offset: i64) -> Vec<u8> {
    // The newest batches of a running node may not be in their place yet.
    let read = || placed_bytes(log_dir, end_offset);
    quorate_testbed::wait_for(
        &format!("{} to reach {end_offset}", log_dir.display()),
        read,
    )
}

fn placed_bytes(log_dir: &Path, end_offset: i64) -> Option<Vec<u8>> {
    let mut committed = Vec::new();
    let mut next_offset = 0;
    for segment in segments(log_dir) {
        let file = fs::read(log_dir.join(&segment)).expect("a segment to read");
        let mut rest = &file[..];
        while let Some(batch) = first_batch(rest).filter(|_| next_offset < end_offset) {
            let what = format!("{} {segment}", log_dir.display());
            assert_eq!(batch.base_offset, next_offset, "a gap in {what}");
            assert!(
                batch.last_offset < end_offset,
                "{what}: {end_offset} is within a batch"
            );
            committed.extend_from_slice(batch.bytes);
            next_offset = batch.last_offset + 1;
            rest = &rest[batch.bytes.len()..];
        }
    }
    (next_offset == end_offset).then_some(committed)
}

/// Returns whether a segment ends with its last batch, instead of with preallocated space.
pub fn is_sealed(segment: &Path) -> bool {
    let file = fs::read(segment).expect("a segment to read");
    let mut rest = &file[..];
    while let Some(batch) = first_batch(rest) {
        rest = &rest[batch.bytes.len()..];
    }
    rest.is_empty()
}

fn segments(log_dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(log_dir).expect("a log directory");
    let names = entries.map(|entry| entry.expect("an entry").file_name().into_string());
    let mut names: Vec<String> = names.filter_map(Result::ok).collect();
    names.retain(|name| {
        name.strip_suffix(".log")
            .is_some_and(|base| base.len() == 20)
    });
    names.sort();
    names
}

/// Copies all files of a directory, which must have no subdirectories.
pub fn copy_files(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory");
    for entry in fs::read_dir(from).expect("a directory") {
        let path = entry.expect("an entry").path();
        let target = to.join(path.file_name().expect("a name"));
        if path.is_dir() {
            copy_files(&path, &target);
        } else {
            fs::copy(&path, target).expect("a copy");
        }
    }
}

/// Asserts that the logs in these directories are identical, byte for byte, below `end_offset`.
pub fn assert_same_logs(log_dirs: &[PathBuf], end_offset: i64) {
    let (first, others) = log_dirs.split_first().expect("logs");
    let expected = committed_bytes(first, end_offset);
    assert!(!expected.is_empty(), "nothing below {end_offset}");
    for other in others {
        let found = committed_bytes(other, end_offset);
        let pairs = expected.iter().zip(&found);
        let same = pairs.take_while(|(a, b)| a == b).count();
        assert!(
            same == expected.len() && same == found.len(),
            "{} and {} differ at byte {same} of {} and {}, in the batch at offset {:?}",
            first.display(),
            other.display(),
            expected.len(),
            found.len(),
            offset_at(&expected, same),
        );
    }
}

/// Returns the base offset of the batch that contains the byte at `position`.
fn offset_at(mut log: &[u8], mut position: usize) -> Option<i64> {
    loop {
        let batch = first_batch(log)?;
        if position < batch.bytes.len() {
            return Some(batch.base_offset);
        }
        position -= batch.bytes.len();
        log = &log[batch.bytes.len()..];
    }
}

/// Returns the `directory.id` of a formatted data directory.
pub fn directory_id(data_dir: &Path) -> String {
    let meta = fs::read_to_string(data_dir.join("meta.properties")).expect("a formatted directory");
    let id = meta
        .lines()
        .find_map(|line| line.strip_prefix("directory.id="));
    id.expect("a directory id").to_owned()
}
