//! Operator-facing descriptions of peers that this node refuses because of their identity.

use quorate_raft::{DirectoryId, Endpoint, NodeId, RefusalReason, RefusedPeer, VoterSet};
use quorate_wire::Uuid;
use quorate_wire::problems::{Problem, ProblemKind};

fn format_directory_id(id: DirectoryId) -> String {
    if id.is_defined() {
        Uuid(id.0).to_string()
    } else {
        "none".to_owned()
    }
}

pub(super) fn format_address(endpoint: Option<&Endpoint>) -> String {
    endpoint.map_or_else(|| "an unknown address".to_owned(), Endpoint::to_string)
}

fn voter_ids(voters: &VoterSet) -> Vec<NodeId> {
    voters.voters().iter().map(|voter| voter.key.id).collect()
}

/// Converts a refused peer into a problem. `voters` is the local node's voter set.
#[must_use]
pub fn problem(refused: &RefusedPeer, voters: &VoterSet) -> Problem {
    Problem::new(
        ProblemKind::Refused,
        refused.replica.id,
        format_address(refused.endpoint.as_ref()),
        describe_refusal(refused, voters),
    )
}

/// Explains why a peer is refused, which processes are involved, and what the operator should do.
fn describe_refusal(refused: &RefusedPeer, voters: &VoterSet) -> String {
    let id = refused.replica.id;
    let its_directory = format_directory_id(refused.replica.directory_id);
    let its_address = format_address(refused.endpoint.as_ref());
    let holder = format_directory_id(refused.holder);
    let holder_address = format_address(refused.holder_endpoint.as_ref());
    match refused.reason {
        RefusalReason::OtherDirectory if !refused.holder.is_defined() => format!(
            "data directory {its_directory} will replace the lost data directory of voter {id}. \
             The voter does not count towards a majority until all other voters are in sync and \
             have stored the new directory. Start all other voters"
        ),
        RefusalReason::OtherDirectory if refused.holder == refused.replica.directory_id => format!(
            "voter {id} at {its_address} was emptied and formatted with its old directory id \
             {holder}, so it has forgotten its records and votes. It does not count towards a \
             majority until a leader accepts it in place of the old directory. Start all other \
             voters"
        ),
        RefusalReason::OtherDirectory => format!(
            "two processes use node.id {id}: {its_address} with data directory {its_directory} is \
             refused, because the id belongs to data directory {holder} at {holder_address}. Stop \
             the wrong process and correct its node.id. If data directory {holder} is lost, the \
             new one replaces it as soon as all other voters are in sync"
        ),
        RefusalReason::CopiedDirectory => format!(
            "two processes use copies of data directory {its_directory} of voter {id}: \
             {its_address} is refused, {holder_address} is accepted. Stop the refused one"
        ),
        RefusalReason::LostRecords => format!(
            "voter {id} at {its_address} is refused: its log lacks records that it had \
             acknowledged. Stop it, move its data directory {its_directory} aside, and start it \
             as a new disk"
        ),
        RefusalReason::OtherVoters => format!(
            "node {id} at {its_address} is refused: its --voters or controller.quorum.voters lists \
             the ids {:?}, but this node's lists {:?}. Correct the wrong list and restart that \
             node",
            refused.voters,
            voter_ids(voters)
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_raft::{Instant, ReplicaKey, Voter};

    fn endpoint(host: &str) -> Endpoint {
        Endpoint {
            host: host.into(),
            port: 9093,
        }
    }

    #[test]
    fn refusal_message_names_the_node_id_and_both_processes() {
        let mut refused = RefusedPeer {
            reason: RefusalReason::OtherDirectory,
            replica: ReplicaKey::new(2, DirectoryId([1; 16])),
            start: 7,
            endpoint: Some(endpoint("stray")),
            voters: vec![2],
            holder: DirectoryId([2; 16]),
            holder_endpoint: Some(endpoint("two")),
            since: Instant(0),
            at: Instant(0),
        };
        let voter = |id| Voter {
            key: ReplicaKey::of(id),
            endpoint: endpoint("any"),
        };
        let voters = VoterSet::new(vec![voter(1), voter(2)]);
        let text = describe_refusal(&refused, &voters);
        let stray = Uuid([1; 16]).to_string();
        let two = Uuid([2; 16]).to_string();
        for word in ["node.id 2", "stray:9093", "two:9093", &stray, &two] {
            assert!(text.contains(word), "{word} in {text}");
        }
        refused.reason = RefusalReason::OtherVoters;
        let text = describe_refusal(&refused, &voters);
        assert!(text.contains("[2]") && text.contains("[1, 2]"), "{text}");
    }
}
