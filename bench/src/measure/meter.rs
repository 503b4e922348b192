//! Measures the CPU, memory and disk usage of a run, from `/proc` and `/sys`.

use super::Outcome;
use quorate_runtime::machine::write_cache::device_number;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::Sub;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

/// The sector size in the kernel's block statistics, regardless of the device's real sector size.
const SECTOR_BYTES: f64 = 512.0;

/// The time without disk writes after which the servers count as idle.
const IDLE_PERIOD: Duration = Duration::from_millis(60);

/// The maximum time to wait for the servers to become idle, because some never stop writing.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// A reader of the resource counters of the server processes and their disk.
pub(crate) struct Meter {
    server_pids: Vec<u32>,
    /// The directory of the block device in `/sys`.
    device: PathBuf,
}

/// A snapshot of resource counters, or the difference between two snapshots.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    pub(crate) servers_cpu_s: f64,
    /// The CPU time used by the load generator (this process), in seconds.
    pub(crate) client_cpu_s: f64,
    /// The bytes written to the disk by all processes on the machine.
    pub(crate) disk_bytes: f64,
    pub(crate) disk_flushes: f64,
    /// The reads and writes of the volume, which may be only one partition of the disk.
    pub(crate) volume_requests: f64,
    pub(crate) volume_bytes: f64,
}

impl Meter {
    pub(crate) fn new(server_pids: Vec<u32>, directory: &Path) -> Outcome<Meter> {
        let device = PathBuf::from("/sys/dev/block").join(device_number(directory)?);
        if !device.exists() {
            let dir = directory.display();
            return Err(format!("{dir} is on no block device. Use ext4 or XFS").into());
        }
        Ok(Meter {
            server_pids,
            device,
        })
    }

    pub(crate) fn read(&self) -> Outcome<Usage> {
        // The kernel's Documentation/block/stat.rst explains the columns.
        let columns = |file| -> io::Result<[f64; 5]> {
            let stat = fs::read_to_string(self.device.join(file))?;
            let stat: Vec<f64> = stat.split_whitespace().flat_map(str::parse).collect();
            Ok([0, 2, 4, 6, 15].map(|index| stat.get(index).copied().unwrap_or_default()))
        };
        let [reads, read_sectors, writes, written_sectors, _] = columns("stat")?;
        // The kernel counts flushes only for the whole disk, not for a partition.
        let is_partition = self.device.join("partition").exists();
        let [.., sectors, flushes] = columns(if is_partition { "../stat" } else { "stat" })?;
        Ok(Usage {
            servers_cpu_s: total_cpu_seconds(&self.server_pids)?,
            client_cpu_s: cpu_seconds("self")?,
            disk_bytes: sectors * SECTOR_BYTES,
            disk_flushes: flushes,
            volume_requests: reads + writes,
            volume_bytes: (read_sectors + written_sectors) * SECTOR_BYTES,
        })
    }
}

/// Flushes the file system of `dir`, in a child process if there is a `sync` command. This process
/// serves the modelled disks, so it could never exit if it were killed while it waits for one.
pub(crate) fn sync_file_system(dir: &Path) -> Outcome<()> {
    match Command::new("sync").args(["-f", "--"]).arg(dir).output() {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => {
            let cause = String::from_utf8_lossy(&output.stderr);
            Err(format!("cannot flush {}: {}", dir.display(), cause.trim()).into())
        }
        Err(_) => Ok(rustix::fs::syncfs(fs::File::open(dir)?)?),
    }
}

/// Flushes the file system of `dir` and waits for `servers` to become idle, so that their late
/// writes do not disturb the next run.
pub(crate) fn sync_and_wait_idle(servers: &[u32], dir: &Path) -> Outcome<()> {
    sync_file_system(dir)?;
    wait_until_idle(servers)
}

/// Waits up to a few seconds for the servers to stop writing, so that their background work
/// does not affect the next measurement.
pub(crate) fn wait_until_idle(servers: &[u32]) -> Outcome<()> {
    let written = || bytes_written(servers);
    let end = Instant::now() + IDLE_TIMEOUT;
    let mut before = written()?;
    loop {
        thread::sleep(IDLE_PERIOD);
        let now = written()?;
        if now == before || Instant::now() > end {
            return Ok(());
        }
        before = now;
    }
}

/// Returns the total number of bytes that `processes` have written to storage.
pub(crate) fn bytes_written(processes: &[u32]) -> io::Result<f64> {
    let written = |id| process_counter(id, "io", "write_bytes:");
    processes.iter().map(written).sum()
}

/// Returns the number after `name` in `/proc/<process>/<file>`.
pub(crate) fn process_counter(process: impl Display, file: &str, name: &str) -> io::Result<f64> {
    let text = fs::read_to_string(format!("/proc/{process}/{file}"))?;
    parse_field(&text, name)
}

/// Returns one of the memory sizes of a process, such as `VmRSS:`.
pub(crate) fn memory_bytes(process: impl Display, name: &str) -> io::Result<f64> {
    Ok(process_counter(process, "status", name)? * 1024.0)
}

