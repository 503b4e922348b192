//! Admission control for this node's proposals.
//!
//! Proposals wait in call order until the flow control window has capacity (`window.rs`) and the
//! state machine version they need is active. A queued proposal has not left the node, so any
//! failure here guarantees that it was not committed. Under overload, rejecting a proposal here is
//! therefore better than letting it time out later with an unknown outcome.
//!
//! Large proposals also need room in the bulk window (`bulk_proposals.rs`).
//!
//! Each node has its own window. A limit at the leader would leave the outcome of rejected
//! proposals unknown, and would let one node crowd out the others.

use super::bulk_proposals::BulkProposals;
use super::context::{Context, Leadership};
use super::pace::NodeApplyProgress;
use super::proposals::{PendingProposal, Proposals};
use super::reads::LinearizableReads;
use super::versions::VersionTracker;
use super::window::{self, FlowControlWindow};
use crate::error::Error;
use quorate_raft::{Instant, Offset};
use std::collections::VecDeque;

/// Time that a committed proposal may stay unapplied before `apply` is considered the bottleneck.
const APPLY_OVERLOAD_THRESHOLD_MS: u64 = 200;
/// The number of nodes assumed to propose at this node's rate when estimating the apply backlog.
const ASSUMED_PROPOSER_COUNT: u64 = 3;
const APPLY_TOO_SLOW_MESSAGE: &str = "the state machine applies commands more slowly than they \
                        arrive. Lower the proposal rate, or make apply faster";

/// The stage of the check whether the state machine version that a proposal requires is active.
///
/// The check works like a linearizable read, so that a node with a stale log does not wrongly
/// reject the proposal.
#[derive(Clone, Copy)]
enum VersionCheckStage {
    /// No check is needed, because the version is active or will be activated automatically.
    Needless,
    /// Waiting for the leader to confirm the read with this sequence number.
    Round(u64),
    /// Waiting until the log up to this offset has been queued for the state machine.
    Log(Offset),
}

/// How a queued proposal relates to the bulk window.
#[derive(Clone, Copy, PartialEq)]
enum BulkStatus {
    /// An ordered proposal, which is classified when it is first in the queue.
    Undecided,
    Small,
    /// An unordered proposal that has already waited for its room.
    HasRoom,
}

pub(super) struct QueuedProposal {
    proposal: PendingProposal,
    bulk_status: BulkStatus,
    required_version: u16,
    version_check: VersionCheckStage,
    /// The time from which the proposal is rejected if the state machine is overloaded. It lies
    /// halfway through the proposal's timeout, which leaves the other half for committing and
    /// applying.
    reject_if_overloaded_at: Instant,
}

/// How far this node and the other voters have applied the log. Flow control uses this to decide
/// whether to accept more proposals.
pub(super) struct QuorumApplyProgress {
    pub local_progress: NodeApplyProgress,
    /// The applied offset of the median voter, if known. A majority of the voters has applied no
    /// further than this offset.
    pub majority_applied_offset: Option<Offset>,
    /// The offset up to which batches have been queued for the local state machine.
    pub apply_queue_end_offset: Offset,
}

#[derive(Default)]
pub(super) struct AdmissionControl {
    queued_proposals: VecDeque<QueuedProposal>,
    pub flow_control_window: FlowControlWindow,
    pub bulk_proposals: BulkProposals<QueuedProposal>,
    /// Whether `queued_proposals` has an entry with [`BulkStatus::HasRoom`]. The window does not
    /// count that entry yet, so there may be only one.
    has_promoted_bulk: bool,
    /// When to check again whether queued proposals can proceed. Polling is needed because applying
    /// a batch does not wake the event loop.
    pub retry_at: Option<Instant>,
    /// Whether the first queued proposal is waiting for other voters to apply earlier proposals.
    pub awaits_majority_apply: bool,
    /// The shutdown deadline, if the node is stopping.
    pub shutdown_deadline: Option<Instant>,
}

