//! Bootstrap diagnostics for `quorum.founding=all`: which voters the node is waiting for, why it
//! does not vote, and whether its configured voter list is out of date. Under the other
//! bootstrap rules, only a restored node reports what it waits for.

use super::{LoopError, RaftLoop};
use quorate_raft::{BootstrapBlocker, Instant, NodeId, PeerRejectionReason, Raft, Voter, VoterSet};
use quorate_replica::Now;
use quorate_replica::member::Stage;
use quorate_wire::problems::{Problem, ProblemKind};
use std::collections::BTreeSet;

/// Interval between bootstrap checks, and the delay before the first one.
const CHECK_INTERVAL_MS: u64 = 500;

/// Interval at which an unchanged waiting message is logged again.
const LOG_REPEAT_INTERVAL_MS: u64 = 60_000;

/// Maximum age of a peer rejection that is still considered. An older one may predate the peer's
/// restart.
const REFUSAL_AGE_MAX_MS: u64 = 5_000;

const VOTER_LIST_MISMATCH_TEXT: &str = "its list of first voters differs from this node's, so no \
                          quorum begins. Give all nodes the same ids and addresses, and restart \
                          the wrong ones";

const NOT_BOOTSTRAPPING_TEXT: &str = "it does not wait to begin a quorum with all voters. It has \
                            records, has heard of a quorum, or runs without quorum.founding=all";

/// The bootstrap diagnostics already logged, kept to avoid repeats.
pub(super) struct BootstrapDiagnostics {
    /// The voters of the configuration, if all of them must be present.
    required_voters: Option<VoterSet>,
    /// Whether the node started with a tentative restore (see `start::restore_member_list`).
    is_restoring: bool,
    last_checked_at: Option<Instant>,
    last_wait_message: Option<(String, Instant)>,
    last_promotion_advice: Option<String>,
    last_voter_mismatch_warning: Option<String>,
    /// The nodes that were reported as problems.
    refused_nodes: Vec<NodeId>,
    /// The nodes that bootstrap was waiting for at the previous check.
    awaited_nodes: Vec<(NodeId, BootstrapBlocker)>,
}

impl RaftLoop {
    /// Enables bootstrap diagnostics if `listed` holds the voters that must all be present, or if
    /// the log began with a restore.
    pub(crate) fn with_bootstrap_diagnostics(
        mut self,
        listed: Option<VoterSet>,
        is_restoring: bool,
    ) -> Self {
        let is_restored = self
            .quorum_member
            .replica
            .raft()
            .history_id()
            .restore_origin_id
            != 0;
        self.bootstrap_diagnostics =
            (listed.is_some() || is_restored).then(|| BootstrapDiagnostics {
                required_voters: listed,
                is_restoring,
                last_checked_at: None,
                last_wait_message: None,
                last_promotion_advice: None,
                last_voter_mismatch_warning: None,
                refused_nodes: Vec::new(),
                awaited_nodes: Vec::new(),
            });
        self
    }

    pub(super) fn report_bootstrap_progress(&mut self, time: Now) {
        let (Some(reports), now) = (&mut self.bootstrap_diagnostics, time.instant) else {
            return;
        };
        if let Some(lockout) = &self.access_control_sync
            && reports.is_restoring
            && self.quorum_member.replica.raft().has_voters_in_log()
        {
            lockout.node_security.set_unconfirmed_restore(false);
        }
        if now.ms_since(*reports.last_checked_at.get_or_insert(now)) < CHECK_INTERVAL_MS {
            return;
        }
        reports.last_checked_at = Some(now);
        let raft = self.quorum_member.replica.raft();
        let problems = &self.peer_problems.problems;
        if reports.is_restoring && self.quorum_member.stage() == Stage::Running {
            let voters = voters_of_established_quorum(raft);
            if !voters.is_empty() {
                let cluster_id = self.raft_service.cluster_id().to_owned();
                return self.stop_with_error(time, LoopError::WrongCluster { cluster_id, voters });
            }
        }
        let awaited = raft.voters_blocking_bootstrap(now);
        let before = std::mem::replace(&mut reports.awaited_nodes, awaited.clone());
        let causes = awaited.iter().filter_map(|(id, why)| match why {
            // The peer's voter ids differ, which is already reported with both lists.
            _ if is_peer_recently_refused(raft, now, *id) => None,
            BootstrapBlocker::Silent => None,
            // The peer may have just bootstrapped this same quorum.
            BootstrapBlocker::NotFounding if !before.contains(&(*id, *why)) => None,
            BootstrapBlocker::OtherList => Some((*id, VOTER_LIST_MISMATCH_TEXT)),
            BootstrapBlocker::NotFounding => Some((*id, NOT_BOOTSTRAPPING_TEXT)),
        });
        let causes: Vec<_> = causes.collect();
        for id in reports.refused_nodes.drain(..) {
            if causes.iter().all(|(other, _)| *other != id) {
                problems.resolve(ProblemKind::Refused, id);
            }
        }
        for (id, text) in causes {
            let address = raft.voter_address(id).map(ToString::to_string);
            let address = address.unwrap_or_else(|| "an unlisted address".to_owned());
            problems.report(now, Problem::new(ProblemKind::Refused, id, address, text));
            reports.refused_nodes.push(id);
        }
        reports.log_wait_reason(now, self.quorum_member.replica.bootstrap_wait_reason(now));
        // An application manages its own voters, and may keep the first list on purpose.
        if let Some(listed) = &reports.required_voters
            && self
                .quorum_member
                .replica
                .state_machine_descriptor()
                .is_none()
            && is_voter_set_settled(raft)
        {
            warn_if_changed(&mut reports.last_promotion_advice, promotion_advice(raft));
            warn_if_changed(
                &mut reports.last_voter_mismatch_warning,
                voter_mismatch_warning(raft, listed),
            );
        }
    }
}

