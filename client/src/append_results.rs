//! The results that an appender reports. They name records by the numbers that `push` returns.

use crate::key_error::KeyError;
use crate::sentence::debug_as_display;
use quorate_types::Offset;
use std::fmt;
use std::ops::Range;

/// Consecutive records of an [`Appender`](crate::Appender) that are stored at consecutive offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Committed {
    /// The numbers of the records. An appender's first record has the number 0.
    pub records: Range<u64>,
    /// The offsets of the records.
    pub offsets: Range<Offset>,
}

impl Committed {
    /// Returns the number and the offset of each record.
    pub fn iter(&self) -> impl Iterator<Item = (u64, Offset)> + use<> {
        self.records
            .clone()
            .zip((self.offsets.start.0..).map(Offset))
    }
}

/// The failure that has stopped an [`Appender`](crate::Appender).
///
/// The three ranges of record numbers follow each other, and cover every successful `push`. Any of
/// them can be empty. The record of a `push` that returns this error is not stored.
#[derive(Clone)]
#[non_exhaustive]
pub struct AppendError {
    /// The records that are stored.
    pub stored: Range<u64>,
    /// The records that were sent without a result. Each is stored once or not at all, and may
    /// still commit.
    pub unknown: Range<u64>,
    /// The records that are not stored, and never will be.
    pub not_stored: Range<u64>,
    /// The error that has stopped the appender.
    pub cause: KeyError,
}

impl fmt::Display for AppendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stored = self.stored.end;
        let pushed = self.not_stored.end;
        write!(
            f,
            "the appender stopped after storing {stored} of {pushed} records"
        )?;
        if !self.unknown.is_empty() {
            let unknown = self.unknown.end - self.unknown.start;
            write!(
                f,
                ". The next {unknown} may be stored too, so read the log before a retry"
            )?;
        }
        match &self.cause {
            KeyError::Unknown(cause) => write!(f, ": {cause}"),
            KeyError::ConditionFailed(cause) => write!(
                f,
                ": a condition has failed, such as the fence of a lock that was released or \
                 taken. In the refused batch, {cause}"
            ),
            cause => write!(f, ": {cause}"),
        }
    }
}

debug_as_display!(AppendError);

impl std::error::Error for AppendError {}
