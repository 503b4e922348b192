//! Runs `quorate-bench` for its tests.

use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

pub(crate) const BENCH: &str = env!("CARGO_BIN_EXE_quorate-bench");

/// Runs a command that must succeed, and returns its standard error.
pub(crate) fn run_ok(command: &mut Command) -> String {
    String::from_utf8_lossy(&successful_output(command).stderr).into_owned()
}

/// Runs a command that must succeed, and returns its standard output.
pub(crate) fn capture_stdout(command: &mut Command) -> String {
    String::from_utf8_lossy(&successful_output(command).stdout).into_owned()
}

fn successful_output(command: &mut Command) -> Output {
    let output = command.output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {said}");
    output
}

/// Runs `quorate-bench` and returns its JSON output. It runs in the build directory, because `/tmp`
/// may be a tmpfs.
pub(crate) fn bench(arguments: &[&str]) -> Value {
    let mut command = Command::new(BENCH);
    command.args(arguments).arg("--json");
    command.current_dir(env!("CARGO_TARGET_TMPDIR"));
    serde_json::from_str(&capture_stdout(&mut command)).unwrap()
}

/// Stores the JSON `rows` of a command as the CSV file `data` of a report, and returns the page
/// that `report --redraw` makes of them.
pub(crate) fn redraw_page(topic: &str, data: &str, rows: &[Value]) -> String {
    let out = tempfile::tempdir().unwrap();
    std::fs::create_dir(out.path().join("data")).unwrap();
    let path = out.path().join(format!("data/{topic}-{data}.csv"));
    let mut file = csv::Writer::from_path(path).unwrap();
    let columns = Vec::from_iter(rows[0].as_object().unwrap().keys());
    file.write_record(&columns).unwrap();
    for row in rows {
        let cell = |column: &&String| match &row[*column] {
            Value::Null => String::new(),
            value => value.to_string().replace('"', ""),
        };
        file.write_record(columns.iter().map(cell)).unwrap();
    }
    file.flush().unwrap();
    let mut command = Command::new(BENCH);
    command.args(["report", topic, "--redraw", "--out"]);
    run_ok(command.arg(out.path()));
    std::fs::read_to_string(out.path().join(format!("{topic}.md"))).unwrap()
}

/// Builds a program in `dir` that runs its arguments without io_uring, and returns its path.
pub(crate) fn build_without_uring(dir: &Path) -> PathBuf {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/long/without_uring.c");
    let program = dir.join("without-uring");
    run_ok(
        Command::new("cc")
            .args(["-std=gnu23", source, "-o"])
            .arg(&program),
    );
    program
}
