//! Tests the example binaries, and that the documentation quotes the counter example exactly.

use crate::example::Example;
use crate::quorum::Quorum;
use quorate_testbed::wait_for;

#[test]
fn counter_example_survives_killing_each_node_and_all_nodes() {
    let quorum = Quorum::of(3);
    let start = |id| Example::start("replicated_counter", &quorum, id);
    let mut nodes = [0, 1, 2].map(start);
    let mut count = 0;
    for killed in [0..0, 0..1, 1..2, 2..3, 0..3] {
        nodes[killed.clone()].iter_mut().for_each(Example::kill);
        killed.for_each(|id| nodes[id] = start(id));
        for node in &mut nodes {
            count += 1;
            assert_eq!(node.ask("+1"), format!("Ok({count})"));
        }
    }
}

#[test]
fn the_controller_fences_a_silent_worker_and_keeps_a_live_one() {
    let quorum = Quorum::of(3);
    let start = |id| Example::start("partition_controller", &quorum, id);
    let mut nodes = [0, 1, 2].map(start);
    nodes
        .iter_mut()
        .for_each(|node| assert_eq!(node.ask("show"), "{}"));
    let [live, silent] = ["live", "silent"].map(|name| {
        format!(
            "heartbeat {name} {}",
            nodes[0].ask(&format!("register {name}"))
        )
    });
    wait_for("three partitions each", || {
        ([&live, &silent].map(|beat| nodes[1].ask(beat).split(',').count()) == [3, 3]).then_some(())
    });
    let all = "[0, 1, 2, 3, 4, 5]";
    wait_for("the fence", || (nodes[2].ask(&live) == all).then_some(()));
    for id in 0..3 {
        nodes[id].kill();
        nodes[id] = start(id);
        assert_eq!(nodes[(id + 1) % 3].ask(&live), all);
        assert_eq!(nodes[(id + 1) % 3].ask(&silent), "fenced");
    }
}

#[test]
fn stored_counters_example_survives_kills_without_redundant_snapshot_restores() {
    let quorum = Quorum::of(3);
    let start = |id| Example::start("stored_counters", &quorum, id);
    let mut nodes = [0, 1, 2].map(start);
    assert_eq!(nodes[0].numbers("add a 2500"), [2500]);
    assert_eq!(nodes[1].numbers("work"), [2500, 2, 0]);
    nodes[1].kill();
    nodes[1] = start(1);
    assert_eq!(nodes[1].numbers("work"), [500, 0, 0]);

    // The snapshot ends after the last command, and so after the offset in the file.
    let [_] = nodes[2].numbers("snapshot");
    nodes[2].kill();
    nodes[2] = start(2);
    let [commands, _, restores] = nodes[2].numbers("work");
    assert_eq!((commands, restores), (0, 0));

    for killed in [0..1, 1..2, 2..3, 0..3] {
        let first = killed.start;
        let [before] = nodes[0].numbers("get b");
        nodes[first].send_line("add b 20000");
        wait_for("some of them", || {
            (nodes[(first + 1) % 3].numbers("get b") > [before]).then_some(())
        });
        nodes[killed.clone()].iter_mut().for_each(Example::kill);
        killed.for_each(|id| nodes[id] = start(id));
        let sum = nodes[first].numbers::<1>("add b 1");
        for node in &mut nodes {
            assert_eq!(
                (node.numbers("get a"), node.numbers("get b")),
                ([2500], sum)
            );
        }
    }
}

#[test]
fn stored_counters_example_restores_the_snapshot_if_its_database_is_lost() {
    let quorum = Quorum::of(1);
    let mut node = Example::start("stored_counters", &quorum, 0);
    assert_eq!(
        (node.numbers("add a 7"), node.numbers("add b 3")),
        ([7], [3])
    );
    let [_] = node.numbers("snapshot");
    assert_eq!(node.numbers("add a 1"), [8]);
    drop(node);
    std::fs::remove_file(quorum.dir(0).with_file_name("counters-0.redb")).unwrap();
    let mut node = Example::start("stored_counters", &quorum, 0);
    assert_eq!((node.numbers("get a"), node.numbers("get b")), ([8], [3]));
    assert_eq!(node.numbers("work"), [1, 1, 1]);
}

#[test]
fn documentation_matches_the_counter_example() {
    let page = include_str!("../../../../docs/embedding.md");
    let counter = include_str!("../../examples/replicated_counter.rs");
    assert!(counter.lines().count() <= 40);
    assert!(page.contains(counter.split_once("\n\n").unwrap().1));
}
