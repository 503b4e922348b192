//! Starts, signals and reaps the child process of one voter.

use super::layout::VoterSpec;
use super::{DevError, VoterLogging};
use quorate_raft::NodeId;
use rustix::process::{Pid, Signal, kill_process};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};

/// The number of bytes at the end of `log.txt` that are searched for an error message.
const ERROR_SEARCH_BYTES_MAX: u64 = 64 << 10;

/// The size of `log.txt` from which its content moves to `log.txt.1`.
const OUTPUT_BYTES_MAX: u64 = 16 << 20;

/// The file in a voter's directory that holds the ID of its running child process.
const PID_FILE: &str = "pid";

/// The minimum number of CPUs at which voters are no longer pinned.
const CPU_COUNT_TO_SKIP_PINNING: usize = 4;

/// Pins a voter's process (the caller if `None`) to one CPU, if fewer than four CPUs are available.
///
/// A commit wakes each voter several times, and a voter that migrates between two CPUs often has to
/// wake a sleeping one. Pinning reduced the median latency of one client from 553 us to 489 us.
pub fn keep_to_one_cpu(process: Option<Pid>, id: NodeId) {
    let Ok(allowed) = sched_getaffinity(None) else {
        return;
    };
    let cpus: Vec<usize> = (0..CpuSet::MAX_CPU)
        .filter(|cpu| allowed.is_set(*cpu))
        .collect();
    let rank = usize::try_from(id - 1).unwrap_or(0);
    if (1..CPU_COUNT_TO_SKIP_PINNING).contains(&cpus.len()) {
        let mut one = CpuSet::new();
        one.set(cpus[rank % cpus.len()]);
        // Pinning is only an optimization, so errors are ignored.
        let _ = sched_setaffinity(process, &one);
    }
}

/// Moves the content of `path` to a file with the suffix `.1` if it exceeds `bytes_max`, and
/// returns whether it did. The file itself stays, because a process is appending to it.
fn rotate_file(path: &Path, bytes_max: u64) -> io::Result<bool> {
    let is_full = fs::metadata(path)?.len() > bytes_max;
    if is_full {
        fs::copy(path, path.with_added_extension("1"))?;
        OpenOptions::new().write(true).open(path)?.set_len(0)?;
    }
    Ok(is_full)
}

/// A voter's child process, which may have exited.
pub(super) struct VoterProcess {
    pub spec: VoterSpec,
    child: Child,
    exit_status: Option<ExitStatus>,
    /// The position in `log.txt` at which this process's output starts.
    output_start_position: u64,
    /// The position in `log.txt` up to which [`Self::read_unknown_topic_hints`] has read.
    output_read_position: u64,
}

