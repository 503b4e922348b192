//! Tests of the Kafka clients in `docs/clients.md`. Each client is installed by its package
//! manager, and then produces and consumes while the leader of three voters is killed.
//!
//! These are long tests, because they need the network and the clients' language toolchains.
//! `toolchain.rs` installs the clients, `program.rs` drives them, and `check.rs` verifies their
//! output. The tests of librdkafka itself are in `../quorum`.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

mod admin_page;
mod applications;
mod check;
mod conditions;
mod final_errors;
mod group;
mod http_api;
mod kafka;
mod linearizable;
mod monitoring;
mod program;
mod racks;
mod readers;
mod recipes;
mod toolchain;

use crate::common::{
    AuthMethod, Deadline, Secured, TOPIC, TestResult, WAIT_TIMEOUT, fault_voters, kill_while_alone,
    read_all, run,
};
use crate::quorum::transfer::ensure_leader;
use check::{Report, assert_log_clean, assert_read, assert_read_at_least_once};
use group::{wait_for_commit, wait_for_members};
use program::Program;
use quorate_testbed::{Network, Voters};
use std::path::Path;
use std::time::Duration;
use toolchain::Toolchain;

/// The consumer group that all client programs join.
const GROUP: &str = "readers";
/// The number of records that a client appends, at about 1,000 per second.
const RECORDS: usize = 4_000;
/// The number of acknowledgements to wait for before the leader is killed.
const RECORDS_BEFORE: usize = 1_000;
/// How long the followers are suspended before the leader is killed. In that time they receive
/// unacknowledged records, which the client later retries.
const ALONE: Duration = Duration::from_millis(40);
/// The minimum number of records that must be acknowledged after the leader is killed.
const RECORDS_AFTER_MIN: usize = 500;

/// The ways of consuming that a client supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reading {
    /// The client consumes both by manual partition assignment and as a group member.
    BothWays,
    /// The client consumes only as a group member.
    GroupOnly,
}

/// A producer configuration, together with the delivery guarantee that it must provide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Producer {
    /// The client is idempotent by default, so each record is stored once and in order.
    DefaultsOnce,
    /// The client is not idempotent by default, so retries may duplicate or reorder records.
    DefaultsAtLeastOnce,
    /// Idempotence is enabled explicitly, so each record is stored once and in order.
    Idempotent,
}

impl Producer {
    /// Returns the `SETTINGS` argument for the client program.
    fn settings(self) -> &'static str {
        match self {
            Self::DefaultsOnce | Self::DefaultsAtLeastOnce => "defaults",
            Self::Idempotent => "idempotent",
        }
    }
}

/// A client library under test.
struct Client {
    toolchain: Toolchain,
    /// The client program's file name in the toolchain's directory.
    program: &'static str,
    producer: Producer,
    reading: Reading,
    /// The text that the client logs for its newest ApiVersions version. It is empty if the client
    /// does not log its requests.
    api_versions: &'static str,
}

/// Produces and consumes with `client` while the leader is killed.
fn pass_a_leader_kill(client: &Client) -> TestResult {
    let mut voters = fault_voters(3).start()?;
    let bootstrap = voters.bootstrap();
    run_leader_kill(client, &mut voters, &bootstrap, &[])
}

/// Runs the leader kill scenario over TLS, with a login or a client certificate.
fn pass_it_secured(client: &Client, way: AuthMethod) -> TestResult {
    let mut secured = Secured::of(fault_voters(3))?;
    let bootstrap = secured.bootstrap(way);
    let environment = secured.environment(way)?;
    run_leader_kill(client, &mut secured.voters, &bootstrap, &environment)
}

/// Runs the leader kill scenario. The client connects to `address`, and reads its security settings
/// from `environment`.
fn run_leader_kill(
    client: &Client,
    voters: &mut Voters,
    address: &str,
    environment: &[(&str, String)],
) -> TestResult {
    let tools = client.toolchain.prepare();
    let bootstrap = voters.bootstrap();
    let at = [address, TOPIC];
    let start = |mode: &str, more: &[&str]| {
        let arguments = [&[mode], &at[..], more].concat();
        let mut command = tools.command(client.program);
        command.envs(environment.iter().cloned());
        Program::start(command, &arguments)
    };
    let consumer = (client.reading == Reading::BothWays).then(|| start("consume", &[]));
    let member = start("subscribe", &[]);
    wait_for_members(voters, GROUP, 1);
    let mut producer = start(
        "produce",
        &[&RECORDS.to_string(), client.producer.settings()],
    );
    producer.wait_for_lines(RECORDS_BEFORE);

    let old = voters.leader()?;
    kill_while_alone(voters, old.leader_id, ALONE)?;
    let acked_before = producer.line_count();
    assert!(
        acked_before + RECORDS_AFTER_MIN <= RECORDS,
        "the leader died when {acked_before} of {RECORDS} were acknowledged"
    );
    let new = voters.leader_after(old.leader_epoch)?;
    assert_ne!(new.leader_id, old.leader_id, "a dead leader");

    let (acked, log) = producer.finish();
    assert_log_clean(&log, client.api_versions);
    let records = read_all(&bootstrap);
    let report = Report::parse(&acked);
    match client.producer {
        Producer::DefaultsAtLeastOnce => report.assert_all_kept(RECORDS, &records),
        Producer::DefaultsOnce | Producer::Idempotent => {
            report.assert_once_and_in_order(RECORDS, &records);
        }
    }

    let time = records[RECORDS / 2].timestamp_ms;
    let search = start("time", &[&time.expect("a timestamp").to_string()]);
    let last = records.last().expect("records").offset;
    if let Some(consumer) = consumer {
        let (read, log) = consumer.stop_after(last);
        assert_log_clean(&log, client.api_versions);
        assert_read(&read, &records);
    }
    wait_for_commit(voters, GROUP, last);
    let (read, log) = member.stop_after(last);
    assert_log_clean(&log, client.api_versions);
    assert_read_at_least_once(&read, &records);
    let first = records.iter().find(|record| record.timestamp_ms >= time);
    assert_eq!(
        search.finish().0,
        [first.expect("a record").offset.to_string()]
    );
    println!(
        "{RECORDS} records sent, {acked_before} acknowledged when the leader died, {} in the log",
        records.len()
    );
    Ok(())
}

