//! Operator-facing descriptions of peers with a different log history, a different quorum name or
//! an outdated release.

use super::refused::format_address;
use quorate_raft::{HistoryId, PeerRejectionReason, RejectedPeer};
use quorate_wire::problems::{Problem, ProblemKind};

const HISTORY_MISMATCH_ADVICE: &str = "Neither log is changed. Find out which log has your \
                      records. Stop the nodes of the other log, move their data directories aside, \
                      and start them as new nodes (see \"Two histories\" in docs/repair.md)";

/// Formats a log history id for messages to the operator.
#[must_use]
pub fn format_history_id(history: HistoryId) -> String {
    match history {
        HistoryId {
            restore_origin_id: 0,
            id: 0,
        } => "a history without an id".to_owned(),
        HistoryId { id: 0, .. } => "a history that began with a restore or a recovery".to_owned(),
        HistoryId { id, .. } => format!("history {id:016x}"),
    }
}

/// Converts a peer that was rejected for its log history, quorum name or release into a problem.
#[must_use]
pub fn rejected_peer_problem(rejected: &RejectedPeer) -> Problem {
    let text = match rejected.mismatch {
        PeerRejectionReason::History { own, other }
            if own.restore_origin_id != other.restore_origin_id
                && own.restore_origin_id.min(other.restore_origin_id) > 0
                && (own.id, other.id) == (0, 0) =>
        {
            "its log has another history: it and this node come from different backups or \
             recoveries. Restart all voters with the same file in --from. With `quorate format`, \
             format them again with the same backup and the same --offset-gap"
                .to_owned()
        }
        PeerRejectionReason::History { own, other }
            if own.restore_origin_id != other.restore_origin_id
                && own.restore_origin_id.min(other.restore_origin_id) > 0 =>
        {
            format!(
                "its log has another history: it and this node come from different backups or \
             recoveries. All voters need the same backup and the same --offset-gap. \
             {HISTORY_MISMATCH_ADVICE}"
            )
        }
        PeerRejectionReason::History { own, other } => format!(
            "its log has another history: it has {}, and this node has {}. A first voter was \
             formatted again, or one side was restored or recovered. {HISTORY_MISMATCH_ADVICE}",
            format_history_id(other),
            format_history_id(own)
        ),
        PeerRejectionReason::LacksCommitted { committed } => format!(
            "it is a leader, but lacks records before offset {committed} that this node knows to \
             be committed. So its log has another history, for example because voters were rolled \
             back to snapshots of their volumes. {HISTORY_MISMATCH_ADVICE}"
        ),
        PeerRejectionReason::Name => {
            "its quorum has another name. Correct the address, or give the new node \
                           the quorum.name or --initial-cluster-token of its quorum"
                .to_owned()
        }
        PeerRejectionReason::UnlistedAddress => {
            "it belongs to an existing quorum, but this new node does not list its host name. A \
             listed name may still lead to an old IP address, so the node waits. If that lasts for \
             two minutes, the node joins that quorum"
                .to_owned()
        }
        PeerRejectionReason::Misdirected => {
            "it has other voters, and has called this node at an address that this quorum does not \
             list. It probably belongs to a clone of this quorum. Neither log is changed. Correct \
             the host name that leads here"
                .to_owned()
        }
        PeerRejectionReason::Outgrown => {
            "it has continued this node's log with more voters, so this node's directory is an \
             outdated copy. This node stops"
                .to_owned()
        }
        PeerRejectionReason::GrownClone => {
            "it has voters that this quorum has never had, so it probably belongs to a clone of \
             this quorum. Neither log is changed. Remove this node's address from its --join or \
             --voters"
                .to_owned()
        }
        PeerRejectionReason::NotJoined => {
            "it leads the log that this node has, but the addresses in --join (or \
             controller.quorum.bootstrap.servers) lead to another leader. One quorum is probably a \
             copy of the other. If those addresses are right, move this node's data directory \
             aside, and start it as a new node. Otherwise correct them"
                .to_owned()
        }
        PeerRejectionReason::UnsupportedRelease => {
            "it runs a release before 0.8.0, with which this node cannot work. Either roll all \
             nodes to 0.8.0 first, including this one, or stop all nodes and upgrade them \
             together (see docs/upgrade.md)"
                .to_owned()
        }
        PeerRejectionReason::UnreadableLog { needed } => format!(
            "its release cannot read log version {needed}, which this quorum uses, so it gets no \
             records. Upgrade that node"
        ),
    };
    Problem::new(
        ProblemKind::Refused,
        rejected.id,
        format_address(rejected.endpoint.as_ref()),
        text,
    )
}