impl VoterProcess {
    /// Spawns `program` as a voter. It gets its own process group, so that Ctrl-C reaches only the
    /// supervisor.
    pub(super) fn start(
        program: &Path,
        spec: VoterSpec,
        logging: VoterLogging,
    ) -> Result<Self, DevError> {
        let path = spec.output_log_path();
        let log = OpenOptions::new().create(true).append(true).open(&path);
        let log = log.map_err(DevError::io("open", &path))?;
        let output_start_position = log
            .metadata()
            .map_err(DevError::io("look at", &path))?
            .len();
        let copy = log.try_clone().map_err(DevError::io("open", &path))?;
        let mut command = Command::new(program);
        command
            .arg("server")
            .arg("--config")
            .arg(&spec.config.path)
            .arg("--for-trial")
            .arg("--die-with-parent")
            .arg(std::process::id().to_string())
            .stdin(Stdio::null())
            .stdout(copy)
            .stderr(log)
            .process_group(0);
        if let Some(level) = logging.level {
            command.arg("--log-level").arg(level);
        }
        if let Some(format) = logging.format {
            command.arg("--log-format").arg(format);
        }
        let child = command.spawn().map_err(DevError::io("run", program))?;
        // Pin the child right away, so that the threads it spawns inherit the affinity.
        keep_to_one_cpu(Some(Pid::from_child(&child)), spec.id);
        // The file is only a convenience, so a full disk must not prevent the start.
        let _ = fs::write(spec.dir.join(PID_FILE), format!("{}\n", child.id()));
        Ok(Self {
            spec,
            child,
            exit_status: None,
            output_start_position,
            output_read_position: output_start_position,
        })
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns true until `poll_exit` has observed the process's exit.
    pub(super) fn is_running(&self) -> bool {
        self.exit_status.is_none()
    }

    /// Reaps the process if it has exited, without blocking. Returns the exit status only once.
    pub(super) fn poll_exit(&mut self) -> Option<ExitStatus> {
        if self.exit_status.is_some() {
            return None;
        }
        // This could fail only if something else had reaped the child, which nothing does.
        self.exit_status = self.child.try_wait().ok().flatten();
        if self.exit_status.is_some() {
            // Another process can get this ID from now on.
            let _ = fs::remove_file(self.spec.dir.join(PID_FILE));
        }
        self.exit_status
    }

    /// Sends `signal` unless the process has been reaped. Until then, its process ID cannot be
    /// reused.
    pub(super) fn signal(&self, signal: Signal) {
        if self.is_running()
            && let Some(pid) = i32::try_from(self.pid()).ok().and_then(Pid::from_raw)
        {
            // The process may be exiting already.
            let _ = kill_process(pid, signal);
        }
    }

    /// Keeps the voter's output from growing without a limit.
    pub(super) fn rotate_output(&mut self) {
        // The output is only a convenience, so an error must not stop the quorum.
        if rotate_file(&self.spec.output_log_path(), OUTPUT_BYTES_MAX).unwrap_or(false) {
            self.output_start_position = 0;
            self.output_read_position = 0;
        }
    }

    /// Returns the new warnings in `log.txt` about clients that want another topic. Such a client
    /// waits silently, so its user looks at the output of `quorate dev`.
    pub(super) fn read_unknown_topic_hints(&mut self) -> io::Result<Vec<String>> {
        let mut file = File::open(self.spec.output_log_path())?;
        file.seek(SeekFrom::Start(self.output_read_position))?;
        let mut bytes = Vec::new();
        self.output_read_position +=
            file.take(ERROR_SEARCH_BYTES_MAX).read_to_end(&mut bytes)? as u64;
        let hint = |line: &str| Some(line[line.find("a client asked for the topic")?..].to_owned());
        let text = String::from_utf8_lossy(&bytes);
        Ok(text.lines().filter_map(hint).collect())
    }

    /// Returns the last fatal error message that this process wrote to `log.txt`, if any.
    pub(super) fn last_error(&self) -> Option<String> {
        last_error(&self.spec.output_log_path(), self.output_start_position).ok()?
    }
}

/// Returns a human-readable description of an exit status.
pub(super) fn describe_exit_status(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(0), _) => "exit code 0".into(),
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(9)) => "killed by SIGKILL".into(),
        (None, Some(15)) => "killed by SIGTERM".into(),
        (None, Some(6)) => "killed by SIGABRT".into(),
        (None, Some(11)) => "killed by SIGSEGV".into(),
        (None, Some(signal)) => format!("killed by signal {signal}"),
        (None, None) => "ended".into(),
    }
}

fn last_error(path: &Path, from: u64) -> io::Result<Option<String>> {
    let mut file = File::open(path)?;
    let length = fs::metadata(path)?.len();
    file.seek(SeekFrom::Start(
        from.max(length.saturating_sub(ERROR_SEARCH_BYTES_MAX)),
    ))?;
    let mut bytes = Vec::new();
    file.take(ERROR_SEARCH_BYTES_MAX).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let mut lines = text.lines().rev();
    Ok(lines.find_map(|line| line.strip_prefix("quorate: ").map(str::to_owned)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_reason_is_the_last_error_logged_by_this_run() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log.txt");
        let old = "quorate: an older reason\n";
        fs::write(&path, old).unwrap();
        let from = old.len() as u64;
        assert_eq!(last_error(&path, from).unwrap(), None);
        let text = format!("{old}INFO quorate: not a reason\nquorate: first\nquorate: second\nx\n");
        fs::write(&path, text).unwrap();
        assert_eq!(last_error(&path, from).unwrap().as_deref(), Some("second"));
    }

    #[test]
    fn rotation_keeps_one_old_file_while_the_writer_goes_on() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log.txt");
        let open = OpenOptions::new().create(true).append(true).open(&path);
        let mut writer = open.unwrap();
        for line in ["first\n", "second\n"] {
            assert!(!rotate_file(&path, 4).unwrap());
            io::Write::write_all(&mut writer, line.as_bytes()).unwrap();
            assert!(rotate_file(&path, 4).unwrap());
            let old = fs::read_to_string(dir.path().join("log.txt.1")).unwrap();
            assert_eq!(old, line);
        }
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
    }

    #[test]
    fn exit_statuses_are_described_in_words() {
        for (raw, words) in [
            (0, "exit code 0"),
            (256, "exit code 1"),
            (9, "killed by SIGKILL"),
            (8, "killed by signal 8"),
        ] {
            assert_eq!(describe_exit_status(ExitStatus::from_raw(raw)), words);
        }
    }
}
