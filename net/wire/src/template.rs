//! A fast path for encoding and decoding messages that resemble the previous one.
//!
//! Consecutive Fetch requests, Fetch responses and Produce requests usually differ only in a few
//! integers and their records. A template caches all the other bytes.
//!
//! The regular codec produces each template and records the positions of its `[varies]` fields. Any
//! other difference falls back to the codec. `tests/templates.rs` checks that both paths agree.

use crate::codec::places::{
    CORRELATION_ID_INDEX, PATCHABLE_INTEGERS_MAX, PatchableFieldRanges, RECORDS_FIELD_INDEX,
};
use crate::{ApiRequest, ApiResponse, Reader, RequestHeader, Writer};
use bytes::Bytes;

/// The maximum size of a message whose encoding is cached for reuse, excluding its records.
const CACHED_MESSAGE_BYTES_MAX: usize = 512;

/// The cached encoding of a message, used to encode or decode similar messages quickly.
///
/// Consecutive Fetch or Produce messages usually differ only in their records and in a few integer
/// fields, such as offsets. Those parts are replaced, and all other bytes are reused.
#[derive(Debug, Default)]
pub struct MessageTemplate {
    /// The cached bytes, or empty if nothing is cached.
    bytes: Vec<u8>,
    /// The end position in `bytes` of each integer field that may be overwritten, or 0 if the
    /// cached message lacks that field.
    field_end_positions: [u16; PATCHABLE_INTEGERS_MAX],
    /// The position in `bytes` at which the records belong, or the end if there are none.
    records_position: usize,
    has_records: bool,
    is_flexible: bool,
}

impl MessageTemplate {
    /// Discards the cached message.
    pub fn clear(&mut self) {
        self.bytes.clear();
    }

    fn cache_message(&mut self, message: &[u8], places: &PatchableFieldRanges, is_flexible: bool) {
        (self.has_records, self.is_flexible) = (places[RECORDS_FIELD_INDEX][1] > 0, is_flexible);
        let [start, end] = places[RECORDS_FIELD_INDEX].map(|at| {
            if self.has_records {
                at as usize
            } else {
                message.len()
            }
        });
        self.clear();
        if message.len() - (end - start) <= CACHED_MESSAGE_BYTES_MAX {
            self.bytes.extend_from_slice(&message[..start]);
            self.bytes.extend_from_slice(&message[end..]);
            self.records_position = start;
            self.field_end_positions = std::array::from_fn(|place| {
                let at = places[place][1] as usize;
                (if at > start { at - (end - start) } else { at }) as u16
            });
        }
    }

    /// Caches `frame` if it is a Fetch or Produce request. `reader` must have just decoded it into
    /// `request`.
    pub fn cache_request(
        &mut self,
        frame: &[u8],
        reader: &Reader,
        request: &ApiRequest,
        version: i16,
    ) {
        match request {
            ApiRequest::Fetch(_) | ApiRequest::Produce(_) => {
                self.cache_message(
                    frame,
                    &reader.places,
                    version >= request.api().flexible_since(),
                );
                self.field_end_positions[CORRELATION_ID_INDEX] = 8;
            }
            _ => self.clear(),
        }
    }

    /// Caches `frame` if it is a Fetch response. `reader` must have just decoded it into
    /// `response`.
    pub fn cache_response(
        &mut self,
        frame: &[u8],
        reader: &Reader,
        response: &ApiResponse,
        version: i16,
    ) {
        match response {
            ApiResponse::Fetch(_) => {
                self.cache_message(
                    frame,
                    &reader.places,
                    version >= response.api().flexible_since(),
                );
                self.field_end_positions[CORRELATION_ID_INDEX] = 4;
            }
            _ => self.clear(),
        }
    }

    /// Caches the body that `encode` writes, which must be a single-partition Fetch request or
    /// response of version 12 or later.
    pub fn cache_encoded_body<E>(
        &mut self,
        encode: impl FnOnce(&mut Writer) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut out = Writer::new();
        self.clear();
        encode(&mut out).map(|()| self.cache_message(out.as_bytes(), &out.places, true))
    }

