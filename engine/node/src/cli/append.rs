//! `quorate append`, which commits each line of standard input as a record.
//!
//! A thread reads lines into a bounded channel. The lines waiting there are appended concurrently,
//! so the client merges them in order. Each offset is printed only after its record has committed.

use super::CliError;
use super::args::{Addresses, AppendArgs};
use super::connect::{connect, options, run as run_on_quorum, unix_ms};
use super::error::Failure;
use super::output::Output;
use bytes::Bytes;
use futures_util::stream::{FuturesOrdered, StreamExt};
use quorate_client::{Client, KeyError};
use quorate_format::{BATCH_BYTES_MAX, BatchBuilder, NewRecord};
use quorate_raft::Offset;
use quorate_wire::ListenerKind;
use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

/// The bounds on the number of lines that are appended at once.
const BURST_LINES_MIN: usize = 32;
const BURST_LINES_MAX: usize = 4096;

/// The time that a burst should take at most, so that no line reaches its deadline while it waits
/// behind others.
const BURST_TIME: Duration = Duration::from_millis(500);

/// The number of reads from standard input that may wait to be appended.
const CHUNKS_MAX: usize = 32;

/// The lines that one read from standard input has completed.
type Chunk = io::Result<Vec<Vec<u8>>>;

/// Appends until standard input ends.
pub(super) fn run(args: AppendArgs) -> Result<(), Failure> {
    let mut input = Input::from_stdin()?;
    let Addresses(bootstrap) = &args.quorum.servers()?;
    run_on_quorum(async |search| {
        let options = options(&args.quorum.topic);
        let mut appender = Appender {
            client: connect(bootstrap, ListenerKind::Client, options, search).await?,
            key: args.key.as_deref().map(str::as_bytes),
            out: Some(Output::new()),
        };
        Ok(match args.atomic {
            true => appender.append_atomically(&mut input).await,
            false => appender.append_in_bursts(&mut input).await,
        })
    })?
}

struct Appender<'a> {
    client: Client,
    key: Option<&'a [u8]>,
    out: Option<Output>,
}

impl Appender<'_> {
    async fn append_in_bursts(&mut self, input: &mut Input) -> Result<(), Failure> {
        let (mut line, mut lines_max) = (1, BURST_LINES_MIN);
        loop {
            let (burst, began) = (input.next_burst(lines_max)?, now());
            if burst.is_empty() {
                return Ok(());
            }
            self.append_each(&burst, line).await?;
            line += burst.len();
            lines_max = match began.elapsed() < BURST_TIME {
                true => 2 * burst.len(),
                false => burst.len() / 2,
            }
            .clamp(BURST_LINES_MIN, BURST_LINES_MAX);
        }
    }

    /// Appends each line in a call of its own. `first` is the first line's number, for error
    /// messages.
    async fn append_each(&mut self, lines: &[Vec<u8>], first: usize) -> Result<(), Failure> {
        let (now_ms, sent) = (unix_ms(), now());
        // The futures are first polled in this order, which is the order of their records.
        let mut appends = FuturesOrdered::new();
        let mut encoded = Ok(());
        for (line, number) in lines.iter().zip(first..) {
            match batch(self.key, std::slice::from_ref(line), now_ms, number) {
                Ok(batch) => appends.push_back(self.client.append_or_stop(batch)),
                // The lines before this one are still appended.
                Err(error) => {
                    encoded = Err(error.into());
                    break;
                }
            }
        }
        let mut results = appends.enumerate();
        while let Some((index, result)) = results.next().await {
            let offset = result.map_err(|error| failure(&error, first + index))?;
            print_offset(&mut self.out, offset, sent.elapsed());
        }
        encoded
    }

    /// Commits all lines as one batch.
    async fn append_atomically(&mut self, input: &mut Input) -> Result<(), Failure> {
        let (mut all, mut size) = (Vec::new(), 0);
        while let Some(line) = input.next_burst(1)?.pop() {
            size += line.len();
            if size > BATCH_BYTES_MAX {
                return Err(CliError::BatchTooLarge.into());
            }
            all.push(line);
        }
        if all.is_empty() {
            return Ok(());
        }
        let (batch, sent) = (batch(self.key, &all, unix_ms(), 1)?, now());
        let base = self
            .client
            .append(batch)
            .await
            .map_err(|error| failure(&error, 1))?;
        let elapsed = sent.elapsed();
        for index in 0..all.len() {
            print_offset(&mut self.out, base + index as i64, elapsed);
        }
        Ok(())
    }
}

