//! Tests the ACLs for key prefixes with real clients, in a quorum with a secret.

mod model;

use crate::common::{
    CommandResult, Started, TOPIC, TestResult, WAIT_TIMEOUT, client_config, get, quorate, s,
};
use quorate_client::{Client, ClientSecurity, Condition, KeyError, Write};
use quorate_wire::ListenerKind;
use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{Message, Offset, TopicPartitionList};
use std::fs;

/// Nodes that share a secret, with the files of their users beside their data directories.
struct SecretQuorum {
    nodes: Started,
}

impl SecretQuorum {
    fn start(voters: u16, flags: &[&str]) -> TestResult<Self> {
        let mut quorum = Self {
            nodes: Started::new(voters)?,
        };
        let secret = quorum.path("secret");
        quorate(&["secret", "new", &secret], "", WAIT_TIMEOUT).expect_success();
        for id in 1..=voters {
            quorum
                .nodes
                .start_new(id, &[&["--secret", &secret], flags].concat());
        }
        quorum.nodes.wait_for("the users are in the log", || {
            let listed = quorum.try_as_admin(&["user", "list"]);
            listed.status.success().then_some(())
        });
        Ok(quorum)
    }

    fn path(&self, name: &str) -> String {
        self.nodes.dir(1).with_file_name(name).display().to_string()
    }

    fn try_as_admin(&self, words: &[&str]) -> CommandResult {
        let (secret, peer) = (self.path("secret"), self.nodes.peer(1));
        let access = ["--secret", &secret, "--bootstrap-controller", &peer];
        quorate(&[words, &access].concat(), "", WAIT_TIMEOUT)
    }

    fn as_admin(&self, words: &[&str]) -> String {
        self.try_as_admin(words).expect_success()
    }

    fn add_user(&self, name: &str, flags: &[&str]) {
        self.as_admin(&[&["user", "add", name, "--save", &self.path(name)], flags].concat());
    }

    fn as_user(&self, name: &str, words: &[&str]) -> CommandResult {
        let file = self.path(&format!("{name}/client.properties"));
        self.nodes
            .run_client(&[words, &["--command-config", &file]].concat())
    }

    async fn client(&self, name: &str) -> TestResult<Client> {
        let file = self.path(&format!("{name}/client.properties"));
        let builder = Client::builder(&[self.address(1)], ListenerKind::Client);
        Ok(builder
            .security(ClientSecurity::from_file(file.as_ref())?)
            .connect()
            .await?)
    }

    fn address(&self, id: u16) -> (String, u16) {
        let address: std::net::SocketAddr = self.nodes.client(id).parse().expect("an address");
        (address.ip().to_string(), address.port())
    }

    /// Returns the user's saved settings, but for PLAIN without TLS. The tests' librdkafka has no
    /// OpenSSL.
    fn librdkafka(&self, name: &str) -> TestResult<ClientConfig> {
        let text = fs::read_to_string(self.path(&format!("{name}/librdkafka.properties")))?;
        let mut config = client_config(&self.nodes.client(1));
        config.extend(text.lines().filter_map(|line| {
            let (key, value) = line.split_once('=')?;
            Some((key.to_owned(), value.to_owned()))
        }));
        config
            .set("security.protocol", "SASL_PLAINTEXT")
            .set("sasl.mechanism", "PLAIN");
        config.remove("ssl.ca.location");
        Ok(config)
    }
}

#[track_caller]
fn assert_denied<T>(result: Result<T, KeyError>) {
    let error = result.err().expect("a refusal").to_string();
    assert!(error.contains("TOPIC_AUTHORIZATION_FAILED"), "{error}");
}

#[tokio::test]
async fn confined_user_has_every_call_for_its_own_keys_and_none_for_others() -> TestResult {
    let quorum = SecretQuorum::start(3, &[])?;
    quorum.add_user("ann", &["--keys", "ann/", "--read-keys", "config/"]);
    quorum.add_user("bob", &["--keys", "bob/", "--keys", "config/"]);
    let (ann, bob) = (quorum.client("ann").await?, quorum.client("bob").await?);
    let hidden = bob
        .write(&[Write::put("bob/key", "hidden").with_ttl(s(60))])
        .await?;
    let shared = bob.put("config/mode", "fast").await?;

    let mut watch = ann.watch("ann/", None).await?;
    let own = ann
        .write(&[Write::put("ann/key", "mine").with_ttl(s(60))])
        .await?;
    assert_eq!(watch.next().await?[0].offset, own);
    assert_eq!(ann.list("ann/").await?.entries.len(), 1);
    assert_eq!(
        ann.get("config/mode").await?.entry.expect("a value").offset,
        shared
    );
    ann.renew(&[("ann/key", own)]).await?;
    ann.lock("ann/lock", "ann", s(10)).await?.release().await?;
    let _worker = ann.register("ann/workers/", "one", "here", s(10)).await?;

    assert_denied(ann.get("bob/key").await);
    assert_denied(ann.list("").await);
    assert_denied(ann.list("ann").await);
    assert_denied(ann.put("config/mode", "slow").await);
    assert_denied(ann.renew(&[("bob/key", hidden)]).await);
    assert_denied(ann.try_lock("bob/lock", "ann", s(10)).await);
    assert_denied(
        ann.write(&[Write::put("ann/half", ""), Write::delete("bob/key")])
            .await,
    );
    let other = |key: &'static str, offset| Condition::Other(key.into(), offset);
    assert_denied(
        ann.write(&[Write::put("ann/a", "").only_if(other("bob/key", hidden))])
            .await,
    );
    ann.write(&[Write::put("ann/a", "").only_if(other("config/mode", shared))])
        .await?;
    assert_eq!(ann.get("ann/half").await?.entry, None);
    assert!(bob.get("bob/key").await?.entry.is_some());
    for words in [
        &["tail"][..],
        &["watch", "bob/"],
        &["snapshot", "save", &quorum.path("copy")],
    ] {
        let error = quorum.as_user("ann", words).stderr;
        assert!(error.contains("AUTHORIZATION_FAILED"), "{error}");
    }

    // A watch ends as soon as a part of its keys is denied.
    quorum.as_admin(&["acl", "add", "deny READ keys:ann/private/ * User:ann"]);
    ann.put("ann/private/key", "hidden").await?;
    loop {
        match watch.next().await {
            Ok(changes) => assert!(
                changes
                    .iter()
                    .all(|it| !it.key.starts_with(b"ann/private/"))
            ),
            error => {
                assert_denied(error);
                return Ok(());
            }
        }
    }
}

