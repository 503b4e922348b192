//! Standard output as a value that can fail. `println!` would panic when the reader is gone.

use super::CliError;
use serde::ser::SerializeMap;
use std::io::{self, IsTerminal, StdoutLock, Write};

/// Standard output, buffered until [`Output::flush`].
pub(super) struct Output {
    out: io::BufWriter<StdoutLock<'static>>,
    is_terminal: bool,
}

impl Output {
    pub(super) fn new() -> Self {
        Self {
            out: io::BufWriter::new(io::stdout().lock()),
            is_terminal: io::stdout().is_terminal(),
        }
    }

    /// Adds a line.
    pub(super) fn line(&mut self, line: impl std::fmt::Display) -> io::Result<()> {
        writeln!(self.out, "{line}")
    }

    /// Adds a line of users' bytes. They are escaped for a terminal only.
    pub(super) fn bytes_line(&mut self, parts: &[&[u8]]) -> io::Result<()> {
        if !self.is_terminal {
            parts.iter().try_for_each(|part| self.out.write_all(part))?;
            return writeln!(self.out);
        }
        for chunk in parts.iter().flat_map(|part| part.utf8_chunks()) {
            write!(
                self.out,
                "{}{}",
                printable(chunk.valid().as_bytes()),
                chunk.invalid().escape_ascii()
            )?;
        }
        writeln!(self.out)
    }

    /// Adds exactly these bytes. A terminal gets them as escaped lines.
    pub(super) fn value(&mut self, value: &[u8]) -> io::Result<()> {
        if !self.is_terminal {
            return self.out.write_all(value);
        }
        let lines = value.strip_suffix(b"\n").unwrap_or(value);
        lines
            .split(|byte| *byte == b'\n')
            .try_for_each(|line| self.bytes_line(&[line]))
    }

    /// Adds a value as one line of JSON.
    pub(super) fn json(&mut self, value: &impl serde::Serialize) -> io::Result<()> {
        serde_json::to_writer(&mut self.out, value).map_err(io::Error::from)?;
        writeln!(self.out)
    }

    /// Shows what was added.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// The bytes as text, with escaped control characters.
pub(super) fn printable(bytes: &[u8]) -> String {
    let mut text = String::new();
    for c in String::from_utf8_lossy(bytes).chars() {
        if c.is_control() && c != '\t' {
            text.extend(c.escape_default());
        } else {
            text.push(c);
        }
    }
    text
}

/// Bytes that are no UTF-8 stand in hexadecimal, under the name with `_hex`.
pub(super) fn serialize_bytes<M: SerializeMap>(
    map: &mut M,
    name: &str,
    bytes: Option<&[u8]>,
) -> Result<(), M::Error> {
    match bytes.map(std::str::from_utf8) {
        None => map.serialize_entry(name, &None::<()>),
        Some(Ok(text)) => map.serialize_entry(name, text),
        Some(Err(_)) => {
            let hex = bytes
                .unwrap_or_default()
                .iter()
                .map(|byte| format!("{byte:02x}"));
            map.serialize_entry(&format!("{name}_hex"), &hex.collect::<String>())
        }
    }
}

/// Prints some lines at once.
pub(super) fn print_lines(lines: &[String]) -> Result<(), CliError> {
    let mut out = Output::new();
    lines.iter().try_for_each(|line| out.line(line))?;
    Ok(out.flush()?)
}
