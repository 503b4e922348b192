//! `quorate append`, which commits each line of standard input as a record.
//!
//! The lines go through the client's appender, which keeps their order and stops at the first
//! failure. Each offset is printed only after its record has committed. Standard input and standard
//! output each have a thread, so that a slow pipe cannot keep the client from its connection.

use super::CliError;
use super::args::{AppendArgs, BootstrapAddresses};
use super::connect::{client_options, connect, run_client_command as run_on_quorum};
use super::error::Failure;
use super::interruption::InterruptHandler;
use super::output::Output;
use bytes::Bytes;
use quorate_client::{AppendError, Appender, Client, Committed, KeyError};
use quorate_format::wall_clock::unix_ms;
use quorate_format::{BATCH_BYTES_MAX, BatchBuilder, NewRecord};
use quorate_properties::decode_text;
use quorate_raft::Offset;
use quorate_wire::ListenerKind;
use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read};
use std::thread;
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{Receiver, Sender, channel};

/// The number of lines without an offset at which the command takes no more input.
const PENDING_LINES_MAX: usize = 8192;

/// The maximum number of lines in one [`InputLines`].
const INPUT_BATCH_LINES_MAX: usize = 1024;

/// The capacity of the channels from standard input and to standard output.
const CHANNEL_CAPACITY: usize = 4;

/// The lines that one read from standard input has completed.
type InputLines = Result<Vec<Vec<u8>>, CliError>;

/// The offsets of committed lines, each with the time that its commit took.
type CommittedOffsets = Vec<(Offset, Duration)>;

/// Appends until standard input ends.
pub(super) fn run(args: AppendArgs) -> Result<(), Failure> {
    let BootstrapAddresses(bootstrap) = &args.quorum.bootstrap_servers()?;
    let interruption = InterruptHandler::install()?;
    let (lines, input) = channel(CHANNEL_CAPACITY);
    let (output, commits) = channel(CHANNEL_CAPACITY);
    thread::Builder::new()
        .name("append-input".into())
        .spawn(move || forward_input_lines(io::stdin().lock(), args.raw, &lines))?;
    let printer = thread::Builder::new()
        .name("append-output".into())
        .spawn(move || print_offsets(commits))?;
    let mut command = AppendCommand {
        key: args.key.as_deref().map(str::as_bytes),
        input,
        output,
        line_submit_times: VecDeque::new(),
        interrupt_handler: &interruption,
        committed_lines: 0,
    };
    let result = run_on_quorum(async |search| {
        let options = client_options(&args.quorum.topic);
        let client = connect(bootstrap, ListenerKind::Client, options, search).await?;
        if args.atomic {
            Ok(command.append_atomically(&client).await)
        } else {
            Ok(command.append_each_line(&mut client.appender()).await)
        }
    });
    let committed_lines = command.committed_lines;
    drop(command);
    let unprinted = printer.join().expect("printing does not panic");
    result??;
    interruption.exit_if_interrupted(committed_lines);
    unprinted.map_or(Ok(()), |(last, error)| {
        Err(Failure::Unprinted(last.0, error))
    })
}

struct AppendCommand<'a> {
    key: Option<&'a [u8]>,
    input: Receiver<InputLines>,
    output: Sender<CommittedOffsets>,
    /// The time at which each line without an offset was pushed.
    line_submit_times: VecDeque<Instant>,
    interrupt_handler: &'a InterruptHandler,
    committed_lines: usize,
}