    /// Decodes `frame` by updating the previous request in place. Returns `None` if the regular
    /// decoder must be used.
    #[inline]
    pub fn try_decode_request(
        &mut self,
        frame: &Bytes,
        header: &mut RequestHeader,
        request: &mut ApiRequest,
    ) -> Option<()> {
        let gap = self.bytes_beyond_template(frame)?;
        self.read_integer_field(frame, gap, CORRELATION_ID_INDEX, &mut header.correlation_id);
        match request {
            ApiRequest::Fetch(fetch) => {
                let partition = single_element(&mut single_element(&mut fetch.topics)?.partitions)?;
                self.read_integer_field(frame, gap, 0, &mut partition.fetch_offset.0);
                self.read_integer_field(frame, gap, 1, &mut partition.high_watermark.0);
                self.read_integer_field(frame, gap, 2, &mut partition.worked_us);
                self.read_integer_field(frame, gap, 3, &mut partition.session_answers);
                self.read_integer_field(frame, gap, 4, &mut partition.wall_ms);
                (self.bytes == frame[..]).then_some(())
            }
            ApiRequest::Produce(produce) => {
                single_element(&mut single_element(&mut produce.topic_data)?.partition_data)?
                    .records = Some(self.records_if_frame_matches(frame, gap)?);
                Some(())
            }
            _ => None,
        }
    }

    /// Decodes `frame` by updating the previous response, which must have the same version. Returns
    /// the correlation ID, or `None` if the regular decoder must be used.
    #[inline]
    pub fn try_decode_response(
        &mut self,
        frame: &Bytes,
        response: &mut ApiResponse,
    ) -> Option<i32> {
        let (ApiResponse::Fetch(fetch), gap, mut id) =
            (response, self.bytes_beyond_template(frame)?, 0)
        else {
            return None;
        };
        let partition = single_element(&mut single_element(&mut fetch.responses)?.partitions)?;
        self.read_integer_field(frame, gap, CORRELATION_ID_INDEX, &mut id);
        self.read_integer_field(frame, gap, 0, &mut partition.high_watermark.0);
        self.read_integer_field(frame, gap, 1, &mut partition.next_offset.0);
        self.read_integer_field(frame, gap, 2, &mut fetch.held_us);
        let records = self.records_if_frame_matches(frame, gap)?;
        partition.records.clear();
        if !records.is_empty() {
            partition.records.push(records);
        }
        Some(id)
    }

    /// Returns how many bytes longer `frame` is than the cached message, which is stored without
    /// its records. Returns `None` if `frame` is shorter or nothing is cached.
    #[inline(always)]
    fn bytes_beyond_template(&self, frame: &[u8]) -> Option<usize> {
        frame
            .len()
            .checked_sub(self.bytes.len())
            .filter(|_| !self.bytes.is_empty())
    }

    /// Reads an integer field from `frame` into `number`. Also copies the field into the cached
    /// message, so that a later bytewise comparison with `frame` ignores it.
    #[inline(always)]
    fn read_integer_field<const N: usize, T: WireInteger<N>>(
        &mut self,
        frame: &[u8],
        gap: usize,
        place: usize,
        number: &mut T,
    ) {
        let end = usize::from(self.field_end_positions[place]);
        if let Some(own) = self.bytes[..end].last_chunk_mut::<N>() {
            let end = if end > self.records_position {
                end + gap
            } else {
                end
            };
            own.copy_from_slice(&frame[end - N..end]);
            *number = T::from_wire_bytes(*own);
        }
    }

