//! Tests how the Rust client merges, retries and cancels calls, and how it uses connections.

use crate::common::keys::{
    client_of, client_with, gzipped, lose_responses, records_until, relayed, set_policy,
};
use crate::common::{
    RawClient, TestResult, WAIT_TIMEOUT, fault_voters, read_all, run, s, voter, wait_for,
};
use crate::quorum::last_release::last_release_voters;
use futures_util::future::{join_all, try_join_all};
use futures_util::{FutureExt, StreamExt};
use quorate_client::{
    BatchBuilder, Bytes, Client, ClientBuilder, ClientError, ClientOptions, Condition, ErrorCode,
    KeyError, NewRecord, Offset, OffsetSpec, Start, Write, batch,
};
use quorate_format::{BatchHeader, batches};
use quorate_testbed::{Voters, Way};
use std::time::Duration;
use tokio::time::timeout;

const TICK: Duration = Duration::from_millis(20);

async fn append_numbers(client: &Client, count: u32) -> TestResult<Vec<Offset>> {
    let appends = (0..count).map(|number| client.append(batch([number.to_string()])));
    let offsets = try_join_all(appends).await?;
    assert!(offsets.is_sorted());
    Ok(offsets)
}

pub async fn headers_from(client: &mut Client, from: Offset) -> TestResult<Vec<BatchHeader>> {
    let fetched = client.fetch(from, 0, 1 << 20).await?;
    Ok(batches(&fetched.records)
        .flatten()
        .map(|(header, _)| header)
        .collect())
}

fn client_connections(voter: &Voters) -> usize {
    let table = std::fs::read_to_string("/proc/self/net/tcp").expect("the kernel's table");
    let established = format!(":{:04X} 01 ", voter.port(1));
    let sockets = table.lines().filter(|line| line.contains(&established));
    // The kernel can list a socket twice while other tests change the table.
    let own_ports = sockets.filter_map(|line| line.split_whitespace().nth(1));
    own_ports.collect::<std::collections::HashSet<_>>().len()
}

#[tokio::test]
async fn queued_appends_are_merged_into_batches_under_one_producer_id() -> TestResult {
    let voter = voter().start()?;
    let mut client = quorate_client::connect(voter.bootstrap()).await?;
    let offsets = append_numbers(&client, 2000).await?;
    let headers = headers_from(&mut client, offsets[0]).await?;
    assert!(headers.len() < 100, "{} batches", headers.len());
    assert!(
        headers
            .iter()
            .all(|header| header.producer_id == headers[0].producer_id)
    );
    let log = records_until(&client, offsets[1999]).await?;
    for (number, (record, offset)) in log.into_iter().zip(offsets).enumerate() {
        assert_eq!(
            (record.offset, record.value),
            (offset, Some(number.to_string().into()))
        );
    }
    Ok(())
}

