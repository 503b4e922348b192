//! The states of the other nodes, as their leader has heard of them in its epoch.

use super::context::Context;
use super::pace::Pace;
use quorate_raft::{Instant, NodeId, Offset, ReplicaDescription};
use quorate_wire::propose::{NodeState, PeerState, ProposeRequest};
use smallvec::SmallVec;
use std::collections::BTreeMap;

/// A node reports each second. It counts as absent after this time.
const ABSENT_MS: u64 = 2_500;
/// The state of a successor lags by less.
const SUCCESSOR_LAG_MS: u64 = 1_000;

#[derive(Default)]
struct Heard {
    is_voter: bool,
    state: Option<(Instant, NodeState)>,
    pace: Option<(Instant, Pace)>,
}

impl Heard {
    /// The pace of a voter that is present and keeps it.
    fn voter_pace(&self, now: Instant) -> Option<Pace> {
        let (at, pace) = self.pace.filter(|_| self.is_voter)?;
        (pace.keeps_pace && now.ms_since(at) < ABSENT_MS).then_some(pace)
    }
}

#[derive(Default)]
pub(super) struct Roster {
    /// By the node's id and the start id of its process.
    nodes: BTreeMap<(NodeId, u64), Heard>,
    /// When this leader began to listen.
    since: Option<Instant>,
}

impl Roster {
    /// Takes the news in a request of a node that fetches from this leader.
    pub(super) fn hear(&mut self, now: Instant, request: &mut ProposeRequest, is_voter: bool) {
        let process = (request.node_id, request.start.cast_unsigned());
        let heard = self.nodes.entry(process).or_default();
        heard.is_voter = is_voter;
        if let Some(mut state) = request.states.pop() {
            state.node_id = request.node_id;
            heard.state = Some((now, state));
        }
        if request.applied >= Offset(0) {
            let pace = Pace {
                applied: request.applied,
                lag_ms: request.lag_ms.unsigned_abs().into(),
                keeps_pace: request.keeps_pace,
            };
            heard.pace = Some((now, pace));
        }
    }

    /// Forgets the processes that are gone, and follows changes of the voters.
    pub(super) fn refresh(&mut self, cx: &Context) {
        let (now, raft) = (cx.now.instant, cx.raft());
        self.since.get_or_insert(now);
        self.nodes.retain(|&(id, start), heard| {
            let key = raft.replica_with_start(now, id, start);
            heard.is_voter = key.is_some_and(|key| raft.voters().contains(key));
            key.is_some()
        });
    }

    fn reports_of_voters(&self) -> impl Iterator<Item = &(Instant, NodeState)> {
        let voters = self.nodes.values().filter(|heard| heard.is_voter);
        voters.filter_map(|heard| heard.state.as_ref())
    }

    /// The states that the present processes of the voters have sent, and `own`.
    pub(super) fn states_of_voters(&mut self, cx: &Context, own: NodeState) -> Vec<NodeState> {
        self.refresh(cx);
        let others = self.reports_of_voters().map(|(_, state)| state.clone());
        others.chain([own]).collect()
    }

    /// The version that a voter has reported in the last `within_ms`.
    pub(super) fn version_of(&self, now: Instant, id: NodeId, within_ms: u64) -> Option<u16> {
        self.reports_of_voters()
            .find(|(at, state)| state.node_id == id && now.ms_since(*at) <= within_ms)
            .map(|(_, state)| state.version)
    }

    /// Whether each node that runs has had the time to report, in the last `within_ms`.
    pub(super) fn has_listened(&self, now: Instant, within_ms: u64) -> bool {
        let listened_ms = self.since.map_or(0, |since| now.ms_since(since));
        listened_ms.min(within_ms) >= ABSENT_MS
    }

    /// The offset beyond which a majority of the states has not come. A state that is absent or
    /// stands still counts as fast, so no single one can slow the quorum.
    pub(super) fn applied_by_majority(&self, cx: &Context, own: Pace) -> Option<Offset> {
        let others = self.nodes.values();
        let paces = others.filter_map(|heard| heard.voter_pace(cx.now.instant));
        let paces = paces.chain(own.keeps_pace.then_some(own));
        let mut applied: SmallVec<[Offset; 8]> = paces.map(|pace| pace.applied).collect();
        applied.sort_unstable();
        applied.get(cx.raft().voters().majority() - 1).copied()
    }

    /// The voters whose states keep up, with the offsets that they have reached.
    pub(super) fn successors(&self, now: Instant) -> impl Iterator<Item = (Offset, NodeId)> {
        self.nodes.iter().filter_map(move |(&(id, _), heard)| {
            let pace = heard.voter_pace(now)?;
            (pace.lag_ms < SUCCESSOR_LAG_MS).then_some((pace.applied, id))
        })
    }

    /// A voter of release 0.3, which does not say how its state keeps up.
    pub(super) fn voter_without_pace(&self, now: Instant) -> Option<NodeId> {
        self.nodes.iter().find_map(|(&(id, _), heard)| {
            let (at, _) = heard.state.as_ref()?;
            (heard.is_voter && heard.pace.is_none() && now.ms_since(*at) < ABSENT_MS).then_some(id)
        })
    }

    /// All voters, and the observers that have fetched lately. `own` is this leader.
    pub(super) fn peers(&mut self, cx: &Context, own: PeerState) -> Vec<PeerState> {
        self.refresh(cx);
        let now = cx.now.instant;
        let quorum = cx.raft().describe(now).expect("this node leads");
        let describe = |replica: &ReplicaDescription, is_voter: bool| {
            let id = replica.replica.id;
            if is_voter && id == own.node_id {
                return own.clone();
            }
            let mut processes = self.nodes.range((id, 0)..=(id, u64::MAX));
            let heard = processes.find(|(_, heard)| heard.is_voter == is_voter);
            let state = heard.and_then(|(_, heard)| heard.state.as_ref());
            let pace = heard.and_then(|(_, heard)| heard.pace);
            PeerState {
                node_id: id,
                is_voter,
                leads: false,
                is_reachable: (replica.last_fetch).is_some_and(|at| now.ms_since(at) < ABSENT_MS),
                log_end: replica.log_end_offset.unwrap_or(Offset(-1)),
                applied: pace.map_or(Offset(-1), |(_, pace)| pace.applied),
                version: state.map_or(0, |(_, state)| state.version),
                fault: state.map_or(0, |(_, state)| state.fault),
            }
        };
        let voters = quorum.voters.iter().map(|one| describe(one, true));
        let observers = quorum.observers.iter().map(|one| describe(one, false));
        voters.chain(observers).collect()
    }
}
