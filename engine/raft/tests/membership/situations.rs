//! Membership scenarios: interrupted reassignments, replaced disks, changed addresses, and the
//! upgrade from static voters to voters stored in the log.

use super::cases::*;
use super::*;

pub(super) fn reassign(cluster: &mut Cluster, ids: &[NodeId]) -> Result<Offset, VoterChangeError> {
    let first = leader(cluster).expect("a leader");
    let target: Vec<ReplicaKey> = ids.iter().map(|id| voter(cluster, *id).key).collect();
    let asked = request(cluster, first, |raft, now, out| {
        raft.reassign_voters(now, &target, out)
    });
    asked.expect("a running leader")
}

/// Retries `ask` until it succeeds, running the cluster in between. Panics after 200 attempts.
pub(super) fn insist(
    cluster: &mut Cluster,
    mut ask: impl FnMut(&mut Cluster) -> Result<Offset, VoterChangeError>,
) {
    let mut chance = Chance(3);
    for _ in 0..200 {
        introduce(cluster);
        match ask(cluster) {
            Ok(_) => return,
            Err(_) => {
                for _ in 0..200 {
                    random_step(cluster, &mut chance, true);
                }
                settle(cluster, "no leader", |cluster| leader(cluster).is_some());
            }
        }
    }
    panic!("never taken");
}

fn record_of(cluster: &Cluster, id: NodeId) -> &VotersRecord {
    cluster.raft(id).voters_record().expect("voters in the log")
}

pub(super) fn is_reached(cluster: &Cluster, ids: &[NodeId]) -> bool {
    leader(cluster).is_some_and(|id| {
        record_of(cluster, id).reassignment.is_none() && voters_of(cluster, id) == ids
    })
}

/// Runs the cluster until the clock of replica `id` has advanced by at least `ms`.
pub(super) fn run_for(cluster: &mut Cluster, id: NodeId, ms: u64) {
    let since = cluster.nodes[&id].now;
    settle(cluster, "time stands still", |cluster| {
        cluster.nodes[&id].now.ms_since(since) >= ms
    });
}

/// Crashes replica `id` permanently, and waits two fetch timeouts so that the leader notices.
pub(super) fn lose(cluster: &mut Cluster, leader: NodeId, id: NodeId) {
    crash(cluster, &[id]);
    let fetch_timeout_ms = cluster.nodes[&leader].config.fetch_timeout_ms;
    run_for(cluster, leader, fetch_timeout_ms * 2);
}

/// Conformance 264. Checks that a restarted voter uses the newest voter set in its log, even if
/// that set is uncommitted.
#[test]
fn restarted_voter_uses_the_voter_set_in_its_log() {
    let mut cluster = start(20);
    let first = leader(&cluster).expect("a leader");
    settle(&mut cluster, "4 lags", |cluster| {
        has_caught_up(cluster, first, 4)
    });
    let four = VoterChange::Add(voter(&cluster, 4));
    let rest = other_voters(&cluster, first);
    change_by(&mut cluster, first, &four).expect("an addition");
    cut_off(&mut cluster, &rest);
    cluster.run(&[first]);
    cluster.crash(first, 9, 9);
    cluster.start(first);
    assert_eq!(voters_of(&cluster, first).len(), 4, "committed or not");
}

/// A leader that shuts down during a reassignment names a voter that will stay as its successor,
/// even though a departing voter comes earlier in the voter set.
#[test]
fn voter_being_removed_does_not_take_over_leadership() {
    let mut cluster = start(21);
    let first = leader(&cluster).expect("a leader");
    let [leaving, staying] = other_voters(&cluster, first)[..] else {
        panic!("three voters")
    };
    settle(&mut cluster, "4 lags", |cluster| {
        has_caught_up(cluster, first, 4) && has_caught_up(cluster, first, 5)
    });
    insist(&mut cluster, |cluster| reassign(cluster, &[staying, 4, 5]));
    settle(&mut cluster, "no step", |cluster| {
        voters_of(cluster, first).len() == 4
    });
    assert!(voters_of(&cluster, first).contains(&leaving));
    cluster.step(first, &[], |raft, now, out| raft.shutdown(now, out));
    let preferred = |cluster: &Cluster| -> Option<Vec<NodeId>> {
        cluster
            .network
            .iter()
            .find_map(|message| match &message.payload {
                Payload::Request(Request::EndQuorumEpoch(end)) if message.from == first => {
                    Some(end.preferred_candidates.iter().map(|key| key.id).collect())
                }
                _ => None,
            })
    };
    settle(&mut cluster, "no successor", |cluster| {
        preferred(cluster).is_some()
    });
    let preferred = preferred(&cluster).expect("it ends its epoch");
    assert!(preferred.contains(&staying) && !preferred.contains(&leaving));
}

