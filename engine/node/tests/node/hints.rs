//! Tests that the command line suggests the intended command, and prints advice only once.

use crate::common::{Started, TestResult, WAIT_TIMEOUT, assert_refused, quorate};

#[test]
fn an_unknown_command_fails_and_suggests_the_intended_one() {
    for (typed, intended) in [
        ("gte color", "get"),
        ("ptu color blue", "put"),
        ("GET color", "get"),
        ("strat", "start"),
        ("set color blue", "put"),
        ("del color", "delete"),
        ("kv get color", "get"),
        ("status", "quorum describe"),
        ("stauts", "quorum describe"),
        ("--log-level warn status", "quorum describe"),
        ("endpoint health", "quorum describe"),
        ("member list", "quorum describe"),
        ("member remove 3", "quorum remove-voter"),
        ("move-leader 2", "quorum transfer"),
        ("add-voter --id 4", "quorum add-voter"),
        ("describe", "quorum describe` or `quorate group describe"),
        ("quorum status", "quorum describe"),
        ("quorum recover", "recover"),
        ("snapshot status", "snapshot inspect"),
        ("snapshot restore", "start --from BACKUP"),
        ("user delete alice", "user remove"),
        ("user lsit", "user list"),
        ("help gte", "get"),
        ("version", "--version"),
    ] {
        let arguments = Vec::from_iter(typed.split(' '));
        let finished = quorate(&arguments, "", WAIT_TIMEOUT);
        let suggestion = format!("Did you mean `quorate {intended}`?");
        assert_refused(&finished, &[suggestion.as_str()]);
        assert_eq!(finished.stdout, "");
    }
}

#[test]
fn etcdctl_flag_gets_a_hint_with_its_replacement() {
    let finished = quorate(&["get", "color", "--endpoints=a:1"], "", WAIT_TIMEOUT);
    assert_refused(&finished, &["--bootstrap-server"]);
}

#[test]
fn a_word_that_resembles_no_command_gets_no_suggestion() {
    for typed in ["xyzzy", "日本語"] {
        let finished = quorate(&[typed], "", WAIT_TIMEOUT);
        assert_refused(&finished, &["unrecognized subcommand"]);
        assert!(!finished.stderr.contains("Did you mean"), "{finished:?}");
    }
}

#[test]
fn an_error_about_several_leaderless_nodes_gives_its_advice_once() -> TestResult {
    let mut nodes = Started::new(3)?;
    nodes.start(1);
    nodes.start(2);
    nodes.wait_for_log(1, "waiting for ");
    nodes.wait_for_log(2, "waiting for ");
    let first = nodes.client(1);
    let second = nodes.client(2);
    let servers = format!("{first},{second}");
    let arguments = ["get", "color", "--bootstrap-server", servers.as_str()];
    let finished = quorate(&arguments, "", WAIT_TIMEOUT);
    let advice = "Check that a majority";
    assert_refused(&finished, &[first.as_str(), second.as_str(), advice]);
    for line in finished.stderr.lines() {
        assert!(line.matches(advice).count() <= 1, "{line}");
    }
    Ok(())
}
