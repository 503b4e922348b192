//! A Fetch, its response and a Produce mostly differ from the last one only in a few numbers and in
//! their records. A template has all other bytes.
//!
//! The codec makes each template, and says where the `[varies]` fields of its tables stand. Any
//! other difference takes the codec again. `tests/templates.rs` compares both ways.

use crate::codec::places::{CORRELATION, NUMBERS, Places, RECORDS};
use crate::{ApiRequest, ApiResponse, Reader, RequestHeader, Writer};
use bytes::Bytes;

/// A longer message, without its records, gets no template.
const BYTES_MAX: usize = 512;

/// The bytes of a message, without its records and their length.
#[derive(Debug, Default)]
pub struct Template {
    /// Empty if there is no template.
    bytes: Vec<u8>,
    /// The end of each number in `bytes`; 0 if it is absent.
    ends: [u16; NUMBERS],
    /// Where the records stand in `bytes`; at their end if there are none.
    records_at: usize,
    has_records: bool,
    is_flexible: bool,
}

impl Template {
    /// No message is like the last one.
    pub fn clear(&mut self) {
        self.bytes.clear();
    }

    fn keep(&mut self, message: &[u8], places: &Places, is_flexible: bool) {
        (self.has_records, self.is_flexible) = (places[RECORDS][1] > 0, is_flexible);
        let [start, end] = places[RECORDS].map(|at| {
            if self.has_records {
                at as usize
            } else {
                message.len()
            }
        });
        self.clear();
        if message.len() - (end - start) <= BYTES_MAX {
            self.bytes.extend_from_slice(&message[..start]);
            self.bytes.extend_from_slice(&message[end..]);
            self.records_at = start;
            self.ends = std::array::from_fn(|place| {
                let at = places[place][1] as usize;
                (if at > start { at - (end - start) } else { at }) as u16
            });
        }
    }

    /// `reader` has read `frame`, which is `request` with its header.
    pub fn keep_request(
        &mut self,
        frame: &[u8],
        reader: &Reader,
        request: &ApiRequest,
        version: i16,
    ) {
        match request {
            ApiRequest::Fetch(_) | ApiRequest::Produce(_) => {
                self.keep(
                    frame,
                    &reader.places,
                    version >= request.api().flexible_since(),
                );
                self.ends[CORRELATION] = 8;
            }
            _ => self.clear(),
        }
    }

    /// `reader` has read `frame`, which is `response` with its header.
    pub fn keep_response(
        &mut self,
        frame: &[u8],
        reader: &Reader,
        response: &ApiResponse,
        version: i16,
    ) {
        match response {
            ApiResponse::Fetch(_) => {
                self.keep(
                    frame,
                    &reader.places,
                    version >= response.api().flexible_since(),
                );
                self.ends[CORRELATION] = 4;
            }
            _ => self.clear(),
        }
    }

    /// Takes the body that `encode` writes: a Fetch or its response, with one partition, from
    /// version 12 on.
    pub fn keep_body<E>(
        &mut self,
        encode: impl FnOnce(&mut Writer) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut out = Writer::new();
        self.clear();
        encode(&mut out).map(|()| self.keep(out.as_bytes(), &out.places, true))
    }

    /// Makes the last request that of `frame`. After `None`, the codec must read the frame.
    #[inline]
    pub fn read_request(
        &mut self,
        frame: &Bytes,
        header: &mut RequestHeader,
        request: &mut ApiRequest,
    ) -> Option<()> {
        let gap = self.gap(frame)?;
        self.read(frame, gap, CORRELATION, &mut header.correlation_id);
        match request {
            ApiRequest::Fetch(fetch) => {
                let partition = only(&mut only(&mut fetch.topics)?.partitions)?;
                self.read(frame, gap, 0, &mut partition.fetch_offset.0);
                self.read(frame, gap, 1, &mut partition.high_watermark.0);
                self.read(frame, gap, 2, &mut partition.worked_us);
                self.read(frame, gap, 3, &mut partition.session_answers);
                self.read(frame, gap, 4, &mut partition.wall_ms);
                (self.bytes == frame[..]).then_some(())
            }
            ApiRequest::Produce(produce) => {
                only(&mut only(&mut produce.topic_data)?.partition_data)?.records =
                    Some(self.records(frame, gap)?);
                Some(())
            }
            _ => None,
        }
    }

    /// The same for a response of the same version. Returns its correlation id.
    #[inline]
    pub fn read_response(&mut self, frame: &Bytes, response: &mut ApiResponse) -> Option<i32> {
        let (ApiResponse::Fetch(fetch), gap, mut id) = (response, self.gap(frame)?, 0) else {
            return None;
        };
        let partition = only(&mut only(&mut fetch.responses)?.partitions)?;
        self.read(frame, gap, CORRELATION, &mut id);
        self.read(frame, gap, 0, &mut partition.high_watermark.0);
        self.read(frame, gap, 1, &mut partition.next_offset.0);
        self.read(frame, gap, 2, &mut fetch.held_us);
        let records = self.records(frame, gap)?;
        partition.records.clear();
        if !records.is_empty() {
            partition.records.push(records);
        }
        Some(id)
    }

