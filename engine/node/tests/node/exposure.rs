//! Tests that a node does not start open to a network by accident.
//!
//! A refused node binds nothing, so these tests can name any address. A node that does start gets
//! an address that this machine lacks, and fails only when it binds.

use crate::common::{Started, TestResult, WAIT_TIMEOUT, contents, quorate, run};
use std::fs;

/// An address that is reserved for documentation.
const ON_NETWORK: [&str; 2] = ["--listen", "192.0.2.1:9092"];

#[test]
fn open_listener_on_a_network_is_refused_before_the_directory_changes() -> TestResult {
    let mut node = Started::new(1)?;
    let assert_refused = |node: &Started, flags: &[&str]| {
        let error = node.expect_refused_start(1, flags).stderr;
        assert!(
            error.contains("--secret") && error.contains("--insecure"),
            "{error}"
        );
    };
    assert_refused(&node, &ON_NETWORK);
    assert!(!node.dir(1).exists());

    node.start_new(1, &[]);
    node.put("key", "value");
    node.stop(1);
    let before = contents(&node.dir(1));
    assert_refused(&node, &ON_NETWORK);
    assert_refused(&node, &["--listen-peers", "192.0.2.1:9093"]);
    assert_eq!(contents(&node.dir(1)), before);
    Ok(())
}

#[test]
fn flag_and_variable_each_opt_out() -> TestResult {
    let node = Started::new(1)?;
    let with_variable = |value| {
        let mut command = node.command(1, &ON_NETWORK);
        command.env("QUORATE_INSECURE", value);
        command
    };
    let with_flag = node.command(1, &[&ON_NETWORK[..], &["--insecure"]].concat());
    for (command, is_opt_out) in [
        (with_flag, true),
        (with_variable("true"), true),
        (with_variable("false"), false),
    ] {
        let error = run(command, "", WAIT_TIMEOUT).stderr;
        assert!(error.contains("192.0.2.1:9092"), "{error}");
        assert_eq!(error.contains("would admit anyone"), !is_opt_out, "{error}");
    }
    Ok(())
}

#[test]
fn password_or_missing_file_is_no_secret_and_a_secret_is_never_overwritten() -> TestResult {
    let node = Started::new(1)?;
    let path = node.dir(1).with_file_name("secret");
    let flags = ["--secret", &path.to_string_lossy()];
    let error = node.expect_refused_start(1, &flags).stderr;
    assert!(error.contains(flags[1]), "{error}");
    fs::write(&path, "correct horse battery staple\n")?;
    let error = node.expect_refused_start(1, &flags).stderr;
    assert!(
        error.contains("quorate secret new") && !error.contains("horse"),
        "{error}"
    );
    let error = quorate(&["secret", "new", flags[1]], "", WAIT_TIMEOUT).stderr;
    assert!(error.contains("the file exists"), "{error}");
    Ok(())
}
