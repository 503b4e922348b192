//! The health checks behind `/livez` and `/readyz`.
//!
//! A node is *live* if its process does not need a restart, and *ready* if it participates in a
//! working quorum. A node that is waiting for its peers is live but not ready, because restarting
//! it would not help.
//!
//! The replica's list of faults (`HealthIndicators`) decides which checks fail. This module names
//! and explains them.

use super::inquiry::{NodeStatus, Silence, StatusDetails};
use quorate_raft::{Instant, Role};
use quorate_replica::replica::{
    Fault, HealthIndicators, KeyIndexStats, LogSize, QuotaLevel, RepairState, SnapshotFailures,
};
use quorate_security::Guard;
use serde::Serialize;

/// The time without a response after which the raft loop is considered stuck.
const STUCK_LOOP_THRESHOLD_MS: u64 = 5_000;

/// The result of one health check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Check {
    pub name: &'static str,
    pub ok: bool,
    /// A human-readable explanation of the result.
    pub says: String,
}

impl Check {
    pub(super) fn new(name: &'static str, ok: bool, says: impl Into<String>) -> Self {
        let says = says.into();
        Self { name, ok, says }
    }

    /// Formats the check as a line of `?verbose` output, in the style of Kubernetes.
    pub(super) fn format_line(&self) -> String {
        let sign = if self.ok { '+' } else { '-' };
        format!("[{sign}]{}: {}\n", self.name, self.says)
    }
}

/// Checks that the raft loop is not stuck. A node that is still starting counts as live.
pub(super) fn liveness(now: Instant, silence: Option<Silence>) -> Check {
    match silence {
        None => Check::new("raft-loop", true, "making progress"),
        Some(Silence::NotStarted) => {
            Check::new("raft-loop", true, "starting: the log is being opened")
        }
        Some(Silence::Since(since)) => {
            let ms = now.ms_since(since);
            let says = format!("no progress for {ms} ms");
            Check::new("raft-loop", ms < STUCK_LOOP_THRESHOLD_MS, says)
        }
    }
}

/// Runs the readiness checks that are based on the raft loop's status.
pub(super) fn readiness(
    now: Instant,
    status: Result<&NodeStatus, Silence>,
    details: &StatusDetails,
) -> Vec<Check> {
    let status = match status {
        Ok(status) => status,
        Err(Silence::NotStarted) => {
            let says = "the log is being opened";
            return vec![Check::new("raft-loop", false, says)];
        }
        Err(silence) => {
            let mut check = liveness(now, Some(silence));
            check.ok = false;
            return vec![check];
        }
    };
    let running = if status.is_stopping {
        Check::new("running", false, "the node is shutting down")
    } else {
        Check::new("running", true, "not shutting down")
    };
    let signs = &HealthIndicators {
        is_leader: status.role == Role::Leader,
        has_leader_contact: status.hears_leader,
        has_majority: status.has_majority,
        replication_lag_ms: status.caught_up_at.map(|at| status.at.ms_since(at)),
        disk_stalled_ms: status.disk_stalled_since.map(|at| status.at.ms_since(at)),
        is_disk_full: status.is_disk_full,
        is_majority_disk_full: details.is_majority_disk_full,
        repair_state: status.keeping.repair,
        are_snapshots_failing: details.snapshot_failures.reason.is_some(),
    };
    let mut leader = check_leader_known(status);
    if let Some(cause) = &details.election_wait_reason {
        leader.says = format!("{}; {cause}", leader.says);
    }
    let mut checks = vec![liveness(now, None), running, leader];
    match status.role {
        Role::Leader => {
            checks.extend([check_epoch_committed(status), check_majority_contact(signs)])
        }
        Role::Follower => {
            checks.extend([check_leader_contact(signs), check_caught_up(status, signs)])
        }
        _ => {}
    }
    if let Some(lost) = &details.lost_majority {
        checks.retain(|check| check.name != "majority");
        checks.insert(0, Check::new("majority", false, lost.to_string()));
    }
    checks.extend(check_log_size(status.log_size));
    checks.extend(check_log_damage(signs));
    checks.extend(check_disk(signs));
    checks.extend(details.key_index.and_then(check_key_index));
    if details.awaits_promotion {
        checks.push(Check::new("vote", false, Fault::NotVoting.to_string()));
    }
    checks
}

/// Returns a check while the key index is being built. The check fails only while the leader
/// serves keys, so that a rolling restart waits for this voter.
fn check_key_index(index: KeyIndexStats) -> Option<Check> {
    let percent = index.build_percent?;
    let says = format!(
        "the key index is being built: {percent} % done, {} offsets left",
        index.lag
    );
    Some(Check::new("keys", !index.is_behind_leader, says))
}

