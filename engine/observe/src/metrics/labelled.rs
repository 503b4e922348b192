//! Counters keyed by a name that is registered on first use, such as the reason for a state
//! transition.
//!
//! The names are `'static` strings, so a small fixed-size table suffices. There is a single writer,
//! and no allocation or locking.

use super::cell::Counter;
use std::sync::OnceLock;

/// The maximum number of distinct names. Further names are counted together as "other".
const NAMES_MAX: usize = 32;

/// A bounded table of counters, keyed by name.
#[derive(Debug, Default)]
pub struct NamedCounters {
    counters_by_name: [(OnceLock<&'static str>, Counter); NAMES_MAX],
    overflow_counter: Counter,
}

impl NamedCounters {
    /// Increments the counter for `name`.
    pub fn count(&self, name: &'static str) {
        let slot = self.counters_by_name.iter().find(|(taken, _)| {
            // Claim the slot if it is free.
            *taken.get_or_init(|| name) == name
        });
        slot.map_or(&self.overflow_counter, |(_, counter)| counter)
            .add(1);
    }

    /// Returns the names and their counts, in order of first use.
    pub fn read(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let named = self.counters_by_name.iter().map_while(|(name, counter)| {
            let name = *name.get()?;
            Some((name, counter.get()))
        });
        let other = self.overflow_counter.get();
        named.chain((other > 0).then_some(("other", other)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_counted_separately_and_their_number_is_bounded() {
        let counters = NamedCounters::default();
        counters.count("a");
        counters.count("b");
        counters.count("a");
        assert_eq!(counters.read().collect::<Vec<_>>(), [("a", 2), ("b", 1)]);
        for number in 0..100 {
            counters.count(Box::leak(format!("n{number}").into_boxed_str()));
        }
        assert_eq!(counters.read().count(), NAMES_MAX + 1);
        assert_eq!(counters.read().last(), Some(("other", 70)));
    }
}
