//! Tests that a leader with a bad link or too little CPU time hands over, that the diagnosis names
//! the sick part, and that leadership stays where a transfer is not wanted.

#![allow(clippy::disallowed_methods)] // the rule acts only on what lasts

use super::transfer::ensure_leader;
use crate::common::{Load, TestResult, WAIT_TIMEOUT, get, read_all, run, voters, wait_for};
use quorate_raft::{FASTER_VOTER_REASON, NodeId};
use quorate_testbed::{Network, Voters};
use serde_json::Value;
use std::thread::sleep;
use std::time::Duration;

const ROUND_TRIP: Duration = Duration::from_millis(200);

/// Several times as long as a sick leader needs to hand over.
const OBSERVED_FOR: Duration = Duration::from_secs(45);

const SHORT_TERM: &str = "quorum.leader.term.min.ms=1000";

/// A transfer is aborted after this time, which a stall of the machine must not reach.
const PATIENT_TRANSFER: &str = "controller.quorum.election.timeout.ms=5000";

fn start_voters(settings: &str) -> TestResult<Voters> {
    let voters = voters(3)
        .network(Network::default())
        .setting(SHORT_TERM)
        .setting(PATIENT_TRANSFER)
        .setting(settings)
        .start()?;
    Ok(voters)
}

fn move_far_away(voters: &Voters, id: NodeId) {
    voters
        .network()
        .set_round_trip(id, voters.others(id), ROUND_TRIP);
}

fn wait_for_description(voters: &Voters, text: &str) {
    wait_for(text, || {
        let described = run(voters.client(&["quorum", "describe"]), "", WAIT_TIMEOUT);
        described.stdout.contains(text).then_some(())
    });
}

#[test]
fn leader_whose_links_become_slow_hands_over_and_stays_named() -> TestResult {
    let voters = start_voters("quorum.leader.prefer.fastest=true")?;
    let load = Load::start_idempotent(&voters.bootstrap(), 2);
    let before = voters.leader()?;
    let sick = before.leader_id;
    // The diagnosis compares a link with its own best time, which takes a few probes.
    sleep(Duration::from_secs(5));
    move_far_away(&voters, sick);
    assert_ne!(voters.leader_after(before.leader_epoch)?.leader_id, sick);
    voters.wait_for_log(sick, &[FASTER_VOTER_REASON]);
    wait_for_description(&voters, &format!("slow part: link of node {sick}"));
    load.wait_for_acks(100);
    load.finish()
        .assert_each_once(&read_all(&voters.bootstrap()));
    Ok(())
}

#[test]
fn leader_that_rarely_gets_a_cpu_hands_over_and_stays_named() -> TestResult {
    // Nodes behind relays would have no admin listeners.
    let voters = voters(3)
        .setting(SHORT_TERM)
        .setting(PATIENT_TRANSFER)
        .start()?;
    let sick = voters.leader()?.leader_id;
    wait_for("the leader resigns", || {
        voters.pause(sick).unwrap();
        sleep(Duration::from_millis(400));
        voters.resume(sick).unwrap();
        sleep(Duration::from_millis(60));
        voters.log(sick).contains(FASTER_VOTER_REASON).then_some(())
    });
    wait_for_description(&voters, &format!("slow part: cpu of node {sick}"));
    let sample = format!("quorate_slow_part{{node=\"{sick}\",part=\"cpu\"}} 1");
    wait_for(&sample, || {
        let metrics = get(&voters.admin_address(voters.others(sick)[0]), "/metrics").ok()?;
        metrics.body.contains(&sample).then_some(())
    });
    assert_ne!(voters.leader()?.leader_id, sick);

    for id in voters.others(sick) {
        voters.pause(id)?;
    }
    wait_for("the slow part in a status without a leader", || {
        let body = get(&voters.admin_address(sick), "/api/status").ok()?.body;
        let status: Value = serde_json::from_str(&body).ok()?;
        let is_sick_cpu = |part: &Value| part["node_id"] == sick && part["part"] == "cpu";
        let is_named = status["slow_parts"].as_array()?.iter().any(is_sick_cpu);
        (is_named && status["leader_page"].is_null()).then_some(())
    });
    Ok(())
}

#[test]
fn sick_leader_is_named_but_stays_if_the_rule_is_off() -> TestResult {
    let voters = start_voters("quorum.leader.prefer.fastest=false")?;
    let before = voters.leader()?;
    sleep(Duration::from_secs(5));
    move_far_away(&voters, before.leader_id);
    wait_for_description(
        &voters,
        &format!("slow part: link of node {}", before.leader_id),
    );
    sleep(OBSERVED_FOR / 2);
    assert_eq!(voters.leader()?.leader_epoch, before.leader_epoch);
    Ok(())
}

#[test]
fn far_voter_that_an_operator_has_chosen_keeps_leading() -> TestResult {
    let voters = start_voters("quorum.leader.prefer.fastest=true")?;
    ensure_leader(&voters, 1);
    move_far_away(&voters, 3);
    ensure_leader(&voters, 3);
    let chosen = voters.leader()?;
    sleep(OBSERVED_FOR);
    assert_eq!(voters.leader()?.leader_epoch, chosen.leader_epoch);
    Ok(())
}
