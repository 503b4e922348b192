//! Runs `quorate dev` in a [`Cluster`], and parses the addresses that it prints.

use super::{QUORATE, Running, TestResult, cluster, wait_for};
use quorate_testbed::{Cluster, wait_for_queued_log_lines};
use rustix::process::Signal;
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Stdio};

/// The id under which the cluster runs `quorate dev`. The voters are children of that process.
const SUPERVISOR: i32 = 0;

/// A voter, as `quorate dev --json` describes it.
pub struct DevVoter {
    pub id: i64,
    /// The `HOST:PORT` of the voter's client listener.
    pub address: String,
    /// The `HOST:PORT` of the voter's controller listener.
    pub peer_address: String,
    /// The `HOST:PORT` of the voter's admin listener.
    pub admin_address: String,
    pub process: Running,
}

/// A running `quorate dev`. Dropping this value kills the process and its voters.
pub struct Dev {
    cluster: Cluster,
    /// The node id of the first leader.
    pub leader: i64,
    pub voters: Vec<DevVoter>,
}

impl Dev {
    /// Starts voters with their data in `dir` and waits for their first leader. Standard error is
    /// appended to the file `dir/stderr`.
    pub fn start(dir: &Path, voters: u16, prepare: impl Fn(&mut Command)) -> TestResult<Self> {
        let mut cluster = cluster()?;
        symlink(dir.join("stderr"), cluster.messages(SUPERVISOR))?;
        let mut command = Command::new(QUORATE);
        command.args(["dev", "--json", "--voters", &voters.to_string()]);
        command.args(["--base-port", &cluster.base_port().to_string(), "--dir"]);
        command.arg(dir.join("data")).stdin(Stdio::null());
        prepare(&mut command);
        cluster.spawn(SUPERVISOR, command.stdout(Stdio::piped()))?;
        let process = cluster.process_mut(SUPERVISOR).expect("a process");
        // The pipe is only borrowed, because `quorate dev` exits when it is closed.
        let stdout = process.stdout.as_mut().expect("piped");
        let mut line = String::new();
        // This read cannot hang, because `quorate dev` exits if no leader is elected.
        BufReader::new(stdout).read_line(&mut line)?;
        let summary: Value = serde_json::from_str(&line)?;
        let of = |voter: &Value| {
            let text = |key: &str| voter[key].as_str().expect(key).to_owned();
            let page = text("admin_address");
            DevVoter {
                id: voter["id"].as_i64().expect("an id"),
                address: text("address"),
                peer_address: text("peer_address"),
                admin_address: page.trim_start_matches("http://").trim_matches('/').into(),
                process: Running::new(voter["pid"].as_i64().expect("a process") as i32),
            }
        };
        let found = summary["voters"].as_array().expect("voters");
        assert_eq!(found.len(), usize::from(voters), "{line}");
        let voters = Vec::from_iter(found.iter().map(of));
        for voter in &voters {
            wait_for_queued_log_lines(voter.process.pid() as u32);
        }
        Ok(Self {
            cluster,
            leader: summary["leader_id"].as_i64().expect("a leader"),
            voters,
        })
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        // The voters must be gone before the cluster releases their ports.
        self.cluster.kill_if_running(SUPERVISOR);
        for voter in &self.voters {
            voter.process.signal(Signal::KILL);
            wait_for("the end of a voter", || {
                (!voter.process.is_running()).then_some(())
            });
        }
    }
}
