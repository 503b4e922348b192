//! Nodes of other systems: their processes and their data.

use rustix::process::{Pid, Signal, kill_process};
use std::error::Error;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Ends them, and removes what they wrote, with its value.
pub(super) struct Processes {
    /// Where they keep their data, and each its output in `NAME.log`.
    pub(super) directory: PathBuf,
    children: Vec<Child>,
}

impl Processes {
    /// None yet, with an empty directory below `parent`.
    pub(super) fn new(parent: &Path, name: &str) -> Result<Processes, Box<dyn Error>> {
        let directory = parent.join(format!("quorate-bench-{}-{name}", std::process::id()));
        fs::create_dir_all(&directory)
            .map_err(|error| format!("{}: {error}", directory.display()))?;
        Ok(Processes {
            directory: directory.canonicalize()?,
            children: Vec::new(),
        })
    }

    pub(super) fn start(&mut self, name: &str, mut command: Command) -> Result<(), Box<dyn Error>> {
        let output = File::create(self.log(name))?;
        command.stdin(Stdio::null()).stderr(output.try_clone()?);
        let child = command.stdout(output).spawn();
        let program = command.get_program().to_string_lossy();
        self.children
            .push(child.map_err(|error| format!("{program}: {error}"))?);
        Ok(())
    }

    /// Where a process writes what it says.
    pub(super) fn log(&self, name: &str) -> PathBuf {
        self.directory.join(format!("{name}.log"))
    }

    pub(super) fn ids(&self) -> Vec<u32> {
        self.children.iter().map(Child::id).collect()
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for child in &self.children {
            // They may have ended already. All at once: none has to look for the others.
            let _ = kill_process(Pid::from_child(child), Signal::KILL);
        }
        for child in &mut self.children {
            let _ = child.wait();
        }
        let _ = fs::remove_dir_all(&self.directory);
    }
}

/// A file that `bench/peers/get` puts into `peers`.
pub(super) fn brought(peers: &Path, name: &str) -> Result<PathBuf, Box<dyn Error>> {
    let path = peers.join(name);
    match path.exists() {
        true => Ok(path.canonicalize()?),
        false => Err(format!(
            "{} does not exist. Run `bench/peers/get {}` to get it (it needs Go, Maven \
             and Java)",
            path.display(),
            peers.display()
        )
        .into()),
    }
}
