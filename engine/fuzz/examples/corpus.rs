//! Converts between the packed corpus and libFuzzer's layout, which has one subdirectory of `DIR`
//! per target: `cargo run -p quorate-fuzz --example corpus -- unpack DIR` (or `pack DIR`).

use quorate_fuzz::{corpus, target_names};
use std::path::Path;
use std::{fs, io};

/// The maximum size of an input stored in the repository. Larger inputs find nothing that small
/// ones miss.
const INPUT_BYTES_MAX: u64 = 400;

/// The maximum input size for the `marks` target, whose inputs are a whole disk block.
const SEGMENT_MARK_INPUT_BYTES_MAX: u64 = 4200;

fn main() -> io::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [what, dir] = &arguments[..] else {
        return Err(io::Error::other("usage: pack DIR or unpack DIR"));
    };
    for target in target_names() {
        let dir = Path::new(dir).join(target);
        match &what[..] {
            "pack" => pack_corpus(target, &dir)?,
            _ => unpack_corpus(target, &dir)?,
        }
    }
    Ok(())
}

fn pack_corpus(target: &str, dir: &Path) -> io::Result<()> {
    let bytes_max = match target {
        "marks" => SEGMENT_MARK_INPUT_BYTES_MAX,
        _ => INPUT_BYTES_MAX,
    };
    let mut inputs = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.metadata()?.len() <= bytes_max {
            inputs.push(fs::read(entry.path())?);
        }
    }
    println!("{target}: {} inputs", inputs.len());
    corpus::write(target, inputs)
}

fn unpack_corpus(target: &str, dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    for (number, input) in corpus::read(target)?.iter().enumerate() {
        fs::write(dir.join(format!("{number:05}")), input)?;
    }
    Ok(())
}
