//! Tests how leadership moves to and from a distant member. The two near members commit without it,
//! so it lags for as long as clients write.

use crate::common::members::{Members, engine_flag};
use crate::common::pause;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

#[test]
fn leadership_moves_to_a_far_member_under_load() {
    // A transfer is aborted after this time, which a stall of the machine must not reach.
    let flags = engine_flag(("controller.quorum.election.timeout.ms", "5000"));
    let members = Members::new(3, &flags).relayed().started();
    let [leader, far, _] = members.roles();
    let status = members.session(far).call("status {}").unwrap();
    members.set_round_trip(far, Duration::from_millis(80));

    let (results, received) = channel();
    let writer = members.session(leader);
    // The load ends when the test drops the receiver.
    thread::spawn(move || {
        while results.send(writer.call("put {key: a, value: b}")).is_ok() {
            pause(2);
        }
    });
    let wait_for_writes = |count| {
        received.try_iter().for_each(drop);
        for _ in 0..count {
            members.wait_for("a write", || received.try_recv().ok()?.ok());
        }
    };
    wait_for_writes(100);
    let target = &status["header"]["member_id"];
    let mut operator = members.session(leader);
    operator.run(&format!("move {{targetID: {target}}}"));
    assert_eq!(members.roles()[0], far);
    wait_for_writes(5);
}

#[test]
fn leader_whose_links_become_slow_hands_over() {
    let settings = [
        ("controller.quorum.election.timeout.ms", "5000"),
        ("quorum.leader.term.min.ms", "1000"),
    ];
    let flags = settings.map(engine_flag).concat();
    let members = Members::new(3, &flags).relayed().started();
    let [sick, _, _] = members.roles();
    members.set_round_trip(sick, Duration::from_millis(200));
    members.wait_for("another leader", || {
        (members.roles()[0] != sick).then_some(())
    });
    members.session(sick).run("put {key: a, value: b}");
}
