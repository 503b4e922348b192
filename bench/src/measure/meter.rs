//! Measures the CPU, memory and disk usage of a run, from `/proc` and `/sys`.

use super::Outcome;
use quorate_engine::start::flush_probe::device_of;
use serde::Serialize;
use std::collections::BTreeMap;
use std::ops::{AddAssign, Mul, Sub};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

/// The sector size in the kernel's block statistics, regardless of the device's real sector size.
const SECTOR_BYTES: f64 = 512.0;

/// The time without disk writes after which the servers count as idle.
const IDLE_PERIOD: Duration = Duration::from_millis(60);

/// The maximum time to wait for the servers to become idle, because some never stop writing.
const TIMEOUT: Duration = Duration::from_secs(5);

/// A reader of the resource counters of the server processes and their disk.
pub(crate) struct Meter {
    servers: Vec<u32>,
    disk: PathBuf,
}

/// A snapshot of resource counters, or the difference between two snapshots.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct Usage {
    pub(crate) servers_cpu_s: f64,
    /// The CPU time used by the load generator (this process), in seconds.
    pub(crate) client_cpu_s: f64,
    /// The bytes written to the disk by all processes on the machine.
    pub(crate) disk_bytes: f64,
    pub(crate) disk_flushes: f64,
}

impl Meter {
    pub(crate) fn new(servers: Vec<u32>, directory: &Path) -> Outcome<Meter> {
        let device = PathBuf::from("/sys/dev/block").join(device_of(directory)?);
        // The kernel counts flushes only for the whole disk, not for a partition.
        let disk = if device.join("partition").exists() {
            device.join("../stat")
        } else {
            device.join("stat")
        };
        Ok(Meter { servers, disk })
    }

    pub(crate) fn read(&self) -> Outcome<Usage> {
        let cpu = |process: &u32| cpu_s(&process.to_string());
        let stat = fs::read_to_string(&self.disk)?;
        let stat: Vec<f64> = stat.split_whitespace().flat_map(str::parse).collect();
        // Documentation/block/stat.rst: write sectors and flush requests.
        let [sectors, flushes] = [6, 15].map(|index| stat.get(index).copied().unwrap_or_default());
        Ok(Usage {
            servers_cpu_s: self.servers.iter().map(cpu).sum::<io::Result<f64>>()?,
            client_cpu_s: cpu_s("self")?,
            disk_bytes: sectors * SECTOR_BYTES,
            disk_flushes: flushes,
        })
    }
}

/// Flushes the file system of `dir` and waits for `servers` to become idle, so that their late
/// writes do not disturb the next run.
pub(crate) fn settle(servers: &[u32], dir: &Path) -> Outcome<()> {
    rustix::fs::syncfs(fs::File::open(dir)?)?;
    wait_until_idle(servers)
}

/// Waits up to a few seconds for the servers to stop writing, so that their background work
/// does not affect the next measurement.
pub(crate) fn wait_until_idle(servers: &[u32]) -> Outcome<()> {
    let written = || bytes_written(servers);
    let end = Instant::now() + TIMEOUT;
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
pub(crate) fn bytes_written(processes: &[u32]) -> io::Result<u64> {
    let of_one = |process| {
        let counters = fs::read_to_string(format!("/proc/{process}/io"))?;
        let mut lines = counters.lines();
        let written = lines.find_map(|line| line.strip_prefix("write_bytes: "));
        Ok(written.and_then(|bytes| bytes.parse().ok()).unwrap_or(0))
    };
    processes.iter().map(of_one).sum()
}

/// Finds the first line of `text` that starts with `name`, and parses the number that follows.
pub(crate) fn number_after(text: &str, name: &str) -> io::Result<f64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name));
    let number = rest.and_then(|rest| rest.split_whitespace().next()?.parse().ok());
    number.ok_or_else(|| io::Error::other(format!("the figure {name} is missing")))
}

/// Returns the mean resident memory of `processes` in MiB.
pub(crate) fn resident_mib(processes: &[u32]) -> io::Result<f64> {
    let kib = |id| number_after(&fs::read_to_string(format!("/proc/{id}/status"))?, "VmRSS:");
    Ok(processes.iter().map(kib).sum::<io::Result<f64>>()? / 1024.0 / processes.len() as f64)
}

/// Returns whether all `processes` still run. One that has exited has no memory, even as a zombie.
pub(crate) fn all_are_running(processes: &[u32]) -> bool {
    resident_mib(processes).is_ok()
}

/// Returns the user and system CPU time of `/proc/<process>`, in seconds.
pub(crate) fn cpu_s(process: &str) -> io::Result<f64> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat"))?;
    // Skip the command name, which may contain spaces.
    let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields);
    let ticks = fields.split_whitespace().skip(11).take(2);
    let ticks: f64 = ticks.flat_map(str::parse::<f64>).sum();
    Ok(ticks / rustix::param::clock_ticks_per_second() as f64)
}

/// The name and the CPU time in microseconds of each thread, by its directory in `/proc`.
pub(crate) type Threads = BTreeMap<PathBuf, (String, f64)>;

/// Reads the name and CPU time of each running thread of `process`.
pub(crate) fn threads_of(process: u32) -> Threads {
    let read = |thread: PathBuf| {
        let name = fs::read_to_string(thread.join("comm"))
            .ok()?
            .trim_end()
            .to_owned();
        let nanos = number_after(&fs::read_to_string(thread.join("schedstat")).ok()?, "").ok()?;
        Some((thread, (name, nanos / 1e3)))
    };
    let entries = fs::read_dir(format!("/proc/{process}/task"))
        .into_iter()
        .flatten()
        .flatten();
    entries.filter_map(|entry| read(entry.path())).collect()
}

impl Sub for Usage {
    type Output = Usage;

    fn sub(self, before: Usage) -> Usage {
        Usage {
            servers_cpu_s: self.servers_cpu_s - before.servers_cpu_s,
            client_cpu_s: self.client_cpu_s - before.client_cpu_s,
            disk_bytes: self.disk_bytes - before.disk_bytes,
            disk_flushes: self.disk_flushes - before.disk_flushes,
        }
    }
}

impl AddAssign for Usage {
    fn add_assign(&mut self, more: Usage) {
        self.servers_cpu_s += more.servers_cpu_s;
        self.client_cpu_s += more.client_cpu_s;
        self.disk_bytes += more.disk_bytes;
        self.disk_flushes += more.disk_flushes;
    }
}

impl Mul<f64> for Usage {
    type Output = Usage;

    fn mul(self, part: f64) -> Usage {
        Usage {
            servers_cpu_s: self.servers_cpu_s * part,
            client_cpu_s: self.client_cpu_s * part,
            disk_bytes: self.disk_bytes * part,
            disk_flushes: self.disk_flushes * part,
        }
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
