//! Tests keys with a TTL and their renewals, through the command, the Rust client and librdkafka.

use super::client_members::{record_members, wait_for_count};
use super::client_services::until;
use super::restoring::{SMALL, log_start, run_client, save};
use crate::common::keys::{
    KEY_INDEX_FILE, client_of, gzipped, offset_of, relayed, restore, set_policy, with_conditions,
};
use crate::common::{
    AuthMethod, Dev, FailureDetection, Secured, TOPIC, TestResult, USER, WAIT_TIMEOUT,
    assert_refused, client_config, fixed_voter, quorate, run, s, scratch_dir, voter, voters,
    wait_for,
};
use quorate_client::{
    BatchBuilder, Bytes, Client, ClientBuilder, Condition, ErrorCode, KeyError, Member, NewRecord,
    Offset, Renewal, Write,
};
use quorate_testbed::{Voters, Way};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{FutureProducer, FutureRecord};
use std::fmt::Debug;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

pub const SWITCH_COMMAND: &str = "quorate quorum policy --set expiry=on";

const SHORT: Duration = Duration::from_millis(100);

/// A TTL that is longer than any stall of a busy machine.
pub const TTL: Duration = s(6);

/// Switches expiry on. A new leader first waits for its observers.
pub fn switch_expiry_on(voters: &Voters) {
    let server = format!("--bootstrap-server={}", voters.bootstrap());
    let arguments = ["quorum", "policy", "--set", "expiry=on", &server];
    wait_for("the switch", || {
        let finished = quorate(&arguments, "", WAIT_TIMEOUT);
        eprint!("{}", finished.stderr);
        finished.status.success().then_some(())
    });
}

pub async fn put_expiring(client: &Client, key: &str, ttl: Duration) -> Result<Offset, KeyError> {
    client.write(&[Write::put(key, "v").with_ttl(ttl)]).await
}

pub async fn wait_until_absent(client: &Client, key: &str) -> TestResult {
    until(key, async || Ok(offset_of(client, key).await?.is_none())).await
}

/// Waits until a new key has expired, as any older key with the shortest TTL must have by then.
pub async fn outlast_short_ttls(client: &Client) -> TestResult {
    put_expiring(client, "sentinel", 3 * SHORT).await?;
    wait_until_absent(client, "sentinel").await
}

fn batch_with_header(key: Option<&str>, name: &str, value: &str) -> Bytes {
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord {
        key: key.map(str::as_bytes),
        headers: &[(name, Some(value.as_bytes()))],
        ..NewRecord::value(1, b"v")
    });
    builder.build().into()
}

#[track_caller]
fn assert_fails<T: Debug>(result: Result<T, KeyError>, code: ErrorCode, words: &str) {
    let Err(KeyError::Failed(error)) = &result else {
        panic!("no refusal: {result:?}");
    };
    assert_eq!(error.error_code(), Some(code), "{error}");
    assert!(error.to_string().contains(words), "{error}");
}

