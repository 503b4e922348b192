//! File systems without a device, mounted for one test.

use super::succeeds;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A file system that is unmounted when dropped.
pub struct Mounted(pub PathBuf);

impl Mounted {
    /// Mounts a file system of type `kind` at a new directory in `parent`. This needs root.
    pub fn new(kind: &str, options: &str, parent: &Path) -> Result<Self, String> {
        let at = parent.join(format!("on-{kind}"));
        fs::create_dir(&at).map_err(|error| error.to_string())?;
        let mut mount = Command::new("mount");
        mount.args(["-t", kind, "-o", options, "none"]);
        succeeds(mount.arg(&at)).map(|_| Self(at))
    }

    /// Mounts an overlay file system like that of a container, with additional mount `options`.
    pub fn overlay(options: &str, parent: &Path) -> Result<Self, String> {
        for layer in ["lower", "upper", "work"] {
            fs::create_dir(parent.join(layer)).map_err(|error| error.to_string())?;
        }
        let at = parent.display();
        let layers = format!("lowerdir={at}/lower,upperdir={at}/upper,workdir={at}/work");
        Self::new("overlay", &format!("{layers}{options}"), parent)
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        // Unmount lazily, because the kernel closes a ring's files shortly after its process exits.
        let _ = succeeds(Command::new("umount").arg("-l").arg(&self.0));
    }
}
