//! Locks and registrations, together with those of the Rust client.

use super::one_node;
use crate::common::keys::{client_of, set_policy};
use crate::common::{Curl, TestResult, WAIT_TIMEOUT, run, s, voter, voters, wait_for};
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn lock_excludes_rust_owners_and_outlasts_the_node_that_has_granted_it() -> TestResult {
    let mut voters = voters(3).http().start()?;
    let client = client_of(&voters).await?;
    let followers = voters.others(voters.leader()?.leader_id);
    let [first, second] = [0, 1].map(|index| Curl::to_node(&voters, followers[index]));
    let acquire = "locks/job?ttl_ms=600000";

    let rust_lock = client.lock("job", "rust", s(600)).await?;
    first.post(acquire, "http").expect_problem(409, "held");
    first
        .post(&format!("{acquire}&wait_ms=50"), "http")
        .expect_problem(409, "held");
    assert_eq!(first.get("locks/job").text("owner"), "rust");
    let (waiter, rust_token) = (first.clone(), rust_lock.token());
    let waiting =
        std::thread::spawn(move || waiter.post(&format!("{acquire}&wait_ms=60000"), "http"));
    rust_lock.release().await?;
    let granted = waiting.join().expect("no panic");
    assert!(granted.text("token").parse::<i64>()? > rust_token.0);
    assert!(granted.json()["valid_ms"].as_u64() >= Some(540_000));
    first
        .post(acquire, "the same caller")
        .expect_problem(409, "held");

    voters.kill(followers[0])?;
    assert!(client.try_lock("job", "rust", s(600)).await?.is_none());
    let lease = granted.text("lease");
    let fenced = second.header(&format!("Quorate-Lease: {lease}"));
    for path in ["locks/other?ttl_ms=1000", "members/w/1?ttl_ms=1000"] {
        fenced.post(path, "").expect_problem(400, "invalid");
    }
    assert_eq!(
        fenced.put(&format!("leases/{lease}"), "").text("token"),
        granted.text("token")
    );
    fenced.put("keys/work", "").json();
    fenced
        .header("If-None-Match: *")
        .put("keys/work", "")
        .expect_problem(412, "condition_failed");

    assert_eq!(second.delete(&format!("leases/{lease}")).status, 204);
    let _rust_lock = client
        .try_lock("job", "rust", s(600))
        .await?
        .expect("a free lock");
    second
        .put(&format!("leases/{lease}"), "")
        .expect_problem(409, "lease_lost");
    fenced
        .header("If-None-Match: *")
        .put("keys/work", "")
        .expect_problem(409, "lease_lost");
    fenced.post("log", "").expect_problem(409, "lease_lost");
    assert_eq!(second.delete(&format!("leases/{lease}")).status, 204);
    assert_eq!(second.get("locks/job").text("owner"), "rust");
    Ok(())
}

