//! Operator-facing descriptions of peers with a different log history, a different quorum name or
//! an outdated release.

use crate::refused::address;
use crate::{Problem, ProblemKind};
use quorate_raft::{HistoryId, Mismatch, Rejected};

const ADVICE: &str = "Neither log is changed. Find out which log has your records. Stop the nodes \
                      of the other log, and format them as new nodes (see \"Two histories\" in \
                      docs/repair.md)";

/// Formats a log history id for messages to the operator.
#[must_use]
pub fn history_name(history: HistoryId) -> String {
    match history {
        HistoryId { origin: 0, id: 0 } => "a history without an id".to_owned(),
        HistoryId { id: 0, .. } => "a history that began with a restore or a recovery".to_owned(),
        HistoryId { id, .. } => format!("history {id:016x}"),
    }
}

/// Converts a peer that was rejected for its log history, quorum name or release into a problem.
#[must_use]
pub fn problem(rejected: &Rejected) -> Problem {
    let text = match rejected.mismatch {
        Mismatch::History { own, other }
            if own.origin != other.origin
                && own.origin.min(other.origin) > 0
                && (own.id, other.id) == (0, 0) =>
        {
            "its log has another history: it and this node come from different backups or \
             recoveries. Restart all voters with the same file in --from. With `quorate format`, \
             format them again with the same backup and the same --offset-gap"
                .to_owned()
        }
        Mismatch::History { own, other }
            if own.origin != other.origin && own.origin.min(other.origin) > 0 =>
        {
            format!(
                "its log has another history: it and this node come from different backups or \
             recoveries. All voters need the same backup and the same --offset-gap. {ADVICE}"
            )
        }
        Mismatch::History { own, other } => format!(
            "its log has another history: it has {}, and this node has {}. A first voter was \
             formatted again, or one side was restored or recovered. {ADVICE}",
            history_name(other),
            history_name(own)
        ),
        Mismatch::LacksCommitted { committed } => format!(
            "it is a leader, but lacks records before offset {committed} that this node knows to \
             be committed. So its log has another history. {ADVICE}"
        ),
        Mismatch::Name => "its quorum has another name. Correct the address, or give the new node \
                           the quorum.name or --initial-cluster-token of its quorum"
            .to_owned(),
        Mismatch::Release { needed } => format!(
            "its release cannot read log version {needed}, which this quorum uses, so it gets no \
             records. Upgrade that node"
        ),
    };
    Problem::new(
        ProblemKind::Refused,
        rejected.id,
        address(rejected.endpoint.as_ref()),
        text,
    )
}
