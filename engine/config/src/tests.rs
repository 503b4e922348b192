//! Tests of configuration parsing and its error messages.

use super::*;
use quorate_raft::ReplicaKey;
use quorate_storage::LogConfig;

const MINIMAL: &str = "\
node.id=1
process.roles=controller
controller.quorum.voters=1@one:9093,2@two:9093
listeners=CLIENT://:9092,CONTROLLER://:9093
controller.listener.names=CONTROLLER
log.dirs=/data
";

fn read(text: &str) -> Result<ServerConfig, ConfigError> {
    ServerConfig::from_text(Path::new("server.properties"), text, "host.example")
}

/// Parses the minimal configuration with `lines` appended.
fn with(lines: &str) -> Result<ServerConfig, ConfigError> {
    read(&format!("{MINIMAL}{lines}\n"))
}

/// Parses the minimal configuration with the line for `key` replaced by `line`.
fn parse_with_line(key: &str, line: &str) -> Result<ServerConfig, ConfigError> {
    let is_key = |l: &&str| l.split('=').next() == Some(key);
    assert!(MINIMAL.lines().any(|l| is_key(&l)), "{key}");
    let lines: Vec<_> = MINIMAL
        .lines()
        .map(|l| if is_key(&l) { line } else { l })
        .collect();
    read(&lines.join("\n"))
}

fn message(result: Result<ServerConfig, ConfigError>) -> String {
    let message = result.unwrap_err().to_string();
    assert!(!message.contains('\n'), "one line: {message}");
    assert!(message.starts_with("server.properties"), "{message}");
    message
}

#[test]
fn the_minimal_file_has_the_documented_defaults() {
    let config = read(MINIMAL).unwrap();
    assert_eq!(config.node_id, 1);
    assert_eq!(config.voters.len(), 2);
    assert_eq!(config.log_dir, Path::new("/data"));
    assert_eq!(config.topic_dir(), Path::new("/data/__cluster_metadata-0"));
    assert_eq!(config.topic_id[..15], [0; 15]);
    assert_eq!(config.topic_id[15], 1);
    assert_eq!(config.election_timeout_ms, 1000);
    assert_eq!(config.fetch_timeout_ms, 2000);
    assert_eq!(config.progress_timeout_ms, 3000);
    assert_eq!(config.segment_bytes, 64 << 20);
    assert_eq!(config.io_engine, IoEngine::Auto);
    assert_eq!(config.cores, Cores::Auto);
    assert_eq!(config.pin_cpus, [0; 0]);
    assert!(config.bootstrap_servers.is_empty());
}

#[test]
fn config_defaults_match_the_raft_and_storage_defaults() {
    let config = read(MINIMAL).unwrap();
    let endpoint = config.raft_listener().advertised.clone();
    let core =
        quorate_raft::Config::with_defaults(ReplicaKey::of(1), config.voters.clone(), endpoint);
    let of_core = [
        core.election_timeout_ms,
        core.fetch_timeout_ms,
        core.election_backoff_max_ms,
        core.election_early_jitter_ms,
        core.request_timeout_ms,
        core.retry_backoff_ms,
        core.retry_backoff_max_ms,
        core.fetch_hw_linger_ms,
    ];
    let of_keys = [
        config.election_timeout_ms,
        config.fetch_timeout_ms,
        config.election_backoff_max_ms,
        config.election_early_jitter_ms,
        config.request_timeout_ms,
        config.retry_backoff_ms,
        config.retry_backoff_max_ms,
        config.fetch_hw_linger_ms,
    ];
    assert_eq!(of_keys, of_core);
    assert_eq!(config.fetch_bytes_max, core.fetch_max_bytes);
    assert_eq!(config.fetch_pipeline_depth, core.fetch_pipeline_depth);
    assert_eq!(config.hand_over, core.hand_over);
    assert_eq!(config.producers, ProducerLimits::default());
    let log = LogConfig::new(config.topic_dir(), config.topic_id);
    assert_eq!(config.segment_bytes, log.segment_bytes);
    assert_eq!(config.group_bytes_max, log.group_bytes_max);
}

