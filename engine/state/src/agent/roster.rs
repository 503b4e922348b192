//! The leader's record of the versions, hashes and apply progress that other nodes have reported in
//! its epoch.

use super::context::Context;
use super::pace::NodeApplyProgress;
use quorate_raft::{Instant, NodeId, Offset, ReplicaDescription};
use quorate_wire::propose::{NodeState, PeerState, ProposeRequest};
use smallvec::SmallVec;
use std::collections::BTreeMap;

/// Time without a status report after which the leader considers a node down. Nodes report every
/// second.
const NODE_DOWN_AFTER_MS: u64 = 2_500;
/// The limit on how far a voter's state machine may lag if the voter is to take over leadership.
const SUCCESSOR_APPLY_LAG_MAX_MS: u64 = 1_000;

#[derive(Default)]
struct NodeReport {
    is_voter: bool,
    last_reported_state: Option<(Instant, NodeState)>,
    last_apply_progress: Option<(Instant, NodeApplyProgress)>,
}

impl NodeReport {
    /// Returns how far this voter has applied the log.
    ///
    /// Returns `None` for an observer and for a voter without a recent report. Also returns `None`
    /// if the voter's state machine is starting up, stalled or loading a snapshot.
    fn voter_apply_progress(&self, now: Instant) -> Option<NodeApplyProgress> {
        let (at, pace) = self.last_apply_progress.filter(|_| self.is_voter)?;
        (pace.is_keeping_up && now.ms_since(at) < NODE_DOWN_AFTER_MS).then_some(pace)
    }
}

#[derive(Default)]
pub(super) struct PeerReports {
    /// The latest status that each node has reported to this leader. The key is the node id and an
    /// id that changes whenever the node restarts.
    reports_by_node: BTreeMap<(NodeId, u64), NodeReport>,
    /// When this leader started to collect status reports from the other nodes.
    collecting_reports_since: Option<Instant>,
}

impl PeerReports {
    /// Records the status and apply progress that a node included in its Propose request.
    pub(super) fn record_report(
        &mut self,
        now: Instant,
        request: &mut ProposeRequest,
        is_voter: bool,
    ) {
        let process = (request.node_id, request.start.cast_unsigned());
        let heard = self.reports_by_node.entry(process).or_default();
        heard.is_voter = is_voter;
        if let Some(mut state) = request.states.pop() {
            state.node_id = request.node_id;
            heard.last_reported_state = Some((now, state));
        }
        if request.applied >= Offset(0) {
            let pace = NodeApplyProgress {
                applied_offset: request.applied,
                lag_ms: request.lag_ms.unsigned_abs().into(),
                is_keeping_up: request.keeps_pace,
            };
            heard.last_apply_progress = Some((now, pace));
        }
    }

    /// Drops the status reports of processes that no longer fetch from this leader, and updates
    /// which nodes are voters.
    pub(super) fn sync_with_membership(&mut self, cx: &Context) {
        let now = cx.now.instant;
        let raft = cx.raft();
        self.collecting_reports_since.get_or_insert(now);
        self.reports_by_node.retain(|&(id, start), heard| {
            let key = raft.find_replica_by_start_id(now, id, start);
            heard.is_voter = key.is_some_and(|key| raft.voters().contains(key));
            key.is_some()
        });
    }

    fn voter_reports(&self) -> impl Iterator<Item = &(Instant, NodeState)> {
        let voters = self.reports_by_node.values().filter(|heard| heard.is_voter);
        voters.filter_map(|heard| heard.last_reported_state.as_ref())
    }

    /// Returns the version and state hashes last reported by each other voter, followed by this
    /// leader's `own`.
    pub(super) fn voter_states(&mut self, cx: &Context, own: NodeState) -> Vec<NodeState> {
        self.sync_with_membership(cx);
        let others = self.voter_reports().map(|(_, state)| state.clone());
        others.chain([own]).collect()
    }

