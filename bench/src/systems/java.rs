//! Starts the JVMs of Aeron and ZooKeeper, and talks to `bench/peers/Generator.java`.

use super::Cluster;
use super::processes::{Processes, installed_path, poll_with_pause};
use crate::measure::meter::all_are_running;
use crate::measure::{Latencies, Outcome, Plan};
use std::cell::RefCell;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// A fixed heap that is touched in advance causes no page faults, and the parallel collector has
/// no threads that compete with the application.
const JVM_FLAGS: [&str; 8] = [
    "-Xms1g",
    "-Xmx1g",
    "-XX:NewRatio=1",
    "-XX:+AlwaysPreTouch",
    "-XX:+UseTransparentHugePages",
    "-XX:+UseParallelGC",
    "-XX:-UsePerfData",
    "-Djava.net.preferIPv4Stack=true",
];
/// The source that parses our requests. `bench/peers/get` installs a copy beside its classes.
const GENERATOR_SOURCE: &str = include_str!("../../peers/Generator.java");
const START_TIMEOUT: Duration = Duration::from_secs(180);
pub(crate) const START_POLL_PERIOD: Duration = Duration::from_millis(200);

/// Returns a command that runs `class` with the jars and drivers of `system`.
pub(crate) fn command(peers: &Path, system: &str, flags: &[&str], class: &str) -> Outcome<Command> {
    let dir = installed_path(peers, system)?;
    let installed_source = std::fs::read_to_string(dir.join("Generator.java"));
    if !installed_source.is_ok_and(|source| source == GENERATOR_SOURCE) {
        return Err(format!(
            "the driver in {} is from another version, and could misread its load. Run \
             `bench/peers/get {} {system}` to rebuild it",
            dir.display(),
            peers.display()
        )
        .into());
    }
    let mut command = Command::new("java");
    command.args(JVM_FLAGS).args(flags);
    command
        .arg("-cp")
        .arg(std::env::join_paths([dir.join("*"), dir])?)
        .arg(class);
    Ok(command)
}

/// Polls until the nodes are ready. Returns `None` if that takes too long, or if one has ended.
pub(crate) fn wait_for_start<T>(nodes: &Processes, poll: impl Fn() -> Option<T>) -> Option<T> {
    poll_with_pause(START_TIMEOUT, START_POLL_PERIOD, || {
        if all_are_running(&nodes.process_ids()) {
            poll().map(Some)
        } else {
            Some(None)
        }
    })?
}

/// A load generator in a JVM of its own.
pub(crate) struct LoadGenerator(RefCell<Processes>);

impl LoadGenerator {
    pub(crate) fn start(command: Command, dir: &Path) -> Outcome<Self> {
        let mut process = Processes::new(dir)?;
        process.start_piped(command)?;
        Ok(Self(RefCell::new(process)))
    }

    pub(crate) fn pid(&self) -> u32 {
        self.0.borrow().process_ids()[0]
    }

    pub(crate) fn run(&self, plan: &Plan, threading: usize, packs: bool) -> Outcome<Latencies> {
        let counts = [
            plan.clients,
            plan.connections.min(plan.clients),
            plan.record_size,
            threading,
            packs.into(),
        ];
        let times = [plan.commit_interval(), plan.warm_up, plan.duration];
        let request = [
            counts.map(|count| count.to_string()).join(" "),
            times.map(|time| time.as_nanos().to_string()).join(" "),
        ];
        let response = self.0.borrow_mut().query_stdio(0, &request.join(" "))?;
        let numbers: Result<Vec<u64>, _> = response.split_whitespace().map(str::parse).collect();
        let numbers = numbers.map_err(|_| format!("the load generator printed: {response}"))?;
        let mut latencies = Latencies::default();
        for [nanos, count] in numbers.as_chunks().0 {
            latencies.record_many(*nanos, *count);
        }
        Ok(latencies)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_driver_of_this_version_is_started() {
        let peers = tempfile::tempdir().unwrap();
        std::fs::create_dir(peers.path().join("aeron")).unwrap();
        let node_command = || command(peers.path(), "aeron", &[], "AeronNode");
        let error = node_command().unwrap_err().to_string();
        assert!(error.contains("another version"), "{error}");

        let source = peers.path().join("aeron/Generator.java");
        std::fs::write(&source, "class Generator {}").unwrap();
        assert!(node_command().is_err());
        std::fs::write(&source, GENERATOR_SOURCE).unwrap();
        assert!(node_command().is_ok());
    }
}
