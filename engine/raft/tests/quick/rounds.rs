//! Tests of confirmation rounds, in which a leader verifies that a majority still follows it.
//!
//! Only a response to something sent after the round began may count.

use crate::common::{Cluster, Payload};
use quorate_raft::*;

const ALL: [NodeId; 3] = [1, 2, 3];

/// Starts three voters, elects voter 1, and runs until the cluster is idle.
fn quorum() -> Cluster {
    let mut cluster = Cluster::new(&ALL, 1);
    for id in ALL {
        cluster.add(id, &[], ElectionState::default());
        cluster.start(id);
    }
    while cluster.raft(1).role() != Role::Leader {
        cluster.run(&ALL);
        if cluster.raft(1).role() != Role::Leader {
            cluster.timeout(1);
        }
    }
    cluster.run(&ALL);
    cluster
}

fn begin(cluster: &mut Cluster) -> ConfirmationRound {
    let round = cluster.step(1, &[], |raft, now, _| raft.begin_confirmation_round(now));
    round.flatten().expect("1 leads")
}

fn is_question(payload: &Payload) -> bool {
    matches!(payload, Payload::Request(Request::BeginQuorumEpoch(_)))
}

fn questions(cluster: &Cluster) -> usize {
    let sent = cluster.network.iter();
    sent.filter(|one| is_question(&one.payload)).count()
}

/// Delivers the messages currently in flight, but not the new messages that they trigger.
fn deliver_sent(cluster: &mut Cluster) {
    for _ in 0..cluster.network.len() {
        cluster.deliver(0);
    }
}

#[test]
fn one_follower_response_confirms_leadership_without_a_log_append() {
    let mut cluster = quorum();
    let end = cluster.raft(1).log_end_offset();
    let round = begin(&mut cluster);
    assert!(!cluster.raft(1).is_leadership_confirmed(round));
    cluster.run(&[1, 2]);
    assert!(cluster.raft(1).is_leadership_confirmed(round));
    assert_eq!(cluster.raft(1).log_end_offset(), end);
}

#[test]
fn leadership_confirmations_are_batched_but_never_reuse_an_in_flight_request() {
    let mut cluster = quorum();
    let first = begin(&mut cluster);
    deliver_sent(&mut cluster);
    let later = [(); 5].map(|()| begin(&mut cluster));
    deliver_sent(&mut cluster);
    assert!(cluster.raft(1).is_leadership_confirmed(first));
    assert!(!cluster.raft(1).is_leadership_confirmed(later[0]));
    assert_eq!(questions(&cluster), 2, "one for each follower");
    deliver_sent(&mut cluster);
    deliver_sent(&mut cluster);
    assert!(cluster.raft(1).is_leadership_confirmed(later[4]));
    assert!(cluster.network.is_empty());
}

#[test]
fn fetch_confirms_leadership_only_by_acking_a_record_appended_after_the_check_began() {
    let mut cluster = quorum();
    assert!(cluster.append(1));
    let round = begin(&mut cluster);
    cluster.network.retain(|one| !is_question(&one.payload));
    cluster.run(&ALL);
    let leader = cluster.raft(1);
    assert_eq!(leader.high_watermark(), Some(leader.log_end_offset()));
    assert!(!leader.is_leadership_confirmed(round));
    assert!(cluster.append(1));
    cluster.run(&ALL);
    assert!(cluster.raft(1).is_leadership_confirmed(round));
}

#[test]
fn deposed_leader_fails_leadership_confirmation_despite_an_unexpired_lease() {
    let mut cluster = quorum();
    cluster.cut_off.push(1);
    let is_replaced = |cluster: &Cluster| (2..=3).any(|id| cluster.raft(id).role() == Role::Leader);
    while !is_replaced(&cluster) {
        cluster.advance(2, 100);
        cluster.advance(3, 100);
        cluster.run(&[2, 3]);
    }
    cluster.cut_off.clear();
    assert!(cluster.raft(1).leads_for_sure(cluster.nodes[&1].now));
    let round = begin(&mut cluster);
    while !cluster.network.is_empty() {
        assert!(!cluster.raft(1).is_leadership_confirmed(round));
        cluster.deliver(0);
    }
    assert!(!cluster.raft(1).is_leadership_confirmed(round));
    assert_ne!(cluster.raft(1).role(), Role::Leader, "the round tells it");
}

/// A wiped voter cannot confirm the leader, because it may have voted for another leader before it
/// lost its disk.
#[test]
fn wiped_voter_cannot_confirm_leadership() {
    let mut cluster = quorum();
    cluster.add(2, &[], ElectionState::default());
    let node = cluster.nodes.get_mut(&2).expect("a replica");
    node.config.local.directory_id.0[0] = 7;
    cluster.start(2);
    let round = begin(&mut cluster);
    let is_for_2 = |one: &crate::common::Message| one.to == 2 && is_question(&one.payload);
    let question = cluster.network.iter().position(is_for_2);
    cluster.deliver(question.expect("2 is asked"));
    while cluster.persist(2) {}
    let is_response = |one: &crate::common::Message| matches!(one.payload, Payload::Response(..));
    let response = cluster.network.iter().position(is_response);
    cluster.deliver(response.expect("2 responds"));
    assert!(!cluster.raft(1).is_leadership_confirmed(round));
}

#[test]
fn disconnected_follower_is_not_asked_to_confirm_leadership() {
    let mut cluster = quorum();
    cluster.break_connections(None, 1);
    begin(&mut cluster);
    assert_eq!(questions(&cluster), 0);
}
