//! Derives decisions from the bytes of a fuzz input. An exhausted input yields zeros, so every
//! input is valid.

/// The unconsumed part of a fuzz input.
pub(crate) struct FuzzInput<'a>(&'a [u8]);

impl<'a> FuzzInput<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Consumes one byte, or returns 0 if the input is exhausted.
    pub(crate) fn take_byte(&mut self) -> u8 {
        self.take(1).first().copied().unwrap_or_default()
    }

    /// Consumes two bytes as a big-endian number.
    pub(crate) fn take_u16(&mut self) -> usize {
        usize::from(self.take_byte()) << 8 | usize::from(self.take_byte())
    }

    /// Consumes up to `count` bytes.
    pub(crate) fn take(&mut self, count: usize) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(count.min(self.0.len()));
        self.0 = rest;
        taken
    }

    /// Consumes all remaining bytes.
    pub(crate) fn take_remaining(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.0)
    }

    /// Consumes one byte and uses it to select from `choices`.
    pub(crate) fn choose<'c, T>(&mut self, choices: &'c [T]) -> &'c T {
        &choices[usize::from(self.take_byte()) % choices.len()]
    }
}