#[test]
fn listeners_not_in_controller_listener_names_serve_clients() {
    let config = read(MINIMAL).unwrap();
    assert_eq!(config.raft_listener().name, "CONTROLLER");
    assert_eq!(config.raft_listener().bind.to_string(), ":9093");
    assert_eq!(config.client_listeners.len(), 1);
    assert_eq!(config.client_listeners[0].name, "CLIENT");
}

#[test]
fn first_controller_listener_carries_raft_traffic() {
    let text = MINIMAL
        .replace("listeners=", "listeners=ADMIN://h:1,")
        .replace("names=", "names=controller, admin\n#");
    let config = read(&text).unwrap();
    let names: Vec<_> = config
        .controller_listeners
        .iter()
        .map(|l| &l.name)
        .collect();
    assert_eq!(names, ["CONTROLLER", "ADMIN"]);
    assert_eq!(config.client_listeners.len(), 1);
}

#[test]
fn wildcard_listener_advertises_a_host_name() {
    let config = read(MINIMAL).unwrap();
    assert_eq!(config.raft_listener().advertised.to_string(), "one:9093");
    let client = &config.client_listeners[0];
    assert_eq!(client.advertised.to_string(), "host.example:9092");
    let nameless = ServerConfig::from_text(Path::new("f"), MINIMAL, "").unwrap();
    let client = &nameless.client_listeners[0];
    assert_eq!(client.advertised.to_string(), "localhost:9092");
}

#[test]
fn advertised_listeners_are_used_as_configured() {
    let config = with("advertised.listeners=client://[::1]:19092").unwrap();
    let client = &config.client_listeners[0];
    assert_eq!(client.advertised.to_string(), "[::1]:19092");
    assert_eq!(client.bind.to_string(), ":9092");
    let wildcard = message(with("advertised.listeners=CLIENT://0.0.0.0:1"));
    assert!(wildcard.contains("has no host"), "{wildcard}");
    let unknown = message(with("advertised.listeners=OTHER://h:1"));
    assert!(unknown.contains("OTHER is not in listeners (CLIENT, CONTROLLER)"));
}

#[test]
fn misspelt_key_error_shows_the_line_number_and_suggests_the_closest_key() {
    let message = message(with("\ncontroller.quorum.electon.timeout.ms=500"));
    for part in [
        "server.properties:8: ",
        "\"controller.quorum.electon.timeout.ms\"",
        "\"controller.quorum.election.timeout.ms\"",
    ] {
        assert!(message.contains(part), "{part}: {message}");
    }
    assert!(!message.contains("500"), "a value can be a password");
}

#[test]
fn every_legacy_alias_sets_its_key() {
    for key in keys::ALL {
        for alias in key.aliases {
            let (value, line) = match key.name {
                "controller.quorum.voters" => ("1@x:1", "controller.quorum.voters"),
                "controller.quorum.bootstrap.servers" => ("x:1", "log.dirs"),
                "controller.quorum.retry.backoff.ms" => ("500", "log.dirs"),
                // 1.5 x the default of the fetch timeout.
                _ => ("3000", "log.dirs"),
            };
            let old = format!("{alias}={value}");
            let new = format!("{}={value}", key.name);
            let rest = if line == "log.dirs" {
                "log.dirs=/d\n"
            } else {
                ""
            };
            let old = parse_with_line(line, &format!("{rest}{old}")).unwrap();
            let new = parse_with_line(line, &format!("{rest}{new}")).unwrap();
            assert_eq!(old, new, "{alias}");
        }
    }
    let config = with("quorum.election.jitter.max.ms=7").unwrap();
    assert_eq!(config.election_backoff_max_ms, 7);
}

#[test]
fn a_key_and_its_alias_must_have_the_same_value() {
    let config = with("quorum.request.timeout.ms=9\ncontroller.quorum.request.timeout.ms=9 ");
    assert_eq!(config.unwrap().request_timeout_ms, 9);
    let message = message(with(
        "quorum.request.timeout.ms=9\ncontroller.quorum.request.timeout.ms=10",
    ));
    for part in [
        "quorum.request.timeout.ms (line 7, \"9\")",
        "controller.quorum.request.timeout.ms (line 8, \"10\")",
    ] {
        assert!(message.contains(part), "{part}: {message}");
    }
}

