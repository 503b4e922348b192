//! Runs Kafka's tools for records, groups and topics against a quorum whose leader is killed.

use crate::common::{
    CommandResult, FailureDetection, TOPIC, TestResult, WAIT_TIMEOUT, committed_offset, read_all,
    run, scratch_dir, voters,
};
use crate::interop::group::{wait_for_commit, wait_for_members};
use crate::interop::program::Program;
use crate::interop::toolchain::{Ready, Toolchain};
use quorate_testbed::Voters;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

const CONSOLE: &str = "consumer.ConsoleConsumer";
const GROUPS: &str = "consumer.group.ConsumerGroupCommand";

struct Tools {
    kafka: Ready,
    voters: Voters,
}

impl Tools {
    fn start(detection: FailureDetection) -> TestResult<Self> {
        let kafka = Toolchain::Kafka.prepare();
        let voters = voters(3).failure_detection(detection).start()?;
        Ok(Self { kafka, voters })
    }

    /// Kills the leader and returns the id of its successor.
    fn kill_leader(&mut self) -> TestResult<i32> {
        let old = self.voters.leader()?;
        self.voters.kill(old.leader_id)?;
        Ok(self.voters.leader_after(old.leader_epoch)?.leader_id)
    }

    /// Builds the command of a Kafka tool, replacing `TOPIC` in the arguments with the topic's
    /// name.
    fn command(&self, class: &str, arguments: &str) -> Command {
        let mut command = self
            .kafka
            .command(&format!("org.apache.kafka.tools.{class}"));
        command.args(["--bootstrap-server", &self.voters.bootstrap()]);
        command.args(arguments.replace("TOPIC", TOPIC).split(' '));
        command
    }

    fn run(&self, class: &str, arguments: &str) -> CommandResult {
        run(self.command(class, arguments), "", WAIT_TIMEOUT)
    }

    /// Asserts that a tool succeeds and prints `expected`. Consecutive whitespace counts as one
    /// space.
    #[track_caller]
    fn prints(&self, class: &str, arguments: &str, expected: &str) {
        let printed = self.run(class, arguments).expect_success();
        let words = printed.split_whitespace().collect::<Vec<_>>().join(" ") + " ";
        assert!(words.contains(expected), "no {expected:?} in {printed}");
    }
}

fn events(lines: &[String], name: &str) -> Vec<Value> {
    let all = lines
        .iter()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    all.filter(|event| event["name"] == name).collect()
}

#[test]
fn the_verifiable_clients_and_the_console_consumer_lose_nothing_in_a_leader_kill() -> TestResult {
    let mut tools = Tools::start(FailureDetection::Default)?;
    let start = |class, arguments| Program::start(tools.command(class, arguments), &[]);
    let mut console = start(CONSOLE, "--topic TOPIC --from-beginning");
    let consumer = start(
        "VerifiableConsumer",
        "--topic TOPIC --group-id all --verbose",
    );
    wait_for_members(&tools.voters, "all", 1);
    let mut producer = start(
        "VerifiableProducer",
        "--topic TOPIC --max-messages 1000 --throughput 200",
    );
    producer.wait_for_lines(100);
    console.wait_for_lines(1);
    tools.kill_leader()?;
    let acked = events(&producer.finish().0, "producer_send_success");
    tools.voters.append("last\n")?;

    let records = read_all(&tools.voters.bootstrap());
    let text = |value: Option<Vec<u8>>| String::from_utf8(value.expect("a value")).expect("text");
    let log: BTreeSet<_> = records
        .into_iter()
        .map(|one| (one.offset, text(one.value)))
        .collect();
    let record = |event: &Value| {
        let value = event["value"].as_str().expect("a value");
        (
            event["offset"].as_i64().expect("an offset"),
            value.to_owned(),
        )
    };
    // This producer does not retry, so it reports the records that were in flight as failed.
    assert!(acked.len() > 100, "{} acknowledgements", acked.len());
    assert!(acked.iter().all(|event| log.contains(&record(event))));
    wait_for_commit(&tools.voters, "all", log.last().expect("records").0);
    wait_for_members(&tools.voters, "all", 1);
    tools.prints(GROUPS, "--describe --group all --state", "range Stable 1");
    let read = events(&consumer.stop().0, "record_data");
    assert_eq!(read.iter().map(record).collect::<BTreeSet<_>>(), log);
    console.wait_until("the last record", |lines| {
        lines.iter().any(|line| line == "last")
    });
    let values: BTreeSet<_> = log.into_iter().map(|(_, value)| value).collect();
    assert_eq!(BTreeSet::from_iter(console.stop().0), values);
    Ok(())
}