#[test]
fn lock_of_a_caller_that_stops_renewing_goes_to_a_waiter() -> TestResult {
    let (_voter, curl) = one_node()?;
    let dead = curl.post("locks/job?ttl_ms=300", "dead").text("lease");
    curl.post("locks/job?ttl_ms=600000&wait_ms=60000", "next")
        .json();
    curl.put(&format!("leases/{dead}"), "")
        .expect_problem(409, "lease_lost");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn registrations_of_both_clients_are_members_until_they_expire() -> TestResult {
    let (voter, curl) = one_node()?;
    let client = client_of(&voter).await?;
    let _rust = client.register("w/", "rust", "a:1", s(600)).await?;
    let lease = curl
        .post("members/w/http?ttl_ms=600000", "b:2")
        .text("lease");
    curl.put(&format!("leases/{lease}"), "").json();
    let seen = client.follow_members("w/").next().await?;
    assert_eq!(
        Vec::from_iter(seen.iter().map(|one| &one.value[..])),
        [b"b:2", b"a:1"]
    );

    let member = &curl.get("members?prefix=w/").json()["members"][0];
    let assign =
        json!({ "writes": [{ "key": "task", "value": "", "if_other": [member["fence"]] }] });
    curl.post("write", &assign).json();
    curl.delete(&format!("leases/{lease}"));
    curl.post("write", &assign)
        .expect_problem(412, "condition_failed");

    let brief = curl.post("members/w/brief?ttl_ms=200", "").text("lease");
    wait_for("only the Rust member is left", || {
        let members = &curl.get("members?prefix=w/").json()["members"];
        (members.as_array()?.len() == 1).then_some(())
    });
    curl.put(&format!("leases/{brief}"), "")
        .expect_problem(409, "lease_lost");
    Ok(())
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
            .expect_problem(400, "invalid");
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
    for queue in ["alice bob", ""] {
        let offset = curl.put("keys/desk/.waiters", queue).text("offset");
        curl.post("members/desk?ttl_ms=100&wait_ms=60000", "")
            .expect_problem(400, "invalid");
        let entries = &curl.get("keys?prefix=desk/").json()["entries"];
        assert_eq!(entries[0]["offset"], json!(offset));
    }

    let acquire = || {
        curl.post("locks/job?ttl_ms=100&wait_ms=60000", "")
            .text("token")
    };
    let first = acquire();
    curl.delete("keys/job/heartbeat").json();
    assert_ne!(acquire(), first);
    Ok(())
}

#[test]
fn put_to_a_key_of_a_lock_is_refused_but_similar_keys_stay_writable() -> TestResult {
    let (voter, curl) = one_node()?;
    let lease = curl.post("locks/job?ttl_ms=600000", "a").text("lease");
    let waiter = "job/.waiters/0123456789abcdef-1";
    for key in ["job/lock", "job/heartbeat", "job/.waiters", waiter] {
        curl.put(&format!("keys/{key}"), "mine")
            .expect_problem(400, "invalid");
        let writes = json!({ "writes": [{ "key": key, "value": "mine" }] });
        curl.post("write", writes).expect_problem(400, "invalid");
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
    curl.delete(&format!("leases/{lease}"));
    curl.put("keys/job/lock", "mine").json();
    Ok(())
}

#[test]
fn import_leaves_out_half_of_a_lock_but_not_a_similar_key() -> TestResult {
    let (voter, curl) = one_node()?;
    let lease = curl.post("locks/job?ttl_ms=600000", "a").text("lease");
    curl.put("keys/door/lock", "closed").json();
    let export = |arguments: &[&str]| {
        let command = voter.client(&[&["list", "--json"], arguments].concat());
        run(command, "", WAIT_TIMEOUT).stdout
    };
    let exports = [
        (export(&["job/lock"]), "0"),
        (export(&["job/heartbeat"]), "0"),
        (export(&["--after", "job/heartbeat"]), "0"),
        (export(&["door/lock"]), "1"),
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
    refusal.expect_problem(400, "invalid");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn waiter_whose_queue_is_replaced_names_that_key_and_removes_its_own() -> TestResult {
    let (voter, curl) = one_node()?;
    let client = client_of(&voter).await?;
    let held = client.lock("job", "first", s(600)).await?;
    let waiter = client_of(&voter).await?;
    let waiting = tokio::spawn(async move {
        let result = waiter.lock("job", "second", s(600)).await;
        (result.map(drop), waiter)
    });
    let count_keys = || {
        let entries = &curl.get("keys?prefix=job/.waiters").json()["entries"];
        entries.as_array().map_or(0, Vec::len)
    };
    wait_for("the waiter's keys", || (count_keys() == 2).then_some(()));
    client.put("job/.waiters", "mine").await?;
    held.release().await?;
    let (result, _waiter) = waiting.await?;
    let message = result.expect_err("the queue has other data").to_string();
    assert!(message.contains("followed by /.waiters is"), "{message}");
    wait_for("only the value", || (count_keys() == 1).then_some(()));
    Ok(())
}

#[test]
fn compacted_log_still_tells_other_data_from_a_lock_without_a_heartbeat() -> TestResult {
    let eager = "metadata.log.max.record.bytes.between.snapshots=65536";
    let mut voter = voter().http().setting(eager).start()?;
    let curl = Curl::to_node(&voter, 1);
    curl.put("keys/door/lock", "closed").json();
    curl.put("keys/door/colour", "red").json();
    curl.put("keys/door/colour", "blue").json();
    let acquire = |name| curl.post(&format!("locks/{name}?ttl_ms=100&wait_ms=60000"), "");
    let first = acquire("job").text("token");
    curl.delete("keys/job/heartbeat").json();
    curl.put("keys/filler", "x".repeat(70_000)).json();
    curl.put("keys/last/lock", "closed").json();
    set_policy(&voter, &["cleanup.policy=compact"]).expect_success();
    wait_for("the compaction", || {
        let records = &curl.get("log").json()["records"];
        (!records.to_string().contains("\"red\"")).then_some(())
    });
    // The leader's memory would still have the original records.
    voter.stop(1)?;
    voter.restart(1)?;

    acquire("door").expect_problem(400, "invalid");
    acquire("last").expect_problem(400, "invalid");
    assert_ne!(acquire("job").text("token"), first);
    Ok(())
}

#[test]
fn value_that_begins_with_a_number_is_no_heartbeat() -> TestResult {
    let (_voter, curl) = one_node()?;
    curl.put("keys/probes/a/lock", "mine").json();
    for value in ["100 unknown", "100 Continue", "100 lease-1"] {
        curl.put("keys/probes/a/heartbeat", value).json();
        curl.post("locks/probes/a?ttl_ms=100&wait_ms=60000", "")
            .expect_problem(400, "invalid");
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
            .expect_problem(400, "invalid");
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
                .expect_problem(400, "invalid");
            let entry = client.get(format!("{name}/{suffix}")).await?.entry;
            assert_eq!(entry.expect("the value").value, "mine");
        }
    }
    Ok(())
}
