//! Runs individual tests of etcd's suites. They use fixed ports, so each gets a network namespace.

use crate::judges::built;
use std::fmt;
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const BUILT: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/judges");
const LOGS: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/suites");
const LIMIT: Duration = Duration::from_secs(150);
/// The line that a Go test prints when it times out, before the stacks of all its goroutines.
const OVERDUE: &str = "panic: test timed out";
/// Environment variables that the suites pass on to members, to make them cheaper. The suites start
/// hundreds of members, each of which would preallocate 128 MiB, and log in for every command.
const SETTINGS: [(&str, &str); 2] = [
    (
        "ETCD_QUORATE",
        "internal.metadata.log.segment.bytes:1048576",
    ),
    ("ETCD_BCRYPT_COST", "4"),
];
const WORDS_SHOWN: usize = 80;
const LINES_SHOWN: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Verdict {
    Passed,
    Skipped,
    Failed,
    Overdue,
}

pub struct Report {
    /// The test's name including its suite, such as `e2e/TestCtlV3Lock`.
    pub test: String,
    pub verdict: Verdict,
    time: Duration,
    log: PathBuf,
}

fn read(log: &Path) -> String {
    String::from_utf8_lossy(&fs::read(log).unwrap()).into_owned()
}

impl Report {
    /// Returns the first failed assertion or panic as one line, which fits into a short summary.
    pub fn first_error(&self) -> String {
        let log = read(&self.log);
        let signs = ["Error:", "panic:", "timed out", "could not start"];
        let start = signs.iter().filter_map(|sign| log.find(sign)).min();
        let words = log[start.unwrap_or(log.len())..].split_whitespace();
        Vec::from_iter(words.take(WORDS_SHOWN)).join(" ")
    }

    pub fn end_of_log(&self) -> String {
        let log = read(&self.log);
        let lines = Vec::from_iter(log.lines().take_while(|line| !line.starts_with(OVERDUE)));
        lines[lines.len().saturating_sub(LINES_SHOWN)..].join("\n")
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (verdict, seconds) = (format!("{:?}", self.verdict), self.time.as_secs_f64());
        let (test, log) = (&self.test, self.log.display());
        write!(f, "{verdict:7} {seconds:5.1} s  {test:60} {log}")
    }
}

pub struct Runner {
    /// A directory of symlinks to the binaries, under the names that the suites expect.
    programs: TempDir,
}

fn stdout(command: &mut Command) -> String {
    let done = command.stderr(Stdio::inherit()).output();
    let done = done.unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(done.status.success(), "{command:?} has failed");
    String::from_utf8(done.stdout).unwrap()
}

/// Returns a command that runs its remaining arguments in new network and PID namespaces. All
/// processes in them are killed when the command exits.
///
/// The command keeps its temporary files in a tmpfs at `scratch`. The suites test the API and fail
/// a call after a few seconds, so their result must not depend on what else the disk is doing.
fn namespaced_command(scratch: &TempDir) -> Command {
    // The shell must not exec the test, because PID 1 has to reap orphaned processes.
    let script = r#"ip link set lo up && mount -t tmpfs tmpfs "$TMPDIR" && "$@"; exit $?"#;
    let mut command = Command::new("timeout");
    command
        .args(["--signal=KILL", &(LIMIT.as_secs() + 10).to_string()])
        .args(["unshare", "--net", "--pid", "--kill-child", "--mount-proc"])
        .args(["sh", "-c", script, "-"])
        .stdin(Stdio::null())
        .env_clear()
        .env("TMPDIR", scratch.path());
    let kept = ["PATH", "EXPECT_DEBUG"].into_iter();
    command.envs(kept.filter_map(|name| Some((name, std::env::var_os(name)?))));
    command
}

impl Runner {
    pub fn build(suites: &[&str]) -> Self {
        stdout(namespaced_command(&TempDir::new().unwrap()).arg("true"));
        let tools = ["etcdctl", "etcdutl"];
        for name in tools.iter().chain(suites) {
            built(name);
        }
        let programs = TempDir::new().unwrap();
        let ours = env!("CARGO_BIN_EXE_quorate-etcd").into();
        let etcd = std::env::var_os("REFERENCE").unwrap_or(ours);
        symlink(etcd, programs.path().join("etcd")).unwrap();
        for tool in tools {
            symlink(format!("{BUILT}/{tool}"), programs.path().join(tool)).unwrap();
        }
        Self { programs }
    }

    pub fn tests_of(&self, suite: &str) -> Vec<String> {
        fs::create_dir_all(format!("{LOGS}/{suite}")).unwrap();
        let names = stdout(Command::new(format!("{BUILT}/{suite}")).arg("-test.list=^Test"));
        Vec::from_iter(names.lines().map(|name| format!("{suite}/{name}")))
    }

    /// Runs a test, and starts it once more if it skips itself before it begins. etcd's check for
    /// leaked goroutines does that whenever its process gets no CPU for 10 ms.
    pub fn run(&self, test: &str) -> Report {
        let report = self.run_once(test);
        let has_not_begun = report.verdict == Verdict::Skipped
            && read(&report.log).contains("Found leaked goroutined BEFORE test");
        if has_not_begun {
            self.run_once(test)
        } else {
            report
        }
    }

    fn run_once(&self, test: &str) -> Report {
        let (suite, name) = test.split_once('/').unwrap();
        // The path of a Unix socket must be short, so this is not below `target`.
        let dir = TempDir::new().unwrap();
        let working_dir = dir.path().join("run");
        fs::create_dir(&working_dir).unwrap();
        symlink(format!("{BUILT}/fixtures"), dir.path().join("fixtures")).unwrap();
        let log = PathBuf::from(format!("{LOGS}/{test}.log"));
        let (file, start) = (File::create(&log).unwrap(), Instant::now());
        let scratch = TempDir::new().unwrap();
        let status = namespaced_command(&scratch)
            .arg(format!("{BUILT}/{suite}"))
            .args(["-test.v", &format!("-test.run=^{name}$")])
            .arg(format!("-test.timeout={}s", LIMIT.as_secs()))
            .arg("-bin-dir")
            .arg(self.programs.path())
            // Otherwise most tests of `common` would also run on a third cluster, with automatic
            // TLS.
            .env("E2E_TEST_MINIMAL", "true")
            .envs(SETTINGS)
            .current_dir(working_dir)
            .stdout(file.try_clone().unwrap())
            .stderr(file)
            .status()
            .unwrap();
        let (time, text) = (start.elapsed(), read(&log));
        // The space after the name excludes subtests, whose names continue with a slash.
        let ended_with = |word| status.success() && text.contains(&format!("--- {word}: {name} ("));
        let verdict = match () {
            () if ended_with("PASS") => Verdict::Passed,
            () if ended_with("SKIP") => Verdict::Skipped,
            () if time >= LIMIT => Verdict::Overdue,
            () => Verdict::Failed,
        };
        Report {
            test: test.to_owned(),
            verdict,
            time,
            log,
        }
    }
}
