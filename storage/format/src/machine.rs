//! The control records of a log that belongs to a state machine. They need log version 2.
//!
//! Each value begins with two bytes for its version, 0.
//!
//! | type | place | rest of the value |
//! |---|---|---|
//! | 10004 | log | 2 bytes lowest version, 1 if compacted, 1 byte length, name |
//! | 10005 | log | nothing: each replica saves and hashes its state here |
//! | 10006 | snapshot | the next piece of the saved state |
//! | 10007 | snapshot | 8 bytes: the offset at which a restored log continues |
//!
//! The records for snapshots have offset 0 and no place in the log.

use crate::control::{control_batch, first_control_record_value};
use bytes::{Buf, BufMut};
use quorate_types::{Epoch, Offset};

const STATE_MACHINE_RECORD_TYPE: i16 = 10_004;
const STATE_CHECK_RECORD_TYPE: i16 = 10_005;
const STATE_CHUNK_RECORD_TYPE: i16 = 10_006;
const STATE_RESTORE_RECORD_TYPE: i16 = 10_007;

fn build_control_batch(time_ms: i64, kind: i16, rest: &[u8]) -> Vec<u8> {
    control_batch(
        (Offset(0), Epoch(0)),
        time_ms,
        kind,
        &[&[0, 0], rest].concat(),
    )
}

fn control_record_payload(batch: &[u8], kind: i16) -> Option<&[u8]> {
    first_control_record_value(batch, kind)?.strip_prefix(&[0, 0])
}

/// The state machine that a log belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateMachineRecord {
    /// The state machine's name, at most 255 bytes long.
    pub name: String,
    /// The state machine version that all voters are known to have reached.
    pub lowest_voter_version: u16,
    /// Whether the state consists of the latest record of each key.
    pub is_compacted: bool,
}

impl StateMachineRecord {
    /// The tag byte that precedes a `StateMachineRecord` in the serialized form of the state
    /// derived from the log.
    pub const SECTION_TAG: u8 = 254;

    /// Builds the control batch that declares this state machine, with no offset assigned yet.
    pub fn to_control_batch(&self, time_ms: i64) -> Vec<u8> {
        let mut rest = Vec::new();
        self.encode_into(&mut rest);
        build_control_batch(time_ms, STATE_MACHINE_RECORD_TYPE, &rest)
    }

    /// Decodes a batch built by [`Self::to_control_batch`]. Returns `None` for any other batch.
    pub fn from_control_batch(batch: &[u8]) -> Option<Self> {
        Self::decode_from(&mut control_record_payload(
            batch,
            STATE_MACHINE_RECORD_TYPE,
        )?)
    }

    /// Appends the encoded record to `out`.
    pub fn encode_into(&self, out: &mut Vec<u8>) {
        out.put_u16(self.lowest_voter_version);
        out.put_u8(self.is_compacted.into());
        out.put_u8(u8::try_from(self.name.len()).expect("a start checks the name"));
        out.put_slice(self.name.as_bytes());
    }

    /// Decodes a record from the front of `rest`. Returns `None` if it is malformed.
    pub fn decode_from(rest: &mut &[u8]) -> Option<Self> {
        let mut fields = rest.split_off(..4)?;
        Some(Self {
            lowest_voter_version: fields.get_u16(),
            is_compacted: fields.get_u8() != 0,
            name: str::from_utf8(rest.split_off(..usize::from(fields.get_u8()))?)
                .ok()?
                .to_owned(),
        })
    }

    /// Returns the name and lowest version as key-value pairs, for display among the log's
    /// settings.
    pub fn to_name_value_pairs(&self) -> [(&'static str, String); 2] {
        [
            (STATE_MACHINE_NAME_SETTING, self.name.clone()),
            (
                "state.lowest.version",
                self.lowest_voter_version.to_string(),
            ),
        ]
    }
}

/// The key of the setting that holds the state machine's name. Plain logs lack this setting.
pub const STATE_MACHINE_NAME_SETTING: &str = "state.name";

/// Builds the control batch that tells each replica to save and hash its state.
pub fn state_hash_check_batch(time_ms: i64) -> Vec<u8> {
    build_control_batch(time_ms, STATE_CHECK_RECORD_TYPE, &[])
}

/// Returns whether `batch` was built by [`state_hash_check_batch`].
pub fn is_state_hash_check_batch(batch: &[u8]) -> bool {
    control_record_payload(batch, STATE_CHECK_RECORD_TYPE).is_some()
}

/// Metadata of the state machine image stored at the start of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateImageMetadata {
    /// The offset up to which records have been applied (exclusive).
    pub applied_end_offset: Offset,
    /// The state machine version that saved the image.
    pub version: u16,
}

/// A snapshot batch that is meant for the state machine and hidden from consumers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateMachineBatch<'a> {
    /// A piece of the serialized state.
    Piece(&'a [u8]),
    /// Marks a restore from backup, after which the log continues at the given offset.
    Restore(Offset),
}

impl<'a> StateMachineBatch<'a> {
    /// Encodes this as a control batch.
    pub fn encode(self) -> Vec<u8> {
        match self {
            Self::Piece(bytes) => build_control_batch(-1, STATE_CHUNK_RECORD_TYPE, bytes),
            Self::Restore(at) => {
                build_control_batch(-1, STATE_RESTORE_RECORD_TYPE, &at.0.to_be_bytes())
            }
        }
    }

    /// Decodes a control batch. Returns `None` if it is not meant for the state machine.
    pub fn decode(batch: &'a [u8]) -> Option<Self> {
        let restore = || {
            Some(Self::Restore(Offset(
                control_record_payload(batch, STATE_RESTORE_RECORD_TYPE)?
                    .try_get_i64()
                    .ok()?,
            )))
        };
        control_record_payload(batch, STATE_CHUNK_RECORD_TYPE)
            .map(Self::Piece)
            .or_else(restore)
    }
}

/// Formats a state machine control batch for a log dump. Returns `None` for other batches.
pub fn describe_state_machine_batch(batch: &[u8]) -> Option<String> {
    if let Some(StateMachineRecord {
        name,
        lowest_voter_version,
        ..
    }) = StateMachineRecord::from_control_batch(batch)
    {
        return Some(format!(
            "STATE_MACHINE {name:?} lowest version {lowest_voter_version}"
        ));
    }
    match StateMachineBatch::decode(batch) {
        Some(StateMachineBatch::Piece(bytes)) => Some(format!("STATE_PIECE {} bytes", bytes.len())),
        Some(StateMachineBatch::Restore(at)) => Some(format!("STATE_RESTORE continues at {at}")),
        None => is_state_hash_check_batch(batch).then(|| "STATE_CHECK".to_owned()),
    }
}