/// Interrupts a reassignment after each of its steps with a leader crash, a cancellation or a new
/// target, and checks the final voter set.
#[test]
fn reassignment_handles_leader_crash_cancellation_and_retargeting_at_every_step() {
    for steps in 1..=6 {
        for what in 0..3 {
            let mut cluster = start(22 + steps);
            introduce(&mut cluster);
            let before = voters_of(&cluster, leader(&cluster).expect("a leader"));
            insist(&mut cluster, |cluster| reassign(cluster, &[4, 5, 6]));
            let count = |cluster: &Cluster| {
                let records = cluster.voters_records.values();
                u64::try_from(records.count()).expect("a count")
            };
            settle(&mut cluster, "no step", |cluster| count(cluster) > steps);
            let wanted = match what {
                0 => {
                    if let Some(first) = leader(&cluster) {
                        cluster.crash(first, 9, 9);
                    }
                    vec![4, 5, 6]
                }
                1 if !is_reached(&cluster, &[4, 5, 6]) => {
                    let mut is_over = false;
                    insist(&mut cluster, |cluster| {
                        let first = leader(cluster).expect("a leader");
                        let asked = request(cluster, first, |raft, now, out| {
                            raft.cancel_reassignment(now, out)
                        });
                        let asked = asked.expect("a running leader");
                        is_over = asked == Err(VoterChangeError::NotReassigning);
                        asked.or_else(|error| if is_over { Ok(Offset(0)) } else { Err(error) })
                    });
                    if is_over {
                        vec![4, 5, 6]
                    } else {
                        before.clone()
                    }
                }
                1 => vec![4, 5, 6],
                _ => {
                    insist(&mut cluster, |cluster| reassign(cluster, &[1, 4, 5]));
                    vec![1, 4, 5]
                }
            };
            settle(&mut cluster, "not reassigned", |cluster| {
                introduced(cluster) && is_reached(cluster, &wanted)
            });
        }
    }
}

/// Returns whether the cluster has a leader, to which `run_without_faults` periodically reports the
/// replicas' endpoints.
fn introduced(cluster: &Cluster) -> bool {
    leader(cluster).is_some()
}

/// Conformance 243. Checks that updating a voter's address preserves the reassignment in progress.
#[test]
fn address_correction_keeps_the_reassignment_target() {
    let mut cluster = start(30);
    let first = leader(&cluster).expect("a leader");
    let [second, third] = other_voters(&cluster, first)[..] else {
        panic!("three voters")
    };
    lose(&mut cluster, first, 6);
    insist(&mut cluster, |cluster| {
        reassign(cluster, &[first, second, 6])
    });
    cluster.crash(third, 0, 0);
    cluster.moved.insert(third, "elsewhere".to_owned());
    cluster.configure(third);
    cluster.start(third);
    let moved = voter(&cluster, third);
    settle(&mut cluster, "the log has the old address", |cluster| {
        record_of(cluster, first).voters.get(third) == Some(&moved)
    });
    // A Kafka node asks for the correction itself.
    insist(&mut cluster, |cluster| {
        change_by(cluster, first, &VoterChange::Update(moved.clone()))
    });
    let record = record_of(&cluster, first);
    let target = &record.reassignment.as_ref().expect("it goes on").target;
    assert!(target.iter().any(|key| key.id == 6));
}

