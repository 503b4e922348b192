//! Gets, puts, conditions, idempotency keys and TTLs.

use super::one_node;
use crate::common::keys::client_of;
use crate::common::{Curl, TestResult, voters, wait_for};
use serde_json::json;

#[tokio::test]
async fn keys_and_values_of_any_bytes_equal_those_of_the_rust_client() -> TestResult {
    let (voter, curl) = one_node()?;
    let client = client_of(&voter).await?;
    let value = Vec::from_iter(0..=255);
    for (path, key) in [
        ("a/b", &b"a/b"[..]),
        ("a%2Fc", b"a/c"),
        ("%252F", b"%2F"),
        ("/lead//double/", b"/lead//double/"),
        ("x/../y/.", b"x/../y/."),
        ("a@b:c+d%20e%C2%A0", "a@b:c+d e\u{a0}".as_bytes()),
        ("%00%ff%3F%23", b"\0\xff?#"),
    ] {
        let offset = curl.put(&format!("keys/{path}"), &value).text("offset");
        let entry = client.get(key).await?.entry.expect("the key exists");
        assert_eq!(
            (entry.offset.to_string(), &entry.value[..]),
            (offset.clone(), &value[..])
        );
        let found = curl.get(&format!("keys/{path}"));
        assert_eq!(found.body, value, "{path}");
        assert_eq!(found.header("etag"), Some(&*format!("\"{offset}\"")));
    }
    let listed = &curl.get("keys?prefix=%00").json()["entries"][0];
    assert_eq!(listed["key_hex"], "00ff3f23");
    assert_eq!(listed["value_hex"].as_str().map(str::len), Some(512));

    curl.put("keys/empty", "").json();
    assert_eq!(
        (curl.get("keys/empty").status, curl.get("keys/empty").body),
        (200, vec![])
    );
    curl.delete("keys/empty").json();
    curl.get("keys/empty").expect_problem(404, "absent");
    Ok(())
}

#[test]
fn requests_with_an_uncertain_meaning_store_nothing() -> TestResult {
    let (_voter, curl) = one_node()?;
    let write = |item| curl.post("write", json!({ "writes": [item] }));
    for reply in [
        curl.put("keys/", "the shell's variable was empty"),
        curl.put("keys/100%", ""),
        curl.put("keys/k?ttl=10s", ""),
        curl.put("keys/k?ttl_ms=1", ""),
        curl.header("If-Match: seventeen").put("keys/k", ""),
        curl.header("If-Match;").put("keys/k", ""),
        curl.header("Quorate-Lease;").put("keys/k", ""),
        curl.header("Quorate_Lease: x").put("keys/k", ""),
        curl.header("X-Quorate-Lease: x").put("keys/k", ""),
        curl.header("Qourate-Lease: x").put("keys/k", ""),
        curl.header("Quorat-Lease: x").put("keys/k", ""),
        curl.header("If-Absent: true").put("keys/k", ""),
        curl.header("X-Quorate-Ttl-Ms: 500").put("keys/k", ""),
        curl.header("Content-Range: bytes 0-1/9")
            .put("keys/k", "ab"),
        curl.header("Lease: x").put("keys/k", ""),
        curl.header("If-Macth: \"1\"").put("keys/k", ""),
        curl.header("Idempotence-Key: 1").put("keys/k", ""),
        curl.header("Quorate-Ttl-Ms: 500").put("keys/k", ""),
        curl.header("If_Match: \"1\"").put("keys/k", ""),
        curl.post("members/workers/?ttl_ms=1000", "the id was empty"),
        curl.header("Content-Encoding: gzip").put("keys/k", ""),
        curl.header("Idempotency-Key: 1").put("keys/k", ""),
        curl.header("If-Match: 1")
            .post("write", json!({ "writes": [{ "key": "k", "value": "" }] })),
        curl.header("If-Match: 1").post("locks/k?ttl_ms=1000", ""),
        curl.header("Idempotency-Key: 1")
            .post("locks/k?ttl_ms=1000", ""),
        curl.header("TTL: 1").post("members/w/k?ttl_ms=1000", ""),
        write(json!({ "key": "k" })),
        write(json!({ "key": "k", "value": "", "ttl_ms": null })),
        write(json!({ "key": "k", "value": "", "if_ofset": "1" })),
        write(json!({ "key": "k", "value": "", "if_offset": null })),
        write(json!({ "key": "k", "value": "", "if_offset": 1 })),
    ] {
        reply.expect_problem(400, "invalid");
    }
    curl.post("keys/k", "")
        .expect_problem(405, "method_not_allowed");
    curl.get("kv/k").expect_problem(404, "no_such_endpoint");
    assert_eq!(curl.get("log").json()["records"], json!([]));
    let from_proxy = curl.header("X-Quorate-Route: a").header("X_Request_Id: 1");
    let from_proxy = from_proxy.header("X-Release: 7").header("If-Range: \"1\"");
    from_proxy.put("keys/k", "").json();
    Ok(())
}