#[tokio::test]
async fn merged_appends_keep_their_fields_and_a_rejected_append_fails_alone() -> TestResult {
    let voter = voter().start()?;
    set_policy(&voter, &["cleanup.policy=compact"]).expect_success();
    let client = client_of(&voter).await?;
    // A compacted log refuses a record without a key.
    let is_valid = |number: &u8| ![0, 30, 31].contains(number);
    let timestamp = |number: u8| i64::from(number % 7) << 30;
    let append = |number: u8| {
        let mut builder = BatchBuilder::produced();
        let bytes = [number];
        builder.push(NewRecord {
            key: is_valid(&number).then_some(&bytes),
            headers: &[("name", Some(&bytes))],
            ..NewRecord::value(timestamp(number), &[0; 200])
        });
        client.append(builder.build().into())
    };
    let results = join_all((0..=255).map(append)).await;
    let mut log = records_until(&client, client.put("end", "").await?)
        .await?
        .into_iter();
    for (number, result) in (0..=255).zip(results) {
        if is_valid(&number) {
            let record = log.next().expect("a record");
            let bytes = Some(Bytes::from(vec![number]));
            assert_eq!(
                (record.offset, record.timestamp),
                (result?, timestamp(number))
            );
            assert_eq!(
                (record.key, Vec::from_iter(record.headers)),
                (bytes.clone(), vec![("name".into(), bytes)])
            );
        } else {
            let Err(KeyError::Failed(error)) = result else {
                panic!("{result:?}")
            };
            assert_eq!(error.error_code(), Some(ErrorCode::INVALID_RECORD));
        }
    }
    assert_eq!(log.next(), None);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_of_an_evicted_producer_has_an_unknown_outcome_and_is_not_duplicated() -> TestResult {
    let (mut voter, network) = relayed(voter().setting("producer.ids.max=16").configure()?)?;
    let options = ClientOptions {
        deadline: s(600),
        answer_timeout: s(600),
        ..Default::default()
    };
    let connect = || client_with(&voter, options.clone());
    let client = connect().await?;
    let mut producer = connect().await?;
    let idle = connect().await?;
    let mut idle_producer = connect().await?;
    let first = client.put("first", "").await?;
    let create = |key: u8| [Write::put([key], "").only_if(Condition::Absent)];
    lose_responses(&network, 1);
    let lost = tokio::spawn(async move {
        let claim = create(100);
        let append = client.append(batch(["append"]));
        tokio::join!(
            append,
            client.write(&claim),
            producer.produce(batch(["produce"]))
        )
    });
    wait_for("the commits", || {
        (voter.try_leader()?.high_watermark >= first + 4).then_some(())
    });
    let mut crowd = RawClient::connect(&voter.address(1))?;
    for id in 0..16 {
        let mut builder = BatchBuilder::produced().idempotent(id, 0, 0);
        builder.push(NewRecord::value(0, b""));
        assert_eq!(crowd.produce(&builder.build())?.error, 0);
    }
    network.break_connections(1);
    network.heal();
    let (appended, created, produced) = lost.await?;
    assert!(
        matches!(appended, Err(KeyError::Unknown(_))),
        "{appended:?}"
    );
    assert!(matches!(created, Err(KeyError::Unknown(_))), "{created:?}");
    assert!(
        matches!(produced, Err(ClientError::GaveUp { .. })),
        "{produced:?}"
    );

    // A first attempt succeeds, even if the log forgets producers since the client last heard of
    // it.
    idle_producer.list_offsets(OffsetSpec::Latest).await?;
    let writes = Vec::from_iter((20..80).map(create));
    try_join_all(writes.iter().map(|write| idle.write(write))).await?;
    let mut acknowledged = Vec::new();
    let many = vec![batch([""]); 8];
    idle_producer
        .produce_many(&many, |index, _| acknowledged.push(index))
        .await?;
    assert_eq!(acknowledged, Vec::from_iter(0..8));
    voter.stop(1)?;
    voter.restart(1)?;
    let log = records_until(&idle, idle.put("end", "").await?).await?;
    let has_text = log
        .iter()
        .filter(|record| record.value != Some(Bytes::new()));
    assert_eq!(has_text.count(), 2);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_append_in_a_retried_batch_does_not_fail_other_appends() -> TestResult {
    let (voter, network) = relayed(voter().configure()?)?;
    let client = client_of(&voter).await?;
    let first = client.put("first", "").await?;
    lose_responses(&network, 1);
    let appends = tokio::spawn(async move {
        let append = |number: u8| {
            let mut builder = BatchBuilder::produced();
            let name = if number == 3 {
                "quorate.if-absent"
            } else {
                "name"
            };
            builder.push(NewRecord {
                headers: &[(name, None)],
                ..NewRecord::value(0, &[0; 2000])
            });
            client.append(builder.build().into())
        };
        join_all((0..25).map(append)).await
    });
    wait_for("the first attempt", || {
        (voter.try_leader()?.high_watermark > first + 1).then_some(())
    });
    network.break_connections(1);
    network.heal();
    let mut results = appends.await?;
    assert!(matches!(results.remove(3), Err(KeyError::Failed(_))));
    assert!(
        results
            .into_iter()
            .collect::<Result<Vec<_>, _>>()?
            .is_sorted()
    );
    assert_eq!(read_all(&voter.bootstrap()).len(), 25);
    Ok(())
}

#[tokio::test]
async fn append_backlog_commits_even_if_draining_outlasts_the_client_timeout() -> TestResult {
    let (voter, network) = relayed(voter().alone().configure()?)?;
    let client = ClientBuilder::new(voter.bootstrap())
        .deadline(s(3))
        .connect()
        .await?;
    network.set_way(
        1,
        -1,
        Way {
            delay: 5 * TICK,
            ..Way::default()
        },
    );
    // Compressed batches are not merged, so these need 40 round trips.
    let record = gzipped(&batch([""]))?;
    assert!(
        try_join_all((0..40 * 256).map(|_| client.append(record.clone())))
            .await?
            .is_sorted()
    );
    Ok(())
}

#[tokio::test]
async fn put_overtakes_a_backlog_of_appends() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let record = batch([[0; 4096]]);
    let mut backlog = Vec::from_iter((0..2000).map(|_| Box::pin(client.append(record.clone()))));
    for append in &mut backlog {
        assert!(append.now_or_never().is_none());
    }
    let heartbeat = client.put("heartbeat", "").await?;
    assert!(heartbeat < try_join_all(backlog).await?[1000]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn client_fails_over_from_a_hung_leader_even_if_every_call_is_cancelled() -> TestResult {
    let voters = fault_voters(3).start()?;
    let mut changes = client_of(&voters)
        .await?
        .watch("", None)
        .await?
        .into_stream();
    let mut fetcher = client_of(&voters).await?;
    let mut lister = client_of(&voters).await?;
    let writer = client_of(&voters).await?;
    let getter = client_of(&voters).await?;
    voters.pause(voters.leader()?.leader_id)?;
    let offset = writer.put("key", "").await?;
    async fn impatiently<T>(mut call: impl AsyncFnMut() -> T) -> TestResult<T> {
        let attempts = async {
            loop {
                if let Ok(result) = timeout(5 * TICK, call()).await {
                    return result;
                }
            }
        };
        Ok(timeout(WAIT_TIMEOUT, attempts).await?)
    }
    let change = impatiently(async || StreamExt::next(&mut changes).await).await?;
    assert_eq!(change.expect("a change")?.offset, offset);
    assert!(
        !impatiently(async || fetcher.fetch(offset, 500, 4096).await)
            .await??
            .records
            .is_empty()
    );
    assert!(impatiently(async || lister.list_offsets(OffsetSpec::Latest).await).await?? > offset);
    assert!(
        impatiently(async || getter.get("key").await)
            .await??
            .entry
            .is_some()
    );
    Ok(())
}

#[tokio::test]
async fn watch_times_out_even_if_its_next_calls_keep_being_cancelled() -> TestResult {
    let mut voter = voter().start()?;
    let client = ClientBuilder::new(voter.bootstrap())
        .deadline(s(3))
        .connect()
        .await?;
    let mut watch = client.watch("", None).await?;
    voter.kill(1)?;
    for _ in 0..1000 {
        if let Ok(result) = timeout(TICK, watch.next()).await {
            assert!(result.expect_err("no node").is_retriable());
            return Ok(());
        }
    }
    panic!("the watch has not reported its deadline");
}

#[tokio::test]
async fn slowly_arriving_response_does_not_time_out() -> TestResult {
    let (voter, network) = relayed(voter().configure()?)?;
    let offset = client_of(&voter)
        .await?
        .put("large", vec![7; 500_000])
        .await?;
    let options = ClientOptions {
        deadline: s(3),
        ..ClientOptions::default()
    };
    let client = client_with(&voter, options).await?;
    let mut watch = client.watch("", Some(offset)).await?;
    network.set_way(
        1,
        -1,
        Way {
            bytes_per_s: 100_000,
            ..Way::default()
        },
    );
    let (listing, changes) = tokio::try_join!(client.list(""), watch.next())?;
    assert_eq!(Some(&listing.entries[0].value), changes[0].value.as_ref());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn busy_client_has_one_connection_per_kind_of_call_and_an_idle_one_has_none() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let mut watch = client.watch("quiet", None).await?;
    // The writes, the reads and the watch each have a connection. A list ends with an urgent read,
    // which needs a fourth if the others are busy at that moment.
    for (includes_list, connections_max) in [(false, 3), (true, 4)] {
        let work = (0..100).map(async |_| {
            let append = client.append(batch([""]));
            let list = async {
                if includes_list {
                    client.list("").await?;
                }
                Ok::<_, KeyError>(())
            };
            tokio::try_join!(append, client.put("key", ""), client.get("key"), list)
        });
        tokio::select! {
            done = try_join_all(work) => drop(done?),
            changes = watch.next() => panic!("{changes:?}"),
        }
        let connections = client_connections(&voter);
        assert!(connections <= connections_max, "{connections} connections");
    }
    wait_for("idle connections are closed", || {
        (client_connections(&voter) == 0).then_some(())
    });
    let offset = client.put("quiet", "").await?;
    assert_eq!(watch.next().await?[0].offset, offset);
    Ok(())
}

#[tokio::test]
async fn connection_limit_rejects_clients_with_a_reason_but_admits_cli_commands() -> TestResult {
    let voter = voter().setting("quorate.connections.max=2").start()?;
    let _occupants = [(); 2].map(|()| {
        wait_for("a connection within the limit", || {
            let mut client = RawClient::connect(&voter.address(1)).ok()?;
            client.produce(&batch([""])).is_ok().then_some(client)
        })
    });
    let refused = ClientBuilder::new(voter.bootstrap())
        .deadline(s(3))
        .connect()
        .await;
    let reason = refused.expect_err("no place").to_string();
    assert!(reason.contains("quorate.connections.max"), "{reason}");
    // More commands run than there are places above the limit.
    for _ in 0..20 {
        for command in [&["put", "key", "value"][..], &["quorum", "describe"]] {
            run(voter.client(command), "", WAIT_TIMEOUT).expect_success();
        }
    }
    Ok(())
}

#[tokio::test]
async fn odd_arguments_give_errors_instead_of_panics() -> TestResult {
    let voter = voter().start()?;
    let deadline = Duration::MAX;
    let answer_timeout = Duration::MAX;
    let options = ClientOptions {
        deadline,
        answer_timeout,
        ..ClientOptions::default()
    };
    let client = client_with(&voter, options).await?;
    for bytes in [
        batch([""; 0]),
        Bytes::from("plain"),
        batch([vec![0; 9 << 20]]),
    ] {
        assert!(matches!(
            client.append(bytes).await,
            Err(KeyError::Invalid(_))
        ));
    }
    assert!(matches!(
        client.lock("name", "", Duration::MAX).await,
        Err(KeyError::Invalid(_))
    ));
    let offset = client.put("key", "").await?;
    assert_eq!(offset.to_string().parse(), Ok(offset));
    let entry = &client.list("").await?.entries[0];
    let mut latest = client.records(Start::Latest).await?;
    let deleted = client
        .write(&[Write::delete("key").only_if(entry.unchanged())])
        .await?;
    assert_eq!(latest.next().await.expect("a record")?.offset, deleted);
    let mut beyond = client.records(offset + 1000).await?;
    assert!(matches!(
        beyond.next().await,
        Some(Err(KeyError::Failed(_)))
    ));
    assert!(beyond.next().await.is_none());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn client_survives_a_failover_between_nodes_of_the_last_release() -> TestResult {
    let mut voters = last_release_voters(3).start()?;
    let client = client_of(&voters).await?;
    let lock = client.lock("lock", "owner", s(600)).await?;
    let mut watch = client.watch("key", None).await?;
    voters.kill(voters.leader()?.leader_id)?;
    append_numbers(&client, 50).await?;
    let offset = client
        .write(&[Write::put("key", "").only_if(lock.fence())])
        .await?;
    assert_eq!(watch.next().await?[0].offset, offset);
    assert_eq!(records_until(&client, offset).await?.len(), 2 + 50);
    Ok(())
}

#[test]
fn append_command_keeps_the_order_of_its_lines_across_a_failover() -> TestResult {
    let (mut voters, network) = relayed(fault_voters(3).configure()?)?;
    let lines = Vec::from_iter((0..30_000).map(|number| format!("{number:050}")));
    let command = voters.client(&["append"]);
    let input = lines.join("\n");
    let leader = voters.leader()?.leader_id;
    // The delay keeps the command running until the leader is killed.
    network.set_way(
        leader,
        -1,
        Way {
            delay: 10 * TICK,
            ..Way::default()
        },
    );
    let append = std::thread::spawn(move || run(command, &input, WAIT_TIMEOUT).expect_success());
    wait_for("the first lines", || {
        (voters.try_leader()?.high_watermark.0 > 200).then_some(())
    });
    voters.kill(leader)?;
    assert_eq!(
        append.join().expect("a success").lines().count(),
        lines.len()
    );
    let stored = read_all(&voters.bootstrap());
    assert!(
        stored
            .into_iter()
            .filter_map(|record| record.value)
            .eq(lines.iter().map(String::as_bytes))
    );
    Ok(())
}

#[test]
fn append_command_stores_only_the_input_before_the_first_rejected_line() -> TestResult {
    // The node refuses the first size, and the command itself refuses the second.
    for bytes in [100_000, 9 << 20] {
        let voter = voter().setting("quorate.frame.max.bytes=65536").start()?;
        let good = "good\n".repeat(3000);
        let file = voter.directory().join("input");
        std::fs::write(&file, format!("{good}{}\n{good}", "x".repeat(bytes)))?;
        let output = voter
            .client(&["append"])
            .stdin(std::fs::File::open(file)?)
            .output()?;
        assert!(String::from_utf8(output.stderr)?.contains("line 3001"));
        assert_eq!(read_all(&voter.bootstrap()).len(), 3000);
    }
    Ok(())
}