    /// Returns the application version of voter `id`, if it has reported within the last
    /// `within_ms`.
    pub(super) fn reported_voter_version(
        &self,
        now: Instant,
        id: NodeId,
        within_ms: u64,
    ) -> Option<u16> {
        self.voter_reports()
            .find(|(at, state)| state.node_id == id && now.ms_since(*at) <= within_ms)
            .map(|(_, state)| state.version)
    }

    /// Returns whether the leader has waited long enough to consider a silent node down.
    ///
    /// `within_ms` is how long the caller has waited for status reports. Only the part since this
    /// leader began collecting reports counts, and it must be at least `NODE_DOWN_AFTER_MS`.
    pub(super) fn has_report_wait_elapsed(&self, now: Instant, within_ms: u64) -> bool {
        let listened_ms = self
            .collecting_reports_since
            .map_or(0, |since| now.ms_since(since));
        listened_ms.min(within_ms) >= NODE_DOWN_AFTER_MS
    }

    /// Returns the applied offset that is used to throttle proposals.
    ///
    /// Voters that are down, stalled or still catching up are left out, so that they cannot
    /// throttle the quorum. The result is the n-th lowest applied offset of the remaining voters,
    /// where n is the size of a majority of all voters (2 of 3, or 3 of 4 or 5). Returns `None` if
    /// fewer than n voters remain.
    pub(super) fn majority_applied_offset(
        &self,
        cx: &Context,
        own: NodeApplyProgress,
    ) -> Option<Offset> {
        let others = self.reports_by_node.values();
        let paces = others.filter_map(|heard| heard.voter_apply_progress(cx.now.instant));
        let paces = paces.chain(own.is_keeping_up.then_some(own));
        let mut applied: SmallVec<Offset, 8> = paces.map(|pace| pace.applied_offset).collect();
        applied.sort_unstable();
        applied.get(cx.raft().voters().majority() - 1).copied()
    }

    /// Returns the voters that are eligible for a leadership transfer, with their applied offsets.
    pub(super) fn leader_transfer_candidates(
        &self,
        now: Instant,
    ) -> impl Iterator<Item = (Offset, NodeId)> {
        self.reports_by_node
            .iter()
            .filter_map(move |(&(id, _), heard)| {
                let pace = heard.voter_apply_progress(now)?;
                (pace.lag_ms < SUCCESSOR_APPLY_LAG_MAX_MS).then_some((pace.applied_offset, id))
            })
    }

    /// Describes all voters and recently active observers. `own` is the entry for this leader.
    pub(super) fn describe_peers(&mut self, cx: &Context, own: PeerState) -> Vec<PeerState> {
        self.sync_with_membership(cx);
        let now = cx.now.instant;
        let quorum = cx.raft().describe(now).expect("this node leads");
        let describe = |replica: &ReplicaDescription, is_voter: bool| {
            let id = replica.replica.id;
            if is_voter && id == own.node_id {
                return own.clone();
            }
            let mut processes = self.reports_by_node.range((id, 0)..=(id, u64::MAX));
            let heard = processes.find(|(_, heard)| heard.is_voter == is_voter);
            let state = heard.and_then(|(_, heard)| heard.last_reported_state.as_ref());
            let pace = heard.and_then(|(_, heard)| heard.last_apply_progress);
            PeerState {
                node_id: id,
                is_voter,
                leads: false,
                is_reachable: (replica.last_fetch)
                    .is_some_and(|at| now.ms_since(at) < NODE_DOWN_AFTER_MS),
                log_end: replica.log_end_offset.unwrap_or(Offset(-1)),
                applied: pace.map_or(Offset(-1), |(_, pace)| pace.applied_offset),
                version: state.map_or(0, |(_, state)| state.version),
                fault: state.map_or(0, |(_, state)| state.fault),
            }
        };
        let voters = quorum.voters.iter().map(|one| describe(one, true));
        let observers = quorum.observers.iter().map(|one| describe(one, false));
        voters.chain(observers).collect()
    }
}
