//! Bootstrap diagnostics for `quorum.founding=all`: which voters the node is waiting for, why it
//! does not vote, and whether its configured voter list is out of date. Under the other
//! bootstrap rules, only a restored node reports what it waits for.

use super::{LoopError, RaftLoop};
use quorate_problems::{Problem, ProblemKind};
use quorate_raft::{Awaited, Instant, Mismatch, NodeId, Raft, Voter, VoterSet};
use quorate_replica::Now;
use quorate_replica::member::Stage;
use std::collections::BTreeSet;

/// Interval between bootstrap checks, and the delay before the first one.
const CHECK_INTERVAL_MS: u64 = 500;

/// Interval at which an unchanged waiting message is logged again.
const LOG_REPEAT_MS: u64 = 60_000;

/// Maximum age of a peer rejection that is still considered. An older one may predate the peer's
/// restart.
const REFUSAL_AGE_MAX_MS: u64 = 5_000;

const OTHER_LIST: &str = "its list of first voters differs from this node's, so no quorum begins. \
                          Give all nodes the same ids and addresses, and restart the wrong ones";

const NOT_FOUNDING: &str = "it does not wait to begin a quorum with all voters. It has records, \
                            has heard of a quorum, or runs without quorum.founding=all";

/// The bootstrap diagnostics already logged, kept to avoid repeats.
pub(super) struct LoggedDiagnostics {
    /// The voters of the configuration, if all of them must be present.
    required_voters: Option<VoterSet>,
    /// Whether the node started with a tentative restore (see `start::restore`).
    is_restoring: bool,
    looked_at: Option<Instant>,
    wait: Option<(String, Instant)>,
    role: Option<String>,
    difference: Option<String>,
    /// The nodes that were reported as problems.
    refused_nodes: Vec<NodeId>,
    /// The nodes that bootstrap was waiting for at the previous check.
    awaited_nodes: Vec<(NodeId, Awaited)>,
}

impl RaftLoop {
    /// Enables bootstrap diagnostics if `listed` holds the voters that must all be present, or if
    /// the log began with a restore.
    pub(crate) fn with_first_voters(
        mut self,
        listed: Option<VoterSet>,
        is_restoring: bool,
    ) -> Self {
        let is_restored = self.member.replica.raft().history().origin != 0;
        self.bootstrap_diagnostics = (listed.is_some() || is_restored).then(|| LoggedDiagnostics {
            required_voters: listed,
            is_restoring,
            looked_at: None,
            wait: None,
            role: None,
            difference: None,
            refused_nodes: Vec::new(),
            awaited_nodes: Vec::new(),
        });
        self
    }

    pub(super) fn report_bootstrap(&mut self, time: Now) {
        let (Some(reports), now) = (&mut self.bootstrap_diagnostics, time.instant) else {
            return;
        };
        if let Some(lockout) = &self.lockout
            && reports.is_restoring
            && self.member.replica.raft().has_voters_in_log()
        {
            lockout.guard.set_tentative_users(false);
        }
        if now.ms_since(*reports.looked_at.get_or_insert(now)) < CHECK_INTERVAL_MS {
            return;
        }
        reports.looked_at = Some(now);
        let raft = self.member.replica.raft();
        let problems = &self.processes.problems;
        if reports.is_restoring && self.member.stage() == Stage::Running {
            let voters = voters_of_established_quorum(raft);
            if !voters.is_empty() {
                let cluster_id = self.raft_service.cluster_id().to_owned();
                return self.fail(time, LoopError::WrongCluster { cluster_id, voters });
            }
        }
        let awaited = raft.awaited_voters(now);
        let before = std::mem::replace(&mut reports.awaited_nodes, awaited.clone());
        let causes = awaited.iter().filter_map(|(id, why)| match why {
            // The peer's voter ids differ, which is already reported with both lists.
            _ if is_refused(raft, now, *id) => None,
            Awaited::Silent => None,
            // The peer may have just bootstrapped this same quorum.
            Awaited::NotFounding if !before.contains(&(*id, *why)) => None,
            Awaited::OtherList => Some((*id, OTHER_LIST)),
            Awaited::NotFounding => Some((*id, NOT_FOUNDING)),
        });
        let causes: Vec<_> = causes.collect();
        for id in reports.refused_nodes.drain(..) {
            if causes.iter().all(|(other, _)| *other != id) {
                problems.resolve(ProblemKind::Refused, id);
            }
        }
        for (id, text) in causes {
            let address = raft.address_of(id).map(ToString::to_string);
            let address = address.unwrap_or_else(|| "an unlisted address".to_owned());
            problems.report(now, Problem::new(ProblemKind::Refused, id, address, text));
            reports.refused_nodes.push(id);
        }
        reports.log_wait(now, self.member.replica.bootstrap_wait(now));
        if let Some(listed) = &reports.required_voters
            && is_voter_set_settled(raft)
        {
            warn_if_changed(&mut reports.role, promotion_advice(raft));
            warn_if_changed(&mut reports.difference, difference(raft, listed));
        }
    }
}

impl LoggedDiagnostics {
    fn log_wait(&mut self, now: Instant, text: Option<String>) {
        let is_known = |(known, at): &(String, Instant)| {
            Some(known) == text.as_ref() && now.ms_since(*at) < LOG_REPEAT_MS
        };
        if !self.wait.as_ref().is_some_and(is_known) {
            self.wait = text.map(|text| (text, now));
            if let Some((text, _)) = &self.wait {
                tracing::warn!("{text}");
            }
        }
    }
}

/// Returns the listed voters that belong to an established quorum, while this node's own quorum has
/// not begun.
fn voters_of_established_quorum(raft: &Raft) -> BTreeSet<NodeId> {
    if raft.has_voters_in_log() || raft.history().id != 0 {
        return BTreeSet::new();
    }
    raft.rejected()
        .iter()
        .filter(|one| matches!(one.mismatch, Mismatch::History { other, .. } if other.id != 0))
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

fn is_refused(raft: &Raft, now: Instant, id: NodeId) -> bool {
    (raft.refused_peers())
        .any(|one| one.replica.id == id && now.ms_since(one.at) < REFUSAL_AGE_MAX_MS)
}

/// Returns whether the log has a voter set, no reassignment is running and this node is not known
/// to lag.
fn is_voter_set_settled(raft: &Raft) -> bool {
    let lags = (raft.following()).is_some_and(|own| !own.has_committed(raft.log_end_offset()));
    !lags && (raft.voters_record()).is_some_and(|record| record.reassignment.is_none())
}

fn list<'a>(voters: impl IntoIterator<Item = &'a Voter>) -> String {
    let entry = |voter: &Voter| format!("{}@{}", voter.key.id, voter.endpoint);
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
fn difference(raft: &Raft, listed: &VoterSet) -> Option<String> {
    let is_listed = |voter: &Voter| listed.get(voter.key.id).is_some();
    // As after `quorate recover`. A shorter list would be less safe.
    let advice = match raft.voters().voters() {
        logged if logged.len() < listed.voters().len() && logged.iter().all(is_listed) => {
            "Keep the list if the others are to vote again, and correct it otherwise"
        }
        _ => {
            "Correct the list before the next start. If that is another quorum, stop this node, \
              empty its directory, and set quorum.name"
        }
    };
    let listed = list(listed.voters());
    let logged = list(raft.voters().voters());
    (!listed.is_empty() && !listed.eq_ignore_ascii_case(&logged)).then(|| {
        format!(
            "this node lists the voters {listed}, but the log names {logged}. The list in the log \
             is in effect. {advice}"
        )
    })
}