#[test]
fn required_keys_are_named_when_missing() {
    for key in [
        "node.id",
        "process.roles",
        "listeners",
        "controller.listener.names",
        "log.dirs",
        "controller.quorum.voters",
    ] {
        for line in [String::new(), format!("{key}=")] {
            let message = message(parse_with_line(key, &line));
            assert!(message.contains(key), "{key}: {message}");
            assert!(!message.contains("is not allowed"), "{key}: {message}");
        }
    }
}

#[test]
fn invalid_value_error_names_key_line_value_and_allowed_values() {
    for (line, says) in [
        ("log.tail.bytes=lots", "a whole number from 1048576"),
        (
            "metadata.log.segment.bytes=4096",
            "a whole number from 8388608",
        ),
        (
            "controller.quorum.append.linger.ms=-1",
            "a whole number from 0",
        ),
        ("cluster.id.strict=yes", "true or false"),
        ("quorate.cores=both", "one of auto, fused, split"),
        ("quorum.leader.priorities=1:2,1:3", "1 is listed twice"),
        ("quorum.leader.priorities=1", "ID:PRIORITY"),
        (
            "quorum.leader.priorities=1:1001",
            "priorities from -1 to 1000",
        ),
        (
            "quorum.leader.priorities=1:-2",
            "priorities from -1 to 1000",
        ),
        ("quorate.pin.cpus=0,0", "CPU numbers"),
        ("quorate.pin.cpus=0,x", "CPU numbers"),
        ("quorum.topic.id=AAAAAAAAAAAAAAAAAAAAAA", "not all zero"),
        ("quorum.topic.name=../etc", "1 to 249 of"),
        ("quorum.topic.name=..", "1 to 249 of"),
        (
            "controller.quorum.bootstrap.servers=a:1,b",
            "\"b\" does not end with a port",
        ),
        (
            "listener.security.protocol.map=CLIENT:TLS",
            "listener CLIENT has the unknown security protocol TLS",
        ),
        (
            "log.group.max.bytes=2097152\nlog.unflushed.max.bytes=1048576",
            "at least log.group.max.bytes",
        ),
        (
            "log.tail.bytes=1048576",
            "at least log.unflushed.max.bytes (16777216)",
        ),
        (
            "controller.quorum.retry.backoff.ms=2000",
            "at most controller.quorum.retry.backoff.max.ms (1000)",
        ),
    ] {
        let message = message(with(line));
        let last = line.lines().last().unwrap();
        let (key, value) = last.split_once('=').unwrap();
        let number = format!("server.properties:{}: ", 6 + line.lines().count());
        for part in [key, &format!("{value:?}"), &number, says] {
            assert!(message.contains(part), "{part}: {message}");
        }
    }
}

#[test]
fn invalid_values_of_required_keys_are_reported() {
    for (key, line, says) in [
        ("node.id", "node.id=-1", "a whole number from 0"),
        (
            "process.roles",
            "process.roles=broker,controller",
            "runs no brokers",
        ),
        (
            "process.roles",
            "process.roles=controler",
            "Allowed: controller",
        ),
        ("log.dirs", "log.dirs=/a,/b", "the path of one directory"),
        (
            "controller.quorum.voters",
            "controller.quorum.voters=1@a:70000",
            "port from 1 to 65535",
        ),
        (
            "controller.listener.names",
            "controller.listener.names=C",
            "C is not in listeners",
        ),
        (
            "listeners",
            "listeners=CONTROLLER://:1,B://:1",
            ":1 is listed twice",
        ),
    ] {
        let message = message(parse_with_line(key, line));
        assert!(message.contains(says), "{line}: {message}");
        assert!(message.contains("server.properties:"), "{line}: {message}");
    }
}

#[test]
fn trailing_spaces_in_values_are_ignored() {
    assert_eq!(
        parse_with_line("node.id", "node.id = 1  \t")
            .unwrap()
            .node_id,
        1
    );
}

#[test]
fn node_is_an_observer_if_the_voter_list_omits_it_or_is_unset() {
    assert!(
        parse_with_line("node.id", "node.id=9")
            .unwrap()
            .voters
            .get(9)
            .is_none()
    );
    let line = "controller.quorum.bootstrap.servers=vip:9093";
    let config = parse_with_line("controller.quorum.voters", line).unwrap();
    assert!(config.voters.is_empty());
    assert_eq!(config.bootstrap_servers.len(), 1);
}