    /// The bytes that the records of `frame` must take.
    #[inline(always)]
    fn gap(&self, frame: &[u8]) -> Option<usize> {
        frame
            .len()
            .checked_sub(self.bytes.len())
            .filter(|_| !self.bytes.is_empty())
    }

    /// Copies a number of `frame` to `number`, and to the template, so that both can be compared
    /// whole.
    #[inline(always)]
    fn read<const N: usize, T: Number<N>>(
        &mut self,
        frame: &[u8],
        gap: usize,
        place: usize,
        number: &mut T,
    ) {
        let end = usize::from(self.ends[place]);
        if let Some(own) = self.bytes[..end].last_chunk_mut::<N>() {
            let end = if end > self.records_at {
                end + gap
            } else {
                end
            };
            own.copy_from_slice(&frame[end - N..end]);
            *number = T::of(*own);
        }
    }

    /// The records of `frame`, if all its other bytes are those of the template.
    #[inline]
    fn records(&self, frame: &Bytes, gap: usize) -> Option<Bytes> {
        let (before, after) = self.bytes.split_at(self.records_at);
        let mut reader = Reader::new(frame);
        let is_same = self.has_records
            && reader.take(before.len(), "").ok()? == before
            && frame[before.len() + gap..] == *after;
        let length = match self.is_flexible {
            true => reader.compact_length("").ok()??,
            false => usize::try_from(reader.int32("").ok()?).ok()?,
        };
        (is_same && reader.remaining() == length + after.len())
            .then(|| frame.slice(reader.position()..before.len() + gap))
    }

    /// Puts a number in. `None`: the template lacks the place, and the number is not the default.
    #[inline(always)]
    fn set<const N: usize, T: Number<N>>(
        &mut self,
        place: usize,
        number: T,
        default: Option<T>,
    ) -> Option<()> {
        match self
            .bytes
            .get_mut(..self.ends[place].into())?
            .last_chunk_mut()
        {
            Some(own) => {
                *own = number.bytes();
                Some(())
            }
            None => (Some(number) == default).then_some(()),
        }
    }

    /// Makes it a Fetch with these numbers. After `None`, the codec must write the message.
    #[inline]
    pub fn set_request(
        &mut self,
        [fetch_offset, high_watermark, session_answers, wall_ms]: [i64; 4],
        worked_us: i32,
    ) -> Option<&Self> {
        self.set(0, fetch_offset, None)?;
        self.set(1, high_watermark, Some(i64::MAX))?;
        self.set(2, worked_us, Some(-1))?;
        self.set(3, session_answers, Some(0))?;
        self.set(4, wall_ms, Some(0)).map(|()| &*self)
    }

    /// The same for a response.
    #[inline]
    pub fn set_response(
        &mut self,
        [high_watermark, next_offset]: [i64; 2],
        held_us: i32,
    ) -> Option<&Self> {
        self.set(0, high_watermark, None)?;
        self.set(1, next_offset, Some(-1))?;
        self.set(2, held_us, Some(-1)).map(|()| &*self)
    }

    /// Appends the message, with these records if it is a response.
    ///
    /// # Panics
    /// If the records have 2 GiB.
    #[inline]
    pub fn write(&self, records: &[Bytes], out: &mut Writer) {
        let (before, after) = self.bytes.split_at(self.records_at);
        out.put(before);
        if self.has_records {
            out.compact_length(Some(records.iter().map(Bytes::len).sum()), "")
                .expect("frames are bounded");
            records.iter().for_each(|part| out.put(part));
            out.put(after);
        }
    }
}

/// A template knows the places of only one partition.
#[inline(always)]
fn only<T>(list: &mut [T]) -> Option<&mut T> {
    if let [only] = list { Some(only) } else { None }
}

trait Number<const N: usize>: Copy + PartialEq {
    fn of(bytes: [u8; N]) -> Self;
    fn bytes(self) -> [u8; N];
}

impl Number<4> for i32 {
    fn of(bytes: [u8; 4]) -> Self {
        Self::from_be_bytes(bytes)
    }
    fn bytes(self) -> [u8; 4] {
        self.to_be_bytes()
    }
}

impl Number<8> for i64 {
    fn of(bytes: [u8; 8]) -> Self {
        Self::from_be_bytes(bytes)
    }
    fn bytes(self) -> [u8; 8] {
        self.to_be_bytes()
    }
}
