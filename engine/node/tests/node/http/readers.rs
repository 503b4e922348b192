//! Lists, watches and reads of the log.

use super::one_node;
use crate::common::keys::{client_of, restore, set_policy};
use crate::common::{Curl, TestResult, WAIT_TIMEOUT, run, scratch_dir, voters, wait_for};
use quorate_client::Write;
use serde_json::{Value, json};

fn members(list: &Value, name: &str) -> Value {
    list.as_array()
        .expect("a list")
        .iter()
        .map(|item| item[name].clone())
        .collect()
}

#[test]
fn watch_continues_a_paged_list_and_itself_at_any_node() -> TestResult {
    let mut voters = voters(3).http().start()?;
    let [one, two, three] = [1, 2, 3].map(|id| Curl::to_node(&voters, id));
    for key in ["p/a", "p/b", "p/c", "q"] {
        one.put(&format!("keys/{key}"), "old").json();
    }
    let first = one.get("keys?prefix=p/&limit=2");
    assert_eq!(
        members(&first.json()["entries"], "key"),
        json!(["p/a", "p/b"])
    );
    one.put("keys/p/a", "new").json();
    let last = two.get(&format!(
        "keys?prefix=p/&limit=2&page={}",
        first.text("next_page")
    ));
    assert_eq!(members(&last.json()["entries"], "key"), json!(["p/c"]));
    assert_eq!(last.json()["next_page"], Value::Null);

    let follower = voters.others(voters.leader()?.leader_id)[0];
    let from_list = format!("prefix=p/&from={}", last.text("position"));
    let mut watch = Curl::to_node(&voters, follower).watch(&from_list);
    assert_eq!(
        members(&watch.next_event()["changes"], "value"),
        json!(["new"])
    );
    let writes = json!([{ "key": "p/b", "delete": true }, { "key": "p/d", "value": "" }]);
    three.post("write", json!({ "writes": writes })).json();
    let line = watch.next_event();
    assert_eq!(members(&line["changes"], "value"), json!([null, ""]));
    assert_eq!(
        members(&line["changes"], "ends_atomic_write"),
        json!([false, true])
    );
    assert_eq!(watch.next_line()["changes"], json!([]), "a heartbeat");

    voters.stop(follower)?;
    assert_eq!(watch.next_event()["error"]["code"], "unavailable");
    let other = Curl::to_node(&voters, voters.others(follower)[0]);
    other.put("keys/p/e", "").json();
    let position = line["position"].as_str().expect("a token");
    let mut watch = other.watch(&format!("prefix=p/&from={position}"));
    assert_eq!(
        members(&watch.next_event()["changes"], "key"),
        json!(["p/e"])
    );
    Ok(())
}

#[tokio::test]
async fn page_ends_early_if_its_values_are_large() -> TestResult {
    let (voter, curl) = one_node()?;
    let client = client_of(&voter).await?;
    for number in [7, 2, 9, 0, 4, 8, 1, 5, 3, 6] {
        client
            .write(&[Write::put(number.to_string(), vec![b'v'; 1 << 20])])
            .await?;
    }
    let (mut keys, mut query) = (Vec::new(), String::new());
    loop {
        let page = curl.get(&format!("keys?{query}")).json();
        keys.push(members(&page["entries"], "key"));
        let Some(next) = page["next_page"].as_str() else {
            break;
        };
        query = format!("page={next}");
    }
    assert_eq!(
        json!(keys),
        json!([["0", "1", "2", "3"], ["4", "5", "6", "7"], ["8", "9"]])
    );
    let names = curl.get("keys?keys_only=true").json();
    assert_eq!(
        members(&names["entries"], "value"),
        json!(vec![Value::Null; 10])
    );
    Ok(())
}

#[test]
fn position_is_gone_after_a_compaction() -> TestResult {
    let (mut voter, curl) = one_node()?;
    let position = curl.get("keys").text("position");
    curl.put("keys/k", "first").json();
    curl.delete("keys/k").json();
    curl.put("keys/last", "").json();
    set_policy(&voter, &["cleanup.policy=compact", "delete.retention.ms=0"]).expect_success();
    wait_for("the tombstone expires", || {
        (members(&curl.get("log").json()["records"], "key") == json!(["last"])).then_some(())
    });
    // The leader's memory would still have the original records.
    voter.stop(1)?;
    voter.restart(1)?;
    curl.get(&format!("watch?from={position}"))
        .expect_problem(410, "gone");

    // The history of a key names the end of the compacted part, and not that of the log.
    let newer: i64 = curl.put("keys/newer", "").text("offset").parse()?;
    let notice = run(voter.client(&["history", "newer"]), "", WAIT_TIMEOUT).stderr;
    let end = notice.split([' ', ',']).find_map(|word| word.parse().ok());
    assert!(end.is_some_and(|end: i64| end <= newer), "{notice}");
    Ok(())
}

#[test]
fn positions_and_leases_of_another_history_are_refused() -> TestResult {
    let (_other, other_curl) = one_node()?;
    let mut voter =
        crate::common::keys::with_conditions(crate::common::fixed_voter().http().start()?);
    let curl = Curl::to_node(&voter, 1);
    run(voter.client(&["quorum", "upgrade"]), "", WAIT_TIMEOUT).expect_success();
    let lease = curl.post("locks/l?ttl_ms=600000", "").text("lease");
    for _ in 0..20 {
        other_curl.put("keys/k", "").json();
    }
    let [watch, log] = [("keys", "watch"), ("log", "log")]
        .map(|(from, to)| format!("{to}?from={}", curl.get(from).text("position")));
    other_curl.get(&watch).expect_problem(410, "gone");
    other_curl.get(&log).expect_problem(410, "gone");

    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    let save = ["snapshot", "save", backup.to_str().expect("a path")];
    run(voter.client(&save), "", WAIT_TIMEOUT).expect_success();
    restore(&mut voter, &backup)?;
    curl.get(&watch).expect_problem(410, "gone");
    curl.get(&log).expect_problem(410, "gone");
    curl.put(&format!("leases/{lease}"), "")
        .expect_problem(409, "lease_lost");
    Ok(())
}

#[test]
fn log_is_appended_and_read_from_offsets_and_positions() -> TestResult {
    let (_voter, curl) = one_node()?;
    let end = curl.get("log?from=latest").text("next_offset");
    let first = curl
        .post(&format!("log?if_end={end}"), "one")
        .text("offset");
    curl.post(&format!("log?if_end={end}"), "one")
        .expect_problem(412, "condition_failed");
    let writes = json!([{ "key": "a", "value": "two" }, { "key": "b", "value": "three" }]);
    curl.post("write", json!({ "writes": writes })).json();

    let page = curl.get(&format!("log?from={first}&limit=2"));
    assert_eq!(
        members(&page.json()["records"], "value"),
        json!(["one", "two"])
    );
    assert_eq!(members(&page.json()["records"], "key"), json!([null, "a"]));
    let page = curl.get(&format!("log?from={}", page.text("position")));
    assert_eq!(members(&page.json()["records"], "value"), json!(["three"]));

    let rest = format!("log?from={}", page.text("position"));
    assert_eq!(curl.get(&rest).json()["records"], json!([]));
    let waited = std::thread::scope(|scope| {
        let waiting = scope.spawn(|| curl.get(&format!("{rest}&wait_ms=60000")));
        curl.post("log", "four").json();
        waiting.join().expect("no panic")
    });
    assert_eq!(members(&waited.json()["records"], "value"), json!(["four"]));
    curl.get("log?from=99999").expect_problem(410, "gone");
    Ok(())
}
