//! Counts the allocations in a callgrind profile.
//!
//! The profile must separate the allocator's functions by their callers. Callgrind then names each
//! call path `malloc'caller'caller's caller`, and so on.

use crate::measure::meter::parse_field;
use std::collections::HashMap;

const ALLOC_FUNCTIONS: [&str; 4] = ["malloc", "calloc", "realloc", "posix_memalign"];

/// Parts of the names of the functions that send, serve and evaluate speed probes.
const PROBE_FUNCTIONS: [&str; 3] = ["measure_speed", "speed_probe", "speed_report"];

/// The calls in the profile of one thread, by the name or call path of the called function.
pub(super) struct Calls<'a>(HashMap<&'a str, f64>);

impl<'a> Calls<'a> {
    pub(super) fn parse(profile: &'a str) -> Self {
        let mut calls = HashMap::new();
        for (line, next_line) in profile.lines().zip(profile.lines().skip(1)) {
            if let Some(callee) = line.strip_prefix("cfn=")
                && let Ok(count) = parse_field(next_line, "calls=")
            {
                *calls.entry(callee).or_default() += count;
            }
        }
        Self(calls)
    }

    pub(super) fn allocations(&self) -> f64 {
        self.allocation_paths().map(|(_, count)| count).sum()
    }

    /// Returns the allocations that speed probes have not caused.
    ///
    /// A voter probes once a second, but twenty times a second after a delay, and callgrind causes
    /// such delays at random. Unlike other timers, probes therefore differ between two runs of the
    /// same length.
    pub(super) fn allocations_without_probes(&self) -> f64 {
        let is_probe = |path: &str| PROBE_FUNCTIONS.iter().any(|part| path.contains(part));
        let paths = self.allocation_paths().filter(|(path, _)| !is_probe(path));
        paths.map(|(_, count)| count).sum()
    }

    fn allocation_paths(&self) -> impl Iterator<Item = (&str, f64)> {
        let calls = self.0.iter().map(|(callee, count)| (*callee, *count));
        calls.filter(|(callee, _)| is_allocation_path(callee))
    }
}

fn is_allocation_path(callee: &str) -> bool {
    let function = callee.split('\'').next();
    function.is_some_and(|name| ALLOC_FUNCTIONS.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn profile(calls: &[(&str, u32)]) -> String {
        let entry = |(callee, count): &(&str, u32)| format!("cfn={callee}\ncalls={count} 0\n0 9\n");
        calls.iter().map(entry).collect()
    }

    #[test]
    fn all_allocator_calls_count_with_or_without_a_call_path() {
        let profile = profile(&[
            ("malloc", 1),
            ("realloc'append'run", 2),
            ("realloc'append'run", 4),
            ("malloc'measure_speed'run", 8),
            ("malloc_usable_size", 100),
            ("append", 100),
        ]);
        assert_eq!(Calls::parse(&profile).allocations().to_string(), "15");
    }

    #[test]
    fn probes_hide_no_allocation_that_they_cannot_have_caused() {
        let profile = profile(&[
            ("malloc'measure_speed'run", 700),
            ("malloc'serve_speed_probe'run", 700),
            ("malloc'read_topics'Outbound::on_response'run", 20),
            ("malloc'read_records'Outbound::on_response'run", 100),
            ("malloc'append'run", 5),
        ]);
        let allocations = Calls::parse(&profile).allocations_without_probes();
        assert_eq!(allocations.to_string(), "125");
    }
}
