//! A command on its way: proposed, committed, applied.

use quorate_format::{BatchBuilder, Condition, Header, NewRecord, is_misspelt_condition};
use std::borrow::Cow;
use std::time::Duration;

/// How long a call waits by default.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);

/// One record of the log. Kafka's consumers see the same key, value and headers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record<'a> {
    /// A compacted state needs one.
    pub key: Option<Cow<'a, [u8]>>,
    /// In a compacted state, `None` deletes the key.
    pub value: Option<Cow<'a, [u8]>>,
    /// Names and values. Names that begin with `quorate.if.` are reserved.
    pub headers: Vec<(Cow<'a, str>, Cow<'a, [u8]>)>,
}

impl<'a> Record<'a> {
    pub(crate) fn of(stored: &quorate_format::Record<'a>) -> Self {
        let header = |&(name, value): &(&'a [u8], Option<&'a [u8]>)| {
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

    fn bytes(&self) -> usize {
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

/// Records that are committed and applied together, or not at all. They may take 8 MiB.
///
/// A text or bytes convert into a proposal with one record, which has them as its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal<'a> {
    /// At least one.
    pub records: Vec<Record<'a>>,
    /// Commits only if this node appends it as the leader of this epoch. A leader uses it for
    /// decisions that rest on its own clock or memory.
    pub only_in_epoch: Option<u32>,
    /// The proposal has an outcome after this time. The default is 10 s.
    pub timeout: Duration,
}

impl Default for Proposal<'_> {
    fn default() -> Self {
        Self {
            records: Vec::new(),
            only_in_epoch: None,
            timeout: TIMEOUT,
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
    /// Its batch, or the reason why it can have none.
    pub(crate) fn encode(
        &self,
        timestamp: i64,
        bytes_max: usize,
        needs_keys: bool,
    ) -> Result<Vec<u8>, String> {
        let check_size = |bytes: usize| match bytes <= bytes_max {
            true => Ok(()),
            false => Err(format!(
                "the proposal is too large: it has {bytes} bytes or more, and the limit is \
                 {bytes_max}. Split it"
            )),
        };
        if self.records.is_empty() {
            return Err("the proposal has no record. Add one".to_owned());
        }
        let mut builder = BatchBuilder::produced();
        for (index, record) in self.records.iter().enumerate() {
            check_size(builder.size() + record.bytes())?;
            if needs_keys && record.key.is_none() {
                return Err(format!(
                    "record {index} has no key, which a compacted state needs"
                ));
            }
            let headers = record
                .headers
                .iter()
                .map(|(name, value)| (&**name, Some(&**value)));
            let headers: &[Header] = &headers.collect::<Vec<_>>();
            let is_reserved = |name: &str| {
                Condition::parse(name.as_bytes(), &[], drop).is_some()
                    || is_misspelt_condition(name.as_bytes())
            };
            if headers.iter().any(|(name, _)| is_reserved(name)) {
                return Err(format!(
                    "record {index} has a quorate.if. header. Check conditions in apply instead"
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

/// One proposal, or one batch of a Kafka producer. All nodes see the same fields.
#[derive(Debug)]
#[non_exhaustive]
pub struct Committed<'a> {
    /// At least one record, each with its offset. Offsets rise, and have gaps between proposals.
    pub records: &'a [(u64, Record<'a>)],
    /// The value of the first record, or no bytes if it has none.
    pub value: &'a [u8],
    /// The offset after the last record.
    pub end: u64,
    /// The epoch of the leader that appended it.
    pub epoch: u32,
    /// The proposer's clock, in ms since 1970. It can go back.
    pub time_ms: i64,
}

/// A proposal that a majority has on disk, and that this node has applied.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Applied<T> {
    /// The offset of its first record.
    pub offset: u64,
    /// The epoch of the leader that appended it.
    pub epoch: u32,
    /// The result of [`apply`](crate::StateMachine::apply) on this node.
    pub output: T,
}