/// A replacement disk must not count towards a commit under the old voter's id, because it starts
/// without the records that the old disk acknowledged.
#[test]
fn replacement_disk_does_not_count_as_the_old_voter() {
    let mut cluster = start(31);
    let first = leader(&cluster).expect("a leader");
    let [second, third] = other_voters(&cluster, first)[..] else {
        panic!("three voters")
    };
    crash(&mut cluster, &[third]);
    cluster.dead.clear();
    cluster.add(third, &[], ElectionState::default());
    let node = cluster.nodes.get_mut(&third).expect("a replica");
    node.config.local.directory_id.0[0] = 7;
    cluster.start(third);
    settle(&mut cluster, "it does not read", |cluster| {
        Some(cluster.raft(third).log_end_offset()) >= cluster.nodes[&first].high_watermark
    });
    cut_off(&mut cluster, &[second, 4, 5, 6]);
    let appended = cluster.raft(first).log_end_offset();
    assert!(cluster.append(first));
    run_for(&mut cluster, first, 1_500);
    assert!(!is_committed(&cluster, first, appended));
}

/// Once a replacement disk fetches, the leader either resolves the node id to the new directory or
/// reports that the id has two directories.
#[test]
fn node_id_of_a_lost_disk_resolves_to_its_replacement() {
    let mut cluster = start(36);
    let first = leader(&cluster).expect("a leader");
    let third = other_voters(&cluster, first)[1];
    crash(&mut cluster, &[third]);
    cluster.dead.clear();
    cluster.add(third, &[], ElectionState::default());
    let node = cluster.nodes.get_mut(&third).expect("a replica");
    node.config.local.directory_id.0[0] = 7;
    let new = node.config.local;
    cluster.start(third);
    settle(&mut cluster, "the old disk", |cluster| {
        let now = cluster.nodes[&first].now;
        let raft = cluster.raft(first);
        let described = raft.describe(now).expect("a leader");
        let mut observers = described.observers.iter();
        let fetches = observers.any(|one| one.replica == new);
        let stands_for_new = raft.replica_with_id(now, third) == Some(new);
        assert!(!fetches || stands_for_new || raft.has_two_directories(now, third));
        fetches && stands_for_new && !raft.has_two_directories(now, third)
    });
}

/// Replaces the disk of an observer or a former voter while it is a target. Returns the target
/// with that id after a long time, and the keys of the old and the new directory.
fn target_after_disk_loss(was_voter: bool) -> (ReplicaKey, [ReplicaKey; 2]) {
    let mut cluster = start(36);
    let first = leader(&cluster).expect("a leader");
    let id = if was_voter {
        other_voters(&cluster, first)[1]
    } else {
        4
    };
    let old = voter(&cluster, id).key;
    crash(&mut cluster, &[id, 6]);
    if was_voter {
        let mut others = voters_of(&cluster, first);
        others.retain(|other| *other != id);
        others.push(6);
        insist(&mut cluster, |cluster| reassign(cluster, &others));
        settle(&mut cluster, "the dead voter stays", |cluster| {
            voters_of(cluster, first).len() == 2
        });
        insist(&mut cluster, |cluster| {
            request(cluster, first, Raft::cancel_reassignment).expect("a running leader")
        });
    } else {
        insist(&mut cluster, |cluster| reassign(cluster, &[1, 2, 3, id]));
    }
    cluster.dead.retain(|dead| *dead != id);
    cluster.add(id, &[], ElectionState::default());
    let node = cluster.nodes.get_mut(&id).expect("a replica");
    node.config.local.directory_id.0[0] = 7;
    let new = node.config.local;
    cluster.start(id);
    run_for(&mut cluster, first, 10_000);
    let record = cluster.raft(first).voters_record().expect("a record");
    let targets = record.reassignment.iter().flat_map(|known| &known.target);
    let voters = record.voters.voters().iter().map(|voter| &voter.key);
    let target = targets.chain(voters).find(|key| key.id == id);
    (*target.expect("a target"), [old, new])
}

