//! The limits within which the records of several calls share a batch.

/// The size limit of a merged batch with keys. A read by key loads the key's whole batch.
pub(super) const KEYED_BATCH_BYTES_MAX: usize = 16 << 10;

/// The size limit of any other merged batch. Several small batches keep the client, the leader and
/// the followers busy at the same time. This size also fits the lowest `quorate.frame.max.bytes`.
pub(super) const KEYLESS_BATCH_BYTES_MAX: usize = 60 << 10;

/// The limit that replaces [`KEYLESS_BATCH_BYTES_MAX`] while only five batches may be in flight.
pub(super) const SMALL_WINDOW_BATCH_BYTES_MAX: usize = 256 << 10;

/// What the client may do with a batch.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum MergePolicy {
    /// The records have no keys, and may be part of a merged batch.
    Keyless,
    /// The records may be part of a merged batch of up to [`KEYED_BATCH_BYTES_MAX`].
    Keyed,
    /// The batch gets the client's producer id, but no other records.
    Alone,
    /// The batch is sent unchanged, because it has its own producer id or the leader will refuse
    /// it.
    Verbatim,
}

impl MergePolicy {
    /// Returns the size limit of a merged batch with such records, given that of a keyless one.
    pub(super) fn merged_bytes_max(self, keyless_bytes_max: usize) -> usize {
        match self {
            Self::Keyless => keyless_bytes_max,
            Self::Keyed => keyless_bytes_max.min(KEYED_BATCH_BYTES_MAX),
            Self::Alone | Self::Verbatim => 0,
        }
    }
}
