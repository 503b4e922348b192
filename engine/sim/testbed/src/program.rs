//! The program under test: the one that was built with whoever asks.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// `quorate` beside the running program. Under cargo it is built first, so that it is not an old
/// one.
///
/// # Errors
/// It is not there, or does not build.
pub fn own_quorate() -> Result<PathBuf, Box<dyn Error>> {
    let own = std::env::current_exe()?;
    let directory = own
        .parent()
        .ok_or("the directory of this program is unknown")?;
    let program = directory.join("quorate");
    if let Some(cargo) = std::env::var_os("CARGO") {
        build_quorate(Path::new(&cargo), directory)?;
    }
    match program.exists() {
        true => Ok(program),
        false => Err(format!(
            "{} does not exist. Build it with: cargo build --release",
            program.display()
        )
        .into()),
    }
}

/// Builds into the directory that this program was built into: `TARGET/PROFILE`.
fn build_quorate(cargo: &Path, directory: &Path) -> Result<(), Box<dyn Error>> {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../Cargo.toml");
    let mut command = Command::new(cargo);
    command.args([
        "build",
        "--quiet",
        "--package",
        "quorate",
        "--bin",
        "quorate",
    ]);
    command.arg("--manifest-path").arg(manifest);
    if let Some(target) = directory.parent() {
        command.arg("--target-dir").arg(target);
    }
    if directory.ends_with("release") {
        command.arg("--release");
    }
    let status = command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .status()?;
    match status.success() {
        true => Ok(()),
        false => Err("cannot build quorate: see the messages of cargo above".into()),
    }
}