impl AppendCommand<'_> {
    /// Commits each line as a record of its own.
    async fn append_each_line(&mut self, appender: &mut Appender) -> Result<(), Failure> {
        let read = self.submit_input_lines(appender).await;
        while let Some(committed) = appender.committed().await.map_err(appender_failure)? {
            self.report_committed(&committed).await;
        }
        Ok(read?)
    }

    /// Pushes lines until the input ends or the appender stops, and reports commits meanwhile.
    async fn submit_input_lines(&mut self, appender: &mut Appender) -> Result<(), CliError> {
        loop {
            let lines = match self.next_event(appender).await {
                Event::Committed(committed) => {
                    self.report_committed(&committed).await;
                    continue;
                }
                Event::Input(lines) if self.interrupt_handler.may_send_lines() => lines?,
                Event::Input(_) | Event::End => return Ok(()),
            };
            for line in lines {
                if appender
                    .push_record(self.key, Some(&line), &[])
                    .await
                    .is_err()
                {
                    return Ok(());
                }
                self.line_submit_times.push_back(now());
            }
        }
    }

    async fn next_event(&mut self, appender: &mut Appender) -> Event {
        let input = async { self.input.recv().await.map_or(Event::End, Event::Input) };
        let commit = async {
            match appender.committed().await {
                Ok(Some(committed)) => Event::Committed(committed),
                Ok(None) => std::future::pending().await,
                Err(_) => Event::End,
            }
        };
        tokio::select! {
            biased;
            event = commit => event,
            () = self.interrupt_handler.wait_for_signal() => Event::End,
            event = input, if self.line_submit_times.len() < PENDING_LINES_MAX => event,
        }
    }

    async fn report_committed(&mut self, committed: &Committed) {
        let now = now();
        let commits = committed.iter().map(|(_, offset)| {
            let pushed_at = self
                .line_submit_times
                .pop_front()
                .expect("the line was pushed");
            (offset, now - pushed_at)
        });
        let commits = commits.collect();
        self.queue_offsets_for_printing(commits).await;
    }

    async fn queue_offsets_for_printing(&mut self, commits: CommittedOffsets) {
        self.committed_lines += commits.len();
        // The append continues if the reader of standard output has gone.
        let _ = self.output.send(commits).await;
    }

    /// Commits all lines as one batch.
    async fn append_atomically(&mut self, client: &Client) -> Result<(), Failure> {
        let mut all = Vec::new();
        let mut size = 0;
        while let Some(lines) = self.input.recv().await {
            for line in lines? {
                size += line.len() + 1;
                if size > BATCH_BYTES_MAX {
                    return Err(CliError::BatchTooLarge.into());
                }
                all.push(line);
            }
        }
        if all.is_empty() || !self.interrupt_handler.may_send_lines() {
            return Ok(());
        }
        let batch = build_batch(self.key, &all, unix_ms())?;
        let sent = now();
        let base = client.append(batch).await.map_err(|error| {
            let is_unknown = matches!(error, KeyError::Unknown(_));
            describe_line_failure(&error, 1, is_unknown.then_some(all.len() as u64))
        })?;
        let elapsed = sent.elapsed();
        let commits = (0..all.len() as i64).map(|index| (base + index, elapsed));
        self.queue_offsets_for_printing(commits.collect()).await;
        Ok(())
    }
}

/// The next thing that the command has to handle.
enum Event {
    Input(InputLines),
    Committed(Committed),
    /// The input has ended, the appender has stopped, or a signal has arrived.
    End,
}

fn appender_failure(error: AppendError) -> Failure {
    let number = error.stored.end + 1;
    if let KeyError::Invalid(_) = error.cause {
        let number = number as usize;
        return CliError::LineTooLong { number }.into();
    }
    describe_line_failure(
        &error.cause,
        number,
        error.unknown.last().map(|last| last + 1),
    )
}

/// Explains why the command stops at line `number`. The lines from there up to `last_unknown` may
/// be committed.
fn describe_line_failure(error: &KeyError, number: u64, last_unknown: Option<u64>) -> Failure {
    let cause = match error {
        KeyError::Unknown(cause) => cause.to_string(),
        other => other.to_string(),
    };
    let outcome = match last_unknown {
        Some(last) => format!("may or may not be committed, but none after line {last} is"),
        None => "are not committed".to_owned(),
    };
    let cause = cause.trim_end_matches('.');
    Failure::Refused(format!(
        "{cause}. The append stopped at line {number}. Lines without a printed offset {outcome}"
    ))
}

/// Builds a batch with one record per line.
fn build_batch(key: Option<&[u8]>, lines: &[Vec<u8>], now_ms: i64) -> Result<Bytes, CliError> {
    let mut builder = BatchBuilder::produced();
    for line in lines {
        builder.push(NewRecord {
            key,
            ..NewRecord::value(now_ms, line)
        });
        if builder.size() > BATCH_BYTES_MAX {
            return Err(match lines {
                [_] => CliError::LineTooLong { number: 1 },
                _ => CliError::BatchTooLarge,
            });
        }
    }
    Ok(builder.build().into())
}

