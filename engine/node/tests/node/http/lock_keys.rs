//! An application's keys that have the names of a lock's keys.

use super::one_node;
use crate::common::keys::{client_of, set_policy};
use crate::common::{Curl, TestResult, WAIT_TIMEOUT, run, s, voter, wait_for};
use quorate_client::{Client, Condition, KeyError, Write};
use serde_json::json;
use tokio::task::JoinHandle;

/// Waits for the lock `job` in a task, which returns `client` so that its cleanup can finish.
fn spawn_waiter(client: Client) -> JoinHandle<(Result<(), KeyError>, Client)> {
    tokio::spawn(async move {
        let result = client.lock("job", "second", s(600)).await;
        (result.map(drop), client)
    })
}

#[test]
fn lock_leaves_other_data_under_its_names_alone_but_survives_a_deleted_heartbeat() -> TestResult {
    let (_voter, curl) = one_node()?;
    let keys = [
        "doors/back/heartbeat",
        "doors/front/lock",
        "doors/side/lock",
    ];
    for key in keys {
        curl.put(&format!("keys/{key}"), "closed").json();
    }
    for door in ["back", "front", "side"] {
        let path = format!("locks/doors/{door}");
        curl.post(&format!("{path}?ttl_ms=100&wait_ms=60000"), "")
            .expect_problem(409, "lock_conflict");
        curl.get(&path).expect_problem(404, "absent");
    }
    assert_eq!(
        curl.get("members?prefix=doors/").json()["members"],
        json!([])
    );
    assert_eq!(
        curl.get("log").json()["records"].as_array().map(Vec::len),
        Some(3)
    );
    for queue in ["alice bob", "", "1736500000123456"] {
        let offset = curl.put("keys/desk/.waiters", queue).text("offset");
        curl.post("members/desk?ttl_ms=100&wait_ms=60000", "")
            .expect_problem(409, "lock_conflict");
        let entries = &curl.get("keys?prefix=desk/").json()["entries"];
        assert_eq!(entries[0]["offset"], json!(offset));
    }

    let acquire = || {
        curl.post("locks/job?ttl_ms=100&wait_ms=60000", "")
            .text("token")
    };
    let first = acquire();
    curl.delete("keys/job/heartbeat").json();
    curl.put("keys/job/lock", "mine")
        .expect_problem(409, "lock_conflict");
    assert_ne!(acquire(), first);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn put_to_a_key_of_a_lock_is_refused_but_similar_keys_stay_writable() -> TestResult {
    let (voter, curl) = one_node()?;
    let lease = curl.post("locks/job?ttl_ms=600000", "a").text("lease");
    let waiter = "job/.waiters/0123456789abcdef-1";
    client_of(&voter)
        .await?
        .put(waiter, "600000 0123456789abcdef-1")
        .await?;
    for key in ["job/lock", "job/heartbeat", "job/.waiters", waiter] {
        let refusal = curl.put(&format!("keys/{key}"), "mine");
        assert_eq!(refusal.expect_problem(409, "lock_conflict")["key"], key);
        let writes = json!({ "writes": [{ "key": key, "value": "mine" }] });
        curl.post("write", writes)
            .expect_problem(409, "lock_conflict");
        let refusal = run(voter.client(&["put", key, "mine"]), "", WAIT_TIMEOUT).stderr;
        assert!(
            refusal.contains(&format!("{key:?} is a key of the lock")),
            "{refusal}"
        );
    }
    let export = r#"{"entries": [{"key": "job/lock", "value": "mine"}]}"#;
    let refusal = run(voter.client(&["import"]), export, WAIT_TIMEOUT).stderr;
    assert!(refusal.contains("is a key of the lock"), "{refusal}");
    assert_eq!(curl.get("locks/job").text("owner"), "a");
    curl.put("keys/job/state", "running").json();
    curl.put("keys/job/.waiters/alice", "").json();
    for key in ["heartbeat", "heartbeat", "lock"] {
        curl.put(&format!("keys/sensor/{key}"), "1700 rpm").json();
    }
    curl.put("keys/sensor/heartbeat", "1500 0123456789abcdef-1")
        .expect_problem(409, "lock_conflict");
    curl.put("keys/sensor/.waiters", "0123456789abcdef-1")
        .expect_problem(409, "lock_conflict");
    let longest_key = format!("{}/lock", "k".repeat((32 << 10) - 5));
    run(voter.client(&["put", &longest_key, ""]), "", WAIT_TIMEOUT).expect_success();
    assert_eq!(curl.get("members?prefix=k").json()["members"], json!([]));
    curl.delete(&format!("leases/{lease}"));
    curl.put("keys/job/lock", "mine").json();
    Ok(())
}

#[test]
fn import_leaves_out_half_of_a_lock_but_not_a_similar_key() -> TestResult {
    let (voter, curl) = one_node()?;
    let lease = curl.post("locks/job?ttl_ms=600000", "a").text("lease");
    curl.put("keys/door/lock", "closed").json();
    curl.post("locks/broken?ttl_ms=600000", "a").json();
    curl.delete("keys/broken/heartbeat").json();
    let puts =
        (0..300).map(|number| json!({ "key": format!("broken/{number}/lock"), "value": "" }));
    curl.post("write", json!({ "writes": Vec::from_iter(puts) }))
        .json();
    let export = |arguments: &[&str]| {
        let command = voter.client(&[&["list", "--json"], arguments].concat());
        run(command, "", WAIT_TIMEOUT).stdout
    };
    let exports = [
        (export(&["job/lock"]), "0"),
        (export(&["job/heartbeat"]), "0"),
        (export(&["--after", "job/heartbeat"]), "0"),
        (export(&["door/lock"]), "1"),
        (export(&["broken/"]), "300"),
        (curl.get("keys?prefix=job/lock").json().to_string(), "0"),
        (curl.get("keys").json().to_string(), "301"),
    ];
    curl.delete(&format!("leases/{lease}"));
    for (export, stored) in exports {
        let imported = run(voter.client(&["import"]), &export, WAIT_TIMEOUT);
        assert_eq!(imported.stdout.trim(), stored, "{export}");
    }
    curl.post("locks/job?ttl_ms=600000", "b").json();
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn value_beside_a_stale_heartbeat_is_imported_and_stays_writable() -> TestResult {
    let (voter, curl) = one_node()?;
    curl.post("locks/job?ttl_ms=600000", "a").json();
    client_of(&voter).await?.put("job/lock", "mine").await?;
    let of_command = run(voter.client(&["list", "--json"]), "", WAIT_TIMEOUT).stdout;
    for export in [of_command, curl.get("keys").json().to_string()] {
        let imported = run(voter.client(&["import"]), &export, WAIT_TIMEOUT);
        assert_eq!(imported.stdout.trim(), "1", "{export}");
    }
    curl.put("keys/job/lock", "still mine").json();
    let refusal = curl.post("locks/job?ttl_ms=100", "");
    refusal.expect_problem(409, "lock_conflict");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn waiter_whose_queue_is_replaced_names_that_key_and_removes_its_own() -> TestResult {
    let (voter, curl) = one_node()?;
    let client = client_of(&voter).await?;
    let held = client.lock("job", "first", s(600)).await?;
    let waiting = spawn_waiter(client_of(&voter).await?);
    let count_keys = || {
        let entries = &curl.get("keys?prefix=job/.waiters").json()["entries"];
        entries.as_array().map_or(0, Vec::len)
    };
    wait_for("the waiter's keys", || (count_keys() == 2).then_some(()));
    client.put("job/.waiters", "mine").await?;
    held.release().await?;
    let (result, _waiter) = waiting.await?;
    let message = result.expect_err("the queue has other data").to_string();
    assert!(message.contains("\"job/.waiters\" is a key"), "{message}");
    wait_for("only the value", || (count_keys() == 1).then_some(()));
    Ok(())
}

#[test]
fn owner_without_a_heartbeat_is_other_data_unless_the_compacted_log_shows_one() -> TestResult {
    let eager = "metadata.log.max.record.bytes.between.snapshots=65536";
    let mut voter = voter().http().setting(eager).start()?;
    let curl = Curl::to_node(&voter, 1);
    curl.put("keys/door/lock", "closed").json();
    curl.put("keys/door/colour", "red").json();
    curl.put("keys/door/colour", "blue").json();
    let acquire = |name| curl.post(&format!("locks/{name}?ttl_ms=100&wait_ms=60000"), "");
    let first = acquire("job");
    curl.put(&format!("leases/{}", first.text("lease")), "")
        .json();
    curl.put("keys/gate/lock", "closed").json();
    curl.put("keys/gate/heartbeat", "alive").json();
    curl.delete("keys/gate/heartbeat").json();
    curl.put("keys/filler", "x".repeat(70_000)).json();
    curl.put("keys/last/lock", "closed").json();
    set_policy(&voter, &["cleanup.policy=compact"]).expect_success();
    wait_for("the compaction", || {
        let records = &curl.get("log").json()["records"];
        (!records.to_string().contains("\"red\"")).then_some(())
    });
    // The leader's memory would still have the original records.
    voter.stop(1)?;
    voter.set(
        1,
        "metadata.log.max.record.bytes.between.snapshots=1000000000",
    )?;
    voter.restart(1)?;
    curl.delete("keys/job/heartbeat").json();

    for name in ["door", "gate", "last"] {
        acquire(name).expect_problem(409, "lock_conflict");
    }
    assert_ne!(acquire("job").text("token"), first.text("token"));
    Ok(())
}

#[test]
fn value_that_begins_with_a_number_is_no_heartbeat() -> TestResult {
    let (_voter, curl) = one_node()?;
    curl.put("keys/probes/a/lock", "mine").json();
    for value in [
        "100 unknown",
        "100 Continue",
        "100 lease-1",
        "100 1736500000123456",
        "100 a1b2c3d4e5f60718",
    ] {
        curl.put("keys/probes/a/heartbeat", value).json();
        curl.put("keys/alone/heartbeat", value).json();
        for name in ["probes/a", "alone"] {
            curl.post(&format!("locks/{name}?ttl_ms=100&wait_ms=60000"), "")
                .expect_problem(409, "lock_conflict");
        }
    }
    assert_eq!(
        curl.get("members?prefix=probes/").json()["members"],
        json!([])
    );
    let entries = &curl.get("keys?prefix=probes/").json()["entries"];
    assert_eq!(entries.as_array().map(Vec::len), Some(2));
    Ok(())
}

#[test]
fn deleted_data_under_the_name_of_a_heartbeat_makes_no_lock() -> TestResult {
    let (_voter, curl) = one_node()?;
    curl.put("keys/doors/a/lock", "closed").json();
    curl.put("keys/doors/a/heartbeat", "alive").json();
    curl.delete("keys/doors/a/heartbeat").json();
    curl.put("keys/doors/b/lock", "closed").json();
    curl.delete("keys/doors/b/heartbeat").json();
    for name in ["doors/a", "doors/b"] {
        curl.post(&format!("locks/{name}?ttl_ms=100&wait_ms=60000"), "")
            .expect_problem(409, "lock_conflict");
    }
    let members = &curl.get("members?prefix=doors/").json()["members"];
    assert_eq!(*members, json!([]));
    Ok(())
}

/// The Rust client stands for each writer that passes the check of a put.
#[tokio::test(flavor = "multi_thread")]
async fn value_that_replaces_a_key_of_a_held_lock_ends_the_lock_and_is_kept() -> TestResult {
    let (voter, curl) = one_node()?;
    let client = client_of(&voter).await?;
    for suffix in ["lock", "heartbeat"] {
        let [by_http, by_rust, worker] =
            ["http", "rust", "worker"].map(|it| format!("{suffix}/{it}"));
        let lease = curl
            .post(&format!("locks/{by_http}?ttl_ms=100"), "")
            .text("lease");
        let lock = client.lock(&by_rust, "", s(2)).await?;
        let registration = client.register(&worker, "", "", s(2)).await?;
        let names = [by_http, by_rust, worker];
        for name in &names {
            client.put(format!("{name}/{suffix}"), "mine").await?;
        }

        curl.put(&format!("leases/{lease}"), "")
            .expect_problem(409, "lease_lost");
        let fenced = curl.header(&format!("Quorate-Lease: {lease}"));
        fenced
            .put("keys/work", "")
            .expect_problem(409, "lease_lost");
        assert_eq!(curl.delete(&format!("leases/{lease}")).status, 204);
        while lock.regained().await {
            lock.lost().await;
        }
        lock.release().await?;
        wait_for("the registration ends", || {
            registration.fence().is_none().then_some(())
        });
        let members = &curl.get(&format!("members?prefix={suffix}/")).json()["members"];
        assert_eq!(*members, json!([]));
        for name in &names {
            curl.post(&format!("locks/{name}?ttl_ms=100&wait_ms=60000"), "")
                .expect_problem(409, "lock_conflict");
            let entry = client.get(format!("{name}/{suffix}")).await?.entry;
            assert_eq!(entry.expect("the value").value, "mine");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn value_in_the_key_of_a_waiter_outlasts_its_claim_and_its_eviction() -> TestResult {
    let (voter, curl) = one_node()?;
    let client = client_of(&voter).await?;
    let held = client.lock("job", "first", s(600)).await?;
    let waiting = spawn_waiter(client_of(&voter).await?);
    let own_key = wait_for("the waiter's key", || {
        let entries = &curl.get("keys?prefix=job/.waiters/").json()["entries"];
        entries[0]["key"].as_str().map(str::to_owned)
    });
    client.put(&own_key, "mine").await?;
    held.release().await?;
    let (result, _waiter) = waiting.await?;
    assert!(
        matches!(&result, Err(KeyError::LockConflict { key, .. }) if *key == own_key),
        "{result:?}"
    );

    // The waiter is evicted after the contender's TTL if that is short, and is skipped otherwise.
    let mut keys = vec![own_key];
    for (name, ttl_ms) in [("evicted", 100), ("skipped", 600_000)] {
        let id = "0123456789abcdef-1";
        let key = format!("{name}/.waiters/{id}");
        let queue = Write::put(format!("{name}/.waiters"), id);
        client.write(&[queue, Write::put(&key, "mine")]).await?;
        curl.post(&format!("locks/{name}?ttl_ms={ttl_ms}&wait_ms=60000"), "")
            .json();
        keys.push(key);
    }
    for key in keys {
        assert_eq!(
            client.get(key).await?.entry.expect("the value").value,
            "mine"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn put_that_races_with_an_acquisition_never_breaks_the_lock() -> TestResult {
    let (voter, _) = one_node()?;
    let (owner, writer) = (client_of(&voter).await?, client_of(&voter).await?);
    for round in 0..200 {
        let name = format!("job{round}");
        let suffix = if round % 2 == 0 { "lock" } else { "heartbeat" };
        let put = [Write::put(format!("{name}/{suffix}"), "mine")];
        let (lock, put) = tokio::join!(
            owner.try_lock(&name, "owner", s(600)),
            writer.write_unless_key_of_lock(&put)
        );
        match (lock, put) {
            (Ok(Some(_)), Err(KeyError::LockConflict { .. }))
            | (Err(KeyError::LockConflict { .. }), Ok(_)) => {}
            (lock, put) => panic!("{name}: {:?} and {put:?}", lock.map(|it| it.is_some())),
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_with_similar_names_stay_writable_for_many_writers_and_without_conditions()
-> TestResult {
    let (voter, curl) = one_node()?;
    let client = client_of(&voter).await?;
    let mut writers = tokio::task::JoinSet::new();
    for _ in 0..32 {
        let client = client.clone();
        let puts = ["lock", "heartbeat", "lock"].map(|it| Write::put(format!("pump/{it}"), "on"));
        writers.spawn(async move { client.write_unless_key_of_lock(&puts).await });
    }
    for result in writers.join_all().await {
        result?;
    }
    set_policy(&voter, &["conditions=off"]).expect_success();
    curl.put("keys/pump/heartbeat", "off").json();
    run(voter.client(&["put", "pump/lock", "off"]), "", WAIT_TIMEOUT).expect_success();
    Ok(())
}

/// The write has enough keys that the client looks for locks with a list, not with a read of each.
#[tokio::test(flavor = "multi_thread")]
async fn large_write_of_similar_keys_is_refused_only_while_it_has_a_key_of_a_lock() -> TestResult {
    let (voter, _) = one_node()?;
    let client = client_of(&voter).await?;
    // Together, the values fill more than one page.
    let put = |key| Write::put(key, [b'x'; 1_000]);
    let keys = (0..3_000).flat_map(|it| [format!("p/{it}/lock"), format!("p/{it}/heartbeat")]);
    let puts = Vec::from_iter(keys.map(put));
    for _ in 0..2 {
        client.write_unless_key_of_lock(&puts).await?;
    }
    for name in ["p/0", "p/2500", "p/999"] {
        client.delete_prefix(format!("{name}/")).await?;
        let lock = client.lock(name, "owner", s(600)).await?;
        let result = client.write_unless_key_of_lock(&puts).await;
        assert!(
            matches!(result, Err(KeyError::LockConflict { .. })),
            "{name}"
        );
        lock.release().await?;
    }
    client.write_unless_key_of_lock(&puts).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn id_without_a_letter_is_a_locks_only_if_it_was_written_with_a_condition() -> TestResult {
    let (voter, curl) = one_node()?;
    let client = client_of(&voter).await?;
    let acquire = |name| curl.post(&format!("locks/{name}?ttl_ms=100&wait_ms=60000"), "");
    let claim = |name, condition: Option<Condition>| {
        let heartbeat = Write::put(format!("{name}/heartbeat"), "100 1736500000123456-1");
        [
            Write::put(format!("{name}/lock"), "mine"),
            condition.into_iter().fold(heartbeat, Write::only_if),
        ]
    };
    client.write(&claim("data", None)).await?;
    client.write(&claim("job", Some(Condition::Absent))).await?;
    client.put("queue/.waiters", "1736500000123456-1").await?;
    acquire("job").json();
    for name in ["data", "queue"] {
        acquire(name).expect_problem(409, "lock_conflict");
    }
    assert_eq!(curl.get("members?prefix=data").json()["members"], json!([]));
    assert_eq!(client.list("data/").await?.entries.len(), 2);
    Ok(())
}

#[test]
fn registration_outlasts_a_time_without_conditions() -> TestResult {
    let (voter, curl) = one_node()?;
    let lease = curl.post("members/w/a?ttl_ms=600000", "").text("lease");
    set_policy(&voter, &["conditions=off"]).expect_success();
    curl.put(&format!("leases/{lease}"), "")
        .expect_problem(422, "refused");
    set_policy(&voter, &["conditions=on"]).expect_success();
    curl.put(&format!("leases/{lease}"), "").json();
    Ok(())
}

#[test]
fn command_whose_heartbeat_is_replaced_leaves_no_owner() -> TestResult {
    let (voter, curl) = one_node()?;
    let mut command = voter.client(&["lock", "job", "--ttl", "10s"]);
    command.args(["--", "sleep", "600"]);
    let locked = std::thread::spawn(move || run(command, "", WAIT_TIMEOUT));
    wait_for("the owner", || {
        (curl.get("locks/job").status == 200).then_some(())
    });
    let append = voter.client(&["append", "--key", "job/heartbeat"]);
    run(append, "mine\n", WAIT_TIMEOUT).expect_success();
    assert_eq!(locked.join().expect("no panic").status.code(), Some(10));
    curl.get("keys/job/lock").expect_problem(404, "absent");
    Ok(())
}
