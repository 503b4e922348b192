//! What `quorate-etcd` needs beyond the supported API.
//!
//! This module, and the methods that it adds to `Node` and `Config`, exist only with the Cargo
//! feature `internal`. They are **not supported**, and can change in any release.

mod methods;
mod peer_exchange;

pub use super::start_error::{StartError, StartErrorCause};
pub use peer_exchange::PeerExchange;
pub use quorate_config::{is_insecure_by_variable, is_loopback_host};
pub use quorate_format::{AgeRange, AgesRecord};
pub use quorate_observe::admin::exposition;
pub use quorate_observe::version::BUILD_KIND_SUFFIX;
pub use quorate_properties::{decode_pem, decode_text, with_lf_line_endings};
pub use quorate_replica::ttl;
pub use quorate_ring::run_as_batch_thread;
pub use quorate_runtime::durable::DurableProgress;
pub use quorate_runtime::own_problem::LocalProblemReporter;
pub use quorate_runtime::start::restore::{BackupWriter, is_restore_abandoned};
pub use quorate_security::tls_parts;
pub use quorate_state::driver::replay_backup;
pub use quorate_storage::{AgeTable, DurablePosition, SavedAges, trim_live_copy};

use quorate_raft::{DirectoryId, NodeId, OffsetAndEpoch};
use quorate_storage::{SurvivingLog, finish_swap};
use std::error::Error;
use std::path::Path;

/// Returns whether the log in `dir` can be read, and has never had a record.
#[must_use]
pub fn is_log_empty(dir: &Path) -> bool {
    SurvivingLog::read(dir, DirectoryId::UNDEFINED).is_ok_and(|log| log.summary.log_end.0 == 0)
}

/// Returns the end of the log that a recovery of the copy in `dir` would keep, and its voters.
///
/// # Errors
/// Fails if the copy cannot be recovered.
pub fn inspect_copied_log(dir: &Path) -> Result<(OffsetAndEpoch, Vec<NodeId>), Box<dyn Error>> {
    finish_swap(dir)?;
    trim_live_copy(dir)?;
    let remains = SurvivingLog::read(dir, DirectoryId::UNDEFINED)?;
    remains.check_records()?;
    let log = remains.summary;
    let voters = match log.voters {
        Some(set) => set.voters.voters.iter().map(|one| one.key.id).collect(),
        None => log.configured,
    };
    Ok((OffsetAndEpoch::new(log.log_end, log.last_epoch), voters))
}
