//! Holds a new voter back until every voter that stays could admit it after a restart.
//!
//! A voter that has missed a node's right or password refuses that node's vote requests, so a
//! majority of the two could elect no leader. The node cannot prove its right itself, because
//! neither a certificate nor a claim may give a vote. The leader therefore waits until the other
//! voters have stored the right, or until the operator leaves them out.
//!
//! The Raft core only learns which nodes are cleared. It promotes no other node.

use super::broker::Broker;
use super::refusals::format_node_ids;
use crate::now::Now;
use crate::replica::Replica;
use quorate_raft::{NodeId, ReplicaDescription};
use quorate_security::NodeAuthSource;
use quorate_wire::problems::{Problem, ProblemKind};

/// How long a reassignment is held back before that is a problem. Running voters need a moment to
/// fetch a new rule.
const REPORT_DELAYED_PROMOTION_MS: u64 = 1_000;

impl Broker {
    /// Returns why this leader must not make `node` a voter yet, with the remedy.
    pub(super) fn promotion_blocked_reason(
        &self,
        now: Now,
        replica: &Replica,
        node: NodeId,
    ) -> Option<String> {
        let guard = self
            .options
            .access_control
            .as_ref()
            .filter(|guard| guard.has_peer_access_control())?;
        let raft = replica.raft();
        let source = guard.node_auth_source(node);
        if source == NodeAuthSource::OwnFiles {
            return Some(format!(
                "node {node} cannot become a voter yet, because only the leader's files have its \
                 permission or password. Add them with `quorate acl add` and `quorate user add`"
            ));
        }
        let would_admit = |voter: &ReplicaDescription| {
            let has_log =
                voter.log_end_offset >= Some(self.access_table_publisher.access_records_end());
            let has_same = guard.voter_has_same_settings(voter.replica.id);
            match source {
                NodeAuthSource::Everyone | NodeAuthSource::OwnFiles => true,
                // A voter that this leader has never heard from may have older settings.
                NodeAuthSource::Settings => has_same.unwrap_or(voter.log_end_offset.is_some()),
                NodeAuthSource::Files => {
                    has_same == Some(true) || self.endpoint_directory.is_kafka(voter.replica.id)
                }
                NodeAuthSource::Log => has_log,
                NodeAuthSource::SettingsAndLog => has_log && has_same != Some(false),
            }
        };
        let voters = raft.describe(now.instant)?.voters;
        let lacking: Vec<NodeId> = voters
            .iter()
            .filter(|voter| ![node, raft.node_id()].contains(&voter.replica.id))
            .filter(|voter| !raft.is_voter_being_removed(voter.replica) && !would_admit(voter))
            .map(|voter| voter.replica.id)
            .collect();
        let remedy = match source {
            NodeAuthSource::Log => "Start them",
            _ => "Start them with the leader's users, ACLs and super.users",
        };
        (!lacking.is_empty()).then(|| {
            format!(
                "node {node} cannot become a voter yet, because these voters may lack its \
                 permission or password and would refuse it in an election: {}. {remedy}, or \
                 reassign without them and add them again later",
                format_node_ids(&lacking)
            )
        })
    }

    /// Tells the Raft core which targets of a reassignment it may promote, and reports the others.
    pub(super) fn update_promotable_nodes(&mut self, now: Now, replica: &mut Replica) {
        if !self
            .options
            .access_control
            .as_ref()
            .is_some_and(|guard| guard.has_peer_access_control())
        {
            return;
        }
        let raft = replica.raft();
        let problems = &self.options.problems;
        let reassignment = raft
            .voters_record()
            .and_then(|record| record.reassignment.as_ref());
        let targets = reassignment
            .iter()
            .flat_map(|reassignment| &reassignment.target);
        let before = std::mem::take(&mut self.delayed_voter_promotions);
        let mut cleared = Vec::new();
        for target in targets.filter(|target| !raft.voters().contains(**target)) {
            // Only a leader knows the endpoint, and only after the node has authenticated.
            let Some(address) = raft.endpoint_of(*target) else {
                continue;
            };
            let Some(obstacle) = self.promotion_blocked_reason(now, replica, target.id) else {
                cleared.push(target.id);
                continue;
            };
            let known = before.iter().find(|(id, _)| *id == target.id);
            let since = known.map_or(now.instant, |(_, since)| *since);
            self.delayed_voter_promotions.push((target.id, since));
            if now.instant.ms_since(since) >= REPORT_DELAYED_PROMOTION_MS {
                let problem =
                    Problem::new(ProblemKind::DifferentRights, target.id, address, obstacle);
                problems.report(now.instant, problem);
            }
        }
        for (id, _) in before
            .iter()
            .filter(|entry| !self.delayed_voter_promotions.contains(entry))
        {
            problems.resolve(ProblemKind::DifferentRights, *id);
        }
        replica.set_promotable_nodes(cleared);
    }
}