/// Returns a check for log corruption, or `None` if the log is intact. The check passes while a
/// repair is in progress.
fn check_log_damage(signs: &HealthIndicators) -> Option<Check> {
    let says = match signs.repair_state {
        RepairState::Sound => return None,
        RepairState::Repairing => "damaged records are being repaired from another voter's copy",
        RepairState::Lacking => "DAMAGED: no reachable voter has a copy of the damaged records",
    };
    Some(Check::new("log", !signs.has_fault(Fault::Damaged), says))
}

/// Returns a failing check if the last snapshot attempt failed, because the log then keeps growing.
pub(super) fn check_snapshot_failures(failures: &SnapshotFailures) -> Option<Check> {
    let reason = failures.reason.as_ref()?;
    let says = format!("FAILING: the node cannot make a snapshot, so its log only grows: {reason}");
    Some(Check::new("snapshots", false, says))
}

/// Returns the failed check of a node that has joined a quorum, but has not stored that fact yet.
pub(super) fn unstored_history_id_failure() -> Check {
    let says = "the node is still storing which quorum it belongs to";
    Check::new("bootstrap", false, says)
}

/// Returns a check if security is impaired, for example by a missing or invalid file or an expired
/// certificate. The check passes if the node can keep using a previously loaded file.
pub(super) fn check_security(guard: Option<&Guard>) -> Option<Check> {
    let guard = guard?;
    let closed = || guard.restricted_access_reason().map(str::to_owned);
    match (guard
        .lockout_reason()
        .or_else(|| guard.expired_certificate_error()))
    .or_else(closed)
    {
        Some(says) => Some(Check::new("security", false, says)),
        None => Some(Check::new("security", true, guard.security_file_error()?)),
    }
}

/// Returns a failing check if the disk is full or stalled.
fn check_disk(signs: &HealthIndicators) -> Option<Check> {
    if signs.has_fault(Fault::DiskFull) {
        let says = "FULL: client appends are rejected until disk space is free";
        return Some(Check::new("disk", false, says));
    }
    let stalled_ms = signs.disk_stalled_ms?;
    let says = || format!("STALLED: no write of the log has completed for {stalled_ms} ms");
    signs
        .has_fault(Fault::DiskStalled)
        .then(|| Check::new("disk", false, says()))
}

/// Reports the usage of `log.max.bytes`, if it is set. The check always passes, because a full log
/// can still be read and replicated.
fn check_log_size(size: LogSize) -> Option<Check> {
    let max = size.max?;
    let bytes = size.bytes;
    let percent = size.percent();
    let used = format!("{bytes} of {max} bytes (log.max.bytes), {percent} %");
    let says = match size.level() {
        QuotaLevel::Ample => used,
        QuotaLevel::Alarm => format!("ALARM: {used}"),
        QuotaLevel::UsedUp => format!("READ-ONLY: {used}; client appends are rejected"),
    };
    Some(Check::new("log-size", true, says))
}

fn check_leader_known(status: &NodeStatus) -> Check {
    let epoch = status.epoch;
    match (status.role, status.leader.leader_id) {
        // A resigned leader still names itself until it learns of a successor.
        (Role::Resigned, _) => {
            let says = format!(
                "none: this node has resigned, and no node is known to lead an epoch after {epoch}"
            );
            Check::new("leader", false, says)
        }
        (Role::Leader | Role::Follower, Some(id)) => {
            Check::new("leader", true, format!("node {id} leads epoch {epoch}"))
        }
        // The status may still name the previous leader.
        (Role::Prospective | Role::Candidate, _) => {
            let says = format!("none: this node has started an election after epoch {epoch}");
            Check::new("leader", false, says)
        }
        _ => {
            let whose = if status.is_voter {
                ""
            } else {
                ". This node is not a voter"
            };
            let says = format!("none is known in epoch {epoch}{whose}");
            Check::new("leader", false, says)
        }
    }
}

fn check_epoch_committed(status: &NodeStatus) -> Check {
    match status.high_watermark {
        Some(offset) => Check::new("high-watermark", true, format!("{offset}")),
        None => {
            let says = "unknown: no record of this epoch has been replicated to a majority of the \
                        voters yet";
            Check::new("high-watermark", false, says)
        }
    }
}

