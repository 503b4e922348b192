//! The check of the batches of one Produce request, for a thread that may take its time.

use bytes::Bytes;
use quorate_format::{BatchError, BatchHeader, Codec, Decompressor, for_kraft, with_max_timestamp};
use quorate_wire::produce::ProduceRequest;

/// A request may make a thread decompress so many times what one batch may hold: neighbours of one
/// batch that holds too much are still checked.
const BATCHES_PER_REQUEST: u64 = 2;

/// Invalid records of one batch that a response names.
const NAMED_RECORDS_MAX: usize = 100;

/// Names a check that was handed out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CheckId(pub(crate) u64);

/// A request to check, handed out.
#[derive(Debug)]
pub struct BatchCheck {
    pub(crate) id: CheckId,
    pub(crate) request: ProduceRequest,
    pub(crate) rules: BatchRules,
    pub(crate) needs_keys: bool,
}

impl BatchCheck {
    /// Checks it. Takes up to some hundred milliseconds.
    #[must_use]
    pub fn run(mut self, decompressor: &mut Decompressor) -> BatchChecked {
        let mut left = self.rules.bytes_max.saturating_mul(BATCHES_PER_REQUEST);
        let mut faults = Vec::new();
        for (place, batch) in self.rules.batches(&mut self.request) {
            let allowed = left.min(self.rules.bytes_max);
            let checked = self.rules.check(batch, allowed, decompressor);
            if self.needs_keys && checked.is_ok() {
                faults.extend(without_key(batch, decompressor).map(|fault| (place, fault)));
            }
            left = left.saturating_sub(*checked.as_ref().unwrap_or(&allowed));
            faults.extend(checked.err().map(|fault| (place, fault)));
        }
        BatchChecked {
            id: self.id,
            request: self.request,
            verdicts: Verdicts {
                are_known: true,
                faults,
            },
        }
    }
}

/// A checked request.
#[derive(Debug)]
pub struct BatchChecked {
    pub(crate) id: CheckId,
    pub(crate) request: ProduceRequest,
    pub(crate) verdicts: Verdicts,
}

/// What is known of the compressed batches of a request.
#[derive(Debug, Default)]
pub(crate) struct Verdicts {
    pub(crate) are_known: bool,
    /// What is wrong, by the place of the batch in the request, ascending.
    pub(crate) faults: Vec<(usize, BatchError)>,
}

impl Verdicts {
    /// What is wrong with the records of the compressed batch at `place`.
    ///
    /// # Panics
    /// If nobody has looked: it would be appended unseen.
    pub(crate) fn of(&self, place: usize) -> impl Iterator<Item = BatchError> {
        assert!(self.are_known, "a compressed batch without a check");
        let first = self.faults.partition_point(|(faulty, _)| *faulty < place);
        let own = self.faults[first..]
            .iter()
            .take_while(move |(faulty, _)| *faulty == place);
        own.map(|(_, fault)| fault.clone())
    }
}

/// What batches must be before they are appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchRules {
    /// Bytes of a batch's records when decompressed, at most.
    pub bytes_max: u64,
    /// Whether Kafka's raft nodes must be able to read them.
    pub for_kraft: bool,
}

impl BatchRules {
    /// The batches of a request that are to be looked at, and their places among all. Those whose
    /// header is no header are left out: they are refused anyway.
    pub(crate) fn batches(
        self,
        request: &mut ProduceRequest,
    ) -> impl Iterator<Item = (usize, &mut Bytes)> {
        let topics = request.topic_data.iter_mut();
        let batches = topics.flat_map(|topic| &mut topic.partition_data);
        batches.enumerate().filter_map(move |(place, partition)| {
            let batch = partition.records.as_mut()?;
            let header = BatchHeader::parse(batch).ok()?;
            (self.for_kraft || header.codec() != Codec::None || lacks_max_timestamp(&header))
                .then_some((place, batch))
        })
    }

    /// Looks at one of them, and puts it into the form that is wanted. How many bytes were
    /// decompressed.
    pub(crate) fn check(
        self,
        batch: &mut Bytes,
        bytes_max: u64,
        decompressor: &mut Decompressor,
    ) -> Result<u64, BatchError> {
        if !self.for_kraft {
            let bytes = decompressor.check(batch, bytes_max)?;
            if lacks_max_timestamp(&BatchHeader::parse(batch)?) {
                *batch = with_max_timestamp(batch, decompressor)?.into();
            }
            return Ok(bytes);
        }
        let readable = for_kraft(batch, bytes_max, decompressor)?;
        *batch = readable.into();
        Ok(batch.len() as u64)
    }
}

pub(crate) fn lacks_max_timestamp(header: &BatchHeader) -> bool {
    header.max_timestamp < header.base_timestamp
}

/// The records without a key. A compacted log keeps the latest record of each key.
pub(crate) fn without_key<'a>(
    batch: &'a [u8],
    decompressor: &'a mut Decompressor,
) -> impl Iterator<Item = BatchError> {
    let records = decompressor
        .records(batch)
        .into_iter()
        .flatten()
        .enumerate();
    let keyless = records.filter(|(_, record)| matches!(record, Ok(one) if one.key.is_none()));
    keyless
        .take(NAMED_RECORDS_MAX)
        .map(|(index, _)| BatchError::Record {
            index: i32::try_from(index).unwrap_or(i32::MAX),
            fault: "it has no key, and the log keeps the latest record of each key \
                (cleanup.policy=compact)",
        })
}
