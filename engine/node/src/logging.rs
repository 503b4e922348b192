//! Non-blocking logging to standard error.
//!
//! Lines pass through a bounded queue to a writer thread, so logging never blocks an event loop. If
//! the output stalls (a full pipe, a slow terminal, a stalled disk), the queue fills and further
//! lines are dropped. A notice with the number of dropped lines appears in their place.
//!
//! Only a node uses the queue. Other commands write directly.

use crossbeam_queue::ArrayQueue;
use std::backtrace::{Backtrace, BacktraceStatus};
use std::fmt::Write as _;
use std::io::{self, IsTerminal, Write};
use std::panic::PanicHookInfo;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, Thread};
use std::time::Duration;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer as FormatWriter;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

/// The capacity of the logging queue, in lines.
const QUEUED_LINES_MAX: usize = 4096;
/// The length at which a queued line is truncated. With [`QUEUED_LINES_MAX`], this bounds the
/// queue's memory to 16 MiB.
const LINE_BYTES_MAX: usize = 4096;

/// How long an exiting process waits for its queued log lines to be written.
pub const EXIT_PATIENCE: Duration = Duration::from_secs(1);
/// How long to wait for queued log lines after a panic. This is short because other threads are
/// still running.
const PANIC_FLUSH_TIMEOUT: Duration = Duration::from_millis(200);

/// The output format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

impl Format {
    /// Returns the value of `--log-format` that selects this format.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Json => "json",
        }
    }
}

/// The global logging queue, set only if logging was started with a queue.
static QUEUE: OnceLock<Queue> = OnceLock::new();

/// Whether [`say_last`] has ended the output.
static IS_CLOSED: AtomicBool = AtomicBool::new(false);

/// A queued log line and the number of lines dropped immediately before it.
struct Line {
    preceding_dropped_lines: u64,
    bytes: Vec<u8>,
}

struct Queue {
    lines: ArrayQueue<Line>,
    /// The number of dropped lines that have not been reported yet.
    unreported_dropped_lines: AtomicU64,
    dropped_total: AtomicU64,
    queued_total: AtomicU64,
    written_total: AtomicU64,
    writer_thread: OnceLock<Thread>,
}

impl Queue {
    fn new() -> Self {
        Self {
            lines: ArrayQueue::new(QUEUED_LINES_MAX),
            unreported_dropped_lines: AtomicU64::new(0),
            dropped_total: AtomicU64::new(0),
            queued_total: AtomicU64::new(0),
            written_total: AtomicU64::new(0),
            writer_thread: OnceLock::new(),
        }
    }

    /// Enqueues a line, or drops it if the queue is full. Never blocks.
    fn push(&self, bytes: &[u8]) {
        let preceding_dropped_lines = self.unreported_dropped_lines.swap(0, Ordering::AcqRel);
        let line = Line {
            preceding_dropped_lines,
            bytes: truncate_line(bytes),
        };
        match self.lines.push(line) {
            Ok(()) => {
                self.queued_total.fetch_add(1, Ordering::AcqRel);
            }
            Err(_) => {
                self.unreported_dropped_lines
                    .fetch_add(preceding_dropped_lines + 1, Ordering::AcqRel);
                self.dropped_total.fetch_add(1, Ordering::Relaxed);
            }
        }
        if let Some(writer) = self.writer_thread.get() {
            writer.unpark();
        }
    }

    /// Writes all queued lines to `out`, with notices for any dropped lines.
    fn write_queued_lines(&self, out: &mut impl Write, format: Format) {
        while let Some(line) = self.lines.pop() {
            if line.preceding_dropped_lines > 0 {
                self.write_dropped_lines_notice(out, line.preceding_dropped_lines, format);
            }
            if out.write_all(&line.bytes).is_err() {
                // The disk may be full, for example. Report the loss once writes succeed again.
                self.unreported_dropped_lines.fetch_add(1, Ordering::AcqRel);
                self.dropped_total.fetch_add(1, Ordering::Relaxed);
            }
            self.written_total.fetch_add(1, Ordering::AcqRel);
        }
        let dropped = self.unreported_dropped_lines.swap(0, Ordering::AcqRel);
        if dropped > 0 {
            self.write_dropped_lines_notice(out, dropped, format);
        }
        let _ = out.flush();
    }