fn check_majority_contact(signs: &HealthIndicators) -> Check {
    let has_majority = !signs.has_fault(Fault::NoMajority);
    if has_majority && signs.has_fault(Fault::MajorityFull) {
        return Check::new("majority", false, Fault::MajorityFull.to_string());
    }
    let says = if has_majority {
        "a majority of the voters follows this leader"
    } else {
        "no majority of the voters follows this leader: nothing is committed, and reads wait"
    };
    Check::new("majority", has_majority, says)
}

fn check_leader_contact(signs: &HealthIndicators) -> Check {
    if !signs.has_fault(Fault::NoLeader) {
        return Check::new("fetching", true, "the leader responds");
    }
    Check::new(
        "fetching",
        false,
        "the leader has not responded to a Fetch in time",
    )
}

fn check_caught_up(status: &NodeStatus, signs: &HealthIndicators) -> Check {
    let leader = status.leader_high_watermark;
    let behind = leader.map(|leader| leader.0.saturating_sub(status.log_end.0).max(0));
    let says = match (behind, signs.replication_lag_ms) {
        (None, _) => "the leader has not reported its high watermark yet".to_owned(),
        (Some(0), _) => "this node has all committed records".to_owned(),
        (Some(behind), None) => {
            format!("{behind} committed records behind; not caught up since the node started")
        }
        (Some(behind), Some(ms)) => {
            format!("{behind} committed records behind; last caught up {ms} ms ago")
        }
    };
    Check::new("caught-up", !signs.has_fault(Fault::Behind), says)
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::inquiry::Change;
    use super::*;
    use quorate_format::CleanupPolicy;
    use quorate_raft::{Epoch, LeaderInfo, Offset, VoterSet};
    use quorate_replica::replica::LogKeeping;

    pub(in super::super) fn ms(ms: u64) -> Instant {
        Instant(0).plus_ms(ms)
    }

    pub(in super::super) fn status(role: Role, leader_id: Option<i32>) -> NodeStatus {
        NodeStatus {
            at: ms(100_000),
            wall_ms: 1_000_000,
            role,
            is_voter: true,
            epoch: Epoch(7),
            voted: None,
            leader: LeaderInfo {
                epoch: Epoch(7),
                leader_id,
                endpoint: None,
            },
            high_watermark: None,
            log_start: Offset(0),
            log_end: Offset(50),
            log_size: LogSize {
                bytes: 0,
                max: None,
            },
            keeping: LogKeeping {
                policy: CleanupPolicy::default(),
                snapshot_end: None,
                snapshot_bytes: 0,
                snapshot_made_ms: None,
                making_percent: None,
                loaded_bytes: None,
                repair: RepairState::Sound,
            },
            is_disk_full: false,
            last_epoch: Epoch(6),
            flushed: Offset(50),
            leader_high_watermark: None,
            lag: None,
            hears_leader: false,
            is_pipelining: false,
            caught_up_at: None,
            has_majority: true,
            disk_stalled_since: None,
            is_stopping: false,
            voters: VoterSet::default(),
            targets: Vec::new(),
            quorum: None,
            changed: Change {
                wall_ms: 0,
                reason: "started",
            },
        }
    }

    fn readiness(now: Instant, status: Result<&NodeStatus, Silence>) -> Vec<Check> {
        super::readiness(now, status, &StatusDetails::default())
    }

    #[test]
    fn a_leader_whose_followers_have_full_disks_is_not_ready() {
        let leader = status(Role::Leader, Some(1));
        let details = StatusDetails {
            is_majority_disk_full: true,
            ..StatusDetails::default()
        };
        let checks = super::readiness(leader.at, Ok(&leader), &details);
        let line = checks.last().unwrap().format_line();
        assert!(line.starts_with("[-]majority: the disks of"), "{line}");
    }

    /// Returns the names of the failing readiness checks.
    fn failed_checks(status: &NodeStatus) -> Vec<&'static str> {
        let checks = readiness(status.at, Ok(status));
        let failed = checks.iter().filter(|check| !check.ok);
        failed.map(|check| check.name).collect()
    }

    #[test]
    fn node_without_a_leader_is_not_ready() {
        for role in [Role::Unattached, Role::Prospective, Role::Candidate] {
            assert_eq!(failed_checks(&status(role, None)), ["leader"]);
            let last = failed_checks(&status(role, Some(2)));
            assert_eq!(last, ["leader"], "the last one is not followed any more");
        }
        assert_eq!(failed_checks(&status(Role::Resigned, Some(1))), ["leader"]);
    }

    #[test]
    fn a_leader_is_ready_once_its_epoch_has_committed() {
        let mut leader = status(Role::Leader, Some(1));
        assert_eq!(failed_checks(&leader), ["high-watermark"]);
        leader.high_watermark = Some(Offset(50));
        assert!(failed_checks(&leader).is_empty());
        leader.is_stopping = true;
        assert_eq!(failed_checks(&leader), ["running"]);
    }

    #[test]
    fn follower_is_ready_while_in_contact_with_its_leader_and_caught_up() {
        let mut follower = status(Role::Follower, Some(1));
        assert_eq!(failed_checks(&follower), ["fetching", "caught-up"]);
        follower.hears_leader = true;
        follower.leader_high_watermark = Some(Offset(90));
        assert_eq!(failed_checks(&follower), ["caught-up"]);
        follower.caught_up_at = Some(ms(90_000));
        assert!(failed_checks(&follower).is_empty());
        follower.caught_up_at = Some(ms(89_999));
        let checks = readiness(follower.at, Ok(&follower));
        let line = checks.last().unwrap().format_line();
        assert_eq!(
            line,
            "[-]caught-up: 40 committed records behind; last caught up 10001 ms ago\n"
        );
    }

    #[test]
    fn log_size_is_reported_without_failing_readiness() {
        let mut leader = status(Role::Leader, Some(1));
        leader.high_watermark = Some(Offset(50));
        let said = |bytes, leader: &mut NodeStatus| {
            let max = Some(1000);
            leader.log_size = LogSize { bytes, max };
            let checks = readiness(leader.at, Ok(leader));
            assert!(checks.iter().all(|check| check.ok));
            checks.last().unwrap().says.clone()
        };
        let plain = "10 of 1000 bytes (log.max.bytes), 1 %";
        assert_eq!(said(10, &mut leader), plain);
        assert!(said(950, &mut leader).starts_with("ALARM: 950 of 1000"));
        assert!(said(1000, &mut leader).starts_with("READ-ONLY: 1000 of 1000"));
        leader.log_size.max = None;
        assert_eq!(
            readiness(leader.at, Ok(&leader)).last().unwrap().name,
            "majority"
        );
    }

    #[test]
    fn damaged_records_fail_readiness_only_if_no_voter_can_repair_them() {
        let mut leader = status(Role::Leader, Some(1));
        leader.high_watermark = Some(Offset(50));
        leader.keeping.repair = RepairState::Repairing;
        assert_eq!(failed_checks(&leader), [""; 0]);
        leader.keeping.repair = RepairState::Lacking;
        assert_eq!(failed_checks(&leader), ["log"]);
    }

    #[test]
    fn node_with_a_full_disk_is_not_ready() {
        let mut leader = status(Role::Leader, Some(1));
        leader.high_watermark = Some(Offset(50));
        assert_eq!(failed_checks(&leader), [""; 0]);
        leader.is_disk_full = true;
        assert_eq!(failed_checks(&leader), ["disk"]);
    }

    #[test]
    fn a_leader_without_a_majority_is_not_ready() {
        let mut leader = status(Role::Leader, Some(1));
        leader.high_watermark = Some(Offset(50));
        leader.has_majority = false;
        assert_eq!(failed_checks(&leader), ["majority"]);
    }

    #[test]
    fn a_node_whose_disk_makes_no_progress_is_not_ready() {
        let mut follower = status(Role::Follower, Some(1));
        follower.hears_leader = true;
        follower.leader_high_watermark = Some(Offset(50));
        follower.caught_up_at = Some(follower.at);
        follower.disk_stalled_since = Some(ms(98_000));
        assert!(
            failed_checks(&follower).is_empty(),
            "a write may take a moment"
        );
        follower.disk_stalled_since = Some(ms(97_000));
        assert_eq!(failed_checks(&follower), ["disk"]);
        let checks = readiness(follower.at, Ok(&follower));
        let line = checks.last().unwrap().format_line();
        assert!(
            line.contains("STALLED") && line.contains("3000 ms"),
            "{line}"
        );
    }

    #[test]
    fn stuck_loop_fails_liveness_and_a_starting_loop_passes() {
        assert!(liveness(ms(9), None).ok);
        assert!(liveness(ms(9), Some(Silence::NotStarted)).ok);
        assert!(liveness(ms(5_999), Some(Silence::Since(ms(1_000)))).ok);
        assert!(!liveness(ms(6_000), Some(Silence::Since(ms(1_000)))).ok);
        for silence in [Silence::NotStarted, Silence::Since(ms(1_000))] {
            assert!(!readiness(ms(1_001), Err(silence))[0].ok);
        }
    }
}