/// Checks that each way to send a TTL is refused, and that this fails no other call.
pub async fn assert_ttls_are_refused(voters: &Voters) -> TestResult {
    let client = client_of(voters).await?;
    let refused = |result| assert_fails(result, ErrorCode::POLICY_VIOLATION, SWITCH_COMMAND);
    let plain = || client.put("plain", "");
    let (before, expiring, after) = tokio::join!(plain(), put_expiring(&client, "k", TTL), plain());
    refused(expiring);
    assert_ne!(before?, after?);
    let batch = batch_with_header(Some("k"), "quorate.ttl.ms", "1000");
    refused(client.append(gzipped(&batch)?).await);
    refused(client.append(batch.clone()).await);
    let produced = client.clone().produce(batch).await;
    refused(produced.map(|ack| ack.base_offset).map_err(KeyError::from));
    refused(client.renew(&[("k", Offset(1))]).await.map(|_| Offset(0)));

    let mut appender = client.appender();
    appender.push_keyed("plain", "").await?;
    let headers = [("quorate.ttl.ms", Some(&b"1000"[..]))];
    (appender.push_record(Some(b"k"), Some(b""), &headers)).await?;
    let error = appender.flush().await.expect_err("a TTL");
    assert_eq!((error.stored, error.not_stored), (0..1, 1..2));

    let server = format!("--bootstrap-server={}", voters.bootstrap());
    let put = quorate(&["put", "k", "v", "--ttl=1s", &server], "", WAIT_TIMEOUT);
    assert_refused(&put, &[SWITCH_COMMAND]);
    assert_eq!(offset_of(&client, "k").await?, None);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_of_the_command_the_client_and_librdkafka_expire_but_never_early() -> TestResult {
    let voters = voters(3).start()?;
    let client = client_of(&voters).await?;
    let mut changes = client.watch("", None).await?.into_stream();
    let began = Instant::now();
    put_expiring(&client, "client", s(2)).await?;
    run_client(&voters, &["put", "command", "v", "--ttl", "2s"]);
    let producer: FutureProducer = client_config(&voters.bootstrap()).create()?;
    let headers = OwnedHeaders::new().insert(Header {
        key: "quorate.ttl.ms",
        value: Some("2000"),
    });
    let record = FutureRecord::to(TOPIC).key("kafka").payload("v");
    let sent = producer.send(record.headers(headers), WAIT_TIMEOUT).await;
    sent.map_err(|(error, _)| error)?;
    let mut deleted = Vec::new();
    while deleted.len() < 3 {
        let next = timeout(WAIT_TIMEOUT, changes.next()).await?;
        let change = next.expect("an endless stream")?;
        if change.value.is_none() {
            assert!(began.elapsed() >= s(2));
            deleted.push(change.key);
        }
    }
    assert_eq!(deleted, ["client", "command", "kafka"]);
    let create = Write::put("kafka", "").only_if(Condition::Absent);
    client.write(&[create]).await?;
    Ok(())
}

#[tokio::test]
async fn new_quorum_of_dev_has_expiry() -> TestResult {
    let dir = scratch_dir();
    let dev = Dev::start(dir.path(), 3, |_| {})?;
    outlast_short_ttls(&quorate_client::connect(&dev.voters[0].address).await?).await
}

#[tokio::test]
async fn later_write_replaces_or_removes_the_ttl_also_among_ordered_appends() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let write = |key, ttl| Write::put(key, "").with_ttl(ttl);
    let writes = [
        write("longer", SHORT),
        write("longer", s(600)),
        write("removed", SHORT),
        Write::put("removed", ""),
        write("shorter", s(600)),
        write("shorter", SHORT),
    ];
    client.write(&writes).await?;
    let append = |name, value| client.append(batch_with_header(Some("ordered"), name, value));
    let (first, second) = tokio::join!(append("other", ""), append("quorate.ttl.ms", "100"));
    assert!(first? < second?);
    outlast_short_ttls(&client).await?;
    let keys = client.list("").await?.entries.into_iter();
    assert_eq!(
        Vec::from_iter(keys.map(|one| one.key)),
        ["longer", "removed"]
    );
    Ok(())
}

#[tokio::test]
async fn malformed_ttls_are_refused_with_their_cause() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    for (key, name, value, cause) in [
        (Some("k"), "quorate.ttl.ms", "10s", "decimal text"),
        (Some("k"), "quorate.ttl.ms", "-1", "decimal text"),
        (Some("k"), "quorate.ttl.ms", "0", "between 100 and"),
        (Some("k"), "quorate.ttl", "1000", "quorate.ttl.ms"),
        (None, "quorate.ttl.ms", "1000", "no key"),
    ] {
        let result = client.append(batch_with_header(key, name, value)).await;
        assert_fails(result, ErrorCode::INVALID_RECORD, cause);
    }
    let put = |ttl| Write::put("k", "").with_ttl(ttl);
    let month = s(30 * 86_400);
    let too_long = [month + Duration::from_nanos(1), Duration::MAX].map(put);
    let others = [put(Duration::ZERO), Write::delete("k").with_ttl(TTL)];
    for write in too_long.into_iter().chain(others) {
        let result = client.write(&[write]).await;
        assert!(matches!(result, Err(KeyError::Invalid(_))), "{result:?}");
    }
    for ttl in ["10", "0s", "-5s", "99ms", "31d", "soon"] {
        let put = voter.client(&["put", "k", "v", "--ttl", ttl]);
        let finished = run(put, "", WAIT_TIMEOUT);
        assert!(!finished.status.success());
        assert!(finished.stderr.contains("between 100ms and 30d"), "{ttl}");
    }
    assert_eq!(offset_of(&client, "k").await?, None);
    client.write(&[put(month)]).await?;
    Ok(())
}

