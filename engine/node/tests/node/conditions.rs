//! Tests of conditional writes on a single node: each condition, its errors and its limits.

use crate::common::keys::{
    client_of, conditional_batch, failure_of, gzipped, offset_of, produce_without_idempotence,
    set_policy, with_conditions,
};
use crate::common::{TestResult, assert_refused, commit_offset, fixed_voter, read_all, voter};
use quorate_client::{
    BatchBuilder, Bytes, Condition, ErrorCode, KeyError, NewRecord, Offset, Write,
};

fn put_if(key: &str, condition: Condition) -> Write {
    Write::put(key, "value").only_if(condition)
}

fn with_header(key: Option<&[u8]>, value: &[u8], (name, text): (&str, &str)) -> Bytes {
    let mut builder = BatchBuilder::produced();
    builder.push(NewRecord {
        timestamp: 1,
        key,
        value: Some(value),
        headers: &[(name, Some(text.as_bytes()))],
    });
    builder.build().into()
}

#[track_caller]
fn assert_fails<T: std::fmt::Debug>(result: Result<T, KeyError>, code: ErrorCode, words: &str) {
    let Err(KeyError::Failed(error)) = result else {
        panic!("{result:?}")
    };
    assert!(
        error.error_code() == Some(code) && error.to_string().contains(words),
        "{error}"
    );
}

#[tokio::test]
async fn batch_is_stored_only_if_all_conditions_on_keys_hold() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let first = client.write(&[put_if("lock", Condition::Absent)]).await?;
    let second = client
        .write(&[put_if("lock", Condition::Offset(first))])
        .await?;
    let fence = |token| Condition::Other("lock".into(), token);
    for late in [
        put_if("lock", Condition::Absent),
        put_if("lock", Condition::Offset(first)),
        put_if("b", fence(first)),
    ] {
        let writes = [Write::put("a", "refused"), late];
        assert_eq!(failure_of(client.write(&writes).await), (1, Some(second)));
    }
    let merged = [
        put_if("a", Condition::Absent),
        put_if("a", Condition::Absent),
    ];
    assert_eq!(failure_of(client.write(&merged).await), (1, None));
    assert_eq!(offset_of(&client, "a").await?, None);

    let tombstone = client
        .write(&[Write::delete("lock").only_if(fence(second))])
        .await?;
    for gone in [second, tombstone] {
        let result = client
            .write(&[put_if("lock", Condition::Offset(gone))])
            .await;
        assert_eq!(failure_of(result), (0, None));
    }
    let again = client.write(&[put_if("lock", Condition::Absent)]).await?;
    let read: Vec<_> = read_all(&voter.bootstrap())
        .iter()
        .map(|one| Offset(one.offset))
        .collect();
    assert_eq!(read, [first, second, tombstone, again]);
    Ok(())
}

#[tokio::test]
async fn log_end_condition_ignores_control_records_and_multipart_writes_need_one_batch()
-> TestResult {
    let mut voter = voter().start()?;
    set_policy(&voter, &["conditions=end"]).expect_success();
    let client = client_of(&voter).await?;
    let end = Offset(client.put("a", "1").await?.0 + 1);
    assert_eq!(commit_offset(voter.port(1), "group", 1), ErrorCode::NONE);
    voter.kill(1)?;
    voter.restart(1)?;
    for wrong in [end.0 - 1, end.0 + 1000] {
        let result = client
            .write(&[put_if("a", Condition::End(Offset(wrong)))])
            .await;
        assert_eq!(failure_of(result), (0, Some(end)));
    }
    let twice = [
        put_if("a", Condition::End(end)),
        put_if("b", Condition::End(end)),
    ];
    assert_eq!(failure_of(client.write(&twice).await), (1, Some(end)));
    client.write(&twice[..1]).await?;

    let parts = |numbers: &[u32]| -> Vec<Write> {
        numbers
            .iter()
            .map(|&number| put_if("p", Condition::Part { number, count: 2 }))
            .collect()
    };
    for numbers in [&[1][..], &[2], &[1, 1, 2], &[1, 2, 1]] {
        let split = client.write(&parts(numbers)).await;
        assert_fails(split, ErrorCode::INVALID_RECORD, "linger.ms");
    }
    client.write(&parts(&[1, 2, 1, 2])).await?;
    let on_key = client.write(&[put_if("new", Condition::Absent)]).await;
    assert_fails(on_key, ErrorCode::POLICY_VIOLATION, "conditions=on");
    Ok(())
}

