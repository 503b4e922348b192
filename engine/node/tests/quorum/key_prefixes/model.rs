//! Sends single requests as `User:ANONYMOUS` over a plain listener, where their bytes are visible.

use super::SecretQuorum;
use crate::common::keys::gzipped_at_level;
use crate::common::{RawClient, TOPIC, TestResult, WAIT_TIMEOUT, call};
use quorate_client::{BatchBuilder, ClientSecurity, NewRecord};
use quorate_net::blocking_client::BlockingClient;
use quorate_raft::ErrorCode;
use quorate_wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use quorate_wire::get_key::GetKeyRequest;
use quorate_wire::metadata::{MetadataRequest, MetadataResponse};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, ListenerKind, Uuid};
use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;

const PREFIXES: [&str; 7] = ["", "a", "b", "aa", "ab", "ba", "bb"];
const DENIED: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;

/// An ACL for `User:ANONYMOUS`. The empty prefix stands for the topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rule {
    is_deny: bool,
    operation: &'static str,
    prefix: &'static str,
}

impl Rule {
    fn line(&self) -> String {
        let resource = match self.prefix {
            "" => "topic".to_owned(),
            prefix => format!("keys:{prefix}"),
        };
        let verb = if self.is_deny { "deny" } else { "allow" };
        format!("{verb} {} {resource} * User:ANONYMOUS", self.operation)
    }
}

/// Returns whether `rules` allow `operation` on the key that belongs to `name`.
fn allows(rules: &BTreeSet<Rule>, operation: &str, name: &str) -> bool {
    let applies = |rule: &&Rule| rule.operation == operation && name.starts_with(rule.prefix);
    rules.iter().filter(applies).map(|rule| rule.is_deny).max() == Some(false)
}

fn allows_all_under(rules: &BTreeSet<Rule>, operation: &str, prefix: &str) -> bool {
    let mut names = PREFIXES.iter().filter(|name| name.starts_with(prefix));
    names.all(|name| allows(rules, operation, name))
}

/// Returns the text that both the key and the value of `name` contain.
fn marker(name: &str) -> String {
    format!("<<{name}>>")
}

fn key(name: &str) -> String {
    format!("{name}/{}", marker(name))
}

/// Builds a batch with a record for each name, or without a key for `None`.
fn batch(mut builder: BatchBuilder, names: &[Option<&str>]) -> Vec<u8> {
    for name in names {
        let (key, value) = (name.map(key), marker(name.unwrap_or("no key")));
        builder.push(NewRecord {
            key: key.as_ref().map(String::as_bytes),
            ..NewRecord::value(1, value.as_bytes())
        });
    }
    builder.build()
}

fn start() -> TestResult<SecretQuorum> {
    let plain = "listener.security.protocol.map=CLIENT:PLAINTEXT";
    let authorizer =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    SecretQuorum::start(1, &["--set", plain, "--set", authorizer])
}

fn connect(port: u16) -> io::Result<BlockingClient> {
    let security = ClientSecurity::default();
    BlockingClient::connect("127.0.0.1", port, "model", WAIT_TIMEOUT, &security)
}

/// Sends `request` through a relay. Returns the response, and all bytes that the node has sent.
fn ask_and_overhear(port: u16, request: &ApiRequest) -> TestResult<(ApiResponse, String)> {
    let relay = TcpListener::bind("127.0.0.1:0")?;
    let relay_port = relay.local_addr()?.port();
    let overhear = thread::spawn(move || -> io::Result<Vec<u8>> {
        let (client, node) = (relay.accept()?.0, TcpStream::connect(("127.0.0.1", port))?);
        thread::scope(|scope| {
            scope.spawn(|| io::copy(&mut &client, &mut &node).and(node.shutdown(Shutdown::Both)));
            let (mut all, mut chunk) = (Vec::new(), [0; 4096]);
            while let count @ 1.. = (&node).read(&mut chunk)? {
                all.extend(&chunk[..count]);
                (&client).write_all(&chunk[..count])?;
            }
            Ok(all)
        })
    });
    let response = connect(relay_port)?.ask(request)?;
    let bytes = overhear.join().expect("no panic")?;
    Ok((response, String::from_utf8_lossy(&bytes).into_owned()))
}

fn fetch_request(topic_id: Uuid, prefix: Option<&'static str>) -> ApiRequest {
    let mut partition = FetchPartition {
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };
    partition.options.key_filter.prefix = prefix.map(Into::into);
    let topic = FetchTopic {
        topic_id,
        partitions: vec![partition],
        ..Default::default()
    };
    ApiRequest::from(FetchRequest {
        topics: vec![topic],
        ..Default::default()
    })
}

fn change_rules<'a>(quorum: &SecretQuorum, verb: &str, rules: impl Iterator<Item = &'a Rule>) {
    let lines = Vec::from_iter(rules.map(Rule::line)).join("\n");
    if !lines.is_empty() {
        quorum.as_admin(&["acl", verb, &lines]);
    }
}