#[tokio::test]
async fn renewals_write_no_record_and_have_a_result_for_each_key() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let binary = &b"\xff\0key"[..];
    let kept = client
        .write(&[Write::put(binary, "").with_ttl(TTL)])
        .await?;
    let replaced = put_expiring(&client, "replaced", s(600)).await?;
    put_expiring(&client, "replaced", s(600)).await?;
    let plain = client.put("plain", "").await?;
    let keys = [
        (&b"replaced"[..], replaced),
        (binary, kept),
        (b"plain", plain),
        (b"absent", kept),
    ];
    use Renewal::{NoTtl, Renewed, Replaced};
    let (began, mut sent_at) = (Instant::now(), Instant::now());
    while began.elapsed() < TTL + s(1) {
        sleep(TTL / 10).await;
        sent_at = Instant::now();
        let results = client.renew(&keys).await?;
        assert_eq!(results, [Replaced, Renewed, NoTtl, Replaced]);
    }
    assert_eq!(client.get(binary).await?.end, plain + 1);
    let is_gone = async || Ok(client.get(binary).await?.entry.is_none());
    until("the key expires", is_gone).await?;
    assert!(sent_at.elapsed() >= TTL);
    assert_eq!(client.renew(&keys[1..2]).await?, [Replaced]);
    assert_eq!(client.renew(&keys[..0]).await?, []);
    Ok(())
}