#[test]
fn reassignment_moves_from_a_dead_observer_to_its_new_directory() {
    let (target, [_, new]) = target_after_disk_loss(false);
    assert_eq!(target, new);
}

#[test]
fn cancelled_reassignment_keeps_waiting_for_the_original_directory() {
    let (target, [old, _]) = target_after_disk_loss(true);
    assert_eq!(target, old);
}

#[test]
fn removed_voter_does_not_depose_a_live_leader() {
    let mut cluster = start_with(&[1, 2, 3, 4], 32);
    let first = leader(&cluster).expect("a leader");
    let [removed, second, _] = other_voters(&cluster, first)[..] else {
        panic!("four voters")
    };
    let key = voter(&cluster, removed).key;
    cut_off(&mut cluster, &[removed]);
    let offset = change_by(&mut cluster, first, &VoterChange::Remove(key)).expect("a removal");
    settle(&mut cluster, "not committed", |cluster| {
        is_committed(cluster, first, offset) && voters_of(cluster, second).len() == 3
    });
    let epoch = cluster.raft(second).epoch();
    let asked = VoteRequest {
        epoch: Epoch(epoch.0 + 1),
        replica: key,
        voter: None,
        last: OffsetAndEpoch {
            offset: Offset(1 << 40),
            epoch,
        },
        pre_vote: false,
    };
    cluster.cut_off.clear();
    cluster.hand(removed, second, Request::Vote(asked));
    assert_eq!(cluster.raft(second).epoch(), epoch);
}

/// Fetches from a removed voter must not extend the leader's lease, because the remaining voters
/// may have elected another leader.
#[test]
fn removed_voter_does_not_count_towards_check_quorum() {
    let mut cluster = start_with(&[1, 2, 3, 4], 33);
    let first = leader(&cluster).expect("a leader");
    let [removed, second, third] = other_voters(&cluster, first)[..] else {
        panic!("four voters")
    };
    let key = voter(&cluster, removed).key;
    let offset = change_by(&mut cluster, first, &VoterChange::Remove(key)).expect("a removal");
    settle(&mut cluster, "not committed", |cluster| {
        is_committed(cluster, first, offset)
    });
    cut_off(&mut cluster, &[second, third]);
    let lease_ms = cluster.nodes[&first].config.fetch_timeout_ms * 9 / 10;
    run_for(&mut cluster, first, lease_ms + 100);
    let now = cluster.nodes[&first].now;
    assert!(!cluster.raft(first).leads_for_sure(now));
}

#[test]
fn dead_voter_is_removed_before_new_voters_are_added() {
    let mut cluster = start(34);
    let first = leader(&cluster).expect("a leader");
    let [live, dead] = other_voters(&cluster, first)[..] else {
        panic!("three voters")
    };
    lose(&mut cluster, first, dead);
    insist(&mut cluster, |cluster| reassign(cluster, &[first, 4, 5]));
    settle(&mut cluster, "no step", |cluster| {
        voters_of(cluster, first) != [1, 2, 3]
    });
    let record = record_of(&cluster, first);
    let ids: Vec<NodeId> = record
        .voters
        .voters()
        .iter()
        .map(|one| one.key.id)
        .collect();
    let mut left = vec![first, live];
    left.sort_unstable();
    assert_eq!(ids, left, "the next failure must not be fatal");
}

#[test]
fn single_voter_change_and_reassignment_cannot_run_concurrently() {
    let mut cluster = start(35);
    let first = leader(&cluster).expect("a leader");
    let second = other_voters(&cluster, first)[0];
    settle(&mut cluster, "4 lags", |cluster| {
        has_caught_up(cluster, first, 4)
    });
    let four = VoterChange::Add(voter(&cluster, 4));
    let offset = change_by(&mut cluster, first, &four).expect("an addition");
    let early = reassign(&mut cluster, &[first, second, 6]);
    assert_eq!(early, Err(VoterChangeError::NotReady));
    settle(&mut cluster, "not committed", |cluster| {
        is_committed(cluster, first, offset)
    });
    lose(&mut cluster, first, 6);
    insist(&mut cluster, |cluster| {
        reassign(cluster, &[first, second, 6])
    });
    // The leader removes the voters that it can, then waits for replica 6.
    run_for(&mut cluster, first, 500);
    let length = cluster.voters_records.len();
    let key = voter(&cluster, second).key;
    let refused = change_by(&mut cluster, first, &VoterChange::Remove(key));
    assert_eq!(refused, Err(VoterChangeError::Reassigning));
    assert_eq!(cluster.voters_records.len(), length, "the log is as it was");
}

