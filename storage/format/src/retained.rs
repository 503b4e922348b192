//! Filters records out of a batch like Kafka's log cleaner, preserving its offset range and
//! producer fields.

use crate::batch::{
    BATCH_BYTES_LIMIT, BATCH_BYTES_MAX, BATCH_HEADER_BYTES, BatchError, BatchHeader, Codec, batches,
};
use crate::compress::compress;
use crate::compressed::Decompressor;
use crate::crc::crc32c;
use crate::varint::{put_signed, read_nullable_bytes, read_zigzag_i32, read_zigzag_i64};
use quorate_types::Offset;
use std::borrow::Cow;

/// A lightweight view of a record, used for compaction and filtering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyedRecord<'a> {
    /// The offset of the record.
    pub offset: Offset,
    /// The key of the record, if it has one.
    pub key: Option<&'a [u8]>,
    /// Whether the record has a value. A keyed record without one is a tombstone.
    pub has_value: bool,
    /// The value and the headers, with their lengths.
    value_and_headers: &'a [u8],
}

impl<'a> KeyedRecord<'a> {
    /// Returns the value, or `None` for a tombstone.
    #[must_use]
    pub fn value(&self) -> Option<&'a [u8]> {
        read_nullable_bytes(&mut &*self.value_and_headers, "").ok()?
    }

    /// Returns the TTL in the record's headers, if there is one.
    ///
    /// # Errors
    /// Returns the reason why the record cannot have that TTL.
    #[inline]
    pub fn ttl_ms(&self) -> Result<Option<u32>, &'static str> {
        crate::ttl::find_ttl(self.key, self.headers())
    }

    /// Returns the names and values of the headers of a checked record. A missing value is empty.
    pub fn headers(&self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> + use<'a> {
        let mut rest = self.value_and_headers;
        let count = read_nullable_bytes(&mut rest, "")
            .ok()
            .and_then(|_| read_zigzag_i32(&mut rest));
        (0..count.unwrap_or(0)).map_while(move |_| {
            let name = read_nullable_bytes(&mut rest, "").ok()??;
            Some((
                name,
                read_nullable_bytes(&mut rest, "").ok()?.unwrap_or_default(),
            ))
        })
    }
}

/// A parsed record and its raw bytes, including the length prefix.
struct ParsedRecord<'a> {
    record: KeyedRecord<'a>,
    bytes: &'a [u8],
}

/// A record filter for batches, with reusable buffers.
#[derive(Debug, Default)]
pub struct BatchRecordFilter {
    decompressor: Decompressor,
    retained_records: Vec<u8>,
}

impl BatchRecordFilter {
    /// Calls `see` for each record of a whole batch whose CRC was checked.
    ///
    /// # Errors
    /// Fails if a record is malformed.
    pub fn for_each_record(
        &mut self,
        header: &BatchHeader,
        batch: &[u8],
        mut see: impl FnMut(KeyedRecord<'_>),
    ) -> Result<(), BatchError> {
        for record in keyed_records(
            header,
            self.decompressor
                .uncompressed_record_bytes(header, batch, u64::MAX)?,
        ) {
            see(record?);
        }
        Ok(())
    }

    /// Returns the batch with only the records that `stays` accepts, or `None` if there are none.
    /// The result is split into several batches if recompression makes it too large.
    ///
    /// # Errors
    /// Fails if a record is malformed.
    pub fn retain<'b>(
        &mut self,
        header: &BatchHeader,
        batch: &'b [u8],
        mut stays: impl FnMut(KeyedRecord<'_>) -> bool,
    ) -> Result<Option<Cow<'b, [u8]>>, BatchError> {
        let mut rest = self
            .decompressor
            .uncompressed_record_bytes(header, batch, u64::MAX)?;
        self.retained_records.clear();
        let mut count = 0;
        for index in 0..header.count {
            let found = parse_next_record(header, &mut rest, index)?;
            if stays(found.record) {
                self.retained_records.extend_from_slice(found.bytes);
                count += 1;
            }
        }
        if count == 0 {
            return Ok(None);
        }
        if count == header.count {
            return Ok(Some(batch.into()));
        }
        let mut out = Vec::new();
        pack_records_into_batches(
            &batch[..BATCH_HEADER_BYTES],
            count,
            &self.retained_records,
            &mut out,
        )?;
        Ok(Some(out.into()))
    }

