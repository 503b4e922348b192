//! Repairs log damage that prevents startup, using other voters' copies.
//! `quorate_storage::repair_log_from_peers` decides which repairs are safe.

use crate::loops::repair::VoterRepairSource;
use crate::start::error::{ServerError, log_open_error};
use quorate_config::ServerConfig;
use quorate_net::raft_wire::Identity;
use quorate_raft::Endpoint;
use quorate_replica::replica::voters_record;
use quorate_security::ClientSecurity;
use quorate_storage::{
    FileDisk, PeerRepairOutcome, RecoveryError, repair_log_from_peers, voters_of_damaged_log,
};
use std::cmp::Reverse;
use std::time::{Duration, Instant};

/// Time to wait for any other voter to respond, since all may be starting at once.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Time limit for a repair once a voter has responded. That voter may need to create a snapshot
/// first.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(30);

const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Calls `open`, and repairs the log and retries for as long as it reports repairable damage.
pub(super) fn open_and_repair<T>(
    config: &ServerConfig,
    identity: &Identity,
    security: &ClientSecurity,
    open: impl Fn() -> Result<T, ServerError>,
) -> Result<T, ServerError> {
    let mut repaired = None;
    loop {
        let damage = match open() {
            Err(ServerError::Recovery(damage)) => damage,
            opened => return opened,
        };
        // Stop if the same damage recurs, or a disk that loses the repair would loop forever.
        let is_new = repaired.replace(damage.to_string()) != Some(damage.to_string());
        if !is_new || !repair(config, identity, security, &damage) {
            return Err(log_open_error(&config.topic_dir(), damage));
        }
    }
}

#[allow(clippy::disallowed_methods)] // no loop runs yet
fn repair(
    config: &ServerConfig,
    identity: &Identity,
    security: &ClientSecurity,
    damage: &RecoveryError,
) -> bool {
    let endpoints = other_voters(config);
    if endpoints.is_empty() {
        return false;
    }
    let dir = config.topic_dir();
    let mut others = VoterRepairSource::new(&dir, &endpoints, identity, security);
    let begun = Instant::now();
    let mut has_waited = false;
    loop {
        match repair_log_from_peers(&FileDisk, &dir, damage, &mut others) {
            Ok(PeerRepairOutcome::Done) => {
                let how = if others.has_any_voter_responded() {
                    "with the copy of another voter"
                } else {
                    "from its own files"
                };
                tracing::warn!(
                    %damage,
                    "repaired the log {how}, so no step is needed. If this happens again, replace \
                     the disk"
                );
                return true;
            }
            Ok(PeerRepairOutcome::Lacking) => {}
            Ok(_) => return false,
            Err(error) => {
                tracing::error!(%error, "cannot repair the damaged log");
                return false;
            }
        }
        if !std::mem::replace(&mut has_waited, true) {
            tracing::warn!(
                "the log is damaged. The node waits for a voter that can repair it. If all voters \
                 were copied while they ran, see \"Restore a file backup\" in docs/backup.md"
            );
        }
        let limit = if others.has_any_voter_responded() {
            REPAIR_TIMEOUT
        } else {
            FIRST_RESPONSE_TIMEOUT
        };
        if begun.elapsed() >= limit {
            let asked: Vec<String> = endpoints.iter().map(Endpoint::to_string).collect();
            tracing::error!(
                ?asked,
                "no reachable voter can repair the damaged log. If other voters are down, start \
                 them and then this node. If all are running, none has the damaged records: see \
                 \"Formatting: when it is safe\" in docs/repair.md"
            );
            return false;
        }
        std::thread::sleep(RETRY_PAUSE);
    }
}

/// Returns peer addresses from the log's newest voter sets, followed by the configured ones.
fn other_voters(config: &ServerConfig) -> Vec<Endpoint> {
    let listener = config.raft_listener();
    let mut sets = voters_of_damaged_log(&FileDisk, &config.topic_dir());
    sets.sort_by_key(|set| Reverse(set.offset));
    let logged = sets
        .iter()
        .filter_map(|set| voters_record(&listener.name, set));
    let sets: Vec<_> = logged.map(|record| record.voters).take(3).collect();
    let voters = sets
        .iter()
        .chain([&config.voters])
        .flat_map(|set| set.voters());
    let voters = voters.filter(|it| it.key.id != config.node_id && it.endpoint.is_known());
    let mut endpoints = Vec::new();
    for endpoint in voters
        .map(|voter| &voter.endpoint)
        .chain(&config.bootstrap_servers)
    {
        if *endpoint != listener.advertised && !endpoints.contains(endpoint) {
            endpoints.push(endpoint.clone());
        }
    }
    endpoints
}
