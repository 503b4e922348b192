//! The byte positions of the fields that message templates patch.

/// The maximum number of integer fields that can be overwritten in a cached, encoded message. In a
/// message schema, the `N` of `[varies N]` must be below this.
pub(crate) const NUMBERS: usize = 6;

/// The index in [`Places`] that is reserved for a message's correlation ID.
pub(crate) const CORRELATION: usize = 5;

/// The index in [`Places`] that holds the byte range of a message's record batches.
pub(crate) const RECORDS: usize = NUMBERS;

/// The byte ranges, within an encoded message, of the fields that typically change from one message
/// to the next. An absent field has the range `[0, 0]`.
pub(crate) type Places = [[u32; 2]; NUMBERS + 1];
