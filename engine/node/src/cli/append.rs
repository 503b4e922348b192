//! `quorate append`, which commits each line of standard input as a record.
//!
//! A thread reads lines into a bounded channel. The lines waiting there are pipelined to the
//! leader, one batch per line. Each offset is printed only after its record has committed.

use super::CliError;
use super::args::{Addresses, AppendArgs};
use super::connect::{connect, options, run as run_on_quorum, unix_ms};
use super::output::Output;
use bytes::Bytes;
use quorate_client as client;
use quorate_client::{Client, ClientOptions, Search};
use quorate_format::{BATCH_BYTES_MAX, BatchBuilder, NewRecord};
use quorate_raft::Offset;
use quorate_wire::ListenerKind;
use std::io::{self, BufRead, Read};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

/// The maximum number of lines in flight. More would only queue at the leader.
const LINES_IN_FLIGHT_MAX: usize = 32;

/// Appends until standard input ends.
pub(super) fn run(args: AppendArgs) -> Result<(), CliError> {
    let lines = read_lines()?;
    run_on_quorum(async |search| append(&args, &lines, search).await)
        .map_err(|error| error.if_unknown("Lines without a printed offset may be committed or not"))
}

async fn append(
    args: &AppendArgs,
    lines: &Receiver<io::Result<Vec<u8>>>,
    search: Search,
) -> Result<(), CliError> {
    let Addresses(bootstrap) = &args.quorum.servers()?;
    let options = ClientOptions {
        batches_in_flight_max: LINES_IN_FLIGHT_MAX,
        ..options(&args.quorum.topic)
    };
    let client = connect(bootstrap, ListenerKind::Client, options, search).await?;
    let mut appender = Appender {
        client,
        key: args.key.as_deref().map(str::as_bytes),
        out: Some(Output::new()),
    };
    if args.atomic {
        return appender.append_all(lines).await;
    }
    let mut line = 1;
    loop {
        let burst = next_burst(lines)?;
        if burst.is_empty() {
            return Ok(());
        }
        appender.append_each(&burst, line).await?;
        line += burst.len();
    }
}

struct Appender<'a> {
    client: Client,
    key: Option<&'a [u8]>,
    out: Option<Output>,
}

impl Appender<'_> {
    /// Commits each line as a separate batch, with pipelining. `first` is the first line's number,
    /// for error messages.
    async fn append_each(&mut self, lines: &[Vec<u8>], first: usize) -> Result<(), CliError> {
        let now_ms = unix_ms();
        let mut batches = Vec::with_capacity(lines.len());
        for (line, number) in lines.iter().zip(first..) {
            batches.push(batch(self.key, std::slice::from_ref(line), now_ms, number)?);
        }
        let sent = now();
        let out = &mut self.out;
        let on_ack =
            |_, ack: client::ProduceAck| print_offset(out, ack.base_offset, sent.elapsed());
        Ok(self.client.produce_many(&batches, on_ack).await?)
    }

    /// Commits all lines as one batch.
    async fn append_all(&mut self, lines: &Receiver<io::Result<Vec<u8>>>) -> Result<(), CliError> {
        let mut all = Vec::new();
        let mut size = 0;
        while let Ok(line) = lines.recv() {
            let line = line?;
            size += line.len();
            if size > BATCH_BYTES_MAX {
                return Err(CliError::BatchTooLarge);
            }
            all.push(line);
        }
        if all.is_empty() {
            return Ok(());
        }
        let batch = batch(self.key, &all, unix_ms(), 1)?;
        let sent = now();
        let Offset(base) = self.client.produce(batch).await?.base_offset;
        let elapsed = sent.elapsed();
        for (_, offset) in all.iter().zip(base..) {
            print_offset(&mut self.out, Offset(offset), elapsed);
        }
        Ok(())
    }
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
            tracing::warn!(%error, "the append goes on, but its offsets cannot be printed");
        }
        *output = None;
    }
}

/// Blocks for one line, then also takes those already queued. Returns an empty vector at the end of
/// the input.
fn next_burst(lines: &Receiver<io::Result<Vec<u8>>>) -> io::Result<Vec<Vec<u8>>> {
    let Ok(first) = lines.recv() else {
        return Ok(Vec::new());
    };
    let rest = lines.try_iter().take(LINES_IN_FLIGHT_MAX - 1);
    std::iter::once(first).chain(rest).collect()
}

/// Spawns a thread that sends the lines of standard input to the returned channel.
fn read_lines() -> io::Result<Receiver<io::Result<Vec<u8>>>> {
    let (sender, lines) = sync_channel(LINES_IN_FLIGHT_MAX);
    let read = move || send_lines(&mut io::stdin().lock(), &sender);
    thread::Builder::new()
        .name("append-input".into())
        .spawn(read)?;
    Ok(lines)
}

fn send_lines(input: &mut impl BufRead, lines: &SyncSender<io::Result<Vec<u8>>>) {
    let mut has_warned = false;
    for number in 1u64.. {
        let line = next_line(input).transpose();
        let Some(line) = line else { return };
        if !has_warned && let Some((found, tool)) = line.as_deref().ok().and_then(foreign_text) {
            has_warned = true;
            tracing::warn!(
                "line {number} of the input has {found}. The records keep these bytes. If the \
                 input is text, convert it with {tool} first"
            );
        }
        let failed = line.is_err();
        if lines.send(line).is_err() || failed {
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
        let (sender, lines) = sync_channel(100);
        send_lines(&mut &b"1\n2\n3\n"[..], &sender);
        assert_eq!(next_burst(&lines).unwrap().len(), 3);
        for _ in 0..LINES_IN_FLIGHT_MAX + 1 {
            sender.send(Ok(Vec::new())).unwrap();
        }
        assert_eq!(next_burst(&lines).unwrap().len(), LINES_IN_FLIGHT_MAX);
        assert_eq!(next_burst(&lines).unwrap().len(), 1);
        drop(sender);
        assert!(next_burst(&lines).unwrap().is_empty());
    }
}
