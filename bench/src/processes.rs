//! Nodes of other systems: their processes and their data.

use rustix::process::{Pid, Signal, kill_process};
use std::error::Error;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Ends them, and removes what they wrote, with its value.
pub(crate) struct Processes {
    /// Where they keep their data, and each its output in `NAME.log`.
    pub(crate) directory: PathBuf,
    children: Vec<Child>,
    commands: Vec<Command>,
}

impl Processes {
    /// None yet, with an empty directory below `parent`.
    pub(crate) fn new(parent: &Path, name: &str) -> Result<Processes, Box<dyn Error>> {
        let directory = parent.join(format!("quorate-bench-{}-{name}", std::process::id()));
        fs::create_dir_all(&directory)
            .map_err(|error| format!("{}: {error}", directory.display()))?;
        Ok(Processes {
            directory: directory.canonicalize()?,
            children: Vec::new(),
            commands: Vec::new(),
        })
    }

    #[cfg(feature = "peers")]
    pub(crate) fn start(&mut self, name: &str, mut command: Command) -> Result<(), Box<dyn Error>> {
        let output = File::create(self.log(name))?;
        command.stdin(Stdio::null()).stderr(output.try_clone()?);
        command.stdout(output);
        self.spawn(command)
    }

    #[cfg(feature = "peers")]
    pub(crate) fn signal(&self, index: usize, signal: Signal) -> rustix::io::Result<()> {
        kill_process(Pid::from_child(&self.children[index]), signal)
    }

    /// Kills a process, and starts it again.
    #[cfg(feature = "peers")]
    pub(crate) fn restart(&mut self, index: usize) -> std::io::Result<()> {
        self.children[index].kill()?;
        self.children[index].wait()?;
        self.commands[index]
            .spawn()
            .map(|child| self.children[index] = child)
    }

    /// Starts a process for [`Self::ask`].
    pub(crate) fn start_piped(
        &mut self,
        name: &str,
        mut command: Command,
    ) -> Result<(), Box<dyn Error>> {
        command.stderr(File::create(self.log(name))?);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        self.spawn(command)
    }

    /// Gives a process one line, and returns its next one.
    pub(crate) fn ask(&mut self, index: usize, line: &str) -> Result<String, Box<dyn Error>> {
        let Child {
            stdin: Some(input),
            stdout: Some(output),
            ..
        } = &mut self.children[index]
        else {
            panic!("the process has no pipes")
        };
        writeln!(input, "{line}")?;
        Ok(BufReader::new(output)
            .lines()
            .next()
            .ok_or("a node has ended")??)
    }

    fn spawn(&mut self, mut command: Command) -> Result<(), Box<dyn Error>> {
        let child = command.spawn();
        let program = command.get_program().to_string_lossy();
        self.children
            .push(child.map_err(|error| format!("{program}: {error}"))?);
        self.commands.push(command);
        Ok(())
    }

    /// Where a process writes what it says.
    pub(crate) fn log(&self, name: &str) -> PathBuf {
        self.directory.join(format!("{name}.log"))
    }

    pub(crate) fn ids(&self) -> Vec<u32> {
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
pub(crate) fn brought(peers: &Path, name: &str) -> Result<PathBuf, Box<dyn Error>> {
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