    /// Returns the batch without its records and offsets from `end` on, which must lie within the
    /// batch. Like that of [`Self::retain`], the result can be several batches, or none.
    ///
    /// # Errors
    /// Fails if a record is malformed.
    pub fn truncate(&mut self, batch: &[u8], end: Offset) -> Result<Vec<u8>, BatchError> {
        let header = BatchHeader::parse(batch)?;
        let kept = self.retain(&header, batch, |record| record.offset < end)?;
        let mut kept = kept.map(Cow::into_owned).unwrap_or_default();
        if let Some((last, range)) = batches(&kept).last().transpose()? {
            let delta = i32::try_from(end.0 - 1 - last.base_offset.0).expect("an offset delta");
            let batch = &mut kept[range];
            batch[23..27].copy_from_slice(&delta.to_be_bytes());
            update_length_count_and_crc(batch, last.count);
        }
        Ok(kept)
    }
}

/// Appends a copy of `batch` with only the `wanted` records to `out`. Appends nothing if no record
/// is wanted. `plain` holds the batch's decompressed records, and none before `from` is wanted.
///
/// The copy is uncompressed. The original batch is appended instead if the copy would not be
/// smaller, or if a record is malformed.
pub fn copy_matching_records(
    header: &BatchHeader,
    batch: &[u8],
    mut plain: &[u8],
    from: Offset,
    wanted: impl Fn(KeyedRecord<'_>) -> bool,
    out: &mut Vec<u8>,
) {
    let start = out.len();
    let (mut count, mut first) = (0, 0);
    // Without gaps, a record's position gives its offset, so it need not be parsed.
    while header.count - 1 == header.last_offset_delta
        && header.base_offset + i64::from(first) < from.min(header.end_offset())
    {
        let mut rest = plain;
        if read_record_body(&mut rest).is_none() {
            break;
        }
        (plain, first) = (rest, first + 1);
    }
    for index in first..header.count {
        let found = match parse_next_record(header, &mut plain, index) {
            Ok(found) if !wanted(found.record) => continue,
            found => found.ok(),
        };
        if count == 0 {
            out.extend_from_slice(&batch[..BATCH_HEADER_BYTES]);
        }
        let room = header.size - (out.len() - start);
        let Some(found) = found.filter(|found| found.bytes.len() < room) else {
            out.truncate(start);
            return out.extend_from_slice(batch);
        };
        out.extend_from_slice(found.bytes);
        count += 1;
    }
    if count > 0 {
        // The lowest three bits of the attributes name the codec.
        out[start + 22] &= !0b111;
        update_length_count_and_crc(&mut out[start..], count);
    }
}

/// Returns a copy of an uncompressed batch with empty values and no headers. Tombstones remain
/// tombstones. Returns `None` if `batch` is anything else.
#[must_use]
pub fn copy_without_values(batch: &[u8]) -> Option<Vec<u8>> {
    let header = BatchHeader::parse(batch).ok()?;
    if header.codec() != Codec::None {
        return None;
    }
    let (head, mut rest) = batch.split_at_checked(BATCH_HEADER_BYTES)?;
    let mut copy = head.to_vec();
    for _ in 0..header.count {
        let body = read_record_body(&mut rest)?;
        let record = parse_keyed_record(&header, body)?;
        let through_key = &body[..body.len() - record.value_and_headers.len()];
        put_signed(&mut copy, through_key.len() as i64 + 2);
        copy.extend_from_slice(through_key);
        let value_length = if record.has_value { 0 } else { -1 };
        put_signed(&mut copy, value_length);
        let header_count = 0;
        put_signed(&mut copy, header_count);
    }
    update_length_count_and_crc(&mut copy, header.count);
    Some(copy)
}

/// Walks over `plain`, the decompressed records of a batch. It allocates nothing.
pub fn keyed_records<'a>(
    header: &BatchHeader,
    mut plain: &'a [u8],
) -> impl Iterator<Item = Result<KeyedRecord<'a>, BatchError>> {
    (0..header.count).map(move |index| Ok(parse_next_record(header, &mut plain, index)?.record))
}

