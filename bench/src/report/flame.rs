//! Records profiles with `perf` and renders them as flamegraphs.

use inferno::collapse::Collapse;
use inferno::collapse::perf::{Folder, Options as FoldOptions};
use inferno::flamegraph::{self, Options};
use std::error::Error;
use std::fs::{self, File};
use std::io::Cursor;
use std::path::Path;
use std::process::{Command, Stdio};

/// The sampling frequency in Hz. It is not a round number, to avoid sampling in lockstep with
/// timers.
const FREQUENCY: &str = "1997";

/// Profiles a run of this binary with `arguments`, and writes the flamegraph to `path`.
pub(super) fn draw(
    path: &Path,
    title: &str,
    arguments: &[&str],
    dir: &Path,
) -> Result<(), Box<dyn Error>> {
    let own = std::env::current_exe()?;
    record_and_draw(path, title, dir, |perf| {
        perf.arg("--")
            .arg(own)
            .args(arguments)
            .arg("--dir")
            .arg(dir);
    })
}

/// Profiles a running process for `seconds`, and writes the flamegraph to `path`.
pub(super) fn draw_process(
    path: &Path,
    title: &str,
    process: u32,
    seconds: u64,
    dir: &Path,
) -> Result<(), Box<dyn Error>> {
    record_and_draw(path, title, dir, |perf| {
        perf.args(["-p", &process.to_string(), "--", "sleep"]);
        perf.arg(seconds.to_string());
    })
}

fn record_and_draw(
    path: &Path,
    title: &str,
    dir: &Path,
    what: impl FnOnce(&mut Command),
) -> Result<(), Box<dyn Error>> {
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    let data = super::temporary(dir, &format!("{name}.perf"));
    let mut perf = Command::new("perf");
    perf.args(["record", "-q", "-F", FREQUENCY]);
    perf.args(["--call-graph", "dwarf,16384", "-o"]).arg(&data);
    what(&mut perf);
    let drawn = record(perf).and_then(|()| render(&data, title, path));
    let _ = fs::remove_file(&data);
    drawn
}

fn record(mut perf: Command) -> Result<(), Box<dyn Error>> {
    let status = perf.stdout(Stdio::null()).stderr(Stdio::null()).status();
    let status = status.map_err(|error| format!("perf cannot be run: {error}"))?;
    if !status.success() {
        return Err(format!("perf record failed: {status}").into());
    }
    Ok(())
}

fn render(data: &Path, title: &str, path: &Path) -> Result<(), Box<dyn Error>> {
    let script = Command::new("perf")
        .args(["script", "-i"])
        .arg(data)
        .output()?;
    let mut folded = Vec::new();
    Folder::from(FoldOptions::default()).collapse(Cursor::new(script.stdout), &mut folded)?;
    let mut options = Options::default();
    options.title = title.to_owned();
    let lines = std::str::from_utf8(&folded)?.lines();
    flamegraph::from_lines(&mut options, lines, File::create(path)?)?;
    Ok(())
}
