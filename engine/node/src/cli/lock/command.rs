//! Starts the command of `quorate lock`, and signals all of its processes.
//!
//! This process adopts the command's orphans, so that it finds them all among its descendants. A
//! process group would do that too, but would take the terminal away from the command. If this
//! process is killed, the kernel kills the command's first process.

use crate::cli::error::Failure;
use crate::cli::shell_word;
use crate::host::signals;
use quorate_client::Lock;
use rustix::process::{
    Pid, Signal, WaitOptions, getpid, getppid, kill_process, set_child_subreaper,
    set_parent_process_death_signal, wait,
};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::{fs, io};

pub(super) struct LockedCommand {
    first_process: Pid,
    exit_code: Option<i32>,
    /// The processes that a shell has left to this one, such as a filter of its output.
    inherited: Vec<Pid>,
}

impl LockedCommand {
    /// Starts `words` through [`execute`].
    pub(super) fn spawn(words: &[OsString], lock: &Lock) -> io::Result<Self> {
        let inherited = descendants(&[])?;
        set_child_subreaper(Some(getpid()))?;
        let mut command = Command::new("/proc/self/exe");
        command.args(["locked-process", &std::process::id().to_string(), "--"]);
        command.args(words);
        command.env("QUORATE_LOCK_TOKEN", lock.token().to_string());
        let fence = lock.fence().value();
        command.env("QUORATE_LOCK_FENCE", OsStr::from_bytes(&fence));
        Ok(Self {
            first_process: Pid::from_child(&command.spawn()?),
            exit_code: None,
            inherited,
        })
    }

    /// Collects the processes that have ended, and returns the code of the first one if it has.
    pub(super) fn exit_code(&mut self) -> Option<i32> {
        while let Ok(Some((process, status))) = wait(WaitOptions::NOHANG) {
            if process == self.first_process {
                let by_signal = status.terminating_signal().map(signals::exit_code);
                self.exit_code = status.exit_status().or(by_signal);
            }
        }
        self.exit_code
    }

    fn processes(&mut self) -> io::Result<Vec<Pid>> {
        self.exit_code();
        descendants(&self.inherited)
    }

    pub(super) fn has_processes(&mut self) -> io::Result<bool> {
        Ok(!self.processes()?.is_empty())
    }

    /// Returns whether any process has received the signal.
    pub(super) fn signal_all(&mut self, signal: Signal) -> io::Result<bool> {
        let all = self.processes()?.into_iter();
        Ok(all.filter(|it| kill_process(*it, signal).is_ok()).count() > 0)
    }
}

/// Replaces this process with the command `words`, which the kernel kills if `parent` dies.
pub(in crate::cli) fn execute(parent: i32, words: &[OsString]) -> Failure {
    if set_parent_process_death_signal(Some(Signal::KILL)).is_err()
        || getppid() != Pid::from_raw(parent)
    {
        return Failure::Refused("the process that holds the lock has ended".to_owned());
    }
    let error = Command::new(&words[0]).args(&words[1..]).exec();
    Failure::NotExecuted(shell_word(&words[0]), error)
}

/// Returns the processes that descend from this one, but not from one of `excluded`.
fn descendants(excluded: &[Pid]) -> io::Result<Vec<Pid>> {
    let with_parent = |entry: fs::DirEntry| {
        let process = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let stat = fs::read(entry.path().join("stat")).ok()?;
        // The name of the program comes first, and may contain any bytes.
        let fields = str::from_utf8(stat.rsplit(|byte| *byte == b')').next()?).ok()?;
        let parent = Pid::from_raw(fields.split_whitespace().nth(1)?.parse().ok()?)?;
        Some((process, parent))
    };
    let mut others = Vec::from_iter(fs::read_dir("/proc")?.flatten().filter_map(with_parent));
    let (mut family, mut visited) = (vec![getpid()], 0);
    while let Some(&member) = family.get(visited) {
        let children = others.extract_if(.., |(it, parent)| {
            *parent == member && !excluded.contains(it)
        });
        family.extend(children.map(|(process, _)| process));
        visited += 1;
    }
    Ok(family.split_off(1))
}