#[test]
fn preconditions_follow_http() -> TestResult {
    let (_voter, curl) = one_node()?;
    let put = |header: &str| curl.header(header).put("keys/k", "v");
    put("If-Match: *").expect_problem(412, "condition_failed");
    let first = put("If-None-Match: *").text("offset");
    let problem = put("If-None-Match: *").expect_problem(412, "condition_failed");
    assert_eq!(
        (&problem["key"], &problem["actual_offset"]),
        (&json!("k"), &json!(first))
    );
    let second = put(&format!("If-Match: \"{first}\"")).text("offset");
    put(&format!("If-Match: \"{first}\"")).expect_problem(412, "condition_failed");
    put(&format!("If-None-Match: \"{second}\"")).expect_problem(412, "condition_failed");
    put(&format!("If-Match: \"{first}\", W/\"{second}\"")).json();
    let last = put("If-Match: *").text("offset");
    assert_eq!(
        curl.header(&format!("If-None-Match: \"{last}\""))
            .get("keys/k")
            .status,
        304
    );
    let stale = curl.header(&format!("If-Match: {first}"));
    stale.get("keys/k").expect_problem(412, "condition_failed");
    stale
        .delete("keys/k")
        .expect_problem(412, "condition_failed");
    curl.header(&format!("If-Match: {last}"))
        .delete("keys/k")
        .json();
    Ok(())
}

#[test]
fn atomic_write_stores_all_or_names_the_key_of_its_failed_condition() -> TestResult {
    let (_voter, curl) = one_node()?;
    let [lock, worker] = ["lock", "worker"].map(|key| curl.put(&format!("keys/{key}"), ""));
    let others = json!([
        { "key": "lock", "offset": lock.text("offset") },
        { "key": "worker", "offset": worker.text("offset") },
    ]);
    let writes = json!({ "writes": [
        { "key_hex": "ff", "value_hex": "00FE" },
        { "key": "job", "value": "mine", "if_other": others },
    ] });
    // This is how PowerShell saves a file.
    curl.post("write", format!("\u{feff}{writes}\r\n")).json();
    assert_eq!(curl.get("keys/%ff").body, [0, 0xfe]);

    curl.delete("keys/%ff").json();
    curl.delete("keys/worker").json();
    let problem = curl
        .post("write", &writes)
        .expect_problem(412, "condition_failed");
    let members = ["write", "condition", "key", "actual_offset"].map(|name| &problem[name]);
    assert_eq!(json!(members), json!([1, "if_other", "worker", null]));
    curl.get("keys/%ff").expect_problem(404, "absent");
    Ok(())
}

#[test]
fn retry_with_an_idempotency_key_succeeds_at_any_node_until_the_key_changes() -> TestResult {
    let voters = voters(3).http().start()?;
    let attempt = |id, key: &str, condition: &str| {
        let curl = Curl::to_node(&voters, id).header(condition);
        curl.header(&format!("Idempotency-Key: {key}"))
    };
    let create = |id, key, value| attempt(id, key, "If-None-Match: *").put("keys/k", value);
    let created = create(1, "one", "v").text("offset");
    assert_eq!(create(2, "one", "v").text("offset"), created);
    create(2, "two", "v").expect_problem(412, "condition_failed");
    create(2, "one", "other value").expect_problem(412, "condition_failed");

    let writes = json!({ "writes": [
        { "key": "other", "value": "" },
        { "key": "k", "delete": true, "if_offset": created },
    ] });
    let delete = |id, key| attempt(id, key, "Accept: */*").post("write", &writes);
    let deleted = delete(3, "three").text("offset");
    assert_eq!(delete(1, "three").text("offset"), deleted);
    delete(1, "four").expect_problem(412, "condition_failed");
    create(1, "five", "v").json();
    delete(1, "three").expect_problem(412, "condition_failed");
    Ok(())
}

#[test]
fn retry_of_a_create_with_a_marker_does_not_bring_back_a_consumed_key() -> TestResult {
    let (_voter, curl) = one_node()?;
    let writes = json!({ "writes": [
        { "key": "submitted/17", "value": "", "if_absent": true, "ttl_ms": 3_600_000 },
        { "key": "jobs/17", "value": "run" },
    ] });
    let submit = || curl.header("Idempotency-Key: 1").post("write", &writes);
    let offset = submit().text("offset");
    curl.delete("keys/jobs/17").json();
    assert_eq!(submit().text("offset"), offset);
    curl.get("keys/jobs/17").expect_problem(404, "absent");
    Ok(())
}

#[test]
fn key_with_a_ttl_shows_it_and_is_renewed_only_at_its_offset() -> TestResult {
    let (_voter, curl) = one_node()?;
    let offset = curl.put("keys/long?ttl_ms=600000", "").text("offset");
    let found = curl.get("keys/long");
    assert_eq!(found.header("quorate-ttl-ms"), Some("600000"));
    let left: u64 = found
        .header("quorate-time-left-ms")
        .expect("a header")
        .parse()?;
    assert!((1..=600_000).contains(&left), "{left}");
    let keys =
        json!({ "keys": [{ "key": "long", "offset": offset }, { "key": "long", "offset": "1" }] });
    assert_eq!(
        curl.post("renew", keys).json()["results"],
        json!(["renewed", "replaced"])
    );

    curl.put("keys/short?ttl_ms=100", "").json();
    wait_for("the key expires", || {
        (curl.get("keys/short").status == 404).then_some(())
    });
    Ok(())
}
