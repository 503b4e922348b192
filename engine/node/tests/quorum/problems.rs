//! Tests that commands, logs, metrics and health checks report a quorum's problems consistently.

use crate::common::{
    FailureDetection, TestResult, WAIT_TIMEOUT, fault_voters, fixed_voters, get, quorate, run,
    scrape, voter_list, voters, wait_for,
};
use quorate_testbed::Voters;
use serde_json::Value;

/// Returns the problem that `quorate quorum describe --json` reports for node `id`, if any.
fn described_problem(voters: &Voters, id: i64) -> Option<Value> {
    let described = run(
        voters.client(&["quorum", "describe", "--json"]),
        "",
        WAIT_TIMEOUT,
    );
    let described: Value = serde_json::from_str(&described.stdout).ok()?;
    let problems = described["problems"].as_array()?;
    problems.iter().find(|one| one["id"] == id).cloned()
}

/// Voters 1 to 3 run, nothing listens at the address of voter 4, and the host name of voter 5 does
/// not resolve. That name has an empty label, so the resolver refuses it without a DNS query.
#[test]
fn unreachable_or_unresolvable_voter_is_reported_until_it_is_reachable() -> TestResult {
    let mut voters = fixed_voters(4)
        .failure_detection(FailureDetection::Fixed)
        .format()?;
    let listed = voter_list(&voters, &[1, 2, 3, 4]) + ",5@voter-5..invalid:9093";
    for id in 1..=4 {
        voters.set(id, &format!("controller.quorum.voters={listed}"))?;
    }
    for id in 1..=3 {
        voters.start(id)?;
    }
    let absent = voters.peer_address(4);

    let refused = wait_for("describe names voter 4", || described_problem(&voters, 4));
    assert_eq!(refused["kind"], "unreachable");
    assert_eq!(refused["address"], absent);
    let why = refused["text"].as_str().expect("a text");
    assert!(
        why.starts_with("cannot connect: Connection refused"),
        "{why}"
    );
    let unknown = wait_for("describe names voter 5", || described_problem(&voters, 5));
    assert_eq!(unknown["address"], "voter-5..invalid:9093");
    let text = unknown["text"].as_str().expect("a text");
    assert!(text.contains("host name"), "{text}");

    let leader = voters.leader()?.leader_id;
    let at = voters.admin_address(leader);
    let line = format!("unreachable: node 4 at {absent}: {why}");
    let ready = wait_for("the leader finishes its bootstrap", || {
        let ready = get(&at, "/readyz?verbose").expect("an answer");
        (!ready.body.contains("[-]bootstrap")).then_some(ready)
    });
    assert_eq!(ready.status, 200, "three of five are a quorum: {ready:?}");
    assert!(
        ready.body.contains(&format!("[!]{line}\n")),
        "{}",
        ready.body
    );
    voters.wait_for_log(leader, &[&line]);
    let log = voters.log(leader);
    let warnings = log.lines().filter(|logged| logged.contains(&line));
    assert!(warnings.clone().all(|logged| logged.contains(" WARN ")));
    assert!((1..=3).contains(&warnings.count()), "once a minute: {log}");
    assert_eq!(
        scrape(&at)["quorate_problem{kind=\"unreachable\",node=\"4\"}"],
        1.0
    );
    // A follower shows the problems that its leader reports.
    let follower = voters.admin_address(leader % 3 + 1);
    wait_for("a follower's status names voter 4", || {
        let status = get(&follower, "/api/status").expect("an answer").body;
        let status: Value = serde_json::from_str(&status).expect("JSON");
        let problems = status["problems"].as_array()?;
        problems.contains(&refused).then_some(())
    });

    voters.restart(4)?;
    wait_for("voter 4 is no longer named", || {
        described_problem(&voters, 4).is_none().then_some(())
    });
    voters.stop_all()?;
    Ok(())
}

/// Returns whether a node is ready, and the body of its `/readyz` response.
fn readiness(voters: &Voters, id: i32) -> (bool, String) {
    let answered = get(&voters.admin_address(id), "/readyz").expect("an answer");
    (answered.status == 200, answered.body)
}

/// The long fetch timeout leaves a period in which the leader has lost its majority but has not
/// resigned yet.
#[test]
fn leader_without_a_majority_fails_readiness_before_it_resigns() -> TestResult {
    let long = "controller.quorum.fetch.timeout.ms=8000";
    let voters = voters(3).setting(long).start()?;
    let leader = voters.leader()?.leader_id;
    wait_for("a leader that is ready", || {
        readiness(&voters, leader).0.then_some(())
    });
    for id in voters.others(leader) {
        voters.pause(id)?;
    }
    let reason = wait_for("a leader that is not ready", || {
        let (is_ready, reason) = readiness(&voters, leader);
        (!is_ready).then_some(reason)
    });
    assert!(reason.contains("[-]majority: "), "{reason}");
    for id in voters.others(leader) {
        voters.resume(id)?;
    }
    wait_for("a leader that is ready again", || {
        let leader = voters.try_leader()?.leader_id;
        readiness(&voters, leader).0.then_some(())
    });
    Ok(())
}