fn upgrade(cluster: &mut Cluster) -> Result<Offset, VoterChangeError> {
    let first = leader(cluster).expect("a leader");
    let asked = cluster.step(first, &[], |raft, now, out| raft.upgrade_voters(now, out));
    asked.expect("a running leader")
}

/// A Kafka node does not introduce itself, so the leader must learn its address in another way.
#[test]
fn upgrade_waits_until_the_leader_knows_each_voter() {
    let voters = [1, 2, 3];
    let mut cluster = Cluster::new(&voters, 40);
    cluster.kafka_nodes.push(3);
    for id in voters {
        cluster.add(id, &[], ElectionState::default());
        cluster.start(id);
    }
    while leader(&cluster) != Some(1) {
        cluster.timeout(1);
        cluster.run(&voters);
    }
    // The first attempts make the voters store the new log version.
    for _ in 0..20 {
        assert!(upgrade(&mut cluster).is_err());
        voters.iter().for_each(|id| cluster.advance(*id, 100));
        cluster.run(&voters);
    }
    assert_eq!(
        upgrade(&mut cluster),
        Err(VoterChangeError::Unsupported(vec![3]))
    );
    insist(&mut cluster, upgrade);
}

/// Conformance 255. The leader crashes before or after the first voters record is replicated. The
/// next leader either repeats the upgrade or finds it complete.
#[test]
fn upgrade_from_static_to_dynamic_voters_survives_a_leader_crash() {
    for fetched in 0..6 {
        let mut cluster = start_configured(&[1, 2, 3], 40 + fetched);
        let first = leader(&cluster).expect("a leader");
        let second = other_voters(&cluster, first)[0];
        let mut chance = Chance(fetched + 1);
        insist(&mut cluster, upgrade);
        for _ in 0..fetched * 8 {
            random_step(&mut cluster, &mut chance, true);
        }
        let epoch = cluster.raft(first).epoch();
        cluster.crash(first, usize::try_from(fetched).expect("small"), 0);
        settle(&mut cluster, "no leader", |cluster| {
            has_new_leader(cluster, epoch)
        });
        insist(&mut cluster, |cluster| match upgrade(cluster) {
            Err(VoterChangeError::LoggedVoters) => Ok(Offset(0)),
            other => other,
        });
        settle(&mut cluster, "not everywhere", |cluster| {
            let is_there =
                |id: &NodeId| cluster.is_running(*id) && cluster.raft(*id).has_voters_in_log();
            [1, 2, 3].iter().all(is_there)
        });
        assert_eq!(voters_of(&cluster, second), [1, 2, 3]);
    }
}

/// Conformance 215, 216, 217. Only the first leader appends the initial voter set that the quorum
/// was formatted with.
#[test]
fn first_leader_writes_the_voters_that_the_quorum_was_formatted_with() {
    for is_formatted in [false, true] {
        let mut cluster = Cluster::new(&[1], 50);
        cluster.add(1, &[], ElectionState::default());
        let first = VotersRecord {
            offset: Offset(-1),
            voters: VoterSet::new(vec![voter(&cluster, 1)]),
            order: vec![1],
            reassignment: None,
        };
        if is_formatted {
            cluster.first_voters = Some(first);
        }
        for starts in 1..=3 {
            cluster.start(1);
            cluster.run(&[1]);
            assert_eq!(cluster.raft(1).role(), Role::Leader);
            let written = cluster.voters_records.len();
            assert_eq!(written, usize::from(is_formatted), "start {starts}");
            cluster.crash(1, 9, 9);
        }
    }
}