    /// Returns the records of `frame` if the rest of the frame is identical to the cached message.
    #[inline]
    fn records_if_frame_matches(&self, frame: &Bytes, gap: usize) -> Option<Bytes> {
        let (before, after) = self.bytes.split_at(self.records_position);
        let mut reader = Reader::new(frame);
        let is_same = self.has_records
            && reader.take_bytes(before.len(), "").ok()? == before
            && frame[before.len() + gap..] == *after;
        let length = if self.is_flexible {
            reader.read_compact_length("").ok()??
        } else {
            usize::try_from(reader.read_int32("").ok()?).ok()?
        };
        (is_same && reader.remaining() == length + after.len())
            .then(|| frame.slice(reader.position()..before.len() + gap))
    }

    /// Overwrites an integer field in the cached message.
    ///
    /// If the cached message omits that field, it can only represent `default`. Any other value
    /// then returns `None`.
    #[inline(always)]
    fn patch_integer_field<const N: usize, T: WireInteger<N>>(
        &mut self,
        place: usize,
        number: T,
        default: Option<T>,
    ) -> Option<()> {
        match self
            .bytes
            .get_mut(..self.field_end_positions[place].into())?
            .last_chunk_mut()
        {
            Some(own) => {
                *own = number.to_wire_bytes();
                Some(())
            }
            None => (Some(number) == default).then_some(()),
        }
    }

    /// Overwrites the frequently changing fields of the cached Fetch request. Returns `None` if the
    /// regular encoder must be used.
    #[inline]
    pub fn patch_fetch_request(
        &mut self,
        [fetch_offset, high_watermark, session_answers, wall_ms]: [i64; 4],
        worked_us: i32,
    ) -> Option<&Self> {
        self.patch_integer_field(0, fetch_offset, None)?;
        self.patch_integer_field(1, high_watermark, Some(i64::MAX))?;
        self.patch_integer_field(2, worked_us, Some(-1))?;
        self.patch_integer_field(3, session_answers, Some(0))?;
        self.patch_integer_field(4, wall_ms, Some(0))
            .map(|()| &*self)
    }

    /// Overwrites the frequently changing fields of the cached Fetch response. Returns `None` if
    /// the regular encoder must be used.
    #[inline]
    pub fn patch_fetch_response(
        &mut self,
        [high_watermark, next_offset]: [i64; 2],
        held_us: i32,
    ) -> Option<&Self> {
        self.patch_integer_field(0, high_watermark, None)?;
        self.patch_integer_field(1, next_offset, Some(-1))?;
        self.patch_integer_field(2, held_us, Some(-1))
            .map(|()| &*self)
    }

    /// Appends the cached message to `out`. If the message is a Fetch response, `records` is
    /// inserted into it.
    ///
    /// # Panics
    /// Panics if the records total 2 GiB or more.
    #[inline]
    pub fn write(&self, records: &[Bytes], out: &mut Writer) {
        let (before, after) = self.bytes.split_at(self.records_position);
        out.put(before);
        if self.has_records {
            out.write_compact_length(Some(records.iter().map(Bytes::len).sum()), "")
                .expect("frames are bounded");
            records.iter().for_each(|part| out.put(part));
            out.put(after);
        }
    }
}

/// Returns the only element of `list`, or `None` if it does not have exactly one.
#[inline(always)]
fn single_element<T>(list: &mut [T]) -> Option<&mut T> {
    if let [only] = list { Some(only) } else { None }
}

trait WireInteger<const N: usize>: Copy + PartialEq {
    fn from_wire_bytes(bytes: [u8; N]) -> Self;
    fn to_wire_bytes(self) -> [u8; N];
}

impl WireInteger<4> for i32 {
    fn from_wire_bytes(bytes: [u8; 4]) -> Self {
        Self::from_be_bytes(bytes)
    }
    fn to_wire_bytes(self) -> [u8; 4] {
        self.to_be_bytes()
    }
}

impl WireInteger<8> for i64 {
    fn from_wire_bytes(bytes: [u8; 8]) -> Self {
        Self::from_be_bytes(bytes)
    }
    fn to_wire_bytes(self) -> [u8; 8] {
        self.to_be_bytes()
    }
}
