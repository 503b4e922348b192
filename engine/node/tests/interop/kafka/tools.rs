//! Runs Kafka's command-line tools against Quorate's nodes and files.

use crate::common::{
    AuthMethod, CommandResult, PASSWORD, QUORATE, Secured, TOPIC, TestResult, USER, WAIT_TIMEOUT,
    assert_refused, commit_offset, fixed_voter, run, stop_and_compare, voter, voters,
};
use crate::interop::toolchain::{Ready, Toolchain, with};
use std::fs;
use std::process::Command;

fn run_tool(kafka: &Ready, class: &str, arguments: &[&str]) -> CommandResult {
    let command = kafka.command(&format!("org.apache.kafka.tools.{class}"));
    run(with(command, arguments), "", WAIT_TIMEOUT)
}

fn tool(kafka: &Ready, class: &str, arguments: &[&str]) -> String {
    run_tool(kafka, class, arguments).expect_success()
}

/// Returns the value that follows `name:` in a tool's output.
fn value_of<'a>(description: &'a str, name: &str) -> &'a str {
    let mut lines = description.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value
        .unwrap_or_else(|| panic!("no {name} in {description}"))
        .trim()
}

#[test]
fn kafkas_tools_describe_the_quorum_and_read_its_log() -> TestResult {
    let kafka = Toolchain::Kafka.prepare();
    let mut voters = voters(3).start()?;
    let lines: String = (0..50).map(|number| format!("line {number}\n")).collect();
    // The tools must continue reading after the control record of an offset commit.
    voters.append("first\n")?;
    let leader = voters.port(voters.leader()?.leader_id);
    assert!(commit_offset(leader, "readers", 1).is_none());
    voters.append(&lines)?;
    for id in voters.ids() {
        voters.wait_until_caught_up(id)?;
    }
    let described = voters.leader()?;

    // Use a follower, which has to query the leader.
    let id = 1 + described.leader_id % 3;
    let client = voters.address(id);
    let controller = voters.peer_address(id);
    for (flag, address) in [
        ("--bootstrap-controller", &controller),
        ("--bootstrap-server", &client),
    ] {
        let describe = [flag, address, "describe", "--status"];
        let status = tool(&kafka, "MetadataQuorumCommand", &describe);
        assert_eq!(
            value_of(&status, "LeaderId"),
            described.leader_id.to_string()
        );
        assert_eq!(
            value_of(&status, "LeaderEpoch"),
            described.leader_epoch.to_string()
        );
        assert_eq!(
            value_of(&status, "HighWatermark"),
            described.high_watermark.to_string()
        );
        assert_eq!(value_of(&status, "MaxFollowerLag"), "0");
        let describe = [flag, address, "describe", "--replication"];
        let replication = tool(&kafka, "MetadataQuorumCommand", &describe);
        let of = |status| {
            replication
                .lines()
                .filter(move |line| line.trim_end().ends_with(status))
        };
        assert_eq!(
            (of("Leader").count(), of("Follower").count()),
            (1, 2),
            "{replication}"
        );
    }
    let describe = ["--bootstrap-controller", &controller, "describe"];
    let features = tool(&kafka, "FeatureCommand", &describe);
    assert!(features.contains("kraft.version"), "{features}");

    // The tool fails at the zero padding after the last batch of an active segment. A closed
    // segment has no padding.
    let segment = voters.log_dir(id).join("00000000000000000000.log");
    let dump = ["--print-data-log", "--files", &segment.to_string_lossy()];
    quorate_testbed::wait_for_placement(&voters.log_dir(id));
    let live = run_tool(&kafka, "DumpLogSegments", &dump).stdout;
    stop_and_compare(&mut voters)?;
    let closed = tool(&kafka, "DumpLogSegments", &dump);
    for listed in [live, closed] {
        assert!(listed.contains("LeaderChange"), "{listed}");
        for number in 0..50 {
            assert!(
                listed.contains(&format!("payload: line {number}")),
                "{listed}"
            );
        }
    }
    let decoder = [
        "--cluster-metadata-decoder",
        "--files",
        &segment.to_string_lossy(),
    ];
    let decoded = tool(&kafka, "DumpLogSegments", &decoder);
    assert!(decoded.contains("baseOffset: 0 "), "{TOPIC}: {decoded}");
    Ok(())
}