fn parse_next_record<'a>(
    header: &BatchHeader,
    rest: &mut &'a [u8],
    index: i32,
) -> Result<ParsedRecord<'a>, BatchError> {
    let all = *rest;
    let taken = read_record_body(rest).and_then(|body| {
        let used = all.len() - rest.len();
        Some((parse_keyed_record(header, body)?, &all[..used]))
    });
    let fault = "it is not a complete record";
    let (record, bytes) = taken.ok_or(BatchError::Record { index, fault })?;
    Ok(ParsedRecord { record, bytes })
}

fn read_record_body<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(read_zigzag_i32(rest)?).ok()?;
    let (body, after) = rest.split_at_checked(length)?;
    *rest = after;
    Some(body)
}

fn parse_keyed_record<'a>(header: &BatchHeader, body: &'a [u8]) -> Option<KeyedRecord<'a>> {
    let mut body = body.get(1..)?; // behind the attributes
    read_zigzag_i64(&mut body)?; // timestamp
    let delta = read_zigzag_i32(&mut body).filter(|delta| *delta >= 0)?;
    let key = match read_zigzag_i32(&mut body)? {
        -1 => None,
        length => {
            let (key, after) = body.split_at_checked(usize::try_from(length).ok()?)?;
            body = after;
            Some(key)
        }
    };
    let value_and_headers = body;
    let has_value = read_zigzag_i32(&mut body)? >= 0;
    Some(KeyedRecord {
        offset: Offset(header.base_offset.0 + i64::from(delta)),
        key,
        has_value,
        value_and_headers,
    })
}

/// Appends a batch with the header `head` and these records, or several if one would be too large.
fn pack_records_into_batches(
    head: &[u8],
    count: i32,
    records: &[u8],
    out: &mut Vec<u8>,
) -> Result<(), BatchError> {
    let header = BatchHeader::parse(head)?;
    let packed = match header.codec() {
        Codec::None => Cow::from(records),
        codec => compress(codec, records)
            .map_err(|_| BatchError::Compression(codec))?
            .into(),
    };
    let bytes = BATCH_HEADER_BYTES + packed.len();
    let limit = BATCH_BYTES_LIMIT;
    if bytes <= header.size.max(BATCH_BYTES_MAX) || count == 1 && bytes <= limit {
        out.extend(rebuild_batch_with_records(head, count, &packed));
        return Ok(());
    }
    if count == 1 {
        return Err(BatchError::TooLarge { bytes, limit });
    }
    drop(packed);
    let half = count / 2;
    let mut rest = records;
    for index in 0..half {
        parse_next_record(&header, &mut rest, index)?;
    }
    let base = parse_next_record(&header, &mut &*rest, half)?.record.offset;
    let shift = i32::try_from(base.0 - header.base_offset.0).expect("an offset delta");
    let mut head = head.to_vec();
    head[23..27].copy_from_slice(&(shift - 1).to_be_bytes());
    pack_records_into_batches(&head, half, &records[..records.len() - rest.len()], out)?;
    head[..8].copy_from_slice(&base.0.to_be_bytes());
    head[23..27].copy_from_slice(&(header.last_offset_delta - shift).to_be_bytes());
    if header.base_sequence >= 0 {
        let sequence = header.base_sequence.wrapping_add(shift) & i32::MAX;
        head[53..57].copy_from_slice(&sequence.to_be_bytes());
    }
    let later = rebase_offset_deltas(rest, shift).expect("records that were read before");
    pack_records_into_batches(&head, count - half, &later, out)
}

/// Re-encodes `records` for a batch whose base offset is `shift` higher.
fn rebase_offset_deltas(mut records: &[u8], shift: i32) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(records.len());
    while !records.is_empty() {
        let body = read_record_body(&mut records)?;
        let mut rest = body.get(1..)?;
        read_zigzag_i64(&mut rest)?;
        let mut start = body[..body.len() - rest.len()].to_vec();
        put_signed(&mut start, (read_zigzag_i32(&mut rest)? - shift).into());
        put_signed(&mut out, i64::try_from(start.len() + rest.len()).ok()?);
        out.extend_from_slice(&start);
        out.extend_from_slice(rest);
    }
    Some(out)
}