#[test]
fn protocol_map_accepts_any_protocol_for_unused_listeners() {
    let map = "CONTROLLER:PLAINTEXT,CLIENT:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL";
    with(&format!("listener.security.protocol.map={map}")).unwrap();
}

/// Conformance 282.
#[test]
fn internal_segment_size_overrides_the_public_setting_and_its_minimum() {
    let config = with("internal.metadata.log.segment.bytes=65536").unwrap();
    assert_eq!(config.segment_bytes, 65536);
}

#[test]
fn metadata_log_dir_wins_over_log_dirs() {
    let config = with("metadata.log.dir=/meta").unwrap();
    assert_eq!(config.log_dir, Path::new("/meta"));
}

#[test]
fn syntax_errors_name_their_line() {
    let message = message(with("node.id=2"));
    assert!(
        message.contains(":7: ") && message.contains("line 1"),
        "{message}"
    );
}

#[test]
fn a_missing_config_file_is_named_in_the_error() {
    let fault = ServerConfig::from_file(Path::new("/nowhere/f.properties")).unwrap_err();
    let message = fault.to_string();
    assert!(message.contains("/nowhere/f.properties"), "{message}");
}

#[test]
fn progress_timeout_follows_the_fetch_timeout_unless_it_is_set() {
    let timeout = |lines: &str| with(lines).unwrap().progress_timeout_ms;
    assert_eq!(timeout("quorum.fetch.timeout.ms=1000"), 1500);
    assert_eq!(
        timeout("quorum.fetch.timeout.ms=1000\nquorum.progress.timeout.ms=700"),
        700
    );
}

/// Covers the encodings that editors produce: byte-order marks, a comment in Latin-1, UTF-16 and
/// CRLF line endings.
#[test]
fn config_file_parses_regardless_of_encoding_and_line_endings() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("server.properties");
    let text =
        format!("\u{feff}# Jürgen\n{MINIMAL}cluster.id.strict=FALSE\n").replace('\n', "\r\n");
    let latin1: Vec<u8> = text.chars().skip(1).map(|c| c as u8).collect();
    let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.clone().into_bytes(), latin1, utf16] {
        fs::write(&path, bytes).unwrap();
        assert_eq!(ServerConfig::from_file(&path).unwrap().node_id, 1);
    }
}

#[test]
fn value_in_latin1_is_refused_with_its_place_and_is_not_printed() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let bytes = [MINIMAL.as_bytes(), b"ssl.key.password=s\xe9same\n"].concat();
    fs::write(&file, bytes).unwrap();
    let message = ServerConfig::from_file(file.path())
        .unwrap_err()
        .to_string();
    let place = format!("{}:7: ", file.path().display());
    assert!(message.starts_with(&place), "{message}");
    assert!(message.ends_with("Save the file as UTF-8"), "{message}");
    assert!(!message.contains("same"), "{message}");
}

#[test]
fn rack_with_quotes_a_comment_or_a_variable_is_refused_with_the_cause() {
    for (rack, cause) in [
        ("\"zone-b\"", "Quotes"),
        ("zone-b # east", "comment"),
        ("${ZONE}", "Variables"),
    ] {
        let message = message(with(&format!("broker.rack={rack}")));
        assert!(
            message.contains(":7: broker.rack") && message.contains(cause),
            "{message}"
        );
    }
    assert_eq!(
        with("broker.rack=hall 2/rack#7").unwrap().rack.unwrap(),
        "hall 2/rack#7"
    );
}

#[test]
fn data_directory_with_a_comment_is_refused_unless_it_exists() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("data # the volume");
    let read = || parse_with_line("log.dirs", &format!("log.dirs={}", dir.display()));
    assert!(message(read()).contains("move a comment"));
    fs::create_dir(&dir).unwrap();
    assert_eq!(read().unwrap().log_dir, dir);
}

#[test]
fn empty_authorizer_is_refused_only_if_other_keys_configure_acls() {
    with("authorizer.class.name=\nsuper.users=").unwrap();
    let message = message(with("authorizer.class.name=\nsuper.users=User:admin"));
    assert!(message.contains("would turn off the ACLs"), "{message}");
}

