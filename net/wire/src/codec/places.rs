//! Where the codec has met the fields that differ from one message to the next.

/// The number of a `[varies N]` property is below this.
pub(crate) const NUMBERS: usize = 6;

/// The place of a request's correlation id. No table may use it.
pub(crate) const CORRELATION: usize = 5;

/// The number of the field with the records.
pub(crate) const RECORDS: usize = NUMBERS;

/// Start and end of each field; both 0 if it is absent.
pub(crate) type Places = [[u32; 2]; NUMBERS + 1];
