//! The log: lines go through a bounded queue to a thread that writes them to standard error.
//!
//! Whoever logs never waits for whoever reads: if the reader stops (a full pipe, a slow terminal, a
//! stalled disk), the queue fills, further lines are dropped, and their number stands where they
//! are missing. Only a node has this thread; other commands write directly.

use crossbeam_queue::ArrayQueue;
use std::backtrace::{Backtrace, BacktraceStatus};
use std::fmt::Write as _;
use std::io::{self, IsTerminal, Write};
use std::panic::PanicHookInfo;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, Thread};
use std::time::Duration;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer as FormatWriter;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

/// Lines that may wait for the reader of the log.
const LINES_MAX: usize = 4096;
/// Bytes of a line that are kept; with [`LINES_MAX`] this bounds the memory to 16 MiB.
const LINE_BYTES_MAX: usize = 4096;

/// How long a process that ends waits for the reader of its last lines.
pub const EXIT_PATIENCE: Duration = Duration::from_secs(1);
/// The same after a panic: other threads are still at work, so this is short.
const PANIC_PATIENCE: Duration = Duration::from_millis(200);

/// How lines look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// For people.
    Text,
    /// One JSON object per line.
    Json,
}

impl Format {
    /// The value of `--log-format`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Json => "json",
        }
    }
}

/// The queue, once a node has started logging.
static QUEUE: OnceLock<Queue> = OnceLock::new();

/// A line, and how many were dropped before it.
struct Line {
    dropped: u64,
    bytes: Vec<u8>,
}

struct Queue {
    lines: ArrayQueue<Line>,
    /// Dropped since the last line that found room.
    dropped: AtomicU64,
    dropped_total: AtomicU64,
    queued: AtomicU64,
    written: AtomicU64,
    writer: OnceLock<Thread>,
}

impl Queue {
    fn new() -> Self {
        Self {
            lines: ArrayQueue::new(LINES_MAX),
            dropped: AtomicU64::new(0),
            dropped_total: AtomicU64::new(0),
            queued: AtomicU64::new(0),
            written: AtomicU64::new(0),
            writer: OnceLock::new(),
        }
    }

    /// Takes a line, or drops it if there is no room. Never waits.
    fn push(&self, bytes: &[u8]) {
        let dropped = self.dropped.swap(0, Ordering::AcqRel);
        let line = Line {
            dropped,
            bytes: cut(bytes),
        };
        match self.lines.push(line) {
            Ok(()) => {
                self.queued.fetch_add(1, Ordering::AcqRel);
            }
            Err(_) => {
                self.dropped.fetch_add(dropped + 1, Ordering::AcqRel);
                self.dropped_total.fetch_add(1, Ordering::Relaxed);
            }
        }
        if let Some(writer) = self.writer.get() {
            writer.unpark();
        }
    }

    /// Writes all that waits.
    fn write_out(&self, out: &mut impl Write, format: Format) {
        while let Some(line) = self.lines.pop() {
            if line.dropped > 0 {
                self.write_notice(out, line.dropped, format);
            }
            if out.write_all(&line.bytes).is_err() {
                // A full disk, for one: told when there is room again.
                self.dropped.fetch_add(1, Ordering::AcqRel);
                self.dropped_total.fetch_add(1, Ordering::Relaxed);
            }
            self.written.fetch_add(1, Ordering::AcqRel);
        }
        let dropped = self.dropped.swap(0, Ordering::AcqRel);
        if dropped > 0 {
            self.write_notice(out, dropped, format);
        }
        let _ = out.flush();
    }

    /// Says that lines are missing; if that cannot be written either, the next notice says it.
    fn write_notice(&self, out: &mut impl Write, dropped: u64, format: Format) {
        if out.write_all(notice(dropped, format).as_bytes()).is_err() {
            self.dropped.fetch_add(dropped, Ordering::AcqRel);
        }
    }

    /// Writes for as long as the process lives.
    fn run(&self, format: Format) {
        let _ = self.writer.set(thread::current());
        let mut out = io::stderr();
        loop {
            self.write_out(&mut out, format);
            if self.lines.is_empty() {
                thread::park();
            }
        }
    }

    fn flush(&self, patience: Duration) {
        const STEP: Duration = Duration::from_millis(2);
        let mut waited = Duration::ZERO;
        while self.written.load(Ordering::Acquire) < self.queued.load(Ordering::Acquire)
            && waited < patience
        {
            if let Some(writer) = self.writer.get() {
                writer.unpark();
            }
            thread::park_timeout(STEP);
            waited += STEP;
        }
    }
}

/// The line as it is kept: at most so many bytes, and ended.
fn cut(bytes: &[u8]) -> Vec<u8> {
    if bytes.len() <= LINE_BYTES_MAX {
        return bytes.to_vec();
    }
    let mut line = bytes[..LINE_BYTES_MAX].to_vec();
    line.extend_from_slice(b"... (truncated)\n");
    line
}

