//! A caller's batch, and the rules for merging it with those of other callers.

use crate::key_error::KeyError;
use bytes::Bytes;
use quorate_format::{BATCH_BYTES_MAX, BatchHeader, Codec, inspect_produced, records};
use tokio::sync::OwnedSemaphorePermit;

/// The size limit of a merged batch with keys. A read by key loads the key's whole batch.
pub(super) const KEYED_BYTES_MAX: usize = 16 << 10;

/// The size limit of any other merged batch. Only five batches are in flight, so a lower limit
/// would slow down records of a few kilobytes.
pub(super) const KEYLESS_BYTES_MAX: usize = 256 << 10;

/// What the client may do with a batch.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// The records may be part of a merged batch of up to this many bytes.
    Mergeable(usize),
    /// The batch gets the client's producer id, but no other records.
    Alone,
    /// The batch is sent unchanged, because it has its own producer id or the leader will refuse
    /// it.
    Verbatim,
}

pub(crate) struct Append {
    pub(super) batch: Bytes,
    pub(super) count: i32,
    pub(super) form: Form,
    pub(crate) has_conditions: bool,
    /// Whether a failure of this append keeps all later ones from being sent.
    pub(crate) stops_on_failure: bool,
    /// The memory reserved for the batch, if the client has encoded it.
    pub(crate) reserved: Option<OwnedSemaphorePermit>,
}

impl Append {
    pub(crate) fn new(batch: Bytes) -> Result<Self, KeyError> {
        let (count, form, has_conditions) = match inspect_produced(&batch) {
            Ok((info, has_conditions)) => {
                let form = if info.producer_id >= 0 {
                    Form::Verbatim
                } else if has_conditions || info.codec != Codec::None {
                    Form::Alone
                } else if records(&batch)?
                    .flatten()
                    .any(|record| record.key.is_some())
                {
                    Form::Mergeable(KEYED_BYTES_MAX)
                } else {
                    Form::Mergeable(KEYLESS_BYTES_MAX)
                };
                (info.count, form, has_conditions)
            }
            Err(_) => {
                check_shape(&batch).map_err(KeyError::Invalid)?;
                (0, Form::Verbatim, false)
            }
        };
        Ok(Self {
            batch,
            count,
            form,
            has_conditions,
            stops_on_failure: false,
            reserved: None,
        })
    }

    pub(crate) fn prevent_merging(&mut self) {
        if let Form::Mergeable(_) = self.form {
            self.form = Form::Alone;
        }
    }
}

/// Rejects the mistakes that the leader could not explain any better.
fn check_shape(batch: &[u8]) -> Result<(), &'static str> {
    if batch.is_empty() {
        Err("the batch has no record. Give at least one")
    } else if batch.len() > BATCH_BYTES_MAX {
        Err("the batch has more than 8 MiB. Append less at once")
    } else if BatchHeader::parse(batch).is_err() {
        Err("these bytes are not a record batch. Wrap a value in batch([value])")
    } else {
        Ok(())
    }
}
