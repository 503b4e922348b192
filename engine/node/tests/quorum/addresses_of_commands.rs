//! Commands find the quorum and the name of its topic without flags.

use crate::common::{QUORATE, TestResult, assert_refused, run, s, voters};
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
    let (server, leader) = (voters.bootstrap(), voters.leader()?.leader_id);
    run(command(&server, &["append"]), "hello\n", s(30)).expect_success();
    let read = run(command(&server, &["tail"]), "", s(30)).expect_success();
    assert!(read.contains("hello"), "{read}");

    let to = voters.others(leader)[0].to_string();
    let transfer = || {
        run(
            command(&server, &["quorum", "transfer", "--to", &to]),
            "",
            s(30),
        )
    };
    // The leader stays if the disk of the other voter stalls for a moment.
    let done = (0..5).map(|_| transfer()).find(|one| one.status.success());
    let said = done.expect("a transfer").expect_success();
    assert!(said.starts_with(&format!("leader {to} ")), "{said}");

    for first in [voters.admin_address(1), voters.peer_address(1)] {
        run(command(&format!("{first},{server}"), &["tail"]), "", s(30)).expect_success();
    }

    let mixed = format!("{server},{}", voters.peer_address(1));
    let describe = ["quorum", "describe", "--bootstrap-controller", &mixed];
    run(command(&server, &describe), "", s(30)).expect_success();

    let wrong = "host:no-port";
    let refused = run(command(wrong, &["tail"]), "", s(30));
    assert_refused(&refused, &["$QUORATE_BOOTSTRAP_SERVER"]);
    let flag = ["tail", "--bootstrap-server", &server];
    run(command(wrong, &flag), "", s(30)).expect_success();
    let file = voters.data_dir(1).join("rules.txt").display().to_string();
    let local = ["acl", "add", "allow READ topic * bob", "--file", &file];
    run(command(wrong, &local), "", s(30)).expect_success();
    Ok(())
}

#[test]
fn commands_take_the_topic_from_the_server() -> TestResult {
    let mut voter = voters(1).setting("quorum.topic.name=settings").format()?;
    voter.start(1)?;
    let server = voter.bootstrap();
    run(command(&server, &["append"]), "hello\n", s(30)).expect_success();
    let read = run(
        command(&server, &["tail", "--topic", "settings"]),
        "",
        s(30),
    );
    assert!(read.expect_success().contains("hello"));
    run(command(&server, &["quorum", "describe"]), "", s(30)).expect_success();
    Ok(())
}