/// An event as one line. Its texts may come from strangers, who must not forge further lines.
fn one_line(event: &[u8]) -> String {
    let event = String::from_utf8_lossy(event);
    let text = event.strip_suffix('\n').unwrap_or(&event);
    text.replace('\n', "\\n").replace('\r', "\\r") + "\n"
}

/// The line that stands for dropped ones.
fn notice(dropped: u64, format: Format) -> String {
    let mut at = String::new();
    // A clock that cannot be read leaves the time out.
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

/// Takes whole lines: tracing formats each into memory and writes it at once.
struct LineWriter;

impl Write for LineWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let line = one_line(bytes);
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

/// Starts logging. `through_queue` for a node: its loops must not wait for the reader of the log.
///
/// # Panics
/// If the thread cannot be started, or logging has been started already.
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
        let queue = QUEUE.get_or_init(Queue::new);
        let thread = thread::Builder::new().name("logging".into());
        let spawned = thread.spawn(move || queue.run(format));
        spawned.expect("a process can start its first thread");
    }
}

/// A line of our own making, such as the last words of a process. It ends with a line feed.
pub fn say(line: &str) {
    match QUEUE.get() {
        Some(queue) => queue.push(line.as_bytes()),
        // Nobody reads it: nothing to do about that.
        None => {
            let _ = io::stderr().write_all(line.as_bytes());
        }
    }
}

/// Waits until all lines are written, for `patience` at most.
pub fn flush(patience: Duration) {
    if let Some(queue) = QUEUE.get() {
        queue.flush(patience);
    }
}

/// Lines dropped since the start.
#[must_use]
pub fn dropped_lines() -> u64 {
    let dropped = |queue: &Queue| queue.dropped_total.load(Ordering::Relaxed);
    QUEUE.get().map_or(0, dropped)
}

/// Lines that wait for the reader of the log.
#[must_use]
pub fn waiting_lines() -> i64 {
    let waiting = |queue: &Queue| i64::try_from(queue.lines.len()).unwrap_or(i64::MAX);
    QUEUE.get().map_or(0, waiting)
}

/// Writes what a panic says, as Rust's own hook does, without waiting for a reader that is not
/// there.
pub fn tell_panic(info: &PanicHookInfo<'_>) {
    let thread = thread::current();
    let name = thread.name().unwrap_or("<unnamed>");
    let mut text = format!("\nthread '{name}' {info}\n");
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        let _ = writeln!(text, "stack backtrace:\n{backtrace}");
    }
    // Line by line, since a line is cut when it is long.
    text.lines().for_each(|line| say(&format!("{line}\n")));
    flush(PANIC_PATIENCE);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(queue: &Queue) -> String {
        let mut out = Vec::new();
        queue.write_out(&mut out, Format::Text);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn a_line_break_in_a_name_forges_no_line() {
        assert_eq!(one_line(b"CN=a\r\nINFO b\n"), "CN=a\\r\\nINFO b\n");
    }

    #[test]
    fn lines_come_out_in_order() {
        let queue = Queue::new();
        queue.push(b"one\n");
        queue.push(b"two\n");
        assert_eq!(written(&queue), "one\ntwo\n");
        assert_eq!(written(&queue), "");
    }

    #[test]
    fn dropped_lines_are_told_where_they_are_missing() {
        let queue = Queue::new();
        for number in 0..LINES_MAX + 7 {
            queue.push(format!("{number}\n").as_bytes());
        }
        // The reader takes one line, so that there is room for another.
        assert!(queue.lines.pop().is_some());
        queue.push(b"later\n");
        queue.push(b"dropped as well\n");
        let text = written(&queue);
        let lines: Vec<_> = text.lines().collect();
        let end = lines.len();
        assert_eq!(lines[end - 4], (LINES_MAX - 1).to_string());
        assert!(lines[end - 3].contains("WARN quorate::logging: 7 log lines are missing here"));
        assert_eq!(lines[end - 2], "later");
        assert!(lines[end - 1].contains("1 log lines are missing here"));
        assert_eq!(queue.dropped_total.load(Ordering::Relaxed), 8);
    }

    #[test]
    fn a_notice_in_json_is_json() {
        let value: serde_json::Value = serde_json::from_str(&notice(3, Format::Json)).unwrap();
        assert_eq!(value["fields"]["dropped"], 3);
        assert_eq!(value["level"], "WARN");
    }

    #[test]
    fn long_lines_are_cut() {
        let line = cut(&[b'x'; 100_000]);
        assert!(line.len() < LINE_BYTES_MAX + 20);
        assert!(line.ends_with(b"(truncated)\n"));
    }
}
