//! The event trace of a run. It is always hashed, so that two runs of a seed can be compared, and
//! is printed on request.

use crate::world::queue::{MS, Nanos, US};
use std::fmt;

/// The source of a trace event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventSource {
    /// The simulator itself.
    World,
    /// The node with this index.
    Node(usize),
    /// The producer with this index.
    Client(usize),
}

impl From<usize> for EventSource {
    fn from(node: usize) -> Self {
        Self::Node(node)
    }
}

impl fmt::Display for EventSource {
    /// Formats the event source, showing nodes by id rather than by index.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::World => f.pad("=="),
            Self::Node(index) => f.pad(&format!("node {}", index + 1)),
            Self::Client(index) => f.pad(&format!("client {index}")),
        }
    }
}

/// Hashes and optionally prints the events of a run.
#[derive(Debug)]
pub struct Trace {
    hash: u64,
    is_printing: bool,
}

impl Trace {
    /// Creates an empty trace. If `tell` is set, events are printed to standard output as they
    /// occur.
    #[must_use]
    pub fn new(tell: bool) -> Self {
        Self {
            hash: 0xcbf2_9ce4_8422_2325,
            is_printing: tell,
        }
    }

    /// Records an event in the hash, and prints it if printing is enabled. `a` and `b` replace the
    /// placeholders `{a}` and `{b}` in `what`.
    pub fn record_event(
        &mut self,
        at: Nanos,
        who: impl Into<EventSource>,
        what: &'static str,
        a: u64,
        b: u64,
    ) {
        let who = who.into();
        let index = match who {
            EventSource::World => 0,
            EventSource::Node(index) => 1 + index as u64,
            EventSource::Client(index) => 1000 + index as u64,
        };
        for word in [at, index, what.len() as u64, a, b] {
            self.mix_into_hash(word);
        }
        if self.is_printing {
            let what = what.replace("{a}", &a.to_string());
            let what = what.replace("{b}", &b.to_string());
            self.print_line(at, who, format_args!("{what}"));
        }
    }

    /// Prints a line if printing is enabled, without affecting the hash.
    pub fn print_line(&self, at: Nanos, who: impl Into<EventSource>, what: fmt::Arguments<'_>) {
        if self.is_printing {
            let ms = at / MS;
            let us = at % MS / US;
            let who = who.into();
            println!("{ms:6}.{us:03} ms  {who:<10}{what}");
        }
    }

    /// Returns the hash of all events recorded so far.
    #[must_use]
    pub fn hash(&self) -> u64 {
        self.hash
    }

    fn mix_into_hash(&mut self, word: u64) {
        self.hash = (self.hash ^ word)
            .wrapping_mul(0x0000_0100_0000_01b3)
            .rotate_left(29);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trace_hash_changes_with_any_value_or_event_order() {
        let hash = |notes: &[(u64, u64)]| {
            let mut trace = Trace::new(false);
            notes
                .iter()
                .for_each(|&(a, b)| trace.record_event(1, 2, "sent {a}", a, b));
            trace.hash()
        };
        assert_eq!(hash(&[(1, 2), (3, 4)]), hash(&[(1, 2), (3, 4)]));
        assert_ne!(hash(&[(1, 2), (3, 4)]), hash(&[(3, 4), (1, 2)]));
        assert_ne!(hash(&[(1, 2)]), hash(&[(1, 3)]));
    }
}