    /// Writes a notice about dropped lines. If that fails, the count carries over to the next
    /// notice.
    fn write_dropped_lines_notice(&self, out: &mut impl Write, dropped: u64, format: Format) {
        if out
            .write_all(dropped_lines_notice(dropped, format).as_bytes())
            .is_err()
        {
            self.unreported_dropped_lines
                .fetch_add(dropped, Ordering::AcqRel);
        }
    }

    /// Runs the writer thread for the lifetime of the process.
    fn run(&self, format: Format) {
        let _ = self.writer_thread.set(thread::current());
        let mut out = io::stderr();
        loop {
            self.write_queued_lines(&mut out, format);
            if self.lines.is_empty() {
                thread::park();
            }
        }
    }

    fn flush(&self, patience: Duration) {
        const STEP: Duration = Duration::from_millis(2);
        let mut waited = Duration::ZERO;
        while self.written_total.load(Ordering::Acquire) < self.queued_total.load(Ordering::Acquire)
            && waited < patience
        {
            if let Some(writer) = self.writer_thread.get() {
                writer.unpark();
            }
            thread::park_timeout(STEP);
            waited += STEP;
        }
    }
}

/// Copies a line, truncating it with a marker if it exceeds [`LINE_BYTES_MAX`].
fn truncate_line(bytes: &[u8]) -> Vec<u8> {
    if bytes.len() <= LINE_BYTES_MAX {
        return bytes.to_vec();
    }
    let mut line = bytes[..LINE_BYTES_MAX].to_vec();
    line.extend_from_slice(b"... (truncated)\n");
    line
}

/// Escapes the line breaks within a log event, so that untrusted text cannot forge additional
/// lines.
fn escape_line_breaks(event: &[u8]) -> String {
    let event = String::from_utf8_lossy(event);
    let text = event.strip_suffix('\n').unwrap_or(&event);
    text.replace('\n', "\\n").replace('\r', "\\r") + "\n"
}

/// Formats the notice that replaces dropped lines.
fn dropped_lines_notice(dropped: u64, format: Format) -> String {
    let mut at = String::new();
    // Omit the timestamp if the clock cannot be read.
    let _ = SystemTime.format_time(&mut FormatWriter::new(&mut at));
    let words =
        format!("{dropped} log lines are missing here: standard error failed or was too slow");
    match format {
        Format::Text => format!("{at}  WARN quorate::logging: {words}\n"),
        Format::Json => format!(
            "{{\"timestamp\":\"{at}\",\"level\":\"WARN\",\"fields\":{{\"message\":\"{words}\",\
             \"dropped\":{dropped}}},\"target\":\"quorate::logging\"}}\n"
        ),
    }
}

/// The output sink for `tracing`, which passes each formatted event in a single write.
struct LineWriter;

