//! A type-erased description of a state machine, and the check that a log is compatible with it.

use crate::machine::StateMachine;
use crate::record::Record;
use quorate_format::StateMachineRecord;
use quorate_raft::Offset;
use quorate_replica::replica::RecordFilter;
use quorate_storage::DerivedState;
use std::panic::catch_unwind;

/// The associated constants and record filter of a [`StateMachine`], without its type.
#[derive(Clone, Copy, Debug)]
pub struct StateMachineSpec {
    pub(crate) name: &'static str,
    pub(crate) version: u16,
    pub(crate) oldest_version: Option<u16>,
    pub(crate) is_compacted: bool,
    pub(crate) record_filter: RecordFilter,
}

impl StateMachineSpec {
    /// Returns the description of `S`, or an error if its constants are invalid.
    pub fn for_state_machine<S: StateMachine>() -> Result<Self, String> {
        let name = S::NAME;
        if !(1..=255).contains(&name.len()) || !name.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(format!(
                "NAME is {name:?}. Use 1 to 255 ASCII letters, digits and punctuation characters"
            ));
        }
        if S::VERSION == 0 {
            return Err("VERSION is 0. Versions start at 1".to_owned());
        }
        if let Some(oldest) = S::OLDEST_VERSION.filter(|own| !(1..=S::VERSION).contains(own)) {
            return Err(format!(
                "OLDEST_VERSION is {oldest}. Use a version from 1 to VERSION, which is {}",
                S::VERSION
            ));
        }
        let record_filter: RecordFilter = |record| {
            (record.key.is_some() || !S::COMPACTED)
                && catch_unwind(|| S::admits(&Record::from_stored_record(record))).unwrap_or(false)
        };
        Ok(Self {
            name,
            version: S::VERSION,
            oldest_version: S::OLDEST_VERSION,
            is_compacted: S::COMPACTED,
            record_filter,
        })
    }

    /// Returns the control record that names this state machine in the log. `lowest_voter_version`
    /// is the state machine version that the quorum is to use.
    #[must_use]
    pub fn to_descriptor_record(&self, lowest_voter_version: u16) -> StateMachineRecord {
        StateMachineRecord {
            name: self.name.to_owned(),
            lowest_voter_version,
            is_compacted: self.is_compacted,
        }
    }

    /// Checks that `log` is compatible with the node's state machine, `own`. Pass `None` for a node
    /// that runs no state machine.
    pub fn check_log_compatibility(own: Option<&Self>, log: &DerivedState) -> Result<(), String> {
        Err(match (own, &log.state_machine) {
            (None, Some(logged)) => format!(
                "the log belongs to the state machine {:?}. Only the application that implements \
                 it can run this node",
                logged.name
            ),
            (Some(own), None) if log.data_end > Offset(0) => format!(
                "the log has records, but belongs to no state machine. Create a new quorum for \
                 {:?}",
                own.name
            ),
            (Some(own), Some(logged)) if logged.name != own.name => format!(
                "the log belongs to the state machine {:?}, but this binary has {:?}. Correct the \
                 directory or the voters",
                logged.name, own.name
            ),
            (Some(own), Some(logged)) if logged.is_compacted != own.is_compacted => format!(
                "the log of {:?} was created with COMPACTED = {}, which cannot change",
                own.name, logged.is_compacted
            ),
            (Some(own), Some(logged)) if logged.lowest_voter_version > own.version => format!(
                "the log needs version {} of {:?}, but this binary has version {}. Start the \
                 newer binary",
                logged.lowest_voter_version, own.name, own.version
            ),
            _ => return Ok(()),
        })
    }
}
