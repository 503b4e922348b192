//! Prints progress messages to stderr, at most once per second.

use std::fmt::Arguments;
use std::time::{Duration, Instant};

#[derive(Default)]
pub struct Progress(Option<Instant>);

impl Progress {
    pub fn show(&mut self, line: Arguments<'_>) {
        if self
            .0
            .is_none_or(|last| last.elapsed() >= Duration::from_secs(1))
        {
            self.0 = Some(Instant::now());
            eprintln!("{line}");
        }
    }
}
