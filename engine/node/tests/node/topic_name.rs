//! Tests the way from a client's own topic name to a quorum that serves it.

use crate::common::{
    Dev, Started, TOPIC, TestResult, WAIT_TIMEOUT, quorate, run, scratch_dir, voter, wait_for,
};
use std::fs;

#[test]
fn dev_prints_a_hint_for_an_unknown_topic_and_keeps_data_after_a_topic_rename() -> TestResult {
    let dir = scratch_dir();
    let ask = |dev: &Dev, words: &[&str]| {
        let server = ["--bootstrap-server", &dev.voters[0].address];
        quorate(&[words, &server].concat(), "", WAIT_TIMEOUT)
    };
    let first = Dev::start(dir.path(), 1, |_| {})?;
    ask(&first, &["put", "color", "blue"]).expect_success();
    let get = ["get", "color", "--topic", "purchases"];
    assert!(!ask(&first, &get).status.success());
    wait_for("the hint", || {
        let messages = fs::read_to_string(dir.path().join("stderr")).ok()?;
        let words = ["\"purchases\"", TOPIC, "--topic"];
        words
            .iter()
            .all(|word| messages.contains(word))
            .then_some(())
    });
    drop(first);
    let second = Dev::start(dir.path(), 1, |command| {
        command.args(["--topic", "purchases", "--set", "log.max.bytes=1000000"]);
    })?;
    assert_eq!(ask(&second, &get).expect_success(), "blue");
    Ok(())
}

#[test]
fn unknown_topics_are_logged_once_escaped_and_at_a_limited_rate() -> TestResult {
    let mut voter = voter().start()?;
    for topic in ["a\n\x1b[2J", "b", "b", "c", "d", "e", "f"] {
        run(voter.client(&["tail", "--topic", topic]), "", WAIT_TIMEOUT);
    }
    voter.stop(1)?;
    let log = voter.log(1);
    let hints = log.split("a client asked for the topic \"").skip(1);
    let names: Vec<_> = hints.filter_map(|hint| hint.split('"').next()).collect();
    assert_eq!(names, [r"a\n\u{1b}[2J", "b", "c", "d", "e"]);
    Ok(())
}

#[test]
fn start_serves_its_topic_and_reports_a_different_topic_at_restart() -> TestResult {
    let mut nodes = Started::new(1)?;
    nodes.start_with(1, &["--topic", "purchases"]);
    nodes.until_done(&["put", "color", "blue", "--topic", "purchases"]);
    nodes.stop(1);
    let refused = nodes.expect_refused_start(1, &[]);
    assert!(refused.stderr.contains("--topic purchases"), "{refused:?}");
    Ok(())
}