#[test]
fn cli_without_a_leader_reports_the_wait_reason_and_each_nodes_response() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    voters.kill_all(&[2, 3])?;
    wait_for("the end of the leadership", || {
        readiness(&voters, 1)
            .1
            .contains("[-]leader: ")
            .then_some(())
    });
    let to = voters.data_dir(1).join("checkpoint");
    let to = to.to_str().expect("a path in UTF-8");
    let commands = [
        voters.client(&["append"]),
        voters.client(&["tail"]),
        voters.client(&["quorum", "describe", "--json"]),
        voters.client(&["checkpoint", "--to", to]),
        voters.transfer(2),
    ];
    let clients = (1..=3).map(|id| voters.address(id)).collect::<Vec<_>>();
    let peers = (1..=3)
        .map(|id| voters.peer_address(id))
        .collect::<Vec<_>>();
    let asked = [&clients, &clients, &clients, &clients, &peers];
    std::thread::scope(|scope| {
        for (command, addresses) in commands.into_iter().zip(asked) {
            scope.spawn(move || {
                let finished = run(command, "another line\n", WAIT_TIMEOUT);
                assert_eq!(finished.status.code(), Some(1), "{finished:?}");
                let told: Vec<_> = finished.stderr.lines().collect();
                let [waits, gave_up] = told[..] else {
                    panic!("two lines, not {finished:?}");
                };
                let waiting = "waiting for a leader of the quorum: ";
                assert!(waits.starts_with(waiting), "{finished:?}");
                assert!(
                    gave_up.starts_with("quorate: gave up after 15 s: "),
                    "{finished:?}"
                );
                for address in addresses {
                    assert!(gave_up.contains(address), "{address}: {finished:?}");
                }
                assert_eq!(
                    addresses
                        .iter()
                        .filter(|address| {
                            gave_up.contains(&format!(
                                "cannot connect to {address}: Connection refused"
                            ))
                        })
                        .count(),
                    2,
                    "{finished:?}"
                );
            });
        }
    });
    Ok(())
}

#[test]
fn quorum_loss_is_the_top_problem_and_is_not_reported_for_one_failed_voter() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    let first = voters.leader()?.leader_id;
    voters.kill(first)?;
    wait_for("the next leader misses the first", || {
        described_problem(&voters, first.into())
    });
    for id in voters.others(first) {
        wait_for("two voters are a majority", || {
            let samples = scrape(&voters.admin_address(id));
            (samples.get("quorate_majority_lost") == Some(&0.0)).then_some(())
        });
    }

    // The second leader hangs, so that connections to it are not refused.
    let second = voters.leader()?.leader_id;
    voters.pause(second)?;
    let survivor = 6 - first - second;
    let summary = format!("node {survivor} reaches only 1 of 3 voters");
    wait_for("the first line of /readyz", || {
        let (_, body) = readiness(&voters, survivor);
        let is_named = body.starts_with(&format!("[-]majority: {summary}"));
        (is_named && body.matches("[!]unreachable").count() == 2).then_some(())
    });
    for address in [
        format!("--bootstrap-server={}", voters.address(survivor)),
        format!("--bootstrap-controller={}", voters.peer_address(survivor)),
    ] {
        wait_for("describe leads with the lost majority", || {
            let finished = quorate(&["quorum", "describe", &address], "", WAIT_TIMEOUT);
            assert_eq!(finished.status.code(), Some(1), "{finished:?}");
            finished.stderr.find(&format!(" s: {summary}"))
        });
    }

    voters.resume(second)?;
    wait_for("the survivor is ready", || {
        readiness(&voters, survivor).0.then_some(())
    });
    Ok(())
}

#[test]
fn quorum_loss_is_still_reported_after_voters_return_with_empty_disks() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    for id in [2, 3] {
        voters.kill(id)?;
    }
    for id in [2, 3] {
        std::fs::remove_dir_all(voters.data_dir(id))?;
        voters.start(id)?;
    }
    wait_for("the survivor reaches both nodes, but no majority", || {
        let (_, body) = readiness(&voters, 1);
        (body.starts_with("[-]majority") && !body.contains("[!]unreachable")).then_some(())
    });
    Ok(())
}
