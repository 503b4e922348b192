//! Idempotent producers send records without a key to a compacted log. They fail those records,
//! store the others once, and continue.

use crate::common::keys::set_policy;
use crate::common::{TOPIC, TestResult, read_all, run, s, voter};
use crate::program::Program;
use crate::{AIOKAFKA, CONFLUENT, Client, FRANZ_GO, JAVA, KAFKA_PYTHON, KAFKAJS};

/// One record at a time. The first one is refused, and later two in a row.
const SINGLE: &str = "n.k.n.k.k.n.n.k.";
const PIPELINED: &str = "kkknkkknnkkkkkkn.";

/// `fails_buffered`: after a refusal, the client also fails the records that it has buffered.
fn continue_after_refusals(client: &Client, fails_buffered: bool) -> TestResult {
    // The leader keeps refusals in its memory, or in the log.
    follow_steps(client, fails_buffered, &["cleanup.policy=compact"])?;
    follow_steps(
        client,
        fails_buffered,
        &["cleanup.policy=compact", "conditions=on"],
    )
}

fn follow_steps(client: &Client, fails_buffered: bool, policy: &[&str]) -> TestResult {
    println!("the log has {policy:?}");
    let tools = client.toolchain.prepare();
    let voter = voter().start()?;
    run(voter.client(&["quorum", "upgrade"]), "", s(30)).expect_success();
    set_policy(&voter, policy).expect_success();
    let (bootstrap, steps) = (voter.bootstrap(), format!("{SINGLE}{PIPELINED}k."));
    let arguments = ["steps", &bootstrap, TOPIC, &steps];
    let (printed, _) = Program::start(tools.command(client.program), &arguments).finish();

    let mut log = read_all(&bootstrap).into_iter().peekable();
    let pipelined = SINGLE.len()..SINGLE.len() + PIPELINED.len();
    for (number, step) in steps.char_indices().filter(|(_, step)| *step != '.') {
        let value = format!("value-{number}");
        let stored = log.next_if(|record| record.value.as_deref() == Some(value.as_bytes()));
        let may_fail = step == 'n' || (fails_buffered && pipelined.contains(&number));
        assert!(stored.is_some() || may_fail, "no {value}: {printed:?}");
        let result = match stored {
            Some(record) if step == 'k' => format!("acked {value} {}", record.offset),
            Some(_) => panic!("the log has {value}, which has no key"),
            None => format!("failed {value}"),
        };
        assert!(printed.contains(&result), "no {result:?}: {printed:?}");
    }
    assert_eq!(log.next(), None, "a record twice or out of order");
    Ok(())
}

#[test]
fn confluent_kafka_continues_after_refusals() -> TestResult {
    continue_after_refusals(&CONFLUENT, false)
}

#[test]
fn kafka_python_continues_after_refusals() -> TestResult {
    continue_after_refusals(&KAFKA_PYTHON, false)
}

#[test]
fn aiokafka_continues_after_refusals() -> TestResult {
    continue_after_refusals(&AIOKAFKA, false)
}

#[test]
fn java_continues_after_refusals() -> TestResult {
    continue_after_refusals(&JAVA, false)
}

#[test]
fn franz_go_continues_after_refusals() -> TestResult {
    continue_after_refusals(&FRANZ_GO, true)
}

#[test]
fn kafkajs_continues_after_refusals() -> TestResult {
    continue_after_refusals(&KAFKAJS, false)
}
