//! Tests of discovery: how replicas probe known addresses to find a lost leader, or a voter that
//! has moved.

use crate::replica::*;
use quorate_raft::*;

const FETCH_TIMEOUT_MS: u64 = 2_000;

/// The destination and request id of an in-flight discovery probe.
type Probe = (Peer, RequestId);

/// Builds the identity that node `id` sends when it connects. `start` identifies the run of its
/// process, and it advertises the endpoint of node `place`.
fn process(id: NodeId, start: u64, place: NodeId) -> Introduction {
    Introduction {
        replica: key(id),
        start,
        voters: vec![1, 2, 3],
        endpoint: endpoint(place),
        client_endpoint: None,
    }
}

/// Starts node `id` in epoch 1, with start id 1 stored for each of voters 1, 2 and 3.
///
/// A start id identifies one run of a process, and changes with each restart.
fn start(id: NodeId, leader_id: Option<NodeId>, bootstrap: &[NodeId]) -> Replica {
    let mut config = config(id, &[1, 2, 3]);
    let server = |place: &NodeId| Peer {
        id: -place,
        endpoint: endpoint(*place),
    };
    config.bootstrap = bootstrap.iter().map(server).collect();
    let mut stored = stored_state(&config, election(1, leader_id), log_state(&[(1, 0)], 3));
    stored
        .holders
        .iter_mut()
        .for_each(|holder| holder.start = 1);
    let options = StartOptions::new(process(id, 1, id), GENERATED_HISTORY_ID);
    Replica::open_with(config, stored, options)
}

fn take_probes(replica: &mut Replica) -> Vec<Probe> {
    let sent = replica.done.drain(..).filter_map(|output| match output {
        Output::Send { to, id, .. } if is_probe_peer_id(to.id) => Some((to, id)),
        _ => None,
    });
    sent.collect()
}

/// Advances the clock by `ms` while responding to the replica's probes.
///
/// Each entry of `at` pairs an address, given as a node number, with the process that listens
/// there. All other addresses refuse connections.
fn live(replica: &mut Replica, ms: u64, at: &[(NodeId, Introduction)]) {
    for _ in 0..ms / 100 {
        replica.elapse(100);
        for (to, id) in take_probes(replica) {
            match at.iter().find(|one| endpoint(one.0) == to.endpoint) {
                Some((_, process)) => respond(replica, &(to, id), process, LeaderInfo::default()),
                None => replica.act(|raft, now, out| {
                    raft.on_request_failed(now, to.id, id, RequestFailure::Refused, out);
                }),
            }
        }
    }
}

fn respond(replica: &mut Replica, (to, id): &Probe, process: &Introduction, leader: LeaderInfo) {
    let response = Response::Fetch(FetchResponse {
        error: ErrorCode::FENCED_LEADER_EPOCH,
        leader,
        ..fetch_response(0, 0, None)
    });
    replica.act(|raft, now, out| {
        raft.on_introduced(now, to.id, process);
        raft.on_response(now, to.id, *id, &response, &[], out);
    });
}

#[test]
fn observer_grants_pre_votes_once_its_leader_is_silent() {
    let mut observer = start(4, Some(1), &[]);
    observer.answer_fetch(1, fetch_response(1, 1, Some(3)), &[]);
    let asked = VoteRequest {
        voter: Some(key(4)),
        ..pre_vote_request(2, 1, at(3, 1))
    };
    observer.elapse(FETCH_TIMEOUT_MS - 1);
    assert!(!observer.vote(asked.clone()).granted);
    observer.elapse(1);
    assert!(observer.vote(asked).granted);
}

#[test]
fn replica_that_loses_its_leader_probes_all_addresses_and_follows_the_new_leader() {
    for (id, leader_id) in [(4, Some(1)), (4, None), (3, Some(1)), (3, None)] {
        let mut replica = start(id, leader_id, &[1, 7]);
        replica.elapse(FETCH_TIMEOUT_MS - 1);
        assert_eq!(take_probes(&mut replica), []);
        replica.elapse(1);
        let probes = take_probes(&mut replica);
        let asked: Vec<Endpoint> = probes.iter().map(|one| one.0.endpoint.clone()).collect();
        let others = [1, 7, 2, 3].into_iter().filter(|other| *other != id);
        assert_eq!(asked, others.map(endpoint).collect::<Vec<_>>());
        // The other probes get no response, and a voter changes its role in the meantime.
        replica.elapse(1_900);
        let leader = LeaderInfo {
            epoch: Epoch(2),
            leader_id: Some(2),
            endpoint: Some(endpoint(2)),
        };
        respond(&mut replica, &probes[1], &process(7, 1, 7), leader.clone());
        assert_eq!(replica.raft.leader_info(), leader);
    }
}

