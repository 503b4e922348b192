//! Tests the output of `quorate dev` when it is not attached to a terminal.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{QUORATE, TestResult, cluster};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

#[test]
fn dev_without_a_terminal_prints_the_leader_addresses_and_stop_hint() -> TestResult {
    let mut cluster = cluster()?;
    let mut command = Command::new(QUORATE);
    command
        .args(["dev", "--voters", "1", "--base-port"])
        .arg(cluster.base_port().to_string())
        .arg("--dir")
        .arg(cluster.directory().join("data"))
        .stdin(Stdio::null())
        .stdout(Stdio::piped());
    cluster.spawn(1, &mut command)?;
    let dev = cluster.process_mut(1).expect("a process");
    let pid = dev.id();
    let mut lines = BufReader::new(dev.stdout.take().expect("piped")).lines();
    let mut said = Vec::new();
    // This loop cannot hang, because `quorate dev` exits if its voters elect no leader.
    while !said
        .last()
        .is_some_and(|line: &String| line.contains("to stop"))
    {
        said.push(lines.next().expect("more to say").expect("text"));
    }
    let names_debug_build = said.iter().any(|line| line.contains("a debug build"));
    assert_eq!(names_debug_build, cfg!(debug_assertions));
    let last = &said[said.len() - 3..];
    assert!(last[0].starts_with("voter 1 leads epoch"), "{last:?}");
    let address = format!("clients connect to 127.0.0.1:{}", cluster.base_port());
    assert_eq!(last[1], address);
    assert!(last[2].contains(&format!("kill {pid}")), "{last:?}");
    cluster.stop(1)?;
    let end: Vec<_> = lines.map(|line| line.expect("text")).collect();
    assert_eq!(
        end,
        ["stopping voters 1", "all voters stopped; their data stays"]
    );
    Ok(())
}