impl AdmissionControl {
    pub(super) fn is_empty(&self) -> bool {
        self.queued_proposals.is_empty() && self.bulk_proposals.unordered.is_empty()
    }

    pub(super) fn enqueue_proposal(
        &mut self,
        cx: &Context,
        proposal: PendingProposal,
        (needs_version, is_ordered): (u16, bool),
        (versions, reads): (&VersionTracker, &mut LinearizableReads),
        proposals: &Proposals,
    ) {
        if let Some(error) = proposal.fencing_error(Leadership::from_raft(cx.raft())) {
            return proposal.result_promise.fail(error);
        }
        let oldest = cx.config.state_machine_spec.oldest_version.unwrap_or(1);
        let version_check = if needs_version > versions.active_version.max(oldest) {
            VersionCheckStage::Round(reads.enqueue(None))
        } else {
            VersionCheckStage::Needless
        };
        let now = cx.now.instant;
        let bytes = proposal.batch.len();
        let bulk_status = if is_ordered {
            BulkStatus::Undecided
        } else if self.bulk_proposals.admit_as_small(bytes, proposals) {
            BulkStatus::Small
        } else {
            BulkStatus::HasRoom
        };
        let queued = QueuedProposal {
            bulk_status,
            reject_if_overloaded_at: Instant(now.0 + (proposal.deadline.0 - now.0) / 2),
            required_version: needs_version.max(oldest),
            version_check,
            proposal,
        };
        if bulk_status == BulkStatus::HasRoom {
            self.bulk_proposals.unordered.push(bytes, queued);
        } else {
            self.queued_proposals.push_back(queued);
        }
    }

    /// Moves the next unordered bulk proposal to the main queue if the bulk window has room for it.
    #[inline(never)]
    fn promote_bulk_proposal(&mut self, now: Instant) {
        let bulk = &mut self.bulk_proposals;
        let has_room = |next: &QueuedProposal| bulk.window.has_room(now, next.proposal.batch.len());
        if !self.has_promoted_bulk && bulk.unordered.first().is_some_and(has_room) {
            self.queued_proposals.extend(bulk.unordered.pop());
            self.has_promoted_bulk = true;
        }
    }

    /// Admits or rejects queued proposals in order, stopping at the first that must wait.
    pub(super) fn admit_queued_proposals(
        &mut self,
        cx: &Context,
        states: &QuorumApplyProgress,
        (versions, reads): (&VersionTracker, &LinearizableReads),
        proposals: &mut Proposals,
    ) {
        let now = cx.now.instant;
        let own = states.local_progress;
        let applied = states.majority_applied_offset.unwrap_or(own.applied_offset);
        self.flow_control_window
            .release_applied_proposals(now, applied.min(own.applied_offset));
        (self.retry_at, self.awaits_majority_apply) = (None, false);
        let apply_ns = cx.shared_progress.average_apply_ns();
        let base = window::base_window_size(apply_ns);
        self.bulk_proposals.release_settled(now, proposals);
        loop {
            if !self.bulk_proposals.unordered.is_empty() {
                self.promote_bulk_proposal(now);
            }
            let Some(first) = self.queued_proposals.front_mut() else {
                return;
            };
            let bytes = first.proposal.batch.len();
            let mut is_bulk = first.bulk_status == BulkStatus::HasRoom;
            // A proposal sent too late would time out with an unknown outcome. Other nodes add to
            // the backlog too.
            let open = (proposals.len() + self.flow_control_window.len()) as u64;
            let work_ms = apply_ns.unwrap_or(0).saturating_mul(open) / 1_000_000;
            let deadline = first
                .proposal
                .deadline
                .min(self.shutdown_deadline.unwrap_or(Instant(u64::MAX)));
            let is_in_time =
                own.lag_ms + ASSUMED_PROPOSER_COUNT * work_ms <= deadline.ms_since(now);
            let refusal = if first.required_version > versions.active_version.max(1) {
                let Some(refusal) =
                    first.inactive_version_error(versions, reads, states.apply_queue_end_offset)
                else {
                    return;
                };
                Some(refusal)
            } else if is_in_time && self.flow_control_window.has_capacity(base, proposals.len()) {
                if first.bulk_status == BulkStatus::Undecided
                    && !self.bulk_proposals.take_allowance(bytes, proposals)
                {
                    // The commit that makes room also starts another iteration.
                    if !self.bulk_proposals.window.has_room(now, bytes) {
                        return;
                    }
                    is_bulk = true;
                }
                None
            } else {
                let oldest = self.flow_control_window.oldest_unapplied_proposal();
                let waited_ms = oldest.map_or(0, |(_, at)| now.ms_since(at));
                let is_slow = !is_in_time || waited_ms >= APPLY_OVERLOAD_THRESHOLD_MS;
                if !is_slow || now < first.reject_if_overloaded_at {
                    self.retry_at = oldest.map(|_| now.plus_ms((waited_ms / 32).clamp(1, 20)));
                    self.awaits_majority_apply =
                        oldest.is_some_and(|(end, _)| end <= own.applied_offset);
                    return;
                }
                Some(Error::NotCommitted(APPLY_TOO_SLOW_MESSAGE.to_owned()))
            };
            let QueuedProposal {
                proposal,
                bulk_status,
                ..
            } = self.queued_proposals.pop_front().expect("it was the first");
            self.has_promoted_bulk &= bulk_status != BulkStatus::HasRoom;
            match refusal {
                Some(error) => proposal.result_promise.fail(error),
                None if is_bulk => {
                    let before = proposals.last_assigned_sequence();
                    proposals.enqueue_proposal(cx, proposal);
                    if proposals.last_assigned_sequence() > before {
                        self.bulk_proposals
                            .window
                            .on_admitted(now, before + 1, bytes);
                    }
                }
                None => proposals.enqueue_proposal(cx, proposal),
            }
        }
    }

