//! The keys that a list still needs, and the stems that may stand for one of them.

/// The keys with a prefix, between two optional bounds that are both exclusive.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WantedKeys<'a> {
    pub prefix: &'a [u8],
    pub after_key: Option<&'a [u8]>,
    pub end_key: Option<&'a [u8]>,
    /// The number of values after which a search stops, because they may fill the list's page.
    pub count_max: Option<usize>,
}

impl WantedKeys<'_> {
    pub(super) fn has_bounds(&self) -> bool {
        self.after_key.is_some() || self.end_key.is_some()
    }

    /// Returns whether a key that begins with `stem` may be wanted.
    pub(super) fn may_begin_with(&self, stem: &[u8]) -> bool {
        (stem.starts_with(self.prefix) || self.prefix.starts_with(stem))
            && (self.after_key).is_none_or(|after| stem > after || after.starts_with(stem))
            && self.end_key.is_none_or(|end| stem < end)
    }
}
