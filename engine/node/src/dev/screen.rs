//! The supervisor's output: messages, and on a terminal a status table that is redrawn in place.

use std::io::{self, IsTerminal, Write};

/// The ANSI sequence that erases from the cursor to the end of the screen.
const ANSI_ERASE_BELOW: &str = "\x1b[J";
/// The ANSI sequence that disables line wrapping, so that each table row occupies exactly one line.
const ANSI_WRAP_OFF: &str = "\x1b[?7l";
const ANSI_WRAP_ON: &str = "\x1b[?7h";

/// An output stream that keeps a live table below the printed messages.
pub(super) struct Screen<W: Write> {
    out: W,
    is_terminal: bool,
    table: Vec<String>,
    /// The number of table lines currently on the terminal.
    drawn_lines: usize,
}

impl Screen<io::Stdout> {
    pub(super) fn stdout() -> Self {
        let out = io::stdout();
        let is_terminal = out.is_terminal();
        Self::new(out, is_terminal)
    }
}

impl<W: Write> Screen<W> {
    fn new(out: W, is_terminal: bool) -> Self {
        Self {
            out,
            is_terminal,
            table: Vec::new(),
            drawn_lines: 0,
        }
    }

    /// Returns whether the output is a terminal, where the table can be redrawn in place.
    pub(super) fn is_terminal(&self) -> bool {
        self.is_terminal
    }

    /// Prints a permanent line above the table.
    pub(super) fn print_line(&mut self, line: &str) -> io::Result<()> {
        self.erase()?;
        writeln!(self.out, "{line}")?;
        self.draw()
    }

    /// Replaces the displayed table. Does nothing if it is unchanged or the output is not a
    /// terminal.
    pub(super) fn show_table(&mut self, table: Vec<String>) -> io::Result<()> {
        if !self.is_terminal || (table == self.table && self.drawn_lines > 0) {
            return Ok(());
        }
        self.erase()?;
        self.table = table;
        self.draw()
    }

    /// Erases the table, so that later messages do not redraw it.
    pub(super) fn remove_table(&mut self) -> io::Result<()> {
        self.erase()?;
        self.table.clear();
        self.out.flush()
    }

    fn erase(&mut self) -> io::Result<()> {
        if self.drawn_lines > 0 {
            write!(self.out, "\r\x1b[{}A{ANSI_ERASE_BELOW}", self.drawn_lines)?;
            self.drawn_lines = 0;
        }
        Ok(())
    }

    fn draw(&mut self) -> io::Result<()> {
        if !self.table.is_empty() {
            write!(self.out, "{ANSI_WRAP_OFF}")?;
            for line in &self.table {
                writeln!(self.out, "{line}")?;
            }
            write!(self.out, "{ANSI_WRAP_ON}")?;
            self.drawn_lines = self.table.len();
        }
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(is_terminal: bool, steps: impl FnOnce(&mut Screen<Vec<u8>>)) -> String {
        let mut screen = Screen::new(Vec::new(), is_terminal);
        steps(&mut screen);
        String::from_utf8(screen.out).unwrap()
    }

    #[test]
    fn table_is_redrawn_in_place_below_printed_messages() {
        let text = written(true, |screen| {
            screen.show_table(vec!["a".into(), "b".into()]).unwrap();
            screen.print_line("gone").unwrap();
            screen.show_table(vec!["c".into()]).unwrap();
        });
        let erase = "\r\x1b[2A\x1b[J";
        let table = "\x1b[?7la\nb\n\x1b[?7h";
        let last = "\x1b[?7lc\n\x1b[?7h";
        assert_eq!(text, format!("{table}{erase}gone\n{table}{erase}{last}"));
    }

    #[test]
    fn an_unchanged_table_is_not_drawn_again() {
        let text = written(true, |screen| {
            screen.show_table(vec!["a".into()]).unwrap();
            screen.show_table(vec!["a".into()]).unwrap();
        });
        assert_eq!(text.matches('a').count(), 1);
    }

    #[test]
    fn closed_table_is_erased_and_not_redrawn() {
        let text = written(true, |screen| {
            screen.show_table(vec!["a".into()]).unwrap();
            screen.remove_table().unwrap();
            screen.print_line("stopped").unwrap();
        });
        assert_eq!(text, "\x1b[?7la\n\x1b[?7h\r\x1b[1A\x1b[Jstopped\n");
    }

    #[test]
    fn non_terminal_output_has_plain_lines_and_no_table() {
        let text = written(false, |screen| {
            screen.show_table(vec!["a".into()]).unwrap();
            screen.print_line("gone").unwrap();
        });
        assert_eq!(text, "gone\n");
    }
}
