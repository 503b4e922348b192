//! The byte positions of the fields that message templates patch.

/// The maximum number of integer fields that can be overwritten in a cached, encoded message. In a
/// message schema, the `N` of `[varies N]` must be below this.
pub(crate) const PATCHABLE_INTEGERS_MAX: usize = 6;

/// The index in [`PatchableFieldRanges`] that is reserved for a message's correlation ID.
pub(crate) const CORRELATION_ID_INDEX: usize = 5;

/// The index in [`PatchableFieldRanges`] that holds the byte range of a message's record batches.
pub(crate) const RECORDS_FIELD_INDEX: usize = PATCHABLE_INTEGERS_MAX;

/// The byte ranges, within an encoded message, of the fields that typically change from one message
/// to the next. An absent field has the range `[0, 0]`.
pub(crate) type PatchableFieldRanges = [[u32; 2]; PATCHABLE_INTEGERS_MAX + 1];