#[test]
fn switches_and_names_reach_their_fields() {
    let switches = |config: &ServerConfig| {
        [
            config.allows_any_file_system,
            config.bootstrap_needs_all_voters,
            config.skips_bootstrap_wait,
            config.is_scratch_quorum,
            !config.is_fetch_timeout_adaptive,
            !config.prefers_fastest_leader,
            config.is_segment_size_explicit,
            config.pins_cpus_automatically,
            config.is_connections_max_explicit,
            config.is_admin_listener_explicit,
            config.controller_connections_max == Some(7),
            config.quorum_name.as_deref() == Some("orders"),
            config.rack.as_deref() == Some("east"),
        ]
    };
    let lines = [
        "log.dirs.any.file.system=TRUE",
        "quorum.founding=all",
        "internal.quorum.new.addresses=true",
        "internal.quorum.scratch=true",
        "quorum.fetch.timeout.ms=2000",
        "quorum.leader.prefer.fastest=false",
        "internal.metadata.log.segment.bytes=65536",
        "quorate.pin.cpus=auto",
        "quorate.connections.max=4000",
        "admin.listener=127.0.0.1:9644",
        "quorate.controller.connections.max=7",
        "quorum.name=orders ",
        "broker.rack=east",
    ];
    for (index, line) in lines.into_iter().enumerate() {
        let expected = std::array::from_fn(|other| other == index);
        assert_eq!(switches(&with(line).unwrap()), expected, "{line}");
    }
    assert!(message(with("quorum.leader.prefer.fastest=no")).contains("true or false"));
}

#[test]
fn invalid_limit_is_not_also_reported_as_too_small() {
    let error = with("log.tail.bytes=much").unwrap_err();
    assert!(
        matches!(error, ConfigError::InvalidValue { fault: None, .. }),
        "{error}"
    );
}

#[test]
fn config_error_message_lists_every_problem_once() {
    let text = MINIMAL
        .replace("node.id=1", "node.id=1 # first")
        .replace("log.dirs", "log.dir");
    let more = "quorum.fetch.timeout.ms=\"5\"\nnum.io.threads=8\nio.engine=x\nio.engine=y";
    let message = message(read(&format!("{text}{more}")));
    for part in [
        "Line 1: node.id",
        "move a comment",
        "Line 6: unknown key",
        "similar key is \"log.dirs\"",
        "are both missing",
        "Line 7: ",
        "Quotes are part",
        "num.io.threads (line 8)",
        "Line 9: io.engine",
        "Line 10: io.engine is already set",
    ] {
        assert_eq!(message.matches(part).count(), 1, "{part}: {message}");
    }
}

#[test]
fn unknown_key_error_does_not_suggest_an_unrelated_key() {
    for key in [
        "log.segment.bytes",
        "log.retention.bytes",
        "fetch.max.bytes",
        "colour",
    ] {
        let message = message(with(&format!("{key}=1")));
        assert!(
            !message.contains("similar") && !message.contains("log.max.bytes"),
            "{message}"
        );
    }
}

#[test]
fn segment_size_above_one_gib_is_reduced_with_a_warning() {
    let key = "metadata.log.segment.bytes";
    let read = |line: String| {
        let text = format!("{MINIMAL}{line}\n");
        reader::read_config(
            Path::new("server.properties"),
            entries(&text),
            "host.example",
        )
    };
    for name in [key.to_owned(), format!("internal.{key}")] {
        let (config, warnings) = read(format!("{name}=2000000000")).unwrap();
        assert_eq!(config.segment_bytes, 1 << 30);
        let start = format!("server.properties:7: {name} = 2000000000, but a segment holds");
        assert!(
            matches!(&warnings[..], [one] if one.starts_with(&start)),
            "{warnings:?}"
        );
        let described = config.described.iter().find(|one| one.name == name);
        assert_eq!(described.unwrap().value.as_deref(), Some("1073741824"));
    }
    assert!(read(format!("{key}=1073741824")).unwrap().1.is_empty());
    assert!(read(format!("{key}=2147483648")).is_err());
}