/// Finds the first line of `text` that starts with `name`, and parses the number that follows.
pub(crate) fn parse_field(text: &str, name: &str) -> io::Result<f64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name));
    let number = rest.and_then(|rest| rest.split_whitespace().next()?.parse().ok());
    number.ok_or_else(|| io::Error::other(format!("the figure {name} is missing")))
}

/// Returns the mean resident memory of `processes` in MiB.
pub(crate) fn resident_mib(processes: &[u32]) -> io::Result<f64> {
    let kib = |id| process_counter(id, "status", "VmRSS:");
    Ok(processes.iter().map(kib).sum::<io::Result<f64>>()? / 1024.0 / processes.len() as f64)
}

/// Returns whether all `processes` still run. One that has exited has no memory, even as a zombie.
pub(crate) fn all_are_running(processes: &[u32]) -> bool {
    resident_mib(processes).is_ok()
}

/// Returns the user and system CPU time of `/proc/<process>`, in seconds.
pub(crate) fn cpu_seconds(process: &str) -> io::Result<f64> {
    user_and_system_seconds(process, 11)
}

/// Returns the CPU time of all child processes that this process has waited for, in seconds.
pub(crate) fn children_cpu_seconds() -> io::Result<f64> {
    user_and_system_seconds("self", 13)
}

/// Adds two fields of a `stat` file, the first of which has `index` after the command name.
fn user_and_system_seconds(process: &str, index: usize) -> io::Result<f64> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat"))?;
    // Skip the command name, which may contain spaces.
    let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields);
    let ticks = fields.split_whitespace().skip(index).take(2);
    let ticks: f64 = ticks.flat_map(str::parse::<f64>).sum();
    Ok(ticks / rustix::param::clock_ticks_per_second() as f64)
}

pub(crate) fn total_cpu_seconds(processes: &[u32]) -> io::Result<f64> {
    processes
        .iter()
        .map(|id| cpu_seconds(&id.to_string()))
        .sum()
}

/// The name and the CPU time in microseconds of each thread, by its directory in `/proc`.
pub(crate) type ThreadCpuTimes = BTreeMap<PathBuf, (String, f64)>;

/// Reads the name and CPU time of each running thread of `process`.
pub(crate) fn thread_cpu_times(process: u32) -> ThreadCpuTimes {
    let read = |thread: PathBuf| {
        let name = fs::read_to_string(thread.join("comm"))
            .ok()?
            .trim_end()
            .to_owned();
        let nanos = parse_field(&fs::read_to_string(thread.join("schedstat")).ok()?, "").ok()?;
        Some((thread, (name, nanos / 1e3)))
    };
    let entries = fs::read_dir(format!("/proc/{process}/task"))
        .into_iter()
        .flatten()
        .flatten();
    entries.filter_map(|entry| read(entry.path())).collect()
}

/// A stopwatch for the CPU time of a process, which is more precise than [`cpu_seconds`].
pub(crate) struct CpuTimer {
    process: u32,
    before: ThreadCpuTimes,
    start: Instant,
}

/// The length of a period, and the CPU time that a process used in it.
pub(crate) struct CpuUsage {
    pub(crate) seconds: f64,
    pub(crate) cpu_us: f64,
}

impl CpuTimer {
    pub(crate) fn start(process: u32) -> Self {
        Self {
            process,
            before: thread_cpu_times(process),
            start: Instant::now(),
        }
    }

    pub(crate) fn usage(&self) -> CpuUsage {
        let seconds = self.start.elapsed().as_secs_f64();
        let threads = thread_cpu_times(self.process).into_iter();
        let used = threads.map(|(id, (_, us))| us - self.before.get(&id).map_or(0.0, |old| old.1));
        let cpu_us = used.sum();
        CpuUsage { seconds, cpu_us }
    }
}

impl Usage {
    /// Applies `operation` to each pair of counters.
    pub(crate) fn combine(self, other: Self, operation: impl Fn(f64, f64) -> f64) -> Self {
        Self {
            servers_cpu_s: operation(self.servers_cpu_s, other.servers_cpu_s),
            client_cpu_s: operation(self.client_cpu_s, other.client_cpu_s),
            disk_bytes: operation(self.disk_bytes, other.disk_bytes),
            disk_flushes: operation(self.disk_flushes, other.disk_flushes),
            volume_requests: operation(self.volume_requests, other.volume_requests),
            volume_bytes: operation(self.volume_bytes, other.volume_bytes),
        }
    }
}

impl Sub for Usage {
    type Output = Usage;

    fn sub(self, before: Usage) -> Usage {
        self.combine(before, f64::sub)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_meter_reports_the_cpu_time_of_a_spinning_process() {
        let meter = Meter::new(
            vec![std::process::id()],
            Path::new(env!("CARGO_MANIFEST_DIR")),
        );
        let meter = meter.unwrap();
        let before = meter.read().unwrap();
        let end = Instant::now() + Duration::from_millis(300);
        while Instant::now() < end {
            std::hint::spin_loop();
        }
        let used = meter.read().unwrap() - before;
        assert!(used.servers_cpu_s > 0.02, "{used:?}");
        assert!(before.disk_bytes > 0.0, "{before:?}");
    }
}