#[tokio::test]
async fn condition_without_a_producer_id_needs_a_writer_that_checks_for_itself() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    client.put("first", "").await?;
    let produce = |batch: Bytes| produce_without_idempotence(&voter, 1, &batch);
    let unchecked = conditional_batch("key", false);
    for batch in [gzipped(&unchecked)?, unchecked] {
        assert_eq!(produce(batch)?, ErrorCode::POLICY_VIOLATION);
    }
    voter.wait_for_log(1, &["refused a write", "enable.idempotence=true"]);
    assert_eq!(offset_of(&client, "key").await?, None);
    assert_eq!(produce(conditional_batch("key", true))?, ErrorCode::NONE);
    let part = with_header(Some(b"part"), b"", ("quorate.if.part", "1/1"));
    assert_eq!(produce(part)?, ErrorCode::NONE);
    Ok(())
}

#[tokio::test]
async fn node_warns_before_its_keys_reach_a_limit_and_when_heartbeats_fill_its_log() -> TestResult {
    let voter = voter().start()?;
    set_policy(&voter, &["conditions.keys.max=34"]).expect_success();
    let client = client_of(&voter).await?;
    for number in 0..31 {
        let write = Write::put(format!("{number:0>32000}"), "");
        client
            .write(&[write.with_ttl(crate::common::s(600))])
            .await?;
    }
    voter.wait_for_log(1, &["nearly reached conditions.keys.max"]);
    voter.wait_for_log(1, &["nearly reached its memory for keys with a TTL"]);
    let heartbeats = vec![Write::put("lock/heartbeat", ""); 1_001];
    client.write(&heartbeats).await?;
    voter.wait_for_log(1, &["keeps every overwritten value"]);
    Ok(())
}

/// Small compressed batches are checked on the event loop, and large ones on a worker thread.
#[tokio::test]
async fn write_conditions_are_enforced_with_and_without_compression() -> TestResult {
    let mut voter = fixed_voter().start()?;
    let client = client_of(&voter).await?;
    let absent = ("quorate.if.absent", "");
    let large = vec![7; 1 << 20];
    let forms = [
        ("plain", &large[..9]),
        ("small", &large[..9]),
        ("large", &large[..]),
    ];
    let append = async |(key, value): (&str, &[u8]), has_key: bool, header| -> TestResult<_> {
        let batch = with_header(has_key.then_some(key.as_bytes()), value, header);
        Ok(client
            .append(if key == "plain" {
                batch
            } else {
                gzipped(&batch)?
            })
            .await)
    };
    for form in forms {
        assert_fails(
            append(form, true, absent).await?,
            ErrorCode::POLICY_VIOLATION,
            "switched off",
        );
        assert_fails(
            append(form, true, ("quorate.if.x", "")).await?,
            ErrorCode::INVALID_RECORD,
            "unknown",
        );
    }
    let misspelt = ("quorate.if-absent", "");
    client
        .append(with_header(None, b"plain Kafka", misspelt))
        .await?;
    assert_fails(
        client.get("a").await,
        ErrorCode::POLICY_VIOLATION,
        "switched off",
    );
    assert_fails(
        client.list("").await,
        ErrorCode::POLICY_VIOLATION,
        "switched off",
    );
    voter = with_conditions(voter);
    for form in forms {
        assert_fails(
            append(form, false, absent).await?,
            ErrorCode::INVALID_RECORD,
            "no key",
        );
        assert_fails(
            append(form, true, ("quorate.if.offset", "x")).await?,
            ErrorCode::INVALID_RECORD,
            "decimal",
        );
        assert_fails(
            append(form, true, misspelt).await?,
            ErrorCode::INVALID_RECORD,
            "resembles a condition",
        );
        let offset = append(form, true, absent).await??;
        assert_eq!(
            failure_of(append(form, true, absent).await?),
            (0, Some(offset))
        );
    }
    voter.kill(1)?;
    voter.restart(1)?;
    for (key, value) in forms {
        assert!(
            client
                .get(key)
                .await?
                .entry
                .is_some_and(|entry| entry.value == value),
            "{key}"
        );
    }
    assert_eq!(
        client.watch("", Some(Offset(0))).await?.next().await?.len(),
        3
    );
    Ok(())
}