#[test]
fn random_rules_and_requests_agree_with_a_model_by_the_bytes_on_the_wire() -> TestResult {
    let quorum = start()?;
    let port = quorum.address(1).1;
    let everything = "allow ALL topic * User:ANONYMOUS";
    quorum.as_admin(&["acl", "add", everything]);
    let metadata = MetadataRequest {
        topics: None,
        ..Default::default()
    };
    let topic_id = call::<MetadataResponse>(port, metadata).topics[0].topic_id;
    let mut writer = RawClient::connect(&quorum.nodes.client(1))?;
    writer.wait_for_responses(WAIT_TIMEOUT)?;
    let compressed = |plain: &[u8]| gzipped_at_level(plain, flate2::Compression::none());
    let all_keys = batch(BatchBuilder::produced(), &PREFIXES.map(Some));
    assert_eq!(writer.produce(&all_keys)?.error, 0);
    assert_eq!(writer.produce(&compressed(&all_keys)?)?.error, 0);
    quorum.as_admin(&["acl", "remove", everything]);

    let mut random = fastrand::Rng::with_seed(1);
    let mut rules = BTreeSet::new();
    for _ in 0..40 {
        let old = std::mem::take(&mut rules);
        rules.extend((0..random.usize(1..8)).map(|_| Rule {
            is_deny: random.u8(..4) == 0,
            operation: ["READ", "WRITE"][random.usize(..2)],
            prefix: PREFIXES[random.usize(..PREFIXES.len())],
        }));
        change_rules(&quorum, "remove", old.difference(&rules));
        change_rules(&quorum, "add", rules.difference(&old));

        let check_read = |request: ApiRequest, name: &str, is_allowed: bool| -> TestResult {
            let (response, bytes) = ask_and_overhear(port, &request)?;
            let error = match response {
                ApiResponse::GetKey(response) => response.error_code,
                ApiResponse::Fetch(response) => response.responses[0].partitions[0].error_code,
                other => panic!("{other:?}"),
            };
            let expected = if is_allowed { ErrorCode::NONE } else { DENIED };
            assert_eq!(error, expected, "{rules:?} {request:?}");
            assert_eq!(
                bytes.contains(&marker(name)),
                is_allowed,
                "{rules:?} {request:?}"
            );
            for other in PREFIXES.iter().filter(|it| !allows(&rules, "READ", it)) {
                assert!(
                    !bytes.contains(&marker(other)),
                    "{other} {rules:?} {request:?}"
                );
            }
            Ok(())
        };
        check_read(
            fetch_request(topic_id, None),
            "",
            allows_all_under(&rules, "READ", ""),
        )?;
        for name in PREFIXES {
            let get = GetKeyRequest {
                topic: TOPIC.to_owned(),
                key: Some(key(name).into()),
            };
            check_read(get.into(), name, allows(&rules, "READ", name))?;
            let is_allowed = allows_all_under(&rules, "READ", name);
            check_read(fetch_request(topic_id, Some(name)), name, is_allowed)?;
        }
        for _ in 0..8 {
            let count = random.usize(1..4);
            let names = (0..count).map(|_| PREFIXES.get(random.usize(..8)).copied());
            let names = Vec::from_iter(names);
            let is_allowed = names.iter().all(|name| match name {
                Some(name) => allows(&rules, "WRITE", name),
                None => allows_all_under(&rules, "WRITE", ""),
            });
            let mut bytes = batch(BatchBuilder::produced(), &names);
            if random.bool() {
                bytes = compressed(&bytes)?.into();
            }
            let expected = if is_allowed { ErrorCode::NONE } else { DENIED };
            assert_eq!(
                writer.produce(&bytes)?.error,
                expected.0,
                "{rules:?} {names:?}"
            );
        }
    }
    Ok(())
}

#[test]
fn prefixes_permit_no_other_request_than_describe_on_the_topic_does() -> TestResult {
    let quorum = start()?;
    let port = quorum.address(1).1;
    // DescribeCluster needs no permission, and shows the changing end of the log.
    let skipped = [
        ApiKey::DescribeCluster,
        ApiKey::Produce,
        ApiKey::InitProducerId,
        ApiKey::Fetch,
        ApiKey::GetKey,
    ];
    let responses = |rule: &str| {
        quorum.as_admin(&["acl", "add", rule]);
        let apis = ListenerKind::Client.apis().iter().map(|(api, _)| *api);
        let responses = Vec::from_iter(apis.filter(|api| !skipped.contains(api)).map(|api| {
            let response = connect(port).and_then(|mut client| client.ask(&ApiRequest::empty(api)));
            format!("{api}: {:?}", response.ok())
        }));
        quorum.as_admin(&["acl", "remove", rule]);
        responses
    };
    let expected = responses("allow DESCRIBE topic * User:ANONYMOUS");
    assert!(expected.len() > 20, "{expected:?}");
    for (confined, expected) in responses("allow READ,WRITE keys:a * User:ANONYMOUS")
        .iter()
        .zip(&expected)
    {
        assert_eq!(confined, expected);
    }
    Ok(())
}

#[test]
fn confined_user_cannot_disturb_the_producer_of_another() -> TestResult {
    let quorum = start()?;
    let mut client = RawClient::connect(&quorum.nodes.client(1))?;
    client.wait_for_responses(WAIT_TIMEOUT)?;
    let whole_topic = "allow WRITE topic * User:ANONYMOUS";
    quorum.as_admin(&[
        "acl",
        "add",
        whole_topic,
        "allow WRITE keys:b * User:ANONYMOUS",
    ]);
    let id = client.init_producer_id(None)?.id;
    let mut produce = |name, epoch, sequence| {
        let builder = BatchBuilder::produced().idempotent(id, epoch, sequence);
        client.produce(&batch(builder, &[Some(name)]))
    };
    let first = produce("a", 0, 0)?;

    // The same id must neither count as a duplicate of that batch, nor fence its producer.
    quorum.as_admin(&["acl", "remove", whole_topic]);
    let confined = produce("b", 0, 0)?;
    assert!(confined.offset > first.offset);
    assert_eq!(
        produce("b", 0, 0)?,
        confined,
        "its own retry is a duplicate"
    );
    let fencing = produce("b", 1, 0)?;
    assert_eq!(fencing.error, 0);

    quorum.as_admin(&["acl", "add", whole_topic]);
    assert!(produce("a", 0, 1)?.offset > fencing.offset);
    Ok(())
}