/// Conformance 244. Checks that a leader that restarts at a new address updates its own entry in
/// the voter set.
#[test]
fn leader_at_a_new_address_updates_its_entry_in_the_voter_set() {
    let mut cluster = start_with(&[1], 51);
    cluster.crash(1, 9, 9);
    cluster.moved.insert(1, "elsewhere".to_owned());
    cluster.configure(1);
    cluster.start(1);
    settle(&mut cluster, "the old address", |cluster| {
        let listed = cluster.raft(1).voters().get(1).expect("a voter");
        &*listed.endpoint.host == "elsewhere"
    });
}

/// A removed voter that raised its epoch by campaigning without pre-votes cannot follow a leader of
/// an older epoch, so the quorum must eventually move to a newer one.
#[test]
fn leader_raises_the_epoch_if_a_removed_voter_has_a_higher_epoch() {
    let mut cluster = start_with(&[1, 2, 3, 4], 52);
    let first = leader(&cluster).expect("a leader");
    let removed = other_voters(&cluster, first)[0];
    let key = voter(&cluster, removed).key;
    let offset = change_by(&mut cluster, first, &VoterChange::Remove(key)).expect("a removal");
    settle(&mut cluster, "not committed", |cluster| {
        is_committed(cluster, first, offset)
    });
    crash(&mut cluster, &[removed]);
    let ahead = Epoch(cluster.raft(first).epoch().0 + 5);
    let asked = VoteRequest {
        epoch: ahead,
        replica: key,
        voter: None,
        last: OffsetAndEpoch {
            offset: Offset(1),
            epoch: Epoch(1),
        },
        pre_vote: false,
    };
    let mut rounds = 0;
    while cluster.raft(first).epoch() < ahead {
        assert!(rounds < 50, "it stays behind");
        rounds += 1;
        cluster.hand(removed, first, Request::Vote(asked.clone()));
        run_for(&mut cluster, first, 200);
    }
    assert!(rounds > 5, "not at the first request");
    settle(&mut cluster, "no leader", |cluster| {
        has_new_leader(cluster, ahead)
    });
}

/// Verifies that these tests detect bugs: reruns the test binary with each membership mutant
/// injected, and expects a failure.
#[cfg(feature = "mutants")]
#[test]
fn membership_mutants_are_detected() {
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    if std::env::var("MUTANT").is_ok() {
        return;
    }
    let program = std::env::current_exe().expect("this program");
    for mutant in common::chance::MEMBERSHIP_MUTANTS {
        let fails = |filter: &str| {
            let mut run = Command::new(&program);
            run.env("MUTANT", format!("{mutant:?}")).arg(filter);
            let run = run.env("RUST_BACKTRACE", "0").stdout(Stdio::piped());
            let mut child = run.spawn().expect("it runs");
            let output = BufReader::new(child.stdout.take().expect("a pipe"));
            // One failing test is enough, so stop the run early.
            let has_failed =
                (output.lines().map_while(Result::ok)).any(|line| line.ends_with("FAILED"));
            if has_failed {
                child.kill().expect("an own process");
            }
            !child.wait().expect("its end").success()
        };
        let is_found = [
            "situations::",
            "cases::",
            "failures::",
            "voters_change_under_faults",
        ]
        .into_iter()
        .any(fails);
        assert!(is_found, "{mutant:?} is not found");
    }
}

#[test]
fn newly_added_voter_with_the_highest_priority_becomes_leader() {
    let mut cluster = start_with(&[1], 32);
    cluster.crash(1, 9, 9);
    let hand_over = &mut cluster
        .nodes
        .get_mut(&1)
        .expect("a replica")
        .config
        .hand_over;
    (hand_over.priorities, hand_over.term_min_ms) = (vec![(4, 5)], 0);
    cluster.start(1);
    settle(&mut cluster, "4 lags", |cluster| {
        leader(cluster) == Some(1) && has_caught_up(cluster, 1, 4)
    });
    insist(&mut cluster, |cluster| reassign(cluster, &[1, 4]));
    settle(&mut cluster, "1 stays", |cluster| {
        leader(cluster) == Some(4)
    });
}
