//! Finds the fastest flush method for a disk.
//!
//! No method is the fastest on every drive, so `quorate format` benchmarks each one with the real
//! log writer and stores the choice for later starts. It measures both on an idle machine and with
//! all CPUs busy, because the winner in one case may lose badly in the other. The methods alternate
//! in short rounds, so that outside noise affects them equally.
//!
//! The choice affects only speed, since all methods are equally durable. A node without a
//! stored choice measures its own write groups instead (`loops/flush_tuner.rs`).

use crate::loops::lone_log::{LoneLog, LoneLogError};
use crate::machine::topology::allowed_cpus;
use crate::machine::write_cache::device_number;
use quorate_config::ServerConfig;
use quorate_config::meta_properties::write_durably;
use quorate_format::{BatchBuilder, NewRecord};
use quorate_ring::{Engine, pin_to_cpu};
use quorate_storage::disk_io::FlushMethod;
use quorate_storage::{LogConfig, ProducerLimits};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fmt, fs, io, thread};
use thiserror::Error;

/// Name of the file in `log.dirs` that holds the result.
pub const FILE_NAME: &str = "flush-method";

/// Name of the probe's scratch directory.
const SCRATCH_DIR_NAME: &str = "flush-probe.tmp";

/// Duration of each of the probe's two phases, idle and busy. The whole probe takes under two
/// seconds.
pub const MEASURED: Duration = Duration::from_millis(750);

/// Number of write groups that each method writes per round.
const WRITE_GROUPS_PER_ROUND: usize = 8;

/// Latency ratio below which another method replaces the default. Smaller gains are noise.
const SWITCH_LATENCY_RATIO_MAX: f64 = 0.9;

/// Segment size for the probe, large enough that the log never rolls.
const SEGMENT_BYTES: u64 = 4 * 1024 * 1024;

/// The measured latencies of one flush method, in microseconds per write of a 256-byte record.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Row {
    /// The method's name.
    pub method: String,
    /// Number of write groups measured in both phases.
    pub groups: u64,
    /// Median latency on an idle machine.
    pub idle_p50_us: f64,
    /// 99th percentile latency on an idle machine.
    pub idle_p99_us: f64,
    /// Median latency with all CPUs busy.
    pub busy_p50_us: f64,
    /// 99th percentile latency with all CPUs busy.
    pub busy_p99_us: f64,
}

/// The flush method chosen for a device, with the supporting measurements.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Choice {
    /// The method to use.
    pub method: String,
    /// The device it was measured on, `major:minor`.
    pub device: String,
    /// The measurements, or empty if the method was set explicitly.
    #[serde(default)]
    pub rows: Vec<Row>,
}

