//! The types that represent a command as it is proposed, committed and applied.

use quorate_format::{BatchBuilder, Header, NewRecord, is_condition_header};
use std::borrow::Cow;
use std::time::Duration;

/// The default timeout for a call.
pub(crate) const DEFAULT_CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// One record of the log. Kafka's consumers see the same key, value and headers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record<'a> {
    /// The record's key, which a compacted state machine requires.
    pub key: Option<Cow<'a, [u8]>>,
    /// The record's value. In a compacted state machine, `None` deletes the key.
    pub value: Option<Cow<'a, [u8]>>,
    /// The record's headers as name-value pairs. Names that start with `quorate.if.` are reserved.
    pub headers: Vec<(Cow<'a, str>, Cow<'a, [u8]>)>,
}

impl<'a> Record<'a> {
    pub(crate) fn from_stored_record(stored: &quorate_format::Record<'a>) -> Self {
        let header = |(name, value): (&'a [u8], Option<&'a [u8]>)| {
            (
                String::from_utf8_lossy(name),
                value.unwrap_or_default().into(),
            )
        };
        Self {
            key: stored.key.map(Cow::from),
            value: stored.value.map(Cow::from),
            headers: stored.headers.iter().map(header).collect(),
        }
    }

    fn size_bytes(&self) -> usize {
        let headers = self
            .headers
            .iter()
            .map(|(name, value)| name.len() + value.len());
        self.key
            .iter()
            .chain(&self.value)
            .map(|bytes| bytes.len())
            .chain(headers)
            .sum()
    }
}

/// A group of records, up to 8 MiB in total, that is committed and applied atomically.
///
/// Strings and byte slices convert into a proposal with a single record that has them as its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal<'a> {
    /// The records to append. There must be at least one.
    pub records: Vec<Record<'a>>,
    /// If set, the proposal commits only if this node appends it as the leader of this epoch. Use
    /// it for decisions based on the leader's local clock or memory.
    pub only_in_epoch: Option<u32>,
    /// The maximum time to wait for a result. The default is 10 s.
    pub timeout: Duration,
}

impl Default for Proposal<'_> {
    fn default() -> Self {
        Self {
            records: Vec::new(),
            only_in_epoch: None,
            timeout: DEFAULT_CALL_TIMEOUT,
        }
    }
}

impl<'a> From<Record<'a>> for Proposal<'a> {
    fn from(record: Record<'a>) -> Self {
        Self {
            records: vec![record],
            ..Self::default()
        }
    }
}

impl<'a, T: AsRef<[u8]> + ?Sized> From<&'a T> for Proposal<'a> {
    fn from(value: &'a T) -> Self {
        Record {
            value: Some(value.as_ref().into()),
            ..Record::default()
        }
        .into()
    }
}

impl From<Vec<u8>> for Proposal<'_> {
    fn from(value: Vec<u8>) -> Self {
        Record {
            value: Some(value.into()),
            ..Record::default()
        }
        .into()
    }
}

impl From<String> for Proposal<'_> {
    fn from(value: String) -> Self {
        value.into_bytes().into()
    }
}

impl Proposal<'_> {
    /// Encodes the proposal as a record batch, or returns why it is invalid.
    pub(crate) fn encode(
        &self,
        timestamp: i64,
        bytes_max: usize,
        needs_keys: bool,
    ) -> Result<Vec<u8>, String> {
        let check_size = |bytes: usize| {
            if bytes <= bytes_max {
                Ok(())
            } else {
                Err(format!(
                    "the proposal is too large: it has {bytes} bytes or more, and the limit is \
                 {bytes_max}. Split it"
                ))
            }
        };
        if self.records.is_empty() {
            return Err("the proposal has no record. Add one".to_owned());
        }
        let mut builder = BatchBuilder::produced();
        for (index, record) in self.records.iter().enumerate() {
            check_size(builder.size() + record.size_bytes())?;
            if needs_keys && record.key.is_none() {
                return Err(format!(
                    "record {index} has no key, which a COMPACTED state machine requires"
                ));
            }
            let headers = record
                .headers
                .iter()
                .map(|(name, value)| (&**name, Some(&**value)));
            let headers: &[Header] = &headers.collect::<Vec<_>>();
            if headers
                .iter()
                .any(|(name, _)| is_condition_header(name.as_bytes()))
            {
                return Err(format!(
                    "record {index} has a header that is named like a condition or a TTL of \
                     Quorate. Rename the header, and check conditions in apply"
                ));
            }
            builder.push(NewRecord {
                timestamp,
                key: record.key.as_deref(),
                value: record.value.as_deref(),
                headers,
            });
        }
        check_size(builder.size()).map(|()| builder.build())
    }
}

/// A committed proposal or Kafka producer batch. Its fields are identical on all nodes.
#[derive(Debug)]
#[non_exhaustive]
pub struct Committed<'a> {
    /// One or more records with their offsets. Offsets increase, but may have gaps between
    /// proposals.
    pub records: &'a [(u64, Record<'a>)],
    /// The value of the first record, or an empty slice if it has none.
    pub value: &'a [u8],
    /// The offset after the last record.
    pub end: u64,
    /// The epoch of the leader that appended the batch.
    pub epoch: u32,
    /// The proposer's wall-clock time in milliseconds since the Unix epoch. It is not monotonic.
    pub time_ms: i64,
}

/// The result of a proposal that is durable on a majority and applied on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Applied<T> {
    /// The offset of the proposal's first record.
    pub offset: u64,
    /// The epoch of the leader that appended the proposal.
    pub epoch: u32,
    /// The result of [`apply`](crate::StateMachine::apply) on this node.
    pub output: T,
}
