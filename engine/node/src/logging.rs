//! Non-blocking logging to standard error.
//!
//! Lines pass through a bounded queue to a writer thread, so logging never blocks an event loop. If
//! the output stalls (a full pipe, a slow terminal, a stalled disk), the queue fills and further
//! lines are dropped. A notice with the number of dropped lines appears once the queue is empty.
//!
//! Only a node uses the queue. Other commands write directly.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::fmt::Write as _;
use std::io::{self, IsTerminal, Write};
use std::panic::{PanicHookInfo, catch_unwind};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;
use tracing_appender::non_blocking::{NonBlocking, NonBlockingBuilder};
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

/// The queue of `tracing-appender`, with the counts that the metrics and [`flush`] need.
struct Queue {
    sender: NonBlocking,
    offered_lines: AtomicU64,
}

/// The number of lines that the writer thread has taken from the queue and tried to write.
static HANDLED_LINES: AtomicU64 = AtomicU64::new(0);
/// The number of lines that standard error has refused, for example on a full disk.
static FAILED_LINES: AtomicU64 = AtomicU64::new(0);

impl Queue {
    /// Starts the writer thread, which runs for the lifetime of the process.
    fn start(format: Format) -> Self {
        let output = Output {
            format,
            reported_dropped_lines: 0,
        };
        let (sender, guard) = NonBlockingBuilder::default()
            .buffered_lines_limit(QUEUED_LINES_MAX)
            .thread_name("logging")
            .finish(output);
        // Dropping the guard would stop the thread.
        std::mem::forget(guard);
        Self {
            sender,
            offered_lines: AtomicU64::new(0),
        }
    }

    /// Enqueues a line, or drops it if the queue is full. Never blocks.
    fn push(&self, line: &[u8]) {
        self.offered_lines.fetch_add(1, Ordering::AcqRel);
        // The sender counts a dropped line instead of returning an error.
        let _ = self.sender.clone().write_all(&truncate_line(line));
    }

    /// Returns the number of lines that were dropped because the queue was full.
    fn overflowed_lines(&self) -> u64 {
        self.sender.error_counter().dropped_lines() as u64
    }

    fn waiting_lines(&self) -> u64 {
        let finished = HANDLED_LINES.load(Ordering::Acquire) + self.overflowed_lines();
        self.offered_lines.load(Ordering::Acquire) - finished
    }
}

/// Standard error, as the writer thread uses it.
struct Output {
    format: Format,
    reported_dropped_lines: u64,
}

impl Write for Output {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if io::stderr().write_all(line).is_err() {
            FAILED_LINES.fetch_add(1, Ordering::Relaxed);
        }
        HANDLED_LINES.fetch_add(1, Ordering::AcqRel);
        Ok(line.len())
    }

    /// Reports the lines that were dropped since the last notice. The writer thread calls this
    /// whenever it has emptied the queue.
    fn flush(&mut self) -> io::Result<()> {
        let dropped = dropped_lines();
        if dropped > self.reported_dropped_lines {
            let notice = dropped_lines_notice(dropped - self.reported_dropped_lines, self.format);
            io::stderr().write_all(notice.as_bytes())?;
            self.reported_dropped_lines = dropped;
        }
        Ok(())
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

/// Formats the notice that reports dropped lines.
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
    // The queue panics if the process may not have another thread. The node's start then fails
    // too, and writes its reason directly.
    if through_queue && let Ok(queue) = catch_unwind(|| Queue::start(format)) {
        QUEUE.get_or_init(|| queue);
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
    const STEP: Duration = Duration::from_millis(2);
    let mut waited = Duration::ZERO;
    while waiting_lines() > 0 && waited < patience {
        thread::park_timeout(STEP);
        waited += STEP;
    }
}

/// Returns the number of log lines dropped since startup.
#[must_use]
pub fn dropped_lines() -> u64 {
    QUEUE.get().map_or(0, Queue::overflowed_lines) + FAILED_LINES.load(Ordering::Relaxed)
}

/// Returns the number of log lines waiting in the queue.
#[must_use]
pub fn waiting_lines() -> i64 {
    QUEUE.get().map_or(0, Queue::waiting_lines).cast_signed()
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

    #[test]
    fn line_break_in_a_name_cannot_forge_a_log_line() {
        assert_eq!(
            escape_line_breaks(b"CN=a\r\nINFO b\n"),
            "CN=a\\r\\nINFO b\n"
        );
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
