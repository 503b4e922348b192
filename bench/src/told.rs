//! What a command says of its figures: each in words as it comes, and with `--json` all of them in
//! one array at the end. Then the words go to standard error.

use serde::Serialize;
use std::error::Error;
use std::fmt::Display;

/// Says a figure in words.
pub(crate) fn tell(is_json: bool, words: impl Display) {
    match is_json {
        true => eprintln!("{words}"),
        false => println!("{words}"),
    }
}

/// Prints all figures, if that is wanted.
pub(crate) fn finish<T: Serialize>(is_json: bool, all: &[T]) -> Result<(), Box<dyn Error>> {
    if is_json {
        println!("{}", serde_json::to_string(all)?);
    }
    Ok(())
}

/// Says now and then that this process still measures, so that no long step looks like a hang.
pub(crate) fn show_progress() {
    const EVERY_S: u64 = 30;
    let command = std::env::args().nth(1).unwrap_or_default();
    std::thread::spawn(move || {
        for step in 1.. {
            std::thread::sleep(std::time::Duration::from_secs(EVERY_S));
            eprintln!("quorate-bench {command}: running for {} s", step * EVERY_S);
        }
    });
}