#[test]
fn kafkas_tools_log_in_and_show_the_access_rules() -> TestResult {
    let kafka = Toolchain::Kafka.prepare();
    let secured = Secured::start(1)?;
    let way = AuthMethod::Login("SCRAM-SHA-512");
    let config = secured.settings_file(way)?.display().to_string();
    let server = secured.bootstrap(way);
    let access = ["--bootstrap-server", &server, "--command-config", &config];
    let describe = [&access[..], &["describe", "--status"]].concat();
    let status = tool(&kafka, "MetadataQuorumCommand", &describe);
    assert_eq!(value_of(&status, "LeaderId"), "1");
    let listed = tool(&kafka, "AclCommand", &[&access[..], &["--list"]].concat());
    let rule = "principal=User:alice, host=*, operation=ALL, permissionType=ALLOW";
    assert!(listed.contains(rule), "{listed}");

    // On the harness's plaintext listener, the client is a super user.
    let server = secured.voters.address(1);
    let add = [
        "--add",
        "--allow-principal",
        "User:bob",
        "--operation",
        "Read",
        "--topic",
        TOPIC,
    ];
    let add = [&["--bootstrap-server", &server][..], &add].concat();
    let added = run_tool(&kafka, "AclCommand", &add);
    let said = added.stdout + &added.stderr;
    assert!(said.contains("quorate security switch"), "{said}");
    Ok(())
}

#[test]
fn quorate_starts_on_a_directory_formatted_by_kafka_storage() -> TestResult {
    let kafka = Toolchain::Kafka.prepare();
    let mut voter = fixed_voter().configure()?;
    // Kafka's controllers have no client listeners.
    let text = fs::read_to_string(voter.config(1))?;
    let clients = format!("CLIENT://{},", voter.address(1));
    let text = text.replace(&clients, "") + "listener.security.protocol.map=CONTROLLER:PLAINTEXT\n";
    let kafkas = voter.config(1).with_extension("kafka");
    fs::write(&kafkas, text)?;
    let format = kafka.command("kafka.tools.StorageTool");
    let format = with(format, &["format", "-t", "4L6g3nShT-eMCtK--X86sw", "-c"]);
    run(with(format, &[&kafkas]), "", WAIT_TIMEOUT).expect_success();
    voter.start_all()?;
    Ok(voter.stop(1)?)
}

#[test]
fn kafka_tool_shows_and_changes_retention() -> TestResult {
    let kafka = Toolchain::Kafka.prepare();
    let voter = voter().start()?;
    let server = voter.address(1);
    let log = [
        "--bootstrap-server",
        &*server,
        "--entity-type",
        "topics",
        "--entity-name",
        TOPIC,
    ];
    let configs = |more: &[&str]| {
        let command = kafka.command("org.apache.kafka.tools.ConfigCommand");
        run(with(command, &[&log, more].concat()), "", WAIT_TIMEOUT).expect_success()
    };
    let before = configs(&["--describe", "--all"]);
    assert!(before.contains("cleanup.policy=keep"), "{before}");
    configs(&["--alter", "--add-config", "cleanup.policy=compact"]);
    let described = configs(&["--describe"]);
    assert!(described.contains("cleanup.policy=compact"), "{described}");
    configs(&["--alter", "--delete-config", "cleanup.policy"]);
    let after = configs(&["--describe", "--all"]);
    assert!(after.contains("cleanup.policy=keep"), "{after}");
    Ok(())
}

