//! Batches that are durable in the journal, but perhaps not yet in their place in the segment.
//!
//! A reader lays them over the bytes that it reads from the file, and then sees the segment as it
//! will be once they are written. They are the same bytes, so it does no harm if they already are.

use bytes::Bytes;

/// The batches of an active segment that its journal does not yet call placed.
#[derive(Clone, Debug, Default)]
pub(crate) struct UnplacedBatches {
    /// The file position up to which the batches are durable in their place.
    pub placed_position: u64,
    /// The file position and the batches of each later group that the journal carries.
    pub groups: Vec<(u64, Bytes)>,
}

impl UnplacedBatches {
    /// Copies the batches into `buf`, which holds the file's bytes from `position` on.
    pub(crate) fn copy_into(&self, buf: &mut [u8], position: u64) {
        for (start, batches) in &self.groups {
            let from = position.max(*start);
            let to = (position + buf.len() as u64).min(start + batches.len() as u64);
            if from < to {
                buf[(from - position) as usize..(to - position) as usize]
                    .copy_from_slice(&batches[(from - start) as usize..(to - start) as usize]);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_parts_inside_the_buffer_are_copied() {
        let group = |position, bytes| (position, Bytes::from_static(bytes));
        let unplaced = UnplacedBatches {
            placed_position: 0,
            groups: vec![
                group(0, b"a"),
                group(1, b"bcd"),
                group(6, b"efg"),
                group(9, b"h"),
            ],
        };
        let mut buf = *b"......";
        unplaced.copy_into(&mut buf, 2);
        assert_eq!(&buf, b"cd..ef");
    }
}
