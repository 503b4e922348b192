//! Records profiles with `perf` and renders them as flamegraphs. This is also the `flamegraph`
//! subcommand.

use crate::measure::Outcome;
use crate::measure::sweep::parse_seconds;
use inferno::collapse::Collapse;
use inferno::collapse::perf::Folder;
use inferno::flamegraph::{self, Options};
use std::ffi::OsStr;
use std::fs;
use std::io::{ErrorKind, Seek};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The sampling frequency in Hz. It is not a round number, to avoid sampling in lockstep with
/// timers.
const SAMPLE_RATE_HZ: &str = "997";
const SERVER_BINARIES: [&str; 2] = ["quorate", "quorate-etcd"];
/// The root frame of a profile for which perf was not allowed to sample the kernel.
const USER_SPACE_FRAME: &str = "user space only";

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Process id of the node. Default: the only `quorate` or `quorate-etcd` on this host
    #[arg(long)]
    pid: Option<u32>,
    /// Duration of the recording. It takes up to 16 MB of temporary space per second and busy CPU
    #[arg(long, default_value_t = 10.0, value_parser = parse_seconds)]
    seconds: f64,
    /// File to write
    #[arg(long, default_value = "flamegraph.svg", value_name = "FILE")]
    out: PathBuf,
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let process = arguments.pid.map_or_else(find_only_node, Ok)?;
    let seconds = arguments.seconds;
    let name = process_name(process)
        .ok_or_else(|| format!("there is no process {process}. Correct --pid"))?;
    eprintln!("recording {name} (process {process}) for {seconds} s");
    let dir = std::path::absolute(&arguments.out)?.with_file_name("");
    let stacks = profile_process(process, seconds, &dir)?;
    render(
        &stacks,
        &format!("{name}, process {process}, {seconds} s"),
        &arguments.out,
    )?;
    println!("{}", arguments.out.display());
    Ok(())
}

fn process_name(process: u32) -> Option<String> {
    Some(
        fs::read_to_string(format!("/proc/{process}/comm"))
            .ok()?
            .trim_end()
            .to_owned(),
    )
}

fn find_only_node() -> Outcome<u32> {
    let entries = fs::read_dir("/proc")?.flatten();
    let processes = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let is_node = |process: &u32| {
        process_name(*process).is_some_and(|name| SERVER_BINARIES.contains(&&*name))
    };
    match &Vec::from_iter(processes.filter(is_node))[..] {
        [only] => Ok(*only),
        [] => Err("no node runs on this host. For an embedded node, give --pid".into()),
        all => {
            Err(format!("several nodes run on this host: {all:?}. Choose one with --pid").into())
        }
    }
}

/// Returns the folded stacks of a running process. The samples are kept in `dir` meanwhile.
pub(crate) fn profile_process(process: u32, seconds: f64, dir: &Path) -> Outcome<String> {
    folded_stacks(
        &[
            "-p",
            &process.to_string(),
            "--",
            "sleep",
            &seconds.to_string(),
        ]
        .map(OsStr::new),
        dir,
    )
}

/// Runs `perf record` with additional `flags`, and returns its samples.
fn perf_record(flags: &[&str], target: &[&OsStr], dir: &Path) -> Outcome<fs::File> {
    // A file without a name leaves nothing behind, however this process ends.
    let mut data = tempfile::tempfile_in(dir)
        .map_err(|error| format!("cannot write in {}: {error}", dir.display()))?;
    let mut record = Command::new("perf");
    // The cache of build ids would keep a copy of each binary in the home directory.
    record.args([
        "record",
        "--no-buildid-cache",
        "--no-bpf-event",
        "-F",
        SAMPLE_RATE_HZ,
    ]);
    record
        .args(["--call-graph", "dwarf,16384", "-o", "-"])
        .args(flags)
        .args(target);
    run_perf(record.stdout(data.try_clone()?))?;
    data.rewind()?;
    Ok(data)
}