impl BootstrapDiagnostics {
    fn log_wait_reason(&mut self, now: Instant, text: Option<String>) {
        let is_known = |(known, at): &(String, Instant)| {
            Some(known) == text.as_ref() && now.ms_since(*at) < LOG_REPEAT_INTERVAL_MS
        };
        if !self.last_wait_message.as_ref().is_some_and(is_known) {
            self.last_wait_message = text.map(|text| (text, now));
            if let Some((text, _)) = &self.last_wait_message {
                tracing::warn!("{text}");
            }
        }
    }
}

/// Returns the listed voters that belong to an established quorum, while this node's own quorum has
/// not begun.
fn voters_of_established_quorum(raft: &Raft) -> BTreeSet<NodeId> {
    if raft.has_voters_in_log() || raft.history_id().id != 0 {
        return BTreeSet::new();
    }
    raft.rejected_peers()
        .iter()
        .filter(|one| {
            matches!(one.mismatch, PeerRejectionReason::History { other, .. }
            if other.id != 0)
        })
        .map(|one| one.id)
        .filter(|id| raft.voters().get(*id).is_some())
        .collect()
}

fn warn_if_changed(known: &mut Option<String>, text: Option<String>) {
    if let Some(text) = text.as_ref().filter(|_| *known != text) {
        tracing::warn!("{text}");
    }
    *known = text;
}

fn is_peer_recently_refused(raft: &Raft, now: Instant, id: NodeId) -> bool {
    (raft.refused_peers())
        .any(|one| one.replica.id == id && now.ms_since(one.at) < REFUSAL_AGE_MAX_MS)
}

/// Returns whether the log has a voter set, no reassignment is running and this node is not known
/// to lag.
fn is_voter_set_settled(raft: &Raft) -> bool {
    let lags =
        (raft.following()).is_some_and(|own| !own.has_all_committed_records(raft.log_end_offset()));
    !lags && (raft.voters_record()).is_some_and(|record| record.reassignment.is_none())
}

fn format_voters<'a>(voters: impl IntoIterator<Item = &'a Voter>) -> String {
    let entry = |voter: &Voter| {
        if voter.endpoint.is_known() {
            format!("{}@{}", voter.key.id, voter.endpoint)
        } else {
            voter.key.id.to_string()
        }
    };
    Vec::from_iter(voters.into_iter().map(entry)).join(",")
}

/// Returns advice on how to promote this node, if it is an observer.
fn promotion_advice(raft: &Raft) -> Option<String> {
    let id = raft.node_id();
    raft.voters().get(id).is_none().then(|| {
        format!("this node observes. To make it a voter, run: quorate quorum add-voter --id {id}")
    })
}

/// Returns a warning if the configured voters differ from those in the log. The configured ones
/// could bootstrap a second quorum if they all lost their disks.
fn voter_mismatch_warning(raft: &Raft, listed: &VoterSet) -> Option<String> {
    if listed.is_empty() || has_same_voters(listed, raft.voters()) {
        return None;
    }
    let is_listed = |voter: &Voter| listed.get(voter.key.id).is_some();
    // As after `quorate recover`. A shorter list would be less safe.
    let advice = match raft.voters().voters() {
        logged if logged.len() < listed.voters().len() && logged.iter().all(is_listed) => {
            "Keep the list if the others are to vote again, and correct it otherwise"
        }
        _ => {
            "Correct the list before the next start. If that is another quorum, stop this node, \
              move its directory aside, and set quorum.name"
        }
    };
    let listed = format_voters(listed.voters());
    let logged = format_voters(raft.voters().voters());
    Some(format!(
        "this node lists the voters {listed}, but the log names {logged}. The list in the log is \
         in effect. {advice}"
    ))
}

/// Compares the ids, and the addresses that the configuration has. It may list only ids.
fn has_same_voters(listed: &VoterSet, logged: &VoterSet) -> bool {
    let is_logged = |voter: &Voter| {
        logged.get(voter.key.id).is_some_and(|logged| {
            let [listed, logged] = [&voter.endpoint, &logged.endpoint];
            !listed.is_known()
                || (listed.port == logged.port && listed.host.eq_ignore_ascii_case(&logged.host))
        })
    };
    listed.voters().len() == logged.voters().len() && listed.voters().iter().all(is_logged)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_raft::{Endpoint, ReplicaKey};

    fn voters(entries: &[(NodeId, &str, u16)]) -> VoterSet {
        let voter = |&(id, host, port): &(NodeId, &str, u16)| Voter {
            key: ReplicaKey::of(id),
            endpoint: Endpoint::new(host, port),
        };
        VoterSet::new(entries.iter().map(voter).collect())
    }

    #[test]
    fn configured_voters_are_compared_by_their_ids_and_the_addresses_that_they_have() {
        let logged = voters(&[(1, "one", 9093), (2, "two", 9093)]);
        let is_same = |listed| has_same_voters(&voters(listed), &logged);
        assert!(is_same(&[(1, "", 0), (2, "", 0)]));
        assert!(is_same(&[(1, "ONE", 9093), (2, "", 0)]));
        assert!(!is_same(&[(1, "one", 9094), (2, "", 0)]));
        assert!(!is_same(&[(1, "", 0), (3, "", 0)]));
        assert!(!is_same(&[(1, "", 0)]));
    }
}
