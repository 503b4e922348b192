//! Attaches image files to loop devices, and releases them again. This requires root.

use std::io;
use std::path::Path;
use std::process::Command;

/// Attaches `image` to a free loop device with the `losetup` `options`, and returns its path.
pub fn attach(image: &Path, options: &[&str]) -> io::Result<String> {
    let mut losetup = Command::new("losetup");
    run_command(losetup.args(["--find", "--show"]).args(options).arg(image))
}

/// Detaches `device` from its image.
pub fn detach(device: &str) -> io::Result<()> {
    run_command(Command::new("losetup").args(["--detach", device])).map(drop)
}

/// Unmounts `path` lazily, because the kernel closes a ring's files only after its process exits.
pub fn unmount(path: &Path) -> io::Result<()> {
    run_command(Command::new("umount").arg("--lazy").arg(path)).map(drop)
}

/// Runs `command` and returns its trimmed stdout, or an error with its stderr if it fails.
pub(crate) fn run_command(command: &mut Command) -> io::Result<String> {
    let output = command.output()?;
    let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(io::Error::other(format!(
            "{command:?}: {}",
            text(&output.stderr)
        )))
    }
}