/// Prints committed offsets until the channel is closed. If standard output fails, returns its
/// error with the last offset.
fn print_offsets(mut channel: Receiver<CommittedOffsets>) -> Option<(Offset, io::Error)> {
    let mut out = Output::new();
    while let Some(commits) = channel.blocking_recv() {
        let printed = commits.iter().try_for_each(|(offset, elapsed)| {
            let ms = elapsed.as_secs_f64() * 1000.0;
            out.write_line(format_args!("offset {offset} committed in {ms:.3} ms"))
        });
        if let Err(error) = printed.and_then(|()| out.flush()) {
            if error.kind() == io::ErrorKind::BrokenPipe {
                break;
            }
            tracing::warn!(%error, "the append continues, but its offsets cannot be printed");
            let later = std::iter::from_fn(|| channel.blocking_recv());
            let (last, _) = later.last().unwrap_or(commits).pop()?;
            return Some((last, error));
        }
    }
    None
}

/// Sends the lines of `input` until it ends. An error also discards the lines that were read with
/// the faulty one, so that a small file is refused as a whole.
fn forward_input_lines(input: impl Read, is_raw: bool, chunks: &Sender<InputLines>) {
    let mut input = BufReader::with_capacity(64 << 10, input);
    let mut chunk = Vec::new();
    for number in 1.. {
        let line = match next_line(&mut input) {
            Ok(None) => return,
            // An oversized line may be cut inside a character, and is refused for its size.
            Ok(Some(line)) if is_raw || line.len() > BATCH_BYTES_MAX => Ok(line),
            Ok(Some(line)) => text_of_line(&line).ok_or(CliError::LineNotText { number }),
            Err(error) => Err(error.into()),
        };
        let line = match line {
            Ok(line) => line,
            Err(error) => return drop(chunks.blocking_send(Err(error))),
        };
        chunk.push(line);
        let may_block = !input.buffer().contains(&b'\n');
        let is_complete = may_block || chunk.len() == INPUT_BATCH_LINES_MAX;
        if is_complete
            && chunks
                .blocking_send(Ok(std::mem::take(&mut chunk)))
                .is_err()
        {
            return;
        }
    }
}

/// Returns a line without its byte-order mark and final carriage return, or `None` if it is not
/// one line of UTF-8 text. UTF-16 is refused, because the input is split at single bytes.
fn text_of_line(line: &[u8]) -> Option<Vec<u8>> {
    let line = str::from_utf8(line).ok()?;
    let text = decode_text(line.as_bytes(), |text| vec![(1, text.to_owned())]).ok()?;
    let text = text.strip_suffix('\r').unwrap_or(&text);
    (!text.contains('\r')).then(|| text.into())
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
    fn lines_end_at_a_newline_or_at_end_of_input() {
        assert_eq!(lines_of(b"a\n\nb\r\nc"), [&b"a"[..], b"", b"b\r", b"c"]);
        assert_eq!(lines_of(b"a\n"), [b"a"]);
        assert!(lines_of(b"").is_empty());
    }

    #[test]
    fn a_batch_has_a_record_per_line_with_the_key() {
        let lines = [b"one".to_vec(), b"".to_vec()];
        let batch = build_batch(Some(b"k"), &lines, 1234).unwrap();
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
    fn input_too_large_for_a_batch_is_refused_with_its_line_number() {
        let long = vec![b'x'; BATCH_BYTES_MAX + 1];
        assert_eq!(lines_of(&long), [&long[..]], "cut above the limit only");
        let fault = build_batch(None, std::slice::from_ref(&long), 0).unwrap_err();
        assert!(fault.to_string().starts_with("line 1 "), "{fault}");
        let halves = [
            vec![b'x'; BATCH_BYTES_MAX / 2],
            vec![b'x'; BATCH_BYTES_MAX / 2],
        ];
        let fault = build_batch(None, &halves, 0).unwrap_err();
        assert!(matches!(fault, CliError::BatchTooLarge));
    }

    #[test]
    fn complete_input_lines_are_forwarded_before_a_blocking_read() {
        let (sender, mut chunks) = channel(100);
        let mut next = || chunks.try_recv().ok().map(Result::unwrap);
        forward_input_lines(&b"1\n2\n3"[..], false, &sender);
        assert_eq!(next().unwrap(), [b"1", b"2"]);
        assert_eq!(next().unwrap(), [b"3"]);
        forward_input_lines(&[b'\n'; INPUT_BATCH_LINES_MAX + 1][..], false, &sender);
        assert_eq!(next().unwrap().len(), INPUT_BATCH_LINES_MAX);
        assert_eq!(next().unwrap().len(), 1);
        assert_eq!(next(), None);
    }
}
