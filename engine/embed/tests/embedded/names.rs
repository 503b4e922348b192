//! Tests that a quorum's name prevents the empty voters of another quorum from joining it.

use crate::quorum::{Counter, Quorum, add, count, counter};
use quorate_engine::{Config, Node};
use quorate_testbed::{FailureDetection, wait_for};

fn start(config: Config, name: &str) -> Node<Counter> {
    Node::start(config.format_if_empty().name(name), counter(None)).unwrap()
}

fn has_name(quorum: &Quorum, id: u16) -> bool {
    !quorum.files(id, "quorate-name").is_empty()
}

#[test]
fn new_voters_bootstrap_separately_despite_listing_another_quorums_address() {
    let production = Quorum::of(3);
    let staging = Quorum::of(3);
    let nodes = [0, 1, 2].map(|id| start(production.config(id), "production"));
    assert_eq!(nodes.each_ref().map(add), [1, 2, 3]);
    production.wait_for_bootstrap(0..3);
    let voters = (staging.voters()).replace(&staging.address(2), &production.address(2));
    let copies = [0, 1].map(|id| {
        let config = Config::new(staging.dir(id), id.into(), &voters);
        start(config.set("quorum.founding", "majority"), "staging")
    });
    assert_eq!(add(&copies[0]), 1);
    assert_eq!(count(&nodes[2]), 3);
}

#[test]
fn quorum_name_becomes_permanent_once_all_voters_configure_it() {
    let quorum = Quorum::of(3).detection(FailureDetection::Default);
    let mut nodes = quorum.start_all();
    nodes.iter().for_each(|node| assert!(add(node) > 0));
    for (id, total) in [(0, 4), (1, 5), (2, 6)] {
        assert!(!has_name(&quorum, 0));
        nodes.remove(0);
        nodes.push(start(quorum.config(id), "ours"));
        assert_eq!(add(&nodes[2]), total);
    }
    wait_for("the name", || {
        (0..3).all(|id| has_name(&quorum, id)).then_some(())
    });
    // Existing members now ignore the configured name, but an empty node needs the stored one.
    nodes.clear();
    std::fs::remove_dir_all(quorum.dir(2)).unwrap();
    let nodes = [(0, "later"), (1, "later"), (2, "ours")];
    let nodes = nodes.map(|(id, name)| start(quorum.config(id), name));
    assert_eq!(add(&nodes[2]), 7);
}

#[test]
fn name_with_quotes_or_a_comment_bootstraps_no_quorum_but_an_existing_one_keeps_it() {
    let quorum = Quorum::of(3).detection(FailureDetection::Default);
    for (name, cause) in [("\"ours\"", "Quotes"), ("ours # production", "comment")] {
        let config = quorum.config(0).format_if_empty().name(name);
        let refusal = Node::start(config, counter(None)).unwrap_err().to_string();
        assert!(refusal.contains(cause), "{refusal}");
    }
    let nodes = quorum.start_all();
    assert_eq!(add(&nodes[0]), 1);
    drop(nodes);

    // An unnamed quorum stores any name that all its voters have.
    let start_named = |id| start(quorum.config(id), "\"ours\"");
    let nodes = [0, 1, 2].map(start_named);
    wait_for("the name", || {
        (0..3).all(|id| has_name(&quorum, id)).then_some(())
    });
    drop(nodes);
    std::fs::remove_dir_all(quorum.dir(2)).unwrap();
    let nodes = [0, 1, 2].map(start_named);
    assert_eq!(add(&nodes[2]), 2);
}