#[test]
fn kafkas_tool_reads_sealed_segments_their_indexes_and_checkpoints() -> TestResult {
    let kafka = Toolchain::Kafka.prepare();
    let small = "internal.metadata.log.segment.bytes=65536";
    let mut voter = voter().setting(small).start()?;
    let lines: Vec<String> = (0..6_000)
        .map(|number| format!("line {number:060}\n"))
        .collect();
    // One command may put all its lines into one batch, and an index skips the first batch.
    for part in lines.chunks(200) {
        voter.append(&part.concat())?;
    }
    let to = voter.data_dir(1).with_extension("checkpoint");
    fs::create_dir(&to)?;
    let checkpoint = voter.client(&["checkpoint", "--to", &to.to_string_lossy()]);
    let checkpoint = run(checkpoint, "", WAIT_TIMEOUT).expect_success();
    voter.stop(1)?;

    let dir = voter.log_dir(1);
    let files = |extension: &str| {
        let entries = fs::read_dir(&dir).expect("a log directory");
        let paths = entries.map(|entry| entry.expect("an entry").path());
        let mut found: Vec<_> = paths
            .filter(|path| path.extension().is_some_and(|found| found == extension))
            .map(|path| path.to_string_lossy().into_owned())
            .collect();
        found.sort();
        found.join(",")
    };
    let segments = files("log");
    assert!(segments.split(',').count() > 2, "{segments}");
    for files in [&segments, checkpoint.trim()] {
        let plain = ["--print-data-log", "--files", files];
        let read = tool(&kafka, "DumpLogSegments", &plain);
        for number in [0, 1_500, 2_999] {
            assert!(
                read.contains(&format!("payload: line {number:060}")),
                "{number} in {files}"
            );
        }
    }
    let decoder = ["--cluster-metadata-decoder", "--files", &segments];
    let decoded = tool(&kafka, "DumpLogSegments", &decoder);
    assert!(decoded.contains("LeaderChange"), "{decoded}");
    let indexes = files("index");
    let sane = ["--index-sanity-check", "--files", &indexes];
    let checked = tool(&kafka, "DumpLogSegments", &sane);
    let passed = checked.matches("passed sanity check").count();
    let empty = checked.matches("is empty").count();
    assert!(empty <= 1, "only the last index may be empty: {checked}");
    assert_eq!(passed + empty, indexes.split(',').count(), "{checked}");
    Ok(())
}

#[test]
fn kafka_tools_change_replicated_users_and_acls_through_a_follower() -> TestResult {
    let kafka = Toolchain::Kafka.prepare();
    let secured = Secured::with_access_in_log(3)?;
    let follower = secured.voters.others(secured.voters.leader()?.leader_id)[0];
    let server = format!("--bootstrap-server {}", secured.voters.address(follower));
    let tool = |class: &str, words: &str| {
        let words = format!("{server} {words}");
        tool(&kafka, class, &Vec::from_iter(words.split(' ')))
    };
    let bob = "--entity-type users --entity-name bob";
    let add = format!("--alter {bob} --add-config SCRAM-SHA-256=[password=secret]");
    tool("ConfigCommand", &add);
    let users = tool("ConfigCommand", "--describe --entity-type users");
    assert!(
        users.contains("'bob' are SCRAM-SHA-256=iterations=4096"),
        "{users}"
    );
    let rights =
        format!("--allow-principal User:bob --producer --consumer --topic {TOPIC} --group g");
    tool("AclCommand", &format!("--add {rights}"));

    let settings = secured.settings(AuthMethod::Login("SCRAM-SHA-256"));
    let settings = settings.replace(PASSWORD, "secret").replace(USER, "bob");
    fs::write(secured.file("bob"), settings)?;
    let append = || {
        let mut command = Command::new(QUORATE);
        let servers = secured.bootstrap(AuthMethod::Login("SCRAM-SHA-256"));
        command.args(["append", "--bootstrap-server", &servers, "--command-config"]);
        command.arg(secured.file("bob"));
        run(command, "line\n", WAIT_TIMEOUT)
    };
    append().expect_success();
    tool("AclCommand", &format!("--remove --force {rights}"));
    assert!(!append().status.success());
    let rules = run(secured.voters.client(&["acl", "list"]), "", WAIT_TIMEOUT).expect_success();
    assert!(rules.contains("alice") && !rules.contains("bob"), "{rules}");
    tool(
        "ConfigCommand",
        &format!("--alter {bob} --delete-config SCRAM-SHA-256"),
    );
    assert_refused(&append(), &["login"]);
    Ok(())
}
