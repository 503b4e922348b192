//! Locks and registrations, together with those of the Rust client.

use super::one_node;
use crate::common::keys::client_of;
use crate::common::{Curl, TestResult, s, voters, wait_for};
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