impl Write for LineWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let line = escape_line_breaks(bytes);
        if IS_CLOSED.load(Ordering::Acquire) {
            return Ok(bytes.len());
        }
        match QUEUE.get() {
            Some(queue) => queue.push(line.as_bytes()),
            None => io::stderr().write_all(line.as_bytes())?,
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Installs the global `tracing` subscriber. A node sets `through_queue`, so that its event loops
/// never block on standard error.
///
/// # Panics
/// Panics if logging was already started.
pub fn start(filter: EnvFilter, format: Format, through_queue: bool) {
    let subscriber = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(format == Format::Text && io::stderr().is_terminal())
        .with_writer(|| LineWriter);
    match format {
        Format::Text => subscriber.init(),
        Format::Json => subscriber.json().flatten_event(false).init(),
    }
    if through_queue {
        let thread = thread::Builder::new().name("logging".into());
        // At a limit of threads, the node's start fails next, and writes its reason directly.
        if thread.spawn(move || QUEUE.wait().run(format)).is_ok() {
            QUEUE.get_or_init(Queue::new);
        }
    }
}

/// Writes a raw line to the log output, such as a final error message. `line` must end with a
/// newline.
pub fn say(line: &str) {
    match QUEUE.get() {
        Some(queue) => queue.push(line.as_bytes()),
        // There is nowhere to report a failure of standard error.
        None => {
            let _ = io::stderr().write_all(line.as_bytes());
        }
    }
}

/// Writes the reason for an exit like [`say`], and discards the events that background threads log
/// afterwards, so that a reader finds the reason on the last line.
pub fn say_last(line: &str) {
    IS_CLOSED.store(true, Ordering::Release);
    say(line);
}

/// Waits up to `patience` for all queued lines to be written.
pub fn flush(patience: Duration) {
    if let Some(queue) = QUEUE.get() {
        queue.flush(patience);
    }
}

/// Returns the number of log lines dropped since startup.
#[must_use]
pub fn dropped_lines() -> u64 {
    let dropped = |queue: &Queue| queue.dropped_total.load(Ordering::Relaxed);
    QUEUE.get().map_or(0, dropped)
}

/// Returns the number of log lines waiting in the queue.
#[must_use]
pub fn waiting_lines() -> i64 {
    let waiting = |queue: &Queue| i64::try_from(queue.lines.len()).unwrap_or(i64::MAX);
    QUEUE.get().map_or(0, waiting)
}

/// Writes a panic message like Rust's default hook, but through the logging queue, so that a
/// stalled standard error delays it only briefly.
pub fn tell_panic(info: &PanicHookInfo<'_>) {
    let thread = thread::current();
    let name = thread.name().unwrap_or("<unnamed>");
    let mut text = format!("\nthread '{name}' {info}\n");
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        let _ = writeln!(text, "stack backtrace:\n{backtrace}");
    }
    // Queue each line separately, because long entries are truncated.
    text.lines().for_each(|line| say(&format!("{line}\n")));
    flush(PANIC_FLUSH_TIMEOUT);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(queue: &Queue) -> String {
        let mut out = Vec::new();
        queue.write_queued_lines(&mut out, Format::Text);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn line_break_in_a_name_cannot_forge_a_log_line() {
        assert_eq!(
            escape_line_breaks(b"CN=a\r\nINFO b\n"),
            "CN=a\\r\\nINFO b\n"
        );
    }

    #[test]
    fn queued_log_lines_are_written_in_order() {
        let queue = Queue::new();
        queue.push(b"one\n");
        queue.push(b"two\n");
        assert_eq!(written(&queue), "one\ntwo\n");
        assert_eq!(written(&queue), "");
    }

    #[test]
    fn dropped_lines_are_reported_at_the_position_of_the_gap() {
        let queue = Queue::new();
        for number in 0..QUEUED_LINES_MAX + 7 {
            queue.push(format!("{number}\n").as_bytes());
        }
        // Free one slot in the queue.
        assert!(queue.lines.pop().is_some());
        queue.push(b"later\n");
        queue.push(b"dropped as well\n");
        let text = written(&queue);
        let lines: Vec<_> = text.lines().collect();
        let end = lines.len();
        assert_eq!(lines[end - 4], (QUEUED_LINES_MAX - 1).to_string());
        assert!(lines[end - 3].contains("WARN quorate::logging: 7 log lines are missing here"));
        assert_eq!(lines[end - 2], "later");
        assert!(lines[end - 1].contains("1 log lines are missing here"));
        assert_eq!(queue.dropped_total.load(Ordering::Relaxed), 8);
    }

    #[test]
    fn dropped_lines_notice_is_valid_json_in_json_mode() {
        let value: serde_json::Value =
            serde_json::from_str(&dropped_lines_notice(3, Format::Json)).unwrap();
        assert_eq!(value["fields"]["dropped"], 3);
        assert_eq!(value["level"], "WARN");
    }

    #[test]
    fn long_lines_are_truncated() {
        let line = truncate_line(&[b'x'; 100_000]);
        assert!(line.len() < LINE_BYTES_MAX + 20);
        assert!(line.ends_with(b"(truncated)\n"));
    }
}