/// An error from running the flush probe or accessing its result file.
#[derive(Debug, Error)]
pub enum ProbeError {
    /// The probe's log could not be opened or written.
    #[error("cannot measure flush methods in {}: {source}", dir.display())]
    Log {
        /// The directory.
        dir: PathBuf,
        /// The underlying error.
        source: LoneLogError,
    },
    /// A file can't be read or written.
    #[error("cannot {what} {}: {source}", path.display())]
    Io {
        /// The operation that failed.
        what: &'static str,
        /// The path involved.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

impl ProbeError {
    /// Returns whether the probe failed because no ring could be opened.
    #[must_use]
    pub fn lacks_ring(&self) -> bool {
        let source = match self {
            Self::Log { source, .. } => source,
            Self::Io { .. } => return false,
        };
        matches!(source, LoneLogError::Ring(_))
    }
}

fn io_error(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> ProbeError {
    let path = path.to_path_buf();
    move |source| ProbeError::Io { what, path, source }
}

/// Returns the configured flush method, or else the one stored for this device, or else the
/// default. Warns if a stored choice is unusable.
#[must_use]
pub fn choose(config: &ServerConfig) -> FlushMethod {
    configured_or_stored_method(config).unwrap_or_default()
}

/// Returns the configured or stored flush method, or `None` if the running node must choose one.
pub(crate) fn configured_or_stored_method(config: &ServerConfig) -> Option<FlushMethod> {
    if config.flush_method.is_some() {
        return config.flush_method;
    }
    let path = config.log_dir.join(FILE_NAME);
    let not_used = |why: &str| {
        let path = path.display();
        tracing::warn!("the node ignores {path} and chooses a flush method while it runs: {why}");
        None
    };
    let choice = match read(&config.log_dir) {
        Ok(Some(choice)) => choice,
        Ok(None) => return None,
        Err(error) => return not_used(&error.to_string()),
    };
    match device_of(&config.topic_dir()) {
        Ok(device) if device != choice.device => not_used(&format!(
            "the file was measured on device {}, but the log is on device {device}. Remove \
             the file to end this warning",
            choice.device
        )),
        _ => FlushMethod::from_name(&choice.method).or_else(|| {
            not_used(&format!(
                "the file names the unknown method {:?}",
                choice.method
            ))
        }),
    }
}

/// Reads the probe result stored in `dir`, if any.
///
/// # Errors
/// Fails if the file exists but is unreadable or malformed.
pub fn read(dir: &Path) -> Result<Option<Choice>, ProbeError> {
    let path = dir.join(FILE_NAME);
    let text = match fs::read(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io_error("read", &path)(error)),
    };
    let choice = serde_json::from_slice(&text).map_err(io::Error::from);
    choice.map(Some).map_err(io_error("read", &path))
}

/// Stores the probe result durably in `dir`.
///
/// # Errors
/// Returns any file system error.
pub fn write(dir: &Path, choice: &Choice) -> Result<(), ProbeError> {
    let mut text = serde_json::to_string_pretty(choice).expect("plain values");
    text.push('\n');
    write_durably(dir, FILE_NAME, text.as_bytes()).map_err(io_error("write", &dir.join(FILE_NAME)))
}

/// Returns the `major:minor` number of the device that holds `dir`.
///
/// # Errors
/// Returns any file system error.
pub fn device_of(dir: &Path) -> Result<String, ProbeError> {
    device_number(dir).map_err(io_error("read the device of", dir))
}

/// Benchmarks all flush methods in `dir` and picks one. The idle and busy phases each last for
/// `measured`. Scratch files are removed.
///
/// # Errors
/// Fails if a log cannot be written in `dir`.
pub fn probe(dir: &Path, engine: Engine, measured: Duration) -> Result<Choice, ProbeError> {
    let device = device_of(dir)?;
    let scratch = create_scratch_dir(dir)?;
    let tried = measure_all_methods(scratch.path(), engine, measured).map_err(|source| {
        ProbeError::Log {
            dir: dir.to_path_buf(),
            source,
        }
    })?;
    let rows: Vec<Row> = tried.iter().map(MethodTrial::to_measurement).collect();
    Ok(Choice {
        method: fastest_method(&rows).to_string(),
        device,
        rows,
    })
}

/// Returns the method with the lowest product of idle and busy p99 latency, preferring the default
/// in close cases.
fn fastest_method(rows: &[Row]) -> FlushMethod {
    let score = |row: &Row| row.idle_p99_us * row.busy_p99_us;
    let score_of = |method: FlushMethod| {
        let row = rows.iter().find(|row| row.method == method.name());
        row.map_or(f64::INFINITY, score)
    };
    let usual = FlushMethod::default();
    // Both factors of the product must be better, on average.
    let to_beat = score_of(usual) * SWITCH_LATENCY_RATIO_MAX * SWITCH_LATENCY_RATIO_MAX;
    let others = FlushMethod::DISTINCT
        .into_iter()
        .filter(|method| *method != usual);
    let better = others.filter(|method| score_of(*method) < to_beat);
    better
        .min_by(|a, b| score_of(*a).total_cmp(&score_of(*b)))
        .unwrap_or(usual)
}

/// Creates the probe's scratch directory, which is removed on drop.
fn create_scratch_dir(dir: &Path) -> Result<tempfile::TempDir, ProbeError> {
    let path = dir.join(SCRATCH_DIR_NAME);
    // A killed probe may have left the directory behind.
    if let Err(error) = fs::remove_dir_all(&path)
        && error.kind() != io::ErrorKind::NotFound
    {
        return Err(io_error("remove", &path)(error));
    }
    let made = tempfile::Builder::new()
        .prefix(SCRATCH_DIR_NAME)
        .rand_bytes(0)
        .tempdir_in(dir);
    made.map_err(io_error("create", &path))
}

fn measure_all_methods(
    dir: &Path,
    engine: Engine,
    measured: Duration,
) -> Result<Vec<MethodTrial>, LoneLogError> {
    let mut tried = Vec::new();
    for method in FlushMethod::DISTINCT {
        tried.push(MethodTrial::open(engine, method, dir.join(method.name()))?);
    }
    run_probe_phase(&mut tried, measured, |tried| &mut tried.idle_latencies_ns)?;
    let _busy = CpuLoadGuard::start();
    run_probe_phase(&mut tried, measured, |tried| &mut tried.busy_latencies_ns)?;
    Ok(tried)
}

/// The log and latency samples of one flush method.
struct MethodTrial {
    method: FlushMethod,
    log: LoneLog,
    /// Latency of each write group in the idle phase, in nanoseconds.
    idle_latencies_ns: Vec<u64>,
    busy_latencies_ns: Vec<u64>,
}

impl MethodTrial {
    fn open(engine: Engine, method: FlushMethod, dir: PathBuf) -> Result<Self, LoneLogError> {
        let config = LogConfig {
            dir,
            topic_id: [1; 16],
            segment_bytes: SEGMENT_BYTES,
            group_bytes_max: 64 * 1024,
            index_interval_bytes: 4096,
            producers: ProducerLimits::default(),
        };
        let mut log = LoneLog::open(config, engine, method)?;
        log.prepare()?;
        Ok(Self {
            method,
            log,
            idle_latencies_ns: Vec::new(),
            busy_latencies_ns: Vec::new(),
        })
    }

    fn to_measurement(&self) -> Row {
        Row {
            method: self.method.to_string(),
            groups: (self.idle_latencies_ns.len() + self.busy_latencies_ns.len()) as u64,
            idle_p50_us: quantile_us(&self.idle_latencies_ns, 0.5),
            idle_p99_us: quantile_us(&self.idle_latencies_ns, 0.99),
            busy_p50_us: quantile_us(&self.busy_latencies_ns, 0.5),
            busy_p99_us: quantile_us(&self.busy_latencies_ns, 0.99),
        }
    }
}

/// Returns the given quantile of `nanos`, in microseconds.
fn quantile_us(nanos: &[u64], fraction: f64) -> f64 {
    let mut sorted = nanos.to_vec();
    sorted.sort_unstable();
    let index = (sorted.len() as f64 * fraction) as usize;
    let found = sorted.get(index).or(sorted.last());
    found.map_or(f64::INFINITY, |nanos| {
        (*nanos as f64 / 100.0).round() / 10.0
    })
}

/// Measures the methods round-robin for the duration `measured`.
#[allow(clippy::disallowed_methods)] // measures
fn run_probe_phase(
    tried: &mut [MethodTrial],
    measured: Duration,
    times: impl Fn(&mut MethodTrial) -> &mut Vec<u64>,
) -> Result<(), LoneLogError> {
    let batch = sample_record_batch();
    let start = Instant::now();
    while start.elapsed() < measured {
        for one in &mut *tried {
            for _ in 0..WRITE_GROUPS_PER_ROUND {
                let begin = Instant::now();
                one.log.append(batch.clone());
                one.log.flush()?;
                let nanos = u64::try_from(begin.elapsed().as_nanos()).unwrap_or(u64::MAX);
                times(one).push(nanos);
            }
        }
    }
    Ok(())
}

fn sample_record_batch() -> Vec<u8> {
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord::value(0, &[b'x'; 256]));
    builder.build()
}

/// A guard that keeps a spinning thread on every CPU until dropped.
struct CpuLoadGuard {
    should_stop: Arc<AtomicBool>,
}

impl CpuLoadGuard {
    fn start() -> Self {
        let should_stop = Arc::new(AtomicBool::new(false));
        let cpus = thread::available_parallelism().map_or(1, usize::from);
        for cpu in allowed_cpus().into_iter().flatten().take(cpus) {
            let stop = Arc::clone(&should_stop);
            thread::spawn(move || {
                // If it can't be pinned the scheduler spreads them out by itself.
                let _ = pin_to_cpu(cpu);
                while !stop.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        Self { should_stop }
    }
}

impl Drop for CpuLoadGuard {
    fn drop(&mut self) {
        self.should_stop.store(true, Ordering::Relaxed);
    }
}

impl fmt::Display for Choice {
    /// Formats the measurements as a human-readable table.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.rows.is_empty() {
            writeln!(
                f,
                "flush method {:<10} idle p50      p99      busy p50      p99   (us, device {})",
                "", self.device
            )?;
        }
        for row in &self.rows {
            let chosen = if row.method == self.method { '*' } else { ' ' };
            writeln!(
                f,
                "{chosen} {:<22} {:>8.1} {:>8.1}      {:>8.1} {:>8.1}",
                row.method, row.idle_p50_us, row.idle_p99_us, row.busy_p50_us, row.busy_p99_us
            )?;
        }
        write!(f, "stored: log.flush.method=auto uses {}", self.method)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(method: FlushMethod, idle: f64, busy: f64) -> Row {
        Row {
            method: method.to_string(),
            groups: 100,
            idle_p50_us: idle / 2.0,
            idle_p99_us: idle,
            busy_p50_us: busy / 2.0,
            busy_p99_us: busy,
        }
    }

    #[test]
    fn default_flush_method_is_replaced_only_by_a_clearly_faster_one() {
        use FlushMethod::{Dsync, Parallel, Thread};
        let usual = row(Parallel, 100.0, 1000.0);
        for (other, expected) in [
            (row(Thread, 95.0, 950.0), Parallel),
            (row(Thread, 80.0, 900.0), Thread),
            (row(Dsync, 50.0, 4000.0), Parallel),
            (row(Thread, 150.0, 300.0), Thread),
        ] {
            assert_eq!(
                fastest_method(&[usual.clone(), other.clone()]),
                expected,
                "{other:?}"
            );
        }
        let two = [row(Thread, 50.0, 500.0), row(Dsync, 40.0, 500.0)];
        assert_eq!(
            fastest_method(&[usual, two[0].clone(), two[1].clone()]),
            Dsync
        );
    }

    #[test]
    fn stored_probe_result_round_trips_and_records_its_device() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read(dir.path()).unwrap(), None);
        let choice = Choice {
            method: "thread".into(),
            device: device_of(dir.path()).unwrap(),
            rows: vec![row(FlushMethod::Thread, 1.5, 2.5)],
        };
        write(dir.path(), &choice).unwrap();
        assert_eq!(read(dir.path()).unwrap(), Some(choice));
        fs::write(dir.path().join(FILE_NAME), "{\"method\": 1}").unwrap();
        let error = read(dir.path()).unwrap_err().to_string();
        assert!(error.contains("flush-method: invalid type"), "{error}");
    }
}
