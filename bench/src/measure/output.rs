//! Prints benchmark results. Each result is printed as text when it is ready. With `--json`, the
//! text goes to standard error and one JSON array goes to standard output at the end.

use super::Outcome;
use serde::Serialize;
use std::fmt::Display;

/// Prints a line to standard output, or to standard error in JSON mode.
pub(crate) fn print_line(is_json: bool, words: impl Display) {
    if is_json {
        eprintln!("{words}")
    } else {
        println!("{words}")
    }
}

/// Prints all results as a JSON array if `is_json` is set.
pub(crate) fn print_json<T: Serialize>(is_json: bool, all: &[T]) -> Outcome<()> {
    if is_json {
        println!("{}", serde_json::to_string(all)?);
    }
    Ok(())
}

/// Spawns a thread that prints the elapsed time every 30 seconds, so that a long step does not look
/// like a hang.
pub(crate) fn show_progress() {
    const EVERY_S: u64 = 30;
    let command = std::env::args().nth(1).unwrap_or_default();
    std::thread::spawn(move || {
        for step in 1..u64::MAX {
            std::thread::sleep(std::time::Duration::from_secs(EVERY_S));
            eprintln!("quorate-bench {command}: running for {} s", step * EVERY_S);
        }
    });
}

/// Formats microseconds with about three significant digits, in a unit that suits them.
pub(crate) fn format_us(micros: f64) -> String {
    match micros {
        ..999.5 => format!("{micros:.0} us"),
        ..9_995.0 => format!("{:.2} ms", micros / 1e3),
        ..99_950.0 => format!("{:.1} ms", micros / 1e3),
        ..999_500.0 => format!("{:.0} ms", micros / 1e3),
        _ => format!("{:.2} s", micros / 1e6),
    }
}
