//! Checks that idempotent producers continue after a compacted log refuses records without a key.
//! They must report those records as failed, and store the others exactly once.

use crate::common::keys::set_policy;
use crate::common::{TOPIC, TestResult, WAIT_TIMEOUT, fixed_voter, read_all, run, voter};
use crate::interop::program::Program;
use crate::interop::{AIOKAFKA, CONFLUENT, Client, FRANZ_GO, JAVA, KAFKA_PYTHON, KAFKAJS};
use quorate_testbed::Voters;

/// The steps that send one record at a time. The first record is refused, and later two in a row.
const SINGLE: &str = "n.k.n.k.k.n.n.k.";
const PIPELINED: &str = "kkknkkknnkkkkkkn.";

/// Runs the steps with and without conditions. Set `fails_buffered` for a client that also fails
/// its buffered records after a refusal.
fn continue_after_refusals(client: &Client, fails_buffered: bool) -> TestResult {
    // A formatted log starts without conditions, so its leader keeps refusals only in memory.
    println!("conditions are off");
    let formatted = fixed_voter().start()?;
    run(formatted.client(&["quorum", "upgrade"]), "", WAIT_TIMEOUT).expect_success();
    follow_steps(client, fails_buffered, formatted)?;
    // With conditions, the leader records refusals in the log.
    println!("conditions are on");
    follow_steps(client, fails_buffered, voter().start()?)
}

fn follow_steps(client: &Client, fails_buffered: bool, voter: Voters) -> TestResult {
    let tools = client.toolchain.prepare();
    set_policy(&voter, &["cleanup.policy=compact"]).expect_success();
    let bootstrap = voter.bootstrap();
    let steps = format!("{SINGLE}{PIPELINED}k.");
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
fn confluent_kafka_keeps_working_after_rejected_records() -> TestResult {
    continue_after_refusals(&CONFLUENT, false)
}

#[test]
fn kafka_python_keeps_working_after_rejected_records() -> TestResult {
    continue_after_refusals(&KAFKA_PYTHON, false)
}

#[test]
fn aiokafka_keeps_working_after_rejected_records() -> TestResult {
    continue_after_refusals(&AIOKAFKA, false)
}

#[test]
fn java_keeps_working_after_rejected_records() -> TestResult {
    continue_after_refusals(&JAVA, false)
}

#[test]
fn franz_go_keeps_working_after_rejected_records() -> TestResult {
    continue_after_refusals(&FRANZ_GO, true)
}

#[test]
fn kafkajs_keeps_working_after_rejected_records() -> TestResult {
    continue_after_refusals(&KAFKAJS, false)
}