#[tokio::test]
async fn key_count_limit_rejects_new_keys_but_allows_deletes() -> TestResult {
    let voter = fixed_voter().start()?;
    let client = client_of(&voter).await?;
    client
        .write(&["a", "b", "c"].map(|key| Write::put(key, "old")))
        .await?;
    set_policy(&voter, &["conditions=on", "conditions.keys.max=2"]).expect_success();
    for key in ["a", "b"] {
        assert_fails(
            client.put("d", "").await,
            ErrorCode::POLICY_VIOLATION,
            "conditions.keys.max (2",
        );
        client.put(key, "new").await?;
        client.delete(key).await?;
    }
    client.write(&[put_if("d", Condition::Absent)]).await?;
    let too_many = vec![Write::delete("c"); 262_145];
    assert_fails(
        client.write(&too_many).await,
        ErrorCode::INVALID_RECORD,
        "262,144",
    );
    assert_eq!(client.list("").await?.entries.len(), 2);
    Ok(())
}

#[test]
fn key_conditions_and_retention_cannot_both_be_enabled() -> TestResult {
    let voter = voter().start()?;
    let delete = "cleanup.policy=delete";
    assert_refused(&set_policy(&voter, &[delete]), &["exclude each other"]);
    set_policy(&voter, &[delete, "conditions=end"]).expect_success();
    assert_refused(
        &set_policy(&voter, &["conditions=on"]),
        &["exclude each other"],
    );
    assert_refused(
        &set_policy(&voter, &["conditions=yes"]),
        &["on, end or off"],
    );
    let shown = set_policy(&voter, &["conditions=on", "cleanup.policy=compact"]).expect_success();
    assert!(
        shown.contains("conditions=on\n") && shown.contains("policy=compact\n"),
        "{shown}"
    );
    Ok(())
}

#[tokio::test]
async fn failed_conditions_use_no_quota_and_a_full_log_still_allows_lock_release() -> TestResult {
    let voter = voter().setting("log.max.bytes=100000").start()?;
    let client = client_of(&voter).await?;
    let token = client.write(&[put_if("lock", Condition::Absent)]).await?;
    // These failures exceed the space reserved for logging them, so the last ones leave no record.
    for _ in 0..70 {
        let mut rivals = tokio::task::JoinSet::new();
        for client in std::iter::repeat_n(client.clone(), 100) {
            rivals.spawn(async move { client.write(&[put_if("lock", Condition::Absent)]).await });
        }
        for result in rivals.join_all().await {
            assert_eq!(failure_of(result), (0, Some(token)));
        }
    }
    let next = client.put("large", vec![0; 100_000]).await?;
    assert!((1_000..7_000).contains(&(next.0 - token.0)), "{next}");
    assert_fails(
        client.put("more", "1").await,
        ErrorCode::POLICY_VIOLATION,
        "log.max.bytes",
    );
    let release = Write::delete("lock").only_if(Condition::Offset(token));
    client.write(&[release]).await?;
    assert_eq!(offset_of(&client, "lock").await?, None);
    Ok(())
}
