//! Tests `flamegraph` against a script that stands in for perf, because what the real one may
//! record depends on the kernel and on its settings.

use crate::common::{BENCH, run_ok};
use std::fs;
use std::process::Command;

#[test]
fn a_user_who_may_not_record_kernel_stacks_gets_a_flamegraph_of_user_space() {
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/long/unprivileged");
    let mut command = Command::new(BENCH);
    command.args(["flamegraph", "--pid", &std::process::id().to_string()]);
    run_ok(command.env("PATH", path).current_dir(&dir));
    let picture = fs::read_to_string(dir.path().join("flamegraph.svg")).unwrap();
    assert!(picture.contains("append_batch"));
    assert!(picture.contains("CPU time in the kernel is missing"));
}
