//! What a run costs beside time: CPU of the servers and of the client, and what the disk is given.

use quorate_engine::start::flush_probe::device_of;
use serde::Serialize;
use std::error::Error;
use std::ops::{AddAssign, Mul, Sub};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

/// Bytes of a sector in the kernel's statistics, whatever the disk's own are.
const SECTOR_BYTES: f64 = 512.0;

/// Who writes nothing for so long is still.
const STILL: Duration = Duration::from_millis(60);

/// A log that is written to by its owner alone never gets still.
const PATIENCE: Duration = Duration::from_secs(5);

/// Reads the counters of some processes and of the disk that a directory is on.
pub(crate) struct Meter {
    servers: Vec<u32>,
    disk: PathBuf,
}

/// Counters at one moment, or what they grew by.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct Usage {
    pub(crate) servers_cpu_s: f64,
    /// This process: the load generator.
    pub(crate) client_cpu_s: f64,
    /// All that was written to the disk, by whomever.
    pub(crate) disk_bytes: f64,
    pub(crate) disk_flushes: f64,
}

impl Meter {
    pub(crate) fn new(servers: Vec<u32>, directory: &Path) -> Result<Meter, Box<dyn Error>> {
        let device = PathBuf::from("/sys/dev/block").join(device_of(directory)?);
        // A partition's own statistics know no flushes: those are its disk's.
        let disk = match device.join("partition").exists() {
            true => device.join("../stat"),
            false => device.join("stat"),
        };
        Ok(Meter { servers, disk })
    }

    /// Waits until the servers write nothing more, as they do for a while after a load: what is
    /// left of one must not disturb whoever comes next.
    pub(crate) fn wait_until_still(&self) -> Result<(), Box<dyn Error>> {
        let written = || bytes_written(self.servers.iter().copied());
        let end = Instant::now() + PATIENCE;
        let mut before = written()?;
        loop {
            thread::sleep(STILL);
            let now = written()?;
            if now == before || Instant::now() > end {
                return Ok(());
            }
            before = now;
        }
    }

    pub(crate) fn read(&self) -> Result<Usage, Box<dyn Error>> {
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

/// What processes have written to disks, together.
pub(crate) fn bytes_written(processes: impl Iterator<Item = u32>) -> io::Result<u64> {
    let of_one = |process| {
        let counters = fs::read_to_string(format!("/proc/{process}/io"))?;
        let mut lines = counters.lines();
        let written = lines.find_map(|line| line.strip_prefix("write_bytes: "));
        Ok(written.and_then(|bytes| bytes.parse().ok()).unwrap_or(0))
    };
    processes.map(of_one).sum()
}

/// The number after `name` in the first line of `text` that starts with it.
pub(crate) fn number_after(text: &str, name: &str) -> io::Result<f64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name));
    let number = rest.and_then(|rest| rest.split_whitespace().next()?.parse().ok());
    number.ok_or_else(|| io::Error::other(format!("the figure {name} is missing")))
}

/// The mean resident memory of processes.
pub(crate) fn resident_mib(processes: &[u32]) -> io::Result<f64> {
    let kib = |id| number_after(&fs::read_to_string(format!("/proc/{id}/status"))?, "VmRSS:");
    Ok(processes.iter().map(kib).sum::<io::Result<f64>>()? / 1024.0 / processes.len() as f64)
}

/// What a process has used in user and kernel mode, in all its threads.
pub(crate) fn cpu_s(process: &str) -> io::Result<f64> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat"))?;
    // The name before it may have spaces in it.
    let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields);
    let ticks = fields.split_whitespace().skip(11).take(2);
    let ticks: f64 = ticks.flat_map(str::parse::<f64>).sum();
    Ok(ticks / rustix::param::clock_ticks_per_second() as f64)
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
    fn a_busy_process_is_seen_to_be_busy() {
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
