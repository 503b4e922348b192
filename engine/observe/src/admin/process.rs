//! The resource usage of the process and the disk usage of its log.
//!
//! Both are read on demand, and omitted from the metrics if reading fails.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

/// How long a scrape waits for a fresh count of the log's files.
const SEGMENT_COUNT_TIMEOUT: Duration = Duration::from_millis(100);

/// The time for which a count is reused, for each full thousand of segments. The cost of scrapes
/// then does not grow with the age of the log.
const REUSE_PER_THOUSAND_SEGMENTS: Duration = Duration::from_secs(10);

/// The resource usage of this process, read from `/proc`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct ProcessUsage {
    /// Processor time used, in seconds.
    pub cpu_seconds: f64,
    /// Memory in use (resident set), in bytes.
    pub resident_bytes: u64,
    /// The number of open file descriptors.
    pub open_fds: u64,
}

/// The number and total size of the log's segment files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SegmentFileStats {
    /// The number of segments, including the active one.
    pub segments: u64,
    /// The total size of the segment files, including the preallocated part of the active segment.
    pub bytes: u64,
}

impl ProcessUsage {
    pub(super) fn read() -> Option<Self> {
        let stat = fs::read_to_string("/proc/self/stat").ok()?;
        let open_fds = fs::read_dir("/proc/self/fd").ok()?.count();
        let ticks = rustix::param::clock_ticks_per_second();
        let page_bytes = rustix::param::page_size();
        Self::from_proc_stat(&stat, ticks, page_bytes as u64, open_fds as u64)
    }

    /// Parses the contents of `/proc/self/stat` (proc_pid_stat(5)). Fields 14 and 15 are the user
    /// and system time in ticks, and field 24 is the resident set in pages. Field 2 is arbitrary
    /// text in parentheses.
    #[allow(clippy::cast_precision_loss)] // only used for display
    fn from_proc_stat(stat: &str, ticks: u64, page_bytes: u64, open_fds: u64) -> Option<Self> {
        let (_, rest) = stat.rsplit_once(") ")?;
        let fields: Vec<&str> = rest.split_whitespace().collect();
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        Some(Self {
            cpu_seconds: (field(14)? + field(15)?) as f64 / ticks as f64,
            resident_bytes: field(24)?.saturating_mul(page_bytes),
            open_fds,
        })
    }
}

impl SegmentFileStats {
    /// Counts the segments in `dir`.
    fn read(dir: &Path) -> Option<Self> {
        let mut files = Self::default();
        for entry in fs::read_dir(dir).ok()? {
            let entry = entry.ok()?;
            if entry
                .path()
                .extension()
                .is_some_and(|extension| extension == "log")
            {
                files.segments += 1;
                // The file may have been removed since it was listed.
                files.bytes += entry.metadata().map_or(0, |metadata| metadata.len());
            }
        }
        Some(files)
    }

    fn reuse_duration(self) -> Duration {
        let thousands = u32::try_from(self.segments / 1000).unwrap_or(u32::MAX);
        REUSE_PER_THOUSAND_SEGMENTS * thousands
    }
}

/// Counts the log's files on a separate thread, so that a stalled disk cannot block the health
/// checks.
pub(super) struct SegmentCounter {
    request_sender: SyncSender<()>,
    stats_receiver: Receiver<Option<SegmentFileStats>>,
    last_stats: Option<SegmentFileStats>,
    last_request_at: Instant,
    /// The counting thread, joined on drop. Declared after the channels, because dropping them
    /// stops it.
    _thread: JoinOnDrop,
}

struct JoinOnDrop(Option<thread::JoinHandle<()>>);

impl Drop for JoinOnDrop {
    fn drop(&mut self) {
        let _ = self.0.take().map(thread::JoinHandle::join);
    }
}

#[allow(clippy::disallowed_methods)] // no event loop calls it
impl SegmentCounter {
    /// Starts the counting thread, which exits when the returned value is dropped.
    ///
    /// # Errors
    /// Fails if the thread cannot be spawned.
    pub(super) fn start(dir: PathBuf) -> io::Result<Self> {
        let (request_sender, asked) = sync_channel(1);
        let (counted, stats_receiver) = sync_channel(1);
        let run = move || {
            while asked.recv().is_ok() && counted.send(SegmentFileStats::read(&dir)).is_ok() {}
        };
        let thread = thread::Builder::new().name("admin-files".into());

        Ok(Self {
            request_sender,
            stats_receiver,
            last_stats: None,
            last_request_at: Instant::now(),
            _thread: JoinOnDrop(Some(thread.spawn(run)?)),
        })
    }

    /// Requests a fresh count if one is due, and waits briefly for it. Returns the previous count
    /// on timeout.
    pub(super) fn count(&mut self) -> Option<SegmentFileStats> {
        // Collect a result that arrived after the previous call timed out.
        self.last_stats = self.stats_receiver.try_recv().unwrap_or(self.last_stats);
        let is_due = self
            .last_stats
            .is_none_or(|last| self.last_request_at.elapsed() >= last.reuse_duration());
        if is_due && self.request_sender.try_send(()).is_ok() {
            self.last_request_at = Instant::now();
            self.last_stats = self
                .stats_receiver
                .recv_timeout(SEGMENT_COUNT_TIMEOUT)
                .unwrap_or(self.last_stats);
        }
        self.last_stats
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proc_stat_is_parsed_whatever_the_process_name() {
        let mut fields = vec!["0"; 50];
        (fields[11], fields[12], fields[21]) = ("150", "50", "10");
        let stat = format!("77 (a) b) c) {}", fields.join(" "));
        let read = ProcessUsage::from_proc_stat(&stat, 100, 4096, 9);
        let expected = ProcessUsage {
            cpu_seconds: 2.0,
            resident_bytes: 40_960,
            open_fds: 9,
        };
        assert_eq!(read, Some(expected));
        assert_eq!(
            ProcessUsage::from_proc_stat("77 (x) S 1 2", 100, 4096, 9),
            None
        );
        assert!(ProcessUsage::read().unwrap().resident_bytes > 0);
    }

    #[test]
    fn only_the_count_of_a_large_log_is_reused() {
        let dir = tempfile::tempdir().unwrap();
        let mut counter = SegmentCounter::start(dir.path().to_owned()).unwrap();
        let large = Some(SegmentFileStats {
            segments: 100_000,
            bytes: 1,
        });
        counter.last_stats = large;
        assert_eq!(counter.count(), large);
        let small = SegmentFileStats {
            segments: 999,
            bytes: 1,
        };
        assert_eq!(small.reuse_duration(), Duration::ZERO);
    }

    #[test]
    fn only_segment_files_are_counted() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("00000000000000000000.log"), [0; 10]).unwrap();
        fs::write(dir.path().join("00000000000000000005.log"), [0; 20]).unwrap();
        fs::write(dir.path().join("00000000000000000000.index"), [0; 40]).unwrap();
        let files = SegmentFileStats::read(dir.path());
        let expected = SegmentFileStats {
            segments: 2,
            bytes: 30,
        };
        assert_eq!(files, Some(expected));
        assert_eq!(SegmentFileStats::read(&dir.path().join("none")), None);
    }
}