#[tokio::test]
async fn many_keys_are_renewed_in_one_call_and_expire_together() -> TestResult {
    let voter = voter().setting("quorate.frame.max.bytes=65536").start()?;
    let client = client_of(&voter).await?;
    let write_keys = async |prefix: &str, ttl| {
        let mut keys = Vec::new();
        for group in 0..20 {
            let names = (0..500).map(|number| format!("{prefix}{group}/{number}"));
            let put = |name| Write::put(name, "").with_ttl(ttl);
            let first = client
                .write(&Vec::from_iter(names.clone().map(put)))
                .await?;
            keys.extend(names.zip((first.0..).map(Offset)));
        }
        TestResult::<_>::Ok(keys)
    };
    let keys = write_keys("long/", s(600)).await?;
    client.delete(&keys[9000].0).await?;
    let results = client.renew(&keys).await?;
    let refused = (0..keys.len()).filter(|index| !results[*index].is_renewed());
    assert_eq!(Vec::from_iter(refused), [9000]);

    write_keys("short/", s(1)).await?;
    let are_gone = async || Ok(client.list("short/").await?.entries.is_empty());
    until("the keys expire", are_gone).await?;
    assert_eq!(client.list("long/").await?.entries.len(), 9999);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn renewals_get_through_while_the_clients_reads_overload_its_link() -> TestResult {
    let (voter, network) = relayed(voter().configure()?)?;
    let client = client_of(&voter).await?;
    client.put("large", vec![0; 100_000]).await?;
    let registration = client.register("workers/", "a", "", TTL).await?;
    let owner = client.lock_owner("workers/a").await?;
    let key = [("key", put_expiring(&client, "key", s(600)).await?)];
    let thin = Way {
        bytes_per_s: 250_000,
        ..Way::default()
    };
    network.set_way(1, -1, thin);
    let mut gets = tokio::task::JoinSet::new();
    for client in vec![client.clone(); 1000] {
        gets.spawn(async move { client.get("large").await });
    }
    sleep(TTL + s(1)).await;
    assert_eq!(client.renew(&key).await?, [Renewal::Renewed]);
    assert!(std::iter::from_fn(|| gets.try_join_next()).count() < 1000);
    assert!(registration.is_live());
    assert_eq!(client.lock_owner("workers/a").await?, owner);
    Ok(())
}

#[tokio::test]
async fn renewal_needs_the_permission_to_write_and_a_follower_does_not() -> TestResult {
    let secured = Secured::with_access_in_log(1)?;
    set_policy(&secured.voters, &["conditions=on"]).expect_success();
    switch_expiry_on(&secured.voters);
    let way = AuthMethod::Certificate;
    let builder = ClientBuilder::new(secured.bootstrap(way)).security(secured.security(way)?);
    let client = builder.connect().await?;
    let key = [("key", put_expiring(&client, "key", s(600)).await?)];
    assert_eq!(client.renew(&key).await?, [Renewal::Renewed]);
    let rule = format!("deny WRITE topic * User:{USER}");
    run_client(&secured.voters, &["acl", "add", &rule]);
    let is_denied = async || Ok(client.renew(&key).await.is_err());
    until("the rule applies", is_denied).await?;
    let denied = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    assert_fails(client.renew(&key).await, denied, "permission");

    let admin = client_of(&secured.voters).await?;
    let _registration = admin.register("workers/", "a", "", s(600)).await?;
    assert_eq!(client.follow_members("workers/").next().await?.len(), 1);
    Ok(())
}

fn fixed_voter_with_conditions() -> TestResult<Voters> {
    let voter = fixed_voter().failure_detection(FailureDetection::Fixed);
    Ok(with_conditions(voter.start()?))
}

#[tokio::test]
async fn ttls_are_refused_until_the_switch_which_a_backup_keeps() -> TestResult {
    let mut voter = fixed_voter_with_conditions()?;
    assert_ttls_are_refused(&voter).await?;
    switch_expiry_on(&voter);
    let client = client_of(&voter).await?;
    let long = put_expiring(&client, "long", s(600)).await?;
    let offset = put_expiring(&client, "key", TTL).await?;
    let backup = voter.directory().join("backup");
    save(&voter, &backup);
    wait_until_absent(&client, "key").await?;

    let began = Instant::now();
    restore(&mut voter, &backup)?;
    assert_eq!(offset_of(&client, "key").await?, Some(offset));
    wait_until_absent(&client, "key").await?;
    assert!(began.elapsed() >= TTL);
    assert_eq!(client.renew(&[("long", long)]).await?, [Renewal::Renewed]);
    Ok(())
}

/// Restarts a sole voter, whose `key` must then live for a whole TTL and expire.
async fn check_expiry_after_a_restart(voter: &mut Voters, client: &Client) -> TestResult {
    voter.stop(1)?;
    let began = Instant::now();
    voter.restart(1)?;
    wait_until_absent(client, "key").await?;
    assert!(began.elapsed() >= TTL);
    assert!(offset_of(client, "filler").await?.is_some());
    Ok(())
}

#[tokio::test]
async fn ttl_survives_a_compaction_and_a_restart() -> TestResult {
    let mut voter = voter().setting(SMALL).start()?;
    set_policy(&voter, &["cleanup.policy=compact"]).expect_success();
    let client = client_of(&voter).await?;
    let offset = put_expiring(&client, "key", TTL).await?;
    let is_compacted = async || {
        assert_eq!(client.renew(&[("key", offset)]).await?, [Renewal::Renewed]);
        client.put("filler", [0; 70_000]).await?;
        Ok(log_start(&voter, 1) > Some(offset.0))
    };
    until("a compaction", is_compacted).await?;
    check_expiry_after_a_restart(&mut voter, &client).await
}

#[tokio::test]
async fn ttl_survives_in_the_saved_key_index() -> TestResult {
    let small_segments = "internal.metadata.log.segment.bytes=65536";
    let mut voter = voter().setting(small_segments).start()?;
    let client = client_of(&voter).await?;
    let key = [("key", put_expiring(&client, "key", TTL).await?)];
    client.put("filler", [0; 70_000]).await?;
    let is_saved = async || {
        assert_eq!(client.renew(&key).await?, [Renewal::Renewed]);
        Ok(voter.log_dir(1).join(KEY_INDEX_FILE).exists())
    };
    until("a saved index", is_saved).await?;
    check_expiry_after_a_restart(&mut voter, &client).await?;
    voter.wait_for_log(1, &["loaded the saved key index"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn fleet_returns_to_heartbeats_after_a_restore_from_before_the_switch() -> TestResult {
    let voter = fixed_voter().failure_detection(FailureDetection::Fixed);
    let mut voter = with_conditions(voter.start()?);
    let client = client_of(&voter).await?;
    // A backup by release 0.7.0 can have such keys of a dead worker, whose TTLs have no effect.
    let dead = [
        ("lock", ""),
        ("heartbeat", "6000 0123456789abcdef-1 expiring"),
    ];
    let put = |(key, value)| Write::put(format!("workers/x/{key}"), value);
    client.write(&dead.map(put)).await?;
    let backup = voter.directory().join("backup");
    save(&voter, &backup);
    switch_expiry_on(&voter);
    let _registration = client.register("workers/", "live", "", TTL).await?;
    let mut history = record_members(&client);
    wait_for_count(&mut history, 2).await?;

    restore(&mut voter, &backup)?;
    let mut heartbeats = client.watch("workers/live/heartbeat", None).await?;
    for _ in 0..2 {
        let changes = timeout(WAIT_TIMEOUT, heartbeats.next()).await??;
        assert!(changes[0].value.is_some());
    }
    let only_live = |members: &[Member]| members.len() == 1 && members[0].id == "live";
    let buried = history.wait_for(|reports| reports.last().is_some_and(|last| only_live(last)));
    timeout(WAIT_TIMEOUT, buried).await??;
    Ok(())
}
