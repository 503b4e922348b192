//! Commands find the quorum and the name of its topic without flags.

use crate::common::{QUORATE, TestResult, WAIT_TIMEOUT, assert_refused, run, voters, wait_for};
use std::process::Command;

fn command(server: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(QUORATE);
    command
        .args(arguments)
        .env("QUORATE_BOOTSTRAP_SERVER", server);
    command
}

#[test]
fn commands_take_the_address_from_the_environment() -> TestResult {
    let voters = voters(3).start()?;
    let server = voters.bootstrap();
    let leader = voters.leader()?.leader_id;
    run(command(&server, &["append"]), "hello\n", WAIT_TIMEOUT).expect_success();
    let read = run(command(&server, &["tail"]), "", WAIT_TIMEOUT).expect_success();
    assert!(read.contains("hello"), "{read}");

    let to = voters.others(leader)[0].to_string();
    let transfer = || {
        run(
            command(&server, &["quorum", "transfer", "--to", &to]),
            "",
            WAIT_TIMEOUT,
        )
    };
    // The leader aborts the transfer if the successor's disk stalls.
    let said = wait_for("a transfer", || {
        let finished = transfer();
        finished.status.success().then_some(finished.stdout)
    });
    assert!(said.starts_with(&format!("leader {to} ")), "{said}");

    for first in [voters.admin_address(1), voters.peer_address(1)] {
        run(
            command(&format!("{first},{server}"), &["tail"]),
            "",
            WAIT_TIMEOUT,
        )
        .expect_success();
    }

    let mixed = format!("{server},{}", voters.peer_address(1));
    let describe = ["quorum", "describe", "--bootstrap-controller", &mixed];
    run(command(&server, &describe), "", WAIT_TIMEOUT).expect_success();

    let wrong = "host:no-port";
    let refused = run(command(wrong, &["tail"]), "", WAIT_TIMEOUT);
    assert_refused(&refused, &["$QUORATE_BOOTSTRAP_SERVER"]);
    let flag = ["tail", "--bootstrap-server", &server];
    run(command(wrong, &flag), "", WAIT_TIMEOUT).expect_success();
    let file = voters.data_dir(1).join("rules.txt").display().to_string();
    let local = ["acl", "add", "allow READ topic * bob", "--file", &file];
    run(command(wrong, &local), "", WAIT_TIMEOUT).expect_success();
    Ok(())
}

#[test]
fn cli_commands_learn_the_topic_name_from_the_server() -> TestResult {
    let mut voter = voters(1)
        .setting("quorum.topic.name=settings")
        .configure()?;
    voter.start(1)?;
    voter.wait_for_bootstrap()?;
    let server = voter.bootstrap();
    run(command(&server, &["append"]), "hello\n", WAIT_TIMEOUT).expect_success();
    let read = run(
        command(&server, &["tail", "--topic", "settings"]),
        "",
        WAIT_TIMEOUT,
    );
    assert!(read.expect_success().contains("hello"));
    run(command(&server, &["quorum", "describe"]), "", WAIT_TIMEOUT).expect_success();
    Ok(())
}
