//! Fallible writes to standard output, used because `println!` panics on a closed pipe.

use super::CliError;
use quorate_raft::Offset;
use rustix::event::{PollFd, PollFlags, poll};
use std::borrow::Cow;
use std::io::{self, IsTerminal, StdoutLock, Write};
use std::sync::LazyLock;

/// The capacity of a pipe, and so the most that one write can hand over without waiting.
const BUFFER_BYTES: usize = 64 << 10;

/// Standard output, buffered until [`Output::flush`].
pub(super) struct Output {
    out: io::BufWriter<StdoutLock<'static>>,
    is_terminal: bool,
}

impl Output {
    pub(super) fn new() -> Self {
        Self {
            out: io::BufWriter::with_capacity(BUFFER_BYTES, io::stdout().lock()),
            is_terminal: io::stdout().is_terminal(),
        }
    }

    /// Writes `line` followed by a newline.
    pub(super) fn write_line(&mut self, line: impl std::fmt::Display) -> io::Result<()> {
        writeln!(self.out, "{line}")
    }

    /// Writes `offset`, and the separator before the rest of its record's line.
    pub(super) fn write_offset(&mut self, offset: Offset) -> io::Result<()> {
        write!(self.out, "{offset}: ")
    }

    /// Writes user-supplied bytes as one line, escaping them if the output is a terminal.
    pub(super) fn write_bytes_line(&mut self, parts: &[&[u8]]) -> io::Result<()> {
        if !self.is_terminal {
            parts.iter().try_for_each(|part| self.out.write_all(part))?;
            return writeln!(self.out);
        }
        for chunk in parts.iter().flat_map(|part| part.utf8_chunks()) {
            write!(
                self.out,
                "{}{}",
                escape_control_chars(chunk.valid().as_bytes()),
                chunk.invalid().escape_ascii()
            )?;
        }
        writeln!(self.out)
    }

    /// Writes `value` verbatim, or as escaped lines if the output is a terminal.
    pub(super) fn write_value(&mut self, value: &[u8]) -> io::Result<()> {
        if !self.is_terminal {
            return self.out.write_all(value);
        }
        let lines = value.strip_suffix(b"\n").unwrap_or(value);
        lines
            .split(|byte| *byte == b'\n')
            .try_for_each(|line| self.write_bytes_line(&[line]))
    }

    /// Writes `value` as one line of JSON.
    pub(super) fn write_json(&mut self, value: &impl serde::Serialize) -> io::Result<()> {
        serde_json::to_writer(&mut self.out, value).map_err(io::Error::from)?;
        writeln!(self.out)
    }

    /// Flushes the buffer to standard output.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Converts bytes to text that is safe to print, escaping all control characters except tabs.
pub(super) fn escape_control_chars(bytes: &[u8]) -> Cow<'_, str> {
    if let Some(text) = quorate_format::printable_text(bytes) {
        return text.into();
    }
    // All control characters are below U+00A0.
    static PRINTED: LazyLock<Vec<String>> = LazyLock::new(|| {
        let print = |c: char| match c.is_control() && c != '\t' {
            true => c.escape_default().to_string(),
            false => c.to_string(),
        };
        ('\0'..'\u{a0}').map(print).collect()
    });
    let (printed, mut text) = (&*PRINTED, String::with_capacity(3 * bytes.len()));
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match printed.get(c as usize) {
                Some(printed) => text.push_str(printed),
                None => text.push(c),
            }
        }
        if !chunk.invalid().is_empty() {
            text.push(char::REPLACEMENT_CHARACTER);
        }
    }
    text.into()
}

/// Prints `lines` to standard output and flushes it.
pub(super) fn print_lines(lines: &[String]) -> Result<(), CliError> {
    let mut out = Output::new();
    lines.iter().try_for_each(|line| out.write_line(line))?;
    Ok(out.flush()?)
}

/// Ignores that nobody reads the output any more. A command that changes something must finish its
/// work also behind `| head`, because a broken pipe would end it with the exit code 0.
pub(super) fn ignore_broken_pipe(printed: Result<(), impl Into<CliError>>) -> Result<(), CliError> {
    match printed.map_err(Into::into) {
        Err(error) if error.is_broken_pipe() => Ok(()),
        printed => printed,
    }
}

/// Ends the process when the reader of standard output has gone. A command that waits for records
/// would otherwise notice that only at its next write.
pub(super) fn exit_when_stdout_closes() -> io::Result<()> {
    let watch = || {
        let stdout = io::stdout();
        let mut watched = [PollFd::new(&stdout, PollFlags::empty())];
        let polled = rustix::io::retry_on_intr(|| poll(&mut watched, None));
        let events = watched[0].revents();
        if polled.is_ok() && events.intersects(PollFlags::ERR | PollFlags::HUP) {
            std::process::exit(0);
        }
    };
    let thread = std::thread::Builder::new().name("output-watch".into());
    thread.spawn(watch).map(drop)
}