/// Explains why the command stops at line `number`.
fn failure(error: &KeyError, number: usize) -> Failure {
    let (cause, is_unknown) = match error {
        KeyError::Unknown(cause) => (cause.to_string(), true),
        other => (other.to_string(), other.is_retriable()),
    };
    let outcome = match is_unknown {
        true => "Lines without a printed offset may or may not be committed",
        false => "Lines without a printed offset are not committed",
    };
    let cause = cause.trim_end_matches('.');
    Failure::Refused(format!(
        "{cause}. The append stopped at line {number}. {outcome}"
    ))
}

/// Builds a batch with one record per line. `number` is the first line's number, for error
/// messages.
fn batch(
    key: Option<&[u8]>,
    lines: &[Vec<u8>],
    now_ms: i64,
    number: usize,
) -> Result<Bytes, CliError> {
    let mut builder = BatchBuilder::produced();
    for line in lines {
        builder.push(NewRecord {
            key,
            ..NewRecord::value(now_ms, line)
        });
        if builder.size() > BATCH_BYTES_MAX {
            return Err(match lines {
                [_] => CliError::LineTooLong { number },
                _ => CliError::BatchTooLarge,
            });
        }
    }
    Ok(builder.build().into())
}

/// Prints a committed offset. If printing fails, it is disabled so that appending can continue.
fn print_offset(output: &mut Option<Output>, offset: Offset, elapsed: Duration) {
    let ms = elapsed.as_secs_f64() * 1000.0;
    let line = format_args!("offset {offset} committed in {ms:.3} ms");
    if let Some(out) = output
        && let Err(error) = out.line(line).and_then(|()| out.flush())
    {
        if error.kind() != io::ErrorKind::BrokenPipe {
            tracing::warn!(%error, "the append continues, but its offsets cannot be printed");
        }
        *output = None;
    }
}

/// The lines that a thread reads from standard input.
struct Input {
    chunks: Receiver<Chunk>,
    lines: VecDeque<Vec<u8>>,
}

impl Input {
    fn from_stdin() -> io::Result<Self> {
        let (sender, chunks) = sync_channel(CHUNKS_MAX);
        let read = move || send_lines(io::stdin().lock(), &sender);
        thread::Builder::new()
            .name("append-input".into())
            .spawn(read)?;
        Ok(Self {
            chunks,
            lines: VecDeque::new(),
        })
    }

    /// Blocks for one line, then also takes those already read. Returns an empty vector at the end
    /// of the input.
    fn next_burst(&mut self, lines_max: usize) -> Chunk {
        if self.lines.is_empty()
            && let Ok(chunk) = self.chunks.recv()
        {
            self.lines.extend(chunk?);
        }
        let mut ready = self.chunks.try_iter().take(CHUNKS_MAX);
        while self.lines.len() < lines_max
            && let Some(chunk) = ready.next()
        {
            self.lines.extend(chunk?);
        }
        Ok(self
            .lines
            .drain(..lines_max.min(self.lines.len()))
            .collect())
    }
}

fn send_lines(input: impl Read, chunks: &SyncSender<Chunk>) {
    let mut input = BufReader::with_capacity(64 << 10, input);
    let (mut chunk, mut has_warned) = (Vec::new(), false);
    for number in 1u64.. {
        let line = match next_line(&mut input) {
            Ok(Some(line)) => line,
            Ok(None) => return,
            Err(error) => return drop(chunks.send(Err(error))),
        };
        if !has_warned && let Some((found, tool)) = foreign_text(&line) {
            has_warned = true;
            tracing::warn!(
                "line {number} of the input has {found}. The records keep these bytes. If the \
                 input is text, convert it with {tool} first"
            );
        }
        chunk.push(line);
        let may_block = !input.buffer().contains(&b'\n');
        if may_block && chunks.send(Ok(std::mem::take(&mut chunk))).is_err() {
            return;
        }
    }
}

