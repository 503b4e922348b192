//! Tests the warnings of a node whose host has tight limits or a misleading `/etc/hosts`.
//!
//! The node runs in its own mount namespace, in which the test's files cover those of the host.

use crate::common::{Started, TestResult, get, scratch_dir};
use std::fs;
use std::path::Path;
use std::process::Command;

fn start_with_mount(nodes: &mut Started, source: &Path, target: &str) {
    let node = nodes.command(1, &[]);
    let script = r#"mount --bind "$0" "$1" && shift && exec "$@""#;
    let mut command = Command::new("unshare");
    command
        .args(["--mount", "sh", "-c", script])
        .arg(source)
        .arg(target);
    command.arg(node.get_program()).args(node.get_args());
    command.envs(
        node.get_envs()
            .filter_map(|(key, value)| Some((key, value?))),
    );
    nodes.spawn(1, command);
}

pub fn node_warns_of_cgroup_memory_limit_and_cpu_throttling() -> TestResult {
    let mut nodes = Started::new(1)?;
    let groups = scratch_dir();
    // The files are those of cgroup v2, and lie where each version of the kernel has a group.
    let membership = fs::read_to_string("/proc/self/cgroup")?;
    let group = groups
        .path()
        .join(membership.split(':').nth(1).expect("a hierarchy"));
    fs::create_dir_all(&group)?;
    fs::write(group.join("memory.max"), "1048576\n")?;
    start_with_mount(&mut nodes, groups.path(), "/sys/fs/cgroup");
    nodes.wait_for_log(
        1,
        "is 1 MiB, but its buffers can take 578 MiB and its key index 2319 MiB",
    );
    nodes.wait_for_log(1, "of its memory limit of 1 MiB");
    assert!(!nodes.log(1).contains("throttled"));
    fs::write(group.join("cpu.stat"), "nr_throttled 3\n")?;
    nodes.wait_for_log(1, "a CPU quota has throttled this node");
    Ok(())
}

pub fn node_reports_a_host_name_that_resolves_to_loopback() -> TestResult {
    let mut nodes = Started::new(2)?;
    let dir = scratch_dir();
    let hosts = dir.path().join("hosts");
    fs::write(&hosts, "127.0.1.1 one.example\n")?;
    nodes.voters = nodes.voters.replacen("127.0.0.1", "one.example", 1);
    start_with_mount(&mut nodes, &hosts, "/etc/hosts");
    let cause = "one.example resolves to 127.0.1.1";
    nodes.wait_for_log(1, cause);
    nodes.wait_for("the cause in /readyz", || {
        get(&nodes.admin(1), "/readyz")
            .ok()
            .filter(|page| page.body.contains(cause))
    });
    Ok(())
}
