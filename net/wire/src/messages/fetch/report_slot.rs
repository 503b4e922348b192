//! The opaque fields of a Fetch response, whose meanings `reports.rs` defines.

use crate::codec::field::{Field, WireFormat, wrapped_fields};
use crate::{DecodeError, EncodeError, Reader, Writer};
use quorate_types::Offset;

/// A number in a Fetch response whose meaning depends on the request. Only the codec reads it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReportSlot(pub(super) i64);

wrapped_fields!(ReportSlot(i64));

impl ReportSlot {
    /// The value of a slot that reports nothing, if 0 is a valid report in that slot.
    pub(super) const ABSENT: Self = Self(-1);

    pub(super) fn from_offset(offset: Option<Offset>) -> Self {
        offset.map_or(Self::ABSENT, |offset| Self(offset.0))
    }

    pub(super) fn from_millis(millis: Option<u64>) -> Self {
        let millis = millis.and_then(|millis| millis.try_into().ok());
        millis.map_or(Self::ABSENT, Self)
    }

    pub(super) fn offset(self) -> Option<Offset> {
        (self.0 >= 0).then_some(Offset(self.0))
    }

    pub(super) fn millis(self) -> Option<u64> {
        self.0.try_into().ok()
    }
}

#[cfg(test)]
impl crate::tests::sample::Sample for ReportSlot {
    fn sample(source: &mut crate::tests::sample::Source<'_>, layout: WireFormat) -> Self {
        Self(i64::sample(source, layout))
    }
}
