//! The fuzz corpus in the repository, packed into one file per target to avoid thousands of tiny
//! files.
//!
//! A file is a sequence of inputs, each prefixed with its length as a big-endian `u32`. libFuzzer
//! needs directories: `cargo run -p quorate-fuzz --example corpus -- unpack DIR` creates them, and
//! `pack DIR` converts them back.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// Returns the path of the corpus file for `target`.
#[must_use]
pub fn path(target: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus");
    dir.join(format!("{target}.inputs"))
}

/// Reads all corpus inputs of `target`.
///
/// # Errors
/// Returns any I/O error, or `InvalidData` if the file is truncated.
pub fn read(target: &str) -> io::Result<Vec<Vec<u8>>> {
    let bytes = fs::read(path(target))?;
    let mut rest = &bytes[..];
    let mut inputs = Vec::new();
    while !rest.is_empty() {
        let (length, behind) = rest.split_first_chunk().ok_or(io::ErrorKind::InvalidData)?;
        let length = u32::from_be_bytes(*length) as usize;
        let cut = behind
            .split_at_checked(length)
            .ok_or(io::ErrorKind::InvalidData)?;
        inputs.push(cut.0.to_vec());
        rest = cut.1;
    }
    Ok(inputs)
}

/// Replaces the corpus of `target`. The inputs are sorted and deduplicated, so the file changes
/// only if the set of inputs does.
///
/// # Errors
/// Returns any I/O error.
pub fn write(target: &str, mut inputs: Vec<Vec<u8>>) -> io::Result<()> {
    inputs.sort();
    inputs.dedup();
    let mut bytes = Vec::new();
    for input in inputs {
        let length = u32::try_from(input.len()).map_err(|_| io::ErrorKind::InvalidData)?;
        bytes.extend_from_slice(&length.to_be_bytes());
        bytes.extend_from_slice(&input);
    }
    let path = path(target);
    fs::create_dir_all(path.parent().expect("it has one"))?;
    fs::write(path, bytes)
}
