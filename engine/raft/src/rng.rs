//! The protocol's only source of randomness: a seeded splitmix64 generator.
//!
//! The same seed gives the same elections, so runs are reproducible. The generator is not
//! cryptographically secure.

/// A splitmix64 generator (Steele, Lea, Flood 2014): one word of state, good enough for jitter.
#[derive(Clone, Debug)]
pub(crate) struct Rng(u64);

impl Rng {
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed)
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut word = self.0;
        word = (word ^ (word >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        word = (word ^ (word >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        word ^ (word >> 31)
    }

    /// Returns a random number in `0..bound`, or 0 if `bound` is 0.
    pub(crate) fn next_below(&mut self, bound: u64) -> u64 {
        // The modulo bias is negligible for timers.
        if bound == 0 { 0 } else { self.next() % bound }
    }

    /// Returns a random index in `0..count`, or 0 if `count` is 0.
    pub(crate) fn next_index(&mut self, count: usize) -> usize {
        let bound = u64::try_from(count).expect("a count fits 64 bits");
        usize::try_from(self.next_below(bound)).expect("below a count")
    }
}

#[cfg(test)]
mod tests {
    use super::Rng;

    #[test]
    fn rng_sequence_is_deterministic_per_seed_and_differs_between_seeds() {
        let numbers = |seed| {
            let mut rng = Rng::new(seed);
            [
                rng.next_below(1000),
                rng.next_below(1000),
                rng.next_below(1000),
            ]
        };
        assert_eq!(numbers(7), numbers(7));
        assert_ne!(numbers(7), numbers(8));
    }

    #[test]
    fn random_numbers_cover_the_range_and_never_exceed_it() {
        let mut rng = Rng::new(1);
        let mut seen = [false; 5];
        for _ in 0..200 {
            seen[rng.next_index(5)] = true;
        }
        assert_eq!(seen, [true; 5]);
        assert_eq!(rng.next_below(0), 0);
        assert_eq!(rng.next_below(1), 0);
    }
}