const KCAT: Client = Client {
    toolchain: Toolchain::Kcat,
    program: "client.sh",
    producer: Producer::Idempotent,
    reading: Reading::BothWays,
    api_versions: "ApiVersionResponse (v3",
};

const CONFLUENT: Client = Client {
    toolchain: Toolchain::Python,
    program: "client_confluent.py",
    producer: Producer::Idempotent,
    reading: Reading::BothWays,
    api_versions: "ApiVersionResponse (v3",
};

const KAFKA_PYTHON: Client = Client {
    toolchain: Toolchain::Python,
    program: "client_kafka_python.py",
    producer: Producer::DefaultsOnce,
    reading: Reading::BothWays,
    api_versions: "ApiVersionsResponse(version=4",
};

const AIOKAFKA: Client = Client {
    toolchain: Toolchain::Python,
    program: "client_aiokafka.py",
    producer: Producer::Idempotent,
    reading: Reading::BothWays,
    api_versions: "ApiVersionResponse_v0",
};

const JAVA: Client = Client {
    toolchain: Toolchain::Java,
    program: "Client.java",
    producer: Producer::DefaultsOnce,
    reading: Reading::BothWays,
    api_versions: "apiKey=API_VERSIONS, apiVersion=5",
};

const FRANZ_GO: Client = Client {
    toolchain: Toolchain::Go,
    program: "franz-go",
    producer: Producer::DefaultsOnce,
    reading: Reading::BothWays,
    api_versions: "read ApiVersions v5",
};

const KAFKA_GO: Client = Client {
    toolchain: Toolchain::Go,
    program: "kafka-go",
    producer: Producer::DefaultsAtLeastOnce,
    reading: Reading::BothWays,
    api_versions: "",
};

const SARAMA: Client = Client {
    toolchain: Toolchain::Go,
    program: "sarama",
    producer: Producer::DefaultsAtLeastOnce,
    reading: Reading::BothWays,
    api_versions: "",
};

const KAFKAJS: Client = Client {
    toolchain: Toolchain::Node,
    program: "client.js",
    producer: Producer::Idempotent,
    reading: Reading::GroupOnly,
    api_versions: "Response ApiVersions(key: 18, version: 2)",
};

#[test]
fn kcat_idempotent_survives_a_leader_kill() -> TestResult {
    pass_a_leader_kill(&KCAT)
}

#[test]
fn confluent_kafka_with_its_defaults_survives_a_leader_kill() -> TestResult {
    pass_a_leader_kill(&Client {
        toolchain: Toolchain::Python,
        program: "client_confluent.py",
        producer: Producer::DefaultsAtLeastOnce,
        reading: Reading::BothWays,
        api_versions: "ApiVersionResponse (v3",
    })
}

#[test]
fn confluent_kafka_idempotent_survives_a_leader_kill() -> TestResult {
    pass_a_leader_kill(&CONFLUENT)
}

#[test]
fn kafka_python_with_its_defaults_survives_a_leader_kill() -> TestResult {
    pass_a_leader_kill(&KAFKA_PYTHON)
}

#[test]
fn aiokafka_with_its_defaults_survives_a_leader_kill() -> TestResult {
    pass_a_leader_kill(&Client {
        toolchain: Toolchain::Python,
        program: "client_aiokafka.py",
        producer: Producer::DefaultsAtLeastOnce,
        reading: Reading::BothWays,
        api_versions: "ApiVersionResponse_v0",
    })
}

#[test]
fn aiokafka_idempotent_survives_a_leader_kill() -> TestResult {
    pass_a_leader_kill(&AIOKAFKA)
}

#[test]
fn java_with_its_defaults_survives_a_leader_kill() -> TestResult {
    pass_a_leader_kill(&JAVA)
}

#[test]
fn franz_go_with_its_defaults_survives_a_leader_kill() -> TestResult {
    pass_a_leader_kill(&FRANZ_GO)
}

