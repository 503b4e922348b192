//! Locates the `quorate` binary that belongs to the same build as the running executable.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Returns the path of the `quorate` binary next to the running executable. When run under cargo,
/// it rebuilds the binary first so that it is up to date.
///
/// # Errors
/// Returns an error if the binary is missing or the build fails.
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

/// Builds `quorate` into `directory`, which has the form `TARGET/PROFILE`.
fn build_quorate(cargo: &Path, directory: &Path) -> Result<(), Box<dyn Error>> {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../Cargo.toml");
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