/// Detects a byte-order mark or carriage return, and returns its description and a tool that
/// removes it. The bytes are not stripped, because records may be binary.
fn foreign_text(line: &[u8]) -> Option<(&'static str, &'static str)> {
    match line {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Some(("the byte-order mark of UTF-16", "dos2unix")),
        [0xef, 0xbb, 0xbf, ..] => Some(("a byte-order mark", "dos2unix")),
        [text @ .., _] if text.contains(&b'\r') => Some(("a carriage return inside", "mac2unix")),
        [.., b'\r'] => Some(("a carriage return at its end", "dos2unix")),
        _ => None,
    }
}

/// Reads a line without its newline, or returns `None` at the end of the input. An oversized line
/// is cut just above the batch limit, so that it is rejected later.
fn next_line(input: &mut impl BufRead) -> io::Result<Option<Vec<u8>>> {
    let mut line = Vec::new();
    let limit = BATCH_BYTES_MAX as u64 + 1;
    if input.take(limit).read_until(b'\n', &mut line)? == 0 {
        return Ok(None);
    }
    if line.last() == Some(&b'\n') {
        line.pop();
    }
    Ok(Some(line))
}

#[allow(clippy::disallowed_methods)] // commands may read the real clock
fn now() -> Instant {
    Instant::now()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_format::{check_produced, records};

    fn lines_of(mut input: &[u8]) -> Vec<Vec<u8>> {
        std::iter::from_fn(|| next_line(&mut input).unwrap()).collect()
    }

    #[test]
    fn lines_end_with_newlines_or_with_the_input() {
        assert_eq!(lines_of(b"a\n\nb\r\nc"), [&b"a"[..], b"", b"b\r", b"c"]);
        assert_eq!(lines_of(b"a\n"), [b"a"]);
        assert!(lines_of(b"").is_empty());
    }

    #[test]
    fn a_batch_has_a_record_per_line_with_the_key() {
        let lines = [b"one".to_vec(), b"".to_vec()];
        let batch = batch(Some(b"k"), &lines, 1234, 1).unwrap();
        assert_eq!(check_produced(&batch).unwrap().count, 2);
        let read: Vec<_> = records(&batch).unwrap().map(Result::unwrap).collect();
        assert_eq!(read[0].value, Some(&b"one"[..]));
        assert_eq!(read[1].value, Some(&b""[..]));
        assert!(
            read.iter()
                .all(|r| r.key == Some(b"k") && r.timestamp == 1234)
        );
    }

    #[test]
    fn what_does_not_fit_into_a_batch_is_refused_by_its_line() {
        let long = vec![b'x'; BATCH_BYTES_MAX + 1];
        assert_eq!(lines_of(&long), [&long[..]], "cut above the limit only");
        let fault = batch(None, std::slice::from_ref(&long), 0, 7).unwrap_err();
        assert!(fault.to_string().starts_with("line 7 "), "{fault}");
        let halves = [
            vec![b'x'; BATCH_BYTES_MAX / 2],
            vec![b'x'; BATCH_BYTES_MAX / 2],
        ];
        let fault = batch(None, &halves, 0, 1).unwrap_err();
        assert!(matches!(fault, CliError::BatchTooLarge));
    }

    #[test]
    fn a_burst_is_what_is_there() {
        let (sender, chunks) = sync_channel(100);
        let mut input = Input {
            chunks,
            lines: VecDeque::new(),
        };
        send_lines(&b"1\n2\n3"[..], &sender);
        assert_eq!(input.next_burst(4).unwrap(), [b"1", b"2", b"3"]);
        send_lines(&[b'\n'; 5][..], &sender);
        assert_eq!(input.next_burst(4).unwrap().len(), 4);
        assert_eq!(input.next_burst(4).unwrap().len(), 1);
        drop(sender);
        assert!(input.next_burst(4).unwrap().is_empty());
    }
}