#[test]
fn kafkajs_with_its_defaults_survives_a_leader_kill() -> TestResult {
    pass_a_leader_kill(&Client {
        toolchain: Toolchain::Node,
        program: "client.js",
        producer: Producer::DefaultsAtLeastOnce,
        reading: Reading::GroupOnly,
        api_versions: "Response ApiVersions(key: 18, version: 2)",
    })
}

#[test]
fn kafkajs_leaves_a_leader_that_is_cut_off_from_the_other_voters() -> TestResult {
    let voters = fault_voters(3).network(Network::default()).start()?;
    ensure_leader(&voters, 1);
    voters.network().cut_off(1, voters.others(1));
    let command = KAFKAJS.toolchain.prepare().command(KAFKAJS.program);
    let arguments = ["write", &voters.address(1), TOPIC, "defaults"];
    let mut producer = Program::start_with_input(command, &arguments);
    let deadline = Deadline::after(WAIT_TIMEOUT);
    for attempt in 0.. {
        deadline.check("the producer finds the new leader");
        producer.send(&format!("writer key try-{attempt} note text"));
        if producer
            .wait_for_line(&format!("try-{attempt} "))
            .contains("acked")
        {
            break;
        }
    }
    Ok(())
}

#[test]
fn kafkajs_idempotent_survives_a_leader_kill() -> TestResult {
    pass_a_leader_kill(&KAFKAJS)
}

#[test]
fn kafka_go_with_retries_survives_a_leader_kill() -> TestResult {
    pass_a_leader_kill(&KAFKA_GO)
}

#[test]
fn sarama_with_retries_survives_a_leader_kill() -> TestResult {
    pass_a_leader_kill(&SARAMA)
}

#[test]
fn kcat_with_a_login_survives_a_leader_kill() -> TestResult {
    pass_it_secured(&KCAT, AuthMethod::Login("SCRAM-SHA-256"))
}

#[test]
fn kafka_go_with_a_login_survives_a_leader_kill() -> TestResult {
    pass_it_secured(&KAFKA_GO, AuthMethod::Login("SCRAM-SHA-256"))
}

#[test]
fn sarama_with_a_login_survives_a_leader_kill() -> TestResult {
    pass_it_secured(&SARAMA, AuthMethod::Login("SCRAM-SHA-256"))
}

#[test]
fn confluent_with_a_login_survives_a_leader_kill() -> TestResult {
    pass_it_secured(&CONFLUENT, AuthMethod::Login("SCRAM-SHA-256"))
}

#[test]
fn kafka_python_with_a_login_survives_a_leader_kill() -> TestResult {
    pass_it_secured(&KAFKA_PYTHON, AuthMethod::Login("SCRAM-SHA-256"))
}

#[test]
fn aiokafka_with_a_login_survives_a_leader_kill() -> TestResult {
    pass_it_secured(&AIOKAFKA, AuthMethod::Login("SCRAM-SHA-256"))
}

#[test]
fn java_with_a_login_survives_a_leader_kill() -> TestResult {
    pass_it_secured(&JAVA, AuthMethod::Login("SCRAM-SHA-256"))
}

#[test]
fn franz_go_with_a_login_survives_a_leader_kill() -> TestResult {
    pass_it_secured(&FRANZ_GO, AuthMethod::Login("SCRAM-SHA-256"))
}

#[test]
fn kafkajs_with_a_login_survives_a_leader_kill() -> TestResult {
    pass_it_secured(&KAFKAJS, AuthMethod::Login("SCRAM-SHA-256"))
}

#[test]
fn confluent_with_a_certificate_survives_a_leader_kill() -> TestResult {
    pass_it_secured(&CONFLUENT, AuthMethod::Certificate)
}

#[test]
fn java_with_a_certificate_survives_a_leader_kill() -> TestResult {
    pass_it_secured(&JAVA, AuthMethod::Certificate)
}

#[test]
fn franz_go_with_a_certificate_survives_a_leader_kill() -> TestResult {
    pass_it_secured(&FRANZ_GO, AuthMethod::Certificate)
}

#[test]
fn kafkajs_with_a_certificate_survives_a_leader_kill() -> TestResult {
    pass_it_secured(&KAFKAJS, AuthMethod::Certificate)
}

#[test]
fn documented_client_versions_match_the_tested_ones() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/clients.md");
    let page = std::fs::read_to_string(page).expect("docs/clients.md");
    for (client, version) in toolchain::pinned_versions() {
        let row = format!("| {client} | {version} ");
        assert!(
            page.lines().any(|line| line.starts_with(&row)),
            "docs/clients.md does not say that {client} {version} is tested"
        );
    }
}

#[test]
fn librdkafka_admin_client_changes_users_and_acls() -> TestResult {
    let python = Toolchain::Python.prepare();
    let secured = Secured::with_access_in_log(3)?;
    let mut command = python.command("admin_confluent.py");
    command.arg(secured.voters.bootstrap());
    let said = run(command, "", WAIT_TIMEOUT).expect_success();
    assert_eq!(said, "['alice', 'bob'] True\nTrue\n['alice'] False\n");
    Ok(())
}