fn folded_stacks(target: &[&OsStr], dir: &Path) -> Outcome<String> {
    // Without privileges, perf stops sampling the kernel but still asks for the kernel's stacks,
    // which some kernels refuse.
    let data = perf_record(&[], target, dir)
        .or_else(|_| perf_record(&["--user-callchains"], target, dir))?;
    let mut script = Command::new("perf");
    script.args([
        "script",
        "--no-inline",
        "-F",
        "comm,tid,time,event,ip,sym,dso",
        "-i",
        "-",
    ]);
    let samples = run_perf(script.stdin(data))?;
    let samples = String::from_iter(
        String::from_utf8_lossy(&samples)
            .lines()
            .filter_map(tidy_frame),
    );
    let mut folded = Vec::new();
    Folder::default().collapse(samples.as_bytes(), &mut folded)?;
    if folded.is_empty() {
        return Err(
            "perf took no sample, because the process was idle. Record it under load".into(),
        );
    }
    let stacks = String::from_utf8_lossy(&folded);
    if !samples.lines().next().is_some_and(excludes_kernel) {
        return Ok(stacks.into_owned());
    }
    let marked = stacks
        .lines()
        .map(|stack| format!("{USER_SPACE_FRAME};{stack}\n"));
    Ok(marked.collect())
}

/// Returns whether the first line of a sample ends in an event with the modifier `u`, which perf
/// adds by itself for an unprivileged user.
fn excludes_kernel(header: &str) -> bool {
    let event = header.split_whitespace().last().unwrap_or_default();
    let parts = event.trim_end_matches(':').rsplit_once([':', '/']);
    parts.is_some_and(|(_, modifiers)| modifiers.contains('u') && !modifiers.contains('k'))
}

/// Prepares a line of `perf script` for folding. Drops the frame that marks the end of the copied
/// stack, and the directory of each binary, in which a space would hide the function's name.
fn tidy_frame(line: &str) -> Option<String> {
    match line.split_once(" (/") {
        _ if line.trim_start().starts_with("ffffffffffffffff ") => None,
        Some((frame, path)) => Some(format!(
            "{frame} ({}\n",
            path.rsplit('/').next()?.replace(' ', "")
        )),
        None => Some(format!("{line}\n")),
    }
}

fn run_perf(perf: &mut Command) -> Outcome<Vec<u8>> {
    // Without this, perf may download debug information.
    let output = perf
        .env_remove("DEBUGINFOD_URLS")
        .output()
        .map_err(|error| match error.kind() {
            ErrorKind::NotFound => "perf is not installed. Debian has it in linux-perf".to_owned(),
            _ => format!("cannot run perf: {error}"),
        })?;
    if !output.status.success() {
        let cause = String::from_utf8_lossy(&output.stderr);
        let cause = Vec::from_iter(cause.lines().take(2)).join(" ");
        return Err(format!(
            "perf failed. Run it as root, or as the node's user with kernel.perf_event_paranoid \
             at 2 or lower: {cause}"
        )
        .into());
    }
    Ok(output.stdout)
}

pub(crate) fn render(stacks: &str, title: &str, path: &Path) -> Outcome<()> {
    let mut options = Options::default();
    options.title = title.to_owned();
    let subtitle = if stacks.starts_with(USER_SPACE_FRAME) {
        "CPU time in the kernel is missing. It needs root, or kernel.perf_event_paranoid=1"
    } else {
        "The width of a function is its share of the CPU time"
    };
    options.subtitle = Some(subtitle.to_owned());
    options.deterministic = true;
    options.min_width = 0.1;
    let mut picture = Vec::new();
    flamegraph::from_lines(&mut options, stacks.lines(), &mut picture)?;
    Ok(fs::write(path, picture)
        .map_err(|error| format!("cannot write {}: {error}", path.display()))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_space_profile_is_recognized_by_its_perf_event_modifier() {
        for (event, expected) in [
            ("cpu-clock", false),
            ("cpu-clock:pppH", false),
            ("cpu-clock:u", true),
            ("cpu_core/cycles/P", false),
            ("cpu_core/cycles/Pu", true),
        ] {
            let header = format!("raft 17 1.25: {event}: ");
            assert_eq!(excludes_kernel(&header), expected, "{event}");
        }
    }
}
