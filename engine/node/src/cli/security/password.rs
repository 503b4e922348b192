//! Reads a password from standard input, or generates one.

use crate::cli::CliError;
use quorate_properties::decode_text;
use quorate_security::random;
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use std::io::{self, BufRead, IsTerminal, Write};

/// Returns 128 random bits as text that needs no quoting in any client's configuration.
pub(super) fn generate_password() -> String {
    format!("{:032x}", u128::from_be_bytes(random()))
}

/// Reads until a line has ended, and keeps the bytes that arrive with its end. `read_until` would
/// cut a character of UTF-16 in half.
fn read_past_first_line(mut input: impl BufRead) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    loop {
        let chunk = input.fill_buf()?;
        bytes.extend_from_slice(chunk);
        if chunk.is_empty() || chunk.contains(&b'\n') {
            return Ok(bytes);
        }
        let length = chunk.len();
        input.consume(length);
    }
}

/// Reads a password from one line of standard input, with echo disabled on a terminal.
pub(super) fn read_password() -> Result<String, CliError> {
    let input = io::stdin();
    let shown = input.is_terminal().then(|| tcgetattr(&input)).transpose();
    let shown = shown.map_err(io::Error::from)?;
    if let Some(shown) = &shown {
        let mut hidden = shown.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        tcsetattr(&input, OptionalActions::Now, &hidden).map_err(io::Error::from)?;
        write!(io::stderr(), "password: ")?;
    }
    let read = read_past_first_line(input.lock());
    if let Some(shown) = &shown {
        tcsetattr(&input, OptionalActions::Now, shown).map_err(io::Error::from)?;
        writeln!(io::stderr())?;
    }
    let first_line = |text: &str| {
        text.split(['\r', '\n'])
            .next()
            .unwrap_or_default()
            .to_owned()
    };
    let text = decode_text(&read?, |text| vec![(1, first_line(text))])?;
    let password = first_line(&text);
    if password.is_empty() {
        Err(CliError::NoPassword)
    } else if password.trim() != password {
        Err(CliError::PaddedPassword)
    } else {
        Ok(password)
    }
}