#[test]
fn librdkafka_stays_within_its_keys_and_groups() -> TestResult {
    let quorum = SecretQuorum::start(
        1,
        &[
            "--set=listener.security.protocol.map=CLIENT:SASL_PLAINTEXT",
            "--set=sasl.enabled.mechanisms=PLAIN",
        ],
    )?;
    quorum.add_user("billing", &[]);
    quorum.add_user("bill", &["--keys", "bill/"]);
    quorum.as_admin(&["acl", "add", "allow READ topic * User:*"]);
    for codec in ["none", "snappy", "lz4"] {
        let mut config = quorum.librdkafka("bill")?;
        let producer: BaseProducer = config.set("compression.type", codec).create()?;
        for key in [format!("bill/{codec}"), format!("billing/{codec}")] {
            let record = BaseRecord::to(TOPIC).key(&key).payload(&[b'x'; 500]);
            producer.send(record).map_err(|(error, _)| error)?;
            producer.flush(WAIT_TIMEOUT)?;
        }
    }
    let reader: BaseConsumer = quorum
        .librdkafka("billing")?
        .set("group.id", "billing")
        .create()?;
    let mut start = TopicPartitionList::new();
    start.add_partition_offset(TOPIC, 0, Offset::Beginning)?;
    reader.assign(&start)?;
    for codec in ["none", "snappy", "lz4"] {
        let record = reader.poll(WAIT_TIMEOUT).expect("a record")?;
        assert_eq!(record.key(), Some(format!("bill/{codec}").as_bytes()));
    }

    let commit = |user: &str, group: &str| -> TestResult<bool> {
        let consumer: BaseConsumer = quorum.librdkafka(user)?.set("group.id", group).create()?;
        let mut offsets = TopicPartitionList::new();
        offsets.add_partition_offset(TOPIC, 0, Offset::Offset(1))?;
        Ok(consumer.commit(&offsets, CommitMode::Sync).is_ok())
    };
    assert!(commit("billing", "billing-export")? && commit("bill", "bill-reader")?);
    assert!(!commit("bill", "billing-export")? && !commit("bill", "other")?);
    for page in ["/metrics", "/", "/status"] {
        let body = get(&quorum.nodes.admin(1), page)?.body;
        assert!(!body.contains("billing-export"), "{page}");
    }
    Ok(())
}

#[test]
fn saved_login_is_replaced_only_on_request_and_shows_its_own_groups() -> TestResult {
    let quorum = SecretQuorum::start(1, &[])?;
    quorum.add_user("anna", &[]);
    quorum.add_user("ann", &["--keys", "ann/"]);
    let dir = quorum.path("ann");
    for (name, cause) in [("ann", "exists"), ("bob", "has the files of a user")] {
        let error = quorum
            .try_as_admin(&["user", "add", name, "--save", &dir])
            .stderr;
        assert!(
            error.contains(cause) && error.contains("--replace"),
            "{error}"
        );
    }
    quorum
        .as_user("ann", &["put", "ann/key", "value"])
        .expect_success();
    quorum.add_user("ann", &["--replace"]);

    quorum.as_admin(&["acl", "add", "allow READ topic * User:*"]);
    for (user, group) in [("ann", "ann-1"), ("anna", "anna-1")] {
        quorum
            .as_user(user, &["group", "reset", group, "--to", "latest"])
            .expect_success();
    }
    let listed = quorum.as_user("ann", &["group", "list"]).expect_success();
    assert!(
        listed.contains("ann-1") && !listed.contains("anna-1"),
        "{listed}"
    );

    // The backup needs all groups, also those that are denied to its short name.
    quorum.add_user("an", &["--backup"]);
    let listed = quorum.as_user("an", &["group", "list"]).expect_success();
    assert_eq!(listed.matches("-1 ").count(), 2, "{listed}");
    Ok(())
}

#[test]
fn new_user_gets_no_group_of_another_and_is_told_of_earlier_rights() -> TestResult {
    let quorum = SecretQuorum::start(1, &[])?;
    let earlier = "allow READ topic * User:order";
    quorum.as_admin(&["acl", "add", "allow READ group:orders * User:shop", earlier]);
    let dir = quorum.path("order");
    let added = quorum.try_as_admin(&["user", "add", "order", "--keys", "order/", "--save", &dir]);
    assert!(added.stderr.contains(earlier), "{added:?}");
    for (group, is_allowed) in [("order-1", true), ("orders", false)] {
        let reset = quorum.as_user("order", &["group", "reset", group, "--to", "latest"]);
        assert_eq!(reset.status.success(), is_allowed, "{reset:?}");
    }
    let list = quorum.try_as_admin(&["acl", "add", "deny ALL keys:a/,b/ * User:order"]);
    assert!(list.stderr.contains("Add an ACL for each"), "{list:?}");
    Ok(())
}