    /// Fails the proposals whose `required_leader_epoch` is an epoch that this node no longer
    /// leads.
    pub(super) fn on_leader_change(&mut self, view: Leadership) {
        self.bulk_proposals.window.on_leader_change();
        self.fail_matching_proposals(|proposal| proposal.fencing_error(view));
    }

    /// Fails each waiting proposal for which `error` returns an error.
    fn fail_matching_proposals(&mut self, error: impl Fn(&PendingProposal) -> Option<Error>) {
        let is_kept = |QueuedProposal { proposal, .. }: &QueuedProposal| {
            let failed = error(proposal).map(|error| proposal.result_promise.fail(error));
            failed.is_none()
        };
        self.queued_proposals.retain(is_kept);
        self.bulk_proposals.unordered.retain(is_kept);
        self.has_promoted_bulk &=
            (self.queued_proposals.iter()).any(|one| one.bulk_status == BulkStatus::HasRoom);
    }

    /// Fails the proposals that have timed out, and returns the next deadline.
    pub(super) fn fail_timed_out_proposals(
        &mut self,
        now: Instant,
        error: &Error,
    ) -> Option<Instant> {
        self.fail_matching_proposals(|proposal| (proposal.deadline <= now).then(|| error.clone()));
        self.queued_proposals
            .iter()
            .chain(self.bulk_proposals.unordered.values())
            .map(|one| one.proposal.deadline)
            .min()
    }
}

impl QueuedProposal {
    /// Returns a `NeedsVersion` error if the state machine version that this proposal requires was
    /// not active at the time of the call. Returns `None` until that is certain.
    fn inactive_version_error(
        &mut self,
        versions: &VersionTracker,
        reads: &LinearizableReads,
        fed: Offset,
    ) -> Option<Error> {
        if let VersionCheckStage::Round(number) = self.version_check {
            self.version_check = VersionCheckStage::Log(reads.read_index_for_sequence(number)?);
        }
        let has_log = matches!(self.version_check, VersionCheckStage::Log(end) if end <= fed);
        let active = versions.version_after_queued_batches()?;
        (has_log && active < self.required_version).then_some(Error::NeedsVersion {
            needed: self.required_version,
            active,
        })
    }
}