#[test]
fn group_offset_survives_leader_loss_and_can_be_reset_and_deleted() -> TestResult {
    // The console producer retries only three times, which may not outlast an election.
    let mut tools = Tools::start(FailureDetection::Fixed)?;
    let producer = tools.command("ConsoleProducer", "--topic TOPIC");
    run(producer, "one\ntwo\n", WAIT_TIMEOUT).expect_success();
    let read = "--topic TOPIC --from-beginning --group shop --max-messages 2";
    tools.prints(CONSOLE, read, "one two");
    tools.kill_leader()?;
    tools.voters.append("three\nfour\n")?;
    tools.prints(CONSOLE, read, "three four");
    let records = read_all(&tools.voters.bootstrap());
    let third = &records[2];
    let end = records[3].offset + 1;
    let no_lag = format!("shop {TOPIC} 0 {end} {end} 0 ");
    tools.prints(GROUPS, "--describe --group shop", &no_lag);
    tools.prints("GroupsCommand", "--list", "shop Classic");
    let time = format!(
        "--topic TOPIC --time {}",
        third.timestamp_ms.expect("a time")
    );
    tools.prints(
        "GetOffsetShell",
        &time,
        &format!("{TOPIC}:0:{} ", third.offset),
    );
    let reset = "--reset-offsets --group shop --topic TOPIC --to-offset 2 --execute";
    tools.prints(GROUPS, reset, &format!("shop {TOPIC} 0 2 "));
    assert_eq!(committed_offset(&tools.voters, "shop"), Some(2));
    tools.prints(GROUPS, "--delete --group shop", "was successful");
    assert_eq!(committed_offset(&tools.voters, "shop"), None);
    Ok(())
}

#[test]
fn kafka_perf_and_admin_tools_work_or_report_errors_after_a_leader_kill() -> TestResult {
    // The expected output names the leader, so it must not change a second time.
    let mut tools = Tools::start(FailureDetection::Fixed)?;
    let leader = tools.kill_leader()?;
    let records = "--topic TOPIC --num-records 200";
    let write = format!("{records} --record-size 100 --throughput -1");
    tools.prints("ProducerPerformance", &write, "200 records sent");
    tools.prints(
        "ConsumerPerformance",
        &format!("{records} --timeout 60000"),
        ", 200, ",
    );
    let both = format!("{records} --record-size 100 --producer-acks all");
    tools.prints("EndToEndLatency", &both, "Percentiles");
    assert_eq!(read_all(&tools.voters.bootstrap()).len(), 400);

    let partition = format!("Partition: 0 Leader: {leader} Replicas: 1,2,3");
    tools.prints("TopicCommand", "--describe", &partition);
    let node = format!("--describe --all --entity-type brokers --entity-name {leader}");
    tools.prints("ConfigCommand", &node, &format!(" node.id={leader} "));
    tools.prints(
        "LogDirsCommand",
        "--describe",
        &format!("\"partition\":\"{TOPIC}-0\""),
    );

    let dir = scratch_dir();
    let offsets =
        json!({"version": 1, "partitions": [{"topic": TOPIC, "partition": 0, "offset": 9}]});
    fs::write(dir.path().join("offsets.json"), offsets.to_string())?;
    let elect = "--election-type preferred --all-topic-partitions";
    for (class, arguments, reason) in [
        (
            "TopicCommand",
            "--create --topic other",
            "one topic with one partition",
        ),
        (
            "TopicCommand",
            "--delete --topic TOPIC",
            "cannot be deleted",
        ),
        (
            "DeleteRecordsCommand",
            "--offset-json-file offsets.json",
            "PolicyViolation",
        ),
        ("LeaderElectionCommand", elect, "quorate quorum transfer"),
    ] {
        let mut command = tools.command(class, arguments);
        command.current_dir(dir.path());
        let refused = run(command, "", WAIT_TIMEOUT);
        let said = refused.stdout + &refused.stderr;
        assert!(said.contains(reason), "{class}: {said}");
    }
    Ok(())
}