#[test]
fn leader_address_is_discovered_when_it_is_reachable_only_as_a_bootstrap_server() {
    let mut observer = start(4, Some(1), &[7]);
    let leader = LeaderInfo {
        epoch: Epoch(1),
        leader_id: Some(1),
        endpoint: Some(endpoint(7)),
    };
    for _ in 0..FETCH_TIMEOUT_MS / 50 {
        observer.elapse(100);
        for output in std::mem::take(&mut observer.done) {
            let Output::Send { to, id, .. } = output else {
                continue;
            };
            if to.endpoint != endpoint(7) {
                observer.act(|raft, now, out| {
                    raft.on_request_failed(now, to.id, id, RequestFailure::Refused, out);
                });
            } else if is_probe_peer_id(to.id) {
                respond(&mut observer, &(to, id), &process(1, 2, 7), leader.clone());
            } else {
                let response = Response::Fetch(fetch_response(1, 1, Some(3)));
                observer
                    .act(|raft, now, out| raft.on_response(now, to.id, id, &response, &[], out));
            }
        }
    }
    assert_eq!(observer.raft.leader_info(), leader);
}

#[test]
fn voter_that_was_restarted_elsewhere_is_found_through_a_bootstrap_server() {
    let mut replica = start(1, None, &[7]);
    // Address 7 is a load balancer, so the replica must use the advertised address instead.
    let moved = process(2, 2, 8);
    live(&mut replica, 4_000, &[(7, moved.clone()), (8, moved)]);
    assert_eq!(replica.raft.voter_address(2), Some(&endpoint(8)));
}

#[test]
fn advertised_address_that_nobody_reaches_is_reported_and_not_used() {
    let mut replica = start(1, None, &[]);
    live(&mut replica, 4_000, &[(2, process(2, 1, 8))]);
    assert_eq!(replica.raft.voter_address(2), Some(&endpoint(2)));
    let unreached: Vec<_> = replica.raft.unreachable_addresses().collect();
    assert_eq!(unreached, [(2, &endpoint(8))]);
    live(&mut replica, 8_000, &[(2, process(2, 2, 2))]);
    assert_eq!(replica.raft.unreachable_addresses().count(), 0);
}

#[test]
fn cloned_or_different_data_directory_cannot_change_a_voter_address() {
    let copy = [(2, process(2, 1, 2)), (8, process(2, 2, 8))];
    let mut stray = process(2, 2, 8);
    stray.replica.directory_id = key(9).directory_id;
    for processes in [&copy[..], &[(8, stray)]] {
        let mut replica = start(1, None, &[8]);
        live(&mut replica, 10_000, processes);
        assert_eq!(replica.raft.voter_address(2), Some(&endpoint(2)));
    }
}

#[test]
fn reported_voter_address_is_used_only_after_a_successful_probe() {
    let mut replica = start(1, None, &[]);
    replica.act(|raft, now, _| raft.on_address_hint(now, 2, endpoint(8)));
    live(&mut replica, 2_500, &[(8, process(3, 1, 3))]);
    assert_eq!(replica.raft.voter_address(2), Some(&endpoint(2)));
    live(&mut replica, 2_500, &[(8, process(2, 2, 8))]);
    assert_eq!(replica.raft.voter_address(2), Some(&endpoint(8)));
}

#[test]
fn new_disk_whose_log_names_only_its_former_directory_probes_the_configured_voters() {
    let former = ReplicaKey { id: 3, ..key(9) };
    for (sole_voter, expected) in [(former, vec![1, 2]), (key(3), Vec::new())] {
        let config = config(3, &[1, 2, 3]);
        let mut stored = stored_state(&config, election(1, None), log_state(&[(1, 0)], 3));
        stored.voters = vec![VotersRecord {
            offset: Offset(1),
            voters: VoterSet::new(vec![Voter {
                key: sole_voter,
                endpoint: endpoint(3),
            }]),
            order: vec![3],
            reassignment: None,
        }];
        let mut replica = Replica::open(config, stored);
        replica.elapse(FETCH_TIMEOUT_MS);
        let probes = take_probes(&mut replica);
        let asked: Vec<Endpoint> = probes.into_iter().map(|one| one.0.endpoint).collect();
        assert_eq!(
            asked,
            expected.into_iter().map(endpoint).collect::<Vec<_>>()
        );
    }
}