/// Compresses the records of a valid, uncompressed batch. Returns `None` if that saves no space, or
/// the codec fails.
#[must_use]
pub fn compress_batch(batch: &[u8], codec: Codec) -> Option<Vec<u8>> {
    let (header, records) = batch.split_first_chunk::<BATCH_HEADER_BYTES>()?;
    // Parsing the header would refuse a batch that fits the size limit only once it is compressed.
    let count = i32::from_be_bytes(*header.last_chunk()?);
    let mut header = *header;
    header[22] |= match codec {
        Codec::Gzip => 1,
        Codec::Snappy => 2,
        Codec::Lz4 => 3,
        Codec::Zstd => 4,
        Codec::None | Codec::Unknown(_) => return None,
    };
    let compressed = compress(codec, records).ok()?;
    (compressed.len() < records.len())
        .then(|| rebuild_batch_with_records(&header, count, &compressed))
}

/// Builds a batch from the header of `batch` and `count` encoded `records`.
fn rebuild_batch_with_records(batch: &[u8], count: i32, records: &[u8]) -> Vec<u8> {
    let mut out = [&batch[..BATCH_HEADER_BYTES], records].concat();
    update_length_count_and_crc(&mut out, count);
    out
}

/// Writes the length, the count and the CRC of a batch whose records have changed.
fn update_length_count_and_crc(batch: &mut [u8], count: i32) {
    let length = i32::try_from(batch.len() - 12).expect("fewer records than before");
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    batch[57..61].copy_from_slice(&count.to_be_bytes());
    let crc = crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BatchBuilder, NewRecord};
    use quorate_types::Epoch;

    fn batch() -> Vec<u8> {
        let mut builder = BatchBuilder::new(Offset(40), Epoch(3)).idempotent(7, 1, 9);
        for number in 0..6_u8 {
            builder.push(NewRecord {
                timestamp: 1000 + i64::from(number),
                key: (number != 2).then_some(&[number % 3]),
                value: (number != 4).then_some(&[number; 300]),
                headers: &[],
            });
        }
        builder.build()
    }

    fn compressed(codec: Codec, number: u8) -> Vec<u8> {
        let plain = batch();
        let records = compress(codec, &plain[BATCH_HEADER_BYTES..]).unwrap();
        let mut batch = rebuild_batch_with_records(&plain, 6, &records);
        batch[22] = number;
        let crc = crc32c(&batch[21..]);
        batch[17..21].copy_from_slice(&crc.to_be_bytes());
        batch
    }

    #[test]
    fn filtered_batch_is_never_larger_than_the_original() {
        let select = |batch: &[u8], wanted: &[i64]| {
            let header = BatchHeader::parse(batch).unwrap();
            let mut out = vec![9];
            let mut decompressor = Decompressor::new();
            let plain = decompressor
                .uncompressed_record_bytes(&header, batch, u64::MAX)
                .unwrap();
            let is_wanted = |record: KeyedRecord<'_>| wanted.contains(&record.offset.0);
            copy_matching_records(&header, batch, plain, Offset(0), is_wanted, &mut out);
            out.split_off(1)
        };
        let plain = batch();
        let packed = compressed(Codec::Zstd, 4);
        let found = |batch: Vec<u8>| offsets(&mut BatchRecordFilter::default(), &batch);
        assert!(select(&packed, &[]).is_empty());
        assert_eq!(select(&packed, &[41, 44]), packed);
        assert_eq!(select(&packed, &[44]), select(&plain, &[44]));
        assert_eq!(found(select(&plain, &[41, 44])), [(41, true), (44, false)]);
        assert_eq!(select(&plain, &[40, 41, 42, 43, 44, 45]), plain);
    }

    fn offsets(retainer: &mut BatchRecordFilter, batch: &[u8]) -> Vec<(i64, bool)> {
        let header = BatchHeader::parse_whole(batch).unwrap();
        let mut seen = Vec::new();
        let see = |record: KeyedRecord<'_>| seen.push((record.offset.0, record.has_value));
        retainer.for_each_record(&header, batch, see).unwrap();
        seen
    }

    /// Checks that compaction splits a batch that becomes too large when recompressed. The original
    /// is smaller because it was compressed with a window long enough to find the repeated value.
    #[test]
    fn batch_that_grows_on_recompression_is_split() {
        let mut state = 1_u64;
        let mut next = |_| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            state.to_be_bytes()[0]
        };
        let value: Vec<u8> = (0..3 << 20).map(&mut next).collect();
        let mut records = Vec::new();
        for delta in 0..5 {
            let mut body = vec![0, 0, delta * 2, 1];
            put_signed(&mut body, 3 << 20);
            body.extend(value.iter().chain([&0]));
            put_signed(&mut records, i64::try_from(body.len()).unwrap());
            records.extend(body);
        }
        let mut compressor = zstd::bulk::Compressor::new(1).unwrap();
        compressor.long_distance_matching(true).unwrap();
        compressor.window_log(24).unwrap();
        let mut head = batch();
        head[22] = 4;
        let batch = rebuild_batch_with_records(&head, 5, &compressor.compress(&records).unwrap());
        let header = BatchHeader::parse(&batch).unwrap();
        let mut retainer = BatchRecordFilter::default();
        let kept = retainer.retain(&header, &batch, |record| record.offset != Offset(42));
        let kept = kept.unwrap().unwrap();
        let mut found = Vec::new();
        for (header, range) in batches(&kept).map(Result::unwrap) {
            let mut offsets = Vec::new();
            let see = |record: KeyedRecord<'_>| offsets.push(record.offset.0);
            retainer
                .for_each_record(&header, &kept[range], see)
                .unwrap();
            found.push((offsets, header.end_offset().0, header.base_sequence));
        }
        assert_eq!(found, [(vec![40, 41], 43, 9), (vec![43, 44], 46, 12)]);
    }

    #[test]
    fn retained_records_keep_their_offsets_with_every_codec() {
        let mut retainer = BatchRecordFilter::default();
        let codecs = [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];
        let all = codecs.into_iter().zip(1..);
        let all = all.map(|(codec, number)| compressed(codec, number));
        for batch in all.chain([batch()]) {
            let header = BatchHeader::parse_whole(&batch).unwrap();
            let odd = |record: KeyedRecord<'_>| record.offset.0 % 2 == 1;
            let kept = retainer.retain(&header, &batch, odd).unwrap().unwrap();
            let after = BatchHeader::parse_whole(&kept).unwrap();
            assert_eq!(after.codec(), header.codec());
            assert_eq!((after.count, after.last_offset()), (3, Offset(45)));
            assert_eq!((after.producer_id, after.base_sequence), (7, 9));
            let seen = offsets(&mut retainer, &kept);
            assert_eq!(seen, [(41, true), (43, true), (45, true)]);
            // What is left can be thinned out again.
            let one = |record: KeyedRecord<'_>| record.offset == Offset(43);
            let kept = retainer.retain(&after, &kept, one).unwrap().unwrap();
            assert_eq!(offsets(&mut retainer, &kept), [(43, true)]);
        }
    }

    #[test]
    fn fully_retained_batch_is_not_copied_and_an_empty_one_is_dropped() {
        let batch = batch();
        let header = BatchHeader::parse(&batch).unwrap();
        let mut retainer = BatchRecordFilter::default();
        let all = retainer.retain(&header, &batch, |_| true).unwrap();
        assert!(matches!(all, Some(Cow::Borrowed(_))));
        assert_eq!(retainer.retain(&header, &batch, |_| false), Ok(None));
        let mut keys = Vec::new();
        let see = |record: KeyedRecord<'_>| keys.push(record.key.map(<[u8]>::to_vec));
        retainer.for_each_record(&header, &batch, see).unwrap();
        assert_eq!((keys[2].clone(), keys[4].clone()), (None, Some(vec![1])));
    }

    #[test]
    fn no_corrupted_byte_causes_a_panic() {
        let mut retainer = BatchRecordFilter::default();
        let batch = batch();
        for at in 57..200 {
            for value in [0, 1, 0x7f, 0x80, 0xff] {
                let mut changed = batch.clone();
                changed[at] = value;
                let header = BatchHeader::parse(&changed).unwrap();
                let _ = retainer.retain(&header, &changed, |record| record.offset.0 % 2 == 0);
            }
        }
    }
}
